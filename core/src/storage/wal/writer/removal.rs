//! Removes the WAL segments that a durable snapshot covers.

use super::Wal;
use crate::base::disk::{DiskOps, Op};
use crate::storage::sync_dir;
use crate::storage::wal::DIR;

impl Wal {
    /// Keeps at least this many segments while the disk has space.
    pub(crate) const fn set_min_segments(&mut self, segments: usize) {
        self.min_segments = segments;
    }

    /// Removes the segments that hold only entries below `keep_from`, but keeps the minimum number of
    /// segments. Never removes entries that no durable snapshot covers.
    pub fn release(&mut self, keep_from: u64, ops: &mut DiskOps) {
        self.needed_from = keep_from.min(self.durable_snapshot_index.saturating_add(1));
        self.remove_all_but(self.min_segments, ops);
    }

    /// Removes all unneeded segments, to free space on a full disk.
    pub fn free_space(&mut self, ops: &mut DiskOps) {
        self.remove_all_but(0, ops);
    }

    pub(super) fn remove_all_but(&mut self, min_segments: usize, ops: &mut DiskOps) {
        while self.segments.len() > min_segments
            && self.segments.get(1).is_some_and(|next| next.base < self.needed_from)
        {
            self.to_remove.extend(self.segments.pop_front().map(|segment| segment.path));
        }
        self.remove_next(ops);
    }

    /// Removes the oldest released segment. Each removal is durable before the next begins, so a
    /// crash leaves no gap between segments.
    pub(super) fn remove_next(&mut self, ops: &mut DiskOps) {
        if self.removing.is_none()
            && !self.failed
            && let Some(path) = self.to_remove.front().cloned()
        {
            ops.push(Op::Remove { path });
            self.removing = Some(sync_dir(DIR, ops));
        }
    }

    pub(super) fn handle_removed(&mut self, ops: &mut DiskOps) {
        self.removing = None;
        self.to_remove.pop_front();
        self.remove_next(ops);
        if self.removing.is_none() {
            self.retry(ops);
        }
    }
}
