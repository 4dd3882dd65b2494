//! The watchers, and the changes that they wait for.
//!
//! Watchers are found by path. So a change costs one look-up for each directory above it, however
//! many watchers there are elsewhere. They belong to the clients of one member, and are not part of
//! the replicated state.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Bound;

use serde::{Deserialize, Serialize};

use super::{Action, StoreChange, StoreError, StoreEvent, StoreHistory, path};

/// What a watcher waits for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watch {
    /// The full store path. It need not exist.
    pub path: String,
    /// Whether changes of everything below count too.
    pub recursive: bool,
    /// Whether it goes on after its first event.
    pub stream: bool,
    /// The index of the first event that counts; 0 for the next one.
    pub since: u64,
}

/// How a watch begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WatchStart {
    /// The hub has the watch; its events come with [`WatchHub::notify`].
    Waiting,
    /// The event has already happened, and the hub does not have the watch. It gets no other event:
    /// as in etcd, a stream stays open after it, but silent.
    Found(Arc<StoreEvent>),
}

/// The waiting watchers, with IDs of type `W`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(bound(deserialize = "W: Ord + Deserialize<'de>"))]
pub struct WatchHub<W> {
    by_path: BTreeMap<Arc<str>, BTreeMap<W, Watcher>>,
    paths: BTreeMap<W, Arc<str>>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Watcher {
    recursive: bool,
    stream: bool,
    since: u64,
}

impl<W: Copy + Ord> WatchHub<W> {
    /// A hub without watchers.
    pub fn new() -> Self {
        Self { by_path: BTreeMap::new(), paths: BTreeMap::new() }
    }

    /// Gives all watched paths other names.
    pub(crate) fn map_paths(&mut self, name: impl Fn(&str) -> String) {
        let by_path = core::mem::take(&mut self.by_path);
        self.by_path = by_path.into_iter().map(|(path, all)| (name(&path).into(), all)).collect();
        self.paths.values_mut().for_each(|path| *path = name(path).into());
    }

    /// How many watchers wait.
    pub fn len(&self) -> usize {
        self.paths.len()
    }

    /// Whether no watcher waits.
    pub fn is_empty(&self) -> bool {
        self.paths.is_empty()
    }

    /// Begins a watch. If a matching event has already happened, it comes first. `history` must be
    /// that of the store after the last change that the hub was told.
    ///
    /// # Errors
    /// 401 if the watch needs events that are no longer kept.
    ///
    /// # Panics
    /// If `id` is already waiting.
    pub fn register(
        &mut self,
        id: W,
        watch: &Watch,
        history: &StoreHistory,
    ) -> Result<WatchStart, StoreError> {
        let path = path::clean(&watch.path);
        let since = if watch.since == 0 { history.last() + 1 } else { watch.since };
        if let Some(event) = history.scan(&path, watch.recursive, since)? {
            return Ok(WatchStart::Found(event));
        }
        let path: Arc<str> = match self.by_path.get_key_value(&*path) {
            Some((path, _)) => path.clone(),
            None => path.into(),
        };
        let before = self.paths.insert(id, path.clone());
        assert!(before.is_none(), "the ID of a watcher is unique");
        let watcher = Watcher { recursive: watch.recursive, stream: watch.stream, since };
        self.by_path.entry(path).or_default().insert(id, watcher);
        Ok(WatchStart::Waiting)
    }

    /// Ends a watch, if it is still waiting.
    pub fn cancel(&mut self, id: W) {
        let Some(path) = self.paths.remove(&id) else { return };
        if let Some(watchers) = self.by_path.get_mut(&path) {
            watchers.remove(&id);
            if watchers.is_empty() {
                self.by_path.remove(&path);
            }
        }
    }

    /// Ends all watches.
    pub fn clear(&mut self, on_cancel: impl FnMut(W)) {
        self.by_path.clear();
        core::mem::take(&mut self.paths).into_keys().for_each(on_cancel);
    }

    /// Passes a change to each watcher that waits for it. `send` gets the watcher, the event, and
    /// whether it is the watcher's last. Refreshes are not passed on.
    pub fn notify(&mut self, change: &StoreChange, mut send: impl FnMut(W, &StoreEvent, bool)) {
        let removed = change.removed.as_ref();
        let was_removed = |path: &str| removed.is_some_and(|removed| removed.contains(path));
        self.deliver(change.event(), removed.is_some(), was_removed, &mut send);
    }

    /// Passes on the events that watchers missed when a later store replaced theirs, as with a
    /// snapshot from the leader. `old_index` is the index of the old store, `history` is that of the new
    /// one. A watcher that missed events which are no longer kept gets an error (401) and ends.
    ///
    /// If a directory was removed in the meantime, it is unknown what was below it. So all watchers
    /// below it get the event.
    pub fn catch_up(
        &mut self,
        old_index: u64,
        history: &StoreHistory,
        mut send: impl FnMut(W, Result<&StoreEvent, &StoreError>, bool),
    ) {
        if old_index.saturating_add(1) < history.start() {
            for (id, since) in self.waiting_before(history.start()) {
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

    /// The watchers that wait for events from before an index, and the first index of each.
    fn waiting_before(&self, index: u64) -> Vec<(W, u64)> {
        let watchers = self.by_path.values().flatten();
        let waiting = watchers.filter(|(_, watcher)| watcher.since < index);
        waiting.map(|(id, watcher)| (*id, watcher.since)).collect()
    }

    /// Delivers an event: first to the watchers at and above its path, from the root down. If the
    /// event removed a directory, it then goes to the watchers of the paths that are `was_removed` with
    /// it.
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
        filter: impl Fn(&Watcher) -> bool,
        send: &mut impl FnMut(W, &StoreEvent, bool),
    ) {
        let Some(watchers) = self.by_path.get_mut(path) else { return };
        watchers.retain(|id, watcher| {
            let early = event.index < watcher.since && !planted!(EventBeforeAsked);
            if early || !filter(watcher) {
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

    /// The watched paths below a directory. In bytewise order they are one range, because `0`
    /// follows the slash.
    fn paths_below(&self, directory: &str) -> Vec<Arc<str>> {
        let (first, end) = (format!("{directory}/"), format!("{directory}0"));
        let below = (Bound::Excluded(&*first), Bound::Excluded(&*end));
        self.by_path.range::<str, _>(below).map(|(path, _)| path.clone()).collect()
    }
}

impl<W: Copy + Ord> Default for WatchHub<W> {
    fn default() -> Self {
        Self::new()
    }
}
