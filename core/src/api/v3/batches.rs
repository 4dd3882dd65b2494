//! The keys of a range, read in parts.

use alloc::vec::Vec;

use crate::proto::kv::{KeyValue, RangeRequest};
use crate::state::v3::keyspace::KeyspaceImage;

/// About how many bytes a part has.
pub(super) const BATCH_BYTES: usize = if cfg!(test) { 100 } else { 256 * 1024 };

/// Bytes that a key takes in an answer besides itself and its value, about.
const KV_OVERHEAD_BYTES: usize = 30;

/// The keys that are left, in their order.
#[derive(Clone, Debug)]
pub(super) struct KeyBatches {
    image: KeyspaceImage,
    /// Its key is where the next part begins.
    request: RangeRequest,
    /// How many keys may still come.
    remaining: usize,
}

impl KeyBatches {
    /// All keys that pass the filters of the request, but at most `limit`.
    pub(super) const fn new(image: KeyspaceImage, request: RangeRequest, limit: usize) -> Self {
        Self { image, request, remaining: limit }
    }

    pub(super) const fn image(&self) -> &KeyspaceImage {
        &self.image
    }

    /// How many keys may still come.
    pub(super) const fn remaining(&self) -> usize {
        self.remaining
    }

    /// Whether as many keys have come as there may be.
    pub(super) const fn is_at_limit(&self) -> bool {
        self.remaining == 0
    }

    /// Whether there are more keys, beyond the limit too.
    pub(super) fn has_more(&self) -> bool {
        let mut next = Self { remaining: 1, ..self.clone() };
        next.next().is_some()
    }
}

impl Iterator for KeyBatches {
    type Item = Vec<KeyValue>;

    fn next(&mut self) -> Option<Vec<KeyValue>> {
        if self.remaining == 0 {
            return None;
        }
        let (mut bytes, mut remaining) = (0, self.remaining);
        let batch = self.image.range_while(&self.request, |kv| {
            bytes += kv.key.len() + kv.value.len() + KV_OVERHEAD_BYTES;
            remaining -= 1;
            remaining > 0 && bytes < BATCH_BYTES
        });
        self.remaining = remaining;
        // Nothing is between a key and the same with a zero byte behind it.
        let next = [&batch.last()?.key[..], &[0]].concat();
        self.request.key = next.into();
        Some(batch)
    }
}
