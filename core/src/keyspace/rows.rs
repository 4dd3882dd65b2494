//! The records of the keyspace as etcd has them in its database.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::ops::{ControlFlow, Deref};

use bytes::Bytes;
use prost::Message as _;

use super::Change;
use super::image::Image;
use super::record::Record;
use crate::base::span::Span;
use crate::base::tree::Below;
use crate::messages::kv::KeyValue;

/// How many records [`Rows`] keeps together.
const BATCH: usize = 4096;

/// A record, as a key and a value.
#[derive(Clone)]
pub struct Row {
    key: RowKey,
    pub(super) record: Record,
}

/// The revision of a change, `_`, and its place within the revision. `t` follows after a deletion.
#[derive(Clone, Copy)]
pub(super) struct RowKey([u8; 18]);

impl Deref for RowKey {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        self.0.strip_suffix(&[0]).unwrap_or(&self.0)
    }
}

impl Record {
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

    pub(super) fn row_value(&self) -> KeyValue {
        if self.is_live() {
            return self.shown();
        }
        KeyValue { key: Bytes::copy_from_slice(self.key()), ..KeyValue::default() }
    }
}

impl Row {
    /// The key, which is in the order of the changes.
    pub fn key(&self) -> &[u8] {
        &self.key
    }

    /// The value. That of a deletion has only the name of the key.
    pub fn value(&self) -> KeyValue {
        self.record.row_value()
    }

    /// The name of the key, and the length of its value, which is not read.
    pub(crate) fn sizes(&self) -> (&[u8], usize) {
        (self.record.key(), self.record.value_len())
    }

    /// The length of the encoded [`value`](Self::value). A value on disk is not read for it.
    pub(crate) fn encoded_len(&self) -> usize {
        match self.record.value_len() {
            0 => self.value().encoded_len(),
            len => {
                // The tag of the field, its length, and its content.
                let value = 1 + prost::length_delimiter_len(len) + len;
                self.record.shown_without_value().encoded_len() + value
            }
        }
    }
}

/// The rows of a keyspace, in order.
#[derive(Clone)]
pub struct Rows {
    image: Image,
    /// The records from before the last compaction that still count, in reverse order. They are let go
    /// batch by batch: to drop a million at once would take long. A clone shares the batches.
    kept: Vec<Arc<Vec<Record>>>,
    /// The position in the history from which on changes are left.
    next: u64,
}

impl Image {
    /// The rows that etcd has after the same history. This sorts the keys that were not changed since
    /// the last compaction.
    pub fn rows(&self) -> Rows {
        let state = self.state();
        let kept: Vec<_> = if state.compacted > 0 {
            state.kept(state.compacted).into_iter().cloned().collect()
        } else {
            Vec::new()
        };
        let next = state.history.position_of(state.compacted.saturating_add(1));
        Rows::new(self, kept, next)
    }

    /// All records after a revision that the image consists of, whether they are compacted or not.
    pub(crate) fn rows_after(&self, revision: i64) -> Rows {
        let state = self.state();
        let mut kept: Vec<Record> = Vec::new();
        // Otherwise the history has them all.
        if state.history.first().is_none_or(|first| first.revision() > revision) {
            let mut keep = |record: &Record| {
                let is_swept = state.history.get(record.position).is_none();
                if is_swept && record.is_live() && record.mod_revision > revision {
                    kept.push(record.clone());
                }
            };
            self.changes(i64::MIN).filter_map(Change::before).for_each(&mut keep);
            let is_new = |below: Below| below.newest > revision;
            let _ = state.keys.walk(Span::ALL, false, is_new, &mut |record| {
                keep(record);
                ControlFlow::<()>::Continue(())
            });
            kept.sort_unstable_by_key(Record::id);
        }
        let next = state.history.position_of(revision.saturating_add(1));
        Rows::new(self, kept, next)
    }
}

impl Rows {
    fn new(image: &Image, mut kept: Vec<Record>, next: u64) -> Self {
        kept.reverse();
        let mut kept = kept.into_iter();
        let batch = || (kept.len() > 0).then(|| Arc::new(kept.by_ref().take(BATCH).collect()));
        Self { image: image.clone(), kept: core::iter::from_fn(batch).collect(), next }
    }

    fn next_kept(&mut self) -> Option<Record> {
        let record = Arc::make_mut(self.kept.last_mut()?).pop();
        self.kept.pop_if(|batch| batch.is_empty());
        record
    }
}

impl Iterator for Rows {
    type Item = Row;

    fn next(&mut self) -> Option<Row> {
        let record = if let Some(record) = self.next_kept() {
            record
        } else {
            let change = self.image.state().history.get(self.next)?;
            self.next += 1;
            change.after().clone()
        };
        Some(Row { key: record.row_key(), record })
    }
}

impl fmt::Debug for Rows {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rows").field("image", &self.image).finish_non_exhaustive()
    }
}
