//! A persistent queue with stable positions, which stores the v3 history.
//!
//! Items are pushed at the back and popped from the front. Cloning is O(1). The queue is a radix
//! tree: each digit of a position selects a slot in a node.

use alloc::vec;
use alloc::vec::Vec;

use crate::state::lazy::{LazyArc, Shareable};

const DIGIT_BITS: u32 = 5;

const SLOTS: usize = 1 << DIGIT_BITS;

/// The position of the first item. No item has position 0.
pub(super) const FIRST_POSITION: u64 = SLOTS as u64;

#[derive(Clone)]
pub(super) struct PersistentQueue<T> {
    root: LazyArc<QueueNode<T>>,
    /// The number of levels above the leaves.
    height: u32,
    /// The items have the positions `start..end`.
    start: u64,
    end: u64,
}

#[derive(Clone)]
enum QueueNode<T> {
    /// An item is `None` once it is popped.
    Items(Vec<Option<T>>),
    /// A child is `None` once all its items are popped.
    Inner(Vec<Option<LazyArc<Self>>>),
}

impl<T: Clone> PersistentQueue<T> {
    pub(super) fn new() -> Self {
        let root = LazyArc::new(QueueNode::Items(Vec::new()));
        Self { root, height: 0, start: FIRST_POSITION, end: FIRST_POSITION }
    }

    pub(super) fn start(&self) -> u64 {
        self.start
    }

    pub(super) fn end(&self) -> u64 {
        self.end
    }

    pub(super) fn get(&self, at: u64) -> Option<&T> {
        self.rest_of_node(at).first()?.as_ref()
    }

    pub(super) fn get_mut(&mut self, at: u64) -> Option<&mut T> {
        self.get(at)?;
        self.slot_mut(at)?.as_mut()
    }

    pub(super) fn iter_from(&self, at: u64) -> impl Iterator<Item = &T> {
        let mut next = at.max(self.start);
        let mut items = [].iter();
        core::iter::from_fn(move || {
            if items.len() == 0 {
                let more = self.rest_of_node(next);
                next += more.len() as u64;
                items = more.iter();
            }
            items.next()?.as_ref()
        })
    }

    /// Like [`slice::partition_point`], but gallops from the back, so recent items are found
    /// fastest.
    pub(super) fn partition_point(&self, before: impl Fn(&T) -> bool) -> u64 {
        let before = |at| self.get(at).is_some_and(&before);
        let mut low = self.start;
        let mut high = self.end;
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

    pub(super) fn push(&mut self, item: T) {
        let slot = digit(self.end, 0);
        let leaf = self.last_leaf(|| LazyArc::new(QueueNode::Items(Vec::with_capacity(SLOTS))));
        let QueueNode::Items(items) = leaf.make_mut() else {
            unreachable!("level 0 has only leaves")
        };
        assert_eq!(items.len(), slot, "a position determines its slot");
        items.push(Some(item));
        self.end += 1;
    }

    /// Pushes `item(0)` to `item(len - 1)`. Those that fill a leaf are built at its first use.
    pub(super) fn extend_lazily(
        &mut self,
        len: usize,
        item: &(impl Fn(usize) -> T + Clone + Shareable),
    ) {
        let mut at = 0;
        while at < len {
            if digit(self.end, 0) == 0 && at + SLOTS <= len {
                self.last_leaf(|| {
                    let item = item.clone();
                    let items = move || (at..at + SLOTS).map(&item).map(Some).collect();
                    LazyArc::lazy(move || QueueNode::Items(items()))
                });
                self.end += SLOTS as u64;
                at += SLOTS;
            } else {
                self.push(item(at));
                at += 1;
            }
        }
    }

    /// Returns the leaf of the next position. It comes from `new` if that position is its first.
    fn last_leaf(&mut self, new: impl Fn() -> LazyArc<QueueNode<T>>) -> &mut LazyArc<QueueNode<T>> {
        if self.end >> (DIGIT_BITS * (self.height + 1)) > 0 {
            self.root = LazyArc::new(QueueNode::Inner(vec![Some(self.root.clone())]));
            self.height += 1;
        }
        let mut node = &mut self.root;
        for level in (1..=self.height).rev() {
            let QueueNode::Inner(nodes) = node.make_mut() else {
                unreachable!("leaves are on level 0")
            };
            let at = digit(self.end, level);
            if nodes.len() <= at {
                nodes.resize(at + 1, None);
            }
            node = nodes[at].get_or_insert_with(|| match level {
                1 => new(),
                _ => LazyArc::new(QueueNode::Inner(Vec::new())),
            });
        }
        node
    }

    /// Drops the first item. It must not wait for its leaf, because it may keep files mapped.
    pub(super) fn pop_front(&mut self) {
        if self.start == self.end {
            return;
        }
        self.slot_mut(self.start).and_then(Option::take);
        self.start += 1;
        if self.start.is_multiple_of(FIRST_POSITION) {
            self.free_node_before_start();
        }
    }

    /// The position must be in range.
    fn slot_mut(&mut self, at: u64) -> Option<&mut Option<T>> {
        let mut node = &mut self.root;
        for level in (1..=self.height).rev() {
            let QueueNode::Inner(nodes) = node.make_mut() else { return None };
            node = nodes.get_mut(digit(at, level))?.as_mut()?;
        }
        let QueueNode::Items(items) = node.make_mut() else { return None };
        items.get_mut(digit(at, 0))
    }

    fn free_node_before_start(&mut self) {
        let last = self.start - 1;
        let mut node = &mut self.root;
        for level in (1..=self.height).rev() {
            let QueueNode::Inner(nodes) = node.make_mut() else { return };
            let Some(slot) = nodes.get_mut(digit(last, level)) else { return };
            if self.start.is_multiple_of(1 << (DIGIT_BITS * level)) {
                *slot = None;
                return;
            }
            let Some(child) = slot else { return };
            node = child;
        }
    }

    /// Returns the items from position `at` to the end of its leaf. Empty if `at` is out of range.
    fn rest_of_node(&self, at: u64) -> &[Option<T>] {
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

fn digit(at: u64, level: u32) -> usize {
    (at >> (DIGIT_BITS * level)) as usize % SLOTS
}

#[cfg(test)]
mod tests;
