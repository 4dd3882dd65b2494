//! A batch of applied entries, as a member sends it and as a backup directory stores it.
//!
//! Format version 1, little-endian: magic (8), version (4); cluster ID, hash of the nonce; index,
//! term and revision before the first entry; the same after the last; Unix time in nanoseconds,
//! flags, length of the entries (8 each); CRC of the entries, CRC of the header (4 each). Then the
//! entries, each as a protobuf message after its length.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::{BufMut as _, Bytes};
use prost::Message as _;

use crate::base::applied::{AppliedEntry, Position};
use crate::base::id::ClusterId;
use crate::storage::wal::cursor::Cursor;
use crate::tools::backup::BackupError;
use crate::tools::backup::lineage::Lineage;

const MAGIC: [u8; 8] = *b"QUORCHG\n";
const VERSION: u32 = 1;
const HEADER_LEN: usize = 8 + 4 + 11 * 8 + 2 * 4;

/// An entry is *late* if it was applied more than this after the backup was last known to be current,
/// in nanoseconds. It is twice the time between two requests.
pub(super) const MAX_TIME_ERROR: i64 = 2_000_000_000;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct BatchHeader {
    pub(super) lineage: Lineage,
    pub(super) after: Position,
    pub(super) last: Position,
    /// The cluster had acknowledged no later entry before this time, in Unix nanoseconds. In a
    /// response that is not [current](Self::is_current), it holds only for that member.
    pub(super) until: i64,
    /// Whether a quorum has confirmed that the member is up to date.
    pub(super) is_confirmed: bool,
    /// Whether the member had more entries than fit.
    pub(super) has_more: bool,
    /// Whether the member has another entry than the one that the request has named.
    pub(super) has_diverged: bool,
}

impl BatchHeader {
    /// Decodes the `start` of a file of `len` bytes. Also returns the CRC of the entries.
    pub(super) fn decode(start: &[u8], len: u64) -> Result<(Self, u32), BackupError> {
        let mut cursor = Cursor::new(start);
        if cursor.array().is_some_and(|magic| magic != MAGIC) {
            return Err(BackupError::Foreign);
        }
        let missing = (HEADER_LEN as u64).saturating_sub(len);
        let header = start.get(..HEADER_LEN).ok_or(BackupError::Short { at: len, missing })?;
        if let Some(version) = cursor.u32().filter(|version| *version != VERSION) {
            return Err(BackupError::Version(version));
        }
        let mut number = || cursor.u64().unwrap_or_default();
        let lineage = Lineage { cluster: ClusterId(number()), nonce: number() };
        let [after, last] = [(); 2].map(|()| Position {
            index: number(),
            term: number(),
            revision: number().cast_signed(),
        });
        let (until, flags) = (number().cast_signed(), number());
        let end = number().saturating_add(HEADER_LEN as u64);
        let crc = cursor.u32().unwrap_or_default();
        if cursor.u32() != Some(crc32fast::hash(&header[..HEADER_LEN - 4])) {
            return Err(BackupError::Checksum { at: 0, len: HEADER_LEN as u64 });
        }
        if len < end {
            return Err(BackupError::Short { at: len, missing: end - len });
        }
        if len > end {
            return Err(BackupError::Long { at: end });
        }
        let (is_confirmed, has_more) = (flags & 1 != 0, flags & 2 != 0);
        let has_diverged = flags & 4 != 0;
        Ok((Self { lineage, after, last, until, is_confirmed, has_more, has_diverged }, crc))
    }

    /// Whether the batch ends with the last entry that the cluster had acknowledged.
    pub(super) const fn is_current(&self) -> bool {
        self.is_confirmed && !self.has_more
    }

    /// Whether the batch has no entries. As a file, it marks the start after a gap.
    pub(super) const fn is_empty(&self) -> bool {
        self.after.index == self.last.index
    }

    pub(super) fn file_name(&self) -> String {
        changes_name(self.after.index, self.last.index)
    }
}

/// The name of the file with the entries after `after`, up to `last`.
pub(super) fn changes_name(after: u64, last: u64) -> String {
    format!("{after:012}-{last:012}.changes")
}

/// Returns the two indexes. Accepts only what [`changes_name`] writes.
pub(super) fn parse_changes_name(name: &str) -> Option<(u64, u64)> {
    let (after, last) = name.strip_suffix(".changes")?.split_once('-')?;
    let (after, last) = (after.parse().ok()?, last.parse().ok()?);
    (after <= last && changes_name(after, last) == name).then_some((after, last))
}

/// Consecutive entries that a cluster has applied.
#[derive(Clone, Debug)]
pub struct ChangeBatch {
    pub(super) header: BatchHeader,
    /// Each has whole entries.
    pub(super) chunks: Vec<Bytes>,
}

impl ChangeBatch {
    /// Decodes a response or a file.
    ///
    /// # Errors
    /// It is damaged, or is something else.
    pub fn decode(file: &Bytes) -> Result<Self, BackupError> {
        let (header, crc) = BatchHeader::decode(file, file.len() as u64)?;
        let body = file.slice(HEADER_LEN..);
        if crc32fast::hash(&body) != crc {
            return Err(BackupError::Checksum { at: HEADER_LEN as u64, len: body.len() as u64 });
        }
        Ok(Self { header, chunks: [body].into() })
    }

    /// Encodes the batch.
    pub fn encode(&self) -> Bytes {
        let mut crc = crc32fast::Hasher::new();
        self.chunks.iter().for_each(|chunk| crc.update(chunk));
        let mut out = self.encode_header(crc.finalize(), self.encoded_len());
        self.chunks.iter().for_each(|chunk| out.put_slice(chunk));
        out.into()
    }

    fn encode_header(&self, entries_crc: u32, capacity: usize) -> Vec<u8> {
        let BatchHeader { lineage, after, last, until, is_confirmed, has_more, has_diverged } =
            self.header;
        let mut out = Vec::with_capacity(capacity);
        out.put_slice(&MAGIC);
        out.put_u32_le(VERSION);
        out.put_u64_le(lineage.cluster.0);
        out.put_u64_le(lineage.nonce);
        for position in [after, last] {
            out.put_u64_le(position.index);
            out.put_u64_le(position.term);
            out.put_i64_le(position.revision);
        }
        out.put_i64_le(until);
        out.put_u64_le(
            u64::from(is_confirmed) | u64::from(has_more) << 1 | u64::from(has_diverged) << 2,
        );
        out.put_u64_le((self.encoded_len() - HEADER_LEN) as u64);
        out.put_u32_le(entries_crc);
        out.put_u32_le(crc32fast::hash(&out));
        out
    }

    /// The size of the encoded batch.
    pub fn encoded_len(&self) -> usize {
        HEADER_LEN + self.chunks.iter().map(Bytes::len).sum::<usize>()
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = AppliedEntry> {
        let chunks = self.chunks.iter().cloned();
        chunks.flat_map(|mut rest| core::iter::from_fn(move || take_entry(&mut rest)))
    }

    /// Limits the times to what is proven, given that the cluster had none of these entries at
    /// `current`. A member that catches up applies old entries now, and cannot know their age.
    ///
    /// `latest` returns the latest time at which an entry with a given time may have been applied.
    pub(super) fn bound_times(&mut self, current: i64, latest: impl Fn(i64) -> i64) {
        if !self.header.is_current() {
            self.header.until = current;
        }
        let is_late = |time: i64| time.saturating_sub(current) > MAX_TIME_ERROR;
        if self.entries().any(|entry| is_late(entry.time) || latest(entry.time) != entry.time) {
            let mut encoded = Vec::with_capacity(self.encoded_len());
            for mut entry in self.entries() {
                entry.time = latest(entry.time);
                entry.earliest = is_late(entry.time).then_some(current);
                // A vector has room for any message.
                let _ = entry.encode_length_delimited(&mut encoded);
            }
            self.chunks = [encoded.into()].into();
        }
    }

    /// The fingerprint of the last entry that has one.
    pub fn fingerprint(&self) -> Option<Fingerprint> {
        Fingerprint::of(&self.entries().filter(|entry| !entry.data.is_empty()).last()?)
    }

    /// The encoded header, without the checksum of the entries, which would confirm a guess of them.
    pub(super) fn public_header(&self) -> Vec<u8> {
        self.encode_header(0, HEADER_LEN)
    }
}

/// Identifies the history up to an entry. A member that runs on an older copy of its files can reach
/// the same index, term and revision again, but each entry with data has a unique request ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fingerprint {
    pub(super) index: u64,
    pub(super) hash: u64,
}

impl Fingerprint {
    pub(super) fn of(entry: &AppliedEntry) -> Option<Self> {
        let hash = crc32fast::hash(&entry.data).into();
        (!entry.data.is_empty()).then_some(Self { index: entry.index, hash })
    }
}

pub(super) fn take_entry(encoded: &mut Bytes) -> Option<AppliedEntry> {
    AppliedEntry::decode_length_delimited(encoded).ok()
}
