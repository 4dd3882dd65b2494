//! The state at one point of the WAL, without the entries.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::{MAX_MARKS, SnapshotMark};
use crate::base::id::LogId;
use crate::raft::HardState;

/// The writer and the reader both derive this state from the records, and every segment header
/// repeats it. A mismatch shows that a segment does not belong to the log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LogState {
    pub(super) hard_state: HardState,
    /// The last entry of the log.
    pub(super) last: LogId,
    /// The newest snapshot marks, oldest first, at most [`MAX_MARKS`].
    pub(super) marks: Vec<LogId>,
}

impl LogState {
    pub(super) fn add_mark(&mut self, mark: SnapshotMark) {
        let id = mark.id();
        if matches!(mark, SnapshotMark::Installed(_)) {
            // The log no longer reaches back to older snapshots.
            self.marks.clear();
            self.last = id;
        }
        self.marks.retain(|existing| *existing != id);
        self.marks.push(id);
        if self.marks.len() > MAX_MARKS {
            self.marks.remove(0);
        }
    }

    /// Returns the index of the newest snapshot, or 0.
    pub(super) fn newest_mark(&self) -> u64 {
        self.marks.last().map_or(0, |id| id.index)
    }
}
