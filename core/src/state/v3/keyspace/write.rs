//! Executes puts and deletions in the v3 keyspace.

use alloc::vec::Vec;
use core::borrow::Borrow;
use core::hint::black_box;
use core::ops::ControlFlow;

use prost::Message as _;

use super::prefetch::request_all;
use super::record::{KeyRecord, Payload, RecordMeta};
use super::{Keyspace, KeyspaceError, KeyspaceState, WriteResult, WriteSummary};
use crate::base::thresholds::Threshold;
use crate::proto::kv::{DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse};
use crate::state::span::KeySpan;

/// Writing or deleting a key takes about as long as visiting this many.
pub(super) const VISITS_PER_CHANGE: usize = 16;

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
        if planted!(DeleteWithoutRevision) {
            writer.revision -= 1;
        }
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
        let meta = RecordMeta {
            create_revision: existing.map_or(self.revision, |existing| existing.create_revision),
            version: existing.map_or(0, |existing| existing.version) + 1,
            ..self.next_meta(before.as_ref())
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
        self.state.keys.insert(record.clone());
        self.add(record, before);
        PutResponse { header: None, prev_kv }
    }

    pub(super) fn delete_range(&mut self, request: &DeleteRangeRequest) -> DeleteRangeResponse {
        let span = KeySpan::new(&request.key, &request.range_end);
        let mut found =
            Vec::with_capacity(span.single().map_or_else(|| self.state.keys.count(span), |_| 1));
        self.state.visit(span, i64::MAX, |record| {
            found.push(record.clone());
            ControlFlow::Continue(())
        });
        let deleted = i64::try_from(found.len()).unwrap_or(i64::MAX);
        let returned = found.iter().filter(|_| request.prev_kv);
        request_all(self.state.prefetch, returned.clone());
        let prev_kvs = returned.map(KeyRecord::to_kv).collect();
        self.delete(found.into_iter());
        DeleteRangeResponse { header: None, deleted, prev_kvs }
    }

    /// Deletes the keys whose latest records are given, in ascending order.
    pub(super) fn delete(&mut self, mut records: impl Iterator<Item: Borrow<KeyRecord>>) {
        let max_keys = self.state.thresholds.get(Threshold::DeletionBatchKeys);
        loop {
            let batch: Vec<_> = records.by_ref().take(max_keys).collect();
            if batch.is_empty() {
                return;
            }
            self.state.thresholds.mark_if(Threshold::DeletionBatchKeys, batch.len() == max_keys);
            // Plain reads overlap their cache misses, but updates of reference counts do not.
            for record in batch.iter().map(Borrow::borrow) {
                black_box((record.key().len(), record.version, record.lease(), record.value_len()));
            }
            let mut tombstones = Vec::with_capacity(batch.len());
            for before in batch.iter().map(Borrow::borrow) {
                let meta = self.next_meta(Some(before));
                let record = KeyRecord::new(meta, before.key_payload(), Payload::Inline(b""), 0);
                tombstones.push(record.clone());
                self.add(record, Some(before.clone()));
            }
            self.state.keys.replace_sorted(&tombstones);
            self.deletions += batch.len() as u64;
        }
    }

    /// Returns the next change's metadata. `create_revision` and `version` are 0, as in a
    /// tombstone; a put overrides them.
    fn next_meta(&self, before: Option<&KeyRecord>) -> RecordMeta {
        let position = self.state.history.next_position();
        RecordMeta {
            mod_revision: self.revision,
            position,
            sub: u32::try_from(position - self.first).unwrap_or(u32::MAX),
            earlier_records: before.map_or(0, |before| before.earlier_records.saturating_add(1)),
            ..RecordMeta::default()
        }
    }

    /// Adds a change to the history and the leases.
    fn add(&mut self, record: KeyRecord, before: Option<KeyRecord>) {
        let state = &mut *self.state;
        state.revision = self.revision;
        state.thresholds.record_work(VISITS_PER_CHANGE);
        state.size.add(&record, before.as_ref());
        state.attach(&record, before.as_ref().map_or(0, KeyRecord::lease));
        state.history.push(record, before, &state.thresholds);
    }
}
