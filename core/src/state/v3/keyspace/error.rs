//! The errors of key-value and lease requests in the v3 API.

use serde::{Deserialize, Serialize};
use thiserror::Error;

/// A keyspace error. Clients match the messages, which are etcd's without `etcdserver: `.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum KeyspaceError {
    /// A read or compaction of a revision that has been compacted.
    #[error("mvcc: required revision has been compacted")]
    Compacted,
    /// A read or a compaction of a revision that does not exist yet.
    #[error("mvcc: required revision is a future revision")]
    FutureRevision,
    /// A put with `ignore_value` or `ignore_lease` of a key that does not exist.
    #[error("key not found")]
    KeyNotFound,
    /// There is no such lease.
    #[error("requested lease not found")]
    LeaseNotFound,
    /// The ID of a new lease is taken.
    #[error("lease already exists")]
    LeaseExists,
    /// The TTL of a new lease exceeds [`MAX_TTL`](super::lease::MAX_TTL).
    #[error("too large lease TTL")]
    LeaseTtlTooLarge,
}
