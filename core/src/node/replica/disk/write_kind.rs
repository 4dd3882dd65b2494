//! Classifies requests by what they do to the store, for a full disk and for backpressure.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::proto::log::Proposal;
use crate::raft::{Entry, EntryKind};
use crate::state::entry::request::EntryRequest;
use crate::state::machine::may_grow;
use crate::state::v2::store::Verb;

/// What a request does to the keys and leases of clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum WriteKind {
    /// It writes none: a read, a renewal, a compaction, or administration.
    Other,
    /// It writes a key, or grants a lease.
    Growing,
    /// It deletes keys, or revokes a lease.
    Deleting,
}

impl WriteKind {
    pub(crate) fn of_entry(entry: &Entry) -> Self {
        if entry.kind == EntryKind::Normal { Self::of_request(&entry.data) } else { Self::Other }
    }

    pub(crate) fn of_request(data: &Bytes) -> Self {
        match EntryRequest::decode(data) {
            Ok(EntryRequest::V2(command)) if command.path.starts_with("/1") => match command.verb {
                Verb::Put | Verb::Post if command.refresh != Some(true) => Self::Growing,
                Verb::Delete => Self::Deleting,
                _ => Self::Other,
            },
            Ok(EntryRequest::V3(request)) => match &request.proposal {
                Some(proposal) if may_grow(proposal) => Self::Growing,
                Some(Proposal::DeleteRange(_) | Proposal::Txn(_) | Proposal::LeaseRevoke(_)) => {
                    Self::Deleting
                }
                _ => Self::Other,
            },
            _ => Self::Other,
        }
    }

    /// Whether the request waits under backpressure.
    ///
    /// A deletion needs no memory. But if it overtook a waiting put of the same client, the key would
    /// appear after its deletion had succeeded. The node does not know the connection of a request, so
    /// a deletion overtakes no write at all.
    pub(crate) const fn must_wait(self, follows_waiting_write: bool) -> bool {
        match self {
            Self::Other => false,
            Self::Growing => true,
            Self::Deleting => follows_waiting_write,
        }
    }
}

/// Whether an entry has a request that grows the store.
pub(crate) fn is_growing_entry(entry: &Entry) -> bool {
    WriteKind::of_entry(entry) == WriteKind::Growing
}
