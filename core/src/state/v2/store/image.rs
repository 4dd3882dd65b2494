//! A version of the store, for readers and for snapshots.

mod decode;
mod difference;
mod digest;
mod encode;
mod json;

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use bytes::Bytes;

pub use difference::StoreDiff;
pub(crate) use encode::StoreEncoder;

use super::stats::ReadCounters;
use super::tree::{LookupError, NODE_OVERHEAD, NodeTree, NodeVisitor, TreeNode, node_bytes};
use super::{
    Action, NodeView, StoreError, StoreErrorCode, StoreEvent, StoreHistory, StoreStats, path,
};

/// How many levels of directories a recursive read lists. Deeper levels are left out, because the
/// nested answer is built, written and dropped by recursive code.
const MAX_LISTED_LEVELS: u32 = 512;

/// Bytes that a listed node takes besides its path and value, as a structure and as JSON.
const LISTED_NODE_BYTES: usize = 300;

/// A version of the store: the tree, its index, its event history and its counters, structurally
/// shared with the store that it was taken from. It never changes. Cloning is O(1).
#[derive(Clone)]
pub struct StoreImage(Arc<StoreState>);

/// The content of an image.
#[derive(Clone)]
pub(super) struct StoreState {
    pub(super) tree: NodeTree,
    pub(super) index: u64,
    pub(super) history: StoreHistory,
    pub(super) stats: StoreStats,
    pub(super) identity: Bytes,
    pub(super) clock: LeaderClock,
    /// Plain reads of this store, from any of its images.
    reads: Arc<ReadCounters>,
}

/// What the leader has last written about the clock that counts times to live.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeaderClock {
    /// Its time, in Unix nanoseconds; 0 before a leader has written one.
    pub time: i64,
    /// How far it was ahead of the leader's wall clock, in nanoseconds.
    pub distance: i64,
}

impl StoreImage {
    /// The store of a new cluster: empty directories `/0` and `/1`, index 0.
    pub(super) fn initial() -> Self {
        let mut tree = NodeTree::new();
        for namespace in super::NAMESPACES {
            tree.insert(namespace, None, 0, None).expect("the root takes directories");
        }
        Self::new(tree, 0, StoreHistory::empty_at(0), StoreStats::default())
    }

    fn new(tree: NodeTree, index: u64, history: StoreHistory, stats: StoreStats) -> Self {
        let (identity, clock, reads) = Default::default();
        Self(Arc::new(StoreState { tree, index, history, stats, identity, clock, reads }))
    }

    pub(super) fn state(&self) -> &StoreState {
        &self.0
    }

    /// The state, for writing in place. If other images share it, it is copied first.
    pub(super) fn state_mut(&mut self) -> &mut StoreState {
        Arc::make_mut(&mut self.0)
    }

    /// The store index: how many changes led here.
    pub fn index(&self) -> u64 {
        self.0.index
    }

    /// Reads a node and counts the read. A directory comes with its children, in bytewise order
    /// and without hidden ones; with `recursive` so do the directories below it, down to 512
    /// levels. The path need not be clean.
    ///
    /// # Errors
    /// 100 and 104, with the path up to the component that fails.
    pub fn read(&self, path: &str, recursive: bool) -> Result<StoreEvent, StoreError> {
        let result = self.get(path, recursive);
        self.0.reads.count(&result);
        result
    }

    /// The value and the modified index of a file, hidden or not. Not counted as a read.
    pub(crate) fn file(&self, path: &str) -> Option<(&[u8], u64)> {
        let node = self.lookup(path).ok()?;
        Some((node.value()?, node.modified))
    }

    /// Whether there is a directory. Not counted as a read.
    pub(crate) fn has_directory(&self, path: &str) -> bool {
        self.lookup(path).is_ok_and(|node| node.directory().is_some())
    }

    /// Whether a directory has any entry, hidden or not. Not counted as a read.
    pub(crate) fn has_children(&self, directory: &str) -> bool {
        let directory = self.lookup(directory).ok().and_then(TreeNode::directory);
        directory.is_some_and(|id| self.0.tree.children(id).iter().next().is_some())
    }

    /// The files in a directory, hidden or not: name, value and modified index. Not counted as a
    /// read.
    pub(crate) fn files(&self, directory: &str) -> impl Iterator<Item = (&str, &[u8], u64)> {
        let directory = self.lookup(directory).ok().and_then(TreeNode::directory);
        let children = directory.map(|id| self.0.tree.children(id).iter());
        let children = children.into_iter().flatten();
        children.filter_map(|node| Some((node.name(), node.value()?, node.modified)))
    }

    /// The counters, with the plain reads of this store so far.
    pub fn stats(&self) -> StoreStats {
        let mut stats = self.0.stats;
        let plain = self.0.reads.load();
        stats.gets.success = stats.gets.success.saturating_add(plain.success);
        stats.gets.fail = stats.gets.fail.saturating_add(plain.fail);
        stats
    }

    /// The last events.
    pub fn history(&self) -> &StoreHistory {
        &self.0.history
    }

    /// The last value of [`Store::set_identity`](super::Store::set_identity); empty before.
    pub fn identity(&self) -> &Bytes {
        &self.0.identity
    }

    /// The last value of [`Store::set_leader_clock`](super::Store::set_leader_clock).
    pub fn leader_clock(&self) -> LeaderClock {
        self.0.clock
    }

    /// About how many bytes of memory the keys take, with their values. Equal on all members.
    pub fn bytes(&self) -> u64 {
        self.0.tree.bytes()
    }

    /// Shows the path of each file, with the bytes of memory that it takes.
    pub(crate) fn visit_files(&self, visit: impl FnMut(&str, u64)) {
        struct FileVisitor<F>(F);
        impl<F: FnMut(&str, u64)> NodeVisitor for FileVisitor<F> {
            fn enter(&mut self, _: &str, path: &str, node: &TreeNode, _: bool) {
                if !node.is_directory() {
                    (self.0)(path, node_bytes(node));
                }
            }

            fn leave(&mut self) {}
        }
        self.0.tree.walk(&mut FileVisitor(visit));
    }

    /// How much [`bytes`](Self::bytes) grows if a file gets this value, whether or not it exists.
    pub(crate) fn growth(&self, path: &str, value: &[u8]) -> u64 {
        let path = path::clean(path);
        let old_len = self.lookup(&path).ok().and_then(TreeNode::value).map(<[u8]>::len);
        match old_len {
            Some(len) => value.len().saturating_sub(len) as u64,
            None => NODE_OVERHEAD + (path.len() + value.len()) as u64,
        }
    }

    /// The most that [`growth`](Self::growth) can be for a path and a value of these lengths.
    pub(crate) const fn max_growth(path: usize, value: usize) -> u64 {
        // A path may lack the slash at its beginning.
        NODE_OVERHEAD + 1 + (path + value) as u64
    }

    /// Whether any key has a time to live, so that there may be something to expire.
    pub fn has_ttl(&self) -> bool {
        self.0.tree.has_expiring()
    }

    /// Equal for equal replicated state, and almost surely different otherwise: a checksum of the
    /// tree, the index, the history, the counters and the identity. Plain reads are left out, and
    /// so is the leader's clock, which a snapshot of an earlier release lacks. Takes time in
    /// proportion to the size of the store.
    pub fn digest(&self) -> u64 {
        digest::digest(&self.0)
    }

    /// The first thing in which the replicated state of another version differs; `None` if the two
    /// are equal. The keys are compared first, and all else after them. Takes time and memory in
    /// proportion to the size of both.
    pub fn difference(&self, other: &Self) -> Option<StoreDiff> {
        difference::difference(&self.0, &other.0)
    }

    /// The JSON dump of the store, as etcd writes it into a snapshot. etcd can read it. It depends
    /// only on the replicated state.
    ///
    /// JSON cannot hold a value that is not UTF-8. etcd replaces invalid bytes by U+FFFD, and loses
    /// them. This dump does so too, but adds the bytes in hexadecimal, in a member that etcd
    /// ignores: `ValueHex` for a node of the tree, `valueHex` for a node of an event. The identity,
    /// if there is one, is a member `Quorate` at the top, which etcd ignores too. So is the leader's
    /// clock, in a member `QuorateClock`: the time, a space and the distance.
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(usize::try_from(self.bytes()).unwrap_or(0));
        StoreEncoder::default().write(self, None, usize::MAX, &mut out);
        out.into()
    }

    /// Reads a dump, of this program or of etcd.
    ///
    /// # Errors
    /// If it is not a dump: a description of the problem.
    pub fn decode(dump: &[u8]) -> Result<Self, String> {
        decode::decode(dump).map_err(|malformed| format!("not a dump of the store: {malformed}"))
    }

    /// Like [`read`](Self::read), but not counted.
    pub(crate) fn get(&self, path: &str, recursive: bool) -> Result<StoreEvent, StoreError> {
        let path = path::clean(path);
        let node = self.lookup(&path)?;
        let mut view = node_view(&*path, node);
        view.nodes = self.list(&path, node, recursive, MAX_LISTED_LEVELS);
        Ok(StoreEvent {
            action: Action::Get,
            node: view,
            prev: None,
            index: self.0.index,
            refresh: false,
        })
    }

    /// Bytes of memory for the response to a read. Counting stops above `limit`.
    pub(crate) fn listing_cost(&self, path: &str, recursive: bool, limit: usize) -> usize {
        let path = path::clean(path);
        let Ok(top) = self.0.tree.lookup(&path) else { return 0 };
        let mut stack = Vec::from_iter(top.directory().map(|id| (id, path.len())));
        let mut cost = 2 * top.value().map_or(0, <[u8]>::len);
        while let Some((id, parent_len)) = stack.pop() {
            for node in self.0.tree.children(id).iter() {
                if cost > limit {
                    return cost;
                }
                let path_len = parent_len + 1 + node.name().len();
                // The path is in the node and in the JSON, and the buffer for that doubles.
                cost += LISTED_NODE_BYTES + 3 * path_len + 2 * node.value().map_or(0, <[u8]>::len);
                stack.extend(node.directory().filter(|_| recursive).map(|id| (id, path_len)));
            }
        }
        cost
    }

    pub(super) fn lookup(&self, path: &str) -> Result<&TreeNode, StoreError> {
        self.0.tree.lookup(path).map_err(|error| self.lookup_error(path, error))
    }

    pub(super) fn lookup_error(&self, path: &str, error: LookupError) -> StoreError {
        match error {
            LookupError::NotFound { end } => self.error(StoreErrorCode::KeyNotFound, &path[..end]),
            LookupError::NotADirectory { end } => {
                self.error(StoreErrorCode::NotADirectory, &path[..end])
            }
            LookupError::IsDirectory => self.error(StoreErrorCode::NotAFile, path),
        }
    }

    pub(super) fn error(&self, code: StoreErrorCode, cause: impl Into<String>) -> StoreError {
        StoreError { code, cause: cause.into(), index: self.0.index }
    }

    fn list(&self, path: &str, node: &TreeNode, recursive: bool, levels: u32) -> Vec<NodeView> {
        let Some(id) = node.directory().filter(|_| levels > 0) else { return Vec::new() };
        let visible = self.0.tree.children(id).iter().filter(|node| !path::is_hidden(node.name()));
        let mut nodes = Vec::new();
        for node in visible {
            let mut view = node_view(path::join(path, node.name()), node);
            if recursive {
                view.nodes = self.list(&view.path, node, true, levels - 1);
            }
            nodes.push(view);
        }
        nodes
    }
}

impl fmt::Debug for StoreImage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Image").field("index", &self.0.index).finish_non_exhaustive()
    }
}

/// A node without its children.
pub(super) fn node_view(path: impl Into<String>, node: &TreeNode) -> NodeView {
    NodeView {
        path: path.into(),
        value: node.shared_value(),
        dir: node.is_directory(),
        expiration: node.expires,
        nodes: Vec::new(),
        modified_index: node.modified,
        created_index: node.created,
    }
}
