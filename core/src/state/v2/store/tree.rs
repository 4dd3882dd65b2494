//! The tree of files and directories. Old versions of it are cheap to keep.
//!
//! Cloning a tree is O(1). A write copies only the nodes on its path, and only those that a clone
//! shares. Directories are not nested in memory: they are stored side by side under IDs. So
//! dropping, dumping and deleting need no recursion, however deep a path is.

mod node;
mod subtree;
mod walk;

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use archery::ArcTK;
use rpds::{RedBlackTreeMap, RedBlackTreeSet};

use super::path;
use crate::state::tree::{self, TreeEntry};
pub(crate) use node::{NodeContent, NodeDraft, TreeNode};
pub(crate) use subtree::Subtree;
pub(crate) use walk::{ChildrenBuilder, NodeVisitor, TreeBuilder, WalkCursor};

/// The memory that a node counts for besides its name and its value, in bytes. It takes less, but all
/// members must count the same, also those of earlier releases.
pub(crate) const NODE_OVERHEAD: u64 = 256;

/// The memory that a time to live takes besides the path, in bytes.
const EXPIRY_OVERHEAD: u64 = 128;

/// Files and directories from the root down, and which of them expire.
///
/// Invariants: the root is a directory that never expires; every directory that a node names is
/// in `directories` and belongs to that node alone; `expiring` has exactly the nodes with an
/// expiry; `bytes` is the sum of what all nodes below the root take.
#[derive(Clone)]
pub(crate) struct NodeTree {
    root: TreeNode,
    directories: RedBlackTreeMap<DirectoryId, Children, ArcTK>,
    next_id: u64,
    expiring: RedBlackTreeSet<(i64, Arc<str>), ArcTK>,
    bytes: u64,
}

/// The ID of a directory, for as long as it exists. It is local to a process: two trees with the
/// same content may have different IDs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DirectoryId(u64);

/// The nodes of a directory by name, in bytewise order.
#[derive(Clone)]
pub(crate) struct Children(tree::Tree<TreeNode>);

/// Why a path cannot be followed. `end` is the length of the path up to the part that fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LookupError {
    /// That part does not exist, but everything before it does.
    NotFound {
        /// Its length.
        end: usize,
    },
    /// That part is a file.
    NotADirectory {
        /// Its length.
        end: usize,
    },
    /// The path is that of a directory, which is never replaced.
    IsDirectory,
}

impl Children {
    fn new() -> Self {
        Self(tree::Tree::new())
    }

    pub(crate) fn get(&self, name: &str) -> Option<&TreeNode> {
        self.0.get(name.as_bytes())
    }

    pub(crate) fn len(&self) -> usize {
        self.0.live_count()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &TreeNode> {
        self.0.iter()
    }

    /// Adds a node, or replaces and returns the one of that name.
    fn insert(&mut self, node: TreeNode) -> Option<TreeNode> {
        self.0.insert(node)
    }

    fn remove(&mut self, name: &str) -> Option<TreeNode> {
        self.0.remove(name.as_bytes())
    }
}

impl NodeTree {
    /// An empty root directory.
    pub(crate) fn new() -> Self {
        let mut directories = RedBlackTreeMap::new_with_ptr_kind();
        directories.insert_mut(DirectoryId(0), Children::new());
        let content = NodeContent::Directory(DirectoryId(0));
        Self {
            root: NodeDraft { created: 0, modified: 0, expires: None, content }.build(""),
            directories,
            next_id: 1,
            expiring: RedBlackTreeSet::new_with_ptr_kind(),
            bytes: 0,
        }
    }

    /// The node at a clean path.
    pub(crate) fn lookup(&self, path: &str) -> Result<&TreeNode, LookupError> {
        let (mut node, mut end) = (&self.root, 0);
        for name in path::components(path) {
            let id = node.directory().ok_or(LookupError::NotADirectory { end })?;
            end += 1 + name.len();
            node = self.children(id).get(name).ok_or(LookupError::NotFound { end })?;
        }
        Ok(node)
    }

    /// The children of a directory of this tree.
    pub(crate) fn children(&self, id: DirectoryId) -> &Children {
        self.directories.get(&id).expect("every directory that a node names exists")
    }

    /// Puts a new file at a clean path other than the root, or a new directory if there is no
    /// value. Creates missing parents. Returns the new node, and the file that it replaces.
    ///
    /// # Panics
    /// If the path is the root.
    pub(crate) fn insert(
        &mut self,
        path: &str,
        value: Option<&[u8]>,
        index: u64,
        expires: Option<i64>,
    ) -> Result<(TreeNode, Option<TreeNode>), LookupError> {
        let (parent, name) = path::split(path).expect("the root is never inserted");
        let parent = self.ensure_directory(parent, index)?;
        let content = match value {
            Some(value) => NodeContent::File(value.into()),
            None if self.children(parent).get(name).is_some_and(TreeNode::is_directory) => {
                return Err(LookupError::IsDirectory);
            }
            None => NodeContent::Directory(self.add_directory(Children::new())),
        };
        let node = NodeDraft { created: index, modified: index, expires, content }.build(name);
        let replaced = self.children_mut(parent).insert(node.clone());
        // Writes to a directory are rare. So it is cheaper to put it back than to look first.
        if let Some(directory) = replaced.as_ref().filter(|replaced| replaced.is_directory()) {
            self.children_mut(parent).insert(directory.clone());
            return Err(LookupError::IsDirectory);
        }
        self.bytes += node_bytes(&node);
        self.bytes -= replaced.as_ref().map_or(0, node_bytes);
        self.reschedule(path, replaced.as_ref().and_then(|replaced| replaced.expires), expires);
        Ok((node, replaced))
    }

    /// Gives the node at a clean path a new expiry, and returns it. A file also gets a new value and the
    /// modified index `index`; a directory keeps its index.
    ///
    /// # Panics
    /// If there is no such node, or it is the root.
    pub(crate) fn rewrite(
        &mut self,
        path: &str,
        value: &[u8],
        index: u64,
        expires: Option<i64>,
    ) -> TreeNode {
        let (parent, name) = path::split(path).expect("the root is never rewritten");
        let parent = self.lookup(parent).ok().and_then(TreeNode::directory);
        let parent = parent.expect("a rewritten node has a parent");
        let before = self.children(parent).get(name).expect("a rewritten node exists").clone();
        let (modified, content) = match before.directory() {
            Some(id) => (before.modified, NodeContent::Directory(id)),
            None => (index, NodeContent::File(value.into())),
        };
        let node = NodeDraft { created: before.created, modified, expires, content }.build(name);
        self.bytes = self.bytes - node_bytes(&before) + node_bytes(&node);
        self.children_mut(parent).insert(node.clone());
        self.reschedule(path, before.expires, expires);
        node
    }

    /// Removes the node at a clean path, with everything below it. Returns what was removed if the
    /// node is a directory.
    ///
    /// # Panics
    /// If there is no such node, or it is the root.
    pub(crate) fn remove(&mut self, path: &str) -> Option<Subtree> {
        let (parent, name) = path::split(path).expect("the root is never removed");
        let parent = self.lookup(parent).ok().and_then(TreeNode::directory);
        let parent = parent.expect("a removed node has a parent");
        let node = self.children_mut(parent).remove(name).expect("a removed node exists");
        self.bytes -= node_bytes(&node);
        self.reschedule(path, node.expires, None);
        node.directory().map(|id| self.remove_subtree(path, id))
    }

    /// The path of the node that expires first, if it expires by `until`. Of several that expire at
    /// the same time, it is the first in bytewise order.
    pub(crate) fn next_expired(&self, until: i64) -> Option<Arc<str>> {
        self.expiring.first().filter(|(time, _)| *time <= until).map(|(_, path)| path.clone())
    }

    /// About how many bytes of memory everything below the root takes.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Whether any node expires at all.
    pub(crate) fn has_expiring(&self) -> bool {
        !self.expiring.is_empty()
    }

    /// The directory at a clean path. It is created if it is missing, with its parents. On failure,
    /// nothing is created.
    fn ensure_directory(&mut self, path: &str, index: u64) -> Result<DirectoryId, LookupError> {
        let mut id = self.root.directory().expect("the root is a directory");
        let mut end = 0;
        for name in path::components(path) {
            end += 1 + name.len();
            id = match self.children(id).get(name) {
                Some(node) => node.directory().ok_or(LookupError::NotADirectory { end })?,
                None => {
                    let child = self.add_directory(Children::new());
                    let content = NodeContent::Directory(child);
                    let draft =
                        NodeDraft { created: index, modified: index, expires: None, content };
                    let node = draft.build(name);
                    self.bytes += node_bytes(&node);
                    self.children_mut(id).insert(node);
                    child
                }
            };
        }
        Ok(id)
    }

    fn add_directory(&mut self, children: Children) -> DirectoryId {
        let id = DirectoryId(self.next_id);
        self.next_id += 1;
        self.directories.insert_mut(id, children);
        id
    }

    fn children_mut(&mut self, id: DirectoryId) -> &mut Children {
        self.directories.get_mut(&id).expect("every directory that a node names exists")
    }

    fn reschedule(&mut self, path: &str, old: Option<i64>, new: Option<i64>) {
        if old == new {
            return;
        }
        if let Some(time) = old {
            let was_scheduled = self.expiring.remove_mut(&(time, path.into()));
            assert!(was_scheduled, "a node with an expiry is scheduled");
            self.bytes -= EXPIRY_OVERHEAD + path.len() as u64;
        }
        if let Some(time) = new {
            self.bytes += EXPIRY_OVERHEAD + path.len() as u64;
            self.expiring.insert_mut((time, path.into()));
        }
    }

    /// Removes the directory `id` and all below it from the tree.
    fn remove_subtree(&mut self, path: &str, id: DirectoryId) -> Subtree {
        let mut subtree = Subtree::new(path, id);
        let mut stack: Vec<(String, DirectoryId)> = alloc::vec![(path.into(), id)];
        while let Some((path, id)) = stack.pop() {
            let children = self.children(id).clone();
            self.directories.remove_mut(&id);
            for node in children.iter() {
                self.bytes -= node_bytes(node);
                if node.expires.is_none() && !node.is_directory() {
                    continue;
                }
                let path = path::join(&path, node.name());
                self.reschedule(&path, node.expires, None);
                if let Some(id) = node.directory() {
                    stack.push((path, id));
                }
            }
            subtree.push(id, children);
        }
        subtree
    }
}

/// The memory that a node counts for, without its children and its time to live.
pub(crate) fn node_bytes(node: &TreeNode) -> u64 {
    NODE_OVERHEAD + node.key().len() as u64 + node.value().map_or(0, <[u8]>::len) as u64
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;

    use super::*;

    /// What the invariants require of a tree, found by walking it.
    struct TreeTotals {
        directories: BTreeSet<DirectoryId>,
        expiring: BTreeSet<(i64, Arc<str>)>,
        bytes: u64,
    }

    impl NodeVisitor for TreeTotals {
        fn enter(&mut self, _: &str, path: &str, node: &TreeNode, _: bool) {
            if path != "/" {
                self.bytes += node_bytes(node);
                self.bytes += node.expires.map_or(0, |_| EXPIRY_OVERHEAD + path.len() as u64);
            }
            if let Some(id) = node.directory() {
                assert!(self.directories.insert(id), "{path} has its children for itself");
            }
            self.expiring.extend(node.expires.map(|time| (time, path.into())));
        }

        fn leave(&mut self) {}
    }

    impl NodeTree {
        /// Checks all invariants.
        pub(crate) fn check_invariants(&self) {
            assert!(self.root.directory().is_some() && self.root.expires.is_none());
            let (directories, expiring) = (BTreeSet::new(), BTreeSet::new());
            let mut found = TreeTotals { directories, expiring, bytes: 0 };
            self.walk(&mut found);
            assert_eq!(found.bytes, self.bytes, "all bytes are counted");
            assert!(found.directories.iter().eq(self.directories.keys()), "no directory is lost");
            assert!(found.expiring.iter().eq(self.expiring.iter()), "what expires is scheduled");
        }
    }

    #[test]
    fn removed_subtree_contains_exactly_its_paths() {
        let mut tree = NodeTree::new();
        for path in ["/d/sub/k", "/d/k", "/dx/k"] {
            tree.insert(path, Some(b""), 1, None).expect("a place");
        }
        let removed = tree.remove("/d").expect("a directory");
        for path in ["/d", "/d/k", "/d/sub", "/d/sub/k"] {
            assert!(removed.contains(path), "{path}");
        }
        for path in [
            "/",
            "/dx",
            "/dk",
            "/dsub/k",
            "/dx/k",
            "/d/none",
            "/d/k/k",
            "/d/sub/k/k",
            "/k",
            "/d/sub/sub",
        ] {
            assert!(!removed.contains(path), "{path}");
        }
        assert!(tree.remove("/dx/k").is_none());
        tree.check_invariants();
    }
}
