//! The events of the v2 store, which describe a change to a node or the result of a read.

use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;

/// The kind of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// A read.
    Get,
    /// Written, whether or not the node existed.
    Set,
    /// Written as a new node.
    Create,
    /// Written over an existing node.
    Update,
    /// Written after a comparison.
    CompareAndSwap,
    /// Removed.
    Delete,
    /// Removed after a comparison.
    CompareAndDelete,
    /// Removed because its TTL expired.
    Expire,
}

impl Action {
    const ALL: [Self; 8] = [
        Self::Get,
        Self::Set,
        Self::Create,
        Self::Update,
        Self::CompareAndSwap,
        Self::Delete,
        Self::CompareAndDelete,
        Self::Expire,
    ];

    /// Returns the name in the v2 API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Get => "get",
            Self::Set => "set",
            Self::Create => "create",
            Self::Update => "update",
            Self::CompareAndSwap => "compareAndSwap",
            Self::Delete => "delete",
            Self::CompareAndDelete => "compareAndDelete",
            Self::Expire => "expire",
        }
    }

    pub(super) fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|action| action.name() == name)
    }
}

/// A change of the tree, or the result of a read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreEvent {
    /// The kind of event.
    pub action: Action,
    /// The node as it is now.
    pub node: NodeView,
    /// The node before the change, if it existed. Reads have none.
    pub prev: Option<NodeView>,
    /// The store index of the change, or the index at which a read was served.
    pub index: u64,
    /// Whether only the TTL changed. Watchers are not notified, and history scans skip the event.
    pub refresh: bool,
}

/// A node of the tree as clients see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeView {
    /// The full store path (`/1/…` for keys); the client-visible key lacks the first component.
    pub path: String,
    /// The value of a file. Absent for directories, and after delete, compareAndDelete and expire.
    pub value: Option<Bytes>,
    /// Whether it is a directory.
    pub dir: bool,
    /// Absolute expiry in Unix nanoseconds, if it has one.
    pub expiration: Option<i64>,
    /// The children, if they were requested.
    pub nodes: Vec<Self>,
    /// Store index of the last change; 0 for the root.
    pub modified_index: u64,
    /// Store index of its creation; 0 for the root.
    pub created_index: u64,
}
