//! Wakes the tasks that wait for changes of v3 keys, such as watches and locks.
//!
//! Only tasks whose keys have changed are woken, in the order in which they started listening.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, Mutex};
use std::task::Waker;

use quorate_core::proto::watch::WatchCreateRequest;
use quorate_core::state::v3::keyspace::KeyspaceImage;
use quorate_core::state::v3::keyspace::watch_index::WatchIndex;
use tokio::sync::Notify;

use crate::concurrency::sync::lock;

/// All listeners of a node.
#[derive(Clone, Debug, Default)]
pub(crate) struct KeyListeners(Arc<SharedTable>);

#[derive(Debug, Default)]
struct SharedTable {
    table: Mutex<ListenerTable>,
    /// Whether the table has an index. The event loop reads this, so that it waits for no lock.
    is_in_use: AtomicBool,
    published: Notify,
}

#[derive(Debug, Default)]
struct ListenerTable {
    /// The watched key ranges of all listeners. `None` while there are no listeners.
    watch_index: Option<WatchIndex<u64>>,
    wakers: BTreeMap<u64, Arc<Mutex<Option<Waker>>>>,
    last_id: u64,
}

/// One task's subscription. It can watch several key ranges, each under a watch ID.
#[derive(Debug)]
pub(crate) struct KeyListener {
    all: KeyListeners,
    id: u64,
    waker_slot: Arc<Mutex<Option<Waker>>>,
}

impl KeyListeners {
    /// Adds a listener, which listens to no keys yet.
    pub(crate) fn add(&self) -> KeyListener {
        let waker_slot = Arc::default();
        let mut state = lock(&self.0.table);
        state.last_id += 1;
        let id = state.last_id;
        state.wakers.insert(id, Arc::clone(&waker_slot));
        drop(state);
        KeyListener { all: self.clone(), id, waker_slot }
    }

    /// Resolves [`Self::scheduled`] after `keys` were published, if a task may listen to their changes.
    pub(super) fn schedule(&self, keys: &KeyspaceImage) {
        // One lookup costs far less than waking the thread that would make it.
        let is_unwatched = || {
            let Ok(mut table) = self.0.table.try_lock() else { return false };
            table.watch_index.as_mut().is_some_and(|index| index.skip_unwatched(keys))
        };
        if self.0.is_in_use.load(SeqCst) && !is_unwatched() {
            self.0.published.notify_one();
        }
    }

    pub(super) async fn scheduled(&self) {
        self.0.published.notified().await;
    }

    /// Wakes the listeners whose keys have changed. `published` is read under the lock, so it is
    /// never older than the keys from which a listener has started.
    pub(super) fn notify(&self, published: impl FnOnce() -> Option<KeyspaceImage>) {
        let mut state = lock(&self.0.table);
        let (Some(watch_index), Some(keys)) = (&mut state.watch_index, published()) else { return };
        let changed = watch_index.streams_to_wake(&keys);
        let woken: Vec<_> = changed.iter().filter_map(|id| state.wakers.get(id).cloned()).collect();
        drop(state);
        wake(woken);
    }

    pub(super) fn wake_all(&self) {
        let woken = lock(&self.0.table).wakers.values().cloned().collect();
        wake(woken);
    }
}

impl KeyListener {
    /// Starts listening to the keys of a watch. The caller must read the keys again afterwards,
    /// because `keys` may already be outdated.
    pub(crate) fn listen(&self, watch: i64, to: &WatchCreateRequest, keys: &KeyspaceImage) {
        let mut state = lock(&self.all.0.table);
        state.watch_index.get_or_insert_with(|| WatchIndex::new(keys)).add(self.id, watch, to);
        self.all.0.is_in_use.store(true, SeqCst);
    }

    pub(crate) fn unlisten(&self, watch: i64) {
        if let Some(watch_index) = &mut lock(&self.all.0.table).watch_index {
            watch_index.remove(self.id, watch);
        }
    }

    /// Registers `waker` for the next change. Call it before reading the keys.
    pub(crate) fn register_waker(&self, waker: &Waker) {
        let mut waker_slot = lock(&self.waker_slot);
        if waker_slot.as_ref().is_none_or(|known| !known.will_wake(waker)) {
            *waker_slot = Some(waker.clone());
        }
    }
}

impl Drop for KeyListener {
    fn drop(&mut self) {
        let mut state = lock(&self.all.0.table);
        state.wakers.remove(&self.id);
        if state.wakers.is_empty() {
            state.watch_index = None;
            self.all.0.is_in_use.store(false, SeqCst);
        } else if let Some(watch_index) = &mut state.watch_index {
            watch_index.remove_stream(self.id);
        }
    }
}

fn wake(wakers: Vec<Arc<Mutex<Option<Waker>>>>) {
    for waker_slot in wakers {
        let waker = lock(&waker_slot).take();
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::task::Wake;

    use futures_util::FutureExt as _;
    use quorate_core::proto::kv::PutRequest;
    use quorate_core::state::v3::keyspace::Keyspace;

    use super::*;

    #[derive(Default)]
    struct WakeCounter(AtomicUsize);

    impl Wake for WakeCounter {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::SeqCst);
        }
    }

    #[test]
    fn notification_is_scheduled_only_if_a_task_may_listen() {
        let listeners = KeyListeners::default();
        let mut keys = Keyspace::new();
        let mut is_scheduled = |written: &[&'static str]| {
            for key in written {
                keys.put(&PutRequest { key: (*key).into(), ..PutRequest::default() }).unwrap();
            }
            listeners.schedule(keys.as_image());
            listeners.notify(|| Some(keys.image()));
            listeners.scheduled().now_or_never().is_some()
        };
        assert!(!is_scheduled(&["a"]));
        let listener = listeners.add();
        let to = WatchCreateRequest { key: "a".into(), ..WatchCreateRequest::default() };
        listener.listen(0, &to, &Keyspace::new().image());
        assert!(is_scheduled(&["b"]), "the first write is news too");
        assert!(!is_scheduled(&["b"]));
        assert!(is_scheduled(&["a"]) && is_scheduled(&["b", "a"]));
        drop(listener);
        assert!(!is_scheduled(&["a"]));
    }

    #[test]
    fn change_wakes_only_listeners_of_its_key() {
        let listeners = KeyListeners::default();
        let mut keys = Keyspace::new();
        let mut put = |key: &'static str| {
            let request = PutRequest { key: key.into(), ..PutRequest::default() };
            keys.put(&request).unwrap();
            listeners.notify(|| Some(keys.image()));
        };
        let listen_to = |key: &'static str| {
            let listener = listeners.add();
            let to = WatchCreateRequest { key: key.into(), ..WatchCreateRequest::default() };
            listener.listen(0, &to, &Keyspace::new().image());
            let woken = Arc::new(WakeCounter::default());
            listener.register_waker(&Waker::from(Arc::clone(&woken)));
            (listener, move || woken.0.load(Ordering::SeqCst))
        };
        put("a");
        let (a, a_woken) = listen_to("a");
        let (b, b_woken) = listen_to("b");
        put("c");
        // Both started listening with a keyspace from before the first change.
        assert_eq!((a_woken(), b_woken()), (1, 0));
        put("a");
        assert_eq!((a_woken(), b_woken()), (1, 0), "the waker was not registered again");
        put("b");
        assert_eq!((a_woken(), b_woken()), (1, 1));
        a.unlisten(0);
        drop((a, b));
        assert!(lock(&listeners.0.table).watch_index.is_none());
    }
}
