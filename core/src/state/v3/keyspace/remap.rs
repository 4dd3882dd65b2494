//! Lets a simulator, whose files are not mapped, damage the values that a member reads from them.
//! It can also count the values that are in no file yet.

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::KeyspaceImage;
use super::value::{MappedSegment, ValueLocation};
use crate::base::damage::DamagedValue;

/// Makes the values in the segment `id` read `file`, as after the OS has read its pages again. That
/// holds for all images that share them. Returns the former content of each value that has changed.
pub fn remap_segment(keys: &KeyspaceImage, id: u64, file: &Bytes) -> Vec<Bytes> {
    let mut changed = Vec::new();
    for row in keys.rows_after(0) {
        let Some(value) = row.record.long_value() else { continue };
        if let ValueLocation::Segment { segment, range, crc } = value.location()
            && segment.id.0.get() == id
            && file.get(range.clone()).is_some_and(|new| *new != segment.bytes[range.clone()])
        {
            changed.push(segment.bytes.slice(range.clone()));
            let segment = Arc::new(MappedSegment { id: segment.id, bytes: file.clone() });
            value.relocate(ValueLocation::Segment { segment, range, crc });
        }
    }
    changed
}

/// Returns what a read of all values would report first.
pub fn first_damaged_value(keys: &KeyspaceImage) -> Option<DamagedValue> {
    keys.rows_after(0).find_map(|row| {
        let value = row.record.long_value()?;
        value.try_get().is_none().then(|| value.as_damaged())
    })
}

/// Returns the bytes of the long values that no checkpoint has moved into a segment yet.
pub fn unsaved_value_bytes(keys: &KeyspaceImage) -> u64 {
    keys.rows_after(0)
        .filter(|row| row.record.long_value().is_some_and(|value| value.segment().is_none()))
        .map(|row| row.record.disk_bytes())
        .sum()
}
