//! The facts that decide the [phase](crate::base::phase) of a node while it boots.

use crate::base::fitness::{Fitness, Impairment};
use crate::base::phase::StallTimer;
use crate::base::time::Instant;
use crate::config::Config;
use crate::internal::{Input, Output};
use crate::node::boot::Boot;
use crate::node::peer_activity::AskedPeers;

#[derive(Debug)]
pub(super) struct BootProgress {
    timer: StallTimer,
    peers: AskedPeers,
    /// Whether the last input was a result of the disk or of a task.
    is_working: bool,
    /// The replica will need to know this when it drains.
    pub(super) is_port_open: bool,
}

impl BootProgress {
    pub(super) fn new(config: &Config, now: Instant) -> Self {
        let timer = StallTimer::new(now, config.peer_slack());
        Self { timer, peers: AskedPeers::default(), is_working: false, is_port_open: false }
    }

    pub(super) fn record_input(&mut self, input: &Input) {
        self.is_working = matches!(input, Input::Disk(_) | Input::Computed { .. });
        match input {
            Input::Http { call, result } => self.peers.record_result(*call, result),
            Input::ClientPort { is_open } => self.is_port_open = *is_open,
            _ => {}
        }
    }

    /// Follows each input. Work on the files is progress, and so is the founders' listening time, which
    /// ends by itself. Polling other servers is not.
    pub(super) fn advance(&mut self, now: Instant, boot: &Boot, outputs: &[Output]) {
        self.peers.record_calls(outputs);
        let awaits_other_starts = self.fitness(boot).has(Impairment::ClusterNotStarted);
        self.timer.advance(now, self.is_working || boot.is_about_to_form(), awaits_other_starts);
    }

    pub(super) fn fitness(&self, boot: &Boot) -> Fitness {
        // Before the stall, the slower peers may not have responded yet.
        let are_peers_idle = self.timer.is_stalled() && self.peers.are_all_idle();
        // A rebuilt member with a bad certificate cannot learn that its cluster exists.
        let is_new_cluster = boot.awaits_founders() && !self.peers.has_failed_handshake();
        Fitness::default()
            .with(Impairment::StartStalled, self.timer.is_stalled())
            .with(Impairment::ClusterNotStarted, is_new_cluster || are_peers_idle)
    }

    pub(super) const fn deadline(&self) -> Option<Instant> {
        self.timer.deadline()
    }
}
