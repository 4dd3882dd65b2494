//! The entries of Raft's log.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::base::id;

/// The kind of an entry's data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum EntryKind {
    /// A request to the state machine. Empty for the no-op of a new leader, and for a configuration
    /// change that the leader refused.
    Normal,
    /// A change of one member (`raftpb.ConfChange`).
    ConfChange,
}

/// One entry of the log.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Entry {
    /// The term of the leader that appended it.
    pub term: u64,
    /// The position in the log. The first entry has index 1.
    pub index: u64,
    /// The kind of `data`.
    pub kind: EntryKind,
    /// The same bytes as in etcd: `etcdserverpb.Request`, `raftpb.ConfChange`, or none.
    pub data: Bytes,
}

impl Entry {
    /// What the entry counts against the size of a batch. etcd's encoding adds roughly 24 bytes.
    pub(crate) const fn batch_bytes(&self) -> usize {
        self.data.len() + 24
    }

    /// The term and index of the entry.
    pub const fn id(&self) -> id::LogId {
        id::LogId { term: self.term, index: self.index }
    }
}
