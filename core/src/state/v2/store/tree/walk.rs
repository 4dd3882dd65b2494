//! Visiting and building whole trees without recursion.

use alloc::string::String;
use alloc::vec::Vec;

use super::{Children, DirectoryId, NodeContent, NodeDraft, NodeTree, TreeNode, node_bytes};

/// Visits every node of a tree, parents before children, and children in bytewise order.
pub(crate) trait NodeVisitor {
    /// Called for each node, with its name and clean path. `first` says whether it is the first in
    /// its directory.
    fn enter(&mut self, name: &str, path: &str, node: &TreeNode, first: bool);
    /// Called after the last child of a directory.
    fn leave(&mut self);
    /// Whether [`NodeTree::resume_walk`] pauses after the node that was just entered.
    fn should_pause(&self) -> bool {
        false
    }
}

/// How far a walk has come. It borrows nothing, so the walk can go on in another task.
#[derive(Clone)]
pub(crate) struct WalkCursor {
    path: String,
    /// The directories that were entered and not left, from the root down.
    stack: Vec<WalkFrame>,
}

/// A directory that is being walked.
#[derive(Clone)]
struct WalkFrame {
    id: DirectoryId,
    /// The length of its path.
    path_len: usize,
    /// The child after which the walk goes on.
    last: Option<TreeNode>,
}

impl NodeTree {
    /// Shows all nodes to `visitor`.
    pub(crate) fn walk(&self, visitor: &mut impl NodeVisitor) {
        let mut walk = self.begin_walk(visitor);
        while !self.resume_walk(&mut walk, visitor) {}
    }

    /// Shows the root to `visitor`.
    pub(crate) fn begin_walk(&self, visitor: &mut impl NodeVisitor) -> WalkCursor {
        visitor.enter("", "/", &self.root, true);
        let id = self.root.directory().expect("the root is a directory");
        WalkCursor {
            path: String::new(),
            stack: alloc::vec![WalkFrame { id, path_len: 0, last: None }],
        }
    }

    /// Goes on with a walk of this tree until `visitor` has enough. Returns true at the end.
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
            stack.extend(node.directory().map(|id| WalkFrame {
                id,
                path_len: path.len(),
                last: None,
            }));
            if visitor.should_pause() {
                return false;
            }
        }
        true
    }
}

/// Builds a tree from the leaves up, as a dump is read.
pub(crate) struct TreeBuilder {
    tree: NodeTree,
}

impl TreeBuilder {
    pub(crate) fn new() -> Self {
        Self { tree: NodeTree::new() }
    }

    /// Makes a directory from its children.
    pub(crate) fn directory(&mut self, children: ChildrenBuilder) -> NodeContent<'static> {
        NodeContent::Directory(self.tree.add_directory(children.0))
    }

    /// Drops a node that is not used after all, and everything below it.
    pub(crate) fn discard(&mut self, node: &TreeNode) {
        let mut stack = Vec::from_iter(node.directory());
        while let Some(id) = stack.pop() {
            let children = self.tree.children(id).clone();
            stack.extend(children.iter().filter_map(TreeNode::directory));
            self.tree.directories.remove_mut(&id);
        }
    }

    /// The tree below `root`. `None` if `root` is a file or expires.
    pub(crate) fn finish(mut self, root: &NodeDraft<'_>) -> Option<NodeTree> {
        let root = root.build("");
        root.directory().filter(|_| root.expires.is_none())?;
        let unused = core::mem::replace(&mut self.tree.root, root);
        if let Some(id) = unused.directory() {
            self.tree.directories.remove_mut(&id);
        }
        let mut summary = TreeSummary { expiring: Vec::new(), bytes: 0 };
        self.tree.walk(&mut summary);
        self.tree.bytes = summary.bytes;
        for (path, expires) in summary.expiring {
            self.tree.reschedule(&path, None, Some(expires));
        }
        Some(self.tree)
    }
}

/// The children of a directory that is being built.
pub(crate) struct ChildrenBuilder(Children);

impl ChildrenBuilder {
    pub(crate) fn new() -> Self {
        Self(Children::new())
    }

    /// Adds a node. Returns the previous node of that name.
    pub(crate) fn insert(&mut self, node: TreeNode) -> Option<TreeNode> {
        self.0.insert(node)
    }
}

/// What a tree must know about its nodes.
struct TreeSummary {
    expiring: Vec<(String, i64)>,
    bytes: u64,
}

impl NodeVisitor for TreeSummary {
    fn enter(&mut self, _: &str, path: &str, node: &TreeNode, _: bool) {
        if path != "/" {
            self.bytes += node_bytes(node);
        }
        self.expiring.extend(node.expires.map(|expires| (path.into(), expires)));
    }

    fn leave(&mut self) {}
}
