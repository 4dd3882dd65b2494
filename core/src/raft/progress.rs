//! What the leader knows about one follower.

use serde::{Deserialize, Serialize};

use super::RaftLimits;
use super::backoff::ResendBackoff;
use super::inflight::Inflight;
use crate::base::time::{Duration, Instant};

/// How far a follower has come, and what may be sent to it.
#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub(super) struct Progress {
    /// The last index that the follower is known to hold, durably.
    pub(super) matched: u64,
    /// The index that is sent next.
    pub(super) next: u64,
    /// How entries are sent to it.
    pub(super) state: ProgressState,
    /// Whether the leader has heard from it since the last quorum check.
    pub(super) active: bool,
    /// Whether what it holds counts for a commit.
    pub(super) in_quorum: bool,
    /// The last entry in the snapshot that was sent to it, until it has caught up from there. 0 if
    /// there is none.
    pub(super) snapshot_index: u64,
    /// When something is sent to it again.
    pub(super) backoff: ResendBackoff,
    /// Set since it has denied to hold what it had acknowledged. It may have done so before it
    /// acknowledged that, if the link reorders messages.
    pub(super) regression: Option<ResendBackoff>,
}

/// How a leader sends entries to a follower.
#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub(super) enum ProgressState {
    /// It is not known where the logs agree. The leader sends one append and waits for the answer.
    Probe {
        /// Whether that append is on its way.
        waiting: bool,
    },
    /// The logs agree: entries are sent as they come.
    Replicate(Inflight),
    /// The entries that it needs are compacted. Nothing is sent until a snapshot has arrived.
    Snapshot {
        /// The index of the snapshot on its way; 0 while it is being made.
        pending: u64,
        /// Quorum checks since it was sent.
        checks: u32,
    },
}

impl Progress {
    /// A follower about which nothing is known. The leader tries `next` first.
    pub(super) fn new(next: u64, heartbeat_interval: Duration) -> Self {
        Self {
            matched: 0,
            next,
            state: ProgressState::Probe { waiting: false },
            active: false,
            in_quorum: true,
            snapshot_index: 0,
            backoff: ResendBackoff::new(heartbeat_interval),
            regression: None,
        }
    }

    /// The first and the last index of the entries that may be sent now, if the log ends at `last`.
    /// There may be none between them.
    pub(super) fn next_range(&self, last: u64, limits: &RaftLimits) -> Option<(u64, u64)> {
        let new = (self.next, last);
        match &self.state {
            ProgressState::Probe { waiting } => (!waiting).then_some(new),
            ProgressState::Replicate(inflight) => {
                inflight.resend().or_else(|| inflight.can_send(limits).then_some(new))
            }
            ProgressState::Snapshot { .. } => None,
        }
    }

    /// Whether flow control holds back new entries.
    pub(super) fn is_full(&self, limits: &RaftLimits) -> bool {
        matches!(&self.state, ProgressState::Replicate(inflight) if inflight.is_full(limits))
    }

    /// Records that an append was sent, with `bytes` of entries up to `last`.
    pub(super) fn record_sent(&mut self, now: Instant, last: u64, bytes: usize) {
        match &mut self.state {
            ProgressState::Probe { waiting } => {
                *waiting = true;
                self.backoff.arm(now);
            }
            ProgressState::Replicate(inflight) if last >= self.next => {
                self.next = last + 1;
                inflight.push(last, bytes);
            }
            ProgressState::Replicate(inflight) => inflight.record_resent(last),
            ProgressState::Snapshot { .. } => unreachable!("nothing is sent during a snapshot"),
        }
    }

    /// Whether it counts, and holds everything up to the end of the log.
    pub(super) const fn is_caught_up(&self, last: u64) -> bool {
        self.in_quorum && self.matched == last
    }

    /// Records that the follower holds everything up to `index`. Returns whether that is news.
    pub(super) fn handle_ack(&mut self, now: Instant, index: u64) -> bool {
        let advanced = index > self.matched;
        self.regression.take_if(|_| index >= self.matched);
        self.matched = self.matched.max(index);
        self.next = self.next.max(index + 1);
        match &mut self.state {
            ProgressState::Replicate(inflight) => {
                if advanced && inflight.free_to(self.matched) {
                    self.backoff.restart(now);
                }
            }
            ProgressState::Probe { .. } => self.become_replicate(),
            ProgressState::Snapshot { pending, .. } => {
                if *pending > 0 && self.matched >= *pending {
                    self.become_replicate();
                }
            }
        }
        advanced
    }

    /// Handles the rejection of an append whose entries follow `index`. The logs may agree up to
    /// `hint`.
    pub(super) fn handle_reject(&mut self, now: Instant, index: u64, hint: u64) {
        let replicating = !matches!(self.state, ProgressState::Snapshot { .. });
        if replicating && !self.in_quorum && index <= self.matched {
            // A follower that does not count may have lost entries once more. If so, it says it again.
            match &self.regression {
                Some(regression) if regression.is_due(now) => {
                    self.regression = None;
                    self.matched = 0;
                    self.become_probe(index.min(hint + 1));
                }
                Some(_) => {}
                None => self.regression = Some(self.backoff.restarted(now)),
            }
            return;
        }
        match &mut self.state {
            ProgressState::Replicate(_) => self.record_gap(now, index),
            ProgressState::Probe { waiting } if self.next == index + 1 => {
                self.next = index.min(hint + 1).max(self.matched + 1);
                // If `next` stays the same, the follower lacks an entry that it had acknowledged.
                // Another append now would be refused too. So wait until the follower has heard
                // that it has lost data.
                *waiting = self.next == index + 1;
                if !*waiting {
                    self.backoff.restart(now);
                }
            }
            ProgressState::Probe { .. } | ProgressState::Snapshot { .. } => {}
        }
    }

    /// Records that something on its way to the follower may be lost.
    pub(super) fn handle_unreachable(&mut self, now: Instant) {
        self.record_gap(now, self.next - 1);
    }

    /// Records that the follower lacks some entry up to `index`. It may still be on its way.
    fn record_gap(&mut self, now: Instant, index: u64) {
        let in_flight = index > self.matched && index < self.next;
        if let ProgressState::Replicate(inflight) = &mut self.state
            && in_flight
            && inflight.record_gap(index)
        {
            self.backoff.restart(now);
        }
    }

    /// Sends what may be lost once more, if the time has come. Returns whether the follower must be
    /// asked how far its log goes: by an append, even an empty one. A follower that has just started
    /// may hold everything and not say so yet.
    pub(super) fn poll_retry(&mut self, now: Instant, last: u64) -> bool {
        let due = self.backoff.is_due(now) && !planted!(NeverSendAgain);
        match &mut self.state {
            ProgressState::Probe { waiting } => {
                if *waiting && due {
                    self.backoff.arm(now);
                }
                !*waiting || due
            }
            ProgressState::Replicate(inflight) => {
                if due && inflight.may_resend() && inflight.mark_lost(self.matched) {
                    self.backoff.arm(now);
                    return false;
                }
                self.matched < last || !self.in_quorum
            }
            ProgressState::Snapshot { .. } => false,
        }
    }

    /// Sends one append at a time, from `next` on.
    pub(super) fn become_probe(&mut self, next: u64) {
        self.next = next.max(self.matched + 1);
        self.state = ProgressState::Probe { waiting: false };
    }

    /// Sends entries as they come.
    fn become_replicate(&mut self) {
        self.next = self.matched + 1;
        self.state = ProgressState::Replicate(Inflight::default());
    }
}
