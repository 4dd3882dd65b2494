//! Lookups, counts and iteration over the tree.

use alloc::vec::Vec;
use core::ops::{Bound, ControlFlow, RangeInclusive};
use core::slice;

use super::leaf::{Leaf, Slot};
use super::{BTreeNode, Child, PackedKeys, Tree, TreeEntry, warm_all};
use crate::state::span::KeySpan;

/// The statistics by which a traversal can skip a subtree.
#[derive(Clone, Copy)]
pub(crate) struct SubtreeStats {
    /// The number of live entries.
    pub(crate) live: usize,
    /// An upper bound on the revisions of the entries.
    pub(crate) max_rev: i64,
}

/// The key order of a traversal.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    Forward,
    Backward,
}

impl<E: TreeEntry> Tree<E> {
    pub(crate) fn get(&self, key: &[u8]) -> Option<&E> {
        let mut node = &*self.root.node;
        loop {
            match node {
                BTreeNode::Leaf(entries) => return entries.get(key),
                BTreeNode::Inner { bounds, children } => {
                    let at = bounds.partition_point(|bound| bound <= key);
                    node = &children.get(at)?.node;
                }
            }
        }
    }

    /// Counts the live entries in a span, in O(log n).
    pub(crate) fn count(&self, span: KeySpan<'_>) -> usize {
        if span.is_empty() { 0 } else { count(&self.root, span) }
    }

    /// Returns the live entry that has `rank` live entries before it, in O(log n).
    pub(crate) fn nth_live(&self, mut rank: usize) -> Option<&E> {
        let mut node = &*self.root.node;
        loop {
            match node {
                BTreeNode::Leaf(entries) => {
                    return entries.iter().filter(|entry| entry.is_live()).nth(rank);
                }
                BTreeNode::Inner { children, .. } => {
                    let mut children = children.iter();
                    node = loop {
                        let child = children.next()?;
                        if rank < child.live {
                            break &child.node;
                        }
                        rank -= child.live;
                    };
                }
            }
        }
    }

    pub(crate) fn iter(&self) -> Iter<'_, E> {
        Iter { leaf: [].iter(), stack: Vec::from([slice::from_ref(&self.root).iter()]) }
    }

    /// The entries that follow `last`, in order; all entries if there is no `last`.
    pub(crate) fn after<'a>(&'a self, last: Option<&E>) -> Iter<'a, E> {
        let Some(key) = last.map(E::key) else { return self.iter() };
        let mut node = &*self.root.node;
        let mut stack = Vec::new();
        loop {
            match node {
                BTreeNode::Leaf(entries) => return Iter { leaf: entries.slots_after(key), stack },
                BTreeNode::Inner { bounds, children } => {
                    let at = bounds.partition_point(|bound| bound <= key);
                    stack.push(children[at + 1..].iter());
                    node = &children[at].node;
                }
            }
        }
    }

    /// Visits the entries of a span, in the given `direction` until `visit` breaks. A subtree is
    /// skipped if `enter` returns false.
    pub(crate) fn walk<'a>(
        &'a self,
        span: KeySpan<'_>,
        direction: Direction,
        enter: impl Fn(SubtreeStats) -> bool,
        mut visit: impl FnMut(&'a E) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        walk(&self.root, span, direction, &enter, &mut |leaf, span| {
            let mut entries = leaf.within(span);
            warm_all(entries.clone());
            match direction {
                Direction::Forward => entries.try_for_each(&mut visit),
                Direction::Backward => entries.rev().try_for_each(&mut visit),
            }
        })
    }

    /// Lists the live entries of a span in order, and some of the others. It reads none of them, because
    /// a long list would leave the CPU's cache again before the caller gets to its start.
    pub(crate) fn locate_live(&self, span: KeySpan<'_>) -> Vec<&E> {
        let mut found = Vec::new();
        let has_live = |subtree: SubtreeStats| subtree.live > 0;
        let _ = walk(&self.root, span, Direction::Forward, &has_live, &mut |leaf, span| {
            found.extend(leaf.within(span));
            ControlFlow::Continue(())
        });
        found
    }
}

/// An in-order iterator over the entries of a tree.
pub(crate) struct Iter<'a, E> {
    /// The remaining entries of the current leaf.
    leaf: slice::Iter<'a, Slot<E>>,
    /// The remaining children of each ancestor.
    stack: Vec<slice::Iter<'a, Child<E>>>,
}

impl<'a, E: TreeEntry> Iterator for Iter<'a, E> {
    type Item = &'a E;

    fn next(&mut self) -> Option<&'a E> {
        loop {
            if let Some((_, entry)) = self.leaf.next() {
                return Some(entry);
            }
            match self.stack.last_mut()?.next().map(|child| &*child.node) {
                Some(BTreeNode::Leaf(entries)) => {
                    warm_all(entries.iter());
                    self.leaf = entries.slots();
                }
                Some(BTreeNode::Inner { children, .. }) => {
                    children.iter().for_each(|child| child.node.warm());
                    self.stack.push(children.iter());
                }
                None => _ = self.stack.pop(),
            }
        }
    }
}

fn count<E: TreeEntry>(child: &Child<E>, span: KeySpan<'_>) -> usize {
    if span.from.is_empty() && span.to == Bound::Unbounded {
        return child.live;
    }
    match &*child.node {
        BTreeNode::Leaf(entries) => entries.within(span).filter(|entry| entry.is_live()).count(),
        BTreeNode::Inner { bounds, children } => {
            let overlap = overlap(bounds, span);
            overlap.clone().map(|at| count(&children[at], clamp_span(span, &overlap, at))).sum()
        }
    }
}

/// Visits each leaf that overlaps the span, with the part of the span that concerns it.
fn walk<'a, E: TreeEntry>(
    child: &'a Child<E>,
    span: KeySpan<'_>,
    direction: Direction,
    enter: &impl Fn(SubtreeStats) -> bool,
    visit: &mut impl FnMut(&'a Leaf<E>, KeySpan<'_>) -> ControlFlow<()>,
) -> ControlFlow<()> {
    if span.is_empty() || !enter(SubtreeStats { live: child.live, max_rev: child.max_rev }) {
        return ControlFlow::Continue(());
    }
    let backwards = direction == Direction::Backward;
    match &*child.node {
        BTreeNode::Leaf(leaf) => visit(leaf, span),
        BTreeNode::Inner { bounds, children } => {
            let overlap = overlap(bounds, span);
            children.get(overlap.clone()).into_iter().flatten().for_each(|child| child.node.warm());
            let mut left = overlap.clone();
            while let Some(at) = if backwards { left.next_back() } else { left.next() } {
                walk(&children[at], clamp_span(span, &overlap, at), direction, enter, visit)?;
            }
            ControlFlow::Continue(())
        }
    }
}

/// The indexes of the children that may hold keys in the span.
fn overlap(bounds: &PackedKeys, span: KeySpan<'_>) -> RangeInclusive<usize> {
    let first = bounds.partition_point(|bound| bound <= span.from);
    first..=bounds.partition_point(|bound| span.is_before_end(bound))
}

/// The span for the child `at`. Only the first and the last overlapping child need a bound.
fn clamp_span<'a>(span: KeySpan<'a>, overlap: &RangeInclusive<usize>, at: usize) -> KeySpan<'a> {
    KeySpan {
        from: if at == *overlap.start() { span.from } else { b"" },
        to: if at == *overlap.end() { span.to } else { Bound::Unbounded },
    }
}
