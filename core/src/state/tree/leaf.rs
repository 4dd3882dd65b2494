//! The entries of a leaf.
//!
//! To look at the key of an entry means to wait for memory, mostly twice. So a leaf has a few bytes
//! of each key, from where the keys begin to differ. They nearly always decide.

use alloc::vec::Vec;
use core::mem;
use core::ops::Bound;
use core::slice;

use super::TreeEntry;
use crate::state::span::KeySpan;

/// The memory of a leaf grows by so many entries. On average, a leaf is not much more than half full.
const CAPACITY_STEP: usize = 4;

/// Entries in order.
pub(super) struct Leaf<E> {
    /// All keys begin with the same bytes, at least as many as this.
    prefix_len: usize,
    entries: Vec<Slot<E>>,
}

/// An entry after the next bytes of its key.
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

    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = &E> {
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

    /// The entries that are in a span.
    pub(super) fn within(&self, span: KeySpan<'_>) -> impl DoubleEndedIterator<Item = &E> {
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

    /// Adds an entry, or replaces and returns the one with the same key.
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

    /// Takes over the entries of the next leaf.
    pub(super) fn append(&mut self, right: Self) {
        self.entries.extend(right.entries);
        self.rebuild_hints();
    }

    /// Splits off the entries from `at` on.
    pub(super) fn split_off(&mut self, at: usize) -> Self {
        let right = self.entries.drain(at..).map(|(_, entry)| entry);
        let right = Self::new(right);
        self.entries.shrink_to(capacity_for(self.len()));
        self.rebuild_hints();
        right
    }

    /// Where a key is. If it is not there, the place is only right if the key begins with the common
    /// bytes.
    fn search_by_hint(&self, key: &[u8]) -> Result<usize, usize> {
        let wanted = key_hint(key, self.prefix_len);
        let start = self.entries.partition_point(|(bytes, _)| *bytes < wanted);
        let equal = self.entries[start..].iter().take_while(|(bytes, _)| *bytes == wanted).count();
        let equal = &self.entries[start..start + equal];
        let at = equal.binary_search_by(|(_, entry)| entry.key().cmp(key));
        at.map(|at| start + at).map_err(|at| start + at)
    }

    /// Where a key is, or would be.
    fn search(&self, key: &[u8]) -> Result<usize, usize> {
        self.search_by_hint(key).map_err(|at| match self.neighbour(at) {
            // The key is before or after all others.
            Some(other) if !self.has_prefix(key, other) => {
                if key < other {
                    0
                } else {
                    self.len()
                }
            }
            _ => at,
        })
    }

    /// The key of an entry beside a place.
    fn neighbour(&self, at: usize) -> Option<&[u8]> {
        let at = at.min(self.len().checked_sub(1)?);
        self.entries.get(at).map(|(_, entry)| entry.key())
    }

    /// Whether a key begins with the common bytes, as another key of the leaf does.
    fn has_prefix(&self, key: &[u8], other: &[u8]) -> bool {
        key.get(..self.prefix_len) == other.get(..self.prefix_len)
    }

    /// Finds out anew from where on the keys differ.
    fn rebuild_hints(&mut self) {
        if let [(_, first), .., (_, last)] = &self.entries[..] {
            self.prefix_len = common_prefix_len(first.key(), last.key());
        } else {
            self.prefix_len = 0;
        }
        for (bytes, entry) in &mut self.entries {
            *bytes = key_hint(entry.key(), self.prefix_len);
        }
    }
}

/// A copy is made to be written. So it has room for one more entry.
impl<E: Clone> Clone for Leaf<E> {
    fn clone(&self) -> Self {
        let mut entries = Vec::with_capacity(capacity_for(self.entries.len()));
        entries.extend_from_slice(&self.entries);
        Self { prefix_len: self.prefix_len, entries }
    }
}

/// The memory for a number of entries, with room for one more.
const fn capacity_for(entries: usize) -> usize {
    (entries + 1).next_multiple_of(CAPACITY_STEP)
}

/// How many bytes two keys have in common at their beginning.
pub(crate) fn common_prefix_len(a: &[u8], b: &[u8]) -> usize {
    a.iter().zip(b).take_while(|(a, b)| a == b).count()
}

/// The bytes of a key from `prefix_len` on, as a number that has the same order.
fn key_hint(key: &[u8], prefix_len: usize) -> u64 {
    let rest = key.get(prefix_len..).unwrap_or_default();
    if let Some(bytes) = rest.first_chunk() {
        return u64::from_be_bytes(*bytes);
    }
    let mut bytes = [0; 8];
    bytes[..rest.len()].copy_from_slice(rest);
    u64::from_be_bytes(bytes)
}
