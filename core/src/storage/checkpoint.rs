//! Checkpoints: snapshots whose v3 records are in segments.
//!
//! ```text
//! quorate/snap/TERM-INDEX.snap   the v2 store, users and alarms, and a manifest in place of the v3 keys
//! quorate/segments/ID.seg        immutable files of records, shared by successive checkpoints
//! ```
//!
//! The v3 history only grows at its end, so a checkpoint writes only the records since the last one. A
//! compaction drops records. The manifest lists them until their segment is rewritten without them.
//!
//! Segments are durable before the snapshot file that lists them is written. That file counts once the
//! log has its mark, like any other snapshot.

mod catalog;
mod files;
mod manifest;
mod verifier;
mod work;
mod writer;

pub use crate::compat::storage::checkpoint::*;
pub(crate) use catalog::Catalog;
pub(crate) use files::{SegmentEvent, SegmentFiles, SegmentWriter};
pub(crate) use manifest::{LoadedSnapshot, encode_manifest, listed_segments, load};
pub(crate) use verifier::SegmentVerifier;
pub use work::{CheckpointResult, CheckpointTask};
pub(crate) use work::{ResultKind, TaskKind};
pub(crate) use writer::{CheckpointLimits, CheckpointWriter};

use super::snap;
use crate::base::disk::{DiskError, DiskOps, OpResult};
use crate::base::id::CallId;
use crate::state::v3::keyspace::segment::{self, SegmentId};

/// Where the segments are, relative to the data directory.
pub const SEGMENT_DIR: &str = segment::DIR;

/// Whether a file of the data directory never changes, and may be large. A driver should answer
/// [`Op::Read`](crate::base::disk::Op::Read) for it with a memory mapping: the v3 values in it then
/// take no heap.
pub fn is_immutable(path: &str) -> bool {
    path.starts_with(SEGMENT_DIR) && path.ends_with(".seg")
        || path.starts_with(snap::DIR) && path.ends_with(".snap")
}

/// The disk, and the threads for long computations.
pub(crate) trait CheckpointIo {
    /// The disk operations of this turn.
    fn disk_ops(&mut self) -> &mut DiskOps;

    /// Starts a computation. Its [`Completion`] has the returned ID.
    fn compute(&mut self, work: TaskKind) -> CallId;
}

/// The end of something that was started through [`CheckpointIo`]. It may belong to another part of the member.
#[derive(Clone, Copy)]
pub(crate) enum Completion<'a> {
    Disk(&'a OpResult),
    Work(CallId, &'a ResultKind),
}

/// Why segments cannot be written or read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SegmentError {
    Disk(DiskError),
    /// The segment is missing, or its checksum is wrong.
    Damaged(SegmentId),
}
