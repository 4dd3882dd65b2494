//! The leaves of the tree.
//!
//! Reading an entry's key usually costs two cache misses. So a leaf stores a *hint* per entry: the
//! eight key bytes after the leaf's common prefix, which decide nearly every comparison.

use alloc::vec::Vec;
use core::mem;
use core::ops::Bound;
use core::slice;

use super::TreeEntry;
use crate::state::span::KeySpan;

/// A leaf's capacity grows in small steps, because the average leaf is only about half full.
const CAPACITY_STEP: usize = 4;

pub(super) struct Leaf<E> {
    /// All keys share a prefix of at least this length.
    prefix_len: usize,
    entries: Vec<Slot<E>>,
}

/// An entry with its key hint.
pub(super) type Slot<E> = (u64, E);

impl<E: TreeEntry> Leaf<E> {
    pub(super) fn new(entries: impl IntoIterator<Item = E>) -> Self {
        let entries = entries.into_iter();
        let mut leaf = Self {
            prefix_len: 0,
            entries: Vec::with_capacity(capacity_for(entries.size_hint().0)),
        };
        leaf.entries.extend(entries.map(|entry| (0, entry)));
        leaf.rebuild_hints();
        leaf
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = &E> + Clone {
        self.entries.iter().map(|(_, entry)| entry)
    }

    pub(super) fn slots(&self) -> slice::Iter<'_, Slot<E>> {
        self.entries.iter()
    }

    /// The entries whose keys are greater than `key`.
    pub(super) fn slots_after(&self, key: &[u8]) -> slice::Iter<'_, Slot<E>> {
        self.entries[self.search(key).map_or_else(|at| at, |at| at + 1)..].iter()
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<&E> {
        let at = self.search_by_hint(key).ok()?;
        self.entries.get(at).map(|(_, entry)| entry)
    }

    pub(super) fn within(&self, span: KeySpan<'_>) -> impl DoubleEndedIterator<Item = &E> + Clone {
        let before = |key: &[u8]| self.search(key).unwrap_or_else(|at| at);
        let start = if span.from.is_empty() { 0 } else { before(span.from) };
        let end = match span.to {
            Bound::Unbounded => self.len(),
            Bound::Excluded(end) => before(end),
            Bound::Included(last) => self.search(last).map_or_else(|at| at, |at| at + 1),
        };
        let entries = self.entries.get(start..end).unwrap_or_default();
        entries.iter().map(|(_, entry)| entry)
    }

    pub(super) fn get_mut(&mut self, key: &[u8]) -> Option<&mut E> {
        let at = self.search(key).ok()?;
        Some(&mut self.entries[at].1)
    }

    /// Returns the replaced entry with the same key, or else `Err` with the new entry's index.
    pub(super) fn insert(&mut self, entry: E) -> Result<E, usize> {
        let at = match self.search(entry.key()) {
            Ok(at) => return Ok(mem::replace(&mut self.entries[at].1, entry)),
            Err(at) => at,
        };
        let key_hint = key_hint(entry.key(), self.prefix_len);
        let has_prefix =
            self.neighbour(at).is_some_and(|other| self.has_prefix(entry.key(), other));
        if self.entries.len() == self.entries.capacity() {
            self.entries.reserve_exact(CAPACITY_STEP);
        }
        self.entries.insert(at, (key_hint, entry));
        if !has_prefix {
            self.rebuild_hints();
        }
        Err(at)
    }

    pub(super) fn remove(&mut self, key: &[u8]) -> Option<E> {
        let at = self.search_by_hint(key).ok()?;
        Some(self.entries.remove(at).1)
    }

    pub(super) fn append(&mut self, right: &mut Self) {
        self.entries.append(&mut right.entries);
        self.rebuild_hints();
    }

    pub(super) fn split_off(&mut self, at: usize) -> Self {
        let right = self.entries.drain(at..).map(|(_, entry)| entry);
        let right = Self::new(right);
        self.entries.shrink_to(capacity_for(self.len()));
        self.rebuild_hints();
        right
    }

    /// A binary search, whose `Err` index is only correct if `key` has the leaf's common prefix.
    fn search_by_hint(&self, key: &[u8]) -> Result<usize, usize> {
        let wanted = key_hint(key, self.prefix_len);
        let start = self.entries.partition_point(|(hint, _)| *hint < wanted);
        let equal = self.entries[start..].iter().take_while(|(hint, _)| *hint == wanted).count();
        let equal = &self.entries[start..start + equal];
        let at = equal.binary_search_by(|(_, entry)| entry.key().cmp(key));
        at.map(|at| start + at).map_err(|at| start + at)
    }

    /// Like [`slice::binary_search`].
    fn search(&self, key: &[u8]) -> Result<usize, usize> {
        self.search_by_hint(key).map_err(|at| match self.neighbour(at) {
            Some(other) if self.has_prefix(key, other) => at,
            // Without the common prefix, the key sorts before or after all entries.
            Some(other) if key < other => 0,
            _ => self.len(),
        })
    }

    /// The key at index `at`, or the last key if `at` is past the end.
    fn neighbour(&self, at: usize) -> Option<&[u8]> {
        let at = at.min(self.len().checked_sub(1)?);
        self.entries.get(at).map(|(_, entry)| entry.key())
    }

    /// Whether `key` has the leaf's common prefix, given `other`, any key in the leaf.
    fn has_prefix(&self, key: &[u8], other: &[u8]) -> bool {
        key.get(..self.prefix_len) == other.get(..self.prefix_len)
    }

    fn rebuild_hints(&mut self) {
        self.prefix_len = match &self.entries[..] {
            [(_, first), .., (_, last)] => common_prefix_len(first.key(), last.key()),
            _ => 0,
        };
        for (hint, entry) in &mut self.entries {
            *hint = key_hint(entry.key(), self.prefix_len);
        }
    }
}

/// A leaf is cloned in order to be written, so the clone reserves space for one more entry.
impl<E: Clone> Clone for Leaf<E> {
    fn clone(&self) -> Self {
        let mut entries = Vec::with_capacity(capacity_for(self.entries.len()));
        entries.extend_from_slice(&self.entries);
        Self { prefix_len: self.prefix_len, entries }
    }
}

/// The capacity for this many entries plus one.
const fn capacity_for(entries: usize) -> usize {
    (entries + 1).next_multiple_of(CAPACITY_STEP)
}

pub(crate) fn common_prefix_len(a: &[u8], b: &[u8]) -> usize {
    a.iter().zip(b).take_while(|(a, b)| a == b).count()
}

/// The leading bytes of `key` after the prefix.
fn key_hint(key: &[u8], prefix_len: usize) -> u64 {
    leading_bytes(key.get(prefix_len..).unwrap_or_default())
}

/// The first eight bytes as a number, padded with zeros. A lower number implies lower bytes.
pub(crate) fn leading_bytes(bytes: &[u8]) -> u64 {
    if let Some(leading) = bytes.first_chunk() {
        return u64::from_be_bytes(*leading);
    }
    let mut padded = [0; 8];
    padded[..bytes.len()].copy_from_slice(bytes);
    u64::from_be_bytes(padded)
}
