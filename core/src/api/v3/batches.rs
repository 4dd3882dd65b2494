//! Reads the keys of a range in batches of bounded size.

use alloc::vec::Vec;

use crate::base::thresholds::Threshold;
use crate::proto::kv::{KeyValue, RangeRequest};
use crate::state::v3::keyspace::KeyspaceImage;

/// The approximate encoded size of a key-value pair, excluding the key and the value.
const KV_OVERHEAD_BYTES: usize = 30;

/// An iterator over the remaining keys of a range, in key order.
#[derive(Clone, Debug)]
pub(super) struct KeyBatches {
    pub(super) image: KeyspaceImage,
    /// `request.key` is the start of the next batch.
    pub(super) request: RangeRequest,
    /// The number of keys that the limit still allows.
    pub(super) remaining: usize,
}

impl KeyBatches {
    /// Returns whether more keys exist, even beyond the limit.
    pub(super) fn has_more(&self) -> bool {
        Self { remaining: 1, ..self.clone() }.next().is_some()
    }
}

impl Iterator for KeyBatches {
    type Item = Vec<KeyValue>;

    fn next(&mut self) -> Option<Vec<KeyValue>> {
        if self.remaining == 0 {
            return None;
        }
        let thresholds = self.image.thresholds();
        let mut bytes = 0;
        let batch = self.image.range_while(&self.request, |len| {
            bytes += len + KV_OVERHEAD_BYTES;
            self.remaining -= 1;
            self.remaining > 0 && !thresholds.is_reached(Threshold::RangeBatchBytes, bytes)
        });
        // Appending a zero byte gives the smallest key after the last one.
        self.request.key = [&batch.last()?.key[..], &[0]].concat().into();
        Some(batch)
    }
}
