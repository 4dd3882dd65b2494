//! The format of segments: the immutable files in which checkpoints store v3 records, oldest first.
//!
//! ```text
//! segment = "QUORSEG\n" values index index_offset:8
//! values  = { value crc:4 }                               for each record except tombstones
//! index   = records 2^64-1 { crc:4 }                      the CRCs of the values again
//! records = { revision sub key_length key version put? }
//! put     = age lease value_length                        unless the version is 0
//! ```
//!
//! - Fixed-size numbers are little-endian, and all others are protobuf varints.
//! - `revision` is a delta to the previous record, and `age` is the delta to the create revision.
//! - The [ID](SegmentId) is both name and checksum: the SipHash-1-3, with a zero key, of the CRCs
//!   followed by the index. So equal segments have the same name on every member.
//! - Each value has its own CRC-32. The ID binds it to the key and the revision of its record. A
//!   loaded record keeps the CRC in memory, and checks it on every read.
//! - With its copy of the CRCs, the index verifies alone, so a lost block costs only its own values.
//!   Releases before 0.4.0 write only `records`. They read this index too, because they stop at a
//!   revision that is out of range.
//! - The format version is stored in the snapshot file that lists the segment.

pub(crate) mod rebuild;
mod restore;
#[cfg(test)]
mod tests;

use alloc::vec::Vec;
use core::hash::Hasher as _;
use core::num::NonZeroU64;

use bytes::{BufMut as _, Bytes};
use prost::encoding::{decode_varint, encode_varint};
use serde::{Deserialize, Serialize};
use siphasher::sip::SipHasher13;

pub(crate) use super::value::{DIR, SegmentId};
pub(crate) use restore::{Outline, SegmentLoader, salvage};

use super::KeyspaceImage;
use super::record::{KeyRecord, RecordId, SEGMENT_OVERHEAD};
use super::rows::KeyRows;
use super::value::{CRC_LEN, is_intact};

/// The first bytes of a segment.
pub(crate) const MAGIC: &[u8; 8] = b"QUORSEG\n";

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct EncodedSegment {
    pub(crate) id: SegmentId,
    #[serde(with = "crate::base::sparse")]
    pub(crate) bytes: Bytes,
    /// The ID of the last record.
    pub(crate) last: RecordId,
    pub(crate) records: u64,
}

#[derive(Clone, Copy)]
struct SegmentRecord<'a> {
    id: RecordId,
    key: &'a [u8],
    /// 0 for a tombstone.
    version: i64,
    create_revision: i64,
    lease: i64,
    /// The value and its CRC. Empty for a tombstone.
    stored: &'a [u8],
}

impl<'a> SegmentRecord<'a> {
    fn of(record: &'a KeyRecord) -> Self {
        Self {
            id: record.id(),
            key: record.key(),
            version: record.version,
            create_revision: record.create_revision,
            lease: record.lease(),
            stored: b"",
        }
    }

    fn value(&self) -> &'a [u8] {
        &self.stored[..self.stored.len().saturating_sub(CRC_LEN)]
    }
}

fn segment_id(hasher: &SipHasher13) -> SegmentId {
    SegmentId(NonZeroU64::new(hasher.finish()).unwrap_or(NonZeroU64::MIN))
}

fn id_of(crcs: &[u8], index: &[u8]) -> SegmentId {
    let mut hasher = SipHasher13::new();
    hasher.write(crcs);
    hasher.write(index);
    segment_id(&hasher)
}

/// Encodes the next rows into a segment of about `limit` bytes. Returns `None` if no row is left.
pub(crate) fn encode(rows: &mut KeyRows, limit: usize) -> Option<EncodedSegment> {
    // Collect the rows first, so that the buffer is allocated only once.
    let mut records = Vec::new();
    let mut bytes = 0;
    while bytes < limit.max(1)
        && let Some(row) = rows.next()
    {
        bytes += row.record.segment_bytes();
        records.push(row.record);
    }
    let mut writer = SegmentEncoder::new(bytes + records.len() * SEGMENT_OVERHEAD);
    for record in &records {
        writer.push(&SegmentRecord::of(record), &record.value());
    }
    writer.finish()
}

/// Encodes the records of a damaged segment again. Returns `None` if one of the values is damaged.
pub(crate) fn encode_between(
    keys: &KeyspaceImage,
    first: RecordId,
    last: RecordId,
) -> Option<EncodedSegment> {
    let mut writer = SegmentEncoder::new(0);
    for row in keys.rows_between(first, last) {
        writer.push(&SegmentRecord::of(&row.record), &row.record.intact_value()?);
    }
    writer.finish()
}

/// Merges consecutive, [verified](verify) segments into one. Each comes with the sorted IDs of the
/// records to drop. Returns `None` if no record is left.
pub(crate) fn merge<'a>(
    segments: impl IntoIterator<Item = (&'a [u8], Vec<RecordId>)>,
    capacity: usize,
) -> Option<EncodedSegment> {
    let mut writer = SegmentEncoder::new(capacity);
    for (segment, dropped) in segments {
        for item in live_records(segment, dropped) {
            writer.push(&item, item.value());
        }
    }
    writer.finish()
}

/// Whether `segment` is the undamaged content of the segment `id`.
pub(crate) fn verify(id: SegmentId, segment: &[u8]) -> bool {
    let Some(mut items) = SegmentReader::new(segment) else { return false };
    let index = items.index;
    let mut hasher = SipHasher13::new();
    for item in items.by_ref().filter(|item| item.version > 0) {
        if !is_intact(item.stored) {
            return false;
        }
        hasher.write(&item.stored[item.value().len()..]);
    }
    hasher.write(index);
    items.values.is_empty() && segment_id(&hasher) == id
}

/// Returns the records of a verified segment, except those in the sorted list `dropped`.
fn live_records(segment: &[u8], dropped: Vec<RecordId>) -> impl Iterator<Item = SegmentRecord<'_>> {
    let mut is_dropped = dropped_filter(dropped);
    SegmentReader::new(segment).into_iter().flatten().filter(move |item| !is_dropped(item.id))
}

/// Returns a test of whether a record is in the sorted list `dropped`. Call it in the order of the records.
///
/// The list may name records that the segment lacks, because a repair rebuilds only the live ones.
fn dropped_filter(dropped: Vec<RecordId>) -> impl FnMut(RecordId) -> bool {
    let mut dropped = dropped.into_iter().peekable();
    move |record| {
        while dropped.next_if(|id| *id < record).is_some() {}
        dropped.next_if_eq(&record).is_some()
    }
}

#[derive(Clone)]
struct SegmentEncoder {
    /// The magic and the values.
    out: Vec<u8>,
    index: Vec<u8>,
    crcs: Vec<u8>,
    last: RecordId,
    records: u64,
}

impl SegmentEncoder {
    fn new(capacity: usize) -> Self {
        let mut out = Vec::with_capacity(capacity + 2 * MAGIC.len());
        out.put_slice(MAGIC);
        Self { out, index: Vec::new(), crcs: Vec::new(), last: RecordId::default(), records: 0 }
    }

    fn push(&mut self, item: &SegmentRecord<'_>, value: &[u8]) {
        let index = &mut self.index;
        encode_varint(item.id.revision.abs_diff(self.last.revision), index);
        encode_varint(item.id.sub.into(), index);
        encode_varint(item.key.len() as u64, index);
        index.put_slice(item.key);
        encode_varint(item.version.cast_unsigned(), index);
        if item.version > 0 {
            encode_varint(item.id.revision.abs_diff(item.create_revision), index);
            encode_varint(item.lease.cast_unsigned(), index);
            encode_varint(value.len() as u64, index);
            let crc = crc32fast::hash(value).to_le_bytes();
            self.out.put_slice(value);
            self.out.put_slice(&crc);
            self.crcs.put_slice(&crc);
        }
        self.last = item.id;
        self.records += 1;
    }

    fn finish(mut self) -> Option<EncodedSegment> {
        encode_varint(u64::MAX, &mut self.index);
        self.index.put_slice(&self.crcs);
        self.finish_as_before_0_4()
    }

    fn finish_as_before_0_4(self) -> Option<EncodedSegment> {
        let Self { mut out, index, crcs, last, records } = self;
        let index_offset = out.len() as u64;
        out.reserve_exact(index.len() + size_of_val(&index_offset));
        out.put_slice(&index);
        out.put_u64_le(index_offset);
        let id = id_of(&crcs, &index);
        (records > 0).then(|| EncodedSegment { id, bytes: out.into(), last, records })
    }
}

/// Iterates over the index without touching any value. Stops early if the index is malformed.
struct SegmentReader<'a> {
    values: &'a [u8],
    index: &'a [u8],
    revision: i64,
}

impl<'a> SegmentReader<'a> {
    fn new(segment: &'a [u8]) -> Option<Self> {
        let (content, index_offset) = segment.split_last_chunk()?;
        let index_offset = usize::try_from(u64::from_le_bytes(*index_offset)).ok()?;
        let (values, index) = content.split_at_checked(index_offset)?;
        Some(Self { values: values.strip_prefix(MAGIC)?, index, revision: 0 })
    }

    fn varint<T: TryFrom<u64>>(&mut self) -> Option<T> {
        decode_varint(&mut self.index).ok()?.try_into().ok()
    }
}

impl<'a> Iterator for SegmentReader<'a> {
    type Item = SegmentRecord<'a>;

    fn next(&mut self) -> Option<SegmentRecord<'a>> {
        if self.index.is_empty() {
            return None;
        }
        self.revision = self.revision.checked_add(self.varint()?)?;
        let id = RecordId { revision: self.revision, sub: self.varint()? };
        let key_len = self.varint()?;
        let key = self.index.split_off(..key_len)?;
        let version = self.varint()?;
        let mut item =
            SegmentRecord { id, key, version, create_revision: 0, lease: 0, stored: b"" };
        if version > 0 {
            item.create_revision = id.revision.checked_sub(self.varint()?)?;
            item.lease = self.varint::<u64>()?.cast_signed();
            let stored_len = self.varint::<usize>()?.checked_add(CRC_LEN)?;
            item.stored = self.values.split_off(..stored_len)?;
        }
        Some(item)
    }
}
