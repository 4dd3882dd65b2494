//! The write operations of the v2 store.
//!
//! A successful write takes exactly one store index and has exactly one event. A failed write
//! changes only the counters.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::image::node_view;
use super::tree::{Subtree, TreeNode};
use super::{
    Action, NAMESPACES, NodeView, OpCounts, Store, StoreChange, StoreError, StoreErrorCode,
    StoreEvent, StoreStats, path,
};

/// The start of the year 2000 in Unix nanoseconds. An earlier expiry results from a TTL that
/// overflowed, and a node created with it is permanent.
const YEAR_2000: i64 = 946_684_800_000_000_000;

/// The TTL parameters of a write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Ttl {
    /// When the node expires, in Unix nanoseconds; `None` makes it permanent.
    pub expires: Option<i64>,
    /// Whether only the expiry changes: the value stays, and watchers are not notified.
    pub refresh: bool,
}

/// The condition of a compare-and-swap or compare-and-delete.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Precondition {
    /// The required value; empty for any.
    pub value: Bytes,
    /// The required modified index; 0 for any.
    pub index: u64,
}

impl Precondition {
    /// Whether nothing is required.
    pub fn is_empty(&self) -> bool {
        self.value.is_empty() && self.index == 0
    }

    /// Returns etcd's description of the failed comparisons, or `None` if the condition holds.
    fn mismatch(&self, value: &[u8], index: u64) -> Option<String> {
        let text = String::from_utf8_lossy;
        let by_value = (!self.value.is_empty() && self.value != value)
            .then(|| format!("[{} != {}]", text(&self.value), text(value)));
        plant!(IgnorePrevIndex, let index = self.index);
        let by_index = (self.index != 0 && self.index != index)
            .then(|| format!("[{} != {index}]", self.index));
        match (by_value, by_index) {
            (Some(value), Some(index)) => Some(format!("{value} {index}")),
            (one, other) => one.or(other),
        }
    }
}

impl Store {
    /// Writes a file, or a directory if there is no value. An existing file is replaced.
    ///
    /// # Errors
    /// `RootReadOnly` (107) for the root, `NotADirectory` (104) if a parent is a file, `NotAFile`
    /// (102) if a directory exists there. For a refresh, `KeyNotFound` (100) if nothing exists
    /// there.
    pub fn set(
        &mut self,
        path: &str,
        value: Option<&[u8]>,
        ttl: Ttl,
    ) -> Result<StoreChange, StoreError> {
        let result = self.try_set(&path::clean(path), value, ttl);
        self.count(|stats| &mut stats.sets, result)
    }

    /// Creates a file, or a directory if there is no value.
    ///
    /// # Errors
    /// `RootReadOnly` (107) for the root, `NotADirectory` (104) if a parent is a file, `KeyExists`
    /// (105) if the node exists.
    pub fn create(
        &mut self,
        path: &str,
        value: Option<&[u8]>,
        expires: Option<i64>,
    ) -> Result<StoreChange, StoreError> {
        let result = self.try_create(&path::clean(path), value, expires);
        self.count(|stats| &mut stats.creates, result)
    }

    /// Creates a file in a directory, or a directory if there is no value. The name is the store
    /// index with 20 digits, so it sorts after all earlier names of this kind.
    ///
    /// # Errors
    /// `NotADirectory` (104) if a parent is a file.
    pub(crate) fn create_in_order(
        &mut self,
        directory: &str,
        value: Option<&[u8]>,
        expires: Option<i64>,
    ) -> Result<StoreChange, StoreError> {
        let next = self.next_index();
        plant!(InsertUnderOneName, let next = next & !1);
        let mut buffer = itoa::Buffer::new();
        let number = buffer.format(next);
        let zeros = &"00000000000000000000"[number.len()..];
        self.create(&[directory, "/", zeros, number].concat(), value, expires)
    }

    /// Gives an existing file a new value and expiry, or a directory a new expiry.
    ///
    /// # Errors
    /// `RootReadOnly` (107) for the root, `KeyNotFound` (100) if the node does not exist,
    /// `NotADirectory` (104) if a parent is a file, `NotAFile` (102) for a directory if there is a
    /// value.
    pub fn update(
        &mut self,
        path: &str,
        value: &[u8],
        ttl: Ttl,
    ) -> Result<StoreChange, StoreError> {
        let path = &*path::clean(path);
        let result = self.lookup_writable(path).and_then(|prev| {
            if prev.is_directory() && !value.is_empty() {
                return Err(self.image.error(StoreErrorCode::NotAFile, path));
            }
            Ok(self.overwrite(Action::Update, path, &prev, value, ttl))
        });
        self.count(|stats| &mut stats.updates, result)
    }

    /// Gives a file a new value and expiry if it meets the condition.
    ///
    /// # Errors
    /// `RootReadOnly` (107) for the root, `KeyNotFound` (100) if the file does not exist,
    /// `NotADirectory` (104) if a parent is a file, `NotAFile` (102) for a directory,
    /// `CompareFailed` (101) if the file does not meet the condition.
    pub(crate) fn compare_and_swap(
        &mut self,
        path: &str,
        condition: &Precondition,
        value: &[u8],
        ttl: Ttl,
    ) -> Result<StoreChange, StoreError> {
        let path = &*path::clean(path);
        let prev = self.refuse_root(path).and_then(|()| self.compare(path, condition));
        let result =
            prev.map(|prev| self.overwrite(Action::CompareAndSwap, path, &prev, value, ttl));
        self.count(|stats| &mut stats.swaps, result)
    }

    /// Removes a file. `dir` also allows an empty directory, and `recursive` allows any directory.
    ///
    /// # Errors
    /// `RootReadOnly` (107) for the root, `KeyNotFound` (100) if the node does not exist,
    /// `NotADirectory` (104) if a parent is a file, `NotAFile` (102) for a directory without `dir`,
    /// `DirectoryNotEmpty` (108) for a directory that is not empty without `recursive`.
    pub fn delete(
        &mut self,
        path: &str,
        dir: bool,
        recursive: bool,
    ) -> Result<StoreChange, StoreError> {
        let path = &*path::clean(path);
        let result = self.lookup_writable(path).and_then(|prev| match prev.directory() {
            Some(_) if !dir && !recursive => Err(self.image.error(StoreErrorCode::NotAFile, path)),
            Some(id) if !recursive && self.image.state().tree.children(id).len() > 0 => {
                Err(self.image.error(StoreErrorCode::DirectoryNotEmpty, path))
            }
            _ => Ok(self.remove(Action::Delete, path, &prev)),
        });
        self.count(|stats| &mut stats.deletes, result)
    }

    /// Removes a file if it meets the condition.
    ///
    /// # Errors
    /// `KeyNotFound` (100) if the file does not exist, `NotADirectory` (104) if a parent is a file,
    /// `NotAFile` (102) for a directory, `CompareFailed` (101) if the file does not meet the
    /// condition.
    pub(crate) fn compare_and_delete(
        &mut self,
        path: &str,
        condition: &Precondition,
    ) -> Result<StoreChange, StoreError> {
        let path = &*path::clean(path);
        let prev = self.compare(path, condition);
        let result = prev.map(|prev| self.remove(Action::CompareAndDelete, path, &prev));
        self.count(|stats| &mut stats.compared_deletes, result)
    }

    /// Removes everything that expires at or before `until`, in Unix nanoseconds. The order is by
    /// time, then by path in bytewise order. A directory is removed with everything below it.
    pub fn expire(&mut self, until: i64) -> Vec<StoreChange> {
        let mut changes = Vec::new();
        while let Some(path) = self.image.state().tree.next_expired(until) {
            let node = self.image.state().tree.lookup(&path).expect("the node exists").clone();
            changes.push(self.remove(Action::Expire, &path, &node));
            let expired = &mut self.image.state_mut().stats.expired;
            *expired = expired.saturating_add(1);
        }
        changes
    }

    fn try_set(
        &mut self,
        path: &str,
        value: Option<&[u8]>,
        ttl: Ttl,
    ) -> Result<StoreChange, StoreError> {
        self.refuse_root(path)?;
        let existing = if ttl.refresh { Some(self.image.lookup(path)?.clone()) } else { None };
        let value = value.map(|value| existing.as_ref().and_then(TreeNode::value).unwrap_or(value));
        let expires = ttl.expires;
        plant!(
            KeepOldExpiry,
            let expires = expires.or_else(|| self.image.lookup(path).ok()?.expires)
        );
        let (node, prev) = self.insert_node(path, value, expires)?;
        let prev = prev.map(|prev| node_view(path, &prev));
        let event = StoreEvent {
            action: Action::Set,
            node,
            prev,
            index: self.next_index(),
            refresh: ttl.refresh,
        };
        Ok(self.commit(event, None))
    }

    fn try_create(
        &mut self,
        path: &str,
        value: Option<&[u8]>,
        expires: Option<i64>,
    ) -> Result<StoreChange, StoreError> {
        self.refuse_root(path)?;
        if self.image.lookup(path).is_ok() {
            return Err(self.image.error(StoreErrorCode::KeyExists, path));
        }
        let (node, _) = self.insert_node(path, value, expires)?;
        let event = StoreEvent {
            action: Action::Create,
            node,
            prev: None,
            index: self.next_index(),
            refresh: false,
        };
        Ok(self.commit(event, None))
    }

    /// Counts the success or failure of a write, and passes its result on.
    fn count(
        &mut self,
        counter: impl FnOnce(&mut StoreStats) -> &mut OpCounts,
        result: Result<StoreChange, StoreError>,
    ) -> Result<StoreChange, StoreError> {
        counter(&mut self.image.state_mut().stats).count(&result);
        result
    }

    fn lookup_writable(&self, path: &str) -> Result<TreeNode, StoreError> {
        self.refuse_root(path)?;
        self.image.lookup(path).cloned()
    }

    fn refuse_root(&self, path: &str) -> Result<(), StoreError> {
        if path == "/" || NAMESPACES.contains(&path) {
            return Err(self.image.error(StoreErrorCode::RootReadOnly, "/"));
        }
        Ok(())
    }

    /// Returns the file at `path`, if it meets the condition.
    fn compare(&self, path: &str, condition: &Precondition) -> Result<TreeNode, StoreError> {
        let node = self.image.lookup(path)?;
        let Some(value) = node.value() else {
            return Err(self.image.error(StoreErrorCode::NotAFile, path));
        };
        match condition.mismatch(value, node.modified) {
            Some(cause) => Err(self.image.error(StoreErrorCode::CompareFailed, cause)),
            None => Ok(node.clone()),
        }
    }

    /// Writes a new node, and returns it with the file that it replaces. The value is copied, so
    /// that the key does not keep the whole request in memory.
    fn insert_node(
        &mut self,
        path: &str,
        value: Option<&[u8]>,
        expires: Option<i64>,
    ) -> Result<(NodeView, Option<TreeNode>), StoreError> {
        let expires = expires.filter(|time| *time >= YEAR_2000);
        let index = self.next_index();
        let inserted = self.image.state_mut().tree.insert(path, value, index, expires);
        let (node, replaced) = inserted.map_err(|error| self.image.lookup_error(path, error))?;
        Ok((node_view(path, &node), replaced))
    }

    /// Updates a node. As in etcd, a directory keeps its index, but the event has the new one.
    fn overwrite(
        &mut self,
        action: Action,
        path: &str,
        prev: &TreeNode,
        value: &[u8],
        ttl: Ttl,
    ) -> StoreChange {
        let index = self.next_index();
        plant!(SwapKeepsIndex, let index = prev.modified);
        let value = if ttl.refresh { prev.value().unwrap_or_default() } else { value };
        let tree = &mut self.image.state_mut().tree;
        plant!(RefreshLosesValue if ttl.refresh, let value = &value[..0]);
        let written = node_view(path, &tree.rewrite(path, value, index, ttl.expires));
        plant!(
            RefreshLosesValue if ttl.refresh,
            let written = NodeView { value: prev.shared_value(), ..written }
        );
        let node = NodeView { modified_index: index, ..written };
        let prev = Some(node_view(path, prev));
        let event =
            StoreEvent { action, node, prev, index: self.next_index(), refresh: ttl.refresh };
        self.commit(event, None)
    }

    fn remove(&mut self, action: Action, path: &str, prev: &TreeNode) -> StoreChange {
        let prev = node_view(path, prev);
        let modified_index = self.next_index();
        let node = NodeView { value: None, expiration: None, modified_index, ..prev.clone() };
        let event =
            StoreEvent { action, node, prev: Some(prev), index: self.next_index(), refresh: false };
        plant!(DeleteKeepsKey if action == Action::Delete, return self.commit(event, None));
        let removed = self.image.state_mut().tree.remove(path);
        self.commit(event, removed)
    }

    /// Records a change, whose event must have the next index.
    fn commit(&mut self, event: StoreEvent, removed: Option<Subtree>) -> StoreChange {
        let event = Arc::new(event);
        let state = self.image.state_mut();
        state.index = event.index;
        state.history.push(event.clone());
        StoreChange { event, removed }
    }

    fn next_index(&self) -> u64 {
        self.image.index() + 1
    }
}
