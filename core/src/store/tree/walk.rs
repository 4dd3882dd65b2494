//! Visiting and building whole trees without recursion.

use alloc::string::String;
use alloc::vec::Vec;

use super::{Children, Content, DirectoryId, Draft, Node, Tree, weight};

/// Visits every node of a tree, parents before children, and children in bytewise order.
pub(crate) trait Visitor {
    /// Called for each node, with its name and clean path. `first` says whether it is the first in
    /// its directory.
    fn enter(&mut self, name: &str, path: &str, node: &Node, first: bool);
    /// Called after the last child of a directory.
    fn leave(&mut self);
    /// Whether [`Tree::walk_on`] pauses after the node that was just entered.
    fn has_enough(&self) -> bool {
        false
    }
}

/// How far a walk has come. It borrows nothing, so the walk can go on in another task.
#[derive(Clone)]
pub(crate) struct Walk {
    path: String,
    /// The directories that were entered and not left, from the root down.
    open: Vec<Level>,
}

/// A directory that is being walked.
#[derive(Clone)]
struct Level {
    id: DirectoryId,
    /// The length of its path.
    length: usize,
    /// The child after which the walk goes on.
    last: Option<Node>,
}

impl Tree {
    /// Shows all nodes to `visitor`.
    pub(crate) fn walk(&self, visitor: &mut impl Visitor) {
        let mut walk = self.begin_walk(visitor);
        while !self.walk_on(&mut walk, visitor) {}
    }

    /// Shows the root to `visitor`.
    pub(crate) fn begin_walk(&self, visitor: &mut impl Visitor) -> Walk {
        visitor.enter("", "/", &self.root, true);
        let id = self.root.directory().expect("the root is a directory");
        Walk { path: String::new(), open: alloc::vec![Level { id, length: 0, last: None }] }
    }

    /// Goes on with a walk of this tree until `visitor` has enough. Returns true at the end.
    pub(crate) fn walk_on(&self, walk: &mut Walk, visitor: &mut impl Visitor) -> bool {
        let Walk { path, open } = walk;
        while let Some(level) = open.last_mut() {
            let mut first = level.last.is_none();
            let stop = self.children(level.id).0.after(level.last.as_ref()).find(|node| {
                let name = node.name();
                path.truncate(level.length);
                path.push('/');
                path.push_str(name);
                visitor.enter(name, path, node, core::mem::take(&mut first));
                node.is_directory() || visitor.has_enough()
            });
            let Some(node) = stop else {
                open.pop();
                visitor.leave();
                continue;
            };
            level.last = Some(node.clone());
            open.extend(node.directory().map(|id| Level { id, length: path.len(), last: None }));
            if visitor.has_enough() {
                return false;
            }
        }
        true
    }
}

/// Builds a tree from the leaves up, as a dump is read.
pub(crate) struct Builder {
    tree: Tree,
}

impl Builder {
    pub(crate) fn new() -> Self {
        Self { tree: Tree::new() }
    }

    /// Makes a directory from its children.
    pub(crate) fn directory(&mut self, children: Nodes) -> Content<'static> {
        Content::Directory(self.tree.adopt(children.0))
    }

    /// Drops a node that is not used after all, and everything below it.
    pub(crate) fn discard(&mut self, node: &Node) {
        let mut open = Vec::from_iter(node.directory());
        while let Some(id) = open.pop() {
            let children = self.tree.children(id).clone();
            open.extend(children.iter().filter_map(Node::directory));
            self.tree.directories.remove_mut(&id);
        }
    }

    /// The tree below `root`. `None` if `root` is a file or expires.
    pub(crate) fn finish(mut self, root: &Draft<'_>) -> Option<Tree> {
        let root = root.named("");
        root.directory().filter(|_| root.expires.is_none())?;
        let unused = core::mem::replace(&mut self.tree.root, root);
        if let Some(id) = unused.directory() {
            self.tree.directories.remove_mut(&id);
        }
        let mut found = Found { expiring: Vec::new(), bytes: 0 };
        self.tree.walk(&mut found);
        self.tree.bytes = found.bytes;
        for (path, expires) in found.expiring {
            self.tree.reschedule(&path, None, Some(expires));
        }
        Some(self.tree)
    }
}

/// The children of a directory that is being built.
pub(crate) struct Nodes(Children);

impl Nodes {
    pub(crate) fn new() -> Self {
        Self(Children::new())
    }

    /// Adds a node. Returns the previous node of that name.
    pub(crate) fn insert(&mut self, node: Node) -> Option<Node> {
        self.0.insert(node)
    }
}

/// What a tree must know about its nodes.
struct Found {
    expiring: Vec<(String, i64)>,
    bytes: u64,
}

impl Visitor for Found {
    fn enter(&mut self, _: &str, path: &str, node: &Node, _: bool) {
        if path != "/" {
            self.bytes += weight(node);
        }
        self.expiring.extend(node.expires.map(|expires| (path.into(), expires)));
    }

    fn leave(&mut self) {}
}
