//! Reads ranges and evaluates compares in slices of bounded work.
//!
//! Between two slices, a scan is only a position. Each slice must get the same image.

use alloc::vec::Vec;
use core::ops::{Bound, ControlFlow};

use bytes::Bytes;
use prost::encoding::encoded_len_varint;

use super::prefetch::{Prefetch, Prefetcher, request_all};
use super::range::{candidates, limit_of, passes_filters};
use super::record::KeyRecord;
use super::sorter::Sorter;
use super::txn::{check_range, compare_record, holds_without_keys};
use super::{KeyChange, KeyspaceError, KeyspaceImage, KeyspaceState};
use crate::base::thresholds::Threshold;
use crate::proto::kv::{Compare, CompareTarget, KeyValue, RangeRequest, SortOrder, SortTarget};
use crate::state::span::KeySpan;
use crate::state::tree::{Direction, SubtreeStats};

/// Reading this many bytes of a value takes about as long as visiting a key.
pub(super) const BYTES_PER_VISIT: usize = 256;

/// A step of a sort takes about as long as visiting this many keys.
const VISITS_PER_SORT_STEP: usize = 3;

/// A response that waits for its reader copies no key or value of this length.
pub(crate) const SHARED_LEN: usize = 512;

/// The approximate encoded size of a key-value pair, excluding the key and the value.
pub(crate) const KV_OVERHEAD_BYTES: usize = 30;

/// Returns about how much memory a key-value pair takes in a response that waits for its reader.
pub(crate) const fn held_bytes(key_len: usize, value_len: usize) -> usize {
    KV_OVERHEAD_BYTES + key_len + if value_len < SHARED_LEN { value_len } else { SHARED_LEN / 2 }
}

/// Returns the encoded length of a protobuf field with `len` bytes, and a tag below 16.
pub(crate) const fn field_len(len: usize) -> usize {
    1 + encoded_len_varint(len as u64) + len
}

/// The visits that are left in one turn.
pub(crate) struct Slice(usize);

impl Slice {
    pub(super) const UNLIMITED: Self = Self(usize::MAX);

    pub(crate) fn new(image: &KeyspaceImage) -> Self {
        Self(image.thresholds().get(Threshold::SliceKeys))
    }

    pub(crate) const fn is_spent(&self) -> bool {
        self.0 == 0
    }

    pub(super) const fn spend(&mut self, visits: usize) {
        self.0 = self.0.saturating_sub(visits);
    }
}

/// The state that a read sees.
#[derive(Clone, Copy)]
pub(crate) struct ReadPoint {
    pub(crate) revision: i64,
    /// For an operation of a transaction: how many changes of that revision precede it.
    pub(crate) changes: Option<u32>,
}

impl ReadPoint {
    pub(crate) const fn after(revision: i64) -> Self {
        Self { revision, changes: None }
    }

    /// The last revision that is visible as a whole.
    pub(crate) fn whole_revision(self) -> i64 {
        self.revision - i64::from(self.changes.is_some())
    }

    fn record<'a>(self, state: &'a KeyspaceState, latest: &'a KeyRecord) -> Option<&'a KeyRecord> {
        let history = &state.history;
        let mut record =
            history.first_after(latest, self.revision).map_or(Some(latest), KeyChange::before)?;
        while record.mod_revision == self.revision
            && self.changes.is_some_and(|it| record.sub >= it)
        {
            record = history.get(record.position)?.before()?;
        }
        record.is_live().then_some(record)
    }
}

/// The keys that a walk visits, and their order.
#[derive(Clone, Copy)]
struct Walk<'a> {
    span: KeySpan<'a>,
    point: ReadPoint,
    direction: Direction,
    /// Keys that were last modified before this revision may be skipped.
    min_revision: i64,
}

impl<'w> Walk<'w> {
    fn of(request: &'w RangeRequest, point: ReadPoint) -> Self {
        let is_descending = candidates(request).0 == SortOrder::Descend;
        Self {
            span: KeySpan::new(&request.key, &request.range_end),
            point,
            direction: if is_descending { Direction::Backward } else { Direction::Forward },
            min_revision: request.min_mod_revision,
        }
    }

    /// Visits the keys after `last`, until the slice is spent or `visit` returns false. Returns whether
    /// the walk has reached its end.
    fn resume<'a>(
        self,
        state: &'a KeyspaceState,
        last: &mut Option<KeyRecord>,
        slice: &mut Slice,
        mut visit: impl FnMut(&'a KeyRecord, &mut Slice) -> bool,
    ) -> bool {
        let mut visited = last.as_ref().map(KeyRecord::key);
        let span = match (visited, self.direction) {
            (None, _) => self.span,
            (Some(from), Direction::Forward) => KeySpan { from, ..self.span },
            (Some(key), Direction::Backward) => KeySpan { to: Bound::Excluded(key), ..self.span },
        };
        let has_keys = |it: SubtreeStats| {
            it.max_rev >= self.min_revision
                && (it.live > 0 || it.max_rev > self.point.whole_revision())
        };
        let mut stop = None;
        slice.spend(1);
        let _ = state.keys.walk(span, self.direction, has_keys, |latest| {
            if visited.take().is_some_and(|key| key == latest.key()) {
                return ControlFlow::Continue(());
            }
            state.thresholds.record_work(1);
            slice.spend(1);
            let continues = self.point.record(state, latest).is_none_or(|it| visit(it, slice));
            if continues && !state.thresholds.mark_if(Threshold::SliceKeys, slice.is_spent()) {
                return ControlFlow::Continue(());
            }
            stop = Some(latest.clone());
            ControlFlow::Break(())
        });
        *last = stop;
        last.is_none()
    }
}

/// Announces and charges the read of a value.
fn begin_value(record: &KeyRecord, prefetcher: Option<&mut Prefetcher>, slice: &mut Slice) {
    slice.spend(record.value_len() / BYTES_PER_VISIT);
    if let Some(prefetcher) = prefetcher {
        prefetcher.request(record);
    }
}

/// The position in the compares of a transaction.
#[derive(Clone, Default)]
pub(crate) struct CompareScan {
    index: usize,
    last: Option<KeyRecord>,
    has_keys: bool,
}

impl CompareScan {
    /// Returns whether all compares hold, or `None` if that takes another slice.
    pub(crate) fn evaluate(
        &mut self,
        compares: &[Compare],
        image: &KeyspaceImage,
        slice: &mut Slice,
    ) -> Option<bool> {
        let state = image.state();
        let mut prefetcher = state.prefetch.map(Prefetcher::new);
        while let Some(compare) = compares.get(self.index) {
            let walk = Walk {
                span: KeySpan::new(&compare.key, &compare.range_end),
                point: ReadPoint::after(state.revision),
                direction: Direction::Forward,
                min_revision: 0,
            };
            let mut holds = true;
            let is_complete = walk.resume(state, &mut self.last, slice, |record, slice| {
                if compare.target() == CompareTarget::Value {
                    begin_value(record, prefetcher.as_mut(), slice);
                }
                self.has_keys = true;
                holds = compare_record(compare, Some(record));
                holds
            });
            if !holds || is_complete && !self.has_keys && !holds_without_keys(compare) {
                return Some(false);
            }
            if !is_complete {
                return None;
            }
            *self = Self { index: self.index + 1, ..Self::default() };
        }
        Some(true)
    }
}

/// The read of one range. A first pass measures its response, because protobuf needs each length up
/// front. A second pass builds the keys.
#[derive(Clone)]
pub(crate) struct RangeScan {
    request: RangeRequest,
    point: ReadPoint,
    last: Option<KeyRecord>,
    /// Unused for a range in key order.
    sorter: Sorter,
    is_walked: bool,
    /// The keys that the first pass has found, and those that the second has built.
    matched: usize,
    taken: usize,
    /// The encoded length of the returned keys, as a repeated field.
    pub(crate) len: usize,
    /// The keys in the range, if the scan sees a whole revision.
    pub(crate) count: Option<i64>,
}

impl RangeScan {
    /// The revision of the request has no effect.
    pub(crate) fn at(mut request: RangeRequest, point: ReadPoint) -> Self {
        // A slice would keep the whole message in memory, with the values of its puts.
        for bound in [&mut request.key, &mut request.range_end] {
            *bound = Bytes::copy_from_slice(bound);
        }
        Self {
            is_walked: request.count_only,
            request,
            point,
            last: None,
            sorter: Sorter::default(),
            matched: 0,
            taken: 0,
            len: 0,
            count: None,
        }
    }

    /// # Errors
    /// The revision of the request cannot be read.
    pub(crate) fn new(request: RangeRequest, image: &KeyspaceImage) -> Result<Self, KeyspaceError> {
        let revision = image.state().resolve_revision(request.revision)?;
        Ok(Self::at(request, ReadPoint::after(revision)))
    }

    /// Like [`new`](Self::new), with the errors of a range in a transaction.
    pub(crate) fn in_txn(
        request: RangeRequest,
        image: &KeyspaceImage,
    ) -> Result<Self, KeyspaceError> {
        check_range(image.state(), &request)?;
        Self::new(request, image)
    }

    pub(crate) const fn point(&self) -> ReadPoint {
        self.point
    }

    /// Frees the memory of the sort, and returns to the beginning.
    pub(crate) fn restart(&mut self) {
        *self = Self::at(core::mem::take(&mut self.request), self.point);
    }

    /// The memory of the sort, and of unusually long bounds.
    pub(crate) fn sort_bytes(&self) -> usize {
        let bounds = self.request.key.len() + self.request.range_end.len();
        self.sorter.memory_bytes() + bounds.saturating_sub(SHARED_LEN)
    }

    /// Whether the limit has truncated the response.
    pub(crate) fn has_more(&self) -> bool {
        self.matched > limit_of(&self.request)
    }

    /// The measured keys that were not taken yet.
    pub(crate) fn remaining(&self) -> usize {
        self.matched.min(limit_of(&self.request)) - self.taken
    }

    /// Continues the first pass. Returns whether it is complete.
    pub(crate) fn measure(&mut self, image: &KeyspaceImage, slice: &mut Slice) -> bool {
        let state = image.state();
        self.is_walked = self.is_walked || self.find_matches(state, slice);
        while self.is_walked && !slice.is_spent() {
            slice.spend(VISITS_PER_SORT_STEP);
            if let Some(record) = self.sorter.settle_next() {
                self.len += field_len(encoded_len(&self.request, record));
                continue;
            }
            self.last = None;
            if let ReadPoint { revision, changes: None } = self.point {
                let span = KeySpan::new(&self.request.key, &self.request.range_end);
                slice.spend(state.count_work(span, revision));
                self.count = Some(state.count(span, revision) as i64);
            }
            return true;
        }
        false
    }

    fn find_matches(&mut self, state: &KeyspaceState, slice: &mut Slice) -> bool {
        let Self { request, point, last, sorter, matched, len, .. } = self;
        let (target, wanted) = (request.sort_target(), candidates(request).1);
        let mut prefetcher = state.prefetch.map(Prefetcher::new);
        let is_at_end = Walk::of(request, *point).resume(state, last, slice, |record, slice| {
            if !passes_filters(request, record) {
                return true;
            }
            *matched += 1;
            if target == SortTarget::Value {
                begin_value(record, prefetcher.as_mut(), slice);
            }
            if target != SortTarget::Key {
                slice.spend(VISITS_PER_SORT_STEP);
                sorter.push(request, record);
            } else if *matched < wanted {
                *len += field_len(encoded_len(request, record));
            }
            *matched < wanted
        });
        is_at_end || *matched == wanted
    }

    /// Builds the next keys, up to and including the first for which `has_room` returns false. That
    /// gets the lengths of each key and value. A slice may end before it finds any.
    pub(crate) fn take(
        &mut self,
        image: &KeyspaceImage,
        slice: &mut Slice,
        mut has_room: impl FnMut(usize, usize) -> bool,
    ) -> Vec<KeyValue> {
        let (state, request, remaining) = (image.state(), &self.request, self.remaining());
        let mut records = Vec::new();
        let mut add = |record, slice: &mut Slice| {
            let value_len = returned_value_len(request, record);
            slice.spend(1 + value_len / BYTES_PER_VISIT);
            records.push(record);
            has_room(record.key().len(), value_len)
                && records.len() < remaining
                && !slice.is_spent()
        };
        if request.sort_target() != SortTarget::Key {
            let _ = self.sorter.reversed.iter().rev().all(|record| add(record, slice));
        } else if remaining > 0 {
            let is_at_end = Walk::of(request, self.point).resume(
                state,
                &mut self.last,
                slice,
                |record, slice| !passes_filters(request, record) || add(record, slice),
            );
            assert!(!is_at_end, "both passes find the same keys");
        }
        let kvs = state.to_key_values(request, &records);
        self.taken += kvs.len();
        self.sorter.reversed.truncate(remaining - kvs.len());
        kvs
    }
}

fn returned_value_len(request: &RangeRequest, record: &KeyRecord) -> usize {
    if request.keys_only { 0 } else { record.value_len() }
}

/// Returns the length of a record's [`KeyValue`], without reading or copying anything.
fn encoded_len(request: &RangeRequest, record: &KeyRecord) -> usize {
    let lens = [record.key().len(), returned_value_len(request, record)];
    let numbers = [record.create_revision, record.mod_revision, record.version, record.lease()];
    let numbers = numbers.into_iter().filter(|number| *number != 0);
    let numbers = numbers.map(|number| 1 + encoded_len_varint(number.cast_unsigned()));
    lens.into_iter().filter(|len| *len > 0).map(field_len).chain(numbers).sum()
}

/// The position of a value. Unlike the value's bytes, it follows a move from the heap to a segment.
#[derive(Clone)]
pub(crate) struct StoredValue(KeyRecord);

impl StoredValue {
    /// Reads and verifies the value, which may wait for the disk.
    pub(crate) fn read(&self, prefetch: Prefetch) -> Bytes {
        request_all(Some(prefetch), [&self.0]);
        self.0.to_kv().value
    }
}

impl KeyspaceImage {
    /// Finds a version of a key, unless it was swept.
    pub(crate) fn find_value(
        &self,
        key: &[u8],
        mod_revision: i64,
        version: i64,
    ) -> Option<StoredValue> {
        let state = self.state();
        let record = state.history.record_at(state.keys.get(key)?, mod_revision)?;
        ((record.mod_revision, record.version) == (mod_revision, version))
            .then(|| StoredValue(record.clone()))
    }

    /// Whether the keys of a past revision are still in memory, even if it is compacted.
    pub(crate) fn retains(&self, revision: i64) -> bool {
        revision >= self.compacted() || self.before_compaction(revision).is_some()
    }
}
