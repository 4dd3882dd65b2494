//! Iterates over the keyspace as the rows of etcd's `key` bucket, for snapshots and checkpoints.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::ops::{ControlFlow, Deref};

use bytes::Bytes;
use prost::Message as _;
use prost::encoding::{WireType, encode_key, encode_varint};

use super::record::{KeyRecord, RecordId, RecordMeta};
use super::{KeyChange, KeyspaceImage};
use crate::proto::kv::KeyValue;
use crate::state::span::KeySpan;
use crate::state::tree::{Direction, SubtreeStats};

const BATCH_RECORDS: usize = 4096;

/// The numbers of two fields of [`KeyValue`].
const KEY_TAG: u32 = 1;
const VALUE_TAG: u32 = 5;

/// A row of etcd's `key` bucket.
#[derive(Clone)]
pub struct KeyRow {
    key: RowKey,
    pub(super) record: KeyRecord,
}

/// The revision, `_` and the sub-revision, followed by `t` for a tombstone.
#[derive(Clone, Copy)]
pub(super) struct RowKey([u8; 18]);

impl Deref for RowKey {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        self.0.strip_suffix(&[0]).unwrap_or(&self.0)
    }
}

impl KeyRecord {
    pub(super) fn row_key(&self) -> RowKey {
        let mut key = [0; 18];
        key[..8].copy_from_slice(&self.mod_revision.to_be_bytes());
        key[8] = b'_';
        key[9..17].copy_from_slice(&u64::from(self.sub).to_be_bytes());
        if !self.is_live() {
            key[17] = b't';
        }
        RowKey(key)
    }

    /// Whether this stands for the [empty row](super::RecordImporter::add_bump) of a bump.
    fn is_bump(&self) -> bool {
        self.create_revision == 0 && self.key().is_empty() && self.value_len() == 0
    }

    fn row_value(&self) -> KeyValue {
        if self.is_live() && !self.is_bump() {
            return self.to_kv();
        }
        KeyValue { key: Bytes::copy_from_slice(self.key()), ..KeyValue::default() }
    }

    /// Appends the encoding of the row's value. A [`KeyValue`] would cost more than the encoding itself,
    /// because it allocates a copy of the key, and counts references to both fields.
    pub(super) fn write_row_value(&self, out: &mut Vec<u8>) {
        let write_bytes = |tag, bytes: &[u8], out: &mut Vec<u8>| {
            if !bytes.is_empty() {
                encode_key(tag, WireType::LengthDelimited, out);
                encode_varint(bytes.len() as u64, out);
                out.extend_from_slice(bytes);
            }
        };
        write_bytes(KEY_TAG, self.key(), out);
        if self.is_live() && !self.is_bump() {
            let RecordMeta { create_revision, mod_revision, version, .. } = **self;
            KeyValue { create_revision, mod_revision, version, ..KeyValue::default() }
                .encode_raw(out);
            write_bytes(VALUE_TAG, &self.value(), out);
            KeyValue { lease: self.lease(), ..KeyValue::default() }.encode_raw(out);
        }
    }
}

impl KeyRow {
    /// Returns the row's key, which sorts in revision order.
    pub fn key(&self) -> &[u8] {
        &self.key
    }

    /// Returns the row's value. For a tombstone, only `key` is set.
    pub fn value(&self) -> KeyValue {
        self.record.row_value()
    }

    /// Appends the encoding of [`value`](Self::value).
    pub(crate) fn write_value(&self, out: &mut Vec<u8>) {
        self.record.write_row_value(out);
    }

    /// Returns the encoded length of [`value`](Self::value), without reading from disk.
    pub(crate) fn encoded_len(&self) -> usize {
        match self.record.value_len() {
            0 => self.value().encoded_len(),
            len => {
                // The tag of the field, its length, and its content.
                let value = 1 + prost::length_delimiter_len(len) + len;
                self.record.to_kv_without_value().encoded_len() + value
            }
        }
    }
}

/// The rows of a keyspace, in order.
#[derive(Clone)]
pub struct KeyRows {
    image: KeyspaceImage,
    /// The remaining records that precede the history, in reverse order. They are freed in batches,
    /// because dropping a million at once would be slow. Clones share the batches.
    base: Vec<Arc<Vec<KeyRecord>>>,
    /// The position of the next change in the history.
    next: u64,
}

impl KeyspaceImage {
    /// Returns the rows that etcd would have after the same history. This sorts all keys that have
    /// not changed since the last compaction.
    pub fn rows(&self) -> KeyRows {
        let state = self.state();
        let base = state.base_records(state.compacted).into_iter().cloned().collect();
        let next = state.history.position_of(state.compacted.saturating_add(1));
        KeyRows::new(self, base, next)
    }

    /// Like [`rows`](Self::rows), with the tombstones of the compacted revision. etcd needs them to
    /// serve a watch that starts there, and leaves them out of its hash.
    pub(crate) fn rows_for_watches(&self) -> KeyRows {
        let state = self.state();
        let compacted = state.compacted;
        let last = self.changes(compacted).take_while(|change| change.revision() == compacted);
        let tombstones = last.filter(|change| change.is_deletion()).map(KeyChange::after);
        let mut base = state.base_records(compacted);
        base.extend(tombstones);
        base.sort_by_key(|record| record.id());
        let next = state.history.position_of(compacted.saturating_add(1));
        KeyRows::new(self, base.into_iter().cloned().collect(), next)
    }

    /// Returns all records after `revision` that the image holds, whether compacted or not.
    pub(crate) fn rows_after(&self, revision: i64) -> KeyRows {
        self.rows_until(revision, i64::MAX)
    }

    /// Returns those records from `first` to `last`.
    pub(super) fn rows_between(
        &self,
        first: RecordId,
        last: RecordId,
    ) -> impl Iterator<Item = KeyRow> {
        let rows = self.rows_until(first.revision.saturating_sub(1), last.revision);
        rows.skip_while(move |it| it.record.id() < first)
            .take_while(move |it| it.record.id() <= last)
    }

    /// Like [`rows_after`](Self::rows_after), but may omit records after the revision `last`.
    fn rows_until(&self, revision: i64, last: i64) -> KeyRows {
        let state = self.state();
        let mut base: Vec<KeyRecord> = Vec::new();
        // Records outside the history exist only if it begins after `revision`.
        if state.history.first().is_none_or(|first| first.revision() > revision) {
            let mut keep = |record: &KeyRecord| {
                let is_swept = state.history.get(record.position).is_none();
                if is_swept
                    && record.is_live()
                    && record.mod_revision > revision
                    && record.mod_revision <= last
                {
                    base.push(record.clone());
                }
            };
            for before in self.changes(i64::MIN).filter_map(KeyChange::before) {
                keep(before);
            }
            let has_newer_records = |summary: SubtreeStats| summary.max_rev > revision;
            let _ = state.keys.walk(
                KeySpan::ALL,
                Direction::Forward,
                has_newer_records,
                &mut |record| {
                    keep(record);
                    ControlFlow::<()>::Continue(())
                },
            );
            base.sort_unstable_by_key(KeyRecord::id);
        }
        let next = state.history.position_of(revision.saturating_add(1));
        KeyRows::new(self, base, next)
    }
}

impl KeyRows {
    fn new(image: &KeyspaceImage, mut base: Vec<KeyRecord>, next: u64) -> Self {
        base.reverse();
        let mut base = base.into_iter();
        let batch =
            || (base.len() > 0).then(|| Arc::new(base.by_ref().take(BATCH_RECORDS).collect()));
        Self { image: image.clone(), base: core::iter::from_fn(batch).collect(), next }
    }

    fn next_base(&mut self) -> Option<KeyRecord> {
        let record = Arc::make_mut(self.base.last_mut()?).pop();
        self.base.pop_if(|batch| batch.is_empty());
        record
    }
}

impl Iterator for KeyRows {
    type Item = KeyRow;

    fn next(&mut self) -> Option<KeyRow> {
        let record = self.next_base().or_else(|| {
            let change = self.image.state().history.get(self.next)?;
            self.next += 1;
            Some(change.after().clone())
        })?;
        Some(KeyRow { key: record.row_key(), record })
    }
}

impl fmt::Debug for KeyRows {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KeyRows").field("image", &self.image).finish_non_exhaustive()
    }
}
