//! Lists the records that compactions have dropped, until a checkpoint has them in its catalog.
//!
//! One compaction can drop every record of a full store, while readers still hold the records
//! themselves. So the list takes only a few bytes for each, and its copies share them.

use alloc::vec::Vec;
use core::iter::{self, Peekable};

use bytes::Bytes;
use prost::encoding::{decode_varint, encode_varint};
use serde::{Deserialize, Serialize};

use super::record::{KeyRecord, RecordId};

/// The most records that are sorted at once. That takes about a millisecond.
const RUN_LEN: usize = 1 << 14;

/// A record that was swept: removed from memory after a compaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DroppedRecord {
    pub(crate) id: RecordId,
    /// Its approximate size in a segment.
    pub(crate) bytes: u32,
}

impl DroppedRecord {
    pub(super) fn of(record: &KeyRecord) -> Self {
        Self { id: record.id(), bytes: u32::try_from(record.segment_bytes()).unwrap_or(u32::MAX) }
    }
}

/// Dropped records, in runs that are each sorted by ID.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct DroppedRecords {
    /// Oldest first. A record is three varints: the revision's delta, the sub-revision and the size.
    runs: Vec<Bytes>,
    /// The records of the next run.
    unsorted: Vec<DroppedRecord>,
    /// The sum of the sizes of all records that were ever pushed.
    pushed_bytes: u64,
}

impl DroppedRecords {
    pub(crate) fn push(&mut self, record: DroppedRecord) {
        self.pushed_bytes += u64::from(record.bytes);
        self.unsorted.push(record);
        if self.unsorted.len() == RUN_LEN {
            self.end_run();
        }
    }

    /// Returns the size of all records that were ever pushed, in bytes of a segment.
    pub(crate) const fn pushed_bytes(&self) -> u64 {
        self.pushed_bytes
    }

    /// Returns the number of complete runs.
    pub(crate) const fn run_count(&self) -> usize {
        self.runs.len()
    }

    /// Completes the current run, so that later records are in another.
    pub(crate) fn end_run(&mut self) {
        if self.unsorted.is_empty() {
            return;
        }
        self.unsorted.sort_unstable_by_key(|record| record.id);
        let (mut run, mut revision) = (Vec::new(), 0);
        for DroppedRecord { id, bytes } in core::mem::take(&mut self.unsorted) {
            encode_varint(id.revision.wrapping_sub(revision).cast_unsigned(), &mut run);
            encode_varint(id.sub.into(), &mut run);
            encode_varint(bytes.into(), &mut run);
            revision = id.revision;
        }
        self.runs.push(run.into_boxed_slice().into());
    }

    /// Forgets the records of the `count` oldest runs.
    pub(crate) fn remove_runs(&mut self, count: usize) {
        self.runs.drain(..count);
    }

    /// Erases the records, and keeps the number of runs and the length of the next.
    pub(crate) fn zero(&mut self) {
        self.runs.fill(Bytes::new());
        self.unsorted.fill(DroppedRecord::default());
    }

    /// Returns a function that takes the remaining records up to an ID, in any order.
    pub(crate) fn into_reader(mut self) -> impl FnMut(RecordId) -> Vec<DroppedRecord> {
        self.end_run();
        let mut runs: Vec<Peekable<_>> = self.runs.into_iter().map(decode_run).collect();
        move |last| {
            let mut records = Vec::new();
            for run in &mut runs {
                records.extend(iter::from_fn(|| run.next_if(|record| record.id <= last)));
            }
            records
        }
    }
}

fn decode_run(mut rest: Bytes) -> Peekable<impl Iterator<Item = DroppedRecord>> {
    let mut revision = 0_i64;
    let next = move || {
        let mut number = || decode_varint(&mut rest).ok();
        revision = revision.wrapping_add(number()?.cast_signed());
        let id = RecordId { revision, sub: number()?.try_into().ok()? };
        Some(DroppedRecord { id, bytes: number()?.try_into().ok()? })
    };
    iter::from_fn(next).peekable()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The records of `count` small keys that were written in transactions of 100, in the order in
    /// which a deletion of all keys drops them.
    fn shuffled(count: usize) -> Vec<DroppedRecord> {
        let record = |at: usize| {
            let id = RecordId { revision: 2 + (at / 100) as i64, sub: (at % 100) as u32 };
            DroppedRecord { id, bytes: 20 + (at % 50) as u32 }
        };
        (0..count).map(|at| record(at * 7919 % count)).collect()
    }

    fn list_of(records: &[DroppedRecord]) -> DroppedRecords {
        let mut list = DroppedRecords::default();
        records.iter().for_each(|record| list.push(*record));
        list
    }

    fn sorted(mut records: Vec<DroppedRecord>) -> Vec<DroppedRecord> {
        records.sort_by_key(|record| record.id);
        records
    }

    #[test]
    fn reader_returns_each_record_once_and_not_before_its_id() {
        let records = shuffled(3 * RUN_LEN + 5);
        let mut take_until = list_of(&records).into_reader();
        for part in sorted(records).chunks(1234) {
            assert_eq!(sorted(take_until(part[part.len() - 1].id)), part);
        }
        assert_eq!(take_until(RecordId { revision: i64::MAX, sub: 0 }), []);
    }

    #[test]
    fn records_that_are_dropped_during_a_checkpoint_outlast_it() {
        let records = shuffled(2 * RUN_LEN + 50);
        let (saved, later) = records.split_at(RUN_LEN + 10);
        let mut list = list_of(saved);
        list.end_run();
        let saved_runs = list.run_count();
        later.iter().for_each(|record| list.push(*record));
        list.remove_runs(saved_runs);
        let remaining = list.into_reader()(RecordId { revision: i64::MAX, sub: 0 });
        assert_eq!(sorted(remaining), sorted(later.to_vec()));
    }

    #[test]
    fn small_record_takes_at_most_four_bytes() {
        let count = 8 * RUN_LEN;
        let list = list_of(&shuffled(count));
        let bytes = list.runs.iter().map(Bytes::len).sum::<usize>()
            + list.unsorted.capacity() * size_of::<DroppedRecord>();
        assert!(bytes <= 4 * count, "{bytes} bytes for {count} records");
    }
}
