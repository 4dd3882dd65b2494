//! Tracks whether a starting member makes progress, and announces the end of its start.

use serde::{Deserialize, Serialize};

use crate::base::fitness::Impairment;
use crate::base::note::Note;
use crate::base::phase::{OutageEvidence, Phase, StallTimer};
use crate::base::time::Instant;
use crate::config::Config;
use crate::interface::{Effects, View};
use crate::node::replica::context::Context;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct StartProgress {
    timer: StallTimer,
    pub(crate) outage: OutageEvidence,
    /// The last index and the applied index, while the member was catching up.
    indexes: (u64, u64),
    is_announced: bool,
}

impl StartProgress {
    pub(super) fn new(config: &Config, now: Instant) -> Self {
        let timer = StallTimer::new(now, config.peer_slack());
        Self { timer, outage: OutageEvidence::None, indexes: (0, 0), is_announced: false }
    }

    /// `are_peers_idle` says whether the peers have shown that no majority can be running.
    pub(crate) fn advance(&mut self, cx: &Context, are_peers_idle: bool) {
        // A learner that has caught up keeps applying entries, even if it can never be promoted.
        let indexes = (cx.raft.log().last().index, cx.raft.applied_index());
        let is_catching_up = !cx.ready && core::mem::replace(&mut self.indexes, indexes) != indexes;
        let has_progressed = !cx.fitness.phase().is_starting()
            || is_catching_up
            || cx.raft.is_installing()
            || cx.raft.leads()
            || cx.expects_election();
        self.timer.advance(cx.now, has_progressed, cx.fitness.has(Impairment::ClusterNotStarted));
        if cx.ready && !cx.fitness.phase().is_starting() {
            self.outage = OutageEvidence::None;
        } else {
            // No other member can commit a write without this one if it leads, or has the only vote.
            let is_outage = are_peers_idle || cx.raft.leads() || cx.is_only_voter();
            self.outage.advance(cx.now, is_outage, cx.config.peer_slack());
        }
    }

    pub(crate) const fn is_stalled(&self) -> bool {
        self.timer.is_stalled()
    }

    pub(crate) fn deadline(&self, cx: &Context) -> Option<Instant> {
        if !cx.fitness.phase().is_starting() {
            return None;
        }
        self.timer.deadline().into_iter().chain(self.outage.deadline()).min()
    }

    /// Logs that the member is ready, if a published `view` is the first to serve. A member that has
    /// lost data starts over.
    pub(crate) fn announce(&mut self, view: &View, fx: &mut Effects<'_>) {
        self.is_announced &= !view.phase().is_starting();
        if view.phase() == Phase::Serving && view.ready && !self.is_announced {
            self.is_announced = true;
            fx.log(Note::Ready);
        }
    }
}
