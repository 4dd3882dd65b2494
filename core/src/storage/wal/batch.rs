//! The encoding of WAL batches and their records, format version 1.
//!
//! A batch begins at a multiple of eight bytes: salt of the segment (8), length of the records (4),
//! number of records (4), durable offset (8), previous CRC (4), CRC (4); then the records, and
//! zeros up to the next multiple of eight. A record is its length (4), the CRC of its content (4),
//! its kind (1), term step (3), and the content. The CRC of the batch covers its offset, its own
//! header, and the headers of its records with their CRCs. So every byte is covered once.
//!
//! The term step of the first entry of a term is the distance to the term before. It links the entry to
//! its predecessor even if that is lost. In other records, and in releases before 0.4.0, it is zero.
//!
//! The durable offset is the offset up to which the segment was known to be durable at the time.
//!
//! The previous CRC is that of the preceding batch, or of the segment header. It detects stale
//! batches from a truncated tail, which can reappear if the disk did not clear them as it reported.
//!
//! The salt is random and secret, so a client cannot write a value that looks like a batch.

use alloc::vec::Vec;
use core::ops::Range;

use bytes::{BufMut as _, Bytes};
use serde::{Deserialize, Serialize};

use super::cursor::Cursor;
use super::{SnapshotMark, WalBatch, header};
use crate::base::id::LogId;
use crate::raft::{Entry, EntryKind, HardState};

/// The overhead of an entry in bytes, including room for the batch header and a hard state.
pub const ENTRY_OVERHEAD: u64 = 128;

const ALIGNMENT: usize = 8;
pub(super) const HEADER_LEN: usize = 32;
const RECORD_HEADER_LEN: usize = 12;
/// The smallest unit that a disk writes atomically.
const SECTOR_LEN: usize = 512;

/// The position of the durable offset in a batch's header: after the salt, the length and the count.
const DURABLE_OFFSET_AT: usize = 16;
const ENTRY_KIND: u8 = 1;
const HARD_STATE_KIND: u8 = 2;
const SAVED_KIND: u8 = 3;
const INSTALLED_KIND: u8 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WalRecord<'a> {
    Entry(StoredEntry<'a>),
    HardState(HardState),
    Mark(SnapshotMark),
}

/// An entry in the content of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StoredEntry<'a> {
    pub(crate) id: LogId,
    pub(super) kind: EntryKind,
    pub(super) data: &'a [u8],
}

impl StoredEntry<'_> {
    /// Copies the entry, so that it does not keep the whole file in memory.
    pub(crate) fn to_entry(self) -> Entry {
        self.with_data(Bytes::copy_from_slice(self.data))
    }

    pub(super) const fn with_data(self, data: Bytes) -> Entry {
        Entry { term: self.id.term, index: self.id.index, kind: self.kind, data }
    }
}

/// A batch whose offset is not known yet.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct UnsealedBatch(Vec<u8>);

impl UnsealedBatch {
    /// Encodes the records of `batch`. Panics if they exceed 4 GiB.
    ///
    /// The entries get term steps if the term before the first one is known.
    pub(super) fn new(batch: &WalBatch<'_>, mut previous_term: Option<u64>) -> Self {
        let data: usize = batch.entries.iter().map(|entry| entry.data.len() + 32).sum();
        let mut out = Vec::with_capacity(data + 128);
        out.resize(HEADER_LEN, 0);
        if let Some(snapshot_mark) = batch.mark {
            let (kind, id) = match snapshot_mark {
                SnapshotMark::Saved(id) => (SAVED_KIND, id),
                SnapshotMark::Installed(id) => (INSTALLED_KIND, id),
            };
            put_record(&mut out, kind, |out| put_u64s(out, &[id.term, id.index]));
        }
        for entry in batch.entries {
            let start = out.len();
            put_record(&mut out, ENTRY_KIND, |out| {
                put_u64s(out, &[entry.term, entry.index]);
                out.put_u8(match entry.kind {
                    EntryKind::Normal => 0,
                    EntryKind::ConfChange => 1,
                });
                out.put_slice(&entry.data);
            });
            let step = previous_term
                .and_then(|term| entry.term.checked_sub(term))
                .filter(|step| *step < 1 << 24);
            out[start + 9..start + 12].copy_from_slice(&step.unwrap_or(0).to_le_bytes()[..3]);
            previous_term = previous_term.and(Some(entry.term));
        }
        if let Some(HardState { term, vote, commit }) = batch.hard_state {
            let vote = vote.map_or(0, |vote| vote.0);
            put_record(&mut out, HARD_STATE_KIND, |out| put_u64s(out, &[term, vote, commit]));
        }
        let body = u32::try_from(out.len() - HEADER_LEN).expect("a batch is shorter than 4 GiB");
        let count = split_records(&out[HEADER_LEN..]).count() as u32;
        out[8..12].copy_from_slice(&body.to_le_bytes());
        out[12..16].copy_from_slice(&count.to_le_bytes());
        out.resize(out.len().next_multiple_of(ALIGNMENT), 0);
        Self(out)
    }

    /// Replaces the records by zeros, except their lengths.
    pub(super) fn zero_records(&mut self) {
        let mut rest = &mut self.0[HEADER_LEN..];
        while let Some((len, after)) = rest.split_first_chunk_mut::<4>() {
            let len = RECORD_HEADER_LEN - len.len() + u32::from_le_bytes(*len) as usize;
            let Some((record, next)) = after.split_at_mut_checked(len) else { return };
            record.fill(0);
            rest = next;
        }
    }

    /// Returns the size of the batch in a segment.
    pub(super) fn len(&self) -> u64 {
        self.0.len() as u64
    }

    /// Completes the batch for the offset `at` of the segment with this `salt`. The segment is
    /// known to be durable up to `durable_offset`. `prev_crc` is the CRC of the previous batch or
    /// the header.
    pub(super) fn seal(
        mut self,
        salt: u64,
        at: u64,
        durable_offset: u64,
        prev_crc: u32,
    ) -> SealedBatch {
        assert!(
            header::LEN <= durable_offset && durable_offset <= at,
            "a batch begins after the durable part"
        );
        assert!(at.is_multiple_of(ALIGNMENT as u64), "a batch begins at an aligned offset");
        self.0[..8].copy_from_slice(&salt.to_le_bytes());
        self.0[16..24].copy_from_slice(&durable_offset.to_le_bytes());
        self.0[24..28].copy_from_slice(&prev_crc.to_le_bytes());
        let crc = RawBatch::of(&self.0).expect("an encoded batch is well-formed").crc(at);
        self.0[28..32].copy_from_slice(&crc.to_le_bytes());
        SealedBatch { bytes: self.0.into(), crc }
    }
}

/// A batch that is ready to be written.
#[derive(Debug)]
pub(super) struct SealedBatch {
    pub(super) bytes: Bytes,
    /// The CRC that the next batch stores as its previous CRC.
    pub(super) crc: u32,
}

fn put_u64s(out: &mut Vec<u8>, numbers: &[u64]) {
    for number in numbers {
        out.put_u64_le(*number);
    }
}

fn put_record(out: &mut Vec<u8>, kind: u8, content: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    out.resize(start + RECORD_HEADER_LEN, 0);
    content(out);
    let content = &out[start + RECORD_HEADER_LEN..];
    let len = u32::try_from(content.len()).expect("a record is shorter than 4 GiB");
    let crc = crc32fast::hash(content);
    out[start..start + 4].copy_from_slice(&len.to_le_bytes());
    out[start + 4..start + 8].copy_from_slice(&crc.to_le_bytes());
    out[start + 8] = kind;
}

/// A batch whose length fields are consistent, but whose CRCs are not checked yet.
struct RawBatch<'a> {
    header: &'a [u8; HEADER_LEN],
    body: &'a [u8],
    durable_offset: u64,
    len: usize,
}

/// Yields the header and content of each record, and stops at a truncated one.
fn split_records(body: &[u8]) -> impl Iterator<Item = (&[u8; RECORD_HEADER_LEN], &[u8])> {
    let mut cursor = Cursor::new(body);
    core::iter::from_fn(move || {
        let header = cursor.rest().first_chunk::<RECORD_HEADER_LEN>()?;
        let len = Cursor::new(header).u32().and_then(|len| usize::try_from(len).ok())?;
        cursor.take(RECORD_HEADER_LEN)?;
        Some((header, cursor.take(len)?))
    })
}

impl<'a> RawBatch<'a> {
    fn of(bytes: &'a [u8]) -> Option<Self> {
        let header = bytes.first_chunk::<HEADER_LEN>()?;
        let mut fields = Cursor::new(&header[8..]);
        let body_len = usize::try_from(fields.u32()?).ok()?;
        let count = fields.u32()?;
        let durable_offset = fields.u64()?;
        let len = HEADER_LEN.checked_add(body_len)?.checked_next_multiple_of(ALIGNMENT)?;
        let (body, padding) = bytes.get(HEADER_LEN..len)?.split_at_checked(body_len)?;
        let [mut records, mut used] = [0_usize; 2];
        for (header, content) in split_records(body) {
            records += 1;
            used += header.len() + content.len();
        }
        let fits = u32::try_from(records) == Ok(count) && used == body_len;
        let padded = padding.iter().all(|byte| *byte == 0);
        (fits && padded).then_some(Self { header, body, durable_offset, len })
    }

    fn crc(&self, at: u64) -> u32 {
        let mut hasher = crc32fast::Hasher::new();
        hasher.update(&at.to_le_bytes());
        hasher.update(&self.header[..HEADER_LEN - 4]);
        for (header, _) in split_records(self.body) {
            hasher.update(header);
        }
        hasher.finalize()
    }
}

/// A batch in a segment file, with correct CRCs.
#[derive(Clone, Copy, Debug)]
pub(super) struct VerifiedBatch<'a> {
    body: &'a [u8],
    /// The offset up to which the segment was durable when the batch was written.
    pub(super) durable_offset: u64,
    /// The CRC of the previous batch or the segment header.
    pub(super) prev_crc: u32,
    pub(super) crc: u32,
    /// The offset for the next batch.
    pub(super) end: u64,
}

impl<'a> VerifiedBatch<'a> {
    /// Returns the batch at the offset `at` of a segment file, if there is a valid one.
    pub(super) fn at(file: &'a [u8], at: u64, salt: u64) -> Option<Self> {
        Self::framed(file, at, salt).filter(Self::is_whole)
    }

    /// Like [`at`](Self::at), but verifies only the headers. The content of records may be damaged.
    pub(super) fn framed(file: &'a [u8], at: u64, salt: u64) -> Option<Self> {
        let bytes = file.get(usize::try_from(at).ok()?..)?;
        if Cursor::new(bytes).u64() != Some(salt) {
            return None;
        }
        // A search for an unknown salt tries every offset, so the cheap test comes first.
        Cursor::new(bytes.get(16..)?)
            .u64()
            .filter(|durable| (header::LEN..=at).contains(durable))?;
        let raw = RawBatch::of(bytes)?;
        let mut cursor = Cursor::new(&raw.header[HEADER_LEN - 8..]);
        let [prev_crc, crc] = [cursor.u32()?, cursor.u32()?];
        let intact = raw.crc(at) == crc;
        let end = at.checked_add(raw.len as u64)?;
        intact.then_some(Self {
            body: raw.body,
            durable_offset: raw.durable_offset,
            prev_crc,
            crc,
            end,
        })
    }

    pub(super) fn is_whole(&self) -> bool {
        self.intact_records().all(|is_intact| is_intact)
    }

    /// Yields for each record whether its content is intact.
    pub(super) fn intact_records(&self) -> impl Iterator<Item = bool> + use<'a> {
        split_records(self.body).map(|(header, content)| {
            plant!(AcceptTornRecord, return true);
            is_intact(header, content)
        })
    }

    /// Yields the term step of each record.
    pub(super) fn term_steps(&self) -> impl Iterator<Item = u64> + use<'a> {
        split_records(self.body)
            .map(|(&[.., low, middle, high], _)| u32::from_le_bytes([low, middle, high, 0]).into())
    }

    /// Decodes the records. Yields `None` for a record that this release cannot read.
    pub(super) fn records(&self) -> impl Iterator<Item = Option<WalRecord<'a>>> + use<'a> {
        split_records(self.body).map(|(header, content)| decode(header[8], Cursor::new(content)))
    }
}

fn is_intact(header: &[u8; RECORD_HEADER_LEN], content: &[u8]) -> bool {
    // Zeros would pass for an empty record.
    *header != [0; RECORD_HEADER_LEN]
        && Cursor::new(&header[4..]).u32() == Some(crc32fast::hash(content))
}

/// Whether a crash explains that the batches of a segment end at the offset `at`.
///
/// Batches are written over zeros, and a disk writes each sector completely or not at all. So an
/// interrupted write leaves a sector that is still zero, which is etcd's rule too. That sector must be
/// where the batch first goes wrong, or zeros in one value would excuse damage to any other.
pub(super) fn is_torn(file: &[u8], at: u64, salt: u64) -> bool {
    let at = usize::try_from(at).unwrap_or(usize::MAX);
    let bytes = file.get(at..).unwrap_or_default();
    // A written header has a salt and a durable offset, so a stray bit in the free space is no batch.
    let is_zero =
        |part: Range<usize>| bytes.get(part).is_none_or(|it| it.iter().all(|byte| *byte == 0));
    let is_absent = is_zero(0..8) || is_zero(8..HEADER_LEN);
    plant!(TakeDamageForCrash, return true);
    // An intact batch that does not follow its predecessor is left over from an earlier torn end.
    if is_absent || VerifiedBatch::at(file, at as u64, salt).is_some() {
        return true;
    }
    let is_unwritten = |part: Range<usize>| {
        let mut sectors = (at + part.start) / SECTOR_LEN..(at + part.end).div_ceil(SECTOR_LEN);
        part.end > bytes.len()
            || sectors.any(|sector| {
                let range =
                    (sector * SECTOR_LEN).max(at)..((sector + 1) * SECTOR_LEN).min(file.len());
                file[range].iter().all(|byte| *byte == 0)
            })
    };
    if is_unwritten(0..HEADER_LEN) {
        return true;
    }
    // The header was written, and no batch claims that bytes after its own beginning are durable. If
    // this one does, its lengths are garbage too, and would reach into the zeros after the log.
    let durable = bytes.get(DURABLE_OFFSET_AT..).and_then(|rest| Cursor::new(rest).u64());
    durable.is_some_and(|durable| durable <= at as u64)
        && first_bad_record(bytes, salt).is_some_and(is_unwritten)
}

/// The length of an unverified batch by its header. Without a header, it is the length of one.
pub(super) fn claimed_len(batch: &[u8], salt: u64) -> usize {
    let mut header = Cursor::new(batch);
    let body = header.u64().filter(|found| *found == salt).and_then(|_| header.u32());
    (HEADER_LEN + body.unwrap_or(0) as usize).next_multiple_of(ALIGNMENT)
}

/// Returns the extent of the first record of a batch that is not intact. `None` if only the header of
/// the batch can be wrong.
fn first_bad_record(batch: &[u8], salt: u64) -> Option<Range<usize>> {
    let mut header = Cursor::new(batch);
    header.u64().filter(|found| *found == salt)?;
    let (end, count) = (HEADER_LEN + header.u32()? as usize, header.u32()?);
    let mut at = HEADER_LEN;
    let records = split_records(batch.get(at..end.min(batch.len()))?).take(count as usize);
    let mut missing = count;
    for (header, content) in records.take_while(|(header, content)| is_intact(header, content)) {
        at += header.len() + content.len();
        missing -= 1;
    }
    let content = at + RECORD_HEADER_LEN;
    let len = Cursor::new(&batch[at..]).u32().unwrap_or(0) as usize;
    // A length that leaves the batch is wrong itself, and would reach into the zeros after the log.
    (missing > 0 && at < end)
        .then_some(at..if content + len <= end { content + len } else { content })
}

fn decode(kind: u8, mut cursor: Cursor<'_>) -> Option<WalRecord<'_>> {
    if kind == ENTRY_KIND {
        let id = cursor.log_id()?;
        let kind = match cursor.array()? {
            [0] => EntryKind::Normal,
            [1] => EntryKind::ConfChange,
            _ => return None,
        };
        return Some(WalRecord::Entry(StoredEntry { id, kind, data: cursor.rest() }));
    }
    let record = match kind {
        HARD_STATE_KIND => WalRecord::HardState(cursor.hard_state()?),
        SAVED_KIND => WalRecord::Mark(SnapshotMark::Saved(cursor.log_id()?)),
        INSTALLED_KIND => WalRecord::Mark(SnapshotMark::Installed(cursor.log_id()?)),
        _ => return None,
    };
    cursor.rest().is_empty().then_some(record)
}
