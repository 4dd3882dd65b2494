//! An immutable version of the v2 store, for reads and snapshots.

mod decode;
mod difference;
mod digest;
mod encode;
mod reader;

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use bytes::Bytes;

pub use difference::StoreDiff;
pub(crate) use encode::StoreEncoder;

use super::stats::ReadCounters;
use super::tree::{LookupError, NODE_OVERHEAD, NodeTree, TreeNode, node_bytes};
use super::{
    Action, NodeView, StoreError, StoreErrorCode, StoreEvent, StoreHistory, StoreStats, path,
};
use crate::base::safeguards::Safeguards;

/// The identity of a migrating cluster. The cluster's nonce replaces it when the migration finishes.
pub(super) const MIGRATING: &[u8] = b"migrating";

/// Follows [`MIGRATING`] if the log has shown a member of etcd 3.6 before the cluster had its version.
pub(super) const FORMED_BY_3_6: &[u8] = b", formed by 3.6";

/// Follows [`MIGRATING`] during a downgrade of etcd, and is followed by the target version.
pub(super) const DOWNGRADING: &[u8] = b", downgrading to ";

/// The maximum depth of a recursive read. Deeper levels are omitted, because the nested response is
/// built, encoded and dropped recursively.
const MAX_LISTED_LEVELS: u32 = 512;

/// The overhead of a listed node in bytes, as a struct and as JSON.
const LISTED_NODE_BYTES: usize = 300;

/// An immutable version of a store: its tree, index, event history and counters. Cloning is O(1).
#[derive(Clone)]
pub struct StoreImage(Arc<StoreState>);

#[derive(Clone)]
pub(super) struct StoreState {
    pub(super) tree: NodeTree,
    pub(super) index: u64,
    pub(super) history: StoreHistory,
    pub(super) stats: StoreStats,
    pub(super) identity: Bytes,
    pub(super) clock: LeaderClock,
    pub(super) safeguards: Safeguards,
    /// Counts this member's non-quorum reads, across all images of this store.
    reads: Arc<ReadCounters>,
}

/// The last logged reading of the leader's TTL clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeaderClock {
    /// The time in Unix nanoseconds, or 0 until a leader has logged one.
    pub time: i64,
    /// The offset from the leader's wall clock, in nanoseconds. Positive if the TTL clock is ahead.
    pub distance: i64,
}

impl StoreImage {
    /// See [`recount`](crate::node::inspect::recount).
    pub(crate) fn recount(&self) {
        self.0.tree.recount();
        self.0.history.recount();
    }

    /// Creates the store of a new cluster: empty directories `/0` and `/1`, at index 0.
    pub(super) fn initial() -> Self {
        let mut tree = NodeTree::new();
        for namespace in super::NAMESPACES {
            tree.insert(namespace, None, 0, None).expect("the root takes directories");
        }
        Self::new(tree, 0, StoreHistory::empty_at(0), StoreStats::default())
    }

    fn new(tree: NodeTree, index: u64, history: StoreHistory, stats: StoreStats) -> Self {
        let (identity, clock, safeguards, reads) = Default::default();
        Self(Arc::new(StoreState {
            tree,
            index,
            history,
            stats,
            identity,
            clock,
            safeguards,
            reads,
        }))
    }

    pub(super) fn state(&self) -> &StoreState {
        &self.0
    }

    /// Copies the state first if another image shares it.
    pub(super) fn state_mut(&mut self) -> &mut StoreState {
        Arc::make_mut(&mut self.0)
    }

    /// Returns the store index, which counts all changes.
    pub fn index(&self) -> u64 {
        self.0.index
    }

    /// Reads a node, and counts the read. A directory lists its children in bytewise order, except
    /// hidden ones. A `recursive` read lists up to 512 levels. The path need not be clean.
    ///
    /// # Errors
    /// 100 and 104, with the path up to the component that fails.
    pub fn read(&self, path: &str, recursive: bool) -> Result<StoreEvent, StoreError> {
        let result = self.get(path, recursive);
        self.0.reads.count(&result);
        result
    }

    /// Returns the value and modified index of a file, hidden or not. Not counted as a read.
    pub(crate) fn file(&self, path: &str) -> Option<(&[u8], u64)> {
        let node = self.lookup(path).ok()?;
        Some((node.value()?, node.modified))
    }

    /// Whether `path` is a directory. Not counted as a read.
    pub(crate) fn has_directory(&self, path: &str) -> bool {
        self.lookup(path).is_ok_and(|node| node.directory().is_some())
    }

    /// Whether a directory has any entry, hidden or not. Not counted as a read.
    pub(crate) fn has_children(&self, directory: &str) -> bool {
        let directory = self.lookup(directory).ok().and_then(TreeNode::directory);
        directory.is_some_and(|id| self.0.tree.children(id).len() > 0)
    }

    /// Returns the name, value and modified index of all files in a directory, hidden or not. Not
    /// counted as a read.
    pub(crate) fn files(&self, directory: &str) -> impl Iterator<Item = (&str, &[u8], u64)> {
        let directory = self.lookup(directory).ok().and_then(TreeNode::directory);
        let children = directory.map(|id| self.0.tree.children(id).iter());
        let children = children.into_iter().flatten();
        children.filter_map(|node| Some((node.name(), node.value()?, node.modified)))
    }

    /// Returns the counters, including this member's non-quorum reads.
    pub fn stats(&self) -> StoreStats {
        let mut stats = self.0.stats;
        let local_reads = self.0.reads.load();
        stats.gets.success = stats.gets.success.saturating_add(local_reads.success);
        stats.gets.fail = stats.gets.fail.saturating_add(local_reads.fail);
        stats
    }

    /// Returns an upper bound on the number of files and directories.
    pub(crate) fn max_nodes(&self) -> usize {
        usize::try_from(self.bytes() / super::tree::NODE_OVERHEAD).unwrap_or(usize::MAX)
    }

    /// Returns the recent events.
    pub fn history(&self) -> &StoreHistory {
        &self.0.history
    }

    /// Returns the value of [`Store::set_identity`](super::Store::set_identity), initially empty.
    pub fn identity(&self) -> &Bytes {
        &self.0.identity
    }

    /// Whether the cluster is *migrating*: it came from etcd 3.5 or later, and the operator has not
    /// finished the migration. Such a cluster follows etcd's rules, so that etcd can be a member.
    pub fn is_migrating(&self) -> bool {
        self.0.identity.starts_with(MIGRATING)
    }

    /// Whether the cluster is migrating, and [marked](super::Store::mark_formed_by_3_6) as one that
    /// etcd 3.6 has formed.
    pub(crate) fn is_formed_by_3_6(&self) -> bool {
        self.0.identity.strip_prefix(MIGRATING) == Some(FORMED_BY_3_6)
    }

    /// The version, such as `3.5.0`, to which etcd is downgrading a migrating cluster.
    pub(crate) fn downgrade_target(&self) -> Option<&str> {
        let target = self.0.identity.strip_prefix(MIGRATING)?.strip_prefix(DOWNGRADING)?;
        str::from_utf8(target).ok()
    }

    /// Returns the value of [`Store::set_leader_clock`](super::Store::set_leader_clock).
    pub fn leader_clock(&self) -> LeaderClock {
        self.0.clock
    }

    /// Returns the replicated safeguards.
    pub fn safeguards(&self) -> Safeguards {
        self.0.safeguards
    }

    /// Returns the approximate memory of the keys and values. It is equal on all members.
    pub fn bytes(&self) -> u64 {
        self.0.tree.bytes()
    }

    /// Returns the bytes of all nodes that this process has replaced or removed since it loaded the store.
    pub(crate) fn freed_bytes(&self) -> u64 {
        self.0.tree.freed_bytes()
    }

    /// Returns the bytes of the nodes that this version keeps alive, because `other` has not the same ones.
    pub(crate) fn unshared_bytes(&self, other: &Self) -> u64 {
        let mut bytes = 0;
        self.0.tree.for_each_node(|path, node| {
            if !other.0.tree.lookup(path).is_ok_and(|it| it.shares_memory_with(node)) {
                bytes += node_bytes(node);
            }
        });
        bytes
    }

    /// Visits the path and the approximate memory of each file.
    pub(crate) fn visit_files(&self, mut visit: impl FnMut(&str, u64)) {
        self.0.tree.for_each_node(|path, node| {
            if !node.is_directory() {
                visit(path, node_bytes(node));
            }
        });
    }

    /// Visits each node in order, with its path, its value if it is a file, and whether it expires.
    pub(crate) fn visit_nodes(&self, mut visit: impl FnMut(&str, Option<&[u8]>, bool)) {
        self.0.tree.for_each_node(|path, node| visit(path, node.value(), node.expires.is_some()));
    }

    /// Returns how much [`bytes`](Self::bytes) grows if `value` is written to `path`.
    pub(crate) fn growth(&self, path: &str, value: &[u8]) -> u64 {
        let path = path::clean(path);
        let old_len = self.lookup(&path).ok().and_then(TreeNode::value).map(<[u8]>::len);
        match old_len {
            Some(len) => value.len().saturating_sub(len) as u64,
            None => NODE_OVERHEAD + (path.len() + value.len()) as u64,
        }
    }

    /// Returns an upper bound of [`growth`](Self::growth), given the path and value lengths.
    pub(crate) const fn max_growth(path: usize, value: usize) -> u64 {
        // The path may lack its leading slash.
        NODE_OVERHEAD + 1 + (path + value) as u64
    }

    /// Whether any key has a TTL.
    pub fn has_ttl(&self) -> bool {
        self.0.tree.has_expiring()
    }

    /// Returns a checksum of the replicated state, in linear time: the tree, index, history,
    /// counters, identity and safeguards. It omits local reads, and the leader's clock, which snapshots of
    /// earlier releases lack.
    pub fn digest(&self) -> u64 {
        digest::digest(&self.0)
    }

    /// Returns the first difference in the replicated state, comparing the keys first. Takes time
    /// and memory linear in the size of both stores.
    pub fn difference(&self, other: &Self) -> Option<StoreDiff> {
        difference::difference(&self.0, &other.0)
    }

    /// Encodes the store as etcd's JSON dump, which depends only on the replicated state.
    ///
    /// The dump has these additional fields, which etcd ignores:
    /// - `ValueHex` in a node, or `valueHex` in an event, holds a value that is not UTF-8. The
    ///   regular field has U+FFFD for each invalid byte, as in etcd.
    /// - `Quorate` holds the identity, if there is one.
    /// - `QuorateClock` holds the leader's clock: the time, a space and the distance.
    /// - `QuorateSafeguards` holds the safeguards as JSON in a string, if they are used.
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(usize::try_from(self.bytes()).unwrap_or(0));
        StoreEncoder::default().write(self, None, usize::MAX, &mut out);
        out.into()
    }

    /// Decodes a dump that Quorate or etcd has written.
    ///
    /// # Errors
    /// Returns a message if the dump is malformed.
    pub fn decode(dump: &[u8]) -> Result<Self, String> {
        decode::decode(dump).map_err(|malformed| format!("not a dump of the store: {malformed}"))
    }

    /// Like [`read`](Self::read), but not counted.
    pub(crate) fn get(&self, path: &str, recursive: bool) -> Result<StoreEvent, StoreError> {
        let path = path::clean(path);
        Ok(self.read_node(&path, self.lookup(&path)?, recursive))
    }

    /// Like [`read`](Self::read), if `reserve` accepts the [cost](Self::listing_cost) first.
    pub(crate) fn read_reserved<E>(
        &self,
        path: &str,
        recursive: bool,
        limit: usize,
        reserve: impl FnOnce(usize) -> Result<(), E>,
    ) -> Result<Result<StoreEvent, StoreError>, E> {
        let path = path::clean(path);
        let node = self.lookup(&path);
        reserve(node.as_ref().map_or(0, |node| self.node_cost(&path, node, recursive, limit)))?;
        let result = node.map(|node| self.read_node(&path, node, recursive));
        self.0.reads.count(&result);
        Ok(result)
    }

    fn read_node(&self, path: &str, node: &TreeNode, recursive: bool) -> StoreEvent {
        let nodes = self.list(path, node, recursive, MAX_LISTED_LEVELS);
        let node = NodeView { nodes, ..node_view(path, node) };
        StoreEvent { action: Action::Get, node, prev: None, index: self.0.index, refresh: false }
    }

    /// Estimates the memory of the response to a read, in bytes. Counting stops above `limit`.
    pub(crate) fn listing_cost(&self, path: &str, recursive: bool, limit: usize) -> usize {
        let path = path::clean(path);
        self.0.tree.lookup(&path).map_or(0, |top| self.node_cost(&path, top, recursive, limit))
    }

    fn node_cost(&self, path: &str, top: &TreeNode, recursive: bool, limit: usize) -> usize {
        let mut stack = Vec::from_iter(top.directory().map(|id| (id, path.len())));
        let mut cost = 2 * top.value().map_or(0, <[u8]>::len);
        while let Some((id, parent_len)) = stack.pop() {
            for node in self.0.tree.children(id).iter() {
                if cost > limit {
                    return cost;
                }
                let path_len = parent_len + 1 + node.name().len();
                // The path is in the node, and in the JSON buffer, which grows by doubling.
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
        let is_visible = |name| {
            plant!(ListHiddenKeys, return true);
            !path::is_hidden(name)
        };
        let visible = self.0.tree.children(id).iter().filter(|node| is_visible(node.name()));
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
        f.debug_struct("StoreImage").field("index", &self.0.index).finish_non_exhaustive()
    }
}

/// Returns the view of a node, without its children.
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
