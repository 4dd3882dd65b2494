//! Tasks that wait for changes of keys of the v3 API.
//!
//! Only the tasks whose keys have changed are woken. Tasks are woken in the order in which they began
//! to listen.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;

use quorate_core::proto::watch::WatchCreateRequest;
use quorate_core::state::v3::keyspace::KeyspaceImage;
use quorate_core::state::v3::keyspace::watch_index::WatchIndex;

/// All listeners of a node.
#[derive(Clone, Debug, Default)]
pub(crate) struct KeyListeners(Arc<Mutex<ListenerTable>>);

#[derive(Debug, Default)]
struct ListenerTable {
    /// The keys that anybody listens to. Absent while there is no listener.
    interest: Option<WatchIndex<u64>>,
    wakers: BTreeMap<u64, Arc<Mutex<Option<Waker>>>>,
    /// How many listeners there have ever been.
    last_id: u64,
}

/// One listener. It can listen to several ranges of keys, each with a number.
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
        let mut state = self.lock();
        state.last_id += 1;
        let id = state.last_id;
        state.wakers.insert(id, Arc::clone(&waker_slot));
        drop(state);
        KeyListener { all: self.clone(), id, waker_slot }
    }

    /// Wakes the listeners that the changes up to `keys` concern. To be called after `keys` can be
    /// seen by all.
    pub(super) fn notify(&self, keys: &KeyspaceImage) {
        let mut state = self.lock();
        let Some(interest) = &mut state.interest else { return };
        let changed = interest.changed(keys);
        let woken: Vec<_> = changed.iter().filter_map(|id| state.wakers.get(id).cloned()).collect();
        drop(state);
        wake(woken);
    }

    /// Wakes all listeners.
    pub(super) fn wake_all(&self) {
        let woken = self.lock().wakers.values().cloned().collect();
        wake(woken);
    }

    fn lock(&self) -> MutexGuard<'_, ListenerTable> {
        lock(&self.0)
    }
}

impl KeyListener {
    /// Listens to the keys of a watch from now on. Look at the keys again afterwards: `keys` may be
    /// older than the last ones.
    pub(crate) fn listen(&self, watch: i64, to: &WatchCreateRequest, keys: &KeyspaceImage) {
        let mut state = self.all.lock();
        state.interest.get_or_insert_with(|| WatchIndex::new(keys)).add(self.id, watch, to);
    }

    /// Stops listening to the keys of a watch.
    pub(crate) fn unlisten(&self, watch: i64) {
        if let Some(interest) = &mut self.all.lock().interest {
            interest.remove(self.id, watch);
        }
    }

    /// Has `waker` woken after the next change. To be called before looking at the keys.
    pub(crate) fn register_waker(&self, waker: &Waker) {
        let mut waker_slot = lock(&self.waker_slot);
        if waker_slot.as_ref().is_none_or(|known| !known.will_wake(waker)) {
            *waker_slot = Some(waker.clone());
        }
    }
}

impl Drop for KeyListener {
    fn drop(&mut self) {
        let mut state = self.all.lock();
        state.wakers.remove(&self.id);
        if state.wakers.is_empty() {
            state.interest = None;
        } else if let Some(interest) = &mut state.interest {
            interest.remove_stream(self.id);
        }
    }
}

fn wake(wakers: Vec<Arc<Mutex<Option<Waker>>>>) {
    for waker_slot in wakers {
        let waker = lock(&waker_slot).take();
        waker.into_iter().for_each(Waker::wake);
    }
}

/// No code panics while it holds one of these locks, so the data is always valid.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::task::Wake;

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
    fn change_wakes_only_listeners_of_its_key() {
        let (listeners, mut keys) = (KeyListeners::default(), Keyspace::new());
        let mut put = |key: &'static str| {
            let request = PutRequest { key: key.into(), ..PutRequest::default() };
            keys.put(&request).unwrap();
            listeners.notify(&keys.image());
        };
        let to = |key: &'static str| {
            let listener = listeners.add();
            let to = WatchCreateRequest { key: key.into(), ..WatchCreateRequest::default() };
            listener.listen(0, &to, &Keyspace::new().image());
            let woken = Arc::new(WakeCounter::default());
            listener.register_waker(&Waker::from(Arc::clone(&woken)));
            (listener, move || woken.0.load(Ordering::SeqCst))
        };
        put("a");
        let ((a, a_woken), (b, b_woken)) = (to("a"), to("b"));
        put("c");
        // Both began to listen with keys from before the first change.
        assert_eq!((a_woken(), b_woken()), (1, 0));
        put("a");
        assert_eq!((a_woken(), b_woken()), (1, 0), "it has not waited again");
        put("b");
        assert_eq!((a_woken(), b_woken()), (1, 1));
        a.unlisten(0);
        drop((a, b));
        assert!(listeners.lock().interest.is_none());
    }
}
