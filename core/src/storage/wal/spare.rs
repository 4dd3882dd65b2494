//! The preallocated spare WAL segment, which takes over when the current one is full.

use alloc::format;
use alloc::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{DIR, SPARE_NAME};
use crate::base::disk::{DiskError, DiskOps, FileId, Op, Ticket};

/// How many bytes are allocated at a time. A file system without `fallocate` fills them with zeros, and
/// the writes of the log wait for that.
pub(crate) fn allocation_chunk(segment_bytes: u64) -> u64 {
    (segment_bytes / 64).max(64 << 10)
}

/// The next segment, before it has its final name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum SpareSegment {
    Absent,
    /// Its space is being allocated, up to this length.
    Allocating(FileId, Ticket, u64),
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
        ops.push(Op::Remove { path: Self::path() });
        ops.push(Op::Create { file, path: Self::path() });
        Self::allocate(file, len.min(allocation_chunk(len)), ops)
    }

    fn allocate(file: FileId, len: u64, ops: &mut DiskOps) -> Self {
        let ticket = ops.ticket();
        ops.push(Op::Preallocate { file, len, ticket });
        Self::Allocating(file, ticket, len)
    }

    /// Returns the ticket of the pending operation.
    pub(super) const fn ticket(&self) -> Option<Ticket> {
        match self {
            Self::Allocating(_, ticket, _) | Self::Syncing(_, ticket) => Some(*ticket),
            Self::Absent | Self::Ready(_) | Self::Full(_) => None,
        }
    }

    /// Takes the next step after the pending operation has succeeded. The file needs `len` bytes in
    /// the end, and `due` bytes now.
    pub(super) fn advance(&mut self, len: u64, due: u64, ops: &mut DiskOps) {
        match *self {
            Self::Allocating(file, _, done) if done < len => {
                *self = Self::allocate(file, (done + allocation_chunk(len)).max(due).min(len), ops);
            }
            Self::Allocating(file, ..) => {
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
        if let Self::Allocating(file, ..) | Self::Syncing(file, _) | Self::Ready(file) = *self {
            ops.push(Op::Close { file });
            ops.push(Op::Remove { path: Self::path() });
        }
    }
}
