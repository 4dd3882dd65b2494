//! Long v3 values, which a checkpoint moves from the heap into segment files.
//!
//! The tree, the history, leases and old images share each record. A lock in the record lets its
//! value move for all of them at once. Only the location changes, so images stay immutable.
//!
//! A record keeps the checksum of a mapped value in memory. The checksum that follows the value in
//! a segment would not do: it also matches if both have landed in the place of another record.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use core::num::NonZeroU64;
use core::ops::Range;
use core::panic::RefUnwindSafe;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use spin::RwLock;

use crate::base::damage::{self, DamagedValue};

/// The directory of the segments, relative to the data directory.
pub(crate) const DIR: &str = "quorate/segments";

/// The length of the checksum that follows each value in a segment.
pub(super) const CRC_LEN: usize = 4;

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

/// A verified segment, which the records with a value in it share.
pub(super) struct MappedSegment {
    pub(super) id: SegmentId,
    pub(super) bytes: Bytes,
}

#[derive(Clone)]
pub(super) enum ValueLocation {
    Heap(Bytes),
    /// In a snapshot file, a backup or etcd's database, until the next checkpoint.
    File {
        bytes: Bytes,
        crc: u32,
    },
    Segment {
        segment: Arc<MappedSegment>,
        range: Range<usize>,
        crc: u32,
    },
}

impl Default for ValueLocation {
    fn default() -> Self {
        Self::Heap(Bytes::new())
    }
}

impl LongValue {
    pub(super) fn new(bytes: Bytes) -> Self {
        Self(RwLock::new(ValueLocation::Heap(bytes)))
    }

    /// Wraps a slice of a file that has no checksums for single values.
    pub(super) fn in_file(bytes: Bytes) -> Self {
        Self(RwLock::new(ValueLocation::File { crc: crc32fast::hash(&bytes), bytes }))
    }

    /// Returns the length without touching the file.
    pub(super) fn len(&self) -> usize {
        match &*self.0.read() {
            ValueLocation::Heap(bytes) | ValueLocation::File { bytes, .. } => bytes.len(),
            ValueLocation::Segment { range, .. } => range.len(),
        }
    }

    pub(super) fn segment(&self) -> Option<SegmentId> {
        match &*self.0.read() {
            ValueLocation::Segment { segment, .. } => Some(segment.id),
            ValueLocation::Heap(_) | ValueLocation::File { .. } => None,
        }
    }

    /// Returns the verified value. Do not store the result: the OS may read it from disk again.
    ///
    /// # Panics
    /// If the value is corrupt on disk: see [`damage`](super::damage).
    pub(super) fn get(&self) -> Bytes {
        self.try_get().unwrap_or_else(|| self.copy_or_raise())
    }

    #[cold]
    fn copy_or_raise(&self) -> Bytes {
        let copy = match (self.location(), self.mapped()) {
            (ValueLocation::Segment { crc, .. }, Some(mapped)) => damage::find_copy(mapped, crc),
            _ => None,
        };
        copy.filter(|copy| self.matches(copy)).unwrap_or_else(|| self.as_damaged().raise())
    }

    /// Like [`get`](Self::get), but returns `None` if the value is corrupt.
    pub(super) fn try_get(&self) -> Option<Bytes> {
        // A page fault can take long, so the lock is released first.
        let (bytes, crc) = match &*self.0.read() {
            ValueLocation::Heap(bytes) => return Some(bytes.clone()),
            ValueLocation::File { bytes, crc } => (bytes.clone(), *crc),
            ValueLocation::Segment { segment, range, crc } => {
                (segment.bytes.slice(range.clone()), *crc)
            }
        };
        (crc32fast::hash(&bytes) == crc).then_some(bytes)
    }

    /// Returns the bytes in the file without touching them, unless the value is on the heap.
    pub(super) fn mapped(&self) -> Option<Bytes> {
        match &*self.0.read() {
            ValueLocation::Heap(_) => None,
            ValueLocation::File { bytes, .. } => Some(bytes.clone()),
            ValueLocation::Segment { segment, range, .. } => {
                Some(segment.bytes.slice(range.clone()))
            }
        }
    }

    pub(super) fn as_damaged(&self) -> DamagedValue {
        DamagedValue { segment: self.segment().map(|id| id.0) }
    }

    /// Whether the value is mapped, and `copy` has its length and checksum.
    pub(super) fn matches(&self, copy: &[u8]) -> bool {
        match self.location() {
            ValueLocation::Heap(_) => false,
            ValueLocation::File { crc, .. } | ValueLocation::Segment { crc, .. } => {
                copy.len() == self.len() && crc32fast::hash(copy) == crc
            }
        }
    }

    pub(super) fn location(&self) -> ValueLocation {
        self.0.read().clone()
    }

    /// Points the value to another copy of its content.
    pub(super) fn relocate(&self, location: ValueLocation) {
        // The old memory is freed after the lock is released.
        let _old = core::mem::replace(&mut *self.0.write(), location);
    }
}

/// Whether a value matches the CRC that follows it.
pub(super) fn is_intact(stored: &[u8]) -> bool {
    let parts = stored.split_last_chunk();
    parts.is_some_and(|(value, crc)| crc32fast::hash(value).to_le_bytes() == *crc)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "a stored value has a wrong checksum in a snapshot file")]
    fn damaged_value_is_not_served_from_a_snapshot_file() {
        let value = LongValue::in_file("intact".into());
        if let ValueLocation::File { bytes, .. } = &mut *value.0.write() {
            *bytes = "broken".into();
        }
        value.get();
    }
}
