//! Imports the data directory of a stopped etcd 2.x or 3.4 member.
//!
//! This migration needs no running cluster. The member keeps its identity, its log, the keys of
//! both APIs and everything that it had acknowledged, with the same IDs and indexes. etcd's own
//! files are never modified.
//!
//! ```text
//!   segments ─▶ frames ─▶ log ──┐
//!   snapshots ─▶ snap ──────────┼─▶ source ─▶ ImportedMember ─▶ a data directory, or compare
//!   database ─▶ v3 ─────────────┘
//! ```

mod compare;
mod crc32c;
mod frames;
mod log;
mod refusals;
mod snap;
mod source;
mod v3;

#[cfg(test)]
mod tests;

use alloc::vec::Vec;

use crate::base::id::LogOwner;
use crate::raft::{Entry, HardState, Snapshot};
use crate::storage::directory::DataDirContent;

pub use compare::{ImportComparison, compare, compare_with_state};
pub use log::EtcdTornTail;
pub use source::{EtcdDirReader, EtcdFile, EtcdLayout, EtcdSubdir, LAYOUTS};
pub use v3::V3ImportSummary;

/// A member as etcd's data directory describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImportedMember {
    /// The member ID and cluster ID.
    pub owner: LogOwner,
    /// The term, vote and commit index.
    pub hard_state: HardState,
    /// The newest intact snapshot; `None` if the log reaches back to its first entry. If the v3 API
    /// was used, the import creates this snapshot, with the data of both APIs.
    pub snapshot: Option<Snapshot>,
    /// The log after the snapshot.
    pub entries: Vec<Entry>,
    /// The torn write that a crash left at the end of the WAL. It is not imported.
    pub cut: Option<EtcdTornTail>,
    /// A summary of the v3 data. `None` if the v3 API was never used.
    pub v3: Option<V3ImportSummary>,
}

impl ImportedMember {
    /// The index of the last entry.
    pub fn last_index(&self) -> u64 {
        let snapshot = self.snapshot.as_ref().map_or(0, |snapshot| snapshot.last.index);
        self.entries.last().map_or(snapshot, |entry| entry.index)
    }
}

impl From<ImportedMember> for DataDirContent {
    fn from(imported: ImportedMember) -> Self {
        let ImportedMember { owner, hard_state, snapshot, entries, cut: _, v3: _ } = imported;
        Self { owner, hard_state, snapshot, entries }
    }
}
