//! Tracks whether a starting member makes progress, and announces the end of its start.

use serde::{Deserialize, Serialize};

use crate::base::fitness::Impairment;
use crate::base::note::Note;
use crate::base::phase::{Phase, STALL_TIMEOUT, StallTimer};
use crate::base::time::Instant;
use crate::config::Config;
use crate::interface::View;
use crate::internal::Effects;
use crate::node::replica::context::Context;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct StartProgress {
    timer: StallTimer,
    /// The last index and the applied index, while the member was catching up.
    indexes: (u64, u64),
    is_announced: bool,
}

impl StartProgress {
    pub(super) fn new(config: &Config, now: Instant) -> Self {
        let timer = StallTimer::new(now, config.peer_slack());
        Self { timer, indexes: (0, 0), is_announced: false }
    }

    pub(crate) fn advance(&mut self, cx: &Context) {
        // A learner that has caught up keeps applying entries, even if it can never be promoted.
        let indexes = (cx.raft.log().last().index, cx.raft.applied_index());
        let is_catching_up = !cx.ready && core::mem::replace(&mut self.indexes, indexes) != indexes;
        let has_progressed = !cx.fitness.phase().is_starting()
            || is_catching_up
            || cx.raft.is_installing()
            || cx.raft.leads()
            || cx.expects_election();
        self.timer.advance(cx.now, has_progressed, cx.fitness.has(Impairment::ClusterNotStarted));
    }

    pub(crate) const fn is_stalled(&self) -> bool {
        self.timer.is_stalled()
    }

    /// This needs no timer, because the leader's heartbeats wake the member.
    pub(crate) fn is_long_catch_up(cx: &Context) -> bool {
        let follows = !cx.ready && cx.raft.leader().is_some() && !cx.raft.leads();
        // A member that has only just found its leader may need no more than a round trip.
        follows && cx.now >= cx.leadership.since() + STALL_TIMEOUT
    }

    pub(crate) fn deadline(&self, cx: &Context) -> Option<Instant> {
        self.timer.deadline().filter(|_| cx.fitness.phase().is_starting())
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
