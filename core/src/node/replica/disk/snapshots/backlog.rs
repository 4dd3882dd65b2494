//! Slows writes down to the pace of the checkpoints.
//!
//! A value is on the heap from its arrival until a checkpoint has moved it into a segment. The
//! *backlog* is the bytes of the committed entries that have not got so far. Raft bounds the others.
//!
//! A wait ends without any further entry. The member applies its backlog by itself, and the limit is
//! above the size at which a checkpoint is due. That checkpoint saves the backlog, or fails. After a
//! failure nothing waits: the values count against the store's limit, which refuses writes by name.

use serde::{Deserialize, Serialize};

use super::Snapshots;
use crate::base::thresholds::Threshold;
use crate::node::replica::context::Context;
use crate::node::replica::disk::write_kind::is_growing_entry;
use crate::raft::{Body, Raft};
use crate::storage::wal::weight_of;

/// Writes wait once the backlog takes the memory divided by this.
const MEMORY_DIVISOR: u64 = 8;

/// What waits for the next checkpoint. Only an entry that grows the store begins a wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Backpressure {
    None,
    /// The writes of this member's clients, and those that followers forward to it.
    Writes,
    /// The leader's entries too, so that this follower falls behind. That delays its linearizable
    /// reads, so it begins later: among members of the same speed, the leader pushes back first.
    Replication,
}

impl Backpressure {
    /// Whether a follower ignores this message.
    pub(crate) fn drops(self, body: &Body, raft: &Raft) -> bool {
        let (Self::Replication, Body::Append { prev, entries, .. }) = (self, body) else {
            return false;
        };
        // Raft would reject an append after a gap. The leader would then resend the dropped entries
        // in vain, and its backoff would outlast the checkpoint.
        let follows_gap = prev.index > raft.log().last().index;
        follows_gap || entries.iter().any(is_growing_entry)
    }
}

/// Both ends of the backlog, as totals of entries like [`Snapshots::applied_bytes`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Backlog {
    /// The total up to which the values have left the heap.
    pub(super) saved_bytes: u64,
    /// The total up to `committed_index`.
    committed_bytes: u64,
    committed_index: u64,
}

impl Backlog {
    /// Counts the entries that were committed since the last call, and returns the backlog.
    fn measure(&mut self, raft: &Raft, applied_bytes: u64) -> u64 {
        if self.committed_index <= raft.applied_index() {
            (self.committed_index, self.committed_bytes) = (raft.applied_index(), applied_bytes);
        }
        let new = (self.committed_index + 1..=raft.commit()).filter_map(|at| raft.log().get(at));
        self.committed_bytes += new.map(weight_of).sum::<u64>();
        self.committed_index = raft.commit();
        self.committed_bytes.saturating_sub(self.saved_bytes)
    }
}

impl Snapshots {
    /// Measures the backlog, and decides what must wait.
    pub(crate) fn backpressure(&mut self, cx: &Context) -> Backpressure {
        self.count_applied(cx.raft.log(), cx.raft.applied_index());
        if self.unmapped.is_empty() {
            self.backlog.saved_bytes = self.backlog.saved_bytes.max(self.schedule.applied_bytes);
        }
        let (bytes, limit) =
            (self.backlog.measure(&cx.raft, self.applied_bytes), self.backlog_limit(cx));
        if self.schedule.has_failed
            || !cx.thresholds().mark_if(Threshold::UnsavedBytes, bytes > limit)
        {
            Backpressure::None
        } else if bytes - limit <= limit / 2 {
            Backpressure::Writes
        } else {
            Backpressure::Replication
        }
    }

    fn backlog_limit(&self, cx: &Context) -> u64 {
        let share = cx.config.host.memory.map_or(u64::MAX, |memory| memory / MEMORY_DIVISOR);
        // The entries of the next checkpoint can arrive while one is being written.
        let two_checkpoints = self.schedule.interval_bytes(cx).saturating_mul(2);
        share.min(cx.thresholds().get(Threshold::UnsavedBytes) as u64).max(two_checkpoints)
    }
}
