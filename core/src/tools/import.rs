//! Imports the data directory of a stopped etcd 2.x or 3.4 member.
//!
//! This is the way from etcd to Quorate that needs no running cluster. The member keeps its
//! identity, its log, its keys of both APIs and all that it had acknowledged, with the same IDs and
//! indexes. etcd's own files are never written to.
//!
//! ```text
//!   segments ─▶ frames ─▶ log ──┐
//!   snapshots ─▶ snap ──────────┼─▶ source ─▶ Imported ─▶ a directory, or compare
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
    /// Its member ID and cluster ID.
    pub owner: LogOwner,
    /// Its term, its vote and its commit index.
    pub hard_state: HardState,
    /// The newest snapshot that is sound. `None` if the log reaches back to its first entry. If clients
    /// have used the v3 API, the import makes this snapshot, with the data of both APIs.
    pub snapshot: Option<Snapshot>,
    /// The log after the snapshot.
    pub entries: Vec<Entry>,
    /// The unfinished end of the log that a crash had left. It is not imported.
    pub cut: Option<EtcdTornTail>,
    /// What the member had for the v3 API. `None` if the API was never used.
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
