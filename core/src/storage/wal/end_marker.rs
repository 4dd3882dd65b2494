//! Records how far the log reaches, so that a start notices a deleted or truncated last segment.
//!
//! The record is the name of an empty file, so it needs no disk space and cannot be torn. It is in
//! the data directory, so it outlives a `-wal-dir`. It is created only after its segment is durable,
//! and is never synced: a crash can leave an older marker, but never one that claims too much.

use alloc::format;
use alloc::sync::Arc;

use serde::{Deserialize, Serialize};

use super::name;
use crate::base::disk::{DirEntry, DiskOps, Op};
use crate::storage::disk_state::ROOT;

/// The extension of a marker's file.
pub(crate) const EXTENSION: &str = "wal-end";

/// The last segment of a log, and the length of its file. Markers only grow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct EndMarker {
    pub(crate) sequence: u64,
    pub(crate) len: u64,
}

impl EndMarker {
    /// Returns the markers in a listing of [`ROOT`].
    pub(crate) fn find(root: &[DirEntry]) -> impl Iterator<Item = Self> {
        let numbers = root.iter().filter_map(|entry| name::parse(&entry.name, EXTENSION));
        numbers.map(|(sequence, len)| Self { sequence, len })
    }

    pub(crate) fn path(self) -> Arc<str> {
        format!("{ROOT}/{}", name::format(self.sequence, self.len, EXTENSION)).into()
    }

    /// Creates the file, unless it exists. [`Self::maintain`] makes up for a failure.
    pub(super) fn create(self, ops: &mut DiskOps) {
        let file = ops.file();
        ops.extend([Op::Create { file, path: self.path() }, Op::Close { file }]);
    }

    /// Removes the older markers if this one is in the listing of [`ROOT`], and otherwise creates it.
    pub(crate) fn maintain(self, root: &[DirEntry], ops: &mut DiskOps) {
        if !Self::find(root).any(|found| found == self) {
            return self.create(ops);
        }
        let older = Self::find(root).filter(|found| *found < self);
        ops.extend(older.map(|found| Op::Remove { path: found.path() }));
    }
}
