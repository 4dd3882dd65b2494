//! The keys that separate the parts of a node.

use alloc::sync::Arc;
use alloc::vec::Vec;

/// How many bytes the place of a key takes.
const OFFSET_LEN: usize = 4;

/// Keys in order, in one piece of memory, since a search waits for each piece that it must load.
/// First come the places where the keys end, then the keys. Only a split or a join of nodes changes
/// them. Then all is written anew.
#[derive(Clone)]
pub(super) struct Bounds {
    len: usize,
    bytes: Arc<[u8]>,
}

impl Bounds {
    pub(super) fn new<'a>(keys: impl Iterator<Item = &'a [u8]> + Clone) -> Self {
        let len = keys.clone().count();
        let size: usize = keys.clone().map(<[u8]>::len).sum();
        let mut bytes = Vec::with_capacity(len * OFFSET_LEN + size);
        let mut end = len * OFFSET_LEN;
        for key in keys.clone() {
            end += key.len();
            bytes.extend_from_slice(&u32::try_from(end).unwrap_or(u32::MAX).to_le_bytes());
        }
        keys.for_each(|key| bytes.extend_from_slice(key));
        Self { len, bytes: bytes.into() }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &[u8]> + Clone {
        (0..self.len).map(|at| self.get(at))
    }

    /// The number of the first key for which `before` is false. It is true for all keys before that.
    pub(super) fn partition_point(&self, before: impl Fn(&[u8]) -> bool) -> usize {
        let (mut low, mut high) = (0, self.len);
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

    fn get(&self, at: usize) -> &[u8] {
        let start = if at == 0 { self.len * OFFSET_LEN } else { self.end(at - 1) };
        self.bytes.get(start..self.end(at)).unwrap_or_default()
    }

    fn end(&self, at: usize) -> usize {
        let offset = self.bytes.get(at * OFFSET_LEN..).and_then(<[u8]>::first_chunk);
        offset.map_or(0, |offset| u32::from_le_bytes(*offset) as usize)
    }
}
