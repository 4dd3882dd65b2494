//! The reservations that wait until they fit: those of large requests, and of large sorts.
//!
//! Each connection's are granted in order, and connections take turns. A release of memory only wakes
//! the first waiter, which then grants all that fit. So many releases share one pass over the queue.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::future::poll_fn;
use core::panic::RefUnwindSafe;
use core::sync::atomic::Ordering::{Relaxed, SeqCst};
use core::sync::atomic::{AtomicBool, AtomicUsize, fence};
use core::task::{Poll, Waker};

use spin::RwLock;

use super::{Account, Reservation, UsageKind};
use crate::api::fair_queue::ClientKey;

/// A waiter that needs more than this fraction of a connection's share lets later ones pass. It may
/// have to wait for a stalled client, although most of the memory is free.
const BLOCKING_DIVISOR: usize = 8;

/// Accounts with the same kind, `is_anonymous` and `is_login` compete for the same memory.
type Class = (UsageKind, bool, bool);
type LaneKey = (ClientKey, Class);

#[derive(Debug, Default)]
pub(super) struct Waiters {
    queue: RwLock<Queue>,
    pub(super) len: AtomicUsize,
    /// Whether reservations wait, and no memory was released since they were last checked.
    is_checked: AtomicBool,
}

// No code panics while it holds the lock.
impl RefUnwindSafe for Waiters {}

#[derive(Debug, Default)]
struct Queue {
    lanes: BTreeMap<LaneKey, Lane>,
    turns: BTreeMap<u64, LaneKey>,
    granted: BTreeMap<u64, Reservation>,
    last_number: u64,
}

/// The waiters of one account. There is at least one.
#[derive(Debug)]
struct Lane {
    account: Account,
    turn: u64,
    waiting: BTreeMap<u64, (usize, Option<Waker>)>,
}

/// A place in the queue. Dropping it gives up the place, or the memory that it was granted.
struct QueuePlace<'a> {
    account: &'a Account,
    number: u64,
}

impl Account {
    /// Waits for its turn, and reserves `bytes`, or as many as this account can ever hold.
    pub async fn reserve_in_turn(&self, bytes: usize) -> Reservation {
        let bytes = bytes.min(self.share());
        if self.pools().waiters.len.load(Relaxed) == 0 && self.fits(bytes) {
            return self.charge(bytes);
        }
        let place = QueuePlace::new(self, bytes);
        poll_fn(|cx| place.poll(cx.waker())).await
    }

    fn lane_key(&self) -> LaneKey {
        (self.client_key(), (self.kind, self.is_anonymous, self.is_login))
    }
}

impl Waiters {
    /// Called after memory was released.
    pub(super) fn notify(&self) {
        if self.is_checked.load(SeqCst) && self.is_checked.swap(false, SeqCst) {
            let first = self.queue.read().first_waker();
            first.into_iter().for_each(Waker::wake);
        }
    }

    /// Changes the queue, and grants what fits now. `change` returns whether a lane has a new first waiter.
    fn update(&self, change: impl FnOnce(&mut Queue) -> bool) {
        let mut queue = self.queue.write();
        let has_changed = change(&mut queue);
        let was_checked = self.is_checked.swap(true, SeqCst);
        // Either a concurrent release sees the flag, or this pass sees the released memory.
        fence(SeqCst);
        let woken = if has_changed || !was_checked { queue.grant() } else { Vec::new() };
        if queue.lanes.is_empty() {
            self.is_checked.store(false, SeqCst);
        }
        drop(queue);
        woken.into_iter().for_each(Waker::wake);
    }
}

impl Queue {
    /// A waiter without a waker is about to be polled.
    fn first_waker(&self) -> Option<Waker> {
        self.lanes.values().next()?.waiting.values().next()?.1.clone()
    }

    fn grant(&mut self) -> Vec<Waker> {
        let (mut woken, mut blocked, mut next) = (Vec::new(), Vec::new(), 0);
        while let Some((&turn, &key @ (_, class))) = self.turns.range(next..).next() {
            next = turn + 1;
            if blocked.contains(&class) {
                continue;
            }
            let Some(lane) = self.lanes.get_mut(&key) else { continue };
            let Some((&number, &(bytes, _))) = lane.waiting.first_key_value() else { continue };
            let account = &lane.account;
            if !account.fits(bytes) {
                // A connection that holds such memory may be waiting for itself.
                let blocks = account.held().load(Relaxed) == 0
                    && bytes <= account.share() / BLOCKING_DIVISOR;
                blocked.extend(blocks.then_some(class));
                continue;
            }
            self.granted.insert(number, account.charge(bytes));
            self.last_number += 1;
            lane.turn = self.last_number;
            self.turns.remove(&turn);
            self.turns.insert(lane.turn, key);
            woken.extend(self.remove(key, number));
        }
        woken
    }

    fn remove(&mut self, key: LaneKey, number: u64) -> Option<Waker> {
        let lane = self.lanes.get_mut(&key)?;
        let (_, waker) = lane.waiting.remove(&number)?;
        if lane.waiting.is_empty() {
            self.turns.remove(&lane.turn);
            self.lanes.remove(&key);
        }
        waker
    }
}

impl<'a> QueuePlace<'a> {
    fn new(account: &'a Account, bytes: usize) -> Self {
        let (waiters, key, mut number) = (&account.pools().waiters, account.lane_key(), 0);
        waiters.len.fetch_add(1, Relaxed);
        account.connection.waiting.fetch_add(1, Relaxed);
        waiters.update(|queue| {
            queue.last_number += 1;
            number = queue.last_number;
            let lane = queue.lanes.entry(key).or_insert_with(|| {
                queue.turns.insert(number, key);
                Lane { account: account.clone(), turn: number, waiting: BTreeMap::new() }
            });
            lane.waiting.insert(number, (bytes, None));
            lane.waiting.len() == 1 && account.fits(bytes)
        });
        Self { account, number }
    }

    fn poll(&self, waker: &Waker) -> Poll<Reservation> {
        let waiters = &self.account.pools().waiters;
        waiters.update(|queue| {
            let lane = queue.lanes.get_mut(&self.account.lane_key());
            if let Some((_, slot)) = lane.and_then(|lane| lane.waiting.get_mut(&self.number)) {
                *slot = Some(waker.clone());
            }
            false
        });
        waiters.queue.write().granted.remove(&self.number).map_or(Poll::Pending, Poll::Ready)
    }
}

impl Drop for QueuePlace<'_> {
    fn drop(&mut self) {
        let (waiters, key) = (&self.account.pools().waiters, self.account.lane_key());
        // Releasing this takes the lock, so it must outlive the update.
        let mut unclaimed = None;
        waiters.update(|queue| {
            let first = queue.lanes.get(&key).and_then(|lane| lane.waiting.keys().next().copied());
            unclaimed = queue.granted.remove(&self.number);
            queue.remove(key, self.number);
            first == Some(self.number)
        });
        waiters.len.fetch_sub(1, Relaxed);
        self.account.connection.waiting.fetch_sub(1, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use alloc::boxed::Box;
    use alloc::sync::Arc;
    use alloc::task::Wake;
    use core::task::Context;

    use super::*;
    use crate::api::budget::Budget;

    struct Woken(AtomicBool);

    impl Wake for Woken {
        fn wake(self: Arc<Self>) {
            self.0.store(true, Relaxed);
        }
    }

    #[test]
    fn large_window_is_withdrawn_before_memory_is_scarce() {
        let budget = Budget::new(128 << 20);
        let [own, other] = [(); 2].map(|()| budget.connect(0).unwrap().account().requests());
        let _body = own.bodies().charge(1_000_000);
        assert_eq!(other.large_request_window(), None);
        for (account, bytes) in [(other.bodies(), 8 << 20), (other.responses(), 64 << 20)] {
            assert_eq!(own.large_request_window(), Some(1 << 20));
            let _held = account.charge(bytes);
            assert_eq!(own.large_request_window(), None);
        }
        let _waiter = QueuePlace::new(&other, budget.limit());
        assert_eq!(own.large_request_window(), None);
    }

    #[test]
    fn releases_wake_the_connections_in_turn_and_each_in_order() {
        const BYTES: usize = 40 << 10;
        let budget = Budget::new(16 << 20);
        let [holder, flood, other] =
            [(); 3].map(|()| budget.connect(0).unwrap().account().bodies());
        let mut held = holder.charge(8 << 20);
        let accounts = [&flood, &flood, &flood, &flood, &other, &other].into_iter().enumerate();
        let mut tasks: Vec<_> = accounts
            .map(|(at, it)| (at, Box::pin(it.reserve_in_turn(BYTES)), Arc::new(Woken(true.into()))))
            .collect();
        let mut order = Vec::new();
        for round in 0..20 {
            tasks.retain_mut(|(at, task, woken)| {
                let waker = Waker::from(Arc::clone(woken));
                let is_done = woken.0.swap(false, Relaxed)
                    && task.as_mut().poll(&mut Context::from_waker(&waker)).is_ready();
                order.extend(is_done.then_some(*at));
                !is_done
            });
            if round == 0 {
                // The waiter that this wakes gives up, and must pass the memory on.
                held.release(BYTES);
                drop(tasks.remove(0));
            }
        }
        assert_eq!(order, [1, 4, 2, 5, 3]);
        assert_eq!(budget.used(), held.bytes());
    }
}
