//! Reads the data directory of etcd 2.0 to 3.7, for an import or for a takeover at startup.
//!
//! ```text
//!   segments ─▶ frames ─▶ log ─▶ translate ─┐
//!   snapshots ─▶ snap (up to etcd 3.5) ─────┼─▶ source ─▶ ImportedMember
//!   database ─▶ v3, membership (from 3.6) ──┘
//! ```

mod crc32c;
mod frames;
mod log;
mod membership;
mod refusals;
mod restored;
mod snap;
mod source;
mod translate;
mod v3;

#[cfg(test)]
mod tests;

use alloc::vec::Vec;

use crate::base::id::LogOwner;
use crate::raft::{Entry, HardState, Snapshot};
use crate::storage::directory::DataDirContent;

pub use log::EtcdTornTail;
pub(crate) use source::DATABASE_FILE;
pub use source::{EtcdDirReader, EtcdFile, EtcdLayout, EtcdSubdir, LAYOUTS};
pub use v3::V3ImportSummary;

/// A member as etcd's data directory describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImportedMember {
    /// The member ID and cluster ID. If the directory is fresh from `etcdutl snapshot restore`, the
    /// cluster ID is new, and depends on the restored data.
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
        let ImportedMember { owner, mut hard_state, snapshot, entries, cut: _, v3: _ } = imported;
        // etcd writes a new term after its entries, so a power loss can keep only the entries.
        if let Some(last) = entries.last().filter(|last| last.term > hard_state.term) {
            hard_state = HardState { term: last.term, vote: None, ..hard_state };
        }
        Self { owner, hard_state, snapshot, entries }
    }
}
