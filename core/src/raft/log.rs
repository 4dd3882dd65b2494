//! The log in memory: everything since the last compaction.
//!
//! Three marks move through it, each behind the one before: the last entry, the last one handed to
//! the disk, and the last one known to be durable.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Entry;
use crate::base::id::LogId;

/// The entries after `base`, and how many of them have reached the disk.
#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub struct Log {
    /// The last entry that was compacted, or that a snapshot covers.
    base: LogId,
    entries: VecDeque<Entry>,
    /// Bytes of data of all entries.
    bytes: usize,
    /// The last entry that [`Log::take_unwritten`] has returned.
    submitted: u64,
    /// Bytes of data of the entries after `submitted`.
    unwritten: usize,
    /// The last durable entry.
    durable: u64,
    /// Counts how often entries were cut off. After a cut, the same index is written again, and
    /// only the later write makes it durable.
    epoch: u64,
}

/// What became of entries offered by a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppendResult {
    /// The log agrees with the leader's up to this index.
    Taken(u64),
    /// The log lacks the entry before those offered.
    Gap,
    /// The entries contradict a committed one. A correct leader never sends such entries.
    Contradiction(u64),
}

/// Identifies a write of entries, and with it what is durable once the write has ended.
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
        Self { base, entries, bytes, submitted: last, unwritten: 0, durable: last, epoch: 0 }
    }

    /// The last entry that is no longer in the log.
    pub const fn base(&self) -> LogId {
        self.base
    }

    /// The last entry, or the base if there is none.
    pub fn last(&self) -> LogId {
        self.entries.back().map_or(self.base, Entry::id)
    }

    /// About how many bytes of memory the entries take.
    pub(crate) fn memory(&self) -> usize {
        // The queue can have twice the room that it needs.
        self.bytes + self.entries.len() * 2 * size_of::<Entry>()
    }

    /// The index of the last durable entry.
    pub const fn durable(&self) -> u64 {
        self.durable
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

    /// The entries from `from` to `to`, with about `bytes` of data at most. The first entry is
    /// always included.
    pub fn slice(&self, from: u64, to: u64, bytes: usize) -> Vec<Entry> {
        let Some(first) = from.checked_sub(self.base.index + 1) else { return Vec::new() };
        let first = usize::try_from(first).unwrap_or(usize::MAX).min(self.entries.len());
        let max_count = usize::try_from((to + 1).saturating_sub(from)).unwrap_or(usize::MAX);
        let mut size = 0_usize;
        let fits = |entry: &&Entry| {
            let is_first = size == 0;
            // What etcd's encoding adds to the data of an entry, roughly.
            size = size.saturating_add(entry.data.len() + 24);
            is_first || size <= bytes
        };
        let count = self.entries.range(first..).take(max_count).take_while(fits).count();
        self.entries.range(first..first + count).cloned().collect()
    }

    /// Appends at the end, as a leader does.
    ///
    /// # Panics
    /// If the entry does not follow the last one, or its term goes back.
    pub fn push(&mut self, entry: Entry) {
        let last = self.last();
        assert_eq!(entry.index, last.index + 1, "an entry follows the last one");
        assert!(entry.term >= last.term, "terms never go back");
        self.unwritten += entry.data.len();
        self.bytes += entry.data.len();
        self.entries.push_back(entry);
    }

    /// Takes entries from a leader. From the first difference on, drops the log's own entries and
    /// appends the leader's.
    pub fn offer(&mut self, prev: LogId, entries: Vec<Entry>, commit: u64) -> AppendResult {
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
        if planted!(TruncateOnOldAppend) && last < self.last().index {
            self.truncate(last + 1);
        }
        AppendResult::Taken(last)
    }

    /// Drops the entries from `index` on.
    fn truncate(&mut self, index: u64) {
        assert!(index > self.base.index, "what is compacted cannot be cut");
        let unwritten = index.max(self.submitted + 1)..=self.last().index;
        let bytes: usize = unwritten.filter_map(|i| self.get(i)).map(|e| e.data.len()).sum();
        self.unwritten -= bytes;
        let retained = usize::try_from(index - self.base.index - 1).unwrap_or(usize::MAX);
        self.bytes -= data_len(self.entries.iter().skip(retained));
        self.entries.truncate(retained);
        self.submitted = self.submitted.min(index - 1);
        self.durable = self.durable.min(index - 1);
        self.epoch += 1;
    }

    /// The last position at or before `index` whose term is at most `term`. A log whose entry at
    /// `index` has that term cannot agree with this one beyond that position.
    pub fn agreement(&self, index: u64, term: u64) -> LogId {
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

    /// Shows the data of each entry to `change`, which must keep its length.
    pub(super) fn for_each_data(&mut self, change: &mut dyn FnMut(&mut Bytes)) {
        self.entries.iter_mut().for_each(|entry| change(&mut entry.data));
    }

    /// The number of entries that were not handed to the disk yet, and the bytes of their data.
    pub fn unwritten(&self) -> (usize, usize) {
        let count = usize::try_from(self.last().index - self.submitted).unwrap_or(usize::MAX);
        (count, self.unwritten)
    }

    /// Returns the entries that were not handed to the disk yet, if any, and what identifies their
    /// write.
    pub fn take_unwritten(&mut self) -> Option<(Vec<Entry>, WriteId)> {
        let last = self.last().index;
        if self.submitted == last {
            return None;
        }
        let entries = self.slice(self.submitted + 1, last, usize::MAX);
        self.submitted = last;
        self.unwritten = 0;
        Some((entries, WriteId { epoch: self.epoch, last }))
    }

    /// Records that a write is durable. Returns whether [`Log::durable`] has moved.
    pub fn written(&mut self, write: WriteId) -> bool {
        // If entries were cut since, only a later write counts.
        let moved = write.epoch == self.epoch && write.last > self.durable;
        if moved {
            assert!(write.last <= self.submitted, "only what was handed out becomes durable");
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
        if let Some(term) = self.term_at(index).filter(|_| index > self.base.index) {
            let count = usize::try_from(index - self.base.index).unwrap_or(usize::MAX);
            self.bytes -= self.entries.drain(..count).map(|entry| entry.data.len()).sum::<usize>();
            self.base = LogId { term, index };
        }
    }

    /// Replaces the whole log by a snapshot that covers everything up to `base`.
    pub fn reset(&mut self, base: LogId) {
        *self = Self { epoch: self.epoch + 1, ..Self::new(base, []) };
    }
}

fn data_len<'a>(entries: impl Iterator<Item = &'a Entry>) -> usize {
    entries.map(|entry| entry.data.len()).sum()
}
