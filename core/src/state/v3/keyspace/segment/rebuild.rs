//! Rebuilds a damaged segment at a start, from its intact records and the copies of peers.
//!
//! The result must be proved. There are three proofs:
//!
//! - The index is verified, and each damaged value is dropped or has a copy with its CRC.
//! - There are as many [certain](RecordCopy::is_certain) copies as the manifest lists live records.
//! - Uncertain copies, from other damaged files, encode to a segment with the same ID.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;

use super::salvage::{CheckedSegment, read_ignoring_magic};
use super::{EncodedSegment, SegmentEncoder, SegmentId, SegmentRecord};
use crate::proto::kv::KeyValue;
use crate::state::v3::keyspace::copies::{MAX_NAMED_KEYS, RecordCopy, RecordQuery, quote_key};
use crate::state::v3::keyspace::record::RecordId;
use crate::state::v3::keyspace::value::is_intact;

/// Returns the requested records of a file that may be damaged. Those with a verified index are
/// certain if `is_needed` accepts their IDs.
pub(crate) fn copies_in(
    id: SegmentId,
    file: &[u8],
    query: RecordQuery,
    is_needed: impl Fn(RecordId) -> bool,
) -> Vec<RecordCopy> {
    if !items(file).take_while(|it| it.id <= query.last).any(|it| it.id >= query.first) {
        return Vec::new();
    }
    let segment = check(id, file);
    let wanted = items(&segment.file).filter(|it| query.contains(it.id) && has_value(&segment, it));
    wanted.map(|item| to_copy(&item, segment.is_verified && is_needed(item.id))).collect()
}

/// Copies the file first, because the OS may read a mapped page from disk again.
fn check(id: SegmentId, file: &[u8]) -> CheckedSegment {
    CheckedSegment::new(id, Bytes::copy_from_slice(file))
}

fn items(file: &[u8]) -> impl Iterator<Item = SegmentRecord<'_>> {
    read_ignoring_magic(file).into_iter().flatten()
}

fn has_value(segment: &CheckedSegment, item: &SegmentRecord<'_>) -> bool {
    !segment.damaged.contains(&item.id)
}

fn to_copy(item: &SegmentRecord<'_>, is_certain: bool) -> RecordCopy {
    let SegmentRecord { id, version, create_revision, lease, .. } = *item;
    let [key, value] = [item.key, item.value()].map(Bytes::copy_from_slice);
    let kv = KeyValue { key, create_revision, mod_revision: id.revision, version, value, lease };
    RecordCopy { kv, sub: id.sub, is_certain }
}

#[derive(Debug)]
pub(crate) struct SegmentRebuilder {
    id: SegmentId,
    range: RecordQuery,
    live_records: u64,
    dropped: Vec<RecordId>,
    is_verified: bool,
    /// The records in the index of the damaged file.
    indexed: BTreeSet<RecordId>,
    /// The live ones among them whose values are damaged, each with its stored CRC.
    damaged: BTreeMap<RecordId, (RecordCopy, Vec<u8>)>,
    /// The different copies of each record, and the sources that have them.
    copies: BTreeMap<RecordId, Vec<(RecordCopy, BTreeSet<usize>)>>,
}

impl SegmentRebuilder {
    /// The manifest lists the segment with `live_records` in `range`, besides the sorted `dropped`.
    pub(crate) fn new(
        id: SegmentId,
        file: &[u8],
        range: RecordQuery,
        live_records: u64,
        dropped: Vec<RecordId>,
    ) -> Self {
        let segment = check(id, file);
        let is_verified = segment.is_verified;
        let (indexed, damaged, copies) = Default::default();
        let mut this =
            Self { id, range, live_records, dropped, is_verified, indexed, damaged, copies };
        for item in items(&segment.file).filter(|item| range.contains(item.id)) {
            this.indexed.insert(item.id);
            plant!(TrustDamagedIndex, let is_verified = true);
            let copy = to_copy(&item, is_verified);
            if has_value(&segment, &item) {
                this.insert(copy, usize::MAX);
            } else if this.dropped.binary_search(&item.id).is_err() {
                this.damaged.insert(item.id, (copy, item.stored[item.value().len()..].into()));
            }
        }
        this
    }

    /// The records to request from the peers.
    pub(crate) fn query(&self) -> RecordQuery {
        match (self.damaged.keys().next(), self.damaged.keys().next_back()) {
            (Some(&first), Some(&last)) if self.is_verified => {
                RecordQuery { first, last, ..self.range }
            }
            _ => self.range,
        }
    }

    /// The first keys whose values are known to be damaged.
    pub(crate) fn damaged_keys(&self) -> Vec<String> {
        self.damaged.values().take(MAX_NAMED_KEYS).map(|(it, _)| quote_key(&it.kv.key)).collect()
    }

    /// Adds a copy from the peer with the number `source`.
    pub(crate) fn add(&mut self, copy: RecordCopy, source: usize) {
        let id = copy.id();
        let matches = |(_, crc): &(_, Vec<u8>)| is_intact(&[&copy.kv.value[..], crc].concat());
        if !self.is_verified && self.range.contains(id) {
            self.insert(copy, source);
        } else if self.damaged.get(&id).is_some_and(matches)
            && let Some((mut own, _)) = self.damaged.remove(&id)
        {
            own.kv.value = copy.kv.value;
            self.insert(own, source);
        }
    }

    fn insert(&mut self, copy: RecordCopy, source: usize) {
        let known = self.copies.entry(copy.id()).or_default();
        match known.iter_mut().find(|(other, _)| other.kv == copy.kv) {
            Some((equal, sources)) => {
                equal.is_certain |= copy.is_certain;
                sources.insert(source);
            }
            None => known.push((copy, [source].into())),
        }
    }

    /// Returns a segment with all live records, if the copies so far prove one.
    pub(crate) fn finish(&self) -> Option<EncodedSegment> {
        // The member's own copy comes first, and wins a tie.
        let best = self.copies.values().filter_map(|known| {
            known.iter().rev().max_by_key(|(copy, sources)| (copy.is_certain, sources.len()))
        });
        let encode_if = |keep: &dyn Fn(&RecordCopy, usize) -> bool| {
            encode(best.clone().filter(|(it, sources)| keep(it, sources.len())).map(|(it, _)| it))
        };
        let if_same = |encoder: SegmentEncoder| {
            let formats = [encoder.clone().finish(), encoder.finish_as_before_0_4()];
            formats.into_iter().flatten().find(|segment| segment.id == self.id)
        };
        let live = encode_if(&|copy, _| {
            copy.is_certain && self.dropped.binary_search(&copy.id()).is_err()
        });
        let live = live.finish();
        plant!(RebuildWithoutAllRecords if live.is_some(), return live);
        live.filter(|it| it.records == self.live_records)
            .or_else(|| if_same(encode_if(&|copy, _| self.indexed.contains(&copy.id()))))
            .or_else(|| if_same(encode_if(&|copy, sources| copy.is_certain || sources > 1)))
            .or_else(|| if_same(encode_if(&|_, _| true)))
    }
}

fn encode<'a>(copies: impl Iterator<Item = &'a RecordCopy>) -> SegmentEncoder {
    let mut writer = SegmentEncoder::new(0);
    for copy in copies {
        let KeyValue { ref key, create_revision, version, ref value, lease, .. } = copy.kv;
        let item =
            SegmentRecord { id: copy.id(), key, version, create_revision, lease, stored: b"" };
        writer.push(&item, value);
    }
    writer
}
