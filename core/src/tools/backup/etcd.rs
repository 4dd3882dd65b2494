//! Snapshots of etcd as backups: what `etcdctl snapshot save` writes.
//!
//! Such a file is the database of a member, and its SHA-256. It has only the data of the v3 API.

use bytes::Bytes;
use sha2::{Digest as _, Sha256};

use super::{BackupHeader, RevisionBump, refusals};
use crate::base::error::Refusal;
use crate::base::id::{ClusterId, LogId, MemberId};
use crate::base::time::WallTime;
use crate::state::v2::store::Store;
use crate::storage::dump::StateSnapshot;
use crate::storage::etcd;

/// Bytes of the checksum.
const HASH_LEN: usize = 32;
/// The database is a multiple of this. So the length tells whether a checksum follows it.
const ALIGNMENT: usize = 512;

/// As [`decode_etcd`], but returns the dump as bytes in memory.
///
/// # Errors
/// It is damaged, or has no checksum.
pub fn read_etcd(name: &str, file: &Bytes) -> Result<(BackupHeader, Bytes), Refusal> {
    decode_etcd(name, file).map(|(header, state)| (header, state.encode()))
}

/// As [`decode_etcd_unbumped`], but with the revision raised by the [default](RevisionBump::default_for).
///
/// # Errors
/// It is damaged, or has no checksum.
pub fn decode_etcd(name: &str, file: &Bytes) -> Result<(BackupHeader, StateSnapshot), Refusal> {
    let (header, state) = decode_etcd_unbumped(name, file)?;
    let state = RevisionBump::ETCD_DEFAULT.apply(state)?;
    Ok((BackupHeader { len: state.encoded_len(), ..header }, state))
}

/// Reads a snapshot of etcd. `name` is that of the file, for messages. Long values stay in `file`.
///
/// # Errors
/// It is damaged, or has no checksum.
pub fn decode_etcd_unbumped(
    name: &str,
    file: &Bytes,
) -> Result<(BackupHeader, StateSnapshot), Refusal> {
    let damaged = |cause: &str| {
        refusals::unreadable(name, cause)
            .hint("take another one with 'etcdctl snapshot save', or import a member's directory")
    };
    if file.len() % ALIGNMENT != HASH_LEN {
        return Err(damaged("it is no complete snapshot of etcd: its checksum is missing"));
    }
    let (database, hash) = file.split_at(file.len() - HASH_LEN);
    if Sha256::digest(database)[..] != *hash {
        return Err(damaged("its checksum is wrong"));
    }
    let imported = etcd::read(&file.slice_ref(database)).map_err(|cause| damaged(&cause))?;
    let store = Store::new().image();
    let store_index = store.index();
    let dump = StateSnapshot { store, v3: Some(imported.v3) };
    let header = BackupHeader {
        id: hash.first_chunk().copied().unwrap_or_default(),
        member: MemberId(0),
        cluster: ClusterId(0),
        last: LogId { term: 1, index: imported.index.max(1) },
        store_index,
        taken: WallTime::from_unix_nanos(0),
        len: dump.encoded_len(),
    };
    Ok((header, dump))
}
