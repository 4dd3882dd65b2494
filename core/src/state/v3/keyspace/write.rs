//! Executes puts and deletions in the v3 keyspace.

use alloc::sync::Arc;
use alloc::vec::Vec;

use prost::Message as _;

use super::deletion::DeletionBatch;
use super::prefetch::request_all;
use super::record::{KeyRecord, Payload, RecordId, RecordMeta};
use super::{Keyspace, KeyspaceError, KeyspaceState, WriteResult, WriteSummary};
use crate::base::thresholds::Threshold;
use crate::proto::kv::{DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse};
use crate::state::span::KeySpan;
use crate::state::tree;

/// Writing or deleting a key takes about as long as visiting this many.
pub(super) const VISITS_PER_CHANGE: usize = 16;

/// A deletion with at most this fraction of a batch deletes its keys one by one.
const SMALL_DELETION_DIVISOR: usize = 8;

/// How many records a deletion loads into the CPU's cache at a time.
const WARM_RECORDS: usize = 64;

impl Keyspace {
    /// Writes a key.
    ///
    /// # Errors
    /// The lease does not exist, or the request has `ignore_value` or `ignore_lease` and the key
    /// does not exist. The keyspace is unchanged.
    pub fn put(&mut self, request: &PutRequest) -> Result<WriteResult<PutResponse>, KeyspaceError> {
        self.apply_put(request).map(|summary| self.list_changes(summary))
    }

    pub(crate) fn apply_put(
        &mut self,
        request: &PutRequest,
    ) -> Result<WriteSummary<PutResponse>, KeyspaceError> {
        let state = self.image.state();
        state.check_lease(request)?;
        state.check_existence(request)?;
        let mut writer = WriteTxn::new(self.image.state_mut(), request.encoded_len());
        let response = writer.put(request);
        Ok(writer.finish(response))
    }

    /// Deletes a key or a range of keys. Takes no revision if no key matches.
    pub fn delete_range(
        &mut self,
        request: &DeleteRangeRequest,
    ) -> WriteResult<DeleteRangeResponse> {
        let summary = self.apply_delete_range(request);
        self.list_changes(summary)
    }

    /// Adds the changes of the last write to its response.
    pub(super) fn list_changes<T>(&self, summary: WriteSummary<T>) -> WriteResult<T> {
        let history = &self.image.state().history;
        let changes = history.iter_from(history.next_position() - summary.puts - summary.deletions);
        WriteResult { response: summary.response, changes: changes.cloned().collect() }
    }

    pub(crate) fn apply_delete_range(
        &mut self,
        request: &DeleteRangeRequest,
    ) -> WriteSummary<DeleteRangeResponse> {
        let mut writer = WriteTxn::new(self.image.state_mut(), 0);
        plant!(DeleteWithoutRevision, writer.revision -= 1);
        let response = writer.delete_range(request);
        writer.finish(response)
    }
}

impl KeyspaceState {
    pub(super) fn check_lease(&self, request: &PutRequest) -> Result<(), KeyspaceError> {
        let found = request.lease == 0 || self.lease(request.lease).is_some();
        if found { Ok(()) } else { Err(KeyspaceError::LeaseNotFound) }
    }

    /// Checks that the key exists if the put keeps its value or lease.
    pub(super) fn check_existence(&self, request: &PutRequest) -> Result<(), KeyspaceError> {
        let needed = request.ignore_value || request.ignore_lease;
        let found = !needed || self.keys.get(&request.key).is_some_and(|key| key.is_live());
        if found { Ok(()) } else { Err(KeyspaceError::KeyNotFound) }
    }
}

/// The writes of one request, which all get the same revision.
pub(super) struct WriteTxn<'a> {
    pub(super) state: &'a mut KeyspaceState,
    revision: i64,
    /// The position of the first write in the history.
    first: u64,
    deletions: u64,
    /// The request's encoded length. Values are slices of the request, and this length decides
    /// whether they are copied or shared.
    request_len: usize,
}

impl<'a> WriteTxn<'a> {
    pub(super) fn new(state: &'a mut KeyspaceState, request_len: usize) -> Self {
        Self {
            revision: state.revision + 1,
            first: state.history.next_position(),
            deletions: 0,
            state,
            request_len,
        }
    }

    pub(super) fn finish<T>(self, response: T) -> WriteSummary<T> {
        let puts = self.state.history.next_position() - self.first - self.deletions;
        WriteSummary { response, puts, deletions: self.deletions }
    }

    /// Executes a validated put.
    pub(super) fn put(&mut self, request: &PutRequest) -> PutResponse {
        let before = self.state.keys.get(&request.key).cloned();
        let existing = before.as_ref().filter(|before| before.is_live());
        let old_lease = existing.filter(|_| request.ignore_lease).map(KeyRecord::lease);
        let (id, position) = self.next_change();
        let meta = RecordMeta {
            create_revision: existing.map_or(self.revision, |existing| existing.create_revision),
            version: existing.map_or(0, |existing| existing.version) + 1,
            ..RecordMeta::of_change(id, position, before.as_ref())
        };
        let lease = old_lease.unwrap_or(request.lease);
        let record = if let Some(existing) = existing.filter(|_| request.ignore_value) {
            existing.with_same_value(meta, lease)
        } else {
            let key = existing.map_or_else(|| Payload::key(&request.key), KeyRecord::key_payload);
            let value = Payload::from_request(&request.value, self.request_len);
            KeyRecord::new(meta, key, value, lease)
        };
        let returned = existing.filter(|_| request.prev_kv);
        request_all(self.state.prefetch, returned);
        let prev_kv = returned.map(KeyRecord::to_kv);
        self.add(record, before);
        PutResponse { header: None, prev_kv }
    }

    pub(super) fn delete_range(&mut self, request: &DeleteRangeRequest) -> DeleteRangeResponse {
        let span = KeySpan::new(&request.key, &request.range_end);
        let (single, keys);
        let found = if let Some(key) = span.single() {
            single = self.state.keys.get(key).cloned();
            Vec::from_iter(&single)
        } else {
            // This copy keeps the records, so that the search need not touch them.
            keys = self.state.keys.clone();
            keys.locate_live(span)
        };
        self.state.thresholds.record_work(found.len());
        let returned = found.iter().copied().filter(|record| request.prev_kv && record.is_live());
        request_all(self.state.prefetch, returned.clone());
        let prev_kvs = returned.map(KeyRecord::to_kv).collect();
        let earlier = self.deletions;
        self.delete(&found, Some(span));
        let deleted = i64::try_from(self.deletions - earlier).unwrap_or(i64::MAX);
        DeleteRangeResponse { header: None, deleted, prev_kvs }
    }

    /// Deletes the keys whose latest records are given, in ascending order, and skips tombstones.
    /// If they are all keys of a `span`, the leases within it lose their keys at once.
    pub(super) fn delete(&mut self, records: &[&KeyRecord], span: Option<KeySpan<'_>>) {
        let max_keys = self.state.thresholds.get(Threshold::DeletionBatchKeys);
        self.state.thresholds.mark_if(Threshold::DeletionBatchKeys, records.len() >= max_keys);
        if records.len() > max_keys.div_ceil(SMALL_DELETION_DIVISOR) {
            return records.chunks(max_keys).for_each(|batch| self.delete_lazily(batch, span));
        }
        for before in records.iter().copied().filter(|record| record.is_live()) {
            let (id, position) = self.next_change();
            self.add(before.tombstone(id, position), Some(before.clone()));
            self.deletions += 1;
        }
    }

    /// Has the effect of [`add`](Self::add) for each tombstone, but leaves them to a [`DeletionBatch`].
    fn delete_lazily(&mut self, records: &[&KeyRecord], span: Option<KeySpan<'_>>) {
        let (id, position) = self.next_change();
        let state = &mut *self.state;
        let mut deleted = Vec::with_capacity(records.len());
        let mut skip_links = Vec::with_capacity(records.len());
        for group in records.chunks(WARM_RECORDS) {
            tree::warm_all(group.iter().copied());
            // A sample soon finds each large lease.
            let lease = group[0].lease();
            let is_detached = state.detach_all(lease, span);
            for before in group.iter().copied().filter(|record| record.is_live()) {
                if !(is_detached && before.lease() == lease) {
                    state.detach(before.key(), before.lease());
                }
                state.size.add_tombstone(before);
                skip_links.push(state.history.skip_link(before, position + deleted.len() as u64));
                deleted.push(before.clone());
            }
        }
        if deleted.is_empty() {
            return;
        }
        self.deletions += deleted.len() as u64;
        state.revision = id.revision;
        state.thresholds.record_work(deleted.len() * VISITS_PER_CHANGE);
        let batch = Arc::new(DeletionBatch::new(id, position, deleted, skip_links));
        let source = Arc::clone(&batch);
        state.keys.replace_lazily(&batch.deleted, id.revision, &move |at| source.tombstone(at));
        state.history.push_deletions(batch);
    }

    /// Returns the ID and the position of the next change.
    fn next_change(&self) -> (RecordId, u64) {
        let position = self.state.history.next_position();
        let sub = u32::try_from(position - self.first).unwrap_or(u32::MAX);
        (RecordId { revision: self.revision, sub }, position)
    }

    /// Adds a change to the tree, the history and the leases.
    fn add(&mut self, record: KeyRecord, before: Option<KeyRecord>) {
        let state = &mut *self.state;
        state.revision = self.revision;
        state.thresholds.record_work(VISITS_PER_CHANGE);
        state.keys.insert(record.clone());
        state.size.add(&record, before.as_ref());
        state.attach(&record, before.as_ref().map_or(0, KeyRecord::lease));
        state.history.push(record, before, &state.thresholds);
    }
}
