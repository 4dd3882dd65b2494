//! Range reads of the v3 keyspace, at any revision that is not compacted.

use alloc::vec::Vec;
use core::cmp::Ordering;
use core::ops::ControlFlow;

use super::prefetch::{Prefetcher, request_all};
use super::record::{KeyRecord, RecordMeta};
use super::{KeyspaceError, KeyspaceImage, KeyspaceState};
use crate::base::thresholds::Threshold;
use crate::proto::kv::{KeyValue, RangeRequest, RangeResponse, SortOrder, SortTarget};
use crate::state::span::KeySpan;
use crate::state::tree::Direction;
use crate::state::tree::SubtreeStats;

impl KeyspaceImage {
    /// Reads a key or a range of keys. The response has no header.
    ///
    /// # Errors
    /// The revision is compacted, or in the future.
    pub fn range(&self, request: &RangeRequest) -> Result<RangeResponse, KeyspaceError> {
        self.state().range(request)
    }
}

impl KeyspaceState {
    pub(super) fn range(&self, request: &RangeRequest) -> Result<RangeResponse, KeyspaceError> {
        let revision = self.resolve_revision(request.revision)?;
        let span = KeySpan::new(&request.key, &request.range_end);
        let mut response = RangeResponse::default();
        let records = if let Some(key) = span.single() {
            let record =
                self.keys.get(key).and_then(|latest| self.history.record_at(latest, revision));
            response.count = i64::from(record.is_some());
            let include =
                |record: &&KeyRecord| !request.count_only && passes_filters(request, record);
            Vec::from_iter(record.filter(include))
        } else {
            response.count = i64::try_from(self.count(span, revision)).unwrap_or(i64::MAX);
            let (records, more) = self.select(request, revision);
            response.more = more;
            records
        };
        response.kvs = self.to_key_values(request, &records);
        Ok(response)
    }

    /// Validates the revision of a request. Zero or less means the current revision.
    pub(super) fn resolve_revision(&self, revision: i64) -> Result<i64, KeyspaceError> {
        match revision {
            ..=0 => Ok(self.revision),
            _ if revision > self.revision => Err(KeyspaceError::FutureRevision),
            _ if revision < self.compacted => Err(KeyspaceError::Compacted),
            _ => Ok(revision),
        }
    }

    /// Counts the keys in `span` at `revision`.
    pub(super) fn count(&self, span: KeySpan<'_>, revision: i64) -> usize {
        let current = self.keys.count(span);
        let next = revision.saturating_add(1);
        let changes = self.history.len_since(next) as usize;
        let max_keys = changes / self.thresholds.get(Threshold::ChangesPerKey);
        if self.thresholds.mark_if(Threshold::ChangesPerKey, current < max_keys) {
            let mut count = 0;
            self.visit(span, revision, |_| {
                count += 1;
                if count < max_keys { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            });
            // Before a large deletion, the span had far more keys than now.
            if count < max_keys {
                return count;
            }
        }
        usize::try_from(current as i64 - self.history.key_delta_since(next, span)).unwrap_or(0)
    }

    /// Returns about how many visits [`count`](Self::count) takes.
    pub(super) fn count_work(&self, span: KeySpan<'_>, revision: i64) -> usize {
        if span.single().is_some() || revision >= self.revision {
            return 0;
        }
        // The changes before the first block of the index and after the last are scanned.
        let changes = self.history.len_since(revision + 1) as usize;
        changes.min(self.thresholds.get(Threshold::CountBlockKeys))
            + changes / self.thresholds.get(Threshold::ChangesPerKey)
    }

    /// Visits the keys of `span` at `revision` in ascending order, until `visit` breaks.
    pub(super) fn visit<'a>(
        &'a self,
        span: KeySpan<'_>,
        revision: i64,
        visit: impl FnMut(&'a KeyRecord) -> ControlFlow<()>,
    ) {
        self.walk(span, revision, SortOrder::Ascend, i64::MIN, visit);
    }

    /// Visits the keys at `revision` that match the range and filters of `request`.
    pub(super) fn visit_matching<'a>(
        &'a self,
        request: &RangeRequest,
        revision: i64,
        order: SortOrder,
        mut visit: impl FnMut(&'a KeyRecord) -> ControlFlow<()>,
    ) {
        let span = KeySpan::new(&request.key, &request.range_end);
        self.walk(span, revision, order, request.min_mod_revision, |record| {
            if passes_filters(request, record) { visit(record) } else { ControlFlow::Continue(()) }
        });
    }

    /// May skip keys that were last modified before `min_revision`.
    pub(super) fn walk<'a>(
        &'a self,
        span: KeySpan<'_>,
        revision: i64,
        order: SortOrder,
        min_revision: i64,
        mut visit: impl FnMut(&'a KeyRecord) -> ControlFlow<()>,
    ) {
        let mut visit_record = |latest| {
            self.thresholds.record_work(1);
            self.history.record_at(latest, revision).map_or(ControlFlow::Continue(()), &mut visit)
        };
        if let Some(key) = span.single() {
            let _ = self.keys.get(key).map_or(ControlFlow::Continue(()), visit_record);
            return;
        }
        let should_descend = |summary: SubtreeStats| {
            summary.max_rev >= min_revision && (summary.live > 0 || summary.max_rev > revision)
        };
        let direction =
            if order == SortOrder::Descend { Direction::Backward } else { Direction::Forward };
        let _ = self.keys.walk(span, direction, should_descend, &mut visit_record);
    }

    /// Returns the records for a response, and whether the limit truncated them.
    pub(super) fn select(&self, request: &RangeRequest, revision: i64) -> (Vec<&KeyRecord>, bool) {
        if request.count_only {
            return (Vec::new(), false);
        }
        let mut prefetcher = self.prefetch.map(Prefetcher::new);
        let by_number =
            |number: fn(&KeyRecord) -> i64| self.first_by(request, revision, number, i64::cmp);
        let mut records = match request.sort_target() {
            SortTarget::Key => self.first_by(request, revision, |_| (), |(), ()| Ordering::Equal),
            SortTarget::Version => by_number(|record| record.version),
            SortTarget::Create => by_number(|record| record.create_revision),
            SortTarget::Mod => by_number(|record| record.mod_revision),
            SortTarget::Value => {
                let value = |record| {
                    if let Some(prefetcher) = &mut prefetcher {
                        prefetcher.request(record);
                    }
                    KeyRecord::value(record)
                };
                self.first_by(request, revision, value, |a, b| a[..].cmp(b))
            }
        };
        let more = records.len() > limit_of(request);
        records.truncate(limit_of(request));
        (records, more)
    }

    /// Returns the first records in the order of a request, and one more than its limit. Memory grows
    /// with that limit, not with the range. Ties stay in the order of the walk.
    fn first_by<'a, K>(
        &'a self,
        request: &RangeRequest,
        revision: i64,
        mut sort_key: impl FnMut(&'a KeyRecord) -> K,
        compare: impl Fn(&K, &K) -> Ordering,
    ) -> Vec<&'a KeyRecord> {
        let is_descending = request.sort_order() == SortOrder::Descend;
        let compare = |a: &K, b: &K| if is_descending { compare(b, a) } else { compare(a, b) };
        let wanted = limit_of(request).saturating_add(1);
        let keep_first = |records: &mut Vec<(K, &KeyRecord)>| {
            records.sort_by(|a, b| compare(&a.0, &b.0));
            records.truncate(wanted);
        };
        let (order, mut candidates) = candidates(request);
        let mut records: Vec<(K, _)> = Vec::new();
        let mut has_cutoff = false;
        self.visit_matching(request, revision, order, |record| {
            let key = sort_key(record);
            if !has_cutoff || compare(&key, &records[wanted - 1].0).is_lt() {
                records.push((key, record));
            }
            if records.len() / 2 >= wanted {
                keep_first(&mut records);
                has_cutoff = true;
            }
            candidates -= 1;
            if candidates > 0 { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
        keep_first(&mut records);
        records.into_iter().map(|(_, record)| record).collect()
    }

    pub(super) fn to_key_values(
        &self,
        request: &RangeRequest,
        records: &[&KeyRecord],
    ) -> Vec<KeyValue> {
        let records = records.iter().copied();
        if request.keys_only {
            return records.map(KeyRecord::to_kv_without_value).collect();
        }
        request_all(self.prefetch, records.clone());
        records.map(KeyRecord::to_kv).collect()
    }
}

/// The length of a record's key and value in the response to a request.
pub(super) fn returned_len(request: &RangeRequest, record: &KeyRecord) -> usize {
    record.key().len() + if request.keys_only { 0 } else { record.value_len() }
}

pub(super) fn limit_of(request: &RangeRequest) -> usize {
    usize::try_from(request.limit).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX)
}

/// The order in which a request walks its range, and the number of matches that end the walk.
pub(super) fn candidates(request: &RangeRequest) -> (SortOrder, usize) {
    let first = limit_of(request).saturating_add(1);
    if request.sort_target() == SortTarget::Key {
        return (request.sort_order(), first);
    }
    // Without a sort order or filter, etcd reads `limit + 1` keys and sorts only those.
    let sorts_all = request.sort_order() != SortOrder::None || is_filtered(request);
    plant!(LimitBeforeSort, let sorts_all = false);
    (SortOrder::Ascend, if sorts_all { usize::MAX } else { first })
}

/// The order in which a request walks its range, and the most keys that it visits.
pub(super) fn visit_limit(request: &RangeRequest) -> (SortOrder, usize) {
    let (order, matches) = candidates(request);
    (order, if is_filtered(request) { usize::MAX } else { matches })
}

const fn is_filtered(request: &RangeRequest) -> bool {
    request.min_mod_revision != 0
        || request.max_mod_revision != 0
        || request.min_create_revision != 0
        || request.max_create_revision != 0
}

pub(super) fn passes_filters(request: &RangeRequest, kv: &RecordMeta) -> bool {
    let within =
        |revision, min, max| (min == 0 || revision >= min) && (max == 0 || revision <= max);
    within(kv.mod_revision, request.min_mod_revision, request.max_mod_revision)
        && within(kv.create_revision, request.min_create_revision, request.max_create_revision)
}
