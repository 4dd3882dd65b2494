//! Key ranges of the v3 API.

use core::ops::Bound;

/// The keys that a request selects with `key` and `range_end`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeySpan<'a> {
    pub(crate) from: &'a [u8],
    pub(crate) to: Bound<&'a [u8]>,
}

impl<'a> KeySpan<'a> {
    pub(crate) const ALL: KeySpan<'static> = KeySpan { from: b"", to: Bound::Unbounded };

    /// An empty `range_end` selects only `key`; a zero byte selects all keys from `key` on.
    pub(crate) fn new(key: &'a [u8], range_end: &'a [u8]) -> Self {
        let to = match range_end {
            [] => Bound::Included(key),
            [0] => Bound::Unbounded,
            end => Bound::Excluded(end),
        };
        Self { from: key, to }
    }

    /// The key, if the span is a single key.
    pub(crate) fn single(self) -> Option<&'a [u8]> {
        match self.to {
            Bound::Included(key) => Some(key),
            _ => None,
        }
    }

    pub(crate) fn is_empty(self) -> bool {
        matches!(self.to, Bound::Excluded(end) if end <= self.from)
    }

    pub(crate) fn is_before_end(self, key: &[u8]) -> bool {
        match self.to {
            Bound::Included(last) => key <= last,
            Bound::Excluded(end) => key < end,
            Bound::Unbounded => true,
        }
    }

    pub(crate) fn contains(self, key: &[u8]) -> bool {
        self.from <= key && self.is_before_end(key)
    }
}
