//! The keys of a range, read in parts.

use alloc::vec::Vec;

use crate::keyspace::Image;
use crate::messages::kv::{KeyValue, RangeRequest};

/// About how many bytes a part has.
pub(super) const PART: usize = if cfg!(test) { 100 } else { 256 * 1024 };

/// Bytes that a key takes in an answer besides itself and its value, about.
const OTHERS: usize = 30;

/// The keys that are left, in their order.
#[derive(Clone, Debug)]
pub(super) struct Parts {
    image: Image,
    /// Its key is where the next part begins.
    request: RangeRequest,
    /// How many keys may still come.
    left: usize,
}

impl Parts {
    /// All keys that pass the filters of the request, but at most `limit`.
    pub(super) const fn new(image: Image, request: RangeRequest, limit: usize) -> Self {
        Self { image, request, left: limit }
    }

    pub(super) const fn image(&self) -> &Image {
        &self.image
    }

    /// How many keys may still come.
    pub(super) const fn left(&self) -> usize {
        self.left
    }

    /// Whether as many keys have come as there may be.
    pub(super) const fn is_full(&self) -> bool {
        self.left == 0
    }

    /// Whether there are more keys, beyond the limit too.
    pub(super) fn go_on(&self) -> bool {
        let mut next = Self { left: 1, ..self.clone() };
        next.next().is_some()
    }
}

impl Iterator for Parts {
    type Item = Vec<KeyValue>;

    fn next(&mut self) -> Option<Vec<KeyValue>> {
        if self.left == 0 {
            return None;
        }
        let (mut bytes, mut left) = (0, self.left);
        let part = self.image.first(&self.request, |kv| {
            bytes += kv.key.len() + kv.value.len() + OTHERS;
            left -= 1;
            left > 0 && bytes < PART
        });
        self.left = left;
        // Nothing is between a key and the same with a zero byte behind it.
        let next = [&part.last()?.key[..], &[0]].concat();
        self.request.key = next.into();
        Some(part)
    }
}
