//! A batch of applied entries, as a member sends it and as a backup directory stores it.
//!
//! Format version 1, little-endian: magic (8), version (4); cluster ID, hash of the nonce; index,
//! term and revision before the first entry; the same after the last; Unix time in nanoseconds,
//! flags, length of the entries (8 each); CRC of the entries, CRC of the header (4 each). Then the
//! entries, each as a protobuf message after its length.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use bytes::{BufMut as _, Bytes};
use prost::Message as _;
use sha2::{Digest as _, Sha256};

use crate::base::applied::{AppliedEntry, Position};
use crate::base::id::ClusterId;
use crate::state::cluster::Cluster;
use crate::storage::wal::cursor::Cursor;
use crate::tools::backup::BackupError;

const MAGIC: [u8; 8] = *b"QUORCHG\n";
const VERSION: u32 = 1;
const HEADER_LEN: usize = 8 + 4 + 11 * 8 + 2 * 4;

/// Identifies a cluster. One that is formed again with the same flags differs only in its nonce.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Lineage {
    pub(super) cluster: ClusterId,
    /// 0 if it is unknown, or the cluster has none yet.
    pub(super) nonce: u64,
}

impl Lineage {
    pub(super) fn of(id: ClusterId, cluster: &Cluster) -> Self {
        let hash = cluster.nonce.map(|nonce| Sha256::digest(nonce.to_string()));
        Self { cluster: id, nonce: hash.and_then(|hash| Cursor::new(&hash).u64()).unwrap_or(0) }
    }

    /// Describes this cluster, unless it may be the `expected` one.
    pub(super) fn mismatch(self, expected: Self) -> Option<String> {
        if self.cluster != expected.cluster {
            return Some(format!("cluster {}, and not {}", self.cluster, expected.cluster));
        }
        (self.nonce != expected.nonce && self.nonce != 0 && expected.nonce != 0)
            .then(|| format!("another cluster with the same ID, {}", self.cluster))
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct BatchHeader {
    pub(super) lineage: Lineage,
    pub(super) after: Position,
    pub(super) last: Position,
    /// The member had applied no later entry before this time, in Unix nanoseconds.
    pub(super) until: i64,
    /// Whether a quorum has confirmed that the member is up to date.
    pub(super) is_confirmed: bool,
    /// Whether the member had more entries than fit.
    pub(super) has_more: bool,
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
        Ok((Self { lineage, after, last, until, is_confirmed, has_more }, crc))
    }

    /// Whether the batch has no entries. As a file, it marks the start after a gap.
    pub(super) const fn is_empty(&self) -> bool {
        self.after.index == self.last.index
    }

    pub(super) fn file_name(&self) -> String {
        format!("{:012}-{:012}.changes", self.after.index, self.last.index)
    }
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
        let BatchHeader { lineage, after, last, until, is_confirmed, has_more } = self.header;
        let mut out = Vec::with_capacity(self.encoded_len());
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
        out.put_u64_le(u64::from(is_confirmed) | u64::from(has_more) << 1);
        out.put_u64_le((self.encoded_len() - HEADER_LEN) as u64);
        let mut crc = crc32fast::Hasher::new();
        self.chunks.iter().for_each(|chunk| crc.update(chunk));
        out.put_u32_le(crc.finalize());
        out.put_u32_le(crc32fast::hash(&out));
        self.chunks.iter().for_each(|chunk| out.put_slice(chunk));
        out.into()
    }

    /// The size of the encoded batch.
    pub fn encoded_len(&self) -> usize {
        HEADER_LEN + self.chunks.iter().map(Bytes::len).sum::<usize>()
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = AppliedEntry> {
        let chunks = self.chunks.iter().cloned();
        chunks.flat_map(|mut rest| core::iter::from_fn(move || take_entry(&mut rest)))
    }

    /// The file name for a base with all entries up to `index`, if this batch knows its revision.
    pub fn base_name(&self, index: u64) -> Option<String> {
        let positions = self.entries().map(|entry| entry.position());
        let position =
            [self.header.after].into_iter().chain(positions).find(|it| it.index == index);
        Some(format!("{index:012}-revision-{}.backup", position?.revision))
    }
}

pub(super) fn take_entry(encoded: &mut Bytes) -> Option<AppliedEntry> {
    AppliedEntry::decode_length_delimited(encoded).ok()
}
