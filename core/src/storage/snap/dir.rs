//! The snapshot files on disk, and which of them can be removed.

use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::{DIR, path};
use crate::base::disk::{DirEntry, DiskOps, Op};
use crate::base::id::LogId;
use crate::storage::wal::{MAX_MARKS, name};

/// A snapshot file, going by its name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotCandidate {
    /// The last entry that it covers.
    pub id: LogId,
    /// The file, relative to the data directory.
    pub path: Arc<str>,
}

/// The snapshot files among the entries of [`DIR`], newest first.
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

/// The entry after which the log is needed: the last one of the second newest snapshot, in case the
/// newest cannot be read. The newest file may have no mark yet, so the third newest counts if there
/// is one. `None` if there are fewer than two files.
pub fn oldest_needed(listing: &[DirEntry]) -> Option<u64> {
    let found = candidates(listing);
    found.get(2).or_else(|| found.get(1)).map(|candidate| candidate.id.index)
}

/// The snapshot files that are kept, and the removal of the others.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SnapshotDir {
    /// Oldest first.
    retained: Vec<LogId>,
    /// How many are kept.
    max_files: usize,
}

impl SnapshotDir {
    /// Keeps as many snapshots as the log has marks. See [`keeping`](Self::keeping).
    pub fn new(listing: &[DirEntry], marks: &[LogId], ops: &mut DiskOps) -> Self {
        Self::keeping(MAX_MARKS, listing, marks, ops)
    }

    /// Starts from the listing of [`DIR`] and the marks of the log, oldest first. Removes temporary
    /// files and files without a mark, so no snapshot may be in the making. The log remembers only
    /// the newest marks; files older than those had one.
    pub fn keeping(
        max_files: usize,
        listing: &[DirEntry],
        marks: &[LogId],
        ops: &mut DiskOps,
    ) -> Self {
        let temporary = listing
            .iter()
            .filter(|entry| !entry.is_dir && name::parse(&entry.name, "tmp").is_some());
        for entry in temporary {
            ops.push(Op::Remove { path: format!("{DIR}/{}", entry.name).into() });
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
    pub fn marked(&mut self, id: LogId, ops: &mut DiskOps) {
        self.retained.retain(|kept| *kept != id);
        self.retained.push(id);
        while self.retained.len() > self.max_files {
            ops.push(Op::Remove { path: path(self.retained.remove(0), "snap").into() });
        }
    }

    /// Removes all but the newest two, because the disk has no space.
    pub fn free_space(&mut self, ops: &mut DiskOps) {
        while self.retained.len() > 2 {
            ops.push(Op::Remove { path: path(self.retained.remove(0), "snap").into() });
        }
    }

    /// The snapshots that are kept, oldest first.
    pub fn kept(&self) -> &[LogId] {
        &self.retained
    }
}
