//! Chooses the snapshot that a member starts from.

use alloc::format;
use alloc::vec::Vec;

use super::path;
use crate::base::failure::{Failure, FailureKind, Text};
use crate::base::id::LogId;
use crate::raft::Snapshot;

/// The snapshot from which a member starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotChoice {
    /// The snapshot; `None` if the log holds everything from the first entry on.
    pub snapshot: Option<Snapshot>,
    /// Newer snapshots that are marked in the log but unreadable. The caller should report them.
    pub skipped: Vec<LogId>,
}

/// Chooses the newest snapshot that is marked (recorded as durable) in the log, readable, and not
/// older than the log's base. `base` and `marks` come from
/// [`RecoveredWal`](crate::storage::wal::RecoveredWal). `readable` holds this member's decoded
/// snapshots. It may omit those that are older than an intact, marked snapshot.
/// The snapshots in `incomplete` are intact files that lack an intact segment.
///
/// # Errors
/// No snapshot qualifies, and the log does not begin at the first entry.
pub(crate) fn choose(
    base: LogId,
    marks: &[LogId],
    mut readable: Vec<Snapshot>,
    incomplete: &[LogId],
) -> Result<SnapshotChoice, Failure> {
    let mut skipped = Vec::new();
    let oldest = base.index;
    plant!(RefuseSnapshotAtBase, let oldest = oldest + 1);
    for mark in marks.iter().rev().take_while(|mark| mark.index >= oldest) {
        if let Some(at) = readable.iter().position(|snapshot| snapshot.last == *mark) {
            return Ok(SnapshotChoice { snapshot: Some(readable.swap_remove(at)), skipped });
        }
        skipped.push(*mark);
    }
    if base.index == 0 {
        return Ok(SnapshotChoice { snapshot: None, skipped });
    }
    let mut failure = Failure::damaged(format!(
        "the log begins after entry {}, but no snapshot up to that entry can be read",
        base.index
    ))
    .with_kind(FailureKind::MissingSnapshot);
    for id in skipped.into_iter().filter(|id| !incomplete.contains(id)) {
        failure = failure.hint(Text::file(&path(id, "snap")).then(" is missing or damaged"));
    }
    Err(failure)
}
