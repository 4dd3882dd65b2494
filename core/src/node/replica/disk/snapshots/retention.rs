//! Decides how much of the applied log stays in memory for followers.
//!
//! The most recent entries stay for slightly lagging followers. During a snapshot transfer, all
//! entries after the snapshot stay, up to a share of the memory. Beyond that, the follower gets a
//! second snapshot. It fetches only the new segments of that snapshot.

use serde::{Deserialize, Serialize};

use super::{SnapshotJob, Snapshots};
use crate::base::thresholds::Threshold;
use crate::node::replica::context::Context;
use crate::raft::Log;
use crate::storage::wal::weight_of;

/// The log is compacted whenever it has grown by `catch_up_bytes` divided by this.
const COMPACTION_DIVISOR: u64 = 8;

/// The log for followers that get a snapshot may take the memory divided by this.
const MEMORY_DIVISOR: u64 = 8;

/// If the memory is unknown, that log may take this many times `catch_up_bytes`.
const CATCH_UP_FACTOR: u64 = 8;

/// When the log in memory is compacted next.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct LogRetention {
    /// The applied index at which to compact, unless the log grows too large first.
    due_index: u64,
    /// The bytes of all applied entries at the last compaction.
    applied_bytes: u64,
}

impl LogRetention {
    pub(super) const fn new(due_index: u64) -> Self {
        Self { due_index, applied_bytes: 0 }
    }
}

impl Snapshots {
    /// Drops applied entries from memory, except those that followers may need.
    pub(crate) fn compact_log(&mut self, cx: &mut Context) {
        let last = cx.raft.applied_index();
        if cx.raft.conf().is_single() && cx.raft.log().base().index > 0 {
            // A new follower needs a snapshot anyway. Freeing entries at once lets the allocator
            // reuse their memory while it is in the CPU cache.
            self.count_applied(cx.raft.log(), last);
            self.retention.applied_bytes = self.applied_bytes;
            return cx.raft.compact(last);
        }
        // A follower that gets the snapshot being encoded needs the entries after it.
        let is_encoding = matches!(self.job, SnapshotJob::Encoding { .. });
        let bytes = cx.thresholds().get(Threshold::CatchUpBytes);
        let added = self.applied_bytes - self.retention.applied_bytes;
        if is_encoding
            || last < self.retention.due_index && added <= bytes as u64 / COMPACTION_DIVISOR
        {
            return;
        }
        self.count_applied(cx.raft.log(), last);
        let due_index = last.saturating_add(cx.config.storage.snapshot_count);
        self.retention = LogRetention { due_index, applied_bytes: self.applied_bytes };

        let mut by_count = last.saturating_sub(cx.config.storage.snapshot_catch_up_entries);
        // A follower cannot respond to its clients' writes if it gets them in a snapshot.
        by_count = cx.raft.slowest_match().map_or(by_count, |matched| matched.min(by_count));
        let by_bytes = compaction_index(cx.raft.log(), by_count, last, bytes);
        cx.thresholds().mark_if(Threshold::CatchUpBytes, by_bytes > by_count);
        cx.raft.compact(self.log_needed_after(cx).map_or(by_bytes, |needed| needed.min(by_bytes)));
    }

    /// The index after which snapshot transfers need the log, if it fits in memory.
    fn log_needed_after(&self, cx: &Context) -> Option<u64> {
        let log = cx.raft.log();
        let base_limit = cx.thresholds().bytes(Threshold::CatchUpBytes);
        let limit = match cx.config.host.memory {
            Some(memory) => (memory / MEMORY_DIVISOR).max(base_limit * 2),
            None => base_limit.saturating_mul(CATCH_UP_FACTOR),
        };
        if log.memory() as u64 > limit {
            return None;
        }
        let needed = [cx.raft.compaction_limit(), self.offered_index(cx)].into_iter().flatten();
        let needed = needed.chain(self.etcd_uploads.indexes());
        needed.filter(|index| *index >= log.base().index).min()
    }
}

/// The last index to compact: `from`, or a later one so that at most `max_bytes` stay up to `last`.
fn compaction_index(log: &Log, from: u64, last: u64, max_bytes: usize) -> u64 {
    let mut bytes = 0;
    let mut retained = (from + 1..=last).rev();
    let over_limit = retained.find(|index| {
        bytes += log.get(*index).map_or(0, weight_of);
        bytes > max_bytes as u64
    });
    over_limit.unwrap_or(from)
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::base::id::LogId;
    use crate::node::replica::disk::snapshots::Snapshots;
    use crate::raft::{Entry, EntryKind};
    use crate::storage::snap::SnapshotDir;

    fn log(entries: u64, len: usize) -> Log {
        let data: bytes::Bytes = vec![0; len].into();
        let entry = |index| Entry { term: 1, index, kind: EntryKind::Normal, data: data.clone() };
        Log::new(LogId::default(), (1..=entries).map(entry))
    }

    #[test]
    fn retained_entries_are_limited_by_bytes() {
        assert_eq!(compaction_index(&log(100, 10), 40, 90, 6900), 40);
        assert_eq!(compaction_index(&log(100, 72), 40, 90, 6400), 90 - 32);
        assert_eq!(compaction_index(&log(100, 0), 40, 90, 1280), 90 - 10, "empty ones count too");
        assert_eq!(compaction_index(&log(10, 101), 0, 10, 100), 10);
    }

    #[test]
    fn applied_entries_are_counted_once() {
        let dir = SnapshotDir::new(&[], &[], &mut Default::default());
        let mut snapshots = Snapshots::new(dir, Default::default(), 0, 100);
        let log = log(50, 10);
        for (applied, bytes) in [(20, 20 * 138), (20, 20 * 138), (50, 50 * 138)] {
            snapshots.count_applied(&log, applied);
            assert_eq!(snapshots.applied_bytes, bytes);
        }
    }
}
