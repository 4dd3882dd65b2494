//! Reads an etcd snapshot (`etcdctl snapshot save`) as a backup.
//!
//! The file is a member's bbolt database followed by its SHA-256. etcd's own has only v3 data.
//! Quorate's has the v2 store too, in a further bucket.

use alloc::boxed::Box;
use alloc::string::ToString as _;

use bytes::Bytes;

use super::{BackupHeader, refusals};
use crate::base::error::Refusal;
use crate::base::failure::Remedy;
use crate::base::id::{ClusterId, LogId, MemberId};
use crate::base::sha256::Sha256Hasher;
use crate::base::time::WallTime;
use crate::config::Config;
use crate::state::cluster::Cluster;
use crate::state::cluster::version::Version;
use crate::state::v2::store::Store;
use crate::storage::dump::StateSnapshot;
use crate::storage::error::DecodeError;
use crate::storage::etcd;
use crate::storage::etcd_db::{has_v2_data, read_v2_store};
use crate::storage::etcd_snapshot::{is_supported, store_of};

const HASH_LEN: usize = 32;
/// The database size is a multiple of this, so the file size shows whether a checksum follows.
const ALIGNMENT: usize = 512;

/// Decodes an etcd snapshot. `name` is the file name, for messages. Long values borrow from `file`.
///
/// # Errors
/// The file is corrupt, or has no checksum.
pub fn decode_etcd(
    name: &str,
    file: &Bytes,
    hasher: Box<dyn Sha256Hasher>,
) -> Result<(BackupHeader, StateSnapshot), Refusal> {
    let (database, hash) = split_hash(file);
    if hash.is_empty() {
        let cause = "it is no complete snapshot of etcd: its checksum is missing";
        return Err(refusals::unreadable(name, cause).hint(
            "if it is a copy of member/snap/db, which has none, add -skip-hash-check; otherwise \
             take another one with 'etcdctl snapshot save'",
        ));
    }
    if hasher.digest(&database) != *hash {
        return Err(damaged(name, "its checksum is wrong"));
    }
    decode_database(name, &database, &hash)
}

/// Like [`decode_etcd`], but the checksum may be missing or wrong (`-skip-hash-check`).
///
/// # Errors
/// The structure of the database is corrupt.
pub fn decode_etcd_unverified(
    name: &str,
    file: &Bytes,
    hasher: Box<dyn Sha256Hasher>,
) -> Result<(BackupHeader, StateSnapshot), Refusal> {
    let (database, _) = split_hash(file);
    decode_database(name, &database, &hasher.digest(&database))
}

/// Marks the state of an etcd snapshot as migrating, if `config` has `-migrate-from-etcd`. Members
/// of etcd can then join the restored cluster. `file` is the snapshot, which must have a cluster
/// version from 3.5 on.
///
/// # Errors
/// The snapshot has v2 data. The members of etcd would be restored without it.
pub fn keep_way_back(
    config: &Config,
    file: &Bytes,
    header: &mut BackupHeader,
    state: &mut StateSnapshot,
) -> Result<(), Refusal> {
    let version = etcd::cluster_version(&split_hash(file).0);
    if config.role.migrates_from_etcd
        && version.as_deref().and_then(Version::parse).is_some_and(is_supported)
    {
        if has_v2_data(&state.store) {
            return Err(Refusal::new(
                "-migrate-from-etcd: the snapshot has v2 keys or users, which etcd cannot restore",
            )
            .hint("omit that flag to keep them; the restored cluster then refuses etcd members")
            .hint("to drop them, restore each member with etcd's own 'etcdutl snapshot restore'"));
        }
        let mut store = store_of(&Cluster { version, ..Cluster::default() });
        store.begin_migration();
        state.store = store.image();
        header.store_index = state.store.index();
    }
    Ok(())
}

/// Splits a file into the database and its checksum, which is empty if the file has none.
fn split_hash(file: &Bytes) -> (Bytes, Bytes) {
    let len = file.len() - if file.len() % ALIGNMENT == HASH_LEN { HASH_LEN } else { 0 };
    (file.slice(..len), file.slice(len..))
}

fn damaged(name: &str, cause: &str) -> Refusal {
    refusals::unreadable(name, cause)
        .hint("take another one with 'etcdctl snapshot save', or import a member's directory")
}

/// `hash` is the SHA-256 of `database`, and identifies the backup.
fn decode_database(
    name: &str,
    database: &Bytes,
    hash: &[u8],
) -> Result<(BackupHeader, StateSnapshot), Refusal> {
    let read = etcd::read(database).and_then(|v3| Ok((v3, read_v2_store(database)?)));
    let (imported, store) = read.map_err(|error| match error {
        DecodeError::Corrupt(cause) => damaged(name, &cause.to_string()),
        DecodeError::LaterFormat(cause) => {
            refusals::unreadable(name, &cause).hint(Remedy::UpgradeForEtcd.text())
        }
    })?;
    let store = store.unwrap_or_else(|| Store::new().image());
    let store_index = store.index();
    let dump = StateSnapshot { store, v3: Some(imported.v3) };
    let header = BackupHeader {
        id: hash.first_chunk().copied().unwrap_or_default(),
        member: MemberId(0),
        cluster: ClusterId(0),
        last: LogId { term: 1, index: imported.index.max(1) },
        store_index,
        taken: WallTime::from_unix_nanos(0),
        len: database.len() as u64,
    };
    Ok((header, dump))
}
