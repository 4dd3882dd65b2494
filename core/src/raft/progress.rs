//! The leader's replication state for one follower, like etcd's `tracker.Progress`.

use core::hash::{Hash, Hasher};

use serde::{Deserialize, Serialize};

use super::RaftLimits;
use super::inflight::Inflight;
use crate::base::time::{Duration, Instant};

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub(super) struct FollowerProgress {
    /// The last index that the follower is known to hold durably.
    pub(super) matched: u64,
    /// The next index to send.
    pub(super) next: u64,
    pub(super) state: ProgressState,
    /// Whether the follower has responded since the last quorum check.
    pub(super) active: bool,
    /// The value of `active` at that check.
    pub(super) was_active: bool,
    /// Whether the follower's acknowledgements count towards a commit.
    pub(super) in_quorum: bool,
    /// The index of the snapshot that the follower is catching up from; 0 if there is none.
    pub(super) snapshot_index: u64,
    /// How often the follower has not taken over leadership since its last new entry. Its disk may
    /// be full.
    pub(super) failed_transfers: u32,
    pub(super) backoff: ResendBackoff,
    /// Set when the follower rejects an index that it had acknowledged. On a link that reorders
    /// messages, that rejection may be stale. So the leader acts only on another rejection that
    /// arrives after this delay.
    pub(super) regression: Option<ResendBackoff>,
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub(super) enum ProgressState {
    /// The match point is unknown, so the leader sends one append at a time.
    Probe { waiting: bool },
    /// The logs match, and entries are streamed.
    Replicate(Inflight),
    /// The entries that the follower needs are compacted. Appends pause until it has a snapshot.
    Snapshot {
        /// The index of the snapshot in flight; 0 while it is being created.
        pending: u64,
        /// The number of quorum checks since the snapshot was sent.
        checks: u32,
    },
}

impl FollowerProgress {
    /// Creates the progress of an unknown follower, which is probed at `next`.
    pub(super) fn new(next: u64, heartbeat_interval: Duration) -> Self {
        Self {
            matched: 0,
            next,
            state: ProgressState::Probe { waiting: false },
            active: false,
            was_active: false,
            in_quorum: true,
            snapshot_index: 0,
            failed_transfers: 0,
            backoff: ResendBackoff::new(heartbeat_interval),
            regression: None,
        }
    }

    /// Whether the follower has responded within the last one or two election timeouts. `active`
    /// alone is false for all followers just after a quorum check.
    pub(super) fn is_heard(&self) -> bool {
        plant!(ForgetFollowersAtCheck, return self.active);
        self.active || self.was_active
    }

    /// The inclusive, possibly empty range of entries to send now, if the log ends at `last`.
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

    /// Whether no more appends are in flight than the limits allow.
    pub(super) fn is_within(&self, limits: &RaftLimits) -> bool {
        !matches!(&self.state, ProgressState::Replicate(it) if it.count() > limits.inflight)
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

    /// Whether the follower counts for the quorum, and holds the whole log.
    pub(super) const fn is_caught_up(&self, last: u64) -> bool {
        self.in_quorum && self.matched == last
    }

    /// Records that the follower holds all entries up to `index`. Returns whether it has advanced.
    pub(super) fn handle_ack(&mut self, now: Instant, index: u64) -> bool {
        let advanced = index > self.matched;
        if advanced {
            self.failed_transfers = 0;
        }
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

    /// Handles the rejection of an append that follows `index`. The logs may match up to `hint`.
    pub(super) fn handle_reject(&mut self, now: Instant, index: u64, hint: u64) {
        let is_probing_or_replicating = !matches!(self.state, ProgressState::Snapshot { .. });
        if is_probing_or_replicating && !self.in_quorum && index <= self.matched {
            // A follower that has lost data may lose entries a second time. It then keeps rejecting
            // entries that it had acknowledged, and the leader must probe below them.
            plant!(IgnoreSecondLoss, return);
            plant!(TrustStaleRejection, self.matched = 0);
            plant!(TrustStaleRejection, return self.become_probe(index.min(hint + 1)));
            match &self.regression {
                Some(regression) if regression.is_due(now) => {
                    self.regression = None;
                    self.matched = 0;
                    self.become_probe(index.min(hint + 1));
                }
                Some(_) => {}
                None => self.regression.insert(self.backoff).restart(now),
            }
            return;
        }
        match &mut self.state {
            ProgressState::Replicate(_) => self.record_gap(now, index),
            ProgressState::Probe { waiting } if self.next == index + 1 => {
                self.next = index.min(hint + 1).max(self.matched + 1);
                // If `next` is unchanged, the follower lacks an entry that it had acknowledged, and
                // would reject another append too. So wait until it has learned of its data loss.
                *waiting = self.next == index + 1;
                if !*waiting {
                    self.backoff.restart(now);
                }
            }
            ProgressState::Probe { .. } | ProgressState::Snapshot { .. } => {}
        }
    }

    /// Records that an append in flight may be lost.
    pub(super) fn handle_unreachable(&mut self, now: Instant) {
        self.record_gap(now, self.next - 1);
    }

    /// Records that the follower lacks some entry up to `index`, which may still be in flight.
    fn record_gap(&mut self, now: Instant, index: u64) {
        let in_flight = index > self.matched && index < self.next;
        if let ProgressState::Replicate(inflight) = &mut self.state
            && in_flight
            && inflight.record_gap(index)
        {
            self.backoff.restart(now);
        }
    }

    /// Schedules a resend of lost entries if the backoff has expired. Returns whether to probe the
    /// follower with an append, even an empty one: after a restart, it may hold everything without
    /// having acknowledged it.
    pub(super) fn poll_retry(&mut self, now: Instant, last: u64) -> bool {
        let due = self.backoff.is_due(now);
        plant!(NeverSendAgain, let due = false);
        match &mut self.state {
            ProgressState::Probe { waiting } => {
                plant!(ResendOnSilence, *waiting &= !due);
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

    /// See [`recount`](crate::node::inspect::recount).
    pub(super) fn recount(&self) {
        if let ProgressState::Replicate(inflight) = &self.state {
            inflight.recount(self.matched, self.next);
        }
    }

    pub(super) fn become_probe(&mut self, next: u64) {
        self.next = next.max(self.matched + 1);
        self.state = ProgressState::Probe { waiting: false };
    }

    fn become_replicate(&mut self) {
        self.next = self.matched + 1;
        self.state = ProgressState::Replicate(Inflight::default());
    }
}

/// The first delay is half a heartbeat interval, so it expires before the next heartbeat response.
const FIRST_DELAY_DIVISOR: u32 = 2;
const MAX_DELAY_HEARTBEATS: u32 = 32;

/// The delay before entries are resent to a follower. It doubles while the follower makes no
/// progress, so that a slow link is not flooded with duplicates.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct ResendBackoff {
    heartbeat_interval: Duration,
    delay: Duration,
    deadline: Instant,
}

impl ResendBackoff {
    fn new(heartbeat_interval: Duration) -> Self {
        let delay = heartbeat_interval / FIRST_DELAY_DIVISOR;
        Self { heartbeat_interval, delay, deadline: Instant::default() }
    }

    /// Starts the current delay after a send, and doubles the next one.
    fn arm(&mut self, now: Instant) {
        self.deadline = now + self.delay;
        self.delay = (self.delay * 2).min(self.heartbeat_interval * MAX_DELAY_HEARTBEATS);
    }

    /// Starts over with the shortest delay.
    pub(super) fn restart(&mut self, now: Instant) {
        *self = Self::new(self.heartbeat_interval);
        self.arm(now);
    }

    fn is_due(&self, now: Instant) -> bool {
        now >= self.deadline
    }
}

/// The model checker controls time, so timers are not part of the hashed state.
impl Hash for ResendBackoff {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}
