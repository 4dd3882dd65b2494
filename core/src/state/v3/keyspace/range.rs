//! Range reads of the v3 keyspace, at any revision that is not compacted.

use alloc::vec::Vec;
use core::ops::ControlFlow;

use super::record::{KeyRecord, RecordMeta};
use super::{KeyspaceError, KeyspaceImage, KeyspaceState};
use crate::proto::kv::{KeyValue, RangeRequest, RangeResponse, SortOrder, SortTarget};
use crate::state::span::KeySpan;
use crate::state::tree::Direction;
use crate::state::tree::SubtreeStats;

/// Visiting one key costs about as much as computing the key count delta of this many changes.
const CHANGES_PER_KEY: u64 = if cfg!(test) { 4 } else { 100 };

impl KeyspaceImage {
    /// Reads a key or a range of keys. The response has no header.
    ///
    /// # Errors
    /// The revision is compacted, or in the future.
    pub fn range(&self, request: &RangeRequest) -> Result<RangeResponse, KeyspaceError> {
        self.state().range(request)
    }

    /// Returns the keys of a range in order, up to and including the first for which `keep_going`
    /// returns false. Uses only the range, revision, filters and `keys_only` of the request.
    pub(crate) fn range_while(
        &self,
        request: &RangeRequest,
        mut keep_going: impl FnMut(&KeyValue) -> bool,
    ) -> Vec<KeyValue> {
        let state = self.state();
        let revision = if request.revision > 0 { request.revision } else { state.revision };
        let mut kvs = Vec::new();
        state.visit_matching(request, revision, SortOrder::Ascend, |record| {
            let kv = to_key_value(request, record);
            let keep_going = keep_going(&kv);
            kvs.push(kv);
            if keep_going { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
        kvs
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
        response.kvs = records.into_iter().map(|record| to_key_value(request, record)).collect();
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
        if self.history.len_since(next) / CHANGES_PER_KEY > current as u64 {
            let mut count = 0;
            self.visit(span, revision, |_| {
                count += 1;
                ControlFlow::Continue(())
            });
            return count;
        }
        usize::try_from(current as i64 - self.history.key_delta_since(next, span)).unwrap_or(0)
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
    fn walk<'a>(
        &'a self,
        span: KeySpan<'_>,
        revision: i64,
        order: SortOrder,
        min_revision: i64,
        mut visit: impl FnMut(&'a KeyRecord) -> ControlFlow<()>,
    ) {
        let mut visit_record = |latest| match self.history.record_at(latest, revision) {
            Some(record) => visit(record),
            None => ControlFlow::Continue(()),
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
    fn select(&self, request: &RangeRequest, revision: i64) -> (Vec<&KeyRecord>, bool) {
        if request.count_only {
            return (Vec::new(), false);
        }
        let target = request.sort_target();
        let descending = request.sort_order() == SortOrder::Descend;
        let by_key = target == SortTarget::Key;
        let limit = usize::try_from(request.limit).ok().filter(|limit| *limit > 0);
        let limit = limit.unwrap_or(usize::MAX);
        // Without a sort order or filter, etcd reads `limit + 1` keys and sorts only those.
        let sorts_all = request.sort_order() != SortOrder::None || is_filtered(request);
        let sorts_all = sorts_all && !planted!(LimitBeforeSort);
        let max_records = if by_key || !sorts_all { limit.saturating_add(1) } else { usize::MAX };
        let mut records = Vec::new();
        let order = if by_key { request.sort_order() } else { SortOrder::Ascend };
        self.visit_matching(request, revision, order, |record| {
            records.push(record);
            if records.len() < max_records {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        });
        if target == SortTarget::Value {
            // Reading a value may mean a page fault and a checksum, so each is read once.
            let mut keyed: Vec<_> =
                records.iter().map(|record| (record.value(), *record)).collect();
            keyed.sort_by(|(a, _), (b, _)| if descending { b.cmp(a) } else { a.cmp(b) });
            records = keyed.into_iter().map(|(_, record)| record).collect();
        } else if !by_key {
            // The sort is stable, so ties stay in key order.
            records.sort_by(|a, b| {
                let (a, b) = if descending { (b, a) } else { (a, b) };
                match target {
                    SortTarget::Key | SortTarget::Value => unreachable!("these are sorted above"),
                    SortTarget::Version => a.version.cmp(&b.version),
                    SortTarget::Create => a.create_revision.cmp(&b.create_revision),
                    SortTarget::Mod => a.mod_revision.cmp(&b.mod_revision),
                }
            });
        }
        let more = records.len() > limit;
        records.truncate(limit);
        (records, more)
    }
}

fn to_key_value(request: &RangeRequest, record: &KeyRecord) -> KeyValue {
    if request.keys_only { record.to_kv_without_value() } else { record.to_kv() }
}

const fn is_filtered(request: &RangeRequest) -> bool {
    request.min_mod_revision != 0
        || request.max_mod_revision != 0
        || request.min_create_revision != 0
        || request.max_create_revision != 0
}

fn passes_filters(request: &RangeRequest, kv: &RecordMeta) -> bool {
    let within =
        |revision, min, max| (min == 0 || revision >= min) && (max == 0 || revision <= max);
    within(kv.mod_revision, request.min_mod_revision, request.max_mod_revision)
        && within(kv.create_revision, request.min_create_revision, request.max_create_revision)
}
