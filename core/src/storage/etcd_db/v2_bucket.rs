//! The bucket in which a snapshot carries the v2 keys and users. etcd's own database has no place
//! for them, and etcd ignores a bucket that it does not know.
//!
//! The key of a row is the v3 revision of the snapshot and the number of a chunk. The values, in
//! that order, are the [dump](StoreImage::encode) of the v2 store.

use alloc::boxed::Box;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::proto::bbolt::read::Database;
use crate::state::cluster::record::{MEMBERS_DIR, REMOVED_DIR, VERSION_KEY};
use crate::state::v2::auth::{ROLES_DIR, USERS_DIR};
use crate::state::v2::store::{KEYS_DIR, LeaderClock, Store, StoreImage};
use crate::storage::dump::{StateChunks, StateSnapshot};
use crate::storage::error::{DecodeError, corrupt};

/// It sorts after the names of etcd's buckets.
pub(super) const NAME: &str = "quorate_v2";

/// Whether clients have stored keys, users or roles with the v2 API.
pub(crate) fn has_v2_data(store: &StoreImage) -> bool {
    [KEYS_DIR, USERS_DIR, ROLES_DIR].iter().any(|directory| store.has_children(directory))
}

/// The rows of the bucket, which are encoded one at a time.
#[derive(Clone, Debug)]
pub struct V2Rows {
    revision: i64,
    next: u64,
    chunks: Box<StateChunks>,
}

impl V2Rows {
    pub(super) fn new(store: StoreImage, revision: i64) -> Self {
        let chunks = Box::new(StateChunks::new(StateSnapshot { store, v3: None }));
        Self { revision, next: 0, chunks }
    }
}

impl Iterator for V2Rows {
    type Item = (Vec<u8>, Vec<u8>);

    fn next(&mut self) -> Option<Self::Item> {
        let chunk = self.chunks.next()?;
        self.next += 1;
        Some(([self.revision.to_be_bytes(), self.next.to_be_bytes()].concat(), chunk.into()))
    }
}

/// Reads the v2 keys and users in a database, as the store of a cluster that has no members yet.
///
/// An etcd that was restored from the snapshot keeps the bucket, and has it in all its own snapshots.
/// Those must not bring back keys and passwords of long ago, so the bucket does not count once a v3
/// key has changed.
///
/// # Errors
/// The database or the dump is damaged.
pub(crate) fn read_v2_store(file: &[u8]) -> Result<Option<StoreImage>, DecodeError> {
    let database = Database::open(file).map_err(corrupt)?;
    let Some(bucket) = database.bucket(NAME.as_bytes()).map_err(corrupt)? else { return Ok(None) };
    let revision_of = |key: &[u8]| key.first_chunk().copied().map(i64::from_be_bytes);
    let (mut revision, mut dump) = (None, Vec::new());
    for row in bucket.pairs() {
        let (key, chunk) = row.map_err(corrupt)?;
        revision = revision_of(key);
        dump.extend_from_slice(chunk);
    }
    for row in database.bucket(b"key").map_err(corrupt)?.iter().flat_map(|keys| keys.pairs()) {
        let (key, record) = row.map_err(corrupt)?;
        // `etcdutl --bump-revision` adds an empty record.
        if revision_of(key) > revision && !record.is_empty() {
            return Ok(None);
        }
    }
    let mut store = Store::from_image(StoreImage::decode(&dump).map_err(corrupt)?);
    store.set_identity(Bytes::new());
    store.set_leader_clock(LeaderClock::default());
    for records in [MEMBERS_DIR, REMOVED_DIR, VERSION_KEY] {
        // A store without such records needs no deletion.
        let _ = store.delete(records, true, true);
    }
    Ok(Some(store.image()))
}
