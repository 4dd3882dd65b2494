//! A persistent ordered tree.
//!
//! A clone is O(1), and never changes. A write copies the nodes on its path that a clone shares. The
//! entries are in the leaves, which all have the same depth. So code that recurs over the levels
//! goes as deep as the logarithm of the number of entries.

mod bounds;
mod leaf;
mod walk;

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

use bounds::Bounds;
use leaf::Leaf;
pub(crate) use leaf::common_prefix_len;
pub(crate) use walk::SubtreeStats;

/// The most items of a node. A write copies the references of all items on its path, so larger nodes
/// make writes slower; smaller ones make the tree deeper. With one more item, the memory of a leaf
/// has a round size.
const MAX_ITEMS: usize = 15;

/// Below this number of items, a node is joined with a neighbour.
const MIN_ITEMS: usize = 5;

/// What a tree holds.
pub(crate) trait TreeEntry: Clone {
    /// The place in the order. It is unique in a tree.
    fn key(&self) -> &[u8];

    /// Whether the entry is counted.
    fn is_live(&self) -> bool {
        true
    }

    /// The revision of the last change.
    fn revision(&self) -> i64 {
        0
    }
}

/// A persistent ordered tree.
#[derive(Clone)]
pub(crate) struct Tree<E> {
    root: Child<E>,
}

/// A node, with what its parent knows about it.
#[derive(Clone)]
struct Child<E> {
    node: Arc<TreeNode<E>>,
    /// How many live entries are below it.
    live: usize,
    /// No entry below it was changed after this revision.
    max_rev: i64,
}

enum TreeNode<E> {
    Leaf(Leaf<E>),
    Inner {
        /// One less than there are parts. A part has its lower bound, but not its upper one.
        bounds: Bounds,
        children: Vec<Child<E>>,
    },
}

/// The right half of a node that was split, and the bound before it.
type Split<E> = (Box<[u8]>, Child<E>);

impl<E: TreeEntry> Tree<E> {
    /// An empty tree.
    pub(crate) fn new() -> Self {
        Self { root: Child::new(TreeNode::Leaf(Leaf::new([]))) }
    }

    /// A tree of entries in strictly ascending order.
    pub(crate) fn from_sorted(entries: Vec<E>) -> Self {
        let sizes = node_sizes(entries.len());
        let mut entries = entries.into_iter();
        let leaves: Vec<Leaf<E>> =
            sizes.map(|size| Leaf::new(entries.by_ref().take(size))).collect();
        let bounds = leaves.windows(2).filter_map(|pair| bound_between(&pair[0], &pair[1]));
        let mut bounds: Vec<Box<[u8]>> = bounds.collect();
        let mut children: Vec<Child<E>> =
            leaves.into_iter().map(|leaf| Child::new(TreeNode::Leaf(leaf))).collect();
        while children.len() > 1 {
            let mut level = (Vec::new(), Vec::new());
            let sizes = node_sizes(children.len());
            let (mut below, mut between) = (children.into_iter(), bounds.into_iter());
            for size in sizes {
                let children = below.by_ref().take(size).collect();
                let keys: Vec<Box<[u8]>> = between.by_ref().take(size - 1).collect();
                let bounds = Bounds::new(keys.iter().map(|key| &**key));
                level.0.push(Child::new(TreeNode::Inner { bounds, children }));
                level.1.extend(between.next());
            }
            (children, bounds) = level;
        }
        children.pop().map_or_else(Self::new, |root| Self { root })
    }

    /// How many live entries there are.
    pub(crate) fn live_count(&self) -> usize {
        self.root.live
    }

    /// Adds an entry, or replaces and returns the one with the same key.
    pub(crate) fn insert(&mut self, entry: E) -> Option<E> {
        let (replaced, split) = self.root.insert(entry);
        if let Some((bound, right)) = split {
            let bounds = Bounds::new([&*bound].into_iter());
            let children = vec![self.root.clone(), right];
            self.root = Child::new(TreeNode::Inner { bounds, children });
        }
        replaced
    }

    /// Removes and returns an entry. If there is none, nothing is copied.
    pub(crate) fn remove(&mut self, key: &[u8]) -> Option<E> {
        self.get(key)?;
        let removed = self.root.remove(key);
        while let TreeNode::Inner { children, .. } = &*self.root.node
            && let [only] = &children[..]
        {
            self.root = only.clone();
        }
        removed
    }
}

impl<E: TreeEntry> Child<E> {
    fn new(node: TreeNode<E>) -> Self {
        let mut child = Self { node: Arc::new(node), live: 0, max_rev: 0 };
        child.recount();
        child
    }

    /// Counts the items of the node anew.
    fn recount(&mut self) {
        let add = |(live, max_rev): (usize, i64), (more, revision): (usize, i64)| {
            (live + more, max_rev.max(revision))
        };
        (self.live, self.max_rev) = match &*self.node {
            TreeNode::Leaf(entries) => {
                let each = entries.iter();
                each.map(|entry| (usize::from(entry.is_live()), entry.revision())).fold((0, 0), add)
            }
            TreeNode::Inner { children, .. } => {
                children.iter().map(|child| (child.live, child.max_rev)).fold((0, 0), add)
            }
        };
    }

    fn insert(&mut self, entry: E) -> (Option<E>, Option<Split<E>>) {
        let (live, revision) = (entry.is_live(), entry.revision());
        let (replaced, split) = match Arc::make_mut(&mut self.node) {
            TreeNode::Leaf(entries) => {
                match entries.insert(entry) {
                    Ok(replaced) => (Some(replaced), None),
                    Err(at) => {
                        // Keys often come in ascending order. Then the left half stays full.
                        let last = at + 1 == entries.len();
                        let split_at = if last { at } else { entries.len() / 2 };
                        (None, split_leaf(entries, split_at))
                    }
                }
            }
            TreeNode::Inner { bounds, children } => {
                let at = bounds.partition_point(|bound| bound <= entry.key());
                let (replaced, split) = children[at].insert(entry);
                let split = split.and_then(|(bound, child)| {
                    let (before, after) = (bounds.iter().take(at), bounds.iter().skip(at));
                    *bounds = Bounds::new(before.chain([&*bound]).chain(after));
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
        let removed = match Arc::make_mut(&mut self.node) {
            TreeNode::Leaf(entries) => entries.remove(key)?,
            TreeNode::Inner { bounds, children } => {
                let at = bounds.partition_point(|bound| bound <= key);
                let removed = children[at].remove(key)?;
                if children[at].node.len() < MIN_ITEMS && children.len() > 1 {
                    let at = at.min(children.len() - 2);
                    let right = children.remove(at + 1);
                    let between = bounds.iter().nth(at).unwrap_or_default();
                    let split = children[at].append(between, right);
                    let new = split.iter().map(|(bound, _)| &**bound);
                    let (before, after) = (bounds.iter().take(at), bounds.iter().skip(at + 1));
                    let changed = Bounds::new(before.chain(new).chain(after));
                    *bounds = changed;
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

    /// Takes over the items of the next node. If they are too many, both get half.
    fn append(&mut self, bound: &[u8], right: Self) -> Option<Split<E>> {
        let right = Arc::unwrap_or_clone(right.node);
        let split = match (Arc::make_mut(&mut self.node), right) {
            (TreeNode::Leaf(entries), TreeNode::Leaf(more)) => {
                entries.append(more);
                let half = entries.len() / 2;
                split_leaf(entries, half)
            }
            (
                TreeNode::Inner { bounds, children },
                TreeNode::Inner { bounds: between, children: more },
            ) => {
                let all = Bounds::new(bounds.iter().chain([bound]).chain(between.iter()));
                *bounds = all;
                children.extend(more);
                split_inner(bounds, children)
            }
            _ => unreachable!("all leaves have the same depth"),
        };
        self.recount();
        split
    }
}

impl<E: TreeEntry> TreeNode<E> {
    fn len(&self) -> usize {
        match self {
            Self::Leaf(entries) => entries.len(),
            Self::Inner { children, .. } => children.len(),
        }
    }
}

impl<E: TreeEntry> Clone for TreeNode<E> {
    fn clone(&self) -> Self {
        match self {
            Self::Leaf(entries) => Self::Leaf(entries.clone()),
            Self::Inner { bounds, children } => {
                // A copy is made to be written. So it has room for one more part.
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
    Some((bound_between(entries, &right)?, Child::new(TreeNode::Leaf(right))))
}

/// Splits off half of the parts, if there are too many.
fn split_inner<E: TreeEntry>(
    bounds: &mut Bounds,
    children: &mut Vec<Child<E>>,
) -> Option<Split<E>> {
    if children.len() <= MAX_ITEMS {
        return None;
    }
    let half = children.len() / 2;
    let children = children.split_off(half);
    let between = bounds.iter().nth(half - 1)?.into();
    let right = Bounds::new(bounds.iter().skip(half));
    let left = Bounds::new(bounds.iter().take(half - 1));
    *bounds = left;
    Some((between, Child::new(TreeNode::Inner { bounds: right, children })))
}

/// The shortest key that separates two neighbours. It is a copy: a slice would keep the memory of an
/// entry that is long gone.
fn bound_between<E: TreeEntry>(left: &Leaf<E>, right: &Leaf<E>) -> Option<Box<[u8]>> {
    let (left, right) = (left.iter().next_back()?.key(), right.iter().next()?.key());
    let common = common_prefix_len(left, right);
    Some(right.get(..=common).unwrap_or(right).into())
}

/// The sizes of pieces that are equally large, and leave room for more.
fn node_sizes(len: usize) -> impl Iterator<Item = usize> {
    let count = len.div_ceil(MAX_ITEMS * 4 / 5);
    (0..count).map(move |at| (at + 1) * len / count - at * len / count)
}

#[cfg(test)]
mod tests;
