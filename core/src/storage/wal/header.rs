//! The header of a WAL segment, format version 1.
//!
//! 256 bytes, numbers little-endian: magic (8), version (4), zero (4), member, cluster, sequence,
//! salt, term and index of the entry before the first one, term, vote (0: none) and commit, salt
//! and end of the previous segment (0: there is none), number of snapshot marks, three marks of
//! term and index each, zeros, and the CRC of all that (4).
//!
//! A header is written only after the previous segment is fully durable, and a segment gets its
//! final name only after its header is durable. So no crash can leave an unreadable header.

use alloc::vec::Vec;

use bytes::{BufMut as _, Bytes};
use serde::{Deserialize, Serialize};

use super::MAX_MARKS;
use super::cursor::Cursor;
use super::log_state::LogState;
use crate::base::id::LogOwner;

/// The length of a header, and so the offset of the first batch.
pub(super) const LEN: u64 = 256;
const LEN_USIZE: usize = 256;
pub(crate) const MAGIC: [u8; 8] = *b"QUORWAL\n";
const VERSION: u32 = 1;
pub(super) const SALT_OFFSET: u64 = 40;

/// Whether a segment has a later format version, and a CRC that rules out damage to that field.
pub(crate) fn has_later_format(file: &[u8]) -> bool {
    matches!(SegmentHeader::decode(file), Err(HeaderError::Version(_)))
        && file.len() >= LEN_USIZE
        && crc32fast::hash(&file[..LEN_USIZE - 4]) == crc(file)
}

/// Whether the header of a segment is intact, except for its version field.
pub(super) fn has_damaged_version(file: &[u8]) -> bool {
    let Some(mut header) = file.first_chunk::<LEN_USIZE>().copied() else { return false };
    header[MAGIC.len()..][..4].copy_from_slice(&VERSION.to_le_bytes());
    SegmentHeader::decode(&header).is_ok()
}

/// Returns the CRC of a segment's header, which the first batch stores as its previous CRC.
pub(super) fn crc(file: &[u8]) -> u32 {
    let crc = file.get(LEN_USIZE - 4..).and_then(|bytes| Cursor::new(bytes).u32());
    crc.expect("a segment has a header")
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SegmentHeader {
    pub(super) owner: LogOwner,
    /// The number of the segment, from 0.
    pub(super) sequence: u64,
    /// A secret number that identifies the batches of this segment.
    pub(super) salt: u64,
    /// The state that the segment starts from.
    pub(super) state: LogState,
    pub(super) previous: Option<PrevSegment>,
}

/// The link from a segment to its predecessor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PrevSegment {
    pub(super) salt: u64,
    /// The offset after its last batch.
    pub(super) end: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HeaderError {
    /// The file is shorter than a header.
    Short,
    /// The file does not begin with the magic of a segment.
    Magic,
    /// The file was written by a later release.
    Version(u32),
    /// The CRC is wrong, or the fields are inconsistent.
    Damaged,
}

/// The member whose segment begins with these bytes.
pub(crate) fn segment_owner(start: &[u8]) -> Option<LogOwner> {
    SegmentHeader::decode(start).ok().map(|header| header.owner)
}

impl SegmentHeader {
    /// Returns the index of the first entry, which is also part of the file name.
    pub(super) const fn first_index(&self) -> u64 {
        self.state.last.index.saturating_add(1)
    }

    pub(super) fn encode(&self) -> Bytes {
        assert!(self.state.marks.len() <= MAX_MARKS, "too many snapshot marks for a header");
        let previous = self.previous.unwrap_or(PrevSegment { salt: 0, end: 0 });
        let hard_state = self.state.hard_state;
        let mut out = Vec::with_capacity(LEN_USIZE);
        out.put_slice(&MAGIC);
        out.put_u32_le(VERSION);
        out.put_u32_le(0);
        for number in [
            self.owner.member.0,
            self.owner.cluster.0,
            self.sequence,
            self.salt,
            self.state.last.term,
            self.state.last.index,
            hard_state.term,
            hard_state.vote.map_or(0, |vote| vote.0),
            hard_state.commit,
            previous.salt,
            previous.end,
            self.state.marks.len() as u64,
        ] {
            out.put_u64_le(number);
        }
        for mark in &self.state.marks {
            out.put_u64_le(mark.term);
            out.put_u64_le(mark.index);
        }
        out.resize(LEN_USIZE - 4, 0);
        let crc = crc32fast::hash(&out);
        out.put_u32_le(crc);
        out.into()
    }

    pub(super) fn decode(file: &[u8]) -> Result<Self, HeaderError> {
        let mut cursor = Cursor::new(file);
        if cursor.array().ok_or(HeaderError::Short)? != MAGIC {
            return Err(HeaderError::Magic);
        }
        // Check the version first, because a later format may store its CRC elsewhere.
        match cursor.u32() {
            None => return Err(HeaderError::Short),
            Some(VERSION) => {}
            Some(0) => return Err(HeaderError::Damaged),
            Some(version) => return Err(HeaderError::Version(version)),
        }
        let header = file.first_chunk::<LEN_USIZE>().ok_or(HeaderError::Short)?;
        let (content, crc) = header.split_at(LEN_USIZE - 4);
        if crc32fast::hash(content).to_le_bytes() != crc {
            return Err(HeaderError::Damaged);
        }
        Self::decode_fields(Cursor::new(&content[16..])).ok_or(HeaderError::Damaged)
    }

    fn decode_fields(mut cursor: Cursor<'_>) -> Option<Self> {
        let owner = cursor.owner()?;
        let sequence = cursor.u64()?;
        let salt = cursor.u64()?;
        let last = cursor.log_id()?;
        let hard_state = cursor.hard_state()?;
        let previous = PrevSegment { salt: cursor.u64()?, end: cursor.u64()? };
        let count = usize::try_from(cursor.u64()?).ok().filter(|count| *count <= MAX_MARKS)?;
        let marks = (0..count).map(|_| cursor.log_id()).collect::<Option<_>>()?;
        let previous = Some(previous).filter(|previous| previous.end != 0);
        if previous.is_some() != (sequence > 0) {
            return None;
        }
        Some(Self { owner, sequence, salt, state: LogState { hard_state, last, marks }, previous })
    }
}
