//! Rewrites the end of a WAL segment after a restart or a full disk.
//!
//! A failed sync may drop the written data, and a later successful sync does not report that. So
//! all data that is not known to be durable is written again, through a new file handle.

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::DIR;
use crate::base::disk::{DiskError, DiskOps, FileId, Op, Ticket};
use crate::storage::disk_state::ROOT;
use crate::storage::sync_dirs;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct SegmentRepair {
    /// The offsets and the data to write.
    pub(super) writes: Vec<(u64, Bytes)>,
    /// The operations that have not finished yet.
    pending: Vec<Ticket>,
    /// Set if the repair failed for lack of space, and must be retried.
    pub(super) space_error: Option<DiskError>,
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
        // The file's name and the names of its parent directories may not be durable yet.
        let mut pending = sync_dirs(&[DIR, ROOT, ""], ops);
        pending.push(synced);
        (Self { writes, pending, space_error: None }, file)
    }

    /// Creates a repair that waits for space, because a full disk has lost `writes`.
    pub(super) fn after_no_space(
        writes: Vec<(u64, Bytes)>,
        pending: Vec<Ticket>,
        error: &DiskError,
    ) -> Self {
        Self { writes, pending, space_error: Some(error.clone()) }
    }

    pub(super) fn waits_for(&self, ticket: Ticket) -> bool {
        self.pending.contains(&ticket)
    }

    /// Records a finished operation. Returns true once the repair is complete.
    pub(super) fn handle_done(&mut self, ticket: Ticket) -> bool {
        self.pending.retain(|other| *other != ticket);
        self.pending.is_empty() && self.space_error.is_none()
    }

    pub(super) fn handle_no_space(&mut self, ticket: Ticket, error: &DiskError) {
        self.pending.retain(|other| *other != ticket);
        self.space_error = Some(error.clone());
    }

    /// Whether the repair has failed and all its operations have finished.
    pub(super) fn can_retry(&self) -> bool {
        self.space_error.is_some() && self.pending.is_empty()
    }
}
