//! Computes this member's digest outside the event loop, and proposes it until the log has it.

use serde::{Deserialize, Serialize};

use crate::base::id::CallId;
use crate::base::owner::Owner;
use crate::base::time::{Duration, Instant};
use crate::interface::Effects;
use crate::node::replica::context::Context;
use crate::state::digest::{StateDigest, StateHasher};
use crate::state::entry::check::CheckEntry;
use crate::storage::checkpoint::{HashProgress, PendingHash, TaskKind};

/// At most two versions of the state are pinned: one is being hashed, and one is queued.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Hashing {
    running: Option<RunningHash>,
    /// The index and the state of the latest check that has not started here.
    #[serde(skip)]
    queued: Option<(u64, PendingHash)>,
    report: Option<PendingReport>,
    /// The index of the first check in which this process took part.
    first_index: Option<u64>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct RunningHash {
    index: u64,
    /// The step in flight.
    call: CallId,
    since: Instant,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct PendingReport {
    index: u64,
    digest: StateDigest,
    propose_at: Instant,
}

impl Hashing {
    pub(super) const fn has_queued(&self) -> bool {
        self.queued.is_some()
    }

    pub(super) const fn is_busy(&self) -> bool {
        self.running.is_some() || self.has_queued()
    }

    /// Whether the check at `index` began after this process had started.
    pub(super) fn is_recent(&self, index: u64) -> bool {
        self.first_index.is_some_and(|first| first <= index)
    }

    pub(super) fn deadline(&self, cx: &Context) -> Option<Instant> {
        cx.raft.leader()?;
        self.report.map(|report| report.propose_at)
    }

    /// Captures the state as of the last applied entry.
    pub(super) fn enqueue(&mut self, cx: &Context) {
        let index = cx.raft.applied_index();
        self.first_index.get_or_insert(index);
        self.queued = Some((index, capture(cx)));
    }

    /// Records that the log has this member's report for the check at `index`.
    pub(super) fn confirm_report(&mut self, index: u64) {
        self.report.take_if(|report| report.index == index);
    }

    pub(super) const fn abandon(&mut self) {
        self.running = None;
    }

    /// Starts the next step. After the last one, returns the index and the duration of the hash.
    pub(super) fn handle_step(
        &mut self,
        now: Instant,
        call: CallId,
        progress: HashProgress,
        fx: &mut Effects<'_>,
    ) -> Option<(u64, Duration)> {
        let running = self.running.take_if(|running| running.call == call)?;
        match progress {
            HashProgress::Paused(rest) => {
                let call = fx.compute_for(Owner::Hashing, TaskKind::Hash(rest));
                self.running = Some(RunningHash { call, ..running });
                None
            }
            HashProgress::Done(digest) => {
                self.report = Some(PendingReport { index: running.index, digest, propose_at: now });
                Some((running.index, now.since(running.since)))
            }
        }
    }

    /// Starts the queued hash, and proposes the report if that is due.
    pub(super) fn advance(&mut self, cx: &mut Context, is_copy: bool, fx: &mut Effects<'_>) {
        if self.running.is_none()
            && let Some((index, state)) = self.queued.take()
        {
            plant!(HashLaterState, let state = capture(cx));
            let call = fx.compute_for(Owner::Hashing, TaskKind::Hash(state));
            self.running = Some(RunningHash { index, call, since: cx.now });
        }
        if self.deadline(cx).is_some_and(|due| due <= cx.now)
            && let Some(PendingReport { index, digest, propose_at }) = &mut self.report
        {
            let report = CheckEntry::Report {
                member: cx.owner.member,
                index: *index,
                digest: *digest,
                is_copy,
            };
            let is_proposed = cx.propose(report.to_command()).is_some();
            *propose_at = cx.now + retry_delay(cx, is_proposed);
        }
    }
}

fn capture(cx: &Context) -> PendingHash {
    let state = &cx.state;
    PendingHash::new(StateHasher::new(state.store.image(), state.keys.image(), state.users.image()))
}

/// The delay before an entry is proposed again. A proposal may be lost on its way to the log.
pub(super) fn retry_delay(cx: &Context, is_proposed: bool) -> Duration {
    if is_proposed { cx.request_timeout() } else { cx.config.election_timeout }
}
