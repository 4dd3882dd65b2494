//! A persistent queue with positions that never change.
//!
//! Items are added at the end, and forgotten from the start. A clone is O(1), and never changes. An
//! item is found by the digits of its position, in a tree whose nodes have one slot for each digit.

use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

/// How many bits of a position are one digit.
const DIGIT_BITS: u32 = 5;

/// The slots of a node.
const SLOTS: usize = 1 << DIGIT_BITS;

/// The position of the first item. No item has position 0.
pub(super) const FIRST_POSITION: u64 = SLOTS as u64;

/// A persistent queue.
#[derive(Clone)]
pub(super) struct PersistentQueue<T> {
    root: Arc<QueueNode<T>>,
    /// How many levels there are above the items.
    height: u32,
    /// The position of the first item that is kept.
    start: u64,
    /// The position of the next item.
    end: u64,
}

#[derive(Clone)]
enum QueueNode<T> {
    Items(Vec<T>),
    /// Nodes whose items are all forgotten are `None`.
    Inner(Vec<Option<Arc<Self>>>),
}

impl<T: Clone> PersistentQueue<T> {
    /// An empty queue.
    pub(super) fn new() -> Self {
        let root = Arc::new(QueueNode::Items(Vec::new()));
        Self { root, height: 0, start: FIRST_POSITION, end: FIRST_POSITION }
    }

    /// The position of the first item that is kept.
    pub(super) fn start(&self) -> u64 {
        self.start
    }

    /// The position that the next item will get.
    pub(super) fn end(&self) -> u64 {
        self.end
    }

    /// The item at a position, unless it is forgotten or not there yet.
    pub(super) fn get(&self, at: u64) -> Option<&T> {
        self.rest_of_node(at).first()
    }

    /// The items from a position on.
    pub(super) fn iter_from(&self, at: u64) -> impl Iterator<Item = &T> {
        let mut next = at.max(self.start);
        let mut items = [].iter();
        core::iter::from_fn(move || {
            if items.len() == 0 {
                let more = self.rest_of_node(next);
                next += more.len() as u64;
                items = more.iter();
            }
            items.next()
        })
    }

    /// The position of the first item for which `before` is false. It is true for all items before
    /// that. The last items are found fastest.
    pub(super) fn partition_point(&self, before: impl Fn(&T) -> bool) -> u64 {
        let before = |at| self.get(at).is_some_and(&before);
        let (mut low, mut high) = (self.start, self.end);
        let mut step = 1;
        while low < high {
            let near = high.saturating_sub(step).max(low);
            if before(near) {
                low = near + 1;
                break;
            }
            high = near;
            step *= 2;
        }
        while low < high {
            let middle = u64::midpoint(low, high);
            if before(middle) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        low
    }

    /// Adds an item at the end.
    pub(super) fn push(&mut self, item: T) {
        if self.end >> (DIGIT_BITS * (self.height + 1)) > 0 {
            self.root = Arc::new(QueueNode::Inner(vec![Some(self.root.clone())]));
            self.height += 1;
        }
        let mut node = &mut self.root;
        for level in (1..=self.height).rev() {
            let QueueNode::Inner(nodes) = Arc::make_mut(node) else { return };
            let at = digit(self.end, level);
            if nodes.len() <= at {
                nodes.resize(at + 1, None);
            }
            node = nodes[at].get_or_insert_with(|| {
                let items = Vec::with_capacity(SLOTS);
                Arc::new(if level == 1 {
                    QueueNode::Items(items)
                } else {
                    QueueNode::Inner(Vec::new())
                })
            });
        }
        if let QueueNode::Items(items) = Arc::make_mut(node) {
            items.push(item);
            self.end += 1;
        }
    }

    /// Forgets the first item. Memory is freed once a whole node is forgotten.
    pub(super) fn pop_front(&mut self) {
        if self.start == self.end {
            return;
        }
        self.start += 1;
        if self.start.is_multiple_of(FIRST_POSITION) {
            self.free_node_before_start();
        }
    }

    fn free_node_before_start(&mut self) {
        let last = self.start - 1;
        let mut node = &mut self.root;
        for level in (1..=self.height).rev() {
            let QueueNode::Inner(nodes) = Arc::make_mut(node) else { return };
            let Some(slot) = nodes.get_mut(digit(last, level)) else { return };
            if self.start.is_multiple_of(1 << (DIGIT_BITS * level)) {
                *slot = None;
                return;
            }
            let Some(child) = slot else { return };
            node = child;
        }
    }

    /// The items of one node from a position on. Empty if there is no item at the position.
    fn rest_of_node(&self, at: u64) -> &[T] {
        if !(self.start..self.end).contains(&at) {
            return &[];
        }
        let mut node = &*self.root;
        for level in (1..=self.height).rev() {
            let QueueNode::Inner(nodes) = node else { return &[] };
            let Some(Some(child)) = nodes.get(digit(at, level)) else { return &[] };
            node = child;
        }
        match node {
            QueueNode::Items(items) => items.get(digit(at, 0)..).unwrap_or_default(),
            QueueNode::Inner(_) => &[],
        }
    }
}

/// The slot for a position on a level.
fn digit(at: u64, level: u32) -> usize {
    (at >> (DIGIT_BITS * level)) as usize % SLOTS
}

#[cfg(test)]
mod tests;
