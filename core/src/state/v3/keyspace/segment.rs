//! Segments: immutable files with records, in the order in which the records were made.
//!
//! ```text
//! segment = "QUORSEG\n" values index index_offset:8
//! values  = { value crc:4 }                               for each record that is no deletion
//! index   = { revision sub key_length key version put? }  for each record
//! put     = age lease value_length                        unless the version is 0
//! ```
//!
//! - Numbers with a size are little-endian. The others are varints as in protobuf.
//! - `revision` is the difference to the record before, and `age` that to the key's creation.
//! - The [ID](SegmentId) of a segment is its name and its checksum: the SipHash-1-3, with a key of zeros,
//!   of the CRCs and then of the index. Equal segments have the same name on every member.
//! - Each value has its own CRC-32, so it can be checked whenever it is read.
//!
//! The snapshot file that lists a segment has the format version.

mod restore;
#[cfg(test)]
mod tests;

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::hash::Hasher as _;
use core::num::NonZeroU64;

use bytes::{BufMut as _, Bytes};
use prost::encoding::{decode_varint, encode_varint};
use serde::{Deserialize, Serialize};
use siphasher::sip::SipHasher13;

pub(crate) use restore::{Outline, SegmentLoader};

use super::record::RecordId;
use super::rows::KeyRows;

/// Where the segments are, relative to the data directory.
pub(crate) const DIR: &str = "quorate/segments";

/// The first bytes of a segment.
pub(crate) const MAGIC: &[u8; 8] = b"QUORSEG\n";

/// Bytes of the checksum after a value.
pub(super) const CRC_LEN: usize = 4;

/// About how many bytes a record takes besides its key and value.
pub(super) const RECORD_OVERHEAD: usize = 12;

/// The name and checksum of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct SegmentId(pub(crate) NonZeroU64);

impl SegmentId {
    fn of(hasher: &SipHasher13) -> Self {
        Self(NonZeroU64::new(hasher.finish()).unwrap_or(NonZeroU64::MIN))
    }

    /// The name of the file.
    pub(crate) fn name(self) -> String {
        format!("{:016x}.seg", self.0)
    }

    /// The file, relative to the data directory.
    pub(crate) fn path(self) -> String {
        format!("{DIR}/{}", self.name())
    }

    /// Reads a [`name`](Self::name). `None` for every other text.
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let number = u64::from_str_radix(name.strip_suffix(".seg")?, 16).ok()?;
        Some(Self(NonZeroU64::new(number)?)).filter(|id| id.name() == name)
    }
}

/// A segment that was just encoded.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct EncodedSegment {
    pub(crate) id: SegmentId,
    #[serde(with = "crate::base::sparse")]
    pub(crate) bytes: Bytes,
    /// Its last record.
    pub(crate) last: RecordId,
    /// How many records it has.
    pub(crate) records: u64,
}

/// A record as a segment has it.
#[derive(Clone, Copy)]
struct SegmentRecord<'a> {
    id: RecordId,
    key: &'a [u8],
    /// 0 for a deletion.
    version: i64,
    create_revision: i64,
    lease: i64,
    /// The value and its CRC. Empty for a deletion.
    stored: &'a [u8],
}

impl<'a> SegmentRecord<'a> {
    fn value(&self) -> &'a [u8] {
        &self.stored[..self.stored.len().saturating_sub(CRC_LEN)]
    }
}

/// Whether a value matches the CRC that follows it.
pub(super) fn is_intact(stored: &[u8]) -> bool {
    stored
        .split_last_chunk()
        .is_some_and(|(value, crc)| crc32fast::hash(value).to_le_bytes() == *crc)
}

/// Encodes the next rows, until the segment has about `limit` bytes. `None` if no row is left.
pub(crate) fn encode(rows: &mut KeyRows, limit: usize) -> Option<EncodedSegment> {
    // The rows come first, so that the buffer has its final size from the start.
    let (mut records, mut bytes) = (Vec::new(), 0);
    while bytes < limit.max(1)
        && let Some(row) = rows.next()
    {
        bytes += row.record.key().len() + row.record.value_len() + RECORD_OVERHEAD;
        records.push(row.record);
    }
    let mut writer = SegmentEncoder::new(bytes + records.len() * RECORD_OVERHEAD);
    for record in &records {
        let item = SegmentRecord {
            id: record.id(),
            key: record.key(),
            version: record.version,
            create_revision: record.create_revision,
            lease: record.lease(),
            stored: b"",
        };
        writer.push(&item, &record.value());
    }
    writer.finish()
}

/// One segment with the records of consecutive `segments`, except those that are listed with each, in
/// order. The segments were [verified](verify). `None` if no record is left.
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
    let (index, mut hasher) = (items.index, SipHasher13::new());
    for item in items.by_ref().filter(|item| item.version > 0) {
        if !is_intact(item.stored) {
            return false;
        }
        hasher.write(&item.stored[item.value().len()..]);
    }
    hasher.write(index);
    items.values.is_empty() && SegmentId::of(&hasher) == id
}

/// The records of a verified segment, except the `dropped` ones, which are in order.
fn live_records(segment: &[u8], dropped: Vec<RecordId>) -> impl Iterator<Item = SegmentRecord<'_>> {
    let mut dropped = dropped.into_iter().peekable();
    let items = SegmentReader::new(segment).into_iter().flatten();
    items.filter(move |item| dropped.next_if_eq(&item.id).is_none())
}

struct SegmentEncoder {
    /// The magic and the values.
    out: Vec<u8>,
    index: Vec<u8>,
    hasher: SipHasher13,
    last: RecordId,
    records: u64,
}

impl SegmentEncoder {
    fn new(capacity: usize) -> Self {
        let mut out = Vec::with_capacity(capacity + 2 * MAGIC.len());
        out.put_slice(MAGIC);
        let hasher = SipHasher13::new();
        Self { out, index: Vec::new(), hasher, last: RecordId::default(), records: 0 }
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
            self.hasher.write(&crc);
        }
        self.last = item.id;
        self.records += 1;
    }

    fn finish(self) -> Option<EncodedSegment> {
        let Self { mut out, index, mut hasher, last, records } = self;
        let index_offset = out.len() as u64;
        hasher.write(&index);
        out.put_slice(&index);
        out.put_u64_le(index_offset);
        (records > 0).then(|| EncodedSegment {
            id: SegmentId::of(&hasher),
            bytes: out.into(),
            last,
            records,
        })
    }
}

/// Reads the index. It touches no value, and ends early where the index is malformed.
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
