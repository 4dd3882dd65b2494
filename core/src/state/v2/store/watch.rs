//! The watchers of the v2 API, which are local to a member and not replicated.
//!
//! Watchers are indexed by path. So a change costs one lookup for each directory above it,
//! regardless of the number of other watchers.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Bound;

use serde::{Deserialize, Serialize};

use super::{Action, StoreChange, StoreError, StoreEvent, StoreHistory, path};

/// The parameters of a v2 watch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watch {
    /// The full store path. It need not exist.
    pub path: String,
    /// Whether changes to descendants match too.
    pub recursive: bool,
    /// Whether the watch continues after its first event.
    pub stream: bool,
    /// The index of the first event to match, or 0 for the next event.
    pub since: u64,
}

impl Watch {
    /// Returns the first event in `history` that this watch matches.
    ///
    /// # Errors
    /// `EventIndexCleared` (401) if the watch needs events that are no longer kept.
    pub(crate) fn find_in(
        &self,
        history: &StoreHistory,
    ) -> Result<Option<Arc<StoreEvent>>, StoreError> {
        history.scan(&path::clean(&self.path), self.recursive, self.first_index(history))
    }

    fn first_index(&self, history: &StoreHistory) -> u64 {
        if self.since == 0 { history.last() + 1 } else { self.since }
    }
}

/// The result of registering a watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WatchStart {
    /// The watch is registered, and gets its events from [`WatchHub::notify`].
    Waiting,
    /// The event was found in the history, and the watch is not registered. As in etcd, a stream
    /// stays open after this event, but gets no further ones.
    Found(Arc<StoreEvent>),
}

/// The waiting watchers, with IDs of type `W`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(bound(deserialize = "W: Ord + Deserialize<'de>"))]
pub struct WatchHub<W> {
    by_path: BTreeMap<Arc<str>, BTreeMap<W, PathWatcher>>,
    paths: BTreeMap<W, Arc<str>>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct PathWatcher {
    recursive: bool,
    stream: bool,
    since: u64,
}

impl<W: Copy + Ord> WatchHub<W> {
    /// Creates a hub without watchers.
    pub fn new() -> Self {
        Self { by_path: BTreeMap::new(), paths: BTreeMap::new() }
    }

    /// Renames all watched paths.
    pub(crate) fn map_paths(&mut self, name: impl Fn(&str) -> String) {
        let by_path = core::mem::take(&mut self.by_path);
        self.by_path = by_path.into_iter().map(|(path, all)| (name(&path).into(), all)).collect();
        for path in self.paths.values_mut() {
            *path = name(path).into();
        }
    }

    /// Returns the number of watchers.
    pub fn len(&self) -> usize {
        self.paths.len()
    }

    /// Whether there are no watchers.
    pub fn is_empty(&self) -> bool {
        self.paths.is_empty()
    }

    /// Registers a watch, unless `history` already has a matching event. `history` must end with
    /// the last change that the hub was notified of.
    ///
    /// # Errors
    /// `EventIndexCleared` (401) if the watch needs events that are no longer kept.
    ///
    /// # Panics
    /// If `id` is already registered.
    pub fn register(
        &mut self,
        id: W,
        watch: &Watch,
        history: &StoreHistory,
    ) -> Result<WatchStart, StoreError> {
        if let Some(event) = watch.find_in(history)? {
            return Ok(WatchStart::Found(event));
        }
        let (path, since) = (path::clean(&watch.path), watch.first_index(history));
        let path: Arc<str> = match self.by_path.get_key_value(&*path) {
            Some((path, _)) => path.clone(),
            None => path.into(),
        };
        let before = self.paths.insert(id, path.clone());
        assert!(before.is_none(), "the ID of a watcher is unique");
        let watcher = PathWatcher { recursive: watch.recursive, stream: watch.stream, since };
        self.by_path.entry(path).or_default().insert(id, watcher);
        Ok(WatchStart::Waiting)
    }

    /// Cancels a watch, if it is still registered.
    pub fn cancel(&mut self, id: W) {
        let Some(path) = self.paths.remove(&id) else { return };
        if let Some(watchers) = self.by_path.get_mut(&path) {
            watchers.remove(&id);
            if watchers.is_empty() {
                self.by_path.remove(&path);
            }
        }
    }

    /// Cancels all watches, and calls `on_cancel` for each.
    pub fn clear(&mut self, on_cancel: impl FnMut(W)) {
        self.by_path.clear();
        core::mem::take(&mut self.paths).into_keys().for_each(on_cancel);
    }

    /// Notifies the matching watchers of a change, unless it is a refresh. `send` gets the watcher,
    /// the event, and whether it is the watcher's last event.
    pub fn notify(&mut self, change: &StoreChange, mut send: impl FnMut(W, &StoreEvent, bool)) {
        let removed = change.removed.as_ref();
        let was_removed = |path: &str| removed.is_some_and(|removed| removed.contains(path));
        self.deliver(change.event(), removed.is_some(), was_removed, &mut send);
    }

    /// Delivers the events that watchers missed when a snapshot replaced the store. `old_index`
    /// belongs to the old store, and `history` to the new one. A watcher whose missed events are no
    /// longer retained gets error 401 and is canceled.
    ///
    /// The content of a directory removed in the meantime is unknown, so all watchers below it
    /// match.
    pub fn catch_up(
        &mut self,
        old_index: u64,
        history: &StoreHistory,
        mut send: impl FnMut(W, Result<&StoreEvent, &StoreError>, bool),
    ) {
        if old_index.saturating_add(1) < history.start() {
            for (id, since) in self.watchers_starting_before(history.start()) {
                self.cancel(id);
                send(id, Err(&history.cleared_error(since.max(old_index + 1))), true);
            }
        }
        let missed = old_index.saturating_add(1).max(history.start())..=history.last();
        for event in missed.filter_map(|index| history.event(index)) {
            let dir_removed =
                matches!(event.action, Action::Delete | Action::Expire) && event.node.dir;
            self.deliver(event, dir_removed, |_| true, &mut |id, event, last| {
                send(id, Ok(event), last);
            });
        }
    }

    /// Returns the ID and start index of each watcher that starts before `index`.
    fn watchers_starting_before(&self, index: u64) -> Vec<(W, u64)> {
        let watchers = self.by_path.values().flatten();
        let waiting = watchers.filter(|(_, watcher)| watcher.since < index);
        waiting.map(|(id, watcher)| (*id, watcher.since)).collect()
    }

    /// Delivers an event to the watchers at and above its path, from the root down. If it removed a
    /// directory, also delivers it to the watchers below for whose path `was_removed` is true.
    fn deliver(
        &mut self,
        event: &StoreEvent,
        dir_removed: bool,
        was_removed: impl Fn(&str) -> bool,
        send: &mut impl FnMut(W, &StoreEvent, bool),
    ) {
        if event.refresh || self.is_empty() {
            return;
        }
        let key = event.node.path.as_str();
        for path in path::ancestors(key) {
            let exact = path == key;
            if !path::is_hidden_from(key, path) {
                self.send_at(path, event, |watcher| exact || watcher.recursive, send);
            }
        }
        if dir_removed {
            for path in self.paths_below(key).into_iter().filter(|path| was_removed(path)) {
                self.send_at(&path, event, |_| true, send);
            }
        }
    }

    fn send_at(
        &mut self,
        path: &str,
        event: &StoreEvent,
        filter: impl Fn(&PathWatcher) -> bool,
        send: &mut impl FnMut(W, &StoreEvent, bool),
    ) {
        let Some(watchers) = self.by_path.get_mut(path) else { return };
        watchers.retain(|id, watcher| {
            let is_early = event.index < watcher.since;
            plant!(EventBeforeAsked, let is_early = false);
            if is_early || !filter(watcher) {
                return true;
            }
            send(*id, event, !watcher.stream);
            if !watcher.stream {
                self.paths.remove(id);
            }
            watcher.stream
        });
        if watchers.is_empty() {
            self.by_path.remove(path);
        }
    }

    /// Returns the watched paths below a directory. They form one range: in ASCII, `0` follows `/`.
    fn paths_below(&self, directory: &str) -> Vec<Arc<str>> {
        let first = format!("{directory}/");
        let end = format!("{directory}0");
        let below = (Bound::Excluded(&*first), Bound::Excluded(&*end));
        self.by_path.range::<str, _>(below).map(|(path, _)| path.clone()).collect()
    }
}

impl<W: Copy + Ord> Default for WatchHub<W> {
    fn default() -> Self {
        Self::new()
    }
}
