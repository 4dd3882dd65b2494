//! Ranges of keys.

use core::ops::Bound;

/// The keys that a request names by `key` and `range_end`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeySpan<'a> {
    /// The first key.
    pub(crate) from: &'a [u8],
    /// Where it ends.
    pub(crate) to: Bound<&'a [u8]>,
}

impl<'a> KeySpan<'a> {
    /// All keys.
    pub(crate) const ALL: KeySpan<'static> = KeySpan { from: b"", to: Bound::Unbounded };

    /// An empty end means the key alone, a zero byte means all keys from `key` on.
    pub(crate) fn new(key: &'a [u8], range_end: &'a [u8]) -> Self {
        let to = match range_end {
            [] => Bound::Included(key),
            [0] => Bound::Unbounded,
            end => Bound::Excluded(end),
        };
        Self { from: key, to }
    }

    /// The key, if the request names a single one.
    pub(crate) fn single(self) -> Option<&'a [u8]> {
        match self.to {
            Bound::Included(key) => Some(key),
            _ => None,
        }
    }

    /// Whether it ends before it begins.
    pub(crate) fn is_empty(self) -> bool {
        matches!(self.to, Bound::Excluded(end) if end <= self.from)
    }

    /// Whether a key is before the end.
    pub(crate) fn is_before_end(self, key: &[u8]) -> bool {
        match self.to {
            Bound::Included(last) => key <= last,
            Bound::Excluded(end) => key < end,
            Bound::Unbounded => true,
        }
    }

    /// Whether a key is in it.
    pub(crate) fn contains(self, key: &[u8]) -> bool {
        self.from <= key && self.is_before_end(key)
    }
}
