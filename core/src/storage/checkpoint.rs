//! Checkpoints: incremental snapshots that store the v3 records in segment files.
//!
//! ```text
//! quorate/snap/TERM-INDEX.snap   the v2 store, users, alarms, and a manifest of the segments
//! quorate/segments/ID.seg        immutable files of records, shared by successive checkpoints
//! ```
//!
//! The v3 history is append-only, so a checkpoint writes only the records since the previous one.
//! The manifest lists the records that compactions have dropped, until their segment is rewritten.
//!
//! Segments are durable before the snapshot file that lists them is written. Like any snapshot,
//! that file takes effect once the log has its [mark](super::wal::SnapshotMark).

mod files;
mod load;
pub(crate) mod records;
pub(crate) mod salvage;
mod scrub;
mod verifier;
mod work;
mod writer;

pub(crate) use super::catalog::Catalog;
pub(crate) use files::{SegmentEvent, SegmentFiles, SegmentWriter, StagedSegment};
pub(crate) use load::{LoadedSnapshot, listed_segments, load, load_with};
pub(crate) use scrub::StoredFile;
pub(crate) use verifier::SegmentVerifier;
pub(crate) use work::{
    HashProgress, PendingHash, ResultKind, StorageTask, StorageTaskResult, TaskKind,
};
pub(crate) use writer::CheckpointWriter;

use super::{etcd_files, snap};
use crate::base::disk::{DiskError, DiskOps, OpResult};
use crate::base::id::CallId;
use crate::state::v3::keyspace::segment::{self, SegmentId};

/// The directory of the segments, relative to the data directory.
pub const SEGMENT_DIR: &str = segment::DIR;

/// Whether a file in the data directory is immutable and may be large. A driver should serve
/// [`Op::Read`](crate::base::disk::Op::Read) for it by memory mapping, so that values take no heap.
pub fn is_immutable(path: &str) -> bool {
    path.starts_with(SEGMENT_DIR) && path.ends_with(".seg")
        || path.starts_with(snap::DIR) && path.ends_with(".snap")
        || path == snap::SPOOL
        || etcd_files::is_read_by_takeover(path)
}

/// The size limits of a checkpoint, in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CheckpointLimits {
    /// A segment ends with the record that brings it to this size.
    pub(crate) segment: u64,
    /// The maximum to copy from old segments. It limits how long the checkpoint takes, because new
    /// values stay on the heap until it is complete.
    pub(crate) rewrite: u64,
}

/// Access to the disk and to background threads.
pub(crate) trait CheckpointIo {
    fn disk_ops(&mut self) -> &mut DiskOps;

    /// Starts a background task. Its [`Completion`] has the returned ID.
    fn compute(&mut self, work: TaskKind) -> CallId;
}

/// A finished disk operation or task. It may belong to another component of the member.
#[derive(Clone, Copy)]
pub(crate) enum Completion<'a> {
    Disk(&'a OpResult),
    Work(CallId, &'a ResultKind),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SegmentError {
    Disk(DiskError),
    /// The segment is missing, or its checksum is wrong.
    Damaged(SegmentId),
}
