//! Sorts the records of a range in steps of bounded work.

use alloc::collections::BinaryHeap;
use alloc::vec::Vec;
use core::cmp::Ordering;

use bytes::Bytes;

use super::range::limit_of;
use super::record::KeyRecord;
use super::value::LongValue;
use crate::proto::kv::{RangeRequest, SortOrder, SortTarget};
use crate::state::tree::leading_bytes;

/// Keeps the first records in the order of a request. Its memory grows with the request's limit, not
/// with the range.
#[derive(Clone, Default)]
pub(super) struct Sorter {
    /// The last of the candidates is on top.
    heap: BinaryHeap<SortedRecord>,
    /// The result, from its last record to its first.
    pub(super) reversed: Vec<KeyRecord>,
}

#[derive(Clone)]
struct SortedRecord {
    /// A lower rank comes first. It decides most comparisons without a read of the record.
    rank: u64,
    record: KeyRecord,
    /// Each read of a long value verifies it, so it is read only once.
    long_value: Option<Bytes>,
    target: SortTarget,
    is_descending: bool,
}

impl Sorter {
    pub(super) fn push(&mut self, request: &RangeRequest, record: &KeyRecord) {
        let target = request.sort_target();
        let is_descending = request.sort_order() == SortOrder::Descend;
        let long_value =
            record.long_value().filter(|_| target == SortTarget::Value).map(LongValue::get);
        let rank = match target {
            SortTarget::Key => leading_bytes(record.key()),
            SortTarget::Version => record.version.abs_diff(i64::MIN),
            SortTarget::Create => record.create_revision.abs_diff(i64::MIN),
            SortTarget::Mod => record.mod_revision.abs_diff(i64::MIN),
            SortTarget::Value => {
                long_value.as_deref().map_or_else(|| leading_bytes(&record.value()), leading_bytes)
            }
        };
        let rank = if is_descending { !rank } else { rank };
        let has_room = self.heap.len() < limit_of(request);
        if !has_room && self.heap.peek().is_some_and(|last| rank > last.rank) {
            return;
        }
        let candidate =
            SortedRecord { rank, record: record.clone(), long_value, target, is_descending };
        if has_room {
            self.heap.push(candidate);
        } else if let Some(mut last) = self.heap.peek_mut().filter(|last| candidate < **last) {
            *last = candidate;
        }
    }

    /// Moves one candidate into the result, and returns it. Returns `None` once that is complete.
    pub(super) fn settle_next(&mut self) -> Option<&KeyRecord> {
        self.reversed.reserve_exact(self.heap.len());
        let Some(last) = self.heap.pop() else {
            self.heap = BinaryHeap::new();
            return None;
        };
        self.reversed.push(last.record);
        self.reversed.last()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.heap.capacity() * size_of::<SortedRecord>()
            + self.reversed.capacity() * size_of::<KeyRecord>()
    }
}

impl SortedRecord {
    fn with_value<T>(&self, read: impl FnOnce(&[u8]) -> T) -> T {
        match &self.long_value {
            Some(value) => read(value),
            None => read(&self.record.value()),
        }
    }
}

impl Ord for SortedRecord {
    /// Ties are in ascending order of their keys.
    fn cmp(&self, other: &Self) -> Ordering {
        if self.rank != other.rank {
            return self.rank.cmp(&other.rank);
        }
        let (one, two) = (&self.record, &other.record);
        let order = match self.target {
            SortTarget::Key => one.key().cmp(two.key()),
            SortTarget::Version | SortTarget::Create | SortTarget::Mod => Ordering::Equal,
            SortTarget::Value => self.with_value(|one| other.with_value(|two| one.cmp(two))),
        };
        let order = if self.is_descending { order.reverse() } else { order };
        order.then_with(|| one.key().cmp(two.key()))
    }
}

impl PartialOrd for SortedRecord {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for SortedRecord {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for SortedRecord {}
