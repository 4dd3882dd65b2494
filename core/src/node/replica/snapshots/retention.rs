//! How much of the applied log stays in memory for followers.
//!
//! A follower that lags a little finds the last entries. One that gets a snapshot finds all entries
//! after it, as long as they fit into a share of the memory. Beyond that, it gets a second snapshot. That
//! is cheap for v3 keys: the follower fetches only the segments that it lacks.

use serde::{Deserialize, Serialize};

use super::SnapshotJob;
use crate::node::replica::Replica;
use crate::raft::Log;

/// Entries are dropped each time that this part of what may stay has been added. Most members need
/// few of them.
const COMPACTION_DIVISOR: u64 = 8;

/// The log for followers that get a snapshot may take the memory divided by this.
const MEMORY_DIVISOR: u64 = 8;

/// If the memory is not known, it may take this many times what stays for followers that lag.
const CATCH_UP_FACTOR: u64 = 8;

/// When the log in memory is compacted next.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct LogRetention {
    /// At this applied index, if the log does not grow too large before.
    due_index: u64,
    /// The bytes of all applied entries at the last compaction.
    applied_bytes: u64,
}

impl LogRetention {
    pub(super) const fn new(due_index: u64) -> Self {
        Self { due_index, applied_bytes: 0 }
    }
}

impl Replica {
    /// Drops applied entries from memory, except those that followers may need.
    pub(in crate::node::replica) fn compact_log(&mut self) {
        let last = self.raft.applied_index();
        let snapshots = &mut self.snapshots;
        if self.raft.conf().is_single() && self.raft.log().base().index > 0 {
            // There are no followers, and a new one needs a snapshot anyway. The memory of the entries
            // is used again while the processor's caches have it.
            snapshots.count_applied(self.raft.log(), last);
            snapshots.retention.applied_bytes = snapshots.applied_bytes;
            return self.raft.compact(last);
        }
        // A follower that gets the snapshot in the making needs the entries after it.
        let is_encoding = matches!(snapshots.job, SnapshotJob::Encoding { .. });
        let bytes = self.config.bounds.catch_up_bytes;
        let added = snapshots.applied_bytes - snapshots.retention.applied_bytes;
        if is_encoding
            || last < snapshots.retention.due_index && added <= bytes as u64 / COMPACTION_DIVISOR
        {
            return;
        }
        snapshots.count_applied(self.raft.log(), last);
        let due_index = last.saturating_add(self.config.snapshot_count);
        snapshots.retention = LogRetention { due_index, applied_bytes: snapshots.applied_bytes };

        let by_count = last.saturating_sub(self.config.snapshot_catch_up_entries);
        let by_bytes = compaction_index(self.raft.log(), by_count, last, bytes);
        self.bounds_reached.catch_up_bytes |= by_bytes > by_count;
        self.raft.compact(self.needed_after().map_or(by_bytes, |needed| needed.min(by_bytes)));
    }

    /// The entry after which followers that get a snapshot need the log, if the log can be kept.
    fn needed_after(&self) -> Option<u64> {
        let log = self.raft.log();
        let base_limit = self.config.bounds.catch_up_bytes as u64;
        let limit = match self.config.first_start.memory() {
            Some(memory) => (memory / MEMORY_DIVISOR).max(base_limit * 2),
            None => base_limit.saturating_mul(CATCH_UP_FACTOR),
        };
        let needed = [self.raft.compaction_limit(), self.offered_index()].into_iter().flatten();
        let needed = needed.filter(|index| *index >= log.base().index).min();
        needed.filter(|_| log.memory() as u64 <= limit)
    }
}

/// The last entry that can be compacted: `from`, or a later one if the entries after it, up to
/// `last`, are longer than `max_bytes` bytes.
fn compaction_index(log: &Log, from: u64, last: u64, max_bytes: usize) -> u64 {
    let mut bytes = 0;
    let mut retained = (from + 1..=last).rev();
    let over_limit = retained.find(|index| {
        bytes += log.get(*index).map_or(0, |entry| entry.data.len());
        bytes > max_bytes
    });
    over_limit.unwrap_or(from)
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::base::id::LogId;
    use crate::node::replica::snapshots::Snapshots;
    use crate::raft::{Entry, EntryKind};
    use crate::storage::snap::SnapshotDir;

    fn log(entries: u64, len: usize) -> Log {
        let data: bytes::Bytes = vec![0; len].into();
        let entry = |index| Entry { term: 1, index, kind: EntryKind::Normal, data: data.clone() };
        Log::new(LogId::default(), (1..=entries).map(entry))
    }

    #[test]
    fn retained_entries_are_limited_by_bytes() {
        assert_eq!(compaction_index(&log(100, 10), 40, 90, 1000), 40);
        assert_eq!(compaction_index(&log(100, 100), 40, 90, 3200), 90 - 32);
        assert_eq!(compaction_index(&log(10, 101), 0, 10, 100), 10);
    }

    #[test]
    fn applied_entries_are_counted_once() {
        let dir = SnapshotDir::new(&[], &[], &mut Default::default());
        let mut snapshots = Snapshots::new(dir, Default::default(), 0, 100);
        let log = log(50, 10);
        for (applied, bytes) in [(20, 200), (20, 200), (50, 500)] {
            snapshots.count_applied(&log, applied);
            assert_eq!(snapshots.applied_bytes, bytes);
        }
    }
}
