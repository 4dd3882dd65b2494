//! A naive model of what the directory of a continuous backup can restore.

use std::collections::BTreeMap;

use quorate_core::tools::backup::continuous::{POSITION_FILE, RestorePoint};

use super::format::{Batch, BatchEntry, base_header};
use crate::environment::archive::ArchiveCopy;

/// A restore to a time may lack changes of this age, in nanoseconds.
pub(super) const TIME_PRECISION: i64 = 2_000_000_000;

/// The files of a directory.
#[derive(Clone, Debug, Default)]
pub(super) struct Catalog {
    /// By the index of their last entry.
    pub(super) bases: BTreeMap<u64, Base>,
    /// In the order of their first entries.
    pub(super) changes: Vec<Batch>,
    pub(super) position: Option<Batch>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Base {
    pub(super) index: u64,
    pub(super) revision: i64,
    pub(super) taken: i64,
    pub(super) bytes: u64,
}

/// A base, and the end of the unbroken changes after it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Span {
    pub(super) base: Base,
    pub(super) last: u64,
    pub(super) revision: i64,
    pub(super) until: i64,
}

impl Catalog {
    /// Reads the headers of all files. The error names one that is incomplete.
    pub(super) fn of(files: &ArchiveCopy) -> Result<Self, String> {
        let mut catalog = Self::default();
        for (name, file) in files.0.iter().filter(|(name, _)| !name.starts_with('.')) {
            catalog.add(name, file).ok_or_else(|| format!("{name} is incomplete"))?;
        }
        Ok(catalog)
    }

    fn add(&mut self, name: &str, file: &bytes::Bytes) -> Option<()> {
        if let Some(stem) = name.strip_suffix(".backup") {
            let (header, revision) = (base_header(file)?, stem.rsplit('-').next()?.parse().ok()?);
            let named =
                stem.split_once("-taken-").and_then(|it| it.1.split('-').next()?.parse().ok());
            let (index, taken) =
                (header.last.index, named.unwrap_or_else(|| header.taken.unix_nanos()));
            self.bases.insert(index, Base { index, revision, taken, bytes: header.len });
        } else if name == POSITION_FILE {
            self.position = Some(Batch::parse(file)?);
        } else {
            self.changes.push(Batch::parse(file)?);
        }
        Some(())
    }

    /// The last index of the files of changes.
    pub(super) fn end(&self) -> Option<u64> {
        self.changes.iter().map(|batch| batch.last).max()
    }

    /// The span of each base, oldest first.
    pub(super) fn spans(&self) -> impl DoubleEndedIterator<Item = Span> {
        self.bases.values().map(|&base| {
            let Base { index: last, revision, taken: until, .. } = base;
            let mut span = Span { base, last, revision, until };
            for batch in self.changes.iter().chain(&self.position) {
                if batch.after <= span.last && span.last <= batch.last {
                    let until = span.until.max(batch.until);
                    span = Span { base, last: batch.last, revision: batch.revision, until };
                }
            }
            span
        })
    }

    /// The span that contains `point`. Of several, it is the one with the newest base.
    pub(super) fn span_of(&self, point: RestorePoint) -> Option<Span> {
        let span = self.spans().rfind(|it| is_included(point, it.base.revision, it.base.taken))?;
        let is_reached = match point {
            RestorePoint::Revision(revision) => revision <= span.revision,
            RestorePoint::Time(time) => time <= span.until,
            _ if self.position.is_none() => false,
            _ => self.changes.iter().chain(&self.position).all(|batch| batch.last <= span.last),
        };
        is_reached.then_some(span)
    }

    /// The index of the last entry that a restore to `point` applies.
    pub(super) fn index_of(&self, point: RestorePoint) -> Option<u64> {
        let span =
            self.span_of(point).filter(|_| !self.is_undated(point) && !self.is_skipped(point))?;
        Some(self.entry_after(point).map_or(span.last, |entry| entry.index - 1))
    }

    /// Whether `point` is a revision of no base and no entry, because a raise has skipped it.
    pub(super) fn is_skipped(&self, point: RestorePoint) -> bool {
        let RestorePoint::Revision(wanted) = point else { return false };
        let entries = self.changes.iter().flat_map(Batch::entries).map(|entry| entry.revision);
        !self.bases.values().map(|base| base.revision).chain(entries).any(|it| it == wanted)
    }

    /// Whether `point` is a time at which the backup was out of date for too long to restore it.
    pub(super) fn is_undated(&self, point: RestorePoint) -> bool {
        let RestorePoint::Time(time) = point else { return false };
        self.entry_after(point).is_some_and(|next| {
            next.earliest.is_some_and(|it| it < time && next.time - it > TIME_PRECISION)
        })
    }

    fn entry_after(&self, point: RestorePoint) -> Option<BatchEntry> {
        let span = self.span_of(point)?;
        let batches = self.changes.iter().filter(|batch| batch.last > span.base.index);
        let entries = batches.flat_map(Batch::entries);
        let mut entries = entries.filter(|it| span.base.index < it.index && it.index <= span.last);
        entries.find(|entry| !is_included(point, entry.revision, entry.time))
    }

    /// The first missing entries that no file marks as a gap.
    pub(super) fn unmarked_hole(&self) -> Option<(u64, u64)> {
        let mut covered = self.changes.first()?.after;
        for batch in &self.changes {
            if batch.after > covered && !batch.is_empty() {
                return Some((covered + 1, batch.after));
            }
            covered = covered.max(batch.last);
        }
        None
    }
}

const fn is_included(point: RestorePoint, revision: i64, time: i64) -> bool {
    match point {
        RestorePoint::Revision(wanted) => revision <= wanted,
        RestorePoint::Time(wanted) => time <= wanted,
        _ => true,
    }
}
