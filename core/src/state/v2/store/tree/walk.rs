//! Walks and builds the tree of the v2 store without recursion.

use alloc::string::String;
use alloc::vec::Vec;

use super::{Children, DirectoryId, NodeContent, NodeDraft, NodeTree, TreeNode, node_bytes};

/// Visits every node of a tree, parents before children, and children in bytewise order.
pub(crate) trait NodeVisitor {
    /// Called for each node, with its name and clean path. `first` marks a directory's first child.
    fn enter(&mut self, name: &str, path: &str, node: &TreeNode, first: bool);
    /// Called after the last child of a directory.
    fn leave(&mut self) {}
    /// Whether [`NodeTree::resume_walk`] pauses after the node that was just entered.
    fn should_pause(&self) -> bool {
        false
    }
}

/// The position of a paused walk. It borrows nothing, so the walk can resume in another task.
#[derive(Clone)]
pub(crate) struct WalkCursor {
    path: String,
    /// The directories that were entered and not left, from the root down.
    stack: Vec<WalkFrame>,
}

#[derive(Clone)]
struct WalkFrame {
    id: DirectoryId,
    /// The length of the directory's path.
    path_len: usize,
    /// The child after which the walk resumes.
    last: Option<TreeNode>,
}

impl NodeTree {
    /// Calls `visit` with the path of each node and the node, in the order of [`NodeVisitor`].
    pub(crate) fn for_each_node(&self, visit: impl FnMut(&str, &TreeNode)) {
        struct Visitor<F>(F);
        impl<F: FnMut(&str, &TreeNode)> NodeVisitor for Visitor<F> {
            fn enter(&mut self, _: &str, path: &str, node: &TreeNode, _: bool) {
                (self.0)(path, node);
            }
        }
        self.walk(&mut Visitor(visit));
    }

    pub(crate) fn walk(&self, visitor: &mut impl NodeVisitor) {
        let mut walk = self.begin_walk(visitor);
        while !self.resume_walk(&mut walk, visitor) {}
    }

    /// Visits the root, and returns the cursor for the rest of the walk.
    pub(crate) fn begin_walk(&self, visitor: &mut impl NodeVisitor) -> WalkCursor {
        visitor.enter("", "/", &self.root, true);
        let id = self.root.directory().expect("the root is a directory");
        let stack = alloc::vec![WalkFrame { id, path_len: 0, last: None }];
        WalkCursor { path: String::new(), stack }
    }

    /// Resumes a walk until `visitor` asks for a pause. Returns true at the end.
    pub(crate) fn resume_walk(
        &self,
        walk: &mut WalkCursor,
        visitor: &mut impl NodeVisitor,
    ) -> bool {
        let WalkCursor { path, stack } = walk;
        while let Some(level) = stack.last_mut() {
            let mut first = level.last.is_none();
            let stop = self.children(level.id).0.after(level.last.as_ref()).find(|node| {
                let name = node.name();
                path.truncate(level.path_len);
                path.push('/');
                path.push_str(name);
                visitor.enter(name, path, node, core::mem::take(&mut first));
                node.is_directory() || visitor.should_pause()
            });
            let Some(node) = stop else {
                stack.pop();
                visitor.leave();
                continue;
            };
            level.last = Some(node.clone());
            if let Some(id) = node.directory() {
                stack.push(WalkFrame { id, path_len: path.len(), last: None });
            }
            if visitor.should_pause() {
                return false;
            }
        }
        true
    }
}

/// Builds a tree from the leaves up, while a dump is decoded.
pub(crate) struct TreeBuilder {
    tree: NodeTree,
}

impl TreeBuilder {
    pub(crate) fn new() -> Self {
        Self { tree: NodeTree::new() }
    }

    pub(crate) fn directory(&mut self, children: Children) -> NodeContent<'static> {
        NodeContent::Directory(self.tree.add_directory(children))
    }

    /// Drops a node that a duplicate has replaced, and its descendants.
    pub(crate) fn discard(&mut self, node: &TreeNode) {
        let mut stack = Vec::from_iter(node.directory());
        while let Some(id) = stack.pop() {
            let children = self.tree.children(id).clone();
            stack.extend(children.iter().filter_map(TreeNode::directory));
            self.tree.directories.remove_mut(&id);
        }
    }

    /// Returns the tree with this root, or `None` if the root is a file or has a TTL.
    pub(crate) fn finish(mut self, root: &NodeDraft<'_>) -> Option<NodeTree> {
        let root = root.build("");
        root.directory().filter(|_| root.expires.is_none())?;
        let unused = core::mem::replace(&mut self.tree.root, root);
        if let Some(id) = unused.directory() {
            self.tree.directories.remove_mut(&id);
        }
        let mut expiring = Vec::new();
        let mut bytes = 0;
        self.tree.for_each_node(|path, node| {
            bytes += if path == "/" { 0 } else { node_bytes(node) };
            expiring.extend(node.expires.map(|expires| (String::from(path), expires)));
        });
        self.tree.bytes = bytes;
        for (path, expires) in expiring {
            self.tree.update_expiry_index(&path, None, Some(expires));
        }
        Some(self.tree)
    }
}
