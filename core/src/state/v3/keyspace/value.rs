//! Long v3 values, which a checkpoint moves from the heap into segment files.
//!
//! The tree, the history, leases and old images share each record. A lock in the record lets its
//! value move for all of them at once. Only the location changes, so images stay immutable.

use alloc::format;
use alloc::string::String;
use core::num::NonZeroU64;
use core::panic::RefUnwindSafe;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use spin::RwLock;

/// The directory of the segments, relative to the data directory.
pub(crate) const DIR: &str = "quorate/segments";

/// The length of the checksum that follows each value in a segment.
pub(super) const CRC_LEN: usize = 4;

/// The prefix of the panic message when a value read from disk is corrupt.
///
/// Segments are verified before use, but the OS may read a mapped page from disk again later.
/// Neither a read nor an apply can continue without the value, so the process should exit.
pub const DAMAGED_VALUE: &str = "a stored value has a wrong checksum";

/// The ID of a [segment](super::segment), which is both its name and its checksum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct SegmentId(pub(crate) NonZeroU64);

impl SegmentId {
    pub(crate) fn name(self) -> String {
        format!("{:016x}.seg", self.0)
    }

    /// Returns the path of the file, relative to the data directory.
    pub(crate) fn path(self) -> String {
        format!("{DIR}/{}", self.name())
    }

    /// Parses a file [`name`](Self::name), and accepts only its canonical form.
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let number = u64::from_str_radix(name.strip_suffix(".seg")?, 16).ok()?;
        Some(Self(NonZeroU64::new(number)?)).filter(|id| id.name() == name)
    }
}

/// A value that is stored outside its record. The default is empty.
#[derive(Default)]
pub(super) struct LongValue(RwLock<ValueLocation>);

// No code panics while it holds the lock.
impl RefUnwindSafe for LongValue {}

#[derive(Clone, Default)]
struct ValueLocation {
    /// In a segment, the value is followed by its checksum.
    bytes: Bytes,
    segment: Option<SegmentId>,
}

impl LongValue {
    pub(super) fn new(bytes: Bytes) -> Self {
        Self(RwLock::new(ValueLocation { bytes, segment: None }))
    }

    /// Returns the length without touching the segment.
    pub(super) fn len(&self) -> usize {
        let location = self.0.read();
        location.bytes.len() - if location.segment.is_some() { CRC_LEN } else { 0 }
    }

    pub(super) fn is_in_segment(&self) -> bool {
        self.0.read().segment.is_some()
    }

    /// # Panics
    /// If the value is corrupt on disk: see [`DAMAGED_VALUE`].
    pub(super) fn get(&self) -> Bytes {
        // A page fault can take long, so the lock is released first.
        let ValueLocation { mut bytes, segment } = self.0.read().clone();
        if let Some(id) = segment {
            assert!(is_intact(&bytes), "{DAMAGED_VALUE} in {}", id.path());
            bytes.truncate(bytes.len() - CRC_LEN);
        }
        bytes
    }

    /// Points the value to `stored`, a slice of a segment with the same content and its checksum.
    pub(super) fn relocate(&self, segment: SegmentId, stored: Bytes) {
        let location = ValueLocation { bytes: stored, segment: Some(segment) };
        // The old memory is freed after the lock is released.
        let _old = core::mem::replace(&mut *self.0.write(), location);
    }
}

/// Whether a value matches the CRC that follows it.
pub(super) fn is_intact(stored: &[u8]) -> bool {
    let parts = stored.split_last_chunk();
    parts.is_some_and(|(value, crc)| crc32fast::hash(value).to_le_bytes() == *crc)
}
