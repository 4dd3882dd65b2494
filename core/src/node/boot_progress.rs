//! The facts that decide the [phase](crate::base::phase) of a node while it boots.

use crate::base::fitness::{Fitness, Impairment};
use crate::base::phase::{OutageEvidence, StallTimer};
use crate::base::time::Instant;
use crate::config::{ClusterState, Config, MemberSource};
use crate::interface::{Input, Output};
use crate::node::boot::BootSequence;
use crate::node::peer_activity::AskedPeers;

#[derive(Debug)]
pub(super) struct BootProgress {
    timer: StallTimer,
    peers: AskedPeers,
    /// The replica continues with this.
    pub(super) outage: OutageEvidence,
    /// Whether the last input was a result of the disk or of a task.
    is_working: bool,
    /// The replica will need to know this when it drains.
    pub(super) is_port_open: bool,
}

impl BootProgress {
    pub(super) fn new(config: &Config, now: Instant) -> Self {
        let timer = StallTimer::new(now, config.peer_slack());
        Self {
            timer,
            peers: AskedPeers::default(),
            outage: OutageEvidence::None,
            is_working: false,
            is_port_open: false,
        }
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
    pub(super) fn advance(&mut self, now: Instant, boot: &BootSequence, outputs: &[Output]) {
        self.peers.record_calls(outputs);
        let awaits_other_starts = self.awaits_other_starts(boot);
        self.timer.advance(now, self.is_working || boot.is_about_to_form(), awaits_other_starts);
        self.outage.advance(now, self.are_peers_idle(boot), boot.config().peer_slack());
    }

    /// Whether the peers, or the discovery service, have shown that no other member can be serving.
    fn are_peers_idle(&self, boot: &BootSequence) -> bool {
        boot.is_about_to_form()
            || boot.awaits_registrations()
            || self.peers.are_all_idle() && boot.unlisted_contacts().is_empty()
    }

    /// Whether a script may start the next member.
    ///
    /// A rollout takes the same signal as its permission to erase the next machine. To a rebuilt member
    /// behind a firewall, a running cluster looks like founders whose machines are still off. So
    /// silence counts only if an operator has declared the cluster new, and a peer that rejects this
    /// member's certificate overrules that.
    fn awaits_other_starts(&self, boot: &BootSequence) -> bool {
        if boot.awaits_founders() {
            self.are_peers_idle(boot)
                || is_declared_new(boot.config()) && !self.peers.has_failed_handshake()
        } else {
            // Members that are started together get the time to be truly ready.
            self.timer.is_stalled() && self.are_peers_idle(boot)
        }
    }

    pub(super) fn fitness(&self, boot: &BootSequence) -> Fitness {
        Fitness::default()
            .with(Impairment::StartStalled, self.timer.is_stalled())
            .with(Impairment::NoPeerServes, self.outage.holds())
            .with(Impairment::ClusterNotStarted, self.awaits_other_starts(boot))
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.timer.deadline().into_iter().chain(self.outage.deadline()).min()
    }
}

/// Whether the flags can only mean a new cluster. `auto` and `-auto-join` also fit a rebuilt member, and
/// so does an omitted state, which no operator has chosen.
fn is_declared_new(config: &Config) -> bool {
    let has_state = config.has_initial_cluster_state();
    config.auto_join_token().is_none()
        && config.bootstrap().is_ok_and(|bootstrap| match bootstrap.members {
            MemberSource::Discovery(_) => true,
            MemberSource::New(_) => has_state,
            MemberSource::Srv(srv) => has_state && srv.state == ClusterState::New,
            MemberSource::Auto(_) | MemberSource::Existing(_) => false,
        })
}
