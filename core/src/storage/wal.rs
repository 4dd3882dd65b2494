//! The write-ahead log: what a member must find again after any crash.
//!
//! The log is a sequence of segment files. Each begins with a header that repeats the state at that
//! point, so older segments can be removed. Batches follow, one for each `append`; a batch is valid
//! as a whole or not at all. Space is reserved ahead, so a full disk is noticed while there is
//! still room to record a vote.
//!
//! Nothing here touches a disk. [`Wal`] emits [`Op`](crate::base::disk::Op)s and receives their
//! results as [`Done`](crate::base::disk::Done)s. [`WalReader`] names the files to read and is fed
//! their bytes.
//!
//! Every batch carries a durable mark: the offset up to which the segment was known to be durable
//! when the batch was written. The marks tell a torn tail from corruption. Damage at or after the
//! last mark can come from a crash, and is cut. Damage before it cannot, and is refused.

mod batch;
pub(crate) mod cursor;
mod header;
pub mod location;
mod log_state;
pub(crate) mod name;
mod recovered;
mod repair;
mod replay;
mod segment;
mod spare;
mod writer;

#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};

use crate::base::disk::{DiskError, Ticket};
use crate::base::id::LogId;
use crate::raft::Entry;
pub(crate) use crate::raft::HardState;

pub use crate::compat::storage::wal::*;
pub use batch::ENTRY_OVERHEAD;
pub use recovered::{RecoveredWal, TornTail};
pub use replay::WalReader;
pub use writer::Wal;

/// The directory of the segments, relative to the data directory. With `-wal-dir`, the platform
/// keeps it elsewhere.
pub const DIR: &str = "quorate/wal";

/// The minimum length of a segment, in bytes.
pub const MIN_SEGMENT_BYTES: u64 = 16 * 1024;

/// The default length of a segment, in bytes.
pub const SEGMENT_BYTES: u64 = 64 * 1024 * 1024;

/// How many snapshot marks the log remembers, and so how many snapshot files are kept.
pub const MAX_MARKS: usize = 3;

/// The number that salts the segments of one process, from the platform's entropy.
pub fn salt(entropy: &[u8; 32]) -> u64 {
    let (_, last) = entropy.split_at(24);
    last.iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
}

/// Records that a snapshot file is durable. The snapshot counts from here on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SnapshotMark {
    /// This member saved its own state. The log goes on unchanged.
    Saved(LogId),
    /// The leader's state replaced this member's. The log before it is void, and the next entry
    /// follows the snapshot.
    Installed(LogId),
}

impl SnapshotMark {
    /// The last entry that the snapshot covers.
    pub const fn id(self) -> LogId {
        match self {
            Self::Saved(id) | Self::Installed(id) => id,
        }
    }
}

/// Records that are appended together. They are recovered as a whole or not at all, in the order
/// mark, entries, hard state.
#[derive(Clone, Copy, Debug, Default)]
pub struct WalBatch<'a> {
    /// The new hard state, if it changed. A change of `commit` alone needs no batch of its own: it
    /// can wait for the next one.
    pub hard_state: Option<HardState>,
    /// Consecutive entries. The first follows the last one of the log, or replaces the log from its
    /// index on.
    pub entries: &'a [Entry],
    /// A snapshot whose file is durable.
    pub mark: Option<SnapshotMark>,
}

/// What a finished disk operation means for the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WalEvent {
    /// The batch with this ticket is durable, and so are all batches before it.
    Durable(Ticket),
    /// The answers of [`Wal::has_room`] and [`Wal::full`] may have changed.
    RoomChanged,
    /// A write or sync failed. What is on disk is no longer known: nothing will be reported durable
    /// again, and the process has to end.
    Fault(DiskError),
    /// The operation belonged to the log. There is nothing to report.
    Progress,
    /// The operation did not belong to the log.
    Unrelated,
}
