//! Rewrites the end of a segment.
//!
//! A failed sync may drop the written data, and a later successful sync says nothing about it. So
//! everything that is not known to be durable is written again, through a new handle.

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::DIR;
use super::writer::sync_dirs;
use crate::base::disk::{DiskError, DiskOps, FileId, Op, Ticket};

/// A repair of the current segment.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct SegmentRepair {
    /// The offsets and the data to write.
    writes: Vec<(u64, Bytes)>,
    /// The operations that have not finished yet.
    pending: Vec<Ticket>,
    /// The error because of which the repair must be retried.
    space_error: Option<DiskError>,
}

impl SegmentRepair {
    /// Opens the segment at `path`, writes to it, and makes the data and the file's name durable.
    /// Returns the repair and the new handle of the segment.
    pub(super) fn begin(
        writes: Vec<(u64, Bytes)>,
        path: &Arc<str>,
        ops: &mut DiskOps,
    ) -> (Self, FileId) {
        let file = ops.file();
        ops.push(Op::Open { file, path: path.clone() });
        for (at, bytes) in &writes {
            ops.push(Op::Write { file, at: *at, bytes: bytes.clone() });
        }
        let synced = ops.ticket();
        ops.push(Op::Sync { file, ticket: synced });
        // A visible name need not be durable, nor need those of the directories above.
        let mut pending = sync_dirs(&[DIR, "quorate", ""], ops);
        pending.push(synced);
        (Self { writes, pending, space_error: None }, file)
    }

    /// A repair that waits for space, because `writes` were lost for lack of it. The operations in
    /// `pending` have not finished yet.
    pub(super) fn after_no_space(
        writes: Vec<(u64, Bytes)>,
        pending: Vec<Ticket>,
        error: &DiskError,
    ) -> Self {
        Self { writes, pending, space_error: Some(error.clone()) }
    }

    /// Shows each piece of data that is written.
    pub(super) fn for_each_write(&mut self, change: impl Fn(&mut Bytes)) {
        self.writes.iter_mut().for_each(|(_, bytes)| change(bytes));
    }

    pub(super) fn waits_for(&self, ticket: Ticket) -> bool {
        self.pending.contains(&ticket)
    }

    /// Records a finished operation. Returns true once the repair is complete.
    pub(super) fn handle_done(&mut self, ticket: Ticket) -> bool {
        self.pending.retain(|other| *other != ticket);
        self.pending.is_empty() && self.space_error.is_none()
    }

    /// Records an operation that failed for lack of space.
    pub(super) fn handle_no_space(&mut self, ticket: Ticket, error: &DiskError) {
        self.pending.retain(|other| *other != ticket);
        self.space_error = Some(error.clone());
    }

    /// Why the repair failed, if it did.
    pub(super) const fn space_error(&self) -> Option<&DiskError> {
        self.space_error.as_ref()
    }

    /// Whether the repair has failed and all its operations have finished.
    pub(super) fn can_retry(&self) -> bool {
        self.space_error.is_some() && self.pending.is_empty()
    }

    /// Takes the data that must be written again.
    pub(super) fn take_writes(&mut self) -> Vec<(u64, Bytes)> {
        core::mem::take(&mut self.writes)
    }
}
