//! Checkpoints.

use super::snap;
use crate::keyspace::segment;

/// Where the segments are, relative to the data directory.
pub const SEGMENT_DIR: &str = segment::DIR;

/// Whether a file of the data directory never changes, and may be large. A driver should answer
/// [`Op::Read`](crate::base::disk::Op::Read) for it with a memory mapping: the v3 values in it then
/// take no heap.
pub fn is_immutable(path: &str) -> bool {
    path.starts_with(SEGMENT_DIR) && path.ends_with(".seg")
        || path.starts_with(snap::DIR) && path.ends_with(".snap")
}
