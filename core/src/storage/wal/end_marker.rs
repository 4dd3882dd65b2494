//! Records how far the log reaches, so that a start notices the loss of its end.
//!
//! A *marker* is the name of an empty file, so it needs no disk space and cannot be torn. It is in
//! the data directory, so it outlives a `-wal-dir`. It moves only after the log is durable that far:
//! a crash can leave an older marker, but never one that claims too much.

use alloc::format;
use alloc::sync::Arc;

use serde::{Deserialize, Serialize};

use super::name;
use crate::base::disk::{DirEntry, DiskOps, Op};
use crate::storage::disk_state::ROOT;

/// The extension of a marker's file.
pub(crate) const EXTENSION: &str = "wal-end";

/// Releases before 0.4.0 ignore this name.
const DURABLE_EXTENSION: &str = "durable.wal-end";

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

    /// Removes the older markers if this one is in the listing of [`ROOT`], and otherwise creates it.
    pub(crate) fn maintain(self, root: &[DirEntry], ops: &mut DiskOps) {
        if !Self::find(root).any(|found| found == self) {
            return move_marker(None, self.path(), ops);
        }
        let older = Self::find(root).filter(|found| *found < self);
        ops.extend(older.map(|found| Op::Remove { path: found.path() }));
    }
}

/// The offset up to which a segment is durable. Damage to the end of the log cannot erase it, unlike
/// the durable offsets in the batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct DurableMarker {
    pub(crate) sequence: u64,
    pub(crate) offset: u64,
}

impl DurableMarker {
    /// Returns the markers in a listing of [`ROOT`].
    pub(crate) fn find(root: &[DirEntry]) -> impl Iterator<Item = Self> {
        let numbers = root.iter().filter_map(|entry| name::parse(&entry.name, DURABLE_EXTENSION));
        numbers.map(|(sequence, offset)| Self { sequence, offset })
    }

    /// Returns the highest offset that a listing of [`ROOT`] has for a segment, or 0.
    pub(crate) fn offset_of(sequence: u64, root: &[DirEntry]) -> u64 {
        plant!(IgnoreDurableMarker, return 0);
        let own = Self::find(root).filter(|it| it.sequence == sequence);
        own.map(|it| it.offset).max().unwrap_or(0)
    }

    pub(crate) fn path(self) -> Arc<str> {
        format!("{ROOT}/{}", name::format(self.sequence, self.offset, DURABLE_EXTENSION)).into()
    }
}

/// Renames a marker, which needs neither an inode nor a file descriptor, or creates the first one.
///
/// The caller must list or sync [`ROOT`] next, because that operation reports a failed rename.
pub(crate) fn move_marker(from: Option<Arc<str>>, to: Arc<str>, ops: &mut DiskOps) {
    match from {
        Some(from) => ops.push(Op::Rename { from, to }),
        None => {
            let file = ops.file();
            ops.extend([Op::Create { file, path: to }, Op::Close { file }]);
        }
    }
}
