//! The preallocated spare WAL segment, which takes over when the current one is full.

use alloc::format;
use alloc::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{DIR, SPARE_NAME};
use crate::base::disk::{DiskError, DiskOps, FileId, Op, Ticket};

/// The next segment, before it has its final name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum SpareSegment {
    Absent,
    /// Its space is being allocated.
    Allocating(FileId, Ticket),
    /// Its space is being made durable.
    Syncing(FileId, Ticket),
    Ready(FileId),
    /// There was no space for it.
    Full(DiskError),
}

impl SpareSegment {
    /// Returns the temporary path, which the segment has until its header is durable.
    pub(super) fn path() -> Arc<str> {
        format!("{DIR}/{SPARE_NAME}").into()
    }

    /// Starts allocating a spare of `len` bytes.
    pub(super) fn prepare(len: u64, ops: &mut DiskOps) -> Self {
        let file = ops.file();
        let ticket = ops.ticket();
        ops.push(Op::Remove { path: Self::path() });
        ops.push(Op::Create { file, path: Self::path() });
        ops.push(Op::Preallocate { file, len, ticket });
        Self::Allocating(file, ticket)
    }

    /// Returns the ticket of the pending operation.
    pub(super) const fn ticket(&self) -> Option<Ticket> {
        match self {
            Self::Allocating(_, ticket) | Self::Syncing(_, ticket) => Some(*ticket),
            Self::Absent | Self::Ready(_) | Self::Full(_) => None,
        }
    }

    /// Takes the next step after the pending operation has succeeded.
    pub(super) fn advance(&mut self, ops: &mut DiskOps) {
        match *self {
            Self::Allocating(file, _) => {
                let ticket = ops.ticket();
                ops.push(Op::Sync { file, ticket });
                *self = Self::Syncing(file, ticket);
            }
            Self::Syncing(file, _) => *self = Self::Ready(file),
            Self::Absent | Self::Ready(_) | Self::Full(_) => {}
        }
    }

    /// Drops the spare after the pending operation has failed for lack of space.
    pub(super) fn discard(&mut self, error: DiskError, ops: &mut DiskOps) {
        self.remove(ops);
        *self = Self::Full(error);
    }

    /// Closes and removes the file, if there is one.
    pub(super) fn remove(&self, ops: &mut DiskOps) {
        if let Self::Allocating(file, _) | Self::Syncing(file, _) | Self::Ready(file) = *self {
            ops.push(Op::Close { file });
            ops.push(Op::Remove { path: Self::path() });
        }
    }
}
