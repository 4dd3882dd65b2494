//! The separator keys of an inner node of the tree.

use alloc::sync::Arc;
use alloc::vec::Vec;

const OFFSET_LEN: usize = 4;

/// Sorted keys in a single allocation, to save cache misses during a search: first the end offsets
/// of the keys, then the keys. A split or merge of nodes rebuilds the whole allocation.
#[derive(Clone)]
pub(super) struct PackedKeys {
    len: usize,
    bytes: Arc<[u8]>,
}

impl PackedKeys {
    pub(super) fn new<'a>(keys: impl Iterator<Item = &'a [u8]> + Clone) -> Self {
        let len = keys.clone().count();
        let size: usize = keys.clone().map(<[u8]>::len).sum();
        let mut bytes = Vec::with_capacity(len * OFFSET_LEN + size);
        let mut end = len * OFFSET_LEN;
        for key in keys.clone() {
            end += key.len();
            bytes.extend_from_slice(&u32::try_from(end).unwrap_or(u32::MAX).to_le_bytes());
        }
        for key in keys {
            bytes.extend_from_slice(key);
        }
        Self { len, bytes: bytes.into() }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &[u8]> + Clone {
        (0..self.len).map(|at| self.get(at))
    }

    /// Like [`slice::partition_point`].
    pub(super) fn partition_point(&self, before: impl Fn(&[u8]) -> bool) -> usize {
        let mut low = 0;
        let mut high = self.len;
        while low < high {
            let middle = usize::midpoint(low, high);
            if before(self.get(middle)) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        low
    }

    pub(super) fn get(&self, at: usize) -> &[u8] {
        let start = if at == 0 { self.len * OFFSET_LEN } else { self.end(at - 1) };
        self.bytes.get(start..self.end(at)).unwrap_or_default()
    }

    fn end(&self, at: usize) -> usize {
        let offset = self.bytes.get(at * OFFSET_LEN..).and_then(<[u8]>::first_chunk);
        offset.map_or(0, |offset| u32::from_le_bytes(*offset) as usize)
    }
}
