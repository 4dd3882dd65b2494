//! The operations that change the store.
//!
//! Each returns the change it made, or an error if nothing has changed. A change takes exactly one
//! store index and has exactly one event.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::image::node_view;
use super::tree::{Subtree, TreeNode};
use super::{
    Action, NAMESPACES, NodeView, Store, StoreChange, StoreError, StoreErrorCode, StoreEvent, path,
};

/// The beginning of the year 2000 in Unix nanoseconds. An earlier expiry comes from a time to live
/// that overflowed, and a node created with it is permanent.
const YEAR_2000: i64 = 946_684_800_000_000_000;

/// How a write changes the time to live.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Ttl {
    /// When the node expires, in Unix nanoseconds; `None` makes it permanent.
    pub expires: Option<i64>,
    /// Whether only the expiry changes: the value stays, and no watcher is told.
    pub refresh: bool,
}

/// What a conditional write requires of a file.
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

    /// What does not match, in etcd's words; `None` if everything matches.
    fn mismatch(&self, value: &[u8], index: u64) -> Option<String> {
        let text = String::from_utf8_lossy;
        let by_value = (!self.value.is_empty() && self.value != value)
            .then(|| format!("[{} != {}]", text(&self.value), text(value)));
        let by_index = (self.index != 0 && self.index != index && !planted!(IgnorePrevIndex))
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
    /// 107 for the root, 104 below a file, 102 if a directory exists there. For a refresh, 100 if
    /// nothing exists there.
    pub fn set(
        &mut self,
        path: &str,
        value: Option<&[u8]>,
        ttl: Ttl,
    ) -> Result<StoreChange, StoreError> {
        let result = self.try_set(&path::clean(path), value, ttl);
        self.image.state_mut().stats.sets.count(&result);
        result
    }

    /// Creates a file, or a directory if there is no value.
    ///
    /// # Errors
    /// 107 for the root, 104 below a file, 105 if the node exists.
    pub fn create(
        &mut self,
        path: &str,
        value: Option<&[u8]>,
        expires: Option<i64>,
    ) -> Result<StoreChange, StoreError> {
        let result = self.try_create(&path::clean(path), value, expires);
        self.image.state_mut().stats.creates.count(&result);
        result
    }

    /// Creates a file in a directory, or a directory if there is no value. The name is the store
    /// index with 20 digits, so it sorts after all earlier names of this kind.
    ///
    /// # Errors
    /// 104 below a file.
    pub fn create_in_order(
        &mut self,
        directory: &str,
        value: Option<&[u8]>,
        expires: Option<i64>,
    ) -> Result<StoreChange, StoreError> {
        let (mut number, next) = (itoa::Buffer::new(), self.next_index());
        let next = if planted!(InsertUnderOneName) { next & !1 } else { next };
        let number = number.format(next);
        let zeros = &"00000000000000000000"[number.len()..];
        self.create(&[directory, "/", zeros, number].concat(), value, expires)
    }

    /// Gives an existing file a new value and expiry, or a directory a new expiry.
    ///
    /// # Errors
    /// 107 for the root, 100 if the node does not exist, 104 below a file, 102 for a directory if
    /// there is a value.
    pub fn update(
        &mut self,
        path: &str,
        value: &[u8],
        ttl: Ttl,
    ) -> Result<StoreChange, StoreError> {
        let result = self.try_update(&path::clean(path), value, ttl);
        self.image.state_mut().stats.updates.count(&result);
        result
    }

    /// Gives a file a new value and expiry if it meets the condition.
    ///
    /// # Errors
    /// 107 for the root, 100 if the file does not exist, 104 below a file, 102 for a directory, 101
    /// if the file does not meet the condition.
    pub fn compare_and_swap(
        &mut self,
        path: &str,
        condition: &Precondition,
        value: &[u8],
        ttl: Ttl,
    ) -> Result<StoreChange, StoreError> {
        let result = self.try_compare_and_swap(&path::clean(path), condition, value, ttl);
        self.image.state_mut().stats.swaps.count(&result);
        result
    }

    /// Removes a file; with `dir` also an empty directory, with `recursive` any.
    ///
    /// # Errors
    /// 107 for the root, 100 if the node does not exist, 104 below a file, 102 for a directory
    /// without `dir`, 108 for a directory that is not empty without `recursive`.
    pub fn delete(
        &mut self,
        path: &str,
        dir: bool,
        recursive: bool,
    ) -> Result<StoreChange, StoreError> {
        let result = self.try_delete(&path::clean(path), dir || recursive, recursive);
        self.image.state_mut().stats.deletes.count(&result);
        result
    }

    /// Removes a file if it meets the condition.
    ///
    /// # Errors
    /// 100 if the file does not exist, 104 below a file, 102 for a directory, 101 if the file does
    /// not meet the condition.
    pub fn compare_and_delete(
        &mut self,
        path: &str,
        condition: &Precondition,
    ) -> Result<StoreChange, StoreError> {
        let result = self.try_compare_and_delete(&path::clean(path), condition);
        self.image.state_mut().stats.compared_deletes.count(&result);
        result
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
        let old = planted!(KeepOldExpiry).then(|| self.image.lookup(path).ok()?.expires).flatten();
        let (node, prev) = self.insert_node(path, value, ttl.expires.or(old))?;
        let prev = prev.map(|prev| node_view(path, &prev));
        Ok(self.commit(Action::Set, node, prev, ttl.refresh, None))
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
        Ok(self.commit(Action::Create, node, None, false, None))
    }

    fn try_update(
        &mut self,
        path: &str,
        value: &[u8],
        ttl: Ttl,
    ) -> Result<StoreChange, StoreError> {
        self.refuse_root(path)?;
        let prev = self.image.lookup(path)?.clone();
        if prev.directory().is_some() && !value.is_empty() {
            return Err(self.image.error(StoreErrorCode::NotAFile, path));
        }
        Ok(self.overwrite(Action::Update, path, &prev, value, ttl))
    }

    fn try_compare_and_swap(
        &mut self,
        path: &str,
        condition: &Precondition,
        value: &[u8],
        ttl: Ttl,
    ) -> Result<StoreChange, StoreError> {
        self.refuse_root(path)?;
        let prev = self.compare(path, condition)?;
        Ok(self.overwrite(Action::CompareAndSwap, path, &prev, value, ttl))
    }

    fn try_delete(
        &mut self,
        path: &str,
        dir: bool,
        recursive: bool,
    ) -> Result<StoreChange, StoreError> {
        self.refuse_root(path)?;
        let prev = self.image.lookup(path)?.clone();
        if let Some(id) = prev.directory() {
            if !dir {
                return Err(self.image.error(StoreErrorCode::NotAFile, path));
            }
            if !recursive && self.image.state().tree.children(id).len() > 0 {
                return Err(self.image.error(StoreErrorCode::DirectoryNotEmpty, path));
            }
        }
        Ok(self.remove(Action::Delete, path, &prev))
    }

    fn try_compare_and_delete(
        &mut self,
        path: &str,
        condition: &Precondition,
    ) -> Result<StoreChange, StoreError> {
        let prev = self.compare(path, condition)?;
        Ok(self.remove(Action::CompareAndDelete, path, &prev))
    }

    fn refuse_root(&self, path: &str) -> Result<(), StoreError> {
        if path == "/" || NAMESPACES.contains(&path) {
            return Err(self.image.error(StoreErrorCode::RootReadOnly, "/"));
        }
        Ok(())
    }

    /// The file at `path`, if it meets the condition.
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

    /// Writes a new node. Returns it, and the file that it replaces.
    ///
    /// The value is copied. It is part of a whole message or request, which would otherwise stay in
    /// memory as long as the key.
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

    /// Changes a node in place. As in etcd, the event has the new index even for a directory, which
    /// itself keeps its old one.
    fn overwrite(
        &mut self,
        action: Action,
        path: &str,
        prev: &TreeNode,
        value: &[u8],
        ttl: Ttl,
    ) -> StoreChange {
        let index = if planted!(SwapKeepsIndex) { prev.modified } else { self.next_index() };
        let value = if ttl.refresh { prev.value().unwrap_or_default() } else { value };
        let lost = planted!(RefreshLosesValue) && ttl.refresh;
        let written = if lost { &[] } else { value };
        let written = self.image.state_mut().tree.rewrite(path, written, index, ttl.expires);
        let mut node = NodeView { modified_index: index, ..node_view(path, &written) };
        if lost {
            node.value = prev.shared_value();
        }
        self.commit(action, node, Some(node_view(path, prev)), ttl.refresh, None)
    }

    fn remove(&mut self, action: Action, path: &str, prev: &TreeNode) -> StoreChange {
        let keeps_key = planted!(DeleteKeepsKey) && action == Action::Delete;
        let removed = if keeps_key { None } else { self.image.state_mut().tree.remove(path) };
        let prev = node_view(path, prev);
        let node = NodeView {
            value: None,
            expiration: None,
            modified_index: self.next_index(),
            ..prev.clone()
        };
        self.commit(action, node, Some(prev), false, removed)
    }

    /// Records a change under the next index.
    fn commit(
        &mut self,
        action: Action,
        node: NodeView,
        prev: Option<NodeView>,
        refresh: bool,
        removed: Option<Subtree>,
    ) -> StoreChange {
        let index = self.next_index();
        let event = Arc::new(StoreEvent { action, node, prev, index, refresh });
        let state = self.image.state_mut();
        state.index = index;
        state.history.push(event.clone());
        StoreChange { event, removed }
    }

    fn next_index(&self) -> u64 {
        self.image.index() + 1
    }
}
