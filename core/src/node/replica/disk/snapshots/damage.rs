//! The share of snapshots in a repair: new ones take the place of damaged files.

use super::{SavedSnapshot, Snapshots};
use crate::base::disk::DiskOps;
use crate::base::id::LogId;
use crate::node::replica::context::Context;
use crate::node::replica::disk::durable_log::DurableLog;
use crate::state::v3::keyspace::segment::SegmentId;
use crate::storage::checkpoint::StoredFile;

impl SavedSnapshot {
    pub(super) fn is_damaged(&self, cx: &Context) -> bool {
        cx.damage.files.iter().any(|file| self.uses(file))
    }

    fn uses(&self, file: &StoredFile) -> bool {
        match file {
            StoredFile::Snapshot(id) => *id == self.last,
            StoredFile::Segment(id) => {
                self.catalog.iter().flat_map(|it| it.files()).any(|(listed, _)| listed == *id)
            }
            StoredFile::Small(_) | StoredFile::Log(_) => false,
        }
    }
}

impl Snapshots {
    /// The last two snapshots, from which a start can load.
    fn usable(&self) -> impl Iterator<Item = LogId> {
        self.dir.kept().iter().rev().take(2).copied()
    }

    /// Their files, each with its minimum length.
    pub(crate) fn needed_files(&self) -> impl Iterator<Item = (StoredFile, u64)> {
        let segments = self.files.listed().map(|(id, len)| (StoredFile::Segment(id), len));
        self.usable().map(|id| (StoredFile::Snapshot(id), 1)).chain(segments)
    }

    pub(crate) fn newest_uses(&self, file: &StoredFile) -> bool {
        self.newest.as_ref().is_some_and(|newest| newest.uses(file))
    }

    pub(crate) fn lists_segment(&self, id: SegmentId) -> bool {
        self.files.is_listed(id) || self.newest_uses(&StoredFile::Segment(id))
    }

    /// Removes a damaged snapshot file, unless it is still needed. Returns whether it is.
    pub(crate) fn retire_snapshot(&mut self, id: LogId, ops: &mut DiskOps) -> bool {
        let is_needed =
            self.usable().any(|it| it == id) || self.newest_uses(&StoredFile::Snapshot(id));
        if !is_needed {
            self.dir.remove(id, ops);
        }
        is_needed
    }

    /// Whether a snapshot would advance a repair, and if so, whether it must have new entries.
    pub(super) fn repair_needs_entries(&self, cx: &Context, log: &DurableLog) -> Option<bool> {
        let replaceable = cx.damage.files.iter().filter(|file| match file {
            StoredFile::Small(_) => false,
            StoredFile::Log(path) => log.wal().active_file().is_some_and(|it| *it.0 != **path),
            StoredFile::Snapshot(_) => true,
            StoredFile::Segment(id) => !cx.damage.suspects.contains(id),
        });
        replaceable.map(|file| !self.newest_uses(file)).min()
    }
}
