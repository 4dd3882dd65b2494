//! Locates the entries of a verified log in its files, so that they need not stay in memory.
//!
//! A later record may overwrite an entry, even with one of the same term. So only a reader that has
//! seen the whole log knows which records count. It notes their positions here.

use alloc::collections::VecDeque;
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use super::batch::{StoredEntry, VerifiedBatch, WalRecord};
use crate::base::failure::{Failure, FailureKind, Text};
use crate::base::id::LogId;

/// The terms and the positions of all entries of a log. Its size does not depend on their number.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct LogIndex {
    /// The position before the first entry.
    base: LogId,
    runs: Vec<EntryRun>,
}

/// Entries of one term that were appended to one file, one after another.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct EntryRun {
    path: Arc<str>,
    /// The batch with the first entry, or an earlier batch of the run.
    start: BatchPosition,
    term: u64,
    first: u64,
    last: u64,
    /// About the bytes of their data.
    bytes: u64,
}

/// Identifies a batch in a file. Each batch has the CRC of the one before, so this identifies all
/// later batches too.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct BatchPosition {
    pub(super) salt: u64,
    pub(super) offset: u64,
    pub(super) prev_crc: u32,
}

/// Consecutive entries in one file of the log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct LogExtent {
    /// The file, relative to the data directory.
    pub(crate) path: Arc<str>,
    runs: Vec<EntryRun>,
}

impl LogIndex {
    /// Creates the index of a log without entries.
    pub(super) const fn new(base: LogId) -> Self {
        Self { base, runs: Vec::new() }
    }

    pub(crate) const fn base(&self) -> LogId {
        self.base
    }

    /// The last entry, or the base if there is none.
    pub(crate) fn last(&self) -> LogId {
        self.runs.last().map_or(self.base, |run| LogId { term: run.term, index: run.last })
    }

    /// The term of the base, or of the entry at `index`.
    pub(crate) fn term_at(&self, index: u64) -> Option<u64> {
        if index == self.base.index {
            return Some(self.base.term);
        }
        let run = self.runs.get(self.runs.partition_point(|run| run.last < index))?;
        (run.first <= index).then_some(run.term)
    }

    /// Adds an entry, which replaces those from its index on. It must follow the base or an entry.
    pub(super) fn push(&mut self, entry: &StoredEntry<'_>, path: &Arc<str>, start: BatchPosition) {
        let (LogId { term, index }, bytes) = (entry.id, entry.data.len() as u64);
        if let Some(run) = self.runs.last_mut()
            && (run.term, run.last) == (term, index - 1)
            && Arc::ptr_eq(&run.path, path)
        {
            run.last = index;
            run.bytes += bytes;
            return;
        }
        while self.runs.pop_if(|run| run.first >= index).is_some() {}
        if let Some(run) = self.runs.last_mut() {
            *run = run.limited_to(&(0..=index - 1));
        }
        self.runs.push(EntryRun {
            path: path.clone(),
            start,
            term,
            first: index,
            last: index,
            bytes,
        });
    }

    /// Locates the entries with these indexes, as far as the log has them. The oldest come first.
    pub(crate) fn extents(&self, indexes: &RangeInclusive<u64>) -> VecDeque<LogExtent> {
        let runs = self.runs.iter().map(|run| run.limited_to(indexes));
        let runs = Vec::from_iter(runs.filter(|run| run.first <= run.last));
        let files = runs.chunk_by(|one, next| one.path == next.path);
        files.map(|runs| LogExtent { path: runs[0].path.clone(), runs: runs.to_vec() }).collect()
    }
}

impl EntryRun {
    const fn len(&self) -> u64 {
        if self.first <= self.last { self.last - self.first + 1 } else { 0 }
    }

    fn limited_to(&self, indexes: &RangeInclusive<u64>) -> Self {
        let (first, last) = (self.first.max(*indexes.start()), self.last.min(*indexes.end()));
        let mut run = Self { first, last, ..self.clone() };
        run.bytes =
            (u128::from(self.bytes) * u128::from(run.len()) / u128::from(self.len())) as u64;
        run
    }

    /// Visits the entries. Fails with the offset of a batch that is not as it was.
    fn read(&self, file: &[u8], visit: &mut impl FnMut(StoredEntry<'_>)) -> Result<(), u64> {
        let BatchPosition { salt, mut offset, mut prev_crc } = self.start;
        let mut next = LogId { term: self.term, index: self.first };
        loop {
            let batch = VerifiedBatch::at(file, offset, salt);
            let batch = batch.filter(|batch| batch.prev_crc == prev_crc).ok_or(offset)?;
            for record in batch.records() {
                match record {
                    Some(WalRecord::Entry(entry)) if entry.id == next => visit(entry),
                    _ => continue,
                }
                if next.index == self.last {
                    return Ok(());
                }
                next.index += 1;
            }
            (offset, prev_crc) = (batch.end, batch.crc);
        }
    }
}

impl LogExtent {
    /// The number of entries.
    pub(crate) fn len(&self) -> u64 {
        self.runs.iter().map(EntryRun::len).sum()
    }

    /// About the bytes of their data.
    pub(crate) fn bytes(&self) -> u64 {
        self.runs.iter().map(|run| run.bytes).sum()
    }

    /// Verifies the entries in the content of the file, and passes them to `visit` in order.
    ///
    /// # Errors
    /// The content differs from what the disk has returned before. The visited entries are intact.
    pub(crate) fn read(
        &self,
        file: &[u8],
        mut visit: impl FnMut(StoredEntry<'_>),
    ) -> Result<(), Failure> {
        self.runs.iter().try_for_each(|run| run.read(file, &mut visit)).map_err(|offset| {
            let problem = format!(": the log is damaged at offset {offset}");
            Failure::damaged(Text::file(&self.path).then(problem))
                .hint("an earlier read has found it intact: check the disk")
                .with_kind(FailureKind::DamagedLog)
        })
    }
}
