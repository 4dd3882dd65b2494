//! Splits a segment of etcd's WAL into records, and detects a torn write at its end.
//!
//! An eight-byte little-endian length precedes each record. If its sign bit is set, three bits of
//! the highest byte give the length of the padding after the record (since etcd 3.0). The record is
//! a protobuf: type, checksum, data. A length of zero marks unused preallocated space.

use core::ops::Range;

use bytes::Bytes;
use prost::Message as _;

/// `walpb.Record`
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Record {
    #[prost(int64, required, tag = "1")]
    pub(super) kind: i64,
    #[prost(uint32, required, tag = "2")]
    pub(super) crc: u32,
    #[prost(bytes = "bytes", optional, tag = "3")]
    pub(super) data: Option<Bytes>,
}

const LENGTH_FIELD_LEN: usize = 8;

/// The unit that a disk writes atomically. After a power failure during a write, the last sectors
/// of the record are still zero.
const SECTOR_BYTES: usize = 512;

/// The result of reading the next frame of a segment.
pub(super) enum FrameResult {
    /// A record, its byte range, and the offset of the next frame.
    Record(Record, Range<usize>, usize),
    /// The end of the segment.
    End,
    /// A partly written record.
    Torn,
    /// Bytes that are not a record.
    Damaged,
}

/// Reads the record at the offset `at`.
pub(super) fn next_frame(file: &Bytes, at: usize) -> FrameResult {
    let rest = file.get(at..).unwrap_or_default();
    let Some(field) =
        rest.first_chunk::<LENGTH_FIELD_LEN>().map(|field| u64::from_le_bytes(*field))
    else {
        return if rest.iter().all(|byte| *byte == 0) {
            FrameResult::End
        } else {
            FrameResult::Torn
        };
    };
    if field == 0 {
        return FrameResult::End;
    }
    let (len, padding) = decode_frame_size(field);
    let start = at + LENGTH_FIELD_LEN;
    let end = usize::try_from(len).ok().and_then(|len| start.checked_add(len));
    let Some((end, bytes)) = end.and_then(|end| Some((end, file.get(start..end)?))) else {
        return FrameResult::Torn;
    };
    match Record::decode(file.slice_ref(bytes)) {
        Ok(record) => FrameResult::Record(record, start..end, end + padding),
        Err(_) if is_torn(file, start..end) => FrameResult::Torn,
        Err(_) => FrameResult::Damaged,
    }
}

/// Whether an invalid record may be one whose write was never finished.
pub(super) fn is_torn(file: &[u8], range: Range<usize>) -> bool {
    let bytes = file.get(range.clone()).unwrap_or_default();
    let to_boundary = (SECTOR_BYTES - range.start % SECTOR_BYTES).min(bytes.len());
    let (first, rest) = bytes.split_at(to_boundary);
    let zero = |sector: &[u8]| !sector.is_empty() && sector.iter().all(|byte| *byte == 0);
    zero(first) || rest.chunks(SECTOR_BYTES).any(zero)
}

/// The length of a record, and that of the padding after it.
fn decode_frame_size(field: u64) -> (u64, usize) {
    let len = field & !(0xff << 56);
    let padding = if field >> 63 == 1 { (field >> 56) as usize & 7 } else { 0 };
    (len, padding)
}
