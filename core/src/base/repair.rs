//! The events of a member that repairs its damaged files.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::num::NonZeroU64;

use bytes::Bytes;

/// An event of a repair, for the log.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RepairEvent {
    /// A running member has found a file missing or damaged.
    Damaged {
        /// The file, relative to the data directory.
        path: String,
    },
    /// That file was written again, or is no longer needed.
    Repaired {
        /// The file, relative to the data directory.
        path: String,
    },
    /// A peer has sent its copies of records.
    Fetched {
        /// The peer's URL.
        url: String,
        /// The size of the response.
        bytes: usize,
    },
    /// No peer has sent an intact copy of some values so far.
    NoIntactCopy {
        /// The first of their keys, quoted.
        keys: Vec<String>,
    },
    /// The member cannot start without its peers.
    Waiting {
        /// The damage.
        cause: String,
    },
    /// The member discards its log. It does not vote until the leader has restored its data.
    Reset {
        /// The damage.
        cause: String,
    },
    /// Only a start can repair the member, and the others have a quorum without it. The driver
    /// should restart the node. Otherwise it stays as it is.
    RestartNeeded,
}

/// The files from which a member that cannot start serves records to its peers.
#[derive(Clone, Debug, Default)]
pub(crate) struct StoredRecords {
    /// The data of its newest intact snapshot.
    pub(crate) snapshot: Bytes,
    /// All segment files by their IDs, whether intact or not.
    pub(crate) segments: BTreeMap<NonZeroU64, Bytes>,
}
