//! The persistent tree of files and directories in the v2 store.
//!
//! Cloning is O(1), and a write copies only the shared nodes on its path. Directories are stored in
//! a flat map by ID, so dropping, encoding and deleting need no recursion, however deep a path is.

mod node;
mod walk;

use alloc::collections::BTreeMap;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use archery::ArcTK;
use rpds::{RedBlackTreeMap, RedBlackTreeSet};

use super::path;
use crate::state::tree::{self, TreeEntry};
pub(crate) use node::{NodeContent, NodeDraft, TreeNode};
pub(crate) use walk::{NodeVisitor, TreeBuilder, WalkCursor};

/// The accounted overhead of a node, in bytes. The real overhead is lower, but all members must
/// count alike, including those of earlier releases.
pub(crate) const NODE_OVERHEAD: u64 = 256;

/// The overhead of a TTL besides the copy of the path, in bytes.
const EXPIRY_OVERHEAD: u64 = 128;

/// The files and directories of a store, with an index of their expiry times.
///
/// Invariants: the root is a directory that never expires; each directory node has its own entry in
/// `directories`; `expiring` has exactly the nodes with a TTL; `bytes` sums up all but the root.
#[derive(Clone)]
pub(crate) struct NodeTree {
    root: TreeNode,
    directories: RedBlackTreeMap<DirectoryId, Children, ArcTK>,
    next_id: u64,
    expiring: RedBlackTreeSet<(i64, Arc<str>), ArcTK>,
    bytes: u64,
    /// The bytes of all nodes that were replaced or removed. A clone keeps those alive.
    freed_bytes: u64,
}

/// The process-local ID of a directory. Two trees with equal content may have different IDs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DirectoryId(u64);

/// A position among all nodes of a tree: a directory's ID, and the number of its nodes before this one.
///
/// The IDs are local to a process, so a position is neither recorded nor compared in a replay.
#[derive(Clone, Copy, Default)]
pub(crate) struct NodeCursor {
    directory: u64,
    rank: usize,
}

impl core::fmt::Debug for NodeCursor {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("NodeCursor").finish_non_exhaustive()
    }
}

/// The nodes of a directory by name, in bytewise order.
#[derive(Clone)]
pub(crate) struct Children(tree::Tree<TreeNode>);

/// A failed lookup. `end` is the length of the path up to and including the failing component.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LookupError {
    /// The component does not exist.
    NotFound { end: usize },
    /// The component is a file.
    NotADirectory { end: usize },
    /// The path names a directory, which a write never replaces.
    IsDirectory,
}

/// A removed directory and its descendants. Watchers below it are notified if their path existed.
#[derive(Clone)]
pub(crate) struct Subtree {
    path: Arc<str>,
    top: DirectoryId,
    directories: BTreeMap<DirectoryId, Children>,
}

impl Subtree {
    /// Whether the clean `path` was part of the subtree.
    pub(crate) fn contains(&self, path: &str) -> bool {
        let Some(below) = path.strip_prefix(&*self.path) else { return false };
        if !below.is_empty() && !path::is_below(path, &self.path) {
            return false;
        }
        let descend = |directory: Option<DirectoryId>, name| {
            Some(self.directories.get(&directory?)?.get(name)?.directory())
        };
        path::components(below).try_fold(Some(self.top), descend).is_some()
    }
}

impl Children {
    pub(crate) fn new() -> Self {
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

    /// Inserts a node, and returns the node of the same name that it replaces.
    pub(crate) fn insert(&mut self, node: TreeNode) -> Option<TreeNode> {
        self.0.insert(node)
    }

    fn remove(&mut self, name: &str) -> Option<TreeNode> {
        self.0.remove(name.as_bytes())
    }
}

impl NodeTree {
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
            freed_bytes: 0,
        }
    }

    /// Returns the node at a clean path.
    pub(crate) fn lookup(&self, path: &str) -> Result<&TreeNode, LookupError> {
        let mut node = &self.root;
        let mut end = 0;
        for name in path::components(path) {
            let id = node.directory().ok_or(LookupError::NotADirectory { end })?;
            end += 1 + name.len();
            node = self.children(id).get(name).ok_or(LookupError::NotFound { end })?;
        }
        Ok(node)
    }

    pub(crate) fn children(&self, id: DirectoryId) -> &Children {
        self.directories.get(&id).expect("every directory that a node names exists")
    }

    /// Inserts a file, or a directory if there is no value, and creates missing parents. Returns
    /// the new node and the replaced file. `path` must be clean. Panics if it is the root.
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
        // Writing over a directory is rare, so undoing it is cheaper than checking first.
        if let Some(directory) = replaced.as_ref().filter(|replaced| replaced.is_directory()) {
            self.children_mut(parent).insert(directory.clone());
            return Err(LookupError::IsDirectory);
        }
        self.bytes += node_bytes(&node);
        replaced.iter().for_each(|replaced| self.discount(replaced));
        self.update_expiry_index(
            path,
            replaced.as_ref().and_then(|replaced| replaced.expires),
            expires,
        );
        Ok((node, replaced))
    }

    /// Sets the expiry of a node, and returns the node. A file also gets `value` and the modified
    /// index `index`. Panics if the clean `path` does not exist or is the root.
    pub(crate) fn rewrite(
        &mut self,
        path: &str,
        value: &[u8],
        index: u64,
        expires: Option<i64>,
    ) -> TreeNode {
        let (parent, name) = self.parent_and_name(path);
        let before = self.children(parent).get(name).expect("a rewritten node exists").clone();
        let (modified, content) = match before.directory() {
            Some(id) => (before.modified, NodeContent::Directory(id)),
            None => (index, NodeContent::File(value.into())),
        };
        let node = NodeDraft { created: before.created, modified, expires, content }.build(name);
        self.bytes += node_bytes(&node);
        self.discount(&before);
        self.children_mut(parent).insert(node.clone());
        self.update_expiry_index(path, before.expires, expires);
        node
    }

    /// Replaces up to `count` nodes from `cursor` on by equal copies, which the allocator places together.
    pub(crate) fn repack(&mut self, cursor: &mut NodeCursor, count: usize) {
        // All copies are made first, or each would take the place of the previous original.
        let mut copies = Vec::new();
        for _ in 0..count {
            let mut rest = self.directories.range(DirectoryId(cursor.directory)..);
            let Some((&id, children)) = rest.next() else { break };
            let rank = if id.0 == cursor.directory { cursor.rank } else { 0 };
            copies.extend(children.0.nth_live(rank).and_then(|it| Some((id, it.copy_if_small()?))));
            *cursor = if rank + 1 < children.len() {
                NodeCursor { directory: id.0, rank: rank + 1 }
            } else {
                NodeCursor { directory: id.0 + 1, rank: 0 }
            };
        }
        for (directory, copy) in copies {
            self.freed_bytes += node_bytes(&copy);
            self.children_mut(directory).insert(copy);
        }
    }

    /// Removes a node, and returns its subtree if it is a directory. Panics if the clean `path`
    /// does not exist or is the root.
    pub(crate) fn remove(&mut self, path: &str) -> Option<Subtree> {
        let (parent, name) = self.parent_and_name(path);
        let node = self.children_mut(parent).remove(name).expect("a removed node exists");
        self.discount(&node);
        self.update_expiry_index(path, node.expires, None);
        node.directory().map(|id| self.remove_subtree(path, id))
    }

    /// Returns the path that expires first, if it expires by `until`. Ties go by bytewise order.
    pub(crate) fn next_expired(&self, until: i64) -> Option<Arc<str>> {
        self.expiring.first().filter(|(time, _)| *time <= until).map(|(_, path)| path.clone())
    }

    /// Returns the paths that expire by `until`.
    pub(crate) fn expired(&self, until: i64) -> impl Iterator<Item = &str> {
        self.expiring.iter().take_while(move |(time, _)| *time <= until).map(|(_, path)| &**path)
    }

    /// Passes the size of each directory at or below a clean path to `allows`, until that refuses.
    pub(crate) fn allows_subtree(&self, path: &str, mut allows: impl FnMut(usize) -> bool) -> bool {
        let mut stack = Vec::from_iter(self.lookup(path).ok().and_then(TreeNode::directory));
        while let Some(children) = stack.pop().map(|id| self.children(id)) {
            if !allows(children.len()) {
                return false;
            }
            stack.extend(children.iter().filter_map(TreeNode::directory));
        }
        true
    }

    /// Returns the approximate memory of all nodes below the root.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(crate) const fn freed_bytes(&self) -> u64 {
        self.freed_bytes
    }

    fn discount(&mut self, removed: &TreeNode) {
        self.bytes -= node_bytes(removed);
        self.freed_bytes += node_bytes(removed);
    }

    pub(crate) fn has_expiring(&self) -> bool {
        !self.expiring.is_empty()
    }

    fn parent_and_name<'a>(&self, path: &'a str) -> (DirectoryId, &'a str) {
        let (parent, name) = path::split(path).expect("the root is read-only");
        (self.lookup(parent).ok().and_then(TreeNode::directory).expect("the parent exists"), name)
    }

    /// Returns the directory at a clean path, creating it if needed. A failure creates nothing.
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

    /// Moves `path` in the index of expiring nodes from the time `old` to `new`. `None` is no TTL.
    fn update_expiry_index(&mut self, path: &str, old: Option<i64>, new: Option<i64>) {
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

    fn remove_subtree(&mut self, path: &str, id: DirectoryId) -> Subtree {
        let mut subtree = Subtree { path: path.into(), top: id, directories: BTreeMap::new() };
        let mut stack: Vec<(String, DirectoryId)> = alloc::vec![(path.into(), id)];
        while let Some((path, id)) = stack.pop() {
            let children = self.children(id).clone();
            self.directories.remove_mut(&id);
            for node in children.iter() {
                self.discount(node);
                if node.expires.is_none() && !node.is_directory() {
                    continue;
                }
                let path = path::join(&path, node.name());
                self.update_expiry_index(&path, node.expires, None);
                if let Some(id) = node.directory() {
                    stack.push((path, id));
                }
            }
            subtree.directories.insert(id, children);
        }
        subtree
    }
}

/// Returns the accounted memory of a node, without its children and its TTL.
pub(crate) fn node_bytes(node: &TreeNode) -> u64 {
    NODE_OVERHEAD + node.key().len() as u64 + node.value().map_or(0, <[u8]>::len) as u64
}

impl NodeTree {
    /// Checks all invariants; see [`recount`](crate::node::inspect::recount).
    pub(crate) fn recount(&self) {
        assert!(self.root.directory().is_some() && self.root.expires.is_none());
        let mut directories = BTreeSet::new();
        let mut expiring = BTreeSet::<(i64, Arc<str>)>::new();
        let mut bytes = 0;
        self.for_each_node(|path, node| {
            if path != "/" {
                bytes += node_bytes(node);
                bytes += node.expires.map_or(0, |_| EXPIRY_OVERHEAD + path.len() as u64);
            }
            if let Some(id) = node.directory() {
                assert!(directories.insert(id), "{path} shares its directory ID");
            }
            expiring.extend(node.expires.map(|time| (time, path.into())));
        });
        assert_eq!(bytes, self.bytes, "all bytes are counted");
        assert!(directories.iter().eq(self.directories.keys()), "no directory is leaked");
        assert!(expiring.iter().eq(self.expiring.iter()), "every TTL is scheduled");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removed_subtree_contains_exactly_its_paths() {
        let mut tree = NodeTree::new();
        for path in ["/d/sub/k", "/d/k", "/dx/k"] {
            tree.insert(path, Some(b""), 1, None).unwrap();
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
        tree.recount();
    }
}
