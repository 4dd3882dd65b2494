//! The write-ahead log (WAL), which holds the Raft state that must survive a crash.
//!
//! The log is a sequence of segment files. Each begins with a header that repeats the state at that
//! point, so older segments can be removed. One atomic batch follows for each `append`. Space is
//! preallocated, so a full disk is detected while there is still room to record a vote.
//!
//! This module does no I/O. [`Wal`] emits [`Op`](crate::base::disk::Op)s and handles their
//! [results](crate::base::disk::OpResult). [`WalReader`] requests files and is fed their content.
//!
//! A crash and damage are told apart by two rules. Each batch, and a marker outside the log, record
//! a *durable offset*: a crash changes nothing before it. Beyond it, a crash can only leave sectors
//! unwritten. Such a *torn* end is truncated. Anything else is damage, and may have cost acknowledged
//! entries. A start then rebuilds the log, unless a snapshot covers the damage.

mod batch;

pub(crate) mod cursor;
pub(crate) mod end_marker;
mod header;
mod index;
pub mod location;
mod log_state;
pub(crate) mod name;
pub(crate) mod rebuild;
mod recovered;
mod repair;
mod replay;
pub(crate) mod salvage;
mod segment;
mod spare;
mod tail_marker;
pub mod unreadable;
mod writer;

#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};

use crate::base::disk::{DiskError, Ticket};
use crate::base::id::LogId;
use crate::raft::Entry;
pub(crate) use crate::raft::HardState;

pub use batch::ENTRY_OVERHEAD;
pub(crate) use header::{MAGIC, has_later_format, segment_owner};
pub(crate) use index::{LogExtent, LogIndex};
pub use recovered::{RecoveredWal, TornTail};
pub use replay::WalReader;
pub(crate) use segment::is_intact;
pub(crate) use spare::allocation_chunk;
pub use writer::Wal;

/// The directory of the log, relative to the data directory. The platform maps it to `-wal-dir`.
pub const DIR: &str = "quorate/wal";

/// The name of the next segment in [`DIR`]. `-wal-dir` may also have files of the operator.
pub(crate) const SPARE_NAME: &str = "spare.tmp";

/// The minimum length of a segment, in bytes.
pub const MIN_SEGMENT_BYTES: u64 = 16 * 1024;

/// The default length of a segment, in bytes. A start has a whole segment on the heap beside its store.
pub const SEGMENT_BYTES: u64 = 16 * 1024 * 1024;

/// The number of snapshot marks that the log keeps, and so of retained snapshot files.
pub(crate) const MAX_MARKS: usize = 3;

/// Derives the seed for this process's segment salts from the platform's entropy.
pub fn salt(entropy: &[u8; 32]) -> u64 {
    let (_, last) = entropy.split_at(24);
    last.iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
}

/// About the bytes that an entry takes, both in a file and in memory.
///
/// The overhead fills an entry up to 512 bytes at most. In a larger one it is a small part, and counting it
/// would only make the checkpoints of ordinary loads more frequent.
pub(crate) fn weight_of(entry: &Entry) -> u64 {
    let len = entry.data.len() as u64;
    len.max((len + ENTRY_OVERHEAD).min(4 * ENTRY_OVERHEAD))
}

/// A log record that a snapshot file is durable. The snapshot takes effect with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SnapshotMark {
    /// This member saved its own state. The log continues unchanged.
    Saved(LogId),
    /// The leader's snapshot replaced this member's state and log. The next entry follows it.
    Installed(LogId),
}

impl SnapshotMark {
    /// Returns the last entry that the snapshot covers.
    pub const fn id(self) -> LogId {
        match self {
            Self::Saved(id) | Self::Installed(id) => id,
        }
    }
}

/// Records that are appended atomically, and recovered in the order mark, entries, hard state.
#[derive(Clone, Copy, Debug, Default)]
pub struct WalBatch<'a> {
    /// The new hard state, if it changed. A change of only `commit` can wait for the next batch.
    pub hard_state: Option<HardState>,
    /// Consecutive entries. They extend the log, or replace it from the first one's index on.
    pub entries: &'a [Entry],
    /// A snapshot whose file is durable.
    pub mark: Option<SnapshotMark>,
}

/// The effect of a finished disk operation on the [`Wal`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WalEvent {
    /// The batch with this ticket is durable, and so are all batches before it.
    Durable(Ticket),
    /// The result of [`Wal::has_room`], or its cause, may have changed.
    RoomChanged,
    /// A write or sync failed, so the state on disk is unknown. No further batch will be reported
    /// as durable, and the process must exit.
    Fault(DiskError),
    /// The operation belonged to the log. There is nothing to report.
    Progress,
    /// The operation did not belong to the log.
    Unrelated,
}
