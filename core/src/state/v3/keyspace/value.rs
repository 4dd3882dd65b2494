//! A long value, which moves from the heap into a segment.
//!
//! Trees, the history, leases and old images share one record. A lock within the record lets its value
//! move for all of them at once, without a copy of any structure. Only the location changes, so an image
//! stays immutable for its readers.

use core::num::NonZeroU64;
use core::panic::RefUnwindSafe;

use bytes::Bytes;
use spin::RwLock;

use super::segment::{self, SegmentId};

/// How the message begins with which the core panics rather than return a damaged value.
///
/// A segment is verified before its values are used, but a mapped file is read from the disk again
/// later. No read or apply can continue without the value, so a driver should end the process.
pub const DAMAGED_VALUE: &str = "a stored value has a wrong checksum";

/// A value outside its record. The default is empty.
#[derive(Default)]
pub(super) struct LongValue(RwLock<ValueLocation>);

// No code panics while it holds the lock.
impl RefUnwindSafe for LongValue {}

#[derive(Clone, Default)]
struct ValueLocation {
    /// In a segment, the value is followed by its checksum.
    bytes: Bytes,
    segment: Option<NonZeroU64>,
}

impl LongValue {
    pub(super) fn new(bytes: Bytes) -> Self {
        Self(RwLock::new(ValueLocation { bytes, segment: None }))
    }

    /// The length in bytes. It does not touch the segment.
    pub(super) fn len(&self) -> usize {
        let location = self.0.read();
        location.bytes.len() - if location.segment.is_some() { segment::CRC_LEN } else { 0 }
    }

    pub(super) fn is_in_segment(&self) -> bool {
        self.0.read().segment.is_some()
    }

    /// The content.
    ///
    /// # Panics
    /// If it was damaged on the disk: see [`DAMAGED_VALUE`].
    pub(super) fn get(&self) -> Bytes {
        // A page fault can take long, so the lock is released first.
        let ValueLocation { mut bytes, segment } = self.0.read().clone();
        if let Some(id) = segment {
            assert!(segment::is_intact(&bytes), "{DAMAGED_VALUE} in {}", SegmentId(id).path());
            bytes.truncate(bytes.len() - segment::CRC_LEN);
        }
        bytes
    }

    /// Reads from `stored` from now on: the same content and its checksum, in a segment.
    pub(super) fn relocate(&self, segment: SegmentId, stored: Bytes) {
        let location = ValueLocation { bytes: stored, segment: Some(segment.0) };
        // The old memory is freed after the lock is released.
        let _old = core::mem::replace(&mut *self.0.write(), location);
    }
}
