//! Why a request is refused.

use serde::{Deserialize, Serialize};
use thiserror::Error;

/// Why a request is refused. Clients match the texts, which are those of etcd without its prefix
/// `etcdserver: `.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum KeyspaceError {
    /// A read or a compaction of a revision whose history is gone.
    #[error("mvcc: required revision has been compacted")]
    Compacted,
    /// A read or a compaction of a revision that does not exist yet.
    #[error("mvcc: required revision is a future revision")]
    FutureRevision,
    /// A write that keeps the value or the lease of a key that does not exist.
    #[error("key not found")]
    KeyNotFound,
    /// There is no such lease.
    #[error("requested lease not found")]
    LeaseNotFound,
    /// The ID of a new lease is taken.
    #[error("lease already exists")]
    LeaseExists,
    /// The time to live of a new lease is over [`MAX_TTL`](super::lease::MAX_TTL).
    #[error("too large lease TTL")]
    LeaseTtlTooLarge,
}
