//! An append-only list with lock-free reads, for the tables of the model checker.

use std::sync::OnceLock;

const CHUNK: usize = 1 << 12;
const CHUNKS: usize = 1 << 13;

/// A part of the list, allocated when it is first used.
type Chunk<T> = Box<[OnceLock<T>]>;

/// Items by number, from 0. Items are never removed or changed.
#[derive(Debug)]
pub(crate) struct Slots<T> {
    chunks: Box<[OnceLock<Chunk<T>>]>,
}

impl<T> Slots<T> {
    pub(crate) fn new() -> Self {
        Self { chunks: (0..CHUNKS).map(|_| OnceLock::new()).collect() }
    }

    /// Stores an item at a free number.
    pub(crate) fn put(&self, at: u32, item: T) {
        let at = at as usize;
        assert!(at < CHUNK * CHUNKS, "the scope is too large for the table");
        let fresh = || (0..CHUNK).map(|_| OnceLock::new()).collect();
        let chunk = self.chunks[at / CHUNK].get_or_init(fresh);
        assert!(chunk[at % CHUNK].set(item).is_ok(), "each slot is set once");
    }

    /// The item with this number, which must have been stored.
    pub(crate) fn get(&self, at: u32) -> &T {
        let at = at as usize;
        let chunk = self.chunks[at / CHUNK].get();
        chunk.and_then(|chunk| chunk[at % CHUNK].get()).expect("the slot is set")
    }
}
