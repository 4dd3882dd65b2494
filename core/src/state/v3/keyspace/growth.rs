//! An index for counting the keys in a range at an old revision.
//!
//! The old count is the current count minus the net growth since then. Scanning all changes for
//! that could be slow, so creations and deletions are also kept in blocks that are sorted by key.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::change::KeyChange;
use super::record::KeyRecord;
use super::sequence::PersistentQueue;
use crate::base::thresholds::{Threshold, Thresholds};
use crate::state::span::KeySpan;

#[derive(Clone)]
pub(super) struct KeyCountIndex {
    blocks: PersistentQueue<KeyBlock>,
    /// The position after the last block.
    end: u64,
    /// The number of creations and deletions since `end`.
    pending: usize,
}

/// The sorted keys that were created or deleted at the history positions `start..end`.
#[derive(Clone)]
struct KeyBlock {
    start: u64,
    end: u64,
    created: Arc<[KeyRecord]>,
    deleted: Arc<[KeyRecord]>,
}

impl KeyCountIndex {
    /// Creates an index for the changes from position `end` on.
    pub(super) fn new(end: u64) -> Self {
        Self { blocks: PersistentQueue::new(), end, pending: 0 }
    }

    /// Call after each push to `changes`. Seals a block once enough changes are pending.
    pub(super) fn add(
        &mut self,
        key_delta: i8,
        changes: &PersistentQueue<KeyChange>,
        thresholds: &Thresholds,
    ) {
        self.pending += usize::from(key_delta != 0);
        if thresholds.is_reached(Threshold::CountBlockKeys, self.pending)
            || thresholds
                .is_reached(Threshold::CountBlockChanges, (changes.end() - self.end) as usize)
        {
            self.seal(changes);
        }
    }

    /// Call before the deletions of these sorted records are pushed to `changes`.
    pub(super) fn add_deletions(
        &mut self,
        deleted: Arc<[KeyRecord]>,
        changes: &PersistentQueue<KeyChange>,
    ) {
        if self.end < changes.end() {
            self.seal(changes);
        }
        let start = self.end;
        self.end += deleted.len() as u64;
        self.blocks.push(KeyBlock { start, end: self.end, created: Arc::default(), deleted });
    }

    /// Makes a block of the changes since the last one.
    fn seal(&mut self, changes: &PersistentQueue<KeyChange>) {
        let sorted = |delta| {
            let changes = changes.iter_from(self.end).filter(|change| change.key_delta() == delta);
            let mut records: Vec<_> = changes.map(|change| change.after().clone()).collect();
            records.sort_unstable_by(|a, b| a.key().cmp(b.key()));
            records.into()
        };
        let end = changes.end();
        self.blocks.push(KeyBlock {
            start: self.end,
            end,
            created: sorted(1),
            deleted: sorted(-1),
        });
        self.end = end;
        self.pending = 0;
    }

    /// Drops the blocks that begin before the position `start`. No count uses them, and their
    /// records would keep deleted segments mapped.
    pub(super) fn drop_before(&mut self, start: u64) {
        while self.blocks.get(self.blocks.start()).is_some_and(|block| block.start < start) {
            self.blocks.pop_front();
        }
    }

    /// Returns the net number of keys that `span` has gained from the position `at` on.
    pub(super) fn key_delta_from(
        &self,
        mut at: u64,
        changes: &PersistentQueue<KeyChange>,
        span: KeySpan<'_>,
    ) -> i64 {
        let scan = |from: u64, to: u64| -> i64 {
            let changes = changes.iter_from(from).take(usize::try_from(to - from).unwrap_or(0));
            let changes = changes.filter(|change| change.key_delta() != 0);
            changes.filter(|change| span.contains(change.raw_key())).map(KeyChange::key_delta).sum()
        };
        let mut gained = 0;
        let first = self.blocks.partition_point(|block| block.start < at);
        for block in self.blocks.iter_from(first) {
            gained += scan(at, block.start);
            gained += count_in_span(&block.created, span) - count_in_span(&block.deleted, span);
            at = block.end;
        }
        gained + scan(at, changes.end())
    }
}

fn count_in_span(records: &[KeyRecord], span: KeySpan<'_>) -> i64 {
    let start = records.partition_point(|record| record.key() < span.from);
    let end = records.partition_point(|record| span.is_before_end(record.key()));
    end.saturating_sub(start) as i64
}
