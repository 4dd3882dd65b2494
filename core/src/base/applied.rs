//! The entries that a member has applied since its last view, for backups and the audit log.

use alloc::vec::Vec;

use bytes::Bytes;

/// The point in a cluster's history after one entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Position {
    pub(crate) index: u64,
    pub(crate) term: u64,
    pub(crate) revision: i64,
}

/// The fields of `raftpb.Entry`, followed by the circumstances in which it was applied.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct AppliedEntry {
    #[prost(bool, tag = "1")]
    pub(crate) is_conf_change: bool,
    #[prost(uint64, tag = "2")]
    pub(crate) term: u64,
    #[prost(uint64, tag = "3")]
    pub(crate) index: u64,
    #[prost(bytes = "bytes", tag = "4")]
    pub(crate) data: Bytes,
    /// The v3 revision after the entry.
    #[prost(int64, tag = "5")]
    pub(crate) revision: i64,
    /// When the member published its effect, in Unix nanoseconds. 0 until then.
    #[prost(sfixed64, tag = "6")]
    pub(crate) time: i64,
    /// Set by a continuous backup if `time` may be late: the entry took effect between the two.
    #[prost(sfixed64, optional, tag = "7")]
    pub(crate) earliest: Option<i64>,
}

impl AppliedEntry {
    pub(crate) const fn position(&self) -> Position {
        Position { index: self.index, term: self.term, revision: self.revision }
    }
}

/// Consecutive applied entries.
#[derive(Clone, Debug, Default)]
pub(crate) struct AppliedEntries {
    /// The position before the first entry, if there is one.
    pub(crate) after: Position,
    pub(crate) entries: Vec<AppliedEntry>,
    /// Each lease whose keys were deleted, and the revision of that deletion.
    pub(crate) deleted_leases: Vec<(i64, i64)>,
    /// The entries that have succeeded, and may have changed members, users or roles.
    pub(crate) access_changes: Vec<AppliedEntry>,
}
