//! A persistent (copy-on-write) B+tree, which holds the keys of both APIs.
//!
//! A clone is O(1) and never changes: a write copies the shared nodes on its path. All leaves have
//! the same depth, so recursion over the tree is logarithmic in the number of entries.

mod bounds;
mod leaf;
mod replace;
mod walk;

use alloc::boxed::Box;
use alloc::vec;
use alloc::vec::Vec;
use core::mem;

use super::lazy::LazyArc;
use bounds::PackedKeys;
use leaf::Leaf;
pub(crate) use leaf::{common_prefix_len, leading_bytes};
pub(crate) use walk::{Direction, SubtreeStats};

/// The maximum number of items in a node. Larger nodes slow down writes, which copy every node on
/// their path; smaller ones deepen the tree. With one spare slot, a leaf has room for exactly 16.
const MAX_ITEMS: usize = 15;

/// A node with fewer items is merged with a neighbour.
const MIN_ITEMS: usize = 5;

/// An entry of a [`Tree`].
pub(crate) trait TreeEntry: Clone {
    /// The sort key, which is unique within a tree.
    fn key(&self) -> &[u8];

    /// Whether the entry is included in counts.
    fn is_live(&self) -> bool {
        true
    }

    /// The revision of the last change.
    fn revision(&self) -> i64 {
        0
    }

    /// Loads the memory that a clone writes into the CPU's cache.
    fn warm(&self) {}

    /// Loads the memory that the entry points to, once the entry itself is in the cache.
    fn warm_indirect(&self) {}
}

/// Loads entries into the CPU's cache. They lie in the order of their creation, so a scan by key would wait
/// for memory at each. These loops have only independent plain reads, whose misses overlap.
pub(crate) fn warm_all<'a, E: TreeEntry + 'a>(entries: impl Iterator<Item = &'a E> + Clone) {
    entries.clone().for_each(E::warm);
    entries.for_each(E::warm_indirect);
}

/// A persistent ordered map.
#[derive(Clone)]
pub(crate) struct Tree<E> {
    root: Child<E>,
}

/// A node, with the statistics of its subtree.
#[derive(Clone)]
struct Child<E> {
    node: LazyArc<BTreeNode<E>>,
    /// The number of live entries.
    live: usize,
    /// An upper bound on the revisions of the entries.
    max_rev: i64,
}

enum BTreeNode<E> {
    Leaf(Leaf<E>),
    Inner {
        /// The separator keys. A child includes the separator before it, but not the one after it.
        bounds: PackedKeys,
        children: Vec<Child<E>>,
    },
}

/// The separator and the right half of a node that was split.
type Split<E> = (Box<[u8]>, Child<E>);

impl<E: TreeEntry> Tree<E> {
    pub(crate) fn new() -> Self {
        Self { root: Child::new(BTreeNode::Leaf(Leaf::new([]))) }
    }

    /// Builds a tree from entries in strictly ascending order.
    pub(crate) fn from_sorted(entries: Vec<E>) -> Self {
        let sizes = node_sizes(entries.len());
        let mut entries = entries.into_iter();
        let leaves: Vec<Leaf<E>> =
            sizes.map(|size| Leaf::new(entries.by_ref().take(size))).collect();
        let bounds = leaves.windows(2).filter_map(|pair| bound_between(&pair[0], &pair[1]));
        let mut bounds: Vec<Box<[u8]>> = bounds.collect();
        let mut children: Vec<Child<E>> =
            leaves.into_iter().map(|leaf| Child::new(BTreeNode::Leaf(leaf))).collect();
        while children.len() > 1 {
            let sizes = node_sizes(children.len());
            let mut below = mem::take(&mut children).into_iter();
            let mut between = mem::take(&mut bounds).into_iter();
            for size in sizes {
                let keys: Vec<Box<[u8]>> = between.by_ref().take(size - 1).collect();
                children.push(Child::new(BTreeNode::Inner {
                    bounds: PackedKeys::new(keys.iter().map(|key| &**key)),
                    children: below.by_ref().take(size).collect(),
                }));
                bounds.extend(between.next());
            }
        }
        children.pop().map_or_else(Self::new, |root| Self { root })
    }

    pub(crate) fn live_count(&self) -> usize {
        self.root.live
    }

    /// Inserts an entry. Returns the replaced entry with the same key, if any.
    pub(crate) fn insert(&mut self, entry: E) -> Option<E> {
        let (replaced, split) = self.root.insert(entry);
        if let Some((bound, right)) = split {
            let bounds = PackedKeys::new([&*bound].into_iter());
            let children = vec![self.root.clone(), right];
            self.root = Child::new(BTreeNode::Inner { bounds, children });
        }
        replaced
    }

    /// Returns an entry, to change anything but its key, its revision and whether it is live.
    pub(crate) fn get_mut(&mut self, key: &[u8]) -> Option<&mut E> {
        let mut child = &mut self.root;
        loop {
            match child.node.make_mut() {
                BTreeNode::Leaf(entries) => return entries.get_mut(key),
                BTreeNode::Inner { bounds, children } => {
                    child = &mut children[bounds.partition_point(|bound| bound <= key)];
                }
            }
        }
    }

    /// Removes and returns an entry. If the key is absent, no node is copied.
    pub(crate) fn remove(&mut self, key: &[u8]) -> Option<E> {
        self.get(key)?;
        let removed = self.root.remove(key);
        while let BTreeNode::Inner { children, .. } = &*self.root.node
            && let [only] = &children[..]
        {
            self.root = only.clone();
        }
        removed
    }
}

impl<E: TreeEntry> Child<E> {
    fn new(node: BTreeNode<E>) -> Self {
        let mut child = Self { node: LazyArc::new(node), live: 0, max_rev: 0 };
        child.recount();
        child
    }

    /// Recomputes the statistics from the node's items.
    fn recount(&mut self) {
        (self.live, self.max_rev) = match &*self.node {
            BTreeNode::Leaf(entries) => entries.iter().fold((0, 0), |(live, max_rev), entry| {
                (live + usize::from(entry.is_live()), entry.revision().max(max_rev))
            }),
            BTreeNode::Inner { children, .. } => {
                children.iter().fold((0, 0), |(live, max_rev), child| {
                    (live + child.live, child.max_rev.max(max_rev))
                })
            }
        };
    }

    fn insert(&mut self, entry: E) -> (Option<E>, Option<Split<E>>) {
        let live = entry.is_live();
        let revision = entry.revision();
        let (replaced, split) = match self.node.make_mut() {
            BTreeNode::Leaf(entries) => match entries.insert(entry) {
                Ok(replaced) => (Some(replaced), None),
                // Keys often arrive in ascending order. In that case, keep the left half full.
                Err(at) if at + 1 == entries.len() => (None, split_leaf(entries, at)),
                Err(_) => (None, split_leaf(entries, entries.len() / 2)),
            },
            BTreeNode::Inner { bounds, children } => {
                let at = bounds.partition_point(|bound| bound <= entry.key());
                let (replaced, split) = children[at].insert(entry);
                let split = split.and_then(|(bound, child)| {
                    let before = bounds.iter().take(at);
                    *bounds =
                        PackedKeys::new(before.chain([&*bound]).chain(bounds.iter().skip(at)));
                    children.insert(at + 1, child);
                    split_inner(bounds, children)
                });
                (replaced, split)
            }
        };
        if split.is_some() {
            self.recount();
        } else {
            self.live += usize::from(live);
            self.live -= usize::from(replaced.as_ref().is_some_and(E::is_live));
            self.max_rev = self.max_rev.max(revision);
        }
        (replaced, split)
    }

    fn remove(&mut self, key: &[u8]) -> Option<E> {
        let removed = match self.node.make_mut() {
            BTreeNode::Leaf(entries) => entries.remove(key)?,
            BTreeNode::Inner { bounds, children } => {
                let at = bounds.partition_point(|bound| bound <= key);
                let removed = children[at].remove(key)?;
                if children[at].node.len() < MIN_ITEMS && children.len() > 1 {
                    let at = at.min(children.len() - 2);
                    let right = children.remove(at + 1);
                    let between = bounds.iter().nth(at).unwrap_or_default();
                    let split = children[at].append(between, right);
                    let new = split.iter().map(|(bound, _)| &**bound);
                    let before = bounds.iter().take(at);
                    *bounds = PackedKeys::new(before.chain(new).chain(bounds.iter().skip(at + 1)));
                    if let Some((_, right)) = split {
                        children.insert(at + 1, right);
                    }
                }
                removed
            }
        };
        self.live -= usize::from(removed.is_live());
        Some(removed)
    }

    /// Merges the right neighbour into this node, and splits the result in half if it is too large.
    fn append(&mut self, bound: &[u8], mut right: Self) -> Option<Split<E>> {
        let split = match (self.node.make_mut(), right.node.make_mut()) {
            (BTreeNode::Leaf(entries), BTreeNode::Leaf(more)) => {
                entries.append(more);
                split_leaf(entries, entries.len() / 2)
            }
            (
                BTreeNode::Inner { bounds, children },
                BTreeNode::Inner { bounds: between, children: more },
            ) => {
                *bounds = PackedKeys::new(bounds.iter().chain([bound]).chain(between.iter()));
                children.append(more);
                split_inner(bounds, children)
            }
            _ => unreachable!("all leaves have the same depth"),
        };
        self.recount();
        split
    }
}

impl<E: TreeEntry> BTreeNode<E> {
    fn len(&self) -> usize {
        match self {
            Self::Leaf(entries) => entries.len(),
            Self::Inner { children, .. } => children.len(),
        }
    }
}

impl<E: TreeEntry> Clone for BTreeNode<E> {
    fn clone(&self) -> Self {
        // Updates of reference counts take their cache misses one by one. Plain reads overlap them,
        // so they go first.
        match self {
            Self::Leaf(entries) => {
                entries.iter().for_each(E::warm);
                Self::Leaf(entries.clone())
            }
            Self::Inner { bounds, children } => {
                for child in children {
                    child.node.warm();
                }
                // A node is cloned in order to be written, so reserve space for one more child.
                let mut copy = Vec::with_capacity(MAX_ITEMS + 1);
                copy.extend_from_slice(children);
                Self::Inner { bounds: bounds.clone(), children: copy }
            }
        }
    }
}

/// Splits off the entries from `split_at` on, if there are too many.
fn split_leaf<E: TreeEntry>(entries: &mut Leaf<E>, split_at: usize) -> Option<Split<E>> {
    if entries.len() <= MAX_ITEMS {
        return None;
    }
    let right = entries.split_off(split_at);
    Some((bound_between(entries, &right)?, Child::new(BTreeNode::Leaf(right))))
}

/// Splits off half of the children, if there are too many.
fn split_inner<E: TreeEntry>(
    bounds: &mut PackedKeys,
    children: &mut Vec<Child<E>>,
) -> Option<Split<E>> {
    if children.len() <= MAX_ITEMS {
        return None;
    }
    let half = children.len() / 2;
    let children = children.split_off(half);
    let between = bounds.iter().nth(half - 1)?.into();
    let right = PackedKeys::new(bounds.iter().skip(half));
    *bounds = PackedKeys::new(bounds.iter().take(half - 1));
    Some((between, Child::new(BTreeNode::Inner { bounds: right, children })))
}

/// The shortest key that separates two neighbours. It is copied, because a slice would keep the
/// memory of a removed entry alive.
fn bound_between<E: TreeEntry>(left: &Leaf<E>, right: &Leaf<E>) -> Option<Box<[u8]>> {
    let right = right.iter().next()?.key();
    let common = common_prefix_len(left.iter().next_back()?.key(), right);
    Some(right.get(..=common).unwrap_or(right).into())
}

/// Divides `len` items evenly into nodes that are at most 80 % full.
fn node_sizes(len: usize) -> impl Iterator<Item = usize> {
    let count = len.div_ceil(MAX_ITEMS * 4 / 5);
    (0..count).map(move |at| (at + 1) * len / count - at * len / count)
}

#[cfg(test)]
mod tests;
