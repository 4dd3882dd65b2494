//! The state at one point of the log, without the entries themselves.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::{MAX_MARKS, SnapshotMark};
use crate::base::id::LogId;
use crate::raft::HardState;

/// The state at one point of the log. Writer and reader both derive it from the records, and every
/// segment header repeats it. If the two disagree, the segment does not belong there.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LogState {
    /// The newest hard state.
    pub(super) hard_state: HardState,
    /// The last entry of the log.
    pub(super) last: LogId,
    /// The newest snapshot marks, oldest first, at most [`MAX_MARKS`].
    pub(super) marks: Vec<LogId>,
}

impl LogState {
    /// Adds a snapshot mark.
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

    /// The index of the newest snapshot, or 0.
    pub(super) fn newest_mark(&self) -> u64 {
        self.marks.last().map_or(0, |id| id.index)
    }
}
