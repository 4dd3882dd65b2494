//! Sorts the records of a range in steps of bounded work.

use alloc::collections::BinaryHeap;
use alloc::vec::Vec;
use core::cmp::Ordering;

use bytes::Bytes;

use super::range::limit_of;
use super::record::KeyRecord;
use super::value::LongValue;
use crate::proto::kv::{RangeRequest, SortOrder, SortTarget};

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
    record: KeyRecord,
    /// Each read of a long value verifies it, so it is read only once.
    long_value: Option<Bytes>,
    target: SortTarget,
    is_descending: bool,
}

impl Sorter {
    pub(super) fn push(&mut self, request: &RangeRequest, record: &KeyRecord) {
        let target = request.sort_target();
        let candidate = SortedRecord {
            record: record.clone(),
            long_value: record
                .long_value()
                .filter(|_| target == SortTarget::Value)
                .map(LongValue::get),
            target,
            is_descending: request.sort_order() == SortOrder::Descend,
        };
        if self.heap.len() < limit_of(request) {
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
        let (one, two) = (&self.record, &other.record);
        let order = match self.target {
            SortTarget::Key => one.key().cmp(two.key()),
            SortTarget::Version => one.version.cmp(&two.version),
            SortTarget::Create => one.create_revision.cmp(&two.create_revision),
            SortTarget::Mod => one.mod_revision.cmp(&two.mod_revision),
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
