//! The events of a member that repairs its damaged files, and the copies that it offers to its peers.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::num::NonZeroU64;

use archery::ArcTK;
use bytes::Bytes;
use rpds::RedBlackTreeMap;

use super::id::LogId;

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
    /// The member discards its log, or has lost its end or the record of its starts. It does not vote
    /// until the leader has restored its data.
    Reset {
        /// The damage.
        cause: String,
    },
}

/// The files from which a member that cannot start serves records to its peers.
#[derive(Clone, Debug, Default)]
pub(crate) struct StoredRecords {
    /// The data of its newest intact snapshot.
    pub(crate) snapshot: Bytes,
    /// All segment files by their IDs, whether intact or not.
    pub(crate) segments: BTreeMap<NonZeroU64, Bytes>,
}

/// An intact log entry. In one cluster, its index and term determine it, and all entries before it.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct EntryCopy {
    #[prost(uint64, tag = "1")]
    pub(crate) index: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) term: u64,
    /// The term of the entry before it, unless that was lost.
    #[prost(uint64, optional, tag = "3")]
    pub(crate) previous_term: Option<u64>,
    #[prost(bool, tag = "4")]
    pub(crate) is_conf_change: bool,
    #[prost(bytes = "bytes", tag = "5")]
    pub(crate) data: Bytes,
}

/// About the memory of a copy besides its data, with its place in a rebuilt log, in bytes.
pub(crate) const COPY_OVERHEAD: u64 = 256;

impl EntryCopy {
    const fn memory_bytes(&self) -> u64 {
        self.data.len() as u64 + COPY_OVERHEAD
    }
}

/// Copies of log entries by index and term, even of those that a later leader has replaced. Clones
/// share their memory.
#[derive(Clone, Debug, Default)]
pub(crate) struct EntryCopies {
    copies: RedBlackTreeMap<(u64, u64), EntryCopy, ArcTK>,
    bytes: u64,
}

impl EntryCopies {
    pub(crate) fn insert(&mut self, copy: EntryCopy) {
        let key = (copy.index, copy.term);
        if let Some(known) = self.copies.get_mut(&key) {
            known.previous_term = known.previous_term.or(copy.previous_term);
        } else {
            self.bytes += copy.memory_bytes();
            self.copies.insert_mut(key, copy);
        }
    }

    /// Drops the oldest copies before the index `keep_from`, until all take at most `max_bytes`.
    /// Returns whether it has dropped any.
    pub(crate) fn trim(&mut self, max_bytes: u64, keep_from: u64) -> bool {
        let before = self.bytes;
        while self.bytes > max_bytes
            && let Some((&key, oldest)) = self.copies.first().filter(|(_, it)| it.index < keep_from)
        {
            self.bytes -= oldest.memory_bytes();
            self.copies.remove_mut(&key);
        }
        self.bytes < before
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.copies.is_empty()
    }

    pub(crate) fn get(&self, id: LogId) -> Option<&EntryCopy> {
        self.copies.get(&(id.index, id.term))
    }

    /// Yields the copies up to the index `last`, the newest first.
    pub(crate) fn down_from(&self, last: u64) -> impl Iterator<Item = &EntryCopy> {
        self.copies.range(..=(last, u64::MAX)).rev().map(|(_, copy)| copy)
    }
}

/// The entries that a member serves to peers with damaged logs.
#[derive(Clone, Debug)]
pub(crate) struct OfferedEntries {
    /// The nonce of their cluster.
    pub(crate) nonce: String,
    /// The last intact entry of its log.
    pub(crate) last: LogId,
    pub(crate) copies: EntryCopies,
}
