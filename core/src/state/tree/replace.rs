//! Replaces many entries of the tree by tombstones, without visiting them.

use core::ops::Range;

use super::{BTreeNode, Child, Tree, TreeEntry};
use crate::state::lazy::{LazyArc, Shareable};

/// The most tombstones in a lazy subtree. Its first user inserts them all.
const MAX_LAZY_ENTRIES: usize = 256;

impl<E: TreeEntry + Shareable> Tree<E> {
    /// Replaces `live`, which are live entries of this tree in ascending order. `tombstone` maps an index
    /// of `live` to an entry that has its key and the `revision`, and is not live.
    pub(crate) fn replace_lazily(
        &mut self,
        live: &[E],
        revision: i64,
        tombstone: &(impl Fn(usize) -> E + Clone + Shareable),
    ) {
        self.root.replace_lazily(live, 0..live.len(), revision, tombstone);
    }
}

impl<E: TreeEntry + Shareable> Child<E> {
    /// `within` is the part of `live` that is in this subtree.
    fn replace_lazily(
        &mut self,
        live: &[E],
        mut within: Range<usize>,
        revision: i64,
        tombstone: &(impl Fn(usize) -> E + Clone + Shareable),
    ) {
        let remaining = self.live - within.len();
        if within.len() <= MAX_LAZY_ENTRIES {
            // A chain of lazy nodes would make one reader build them all, by recursion.
            if self.node.is_lazy() {
                self.node.make_mut();
            }
            let (old, tombstone) = (self.clone(), tombstone.clone());
            self.node = LazyArc::lazy(move || {
                let mut new = old.clone();
                for at in within.clone() {
                    new.insert(tombstone(at));
                }
                assert_eq!(new.live, remaining, "each tombstone replaces a live entry");
                BTreeNode::clone(&new.node)
            });
        } else {
            let BTreeNode::Inner { bounds, children } = self.node.make_mut() else {
                unreachable!("a leaf has fewer entries")
            };
            while let entries @ [first, ..] = &live[within.clone()] {
                let at = bounds.partition_point(|bound| bound <= first.key());
                let end = (at + 1 < children.len()).then(|| bounds.get(at));
                let len = entries.partition_point(|it| end.is_none_or(|end| it.key() < end));
                let part = within.start..within.start + len;
                children[at].replace_lazily(live, part, revision, tombstone);
                within.start += len;
            }
        }
        self.live = remaining;
        self.max_rev = self.max_rev.max(revision);
    }
}
