//! Measures the latency of the log's disk, for the [verdict](crate::base::fitness).
//!
//! The disk is *stalled* once a write takes an election timeout. A leader's disk is *hung* once it
//! has completed nothing for that long, and for far longer than a quorum needs to commit. That
//! comparison keeps leadership in place if all disks are slow. Large writes get additional time.

use alloc::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::base::disk::Ticket;
use crate::base::time::{Duration, Instant};
use crate::node::replica::context::Context;

/// How many times slower than the quorum a leader may be.
const MAX_SLOWDOWN: u32 = 4;

/// After this many election timeouts the disk counts as hung, however slow the last commit was.
const HUNG_TIMEOUTS: u32 = 10;

/// The time that a slow but working disk may take for each MiB: 20 MiB/s.
const MILLIS_PER_MIB: u64 = 50;

/// A write delays the next campaign if it takes the election timeout divided by this.
const SLOW_WRITE_DIVISOR: u32 = 4;

/// The longest delay of a campaign after a write, in election timeouts.
const MAX_CAMPAIGN_DELAY: u32 = 2;

/// How long the writes of the log take, here and at a quorum.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct DiskLatency {
    /// When each pending write was submitted.
    unsynced: VecDeque<(Ticket, Instant)>,
    /// Since when the WAL has been making room or repairing its end, without any progress of the disk.
    blocked_since: Option<Instant>,
    /// When the disk last completed an operation.
    progress_at: Instant,
    /// The longest latency of the writes that have completed since the last wake.
    completed: Option<Duration>,
    /// Until when the last slow write counts, unless another write completes first.
    stalled_until: Option<Instant>,
    /// The last index of each uncommitted write of the leader, and when it was submitted.
    uncommitted: VecDeque<(u64, Instant)>,
    commit_latency: Duration,
    /// The time that a slow disk needs for the pending syncs, including those of checkpoints.
    backlog: Duration,
    /// By how much the last measurement postpones the next campaign.
    campaign_delay: Option<Duration>,
}

impl DiskLatency {
    /// Records a write with the entries up to `last_index`, if it has any.
    pub(crate) fn record_write(&mut self, now: Instant, ticket: Ticket, last_index: Option<u64>) {
        self.unsynced.push_back((ticket, now));
        self.uncommitted.extend(last_index.map(|index| (index, now)));
    }

    /// Records that the WAL waits for the disk, or entries wait until it has made room.
    pub(crate) fn record_blocked(&mut self, now: Instant) {
        self.blocked_since.get_or_insert(now);
    }

    /// Records that the disk has completed an operation of the WAL.
    pub(crate) const fn record_unblocked(&mut self) {
        self.blocked_since = None;
    }

    /// Records that the disk has completed any operation.
    pub(crate) const fn record_progress(&mut self, now: Instant) {
        self.progress_at = now;
    }

    /// Records that all writes up to `ticket` are durable.
    pub(crate) fn record_durable(&mut self, now: Instant, ticket: Ticket) {
        while let Some((_, since)) = self.unsynced.pop_front_if(|(write, _)| *write <= ticket) {
            self.completed = self.completed.max(Some(now.since(since)));
        }
    }

    fn waiting_since(&self) -> Option<Instant> {
        self.unsynced.front().map(|(_, since)| *since).into_iter().chain(self.blocked_since).min()
    }

    /// When the disk begins or ceases to count as stalled.
    pub(crate) fn deadline(&self, cx: &Context) -> Option<Instant> {
        match self.waiting_since() {
            Some(_) if self.is_stalled() => None,
            Some(since) => Some(since + cx.config.election_timeout),
            None => self.stalled_until,
        }
    }

    /// Whether the last measurement has found the disk stalled.
    pub(crate) const fn is_stalled(&self) -> bool {
        self.stalled_until.is_some()
    }

    /// Returns the delay of the next campaign, once for each measurement that has found one.
    pub(crate) const fn take_campaign_delay(&mut self) -> Option<Duration> {
        self.campaign_delay.take()
    }

    /// Evaluates the writes that are pending, or have completed since the last wake.
    pub(crate) fn measure(&mut self, cx: &mut Context, syncing_bytes: u64) {
        self.backlog = Duration::from_millis((syncing_bytes >> 20) * MILLIS_PER_MIB);
        let (now, timeout) = (cx.now, cx.config.election_timeout);
        let pending = self.waiting_since().map(|since| now.since(since));
        let completed = self.completed.take();
        let latency = pending.unwrap_or_default().max(completed.unwrap_or_default());
        // A faster write ends a stall at once. An idle disk gives no such proof, so its stall ends
        // after a timeout. While a write is pending, its result decides.
        let has_expired = pending.is_none() && self.stalled_until.is_some_and(|at| at <= now);
        if latency >= timeout {
            self.stalled_until = Some(now + timeout);
        } else if completed.is_some() || has_expired {
            self.stalled_until = None;
        }

        if !cx.raft.leads() {
            self.uncommitted.clear();
            if latency >= timeout / SLOW_WRITE_DIVISOR {
                self.campaign_delay = Some(latency.min(timeout * MAX_CAMPAIGN_DELAY));
            }
            return;
        }
        let committed = self.uncommitted.partition_point(|(index, _)| *index <= cx.raft.commit());
        if let Some((_, since)) = self.uncommitted.drain(..committed).next() {
            self.commit_latency = now.since(since);
        }
        plant!(
            ResignAmongSlowDisks if pending.is_some_and(|waited| waited >= timeout),
            cx.raft.transfer(now)
        );
    }

    /// Whether this member leads, and its disk is hung. `probe_due` is when a pending check of the
    /// directory should have completed.
    pub(crate) fn is_hung(&self, cx: &Context, probe_due: Option<Instant>) -> bool {
        plant!(LeadWithStalledDisk, return false);
        if !cx.raft.leads() {
            return false;
        }
        // An idle leader writes nothing, so the check of the directory stands in for a write. A
        // disk that has no work at all is not hung.
        let Some(waiting_since) = self.waiting_since().or(probe_due) else { return false };
        // A write may wait for the many syncs of a checkpoint. Every member has those in its turn,
        // so only the time in which the disk has completed nothing counts.
        let silence = cx.now.since(waiting_since.max(self.progress_at));
        let timeout = cx.config.election_timeout;
        let limit = (self.commit_latency * MAX_SLOWDOWN).max(timeout + self.backlog);
        silence >= limit.min(timeout * HUNG_TIMEOUTS)
    }
}
