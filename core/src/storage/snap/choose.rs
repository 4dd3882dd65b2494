//! Which snapshot a member starts from.

use alloc::format;
use alloc::vec::Vec;

use super::path;
use crate::base::error::Refusal;
use crate::base::id::LogId;
use crate::raft::Snapshot;

/// What a member starts from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotChoice {
    /// The snapshot; `None` if the log holds everything from the first entry on.
    pub snapshot: Option<Snapshot>,
    /// Newer snapshots that the log names, but that cannot be read. The caller should report them.
    pub skipped: Vec<LogId>,
}

/// Chooses the newest snapshot that the log names, that can be read, and that the log reaches back
/// to. `base` and `marks` are those of [`RecoveredWal`](crate::storage::wal::RecoveredWal). `readable`
/// holds the decoded snapshots that belong to this member. Once a marked one is sound, older files
/// need not be read.
///
/// # Errors
/// If there is none, and the log does not begin at the first entry.
pub fn choose(
    base: LogId,
    marks: &[LogId],
    mut readable: Vec<Snapshot>,
) -> Result<SnapshotChoice, Refusal> {
    let mut skipped = Vec::new();
    for mark in marks.iter().rev() {
        if mark.index < base.index + u64::from(planted!(RefuseSnapshotAtBase)) {
            break;
        }
        if let Some(at) = readable.iter().position(|snapshot| snapshot.last == *mark) {
            return Ok(SnapshotChoice { snapshot: Some(readable.swap_remove(at)), skipped });
        }
        skipped.push(*mark);
    }
    if base.index == 0 {
        return Ok(SnapshotChoice { snapshot: None, skipped });
    }
    let mut refusal = Refusal::new(format!(
        "the log begins after entry {}, but no snapshot up to that entry can be read",
        base.index
    ));
    for id in skipped {
        refusal = refusal.hint(format!("{} is missing or damaged", path(id, "snap")));
    }
    Err(refusal.of_data())
}
