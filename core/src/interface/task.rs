//! The work that a node has done outside its event loop, and the results.

use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::task_failure::{Necessity, PanicCause, TaskFailure};
use super::usage::largest_prefixes;
use crate::base::disk::DiskError;
use crate::state::machine::{KeyWriteResults, KeyWrites};
use crate::state::v2::auth::password;
use crate::state::v2::store;
use crate::state::v3::keyspace::{self, KvHash, Prefetch};
use crate::storage::checkpoint::{ResultKind, StorageTask, StorageTaskResult, TaskKind};
use crate::storage::dump::StateSnapshot;
use crate::storage::error::DecodeError;
use crate::storage::etcd_db;
use crate::storage::snap::{SnapshotChunk, SnapshotEncoder};

/// Work that would block the event loop for too long. A task may run again after it has failed.
#[derive(Clone, Debug)]
pub enum Task {
    /// Apply log entries to a copy of the state. All later entries wait for it.
    Apply(KeyWrites),
    /// Encode the replicated state: [`StateSnapshot::encode`].
    Encode(StateSnapshot),
    /// Decode the replicated state: [`StateSnapshot::decode`].
    Decode(Bytes),
    /// Encode the next chunk of a snapshot file: [`SnapshotEncoder::encode`].
    EncodePiece {
        /// The encoder of the rest of the file.
        rest: SnapshotEncoder,
        /// The approximate size of the chunk.
        bytes: usize,
    },
    /// Hash a password with the given cost: [`password::NewPassword::hash`].
    HashPassword {
        /// The bcrypt cost.
        cost: u32,
        /// The password.
        password: password::NewPassword,
        /// Random bytes.
        salt: [u8; 16],
    },
    /// Verify a password: [`password::verify`].
    VerifyPassword {
        /// The password.
        password: String,
        /// The hash that is stored.
        hash: String,
    },
    /// Compute the checksum of the v3 keyspace: [`keyspace::KeyspaceImage::hash_kv`].
    HashKeys {
        /// The keyspace.
        keys: keyspace::KeyspaceImage,
        /// The last revision to include; 0 for the current one.
        revision: i64,
    },
    /// Compute the layout of a snapshot in etcd's format.
    LayOut(etcd_db::DatabaseContents, store::StoreImage),
    /// Find the prefixes whose keys take the most space.
    FindLargest {
        /// The keyspace of the v3 API.
        keys: keyspace::KeyspaceImage,
        /// The store of the v2 API.
        store: store::StoreImage,
    },
    /// Write, verify, load or repair stored data. Two of these tasks move values that all images
    /// of the keyspace share, which changes where they are stored, but not their content.
    Storage(StorageTask),
}

/// The result of a [`Task`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum TaskResult {
    /// The effects of the entries.
    Applied(KeyWriteResults),
    /// The encoded state snapshot.
    Encoded(#[serde(with = "crate::base::sparse")] Bytes),
    /// The decoded state snapshot, or why the bytes are invalid.
    Decoded(Result<StateSnapshot, DecodeError>),
    /// The hash of a password.
    Hashed(String),
    /// Whether the password was correct.
    Verified(bool),
    /// The checksum of the v3 keyspace, or why there is none.
    HashedKeys(Result<KvHash, keyspace::KeyspaceError>),
    /// The prefixes whose keys take the most space, each with their approximate size in bytes.
    Largest(Vec<(String, u64)>),
    /// The next chunk of a snapshot file.
    Piece(SnapshotChunk),
    /// The result of [`Task::Storage`].
    Storage(StorageTaskResult),
    /// The etcd database file of a snapshot. Only the driver requests it, never a node.
    #[serde(skip)]
    LaidOut(etcd_db::DatabaseFile),
}

impl TaskResult {
    /// Whether a scan has found damaged values, for which the member needs a peer's copies.
    pub fn has_damaged_values(&self) -> bool {
        let Self::Storage(result) = self else { return false };
        matches!(&*result.0, ResultKind::FoundDamagedValues(found) if !found.queries.is_empty())
    }
}

impl Task {
    /// Computes the result, and takes every file for intact. A driver calls this on another thread,
    /// or in place.
    ///
    /// # Panics
    /// If the task meets a [damaged value](crate::base::damage), or has a bug. The driver catches
    /// the panic, and reports the [failure](Self::failure).
    pub fn run(self) -> TaskResult {
        match self {
            Self::Apply(writes) => TaskResult::Applied(writes.run()),
            Self::Encode(state) => TaskResult::Encoded(state.encode()),
            Self::Decode(bytes) => TaskResult::Decoded(StateSnapshot::decode(&bytes)),
            Self::EncodePiece { rest, bytes } => TaskResult::Piece(rest.encode(bytes)),
            Self::HashPassword { cost, password, salt } => {
                TaskResult::Hashed(password.hash(cost, salt))
            }
            Self::VerifyPassword { password, hash } => {
                TaskResult::Verified(password::verify(&password, &hash))
            }
            Self::HashKeys { keys, revision } => TaskResult::HashedKeys(keys.hash_kv(revision)),
            Self::LayOut(contents, store) => {
                TaskResult::LaidOut(contents.compute_snapshot_layout(store))
            }
            Self::FindLargest { keys, store } => {
                TaskResult::Largest(largest_prefixes(&keys, &store))
            }
            Self::Storage(task) => TaskResult::Storage(task.run()),
        }
    }

    /// Like [`run`](Self::run), but also verifies the files of the member.
    ///
    /// `read` returns a file of the data directory, if possible from the device and not from a cache.
    /// It gets the path, and the number of leading bytes that are enough.
    pub fn run_with_files(
        self,
        read: impl FnOnce(&str, u64) -> Result<Bytes, DiskError>,
    ) -> TaskResult {
        match self {
            Self::Storage(task) => TaskResult::Storage(task.run_with_files(read)),
            other => other.run(),
        }
    }

    /// Whether this task applies log entries, so that all later writes wait for it.
    pub const fn applies_entries(&self) -> bool {
        matches!(self, Self::Apply(_))
    }

    /// Lets the task request the scattered values that it will read.
    #[must_use]
    pub fn with_prefetch(mut self, prefetch: Prefetch) -> Self {
        if let Self::Apply(writes) = &mut self {
            writes.set_prefetch(prefetch);
        }
        self
    }

    /// Describes a panic of this task, if the node has requested it.
    pub fn failure(&self, cause: PanicCause) -> TaskFailure {
        let necessity = match self {
            // The comparison with etcd is repeated later.
            Self::HashKeys { .. } => Necessity::Optional,
            // So is a corruption check.
            Self::Storage(task) if matches!(*task.0, TaskKind::Hash(_)) => Necessity::Optional,
            // Only a response may need the value. The entries are applied again once it has timed out.
            Self::Apply(writes) if writes.has_responses() => Necessity::Optional,
            // A part of the node waits for each of these, without a timeout.
            Self::Apply(_)
            | Self::Storage(_)
            | Self::Encode(_)
            | Self::Decode(_)
            | Self::EncodePiece { .. }
            | Self::HashPassword { .. }
            | Self::VerifyPassword { .. }
            | Self::LayOut(..)
            | Self::FindLargest { .. } => Necessity::Essential,
        };
        TaskFailure { cause, necessity }
    }
}
