//! An interval tree, which maps a key to the watches that cover it.
//!
//! It is a treap of the distinct ranges, ordered by their start. Each node knows the furthest end
//! below it, so a lookup takes O(log n) for each match.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use core::cmp::Ordering;

use crate::base::rng::scramble;
use crate::proto::watch::WatchCreateRequest;
use crate::state::span::KeySpan;

#[derive(Clone, Debug)]
pub(super) struct RangeIndex<W> {
    pub(super) ranges: BTreeMap<W, Arc<WatchedRange>>,
    pub(super) root: Subtree<W>,
    /// Seeds the priorities.
    additions: u64,
}

/// The keys of a watch. They are copies, so that a long-lived watch does not keep the request's buffer alive.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct WatchedRange {
    pub(super) key: Box<[u8]>,
    pub(super) range_end: Box<[u8]>,
}

type Subtree<W> = Option<Box<RangeNode<W>>>;

#[derive(Clone, Debug)]
pub(super) struct RangeNode<W> {
    range: Arc<WatchedRange>,
    /// The range of this subtree that ends last.
    furthest: Arc<WatchedRange>,
    /// Most ranges have one watch, which then needs no set.
    first: W,
    others: BTreeSet<W>,
    priority: u64,
    children: [Subtree<W>; 2],
}

impl WatchedRange {
    pub(super) fn of(request: &WatchCreateRequest) -> Arc<Self> {
        let key = if request.key.is_empty() { b"\0" } else { &request.key[..] };
        Arc::new(Self { key: key.into(), range_end: request.range_end[..].into() })
    }

    pub(super) fn span(&self) -> KeySpan<'_> {
        KeySpan::new(&self.key, &self.range_end)
    }

    fn ends_after(&self, key: &[u8]) -> bool {
        self.span().is_before_end(key)
    }

    /// Orders ranges by their end: whether it is unbounded, its key, and whether that is included.
    fn end(&self) -> (bool, &[u8], bool) {
        match &self.range_end[..] {
            [] => (false, &self.key, true),
            end => (end == [0], end, false),
        }
    }
}

impl<W: Copy + Ord> RangeIndex<W> {
    pub(super) const fn new() -> Self {
        Self { ranges: BTreeMap::new(), root: None, additions: 0 }
    }

    /// Adds a watch, replacing any watch with the same ID.
    pub(super) fn add(&mut self, watch: W, range: Arc<WatchedRange>) {
        self.remove(watch);
        self.additions += 1;
        insert(&mut self.root, &range, watch, scramble(self.additions));
        self.ranges.insert(watch, range);
    }

    pub(super) fn remove(&mut self, watch: W) {
        if let Some(range) = self.ranges.remove(&watch) {
            remove(&mut self.root, &range, watch);
        }
    }

    /// Visits all watches that cover `key`.
    pub(super) fn find(&self, key: &[u8], mut visit: impl FnMut(W)) {
        find(&self.root, key, &mut visit);
    }

    /// Whether any watch covers `key`, in O(log n).
    pub(super) fn covers(&self, key: &[u8]) -> bool {
        let mut tree = &self.root;
        while let Some(node) = tree {
            let [left, right] = &node.children;
            if *key < *node.range.key {
                tree = left;
            } else if node.range.ends_after(key)
                || left.as_ref().is_some_and(|left| left.furthest.ends_after(key))
            {
                return true;
            } else {
                tree = right;
            }
        }
        false
    }
}

impl<W> RangeNode<W> {
    fn update_furthest(&mut self) {
        let below = self.children.iter().flatten().map(|child| &child.furthest);
        let furthest = below.fold(&self.range, |a, b| if a.end() < b.end() { b } else { a });
        self.furthest = Arc::clone(furthest);
    }
}

fn find<W: Copy>(tree: &Subtree<W>, key: &[u8], visit: &mut impl FnMut(W)) {
    let Some(node) = tree.as_ref().filter(|node| node.furthest.ends_after(key)) else { return };
    find(&node.children[0], key, visit);
    if *node.range.key <= *key {
        if node.range.ends_after(key) {
            visit(node.first);
            node.others.iter().copied().for_each(&mut *visit);
        }
        find(&node.children[1], key, visit);
    }
}

fn insert<W: Ord>(tree: &mut Subtree<W>, range: &Arc<WatchedRange>, watch: W, priority: u64) {
    let Some(node) = tree else {
        let (range, furthest) = (Arc::clone(range), Arc::clone(range));
        let (others, children) = Default::default();
        *tree =
            Some(Box::new(RangeNode { range, furthest, first: watch, others, priority, children }));
        return;
    };
    let side = match range.cmp(&node.range) {
        Ordering::Equal => return node.others.extend([watch]),
        order => usize::from(order.is_gt()),
    };
    insert(&mut node.children[side], range, watch, priority);
    if let Some(mut child) = node.children[side].take_if(|child| child.priority > node.priority) {
        node.children[side] = child.children[1 - side].take();
        node.update_furthest();
        let parent = core::mem::replace(node, child);
        node.children[1 - side] = Some(parent);
    }
    node.update_furthest();
}

fn remove<W: Copy + Ord>(tree: &mut Subtree<W>, range: &WatchedRange, watch: W) {
    let Some(node) = tree else { return };
    let order = range.cmp(&node.range);
    if order.is_ne() {
        remove(&mut node.children[usize::from(order.is_gt())], range, watch);
        node.update_furthest();
    } else if node.first != watch {
        node.others.remove(&watch);
    } else if let Some(next) = node.others.pop_first() {
        node.first = next;
    } else {
        *tree = join(node.children[0].take(), node.children[1].take());
    }
}

/// All ranges of `left` must precede those of `right`.
fn join<W>(left: Subtree<W>, right: Subtree<W>) -> Subtree<W> {
    let mut root = match (left, right) {
        (None, only) | (only, None) => return only,
        (Some(mut left), Some(right)) if left.priority > right.priority => {
            left.children[1] = join(left.children[1].take(), Some(right));
            left
        }
        (left, Some(mut right)) => {
            right.children[0] = join(left, right.children[0].take());
            right
        }
    };
    root.update_furthest();
    Some(root)
}
