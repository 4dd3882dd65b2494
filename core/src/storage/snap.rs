//! Snapshot files, which store the applied state so that the log before it can be removed.
//!
//! A file is written under a temporary name, synced, and then renamed. It takes effect only once
//! its [mark](super::wal::SnapshotMark) is durable in the log.
//!
//! The format, with little-endian numbers: magic (8), version (4), zero (4); member ID, cluster ID,
//! term and index of the last entry, number of voters, number of learners, length of the data
//! (8 each); the voters and learners (8 each); the data; and the CRC of all that (4).
//!
//! The version describes the data: 1 before the cluster enables v3, then 2, or 3 if the v3 records
//! are in [segments](super::checkpoint). So earlier releases can report why they cannot read a
//! file.

mod choose;
mod copy;
mod dir;
mod encoder;
mod saver;

#[cfg(test)]
mod tests;

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::{BufMut as _, Bytes};

use super::dump;
use super::wal::cursor::Cursor;
use super::wal::name;
use crate::base::id::{LogId, LogOwner, MemberId};
use crate::raft::{ConfState, Snapshot};

pub use choose::SnapshotChoice;
pub(crate) use choose::choose;
pub(crate) use copy::{SnapshotCopier, SnapshotDataInfo, data_of};
pub use dir::{SnapshotCandidate, SnapshotDir, candidates, oldest_needed};
pub use encoder::{SnapshotChunk, SnapshotEncoder};
pub use saver::{SaveEvent, SnapshotWriter};

/// The directory of the snapshot files, relative to the data directory.
pub const DIR: &str = "quorate/snap";

/// The file that holds the database of a snapshot from etcd until it is converted.
pub(crate) const SPOOL: &str = "quorate/snap/etcd-db.tmp";

pub(crate) const MAGIC: [u8; 8] = *b"QUORSNP\n";
const CRC_LEN: usize = 4;

/// Why a snapshot file cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnapError {
    /// The file does not begin with the magic of a snapshot.
    #[error("the file is not a snapshot")]
    Magic,
    /// The file was written by a later release. It may be intact.
    #[error("the snapshot has format version {0}, which this release cannot read")]
    Version(u32),
    /// The CRC is wrong, or the file is incomplete.
    #[error("the snapshot is damaged")]
    Damaged,
}

/// Encodes a snapshot file.
pub fn encode(owner: LogOwner, snapshot: &Snapshot) -> Bytes {
    let (header, crc) = frame(owner, snapshot);
    [&header[..], &snapshot.data, &crc].concat().into()
}

/// Decodes a snapshot file. The returned data is a slice of `file`, not a copy.
///
/// # Errors
/// The file is damaged, or has a later format.
pub fn decode(file: &Bytes) -> Result<(LogOwner, Snapshot), SnapError> {
    let mut cursor = Cursor::new(file);
    match cursor.array() {
        None => return Err(SnapError::Damaged),
        Some(MAGIC) => {}
        Some(_) => return Err(SnapError::Magic),
    }
    // Check the version first, because a later format may store its CRC elsewhere.
    match cursor.u32() {
        None | Some(0) => return Err(SnapError::Damaged),
        Some(version) if dump::VERSIONS.contains(&version) && is_intact(file, version) => {}
        Some(version) if dump::VERSIONS.contains(&version) => return Err(SnapError::Damaged),
        // If the rest is intact, only the version field is corrupt. An older snapshot may be
        // usable.
        Some(_) if dump::VERSIONS.into_iter().any(|version| is_intact(file, version)) => {
            return Err(SnapError::Damaged);
        }
        Some(version) => return Err(SnapError::Version(version)),
    }
    decode_unverified(file).ok_or(SnapError::Damaged)
}

/// Whether the CRC matches if the file's version field is replaced by `version`.
fn is_intact(file: &[u8], version: u32) -> bool {
    let versioned = MAGIC.len() + 4;
    let Some((content, crc)) = file.split_last_chunk::<CRC_LEN>() else { return false };
    let Some(rest) = content.get(versioned..) else { return false };
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&MAGIC);
    hasher.update(&version.to_le_bytes());
    hasher.update(rest);
    hasher.finalize().to_le_bytes() == *crc
}

/// Returns the header that precedes the data, and the CRC that follows it.
fn frame(owner: LogOwner, snapshot: &Snapshot) -> (Bytes, [u8; CRC_LEN]) {
    let Snapshot { last, conf, data } = snapshot;
    let header = encode_header(owner, *last, conf, dump::version(data), data.len() as u64);
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&header);
    hasher.update(data);
    (header.into(), hasher.finalize().to_le_bytes())
}

/// Encodes the header for `len` bytes of data.
fn encode_header(
    owner: LogOwner,
    last: LogId,
    conf: &ConfState,
    version: u32,
    len: u64,
) -> Vec<u8> {
    let ConfState { voters, learners } = conf;
    let mut header = Vec::with_capacity(72 + (voters.len() + learners.len()) * 8);
    header.put_slice(&MAGIC);
    header.put_u32_le(version);
    header.put_u32_le(0);
    let counts = [voters.len() as u64, learners.len() as u64, len];
    let ids = [owner.member.0, owner.cluster.0, last.term, last.index];
    for number in ids.into_iter().chain(counts) {
        header.put_u64_le(number);
    }
    for member in voters.iter().chain(learners) {
        header.put_u64_le(member.0);
    }
    header
}

/// Like [`decode`], but checks neither the version nor the CRC.
pub(crate) fn decode_unverified(file: &Bytes) -> Option<(LogOwner, Snapshot)> {
    let (content, _) = file.split_last_chunk::<CRC_LEN>()?;
    let mut cursor = Cursor::new(content.get(16..)?);
    let owner = cursor.owner()?;
    let last = cursor.log_id()?;
    let [voters, learners, data_len] = [cursor.u64()?, cursor.u64()?, cursor.u64()?];
    let voters = decode_members(&mut cursor, voters)?;
    let learners = decode_members(&mut cursor, learners)?;
    if cursor.rest().len() as u64 != data_len {
        return None;
    }
    let data = file.slice_ref(cursor.rest());
    Some((owner, Snapshot { last, conf: ConfState { voters, learners }, data }))
}

fn decode_members(cursor: &mut Cursor<'_>, count: u64) -> Option<Vec<MemberId>> {
    let bytes = cursor.take(usize::try_from(count).ok()?.checked_mul(8)?)?;
    let mut numbers = Cursor::new(bytes);
    Some(core::iter::from_fn(|| numbers.u64().map(MemberId)).collect())
}

/// Returns the path of the snapshot that covers the entries up to `id`.
pub(crate) fn path(id: LogId, extension: &str) -> String {
    format!("{DIR}/{}", name::format(id.term, id.index, extension))
}
