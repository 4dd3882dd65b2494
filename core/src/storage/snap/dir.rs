//! Lists the snapshot files on disk, and removes those that are no longer needed.
//!
//! A file counts only once the log has its [mark](crate::storage::wal::SnapshotMark).

use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::{DIR, SPOOL, path};
use crate::base::disk::{DirEntry, DiskOps, Op};
use crate::base::id::LogId;
use crate::storage::wal::{MAX_MARKS, name};

/// A file whose name is that of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotCandidate {
    /// The last entry that it covers.
    pub id: LogId,
    /// The file, relative to the data directory.
    pub path: Arc<str>,
}

/// Returns the snapshot files in the listing of [`DIR`], newest first.
pub fn candidates(listing: &[DirEntry]) -> Vec<SnapshotCandidate> {
    let mut found: Vec<SnapshotCandidate> = listing
        .iter()
        .filter(|entry| !entry.is_dir)
        .filter_map(|entry| name::parse(&entry.name, "snap"))
        .map(|(term, index)| LogId { term, index })
        .map(|id| SnapshotCandidate { id, path: path(id, "snap").into() })
        .collect();
    found.sort_by_key(|candidate| core::cmp::Reverse((candidate.id.index, candidate.id.term)));
    found
}

/// Returns the index after which the log must be kept, or `None` with fewer than two snapshots.
/// The log must reach the second newest snapshot, in case the newest is unreadable. The newest file
/// may not be marked yet, so the third newest is used if it exists.
pub fn oldest_needed(listing: &[DirEntry]) -> Option<u64> {
    let found = candidates(listing);
    found.get(2).or_else(|| found.get(1)).map(|candidate| candidate.id.index)
}

/// Tracks the retained snapshot files, and removes older ones.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SnapshotDir {
    /// Oldest first.
    retained: Vec<LogId>,
    max_files: usize,
}

impl SnapshotDir {
    /// Retains as many snapshots as the log has marks for, and removes temporary and unmarked files.
    pub fn new(listing: &[DirEntry], marks: &[LogId], ops: &mut DiskOps) -> Self {
        Self::with_max_files(MAX_MARKS, listing, marks, ops)
    }

    /// Retains up to `max_files` snapshots, given the listing of [`DIR`] and the log's marks,
    /// oldest first. Removes temporary and unmarked files, so no snapshot may be in progress. The
    /// log keeps only the newest marks, so older files are assumed to have had one.
    pub(crate) fn with_max_files(
        max_files: usize,
        listing: &[DirEntry],
        marks: &[LogId],
        ops: &mut DiskOps,
    ) -> Self {
        let files = listing.iter().filter(|entry| !entry.is_dir);
        for entry in files {
            let path = format!("{DIR}/{}", entry.name);
            if name::parse(&entry.name, "tmp").is_some() || path == SPOOL {
                ops.push(Op::Remove { path: path.into() });
            }
        }
        let mut retained = Vec::new();
        for candidate in candidates(listing) {
            let predates_marks = marks.len() == MAX_MARKS && candidate.id.index < marks[0].index;
            if (predates_marks || marks.contains(&candidate.id)) && retained.len() < max_files {
                retained.insert(0, candidate.id);
            } else {
                ops.push(Op::Remove { path: candidate.path });
            }
        }
        Self { retained, max_files }
    }

    /// Adds a saved snapshot whose mark is durable, and removes the oldest ones.
    pub(crate) fn on_mark_durable(&mut self, id: LogId, ops: &mut DiskOps) {
        self.retained.retain(|kept| *kept != id);
        self.retained.push(id);
        self.remove_all_but(self.max_files, ops);
    }

    /// Removes all but the newest two snapshots, to free space on a full disk.
    pub fn free_space(&mut self, ops: &mut DiskOps) {
        self.remove_all_but(2, ops);
    }

    pub(crate) fn remove(&mut self, id: LogId, ops: &mut DiskOps) {
        self.retained.retain(|kept| *kept != id);
        ops.push(Op::Remove { path: path(id, "snap").into() });
    }

    fn remove_all_but(&mut self, count: usize, ops: &mut DiskOps) {
        while self.retained.len() > count {
            ops.push(Op::Remove { path: path(self.retained.remove(0), "snap").into() });
        }
    }

    /// Returns the retained snapshots, oldest first.
    pub fn kept(&self) -> &[LogId] {
        &self.retained
    }
}
