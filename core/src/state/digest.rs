//! The digest of the replicated state, which members compare to detect corruption.
//!
//! A digest covers only what the log determines on every member, whichever way the member got its
//! state. Members that were imported from etcd differ in harmless ways, so it omits:
//!
//! - The indexes, events and expiry times of the v2 store, and the cluster's records in `/0`.
//! - Compacted v3 records, which each member frees at its own pace.
//! - The remaining TTLs of leases, which etcd persists only with a flag.
//! - The password hashes of v3 users, which each member of etcd 3.4 salts by itself. Logins too.
//!
//! Members of different releases compare their digests. Any change to what is hashed, or how,
//! therefore needs a new [`DIGEST_FORMAT`].

use alloc::borrow::Cow;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::v2::store::StoreImage;
use super::v3::auth::UsersImage;
use super::v3::keyspace::{KeyRows, KeyspaceImage};
use crate::base::corruption::StateParts;
use crate::base::digest::Digest;
use crate::base::thresholds::Threshold;

/// Digests are comparable only if their formats are equal.
pub(crate) const DIGEST_FORMAT: u32 = 1;

/// The cost of hashing a record apart from its key and value, as a number of bytes.
const RECORD_COST: usize = 256;

/// The digests of the three parts of a state.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message, Serialize, Deserialize)]
pub(crate) struct StateDigest {
    #[prost(fixed64, tag = "1")]
    pub(crate) keys: u64,
    #[prost(fixed64, tag = "2")]
    pub(crate) leases: u64,
    #[prost(fixed64, tag = "3")]
    pub(crate) users: u64,
}

impl StateDigest {
    pub(crate) const fn difference(self, other: Self) -> StateParts {
        StateParts {
            keys: self.keys != other.keys,
            leases: self.leases != other.leases,
            users: self.users != other.users,
        }
    }
}

/// Computes the digest of one version of the state, in steps.
#[derive(Clone, Debug)]
pub(crate) struct StateHasher {
    store: StoreImage,
    keys: KeyspaceImage,
    users: UsersImage,
    /// `None` before the first step.
    progress: Option<PartialDigest>,
}

#[derive(Clone, Debug)]
struct PartialDigest {
    keys: Digest,
    leases: Digest,
    users: Digest,
    /// The remaining v3 records. They are in revision order, so segments are read sequentially.
    rows: KeyRows,
}

impl StateHasher {
    /// Takes O(1).
    pub(crate) const fn new(store: StoreImage, keys: KeyspaceImage, users: UsersImage) -> Self {
        Self { store, keys, users, progress: None }
    }

    /// Runs the [step](Self::step) of one task.
    pub(crate) fn next_step(&mut self) -> Option<StateDigest> {
        let digest = self.step(self.keys.thresholds().get(Threshold::HashStepBytes));
        self.keys.thresholds().mark_if(Threshold::HashStepBytes, digest.is_none());
        digest
    }

    /// Hashes about `bytes` of v3 records, and returns the digest after the last one. The first
    /// step also hashes everything else, which is all in memory.
    pub(crate) fn step(&mut self, mut bytes: usize) -> Option<StateDigest> {
        let progress = self.progress.take().unwrap_or_else(|| self.hash_memory());
        let PartialDigest { keys, leases, users, rows } = self.progress.insert(progress);
        for row in rows {
            bytes = bytes.saturating_sub(RECORD_COST + row.add_to_digest(keys));
            if bytes == 0 {
                return None;
            }
        }
        Some(StateDigest { keys: keys.value(), leases: leases.value(), users: users.value() })
    }

    fn hash_memory(&self) -> PartialDigest {
        let [mut keys, mut leases, mut users] = [Digest::default(); 3];
        self.store.visit_nodes(|path, value, expires| {
            let digest = match path.get(..3) {
                Some("/1/") => &mut keys,
                Some("/2/") => &mut users,
                _ => return,
            };
            digest.add_bytes(path.as_bytes());
            digest.add(u64::from(value.is_some()) << 1 | u64::from(expires));
            digest.add_bytes(&as_in_etcd_snapshot(value.unwrap_or_default()));
        });
        self.keys.add_index_to_digest(&mut keys);
        plant!(HashOnlyKeys, return PartialDigest { keys, leases, users, rows: self.keys.rows() });
        self.keys.add_leases_to_digest(&mut leases);
        self.users.add_to_digest(&mut users);
        PartialDigest { keys, leases, users, rows: self.keys.rows() }
    }
}

/// Replaces each byte that is not UTF-8 by U+FFFD. etcd does that to a v2 value in a snapshot, so
/// a member that has loaded one differs from a member that has applied the entry.
fn as_in_etcd_snapshot(value: &[u8]) -> Cow<'_, [u8]> {
    if str::from_utf8(value).is_ok() {
        return value.into();
    }
    let mut replaced = Vec::with_capacity(value.len());
    for chunk in value.utf8_chunks() {
        replaced.extend_from_slice(chunk.valid().as_bytes());
        replaced.extend("\u{fffd}".repeat(chunk.invalid().len()).bytes());
    }
    replaced.into()
}

#[cfg(test)]
mod tests;
