//! A deterministic replacement for tokio's `watch` channel.
//!
//! Tasks are woken in the order in which they started waiting. tokio's channel wakes them in a
//! random order that no seed controls, which would make simulations unrepeatable.

use std::collections::BTreeMap;
use std::mem;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

use crate::concurrency::sync::lock;

#[derive(Debug)]
pub(crate) struct WatchSender<T>(Arc<Channel<T>>);

#[derive(Debug)]
pub(crate) struct WatchReceiver<T>(Arc<Channel<T>>);

#[derive(Debug)]
struct Channel<T> {
    state: Mutex<ChannelState<T>>,
    /// Incremented by each change. Written only under the lock.
    version: AtomicU64,
}

#[derive(Debug)]
struct ChannelState<T> {
    value: T,
    closed: bool,
    /// The waiting tasks. IDs increase, so they are in FIFO order.
    waiters: BTreeMap<u64, Waker>,
    last_id: u64,
}

pub(crate) fn watch_channel<T>(value: T) -> (WatchSender<T>, WatchReceiver<T>) {
    let state = ChannelState { value, closed: false, waiters: BTreeMap::new(), last_id: 0 };
    let channel = Arc::new(Channel { state: Mutex::new(state), version: AtomicU64::new(0) });
    (WatchSender(Arc::clone(&channel)), WatchReceiver(channel))
}

impl<T: Clone + PartialEq> WatchSender<T> {
    /// Sets the value. Wakes no task if it is unchanged.
    pub(crate) fn set(&self, value: T) {
        self.0.modify(|state| {
            let changed = state.value != value;
            state.value = value;
            changed
        });
    }

    /// Sets the value, unless it is greater already.
    pub(crate) fn raise(&self, value: T)
    where
        T: PartialOrd,
    {
        self.0.modify(|state| {
            let is_greater = value > state.value;
            if is_greater {
                state.value = value;
            }
            is_greater
        });
    }

    pub(crate) fn subscribe(&self) -> WatchReceiver<T> {
        WatchReceiver(Arc::clone(&self.0))
    }
}

impl<T> Drop for WatchSender<T> {
    /// Resolves all waits, because the value will not change again.
    fn drop(&mut self) {
        self.0.modify(|state| {
            state.closed = true;
            true
        });
    }
}

impl<T: Clone> WatchReceiver<T> {
    pub(crate) fn get(&self) -> T {
        lock(&self.0.state).value.clone()
    }
}

impl<T> WatchReceiver<T> {
    /// Resolves when the value satisfies `predicate`, or when the sender is dropped.
    pub(crate) fn wait_for<F: Fn(&T) -> bool>(&self, predicate: F) -> WaitFor<'_, T, F> {
        WaitFor { channel: &self.0, predicate, waiter: None }
    }

    /// Resolves when the sender is dropped.
    pub(crate) async fn closed(&self) {
        self.wait_for(|_| false).await;
    }
}

impl<T> Clone for WatchReceiver<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

/// The future of [`WatchReceiver::wait_for`]. Every connection polls one with each request, so a
/// poll costs only an atomic read while nothing has changed.
pub(crate) struct WaitFor<'a, T, F> {
    channel: &'a Channel<T>,
    predicate: F,
    waiter: Option<Waiter>,
}

/// The registration of a waiting task.
struct Waiter {
    id: u64,
    /// The channel's version at the last poll.
    version: u64,
    waker: Waker,
}

impl<T, F: Fn(&T) -> bool> Future for WaitFor<'_, T, F> {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let channel = self.channel;
        let unchanged = |waiter: &Waiter| {
            waiter.version == channel.version.load(Ordering::Acquire)
                && waiter.waker.will_wake(cx.waker())
        };
        if self.waiter.as_ref().is_some_and(unchanged) {
            return Poll::Pending;
        }
        let mut state = lock(&channel.state);
        let before = self.waiter.take().map(|waiter| waiter.id);
        if state.closed || (self.predicate)(&state.value) {
            if let Some(id) = before {
                state.waiters.remove(&id);
            }
            return Poll::Ready(());
        }
        let id = before.unwrap_or_else(|| {
            state.last_id += 1;
            state.last_id
        });
        let waker = cx.waker().clone();
        state.waiters.insert(id, waker.clone());
        let version = channel.version.load(Ordering::Relaxed);
        drop(state);
        self.waiter = Some(Waiter { id, version, waker });
        Poll::Pending
    }
}

// No field is pinned.
impl<T, F> Unpin for WaitFor<'_, T, F> {}

impl<T, F> Drop for WaitFor<'_, T, F> {
    fn drop(&mut self) {
        if let Some(waiter) = &self.waiter {
            lock(&self.channel.state).waiters.remove(&waiter.id);
        }
    }
}

impl<T> Channel<T> {
    /// Changes the state, and wakes all waiters if `change` returns true.
    fn modify(&self, change: impl FnOnce(&mut ChannelState<T>) -> bool) {
        let mut state = lock(&self.state);
        if !change(&mut state) {
            return;
        }
        self.version.fetch_add(1, Ordering::Release);
        let waiters = mem::take(&mut state.waiters);
        drop(state);
        for waker in waiters.into_values() {
            waker.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::task::{Context, Poll, Wake, Waker};

    use super::*;

    /// Records its position in the wake order.
    struct OrderWaker {
        counter: Arc<AtomicUsize>,
        position: AtomicUsize,
    }

    impl Wake for OrderWaker {
        fn wake(self: Arc<Self>) {
            self.position.store(1 + self.counter.fetch_add(1, Ordering::SeqCst), Ordering::SeqCst);
        }
    }

    #[test]
    fn waiters_are_woken_in_fifo_order() {
        let (sender, receiver) = watch_channel(0);
        let counter = Arc::new(AtomicUsize::new(0));
        let mut waiters: Vec<_> =
            (0..20).map(|_| Box::pin(receiver.wait_for(|v| *v == 1))).collect();
        let wakers: Vec<_> = (0..20)
            .map(|_| {
                Arc::new(OrderWaker {
                    counter: Arc::clone(&counter),
                    position: AtomicUsize::new(0),
                })
            })
            .collect();
        for (task, waker) in waiters.iter_mut().zip(&wakers) {
            let waker = Waker::from(Arc::clone(waker));
            assert_eq!(task.as_mut().poll(&mut Context::from_waker(&waker)), Poll::Pending);
        }
        sender.set(0);
        assert_eq!(counter.load(Ordering::SeqCst), 0, "the value is the same");
        sender.set(1);
        let order: Vec<_> =
            wakers.iter().map(|waker| waker.position.load(Ordering::SeqCst)).collect();
        assert_eq!(order, (1..=20).collect::<Vec<_>>());
    }

    #[test]
    fn dropped_sender_ends_all_waits() {
        let (sender, receiver) = watch_channel(0);
        let mut cx = Context::from_waker(Waker::noop());
        let mut closed = Box::pin(receiver.closed());
        assert!(closed.as_mut().poll(&mut cx).is_pending());
        sender.set(7);
        assert!(closed.as_mut().poll(&mut cx).is_pending());
        assert_eq!(sender.subscribe().get(), 7);
        drop(sender);
        assert!(closed.as_mut().poll(&mut cx).is_ready());
    }
}
