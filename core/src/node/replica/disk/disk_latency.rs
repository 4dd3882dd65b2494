//! Keeps a member with a slow or hung disk from leading.
//!
//! Heartbeats do not wait for the disk, so followers never depose such a leader. It resigns once a
//! disk operation takes an election timeout, and far longer than its followers need. The
//! comparison keeps leadership in place if all disks are slow.
//!
//! A slow member also campaigns later. So a faster member wins, and an election among slow members
//! has time for its syncs.

use alloc::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::base::disk::Ticket;
use crate::base::time::{Duration, Instant};
use crate::node::replica::context::Context;

/// How many times slower than the quorum a leader may be.
const MAX_SLOWDOWN: u32 = 4;

/// After this many election timeouts the disk counts as hung, however slow the last commit was.
const HUNG_TIMEOUTS: u32 = 10;

/// A write delays the next campaign if it takes the election timeout divided by this.
const SLOW_WRITE_DIVISOR: u32 = 4;

/// The longest delay of a campaign after a write, in election timeouts.
const MAX_CAMPAIGN_DELAY: u32 = 2;

/// How long the writes of the log take, here and at a quorum.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct DiskLatency {
    /// When each pending write was submitted.
    unsynced: VecDeque<(Ticket, Instant)>,
    /// Since when entries wait for a new WAL segment, without any progress of the disk.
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
}

impl DiskLatency {
    /// Records a write with the entries up to `last_index`, if it has any.
    pub(crate) fn record_write(&mut self, now: Instant, ticket: Ticket, last_index: Option<u64>) {
        self.unsynced.push_back((ticket, now));
        self.uncommitted.extend(last_index.map(|index| (index, now)));
    }

    /// Records that entries must wait until the WAL has made room.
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
            Some(_) if cx.activity.is_disk_stalled => None,
            Some(since) => Some(since + cx.config.election_timeout),
            None => self.stalled_until,
        }
    }

    /// Reports a stalled disk, and leaves leadership to the other members. An idle leader writes
    /// nothing, so it goes by `probe_due`: when a pending check of the directory should complete.
    pub(crate) fn check(&mut self, cx: &mut Context, probe_due: Option<Instant>) {
        let (now, timeout) = (cx.now, cx.config.election_timeout);
        let pending = self.waiting_since().map(|since| now.since(since));
        let completed = self.completed.take();
        let latency = pending.max(completed).unwrap_or_default();
        if latency >= timeout {
            self.stalled_until = Some(now + timeout);
        } else {
            self.stalled_until.take_if(|at| completed.is_some() || pending.is_none() && *at <= now);
        }
        cx.activity.is_disk_stalled = self.stalled_until.is_some();

        if !cx.raft.leads() {
            self.uncommitted.clear();
            if latency >= timeout / SLOW_WRITE_DIVISOR {
                cx.raft.reset_election_timer(now + latency.min(timeout * MAX_CAMPAIGN_DELAY));
            }
            return;
        }
        let committed = self.uncommitted.partition_point(|(index, _)| *index <= cx.raft.commit());
        if let Some((_, since)) = self.uncommitted.drain(..committed).next() {
            self.commit_latency = now.since(since);
        }
        if planted!(LeadWithStalledDisk) {
            return;
        }
        if planted!(ResignAmongSlowDisks) && pending >= Some(timeout) {
            cx.raft.transfer(now);
        }
        // A write may wait for the many syncs of a checkpoint, which every member has in its turn.
        let silence = pending
            .or_else(|| probe_due.map(|due| now.since(due)))
            .min(Some(now.since(self.progress_at)));
        let limit = (self.commit_latency * MAX_SLOWDOWN).clamp(timeout, timeout * HUNG_TIMEOUTS);
        if silence >= Some(limit) {
            cx.raft.resign_if_replaceable(now);
        }
    }
}
