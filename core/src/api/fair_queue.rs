//! The fair queue, in which clients take turns at the log and at the threads for scans.
//!
//! Requests start at once while their total cost is within a *window*. Beyond it they wait, and the
//! user with the least cost in flight goes next, with its connection that has the least. So a flood
//! delays only the client that sends it.
//! The window is refilled once it is half empty, so that many writes share a sync and a message.

use alloc::collections::{BTreeMap, BTreeSet};

use crate::base::time::{Duration, Instant};

/// The cost of a write besides its bytes.
const WRITE_OVERHEAD: usize = 1024;

/// The highest cost of a write, so that several of the largest are replicated at the same time.
const MAX_WRITE_COST: usize = 1 << 20;

/// The window of the queue for costly writes.
const COSTLY_WINDOW: usize = 4 * MAX_WRITE_COST;

/// The window of the log grows up to this factor, if the disks or the network have a high latency.
const MAX_GROWTH: usize = 3;

/// It shrinks down to this fraction during a flood, because every other write waits for a whole window.
const MIN_DIVISOR: usize = 4;

/// A client is *light* while it has at most this fraction of the base window in flight. Once it has
/// had to wait, it is light only with nothing in flight.
const LIGHT_DIVISOR: usize = 4;

/// Light clients may exceed the window by this many times its base.
const OVERDRAFT: usize = 3;

/// The delay that a larger window may add, besides half of the lowest latency.
const TOLERATED_DELAY: Duration = Duration::from_millis(5);

/// How often the window returns to its minimum, to measure the latency without a backlog.
const PROBE_INTERVAL: Duration = Duration::from_secs(10);

/// The party that takes turns: a connection of a user. Without auth, each is a user of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientKey {
    user: u64,
    connection: u64,
}

impl ClientKey {
    /// The key of an authenticated user. Users whose names collide share their turns.
    pub(crate) fn of_user(name: &str) -> Self {
        Self { user: 1 << 63 | u64::from(crc32fast::hash(name.as_bytes())), connection: 0 }
    }

    pub(super) const fn of_connection(connection: u64) -> Self {
        Self { user: connection, connection }
    }

    /// The key of the same connection, for the requests of an authenticated user.
    #[must_use]
    pub fn for_user(self, name: &str) -> Self {
        Self { connection: self.connection, ..Self::of_user(name) }
    }
}

/// Returns the cost of a write of `len` bytes.
pub fn write_cost(len: usize) -> usize {
    len.saturating_add(WRITE_OVERHEAD).min(MAX_WRITE_COST)
}

/// A request that waits or runs. It must be passed to [`FairQueue::remove`] once.
#[derive(Debug)]
pub struct QueueTicket {
    client: ClientKey,
    number: u64,
    cost: usize,
}

/// A queue of requests. `W` is the driver's means of waking one.
#[derive(Debug)]
pub struct FairQueue<W> {
    clients: BTreeMap<ClientKey, QueuedClient<W>>,
    users: BTreeMap<u64, QueuedUser>,
    /// The first connection of each user that waits, with the rank of the user.
    order: BTreeSet<Rank>,
    in_flight: usize,
    last_number: u64,
    window: usize,
    base_window: usize,
    /// The cost by which light clients may exceed the window.
    overdraft: usize,
    probed_at: Instant,
    /// The lowest latency since then.
    min_latency: Duration,
}

/// Orders clients by their cost in flight, and then by how long none of their requests has started.
type Rank = (usize, u64, ClientKey);

#[derive(Debug, Default)]
struct QueuedUser {
    in_flight: usize,
    last_start: u64,
    /// The connections that wait.
    order: BTreeSet<Rank>,
}

#[derive(Debug, Default)]
struct QueuedClient<W> {
    in_flight: usize,
    /// When a waiting request last started, as a request number.
    last_start: u64,
    /// The cost of each waiting request, by its number.
    waiting: BTreeMap<u64, (usize, W)>,
}

impl<W: Default> FairQueue<W> {
    /// Creates a queue. Only [`record_latency`](Self::record_latency) changes its `window`.
    pub fn new(window: usize) -> Self {
        Self {
            clients: BTreeMap::new(),
            users: BTreeMap::new(),
            order: BTreeSet::new(),
            in_flight: 0,
            last_number: 0,
            window,
            base_window: window,
            overdraft: window.saturating_mul(OVERDRAFT),
            probed_at: Instant::default(),
            min_latency: Duration::MAX,
        }
    }

    /// Creates the queue that writes pass first if their work exceeds the highest [`write_cost`]. It
    /// charges all that work and has no overdraft, so the log holds one very costly write at a time.
    pub fn for_costly_writes() -> Self {
        Self { overdraft: 0, ..Self::new(COSTLY_WINDOW) }
    }

    /// Adds a request, whose cost must not be 0. Also returns whether it may start at once.
    pub fn push(&mut self, client: ClientKey, cost: usize) -> (QueueTicket, bool) {
        self.last_number += 1;
        let number = self.last_number;
        let (in_flight, is_first) =
            self.clients.get(&client).map_or((0, true), |it| (it.in_flight, it.waiting.is_empty()));
        let is_light = in_flight <= self.base_window / LIGHT_DIVISOR;
        let starts = is_first && self.admits(client, is_light, self.order.is_empty());
        self.update(client, |it| {
            if starts {
                it.in_flight += cost;
            } else {
                it.waiting.insert(number, (cost, W::default()));
            }
        });
        (QueueTicket { client, number, cost }, starts)
    }

    /// Returns the waker of a request, or `None` once it may start.
    pub fn waker(&mut self, ticket: &QueueTicket) -> Option<&mut W> {
        Some(&mut self.clients.get_mut(&ticket.client)?.waiting.get_mut(&ticket.number)?.1)
    }

    /// Removes a request that has finished or was canceled. Calls `wake` for those that start now.
    pub fn remove(&mut self, ticket: &QueueTicket, mut wake: impl FnMut(W)) {
        self.update(ticket.client, |it| {
            if it.waiting.remove(&ticket.number).is_none() {
                it.in_flight -= ticket.cost;
            }
        });
        let is_refilling = self.in_flight <= self.window / 2;
        while let Some(&(_, _, client)) = self.order.first()
            && self.admits(client, self.clients[&client].in_flight == 0, is_refilling)
        {
            self.last_number += 1;
            let number = self.last_number;
            self.update(client, |it| {
                it.last_start = number;
                let (_, (cost, waker)) = it.waiting.pop_first().expect("a listed client waits");
                it.in_flight += cost;
                wake(waker);
            });
        }
    }

    /// Adapts the window to a request that had to wait, and then ran from `started` until `now`. The
    /// window grows as long as that adds throughput instead of latency. Call this before the removal.
    pub fn record_latency(&mut self, ticket: &QueueTicket, started: Instant, now: Instant) {
        let min_window =
            (self.base_window / MIN_DIVISOR).max(ticket.cost * 2).min(self.base_window);
        if now >= self.probed_at + PROBE_INTERVAL {
            (self.window, self.probed_at, self.min_latency) = (min_window, now, Duration::MAX);
        }
        if started < self.probed_at {
            return;
        }
        let latency = now.since(started);
        self.min_latency = self.min_latency.min(latency);
        self.window = if latency <= self.min_latency * 3 / 2 + TOLERATED_DELAY {
            (self.window + ticket.cost).min(self.base_window * MAX_GROWTH)
        } else {
            self.window.saturating_sub(ticket.cost / 2).max(min_window)
        };
    }

    /// A light client may exceed the window, because the requests that fill it may take long.
    /// The connections of one user leave most of the overdraft to other users.
    fn admits(&self, client: ClientKey, is_light: bool, is_refilling: bool) -> bool {
        if is_light {
            let of_user = || self.users.get(&client.user).map_or(0, |user| user.in_flight);
            return self.in_flight < self.window
                || self.in_flight - self.window < self.overdraft
                    && of_user() < self.window + self.base_window;
        }
        is_refilling && self.in_flight < self.window
    }

    /// Changes a client, and keeps the order and the total up to date.
    fn update<T>(&mut self, key: ClientKey, change: impl FnOnce(&mut QueuedClient<W>) -> T) -> T {
        let rank = |it: &QueuedClient<W>| {
            Some((it.in_flight, it.last_start.max(*it.waiting.first_key_value()?.0), key))
        };
        let user_rank = |it: &QueuedUser| {
            let &(_, since, first) = it.order.first()?;
            Some((it.in_flight, it.last_start.max(since), first))
        };
        let user = self.users.entry(key.user).or_default();
        let client = self.clients.entry(key).or_default();
        if let Some(before) = user_rank(user) {
            self.order.remove(&before);
        }
        if let Some(before) = rank(client) {
            user.order.remove(&before);
        }
        let before = client.in_flight;
        let result = change(client);
        self.in_flight = self.in_flight - before + client.in_flight;
        user.in_flight = user.in_flight - before + client.in_flight;
        user.last_start = user.last_start.max(client.last_start);
        user.order.extend(rank(client));
        self.order.extend(user_rank(user));
        if user.in_flight == 0 && user.order.is_empty() {
            self.users.remove(&key.user);
        }
        if client.in_flight == 0 && client.waiting.is_empty() {
            self.clients.remove(&key);
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::VecDeque;
    use alloc::vec::Vec;

    use super::*;

    /// Queues `count` requests, and returns their tickets.
    fn send(queue: &mut FairQueue<()>, client: u64, cost: usize, count: usize) -> Vec<QueueTicket> {
        (0..count).map(|_| queue.push(ClientKey::of_connection(client), cost).0).collect()
    }

    #[test]
    fn light_client_overtakes_a_flood() {
        let mut queue = FairQueue::new(10);
        let flood = send(&mut queue, 1, 1, 1000);
        let light = send(&mut queue, 2, 1, 4);
        assert!(queue.waker(&light[2]).is_none() && queue.waker(&light[3]).is_some());
        flood[..7].iter().for_each(|ticket| queue.remove(ticket, drop));
        assert!(queue.waker(&flood[10]).is_some(), "the window is more than half full");
        queue.remove(&flood[7], drop);
        assert!(queue.waker(&light[3]).is_none() && queue.waker(&flood[13]).is_none());
        assert!(queue.waker(&flood[14]).is_some());

        flood[8..].iter().rev().chain(&light).for_each(|ticket| queue.remove(ticket, drop));
        assert!(queue.clients.is_empty() && queue.order.is_empty() && queue.in_flight == 0);
    }

    #[test]
    fn light_client_waits_one_round_for_floods_that_fill_the_overdraft() {
        let mut queue = FairQueue::new(1);
        let floods: Vec<_> = (0..4).map(|client| send(&mut queue, client, 1, 100)).collect();
        let light = send(&mut queue, 9, 1, 1);
        assert!(queue.waker(&light[0]).is_some());
        floods[0][..2].iter().for_each(|ticket| queue.remove(ticket, drop));
        assert!(queue.waker(&light[0]).is_none());
    }

    #[test]
    #[ignore = "slow"]
    fn floods_get_equal_shares_by_cost() {
        let mut queue = FairQueue::new(100);
        let mut waiting = send(&mut queue, 0, 1, 2000);
        waiting.extend(send(&mut queue, 1, 10, 200));
        let mut running = VecDeque::new();
        let mut served = [0, 0];
        while served[0] < 1500 {
            running.extend(waiting.extract_if(.., |ticket| queue.waker(ticket).is_none()));
            let ticket = running.pop_front().unwrap();
            served[ticket.client.user as usize] += ticket.cost;
            queue.remove(&ticket, drop);
        }
        assert!((1200..1800).contains(&served[1]), "{served:?}");
    }

    #[test]
    fn window_grows_only_while_that_adds_no_latency() {
        let window_with = |latency_ms: fn(usize) -> usize| {
            let mut queue = FairQueue::<()>::new(1000);
            let (ticket, _) = queue.push(ClientKey::of_connection(0), 10);
            let mut now = Instant::default();
            for _ in 0..35_000 {
                now = now + Duration::from_millis(1);
                let latency = Duration::from_millis(latency_ms(queue.window) as u64);
                queue.record_latency(&ticket, now, now + latency);
            }
            queue.window
        };
        assert_eq!(window_with(|_| 100), 3000);
        assert!(window_with(|window| window / 10) < 1700);
        assert!(window_with(|window| window) < 500, "a flood shrinks it");
    }

    #[test]
    #[ignore = "slow"]
    fn users_get_equal_shares_and_divide_them_among_their_connections() {
        let mut queue = FairQueue::<()>::new(60);
        let client =
            |at: u64| ClientKey::of_connection(at).for_user(if at == 0 { "a" } else { "b" });
        let mut waiting: Vec<_> = (0..4000).map(|at| queue.push(client(at / 1000), 1).0).collect();
        let (mut running, mut served) = (VecDeque::new(), [0; 4]);
        while served[0] < 900 {
            running.extend(waiting.extract_if(.., |ticket| queue.waker(ticket).is_none()));
            for ticket in running.drain(..running.len().min(10)) {
                served[ticket.client.connection as usize] += 1;
                queue.remove(&ticket, drop);
            }
        }
        assert!(served[1..].iter().all(|count| (250..350).contains(count)), "{served:?}");
        waiting.iter().chain(&running).for_each(|ticket| queue.remove(ticket, drop));
        assert!(queue.users.is_empty() && queue.order.is_empty());
    }
}
