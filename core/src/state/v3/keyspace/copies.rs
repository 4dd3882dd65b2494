//! Finds the damaged values of a running keyspace, and exchanges intact copies of records.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::KeyspaceImage;
use super::record::RecordId;
use super::value::{SegmentId, ValueLocation};
use crate::base::thresholds::Threshold;
use crate::proto::kv::KeyValue;

/// How many keys a message names.
pub(super) const MAX_NAMED_KEYS: usize = 10;

/// A request for the records from `first` to `last`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RecordQuery {
    pub(crate) first: RecordId,
    pub(crate) last: RecordId,
    /// Where the history of the requesting member begins.
    pub(crate) history: RecordId,
}

impl RecordQuery {
    pub(super) fn contains(&self, id: RecordId) -> bool {
        self.first <= id && id <= self.last
    }
}

/// A member's copy of a record. A tombstone has the version 0.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct RecordCopy {
    #[prost(message, required, tag = "1")]
    pub(super) kv: KeyValue,
    #[prost(uint32, tag = "2")]
    pub(super) sub: u32,
    /// Whether the copy is verified, and the requesting member cannot have compacted the record.
    #[prost(bool, tag = "3")]
    pub(crate) is_certain: bool,
}

impl RecordCopy {
    pub(crate) const fn id(&self) -> RecordId {
        RecordId { revision: self.kv.mod_revision, sub: self.sub }
    }
}

/// The values that do not match the checksums in memory.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct DamagedValues {
    /// The requests for the first of them.
    pub(crate) queries: Vec<RecordQuery>,
    pub(crate) keys: Vec<String>,
    /// The segments that hold any of them.
    pub(crate) segments: BTreeSet<SegmentId>,
}

pub(super) fn quote_key(key: &[u8]) -> String {
    format!("\"{}\"", key[..key.len().min(200)].escape_ascii())
}

impl KeyspaceImage {
    /// Returns the intact records that a peer requests, in order.
    pub(crate) fn copies(&self, query: RecordQuery) -> impl Iterator<Item = RecordCopy> {
        let end = RecordId { revision: self.revision().saturating_add(1), sub: 0 };
        let history = self.state().history.first().map_or(end, |first| first.after().id());
        self.rows_between(query.first, query.last).filter_map(move |row| {
            let record = row.record;
            // A copy cannot change after its verification.
            let value = Bytes::copy_from_slice(&record.intact_value()?);
            Some(RecordCopy {
                kv: KeyValue { value, ..record.to_kv_without_value() },
                sub: record.sub,
                is_certain: record.id().max(history) >= query.history,
            })
        })
    }

    /// Splits all records into runs of about `bytes`. Returns the last ID and the length of each.
    pub(crate) fn record_runs(&self, bytes: usize) -> Vec<(RecordId, u64)> {
        let mut runs: Vec<(RecordId, u64)> = Vec::new();
        let mut total = 0;
        for record in self.rows_after(0).map(|row| row.record) {
            let is_full = total >= runs.len() * bytes;
            match runs.last_mut() {
                Some(run) if !is_full => *run = (record.id(), run.1 + 1),
                _ => runs.push((record.id(), 1)),
            }
            total += record.segment_bytes();
        }
        runs
    }

    /// Verifies the values that are mapped from a snapshot file, or from the `suspects`.
    pub(crate) fn damaged_values(&self, suspects: &BTreeSet<SegmentId>) -> DamagedValues {
        let mut found = DamagedValues::default();
        let mut bytes = 0;
        let mut is_in_run = false;
        for record in self.rows_after(0).map(|row| row.record) {
            let Some(value) = record.long_value() else { continue };
            let segment = value.segment();
            if segment.is_some_and(|id| !suspects.contains(&id)) || value.try_get().is_some() {
                is_in_run = false;
                continue;
            }
            found.segments.extend(segment);
            if found.keys.len() < MAX_NAMED_KEYS {
                found.keys.push(quote_key(record.key()));
            }
            let id = record.id();
            match found.queries.last_mut() {
                _ if self.thresholds().is_reached(Threshold::FetchedValueBytes, bytes) => {}
                Some(run) if is_in_run => run.last = id,
                _ => found.queries.push(RecordQuery { first: id, last: id, history: id }),
            }
            bytes += value.len();
            is_in_run = true;
        }
        found
    }

    /// Replaces mapped values by the copies that match their checksums, for all images that share
    /// them.
    pub(crate) fn restore_values(&self, copies: Vec<RecordCopy>) {
        for copy in copies {
            let record = self.state().find(&copy.kv.key, copy.id());
            let value = record.and_then(|record| record.long_value());
            if let Some(value) = value.filter(|value| value.matches(&copy.kv.value)) {
                value.relocate(ValueLocation::Heap(Bytes::copy_from_slice(&copy.kv.value)));
            }
        }
    }

    /// Like [`restore_values`](Self::restore_values), from another read of the segment `id`.
    pub(crate) fn restore_values_from(&self, id: SegmentId, file: &[u8]) {
        for row in self.rows_after(0) {
            if let Some(value) = row.record.long_value()
                && let ValueLocation::Segment { segment, range, .. } = value.location()
                && segment.id == id
                && value.try_get().is_none()
                && let Some(copy) = file.get(range).filter(|copy| value.matches(copy))
            {
                value.relocate(ValueLocation::Heap(Bytes::copy_from_slice(copy)));
            }
        }
    }
}
