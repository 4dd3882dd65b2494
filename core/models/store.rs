//! A model of the v2 store: a flat map of paths, which keeps every version of every node.

use std::collections::{BTreeMap, btree_map};
use std::format;
use std::string::String;
use std::vec::Vec;

use bytes::Bytes;
use quorate_core::state::v2::store::{
    Action, Command, NodeView, StoreError, StoreErrorCode, StoreEvent, Verb,
};

/// The start of the year 2000 in Unix nanoseconds. A new node with an earlier expiry is permanent.
const MIN_EXPIRY: i64 = 946_684_800_000_000_000;

/// A file, or a directory if it has no value.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Entry {
    pub(crate) value: Option<Bytes>,
    pub(crate) expires: Option<i64>,
    pub(crate) modified: u64,
    pub(crate) created: u64,
}

#[derive(Debug)]
pub(crate) struct StoreModel {
    /// The current nodes, by path.
    pub(crate) entries: BTreeMap<String, Entry>,
    /// The node at each path from each store index on.
    versions: BTreeMap<String, Vec<(u64, Option<Entry>)>>,
    pub(crate) index: u64,
}

impl StoreModel {
    pub(crate) fn new() -> Self {
        let mut model = Self { entries: BTreeMap::new(), versions: BTreeMap::new(), index: 0 };
        for path in ["/", "/0", "/1"] {
            model.set(path, Some(Entry { value: None, expires: None, modified: 0, created: 0 }), 0);
        }
        model
    }

    /// Applies a command from the log. Returns its response, if it has one, and its changes.
    pub(crate) fn apply(
        &mut self,
        command: &Command,
    ) -> (Option<Result<StoreEvent, StoreError>>, Vec<StoreEvent>) {
        match command.verb {
            Verb::Sync => (None, self.expire(command.time)),
            Verb::Quorate | Verb::Unknown => (None, Vec::new()),
            Verb::Get => {
                (Some(self.read(&command.path, command.recursive, self.index)), Vec::new())
            }
            Verb::Put | Verb::Post | Verb::Delete => {
                let result = self.request(command);
                self.index += u64::from(result.is_ok());
                (Some(result.clone()), Vec::from_iter(result))
            }
        }
    }

    /// Reads a node as it was at a store index.
    pub(crate) fn read(
        &self,
        path: &str,
        recursive: bool,
        index: u64,
    ) -> Result<StoreEvent, StoreError> {
        let path = clean_path(path);
        let found = self.find(&path, index);
        let entry = found.map_err(|(code, cause)| StoreError { code, cause, index })?;
        let node =
            NodeView { nodes: self.list(&path, recursive, index), ..node_view(&path, &entry) };
        Ok(StoreEvent { action: Action::Get, node, prev: None, index, refresh: false })
    }

    /// The paths with a hidden name that have ever had a node.
    pub(crate) fn hidden_paths(&self) -> impl Iterator<Item = &String> {
        self.versions.keys().filter(|path| path.contains("/_"))
    }

    fn request(&mut self, command: &Command) -> Result<StoreEvent, StoreError> {
        let mut path = clean_path(&command.path);
        let conditional = !command.prev_value.is_empty() || command.prev_index > 0;
        let action = match (command.verb, command.prev_exist) {
            (Verb::Post, _) => Action::Create,
            (Verb::Delete, _) if conditional => Action::CompareAndDelete,
            (Verb::Delete, _) => Action::Delete,
            (_, Some(false)) => Action::Create,
            _ if conditional => Action::CompareAndSwap,
            (_, Some(true)) => Action::Update,
            _ => Action::Set,
        };
        if command.verb == Verb::Post {
            path = clean_path(&format!("{path}/{:020}", self.index + 1));
        }
        let found = self.find(&path, self.index);
        let root = ["/", "/0", "/1"].contains(&path.as_str());
        if root && action != Action::CompareAndDelete {
            return self.refuse(StoreErrorCode::RootReadOnly, "/");
        }
        let refresh = command.refresh == Some(true) && action != Action::Create;
        let missing_is_fine = action == Action::Create || action == Action::Set && !refresh;
        let prev = match found {
            Ok(entry) => Some(entry),
            Err((StoreErrorCode::KeyNotFound, _)) if missing_is_fine => None,
            Err((code, cause)) => return self.refuse(code, cause),
        };
        if action == Action::Create && prev.is_some() {
            return self.refuse(StoreErrorCode::KeyExists, path);
        }
        if let Some(prev) = &prev {
            self.check(command, action, &path, prev)?;
        }
        Ok(self.write(command, action, &path, prev.as_ref(), refresh))
    }

    /// Checks whether an existing entry may be changed.
    fn check(
        &self,
        command: &Command,
        action: Action,
        path: &str,
        prev: &Entry,
    ) -> Result<(), StoreError> {
        let Some(value) = &prev.value else {
            let empty = below(&self.entries, path).next().is_none();
            return match action {
                Action::Delete if command.recursive || command.dir && empty => Ok(()),
                Action::Delete if command.dir => {
                    self.refuse(StoreErrorCode::DirectoryNotEmpty, path)
                }
                Action::Update if command.value.is_empty() => Ok(()),
                _ => self.refuse(StoreErrorCode::NotAFile, path),
            };
        };
        if !matches!(action, Action::CompareAndSwap | Action::CompareAndDelete) {
            return Ok(());
        }
        let mut causes = Vec::new();
        if !command.prev_value.is_empty() && command.prev_value != value {
            let expected = &command.prev_value;
            let actual = value;
            let text = |bytes| String::from_utf8_lossy(bytes);
            causes.push(format!("[{} != {}]", text(expected), text(actual)));
        }
        if command.prev_index > 0 && command.prev_index != prev.modified {
            causes.push(format!("[{} != {}]", command.prev_index, prev.modified));
        }
        if causes.is_empty() {
            Ok(())
        } else {
            self.refuse(StoreErrorCode::CompareFailed, causes.join(" "))
        }
    }

    fn write(
        &mut self,
        command: &Command,
        action: Action,
        path: &str,
        prev: Option<&Entry>,
        refresh: bool,
    ) -> StoreEvent {
        let index = self.index + 1;
        let mut expires = Some(command.expiration()).filter(|time| *time != 0);
        let mut value = Some(command.value.clone());
        if refresh && let Some(Entry { value: Some(old_value), .. }) = prev {
            value = Some(old_value.clone());
        }
        let node = match action {
            Action::Delete | Action::CompareAndDelete => {
                return self.remove(action, path, index);
            }
            Action::Set | Action::Create => {
                value = value.filter(|_| !command.dir);
                expires = expires.filter(|time| *time >= MIN_EXPIRY);
                let directory =
                    Entry { value: None, expires: None, modified: index, created: index };
                let cuts = path.match_indices('/').map(|(at, _)| at).skip(1);
                for parent in cuts.map(|at| &path[..at]) {
                    if !self.entries.contains_key(parent) {
                        self.set(parent, Some(directory.clone()), index);
                    }
                }
                let entry = Entry { value, expires, ..directory };
                self.set(path, Some(entry.clone()), index);
                entry
            }
            _ => {
                let mut entry = self.entries[path].clone();
                entry.expires = expires;
                if entry.value.is_some() {
                    entry.value = value;
                    entry.modified = index;
                }
                self.set(path, Some(entry.clone()), index);
                Entry { modified: index, ..entry }
            }
        };
        let prev = prev.map(|prev| node_view(path, prev));
        StoreEvent { action, node: node_view(path, &node), prev, index, refresh }
    }

    fn remove(&mut self, action: Action, path: &str, index: u64) -> StoreEvent {
        let entry = self.entries[path].clone();
        let descendants: Vec<_> = below(&self.entries, path).map(|(key, _)| key.clone()).collect();
        for removed in descendants.iter().map(String::as_str).chain([path]) {
            self.set(removed, None, index);
        }
        let mut node = node_view(path, &Entry { modified: index, expires: None, ..entry.clone() });
        node.value = None;
        StoreEvent { action, node, prev: Some(node_view(path, &entry)), index, refresh: false }
    }

    fn set(&mut self, path: &str, entry: Option<Entry>, index: u64) {
        self.versions.entry(path.into()).or_default().push((index, entry.clone()));
        match entry {
            Some(entry) => self.entries.insert(path.into(), entry),
            None => self.entries.remove(path),
        };
    }

    fn expire(&mut self, until: i64) -> Vec<StoreEvent> {
        let mut events = Vec::new();
        loop {
            let due = self.entries.iter().filter_map(|(path, entry)| Some((entry.expires?, path)));
            let Some(path) = due.filter(|(time, _)| *time <= until).min().map(|(_, path)| path)
            else {
                return events;
            };
            let path = path.clone();
            self.index += 1;
            events.push(self.remove(Action::Expire, &path, self.index));
        }
    }

    fn find(&self, path: &str, index: u64) -> Result<Entry, (StoreErrorCode, String)> {
        let get = |path: &str| {
            let entry = self.versions.get(path).and_then(|versions| version_at(versions, index));
            entry.ok_or_else(|| (StoreErrorCode::KeyNotFound, path.into()))
        };
        let cuts = path.match_indices('/').map(|(at, _)| at).skip(1);
        for parent in cuts.map(|at| &path[..at]) {
            if get(parent)?.value.is_some() {
                return Err((StoreErrorCode::NotADirectory, parent.into()));
            }
        }
        get(path).cloned()
    }

    fn list(&self, path: &str, recursive: bool, index: u64) -> Vec<NodeView> {
        let directory = path.trim_end_matches('/');
        let children = below(&self.versions, directory).filter(|(key, _)| {
            let name = &key[directory.len() + 1..];
            !name.is_empty() && !name.contains('/') && !name.starts_with('_')
        });
        let view = |(key, versions): (&String, &Vec<_>)| {
            let entry = version_at(versions, index)?;
            let is_listed = recursive && entry.value.is_none();
            let nodes = if is_listed { self.list(key, true, index) } else { Vec::new() };
            Some(NodeView { nodes, ..node_view(key, entry) })
        };
        children.filter_map(view).collect()
    }

    fn refuse<T>(&self, code: StoreErrorCode, cause: impl Into<String>) -> Result<T, StoreError> {
        Err(StoreError { code, cause: cause.into(), index: self.index })
    }
}

/// The descendants of a directory. In ASCII, `0` follows `/`.
fn below<'a, T>(all: &'a BTreeMap<String, T>, directory: &str) -> btree_map::Range<'a, String, T> {
    all.range(format!("{directory}/")..format!("{directory}0"))
}

fn version_at(versions: &[(u64, Option<Entry>)], index: u64) -> Option<&Entry> {
    versions[..versions.partition_point(|(since, _)| *since <= index)].last()?.1.as_ref()
}

fn node_view(path: &str, entry: &Entry) -> NodeView {
    NodeView {
        path: path.into(),
        value: entry.value.clone(),
        dir: entry.value.is_none(),
        expiration: entry.expires,
        nodes: Vec::new(),
        modified_index: entry.modified,
        created_index: entry.created,
    }
}

fn clean_path(path: &str) -> String {
    let names = path.split('/').filter(|name| !name.is_empty());
    let path = names.fold(String::new(), |path, name| format!("{path}/{name}"));
    if path.is_empty() { "/".into() } else { path }
}
