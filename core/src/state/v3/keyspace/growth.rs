//! How many keys a range has gained since a revision.
//!
//! The number of keys at an old revision is the present one without what was gained since. To look
//! at all keys that were created or deleted since could take long. So most of them are kept in
//! sorted blocks too.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::change::KeyChange;
use super::record::KeyRecord;
use super::sequence::PersistentQueue;
use crate::state::span::KeySpan;

/// The number of creations and deletions in a block.
const BLOCK_KEYS: usize = if cfg!(test) { 4 } else { 1024 };

/// The most changes for one block. All others only change keys.
const MAX_BLOCK_CHANGES: u64 = if cfg!(test) { 16 } else { 1 << 16 };

/// The blocks of a history.
#[derive(Clone)]
pub(super) struct KeyCountIndex {
    blocks: PersistentQueue<KeyBlock>,
    /// The position after the last block.
    end: u64,
    /// How many keys were created or deleted since.
    pending: usize,
}

/// The keys that were created or deleted by a part of the history, in order.
#[derive(Clone)]
struct KeyBlock {
    /// The position of the first change.
    start: u64,
    /// The position after the last change.
    end: u64,
    created: Arc<[KeyRecord]>,
    deleted: Arc<[KeyRecord]>,
}

impl KeyCountIndex {
    /// For a history whose changes before `end` are not put into blocks.
    pub(super) fn new(end: u64) -> Self {
        Self { blocks: PersistentQueue::new(), end, pending: 0 }
    }

    /// Takes note of a new change, and whether it has created or deleted a key.
    pub(super) fn add(&mut self, changes_count: bool, changes: &PersistentQueue<KeyChange>) {
        self.pending += usize::from(changes_count);
        if self.pending < BLOCK_KEYS && changes.end() - self.end < MAX_BLOCK_CHANGES {
            return;
        }
        let sorted = |delta| {
            let changes = changes.iter_from(self.end).filter(|change| change.key_delta() == delta);
            let mut records: Vec<_> = changes.map(|change| change.after().clone()).collect();
            records.sort_unstable_by(|a, b| a.key().cmp(b.key()));
            records.into()
        };
        let (created, deleted) = (sorted(1), sorted(-1));
        self.blocks.push(KeyBlock { start: self.end, end: changes.end(), created, deleted });
        (self.end, self.pending) = (changes.end(), 0);
    }

    /// Forgets what is before the start of a history.
    pub(super) fn drop_before(&mut self, start: u64) {
        if self.blocks.get(self.blocks.start()).is_some_and(|block| block.end <= start) {
            self.blocks.pop_front();
        }
    }

    /// How many keys a span has gained from a position on.
    pub(super) fn since(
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
