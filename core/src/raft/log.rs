//! Raft's in-memory log: all entries since the last compaction.
//!
//! It tracks three positions: `durable` ≤ `submitted` to the disk ≤ the last entry.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::Entry;
use crate::base::id::LogId;

/// The entries after `base`, and how many of them have reached the disk.
#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub struct Log {
    /// The last entry that was compacted, or that a snapshot covers.
    base: LogId,
    /// The first known position of the terms up to that of `base`, the newest first. They show where
    /// another log has parted from this one, long after the entries are gone.
    compacted_terms: Vec<LogId>,
    entries: VecDeque<Entry>,
    /// Bytes of data of all entries.
    bytes: usize,
    /// The last entry that [`Log::take_unwritten`] has returned.
    submitted: u64,
    /// Bytes of data of the entries after `submitted`.
    unwritten: usize,
    /// The last durable entry.
    durable: u64,
    /// Counts truncations. A truncated index is written again, and only the new write counts.
    epoch: u64,
}

/// For how many terms a log knows where they begin.
const MAX_TERMS: usize = 32;

/// A queue for this many entries is too small to be worth shrinking.
const MIN_CAPACITY: usize = 4096;

/// The outcome of [`Log::offer`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppendResult {
    /// The log matches the leader's up to this index.
    Taken(u64),
    /// The log lacks the entry before those offered.
    Gap,
    /// The entries contradict a committed one. A correct leader never sends such entries.
    Contradiction(u64),
}

/// Identifies a write of entries, and so the entries that are durable once it completes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct WriteId {
    epoch: u64,
    last: u64,
}

impl Log {
    /// Creates a log of `entries`, all durable, that follow `base`.
    ///
    /// # Panics
    /// If the entries do not follow `base` without a gap.
    pub fn new(base: LogId, entries: impl IntoIterator<Item = Entry>) -> Self {
        let entries: VecDeque<Entry> = entries.into_iter().collect();
        for (i, entry) in (1..).zip(&entries) {
            assert_eq!(entry.index, base.index + i, "the entries follow the base");
        }
        let last = base.index + entries.len() as u64;
        let bytes = data_len(entries.iter());
        Self {
            base,
            compacted_terms: [base].into(),
            entries,
            bytes,
            submitted: last,
            unwritten: 0,
            durable: last,
            epoch: 0,
        }
    }

    /// The last entry that is no longer in the log.
    pub const fn base(&self) -> LogId {
        self.base
    }

    /// The last entry, or the base if there is none.
    pub fn last(&self) -> LogId {
        self.entries.back().map_or(self.base, Entry::id)
    }

    /// The approximate memory use of the entries, in bytes.
    pub(crate) fn memory(&self) -> usize {
        // The queue's capacity can be twice its length.
        self.bytes + self.entries.len() * 2 * size_of::<Entry>()
    }

    /// The index of the last durable entry.
    pub const fn durable(&self) -> u64 {
        self.durable
    }

    /// The last entry that a restart would find. While a snapshot is being installed, none is known.
    pub(crate) fn last_durable(&self) -> LogId {
        let index = self.durable;
        self.term_at(index).map(|term| LogId { term, index }).unwrap_or_default()
    }

    /// The term of the entry at `index`; `None` if it is compacted or not there yet.
    pub fn term_at(&self, index: u64) -> Option<u64> {
        if index == self.base.index {
            return Some(self.base.term);
        }
        self.get(index).map(|e| e.term)
    }

    /// The entry at `index`.
    pub fn get(&self, index: u64) -> Option<&Entry> {
        let offset = index.checked_sub(self.base.index + 1)?;
        self.entries.get(usize::try_from(offset).ok()?)
    }

    /// Returns the entries `from..=to`, with at most about `bytes` of data, but always the first.
    pub fn slice(&self, from: u64, to: u64, bytes: usize) -> Vec<Entry> {
        let Some(first) = from.checked_sub(self.base.index + 1) else { return Vec::new() };
        let first = usize::try_from(first).unwrap_or(usize::MAX).min(self.entries.len());
        let max_count = usize::try_from((to + 1).saturating_sub(from)).unwrap_or(usize::MAX);
        let mut size = 0_usize;
        let fits = |entry: &&Entry| {
            let is_first = size == 0;
            size = size.saturating_add(entry.batch_bytes());
            is_first || size <= bytes
        };
        let count = self.entries.range(first..).take(max_count).take_while(fits).count();
        self.entries.range(first..first + count).cloned().collect()
    }

    /// Appends an entry, as a leader does.
    ///
    /// # Panics
    /// If the entry does not follow the last one, or has an earlier term.
    pub fn push(&mut self, entry: Entry) {
        let last = self.last();
        assert_eq!(entry.index, last.index + 1, "an entry follows the last one");
        assert!(entry.term >= last.term, "terms never go back");
        self.unwritten += entry.data.len();
        self.bytes += entry.data.len();
        self.entries.push_back(entry);
    }

    /// Appends a leader's entries after `prev`, truncating the log at the first conflict.
    pub fn offer(&mut self, prev: LogId, entries: Vec<Entry>, commit: u64) -> AppendResult {
        // A term has one leader, which never changes its entries. So two logs with the same term at
        // one index are equal up to that index (the Log Matching Property).
        if self.term_at(prev.index) != Some(prev.term) {
            return AppendResult::Gap;
        }
        let mut last = prev.index;
        for entry in entries {
            if entry.index != last + 1 {
                return AppendResult::Contradiction(entry.index);
            }
            last = entry.index;
            match self.term_at(entry.index) {
                Some(term) if term == entry.term => continue,
                Some(_) if entry.index <= commit => {
                    return AppendResult::Contradiction(entry.index);
                }
                Some(_) => self.truncate(entry.index),
                None => {}
            }
            if entry.term < self.last().term {
                return AppendResult::Contradiction(entry.index);
            }
            self.push(entry);
        }
        // Entries after `last` stay. This append may be a delayed one, and the leader may already
        // have counted the later entries for a commit.
        plant!(TruncateOnOldAppend if last < self.last().index, self.truncate(last + 1));
        AppendResult::Taken(last)
    }

    /// Drops the entries from `index` on.
    fn truncate(&mut self, index: u64) {
        assert!(index > self.base.index, "compacted entries cannot be truncated");
        let unwritten = index.max(self.submitted + 1)..=self.last().index;
        self.unwritten -= data_len(unwritten.filter_map(|i| self.get(i)));
        let retained = usize::try_from(index - self.base.index - 1).unwrap_or(usize::MAX);
        self.bytes -= data_len(self.entries.iter().skip(retained));
        self.entries.truncate(retained);
        self.submitted = self.submitted.min(index - 1);
        self.durable = self.durable.min(index - 1);
        self.epoch += 1;
    }

    /// Returns the last position at or before `index` whose term is at most `term`. A log that has
    /// `term` at `index` cannot match this one beyond that position.
    pub(crate) fn find_conflict_by_term(&self, index: u64, term: u64) -> LogId {
        let mut at = index.min(self.last().index);
        while let Some(local_term) = self.term_at(at) {
            if local_term <= term || at == 0 {
                return LogId { term: local_term, index: at };
            }
            at -= 1;
        }
        // Everything up to here is compacted, so its terms are not known.
        LogId { term: 0, index: at }
    }

    /// The first known position of each recent term, the newest first.
    pub(crate) fn term_starts(&self) -> impl Iterator<Item = LogId> {
        let start_of = |term| {
            let earlier = || self.entries.partition_point(|entry| entry.term < term) as u64;
            (term > self.base.term).then(|| LogId { term, index: self.base.index + 1 + earlier() })
        };
        let previous = move |start: &LogId| self.term_at(start.index - 1).and_then(start_of);
        let retained = core::iter::successors(start_of(self.last().term), previous);
        retained.chain(self.compacted_terms.iter().copied()).take(MAX_TERMS)
    }

    pub(super) fn entries_mut(&mut self) -> impl Iterator<Item = &mut Entry> {
        self.entries.iter_mut()
    }

    /// The index of the last entry that was submitted to the disk.
    pub(crate) const fn submitted(&self) -> u64 {
        self.submitted
    }

    /// The number and data size of the entries that were not yet submitted to the disk.
    pub fn unwritten(&self) -> (usize, usize) {
        let count = usize::try_from(self.last().index - self.submitted).unwrap_or(usize::MAX);
        (count, self.unwritten)
    }

    /// Takes the entries that were not yet submitted to the disk, if any, with an ID for the write.
    pub(crate) fn take_unwritten(&mut self) -> Option<(Vec<Entry>, WriteId)> {
        let last = self.last().index;
        if self.submitted == last {
            return None;
        }
        let entries = self.slice(self.submitted + 1, last, usize::MAX);
        self.submitted = last;
        self.unwritten = 0;
        Some((entries, WriteId { epoch: self.epoch, last }))
    }

    /// Records that a write is durable. Returns whether [`Log::durable`] has advanced.
    pub fn written(&mut self, write: WriteId) -> bool {
        // After a truncation, only a later write counts. An earlier one has stored other entries at
        // the same indexes.
        let moved = write.epoch == self.epoch && write.last > self.durable;
        if moved {
            assert!(write.last <= self.submitted, "only submitted entries become durable");
            self.durable = write.last;
        }
        moved
    }

    /// Drops the entries up to `index`.
    ///
    /// # Panics
    /// If `index` is beyond the last durable entry.
    pub fn compact(&mut self, index: u64) {
        assert!(index <= self.durable, "only durable entries are compacted");
        if index > self.base.index
            && let Some(term) = self.term_at(index)
        {
            let count = usize::try_from(index - self.base.index).unwrap_or(usize::MAX);
            for entry in self.entries.drain(..count) {
                self.bytes -= entry.data.len();
                if self.compacted_terms.first().is_none_or(|start| start.term != entry.term) {
                    self.compacted_terms.truncate(MAX_TERMS - 1);
                    self.compacted_terms.insert(0, entry.id());
                }
            }
            self.base = LogId { term, index };
            // One lagging follower must not leave a large queue behind for the life of the process.
            if self.entries.capacity() / 4 > self.entries.len().max(MIN_CAPACITY) {
                self.entries.shrink_to(self.entries.len().max(MIN_CAPACITY) * 2);
            }
        }
    }

    /// See [`recount`](crate::node::inspect::recount).
    pub(super) fn recount(&self) {
        assert!(self.durable <= self.submitted, "only submitted entries are durable");
        assert!(self.submitted <= self.last().index, "only entries that exist are submitted");
        assert_eq!(self.bytes, data_len(self.entries.iter()), "the log's bytes are counted");
        let unwritten = self.entries.iter().rev().take_while(|entry| entry.index > self.submitted);
        assert_eq!(self.unwritten, data_len(unwritten), "the unwritten bytes are counted");
    }

    /// Replaces the whole log by a snapshot that covers everything up to `base`.
    pub fn reset(&mut self, base: LogId) {
        *self = Self { epoch: self.epoch + 1, ..Self::new(base, []) };
    }
}

fn data_len<'a>(entries: impl Iterator<Item = &'a Entry>) -> usize {
    entries.map(|entry| entry.data.len()).sum()
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::raft::EntryKind;

    #[test]
    fn term_starts_outlive_compaction() {
        let entry =
            |(index, term)| Entry { term, index, kind: EntryKind::Normal, data: Bytes::new() };
        let mut log = Log::new(LogId { term: 1, index: 2 }, (3..).zip([1, 2, 2, 5, 5]).map(entry));
        for index in 2..=7 {
            log.compact(index);
            let starts = Vec::from_iter(log.term_starts().map(|it| (it.term, it.index)));
            assert_eq!(starts, [(5, 6), (2, 4), (1, 2)], "compacted up to {index}");
        }
    }
}
