//! Ranges of keys that permissions cover.

use alloc::vec::Vec;

use bytes::Bytes;

use crate::proto::auth::Permission;

/// Where a range ends. Later ends are greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RangeEnd<T> {
    /// Before this key.
    Before(T),
    /// It does not end.
    Unbounded,
}

impl<T: AsRef<[u8]>> RangeEnd<T> {
    /// The end that a `range_end` names. `None` if it names the first key alone.
    pub(super) fn from_range_end(range_end: T) -> Option<Self> {
        match range_end.as_ref() {
            [] => None,
            [0] => Some(Self::Unbounded),
            _ => Some(Self::Before(range_end)),
        }
    }

    fn is_after(&self, key: &[u8]) -> bool {
        match self {
            Self::Before(end) => key < end.as_ref(),
            Self::Unbounded => true,
        }
    }
}

/// Whether a range has any keys. The empty key cannot exist.
pub(super) fn covers_keys(key: &[u8], range_end: &[u8]) -> bool {
    !key.is_empty() && RangeEnd::from_range_end(range_end).is_none_or(|end| end.is_after(key))
}

/// A range with at least one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct KeyRange {
    from: Bytes,
    pub(super) end: RangeEnd<Bytes>,
}

impl KeyRange {
    pub(super) fn contains(&self, key: &[u8]) -> bool {
        *self.from <= *key && self.end.is_after(key)
    }
}

/// Ranges in order. Between two of them, there is at least one key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct RangeSet(Vec<KeyRange>);

impl RangeSet {
    /// Merges the ranges of permissions, which are in the order of their keys.
    pub(super) fn merged<'a>(permissions: impl Iterator<Item = &'a Permission>) -> Self {
        let mut merged: Vec<KeyRange> = Vec::new();
        for Permission { key, range_end, .. } in permissions {
            let end = RangeEnd::from_range_end(range_end.clone());
            // The next key after this one.
            let end = end.unwrap_or_else(|| RangeEnd::Before([key, &[0][..]].concat().into()));
            match merged.last_mut() {
                _ if !end.is_after(key) => {}
                Some(last) if last.end >= RangeEnd::Before(key.clone()) => {
                    last.end = end.max(last.end.clone());
                }
                _ => merged.push(KeyRange { from: key.clone(), end }),
            }
        }
        Self(merged)
    }

    /// The range that contains a key.
    pub(super) fn containing(&self, key: &[u8]) -> Option<&KeyRange> {
        let later = self.0.partition_point(|range| *range.from <= *key);
        self.0[..later].last().filter(|range| range.end.is_after(key))
    }
}
