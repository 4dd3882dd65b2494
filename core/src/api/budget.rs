//! The memory budget that all client connections share.
//!
//! Memory for connections, requests, responses, watches and the history that a slow reader pins is
//! reserved here before it is allocated. These rules keep greedy clients from starving the rest:
//!
//! - One connection holds at most half of the budget.
//! - The more a connection holds, the more it must leave free: 1/32 of the budget for each doubling
//!   from 64 KiB on. Small reservations therefore still succeed when large ones are refused.
//! - While auth is enabled, anonymous clients share an eighth, under the same two rules.
//!   Logins have a separate pool, and so have the large requests that are being received.
//! - Connections themselves take at most 5/8, and first borrow what the store does not use.
//!
//! A connection's responses are counted separately, so its watches cannot crowd out their events.
//! Responses never wait for memory. Each holds one chunk, and chunks shrink as responses hold more.

mod waiters;
pub mod windows;

use alloc::format;
use alloc::sync::Arc;
use core::sync::atomic::Ordering::{Relaxed, SeqCst};
use core::sync::atomic::{AtomicU64, AtomicUsize};

use self::waiters::Waiters;
use super::limits::with_close;
use crate::api::fair_queue::ClientKey;
use crate::base::http::{Reply, reply};
use crate::interface::View;

/// A connection that holds less than this needs to leave no headroom.
const SMALL_USAGE_BYTES: usize = 64 << 10;
/// Each doubling of a connection's usage must leave another 1/32 of the budget free.
const HEADROOM_DIVISOR: usize = 32;
/// Anonymous clients share 1/8 of the budget.
const ANONYMOUS_DIVISOR: usize = 8;
/// Logins share 1/16 of the budget.
const LOGIN_DIVISOR: usize = 16;

/// The memory of a place in the fair queue.
const WAITER_BYTES: usize = 128;

/// The largest size that [`Account::has_room`] assumes for the next message.
const PROBE_BYTES: usize = 512 << 10;

/// The range of [`Account::allowance`].
const MIN_ALLOWANCE_BYTES: usize = 1 << 10;
const MAX_ALLOWANCE_BYTES: usize = 256 << 10;

/// Allowances reach their minimum when all responses hold 1/4 of the budget, or those of the
/// connection 1/16. Before that, each is a fraction of what is left.
const RESPONSES_DIVISOR: usize = 4;
const OWN_RESPONSES_DIVISOR: usize = 16;
const ALLOWANCE_DIVISOR: usize = 64;
const OWN_ALLOWANCE_DIVISOR: usize = 16;

/// The memory budget of all clients of one port. Clones share it.
#[derive(Clone, Debug)]
pub struct Budget(Arc<Pools>);

#[derive(Debug)]
struct Pools {
    all: Pool,
    anonymous: Pool,
    logins: Pool,
    /// Half of the budget, so that the requests which wait for it have room for their first bytes.
    bodies: Pool,
    /// The parts of `all` that responses hold, and that their readers pin.
    responses: AtomicUsize,
    pinned: AtomicUsize,
    waiters: Waiters,
    /// The number of connections that keep a large flow-control window.
    kept_windows: AtomicUsize,
    /// The part of `all` that is the overhead of connections.
    connections: AtomicUsize,
    /// The bytes that connections may borrow from the store.
    loan: AtomicUsize,
    last_connection: AtomicU64,
    refusals: AtomicU64,
}

#[derive(Debug)]
struct Pool {
    limit: usize,
    used: AtomicUsize,
}

/// A connection's handle for reserving memory. Clones share the usage counters.
#[derive(Clone, Debug)]
pub struct Account {
    connection: Arc<ConnectionUsage>,
    kind: UsageKind,
    is_anonymous: bool,
    is_login: bool,
}

#[derive(Debug)]
struct ConnectionUsage {
    budget: Budget,
    /// Reserved bytes, indexed by [`UsageKind`].
    held: [AtomicUsize; 6],
    /// The reservations that wait until they fit.
    waiting: AtomicUsize,
    key: ClientKey,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum UsageKind {
    /// The buffers of the connection itself.
    Overhead,
    Requests,
    Responses,
    /// Large requests, which wait for their memory before they are received.
    Bodies,
    /// Places in the fair queue.
    Waiters,
    /// Sorted keys and compacted history, which stay until a response is read.
    Pinned,
}

/// Reserved bytes. They return to the budget when this is dropped.
#[derive(Debug)]
#[must_use = "the bytes return to the budget when the reservation is dropped"]
pub struct Reservation {
    account: Account,
    bytes: usize,
}

/// The error for a reservation that does not fit in the budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.cause())]
pub struct BudgetExhausted {
    needed: usize,
    /// The most that the connection could ever hold.
    share: usize,
    is_anonymous: bool,
}

impl Pool {
    const fn new(limit: usize) -> Self {
        Self { limit, used: AtomicUsize::new(0) }
    }

    const fn share(&self) -> usize {
        self.limit / 2
    }

    /// Returns whether `more` bytes fit for a connection that would then hold `held` in total.
    fn fits(&self, more: usize, held: usize, borrowed: usize) -> bool {
        let doublings =
            (held / SMALL_USAGE_BYTES).checked_ilog2().map_or(0, |log| log as usize + 1);
        let ceiling =
            self.limit - self.limit / HEADROOM_DIVISOR * doublings.min(HEADROOM_DIVISOR / 2);
        held <= self.share()
            && self.used.load(Relaxed).saturating_add(more) <= ceiling.saturating_add(borrowed)
    }
}

impl Pools {
    fn borrowed(&self) -> usize {
        self.connections.load(Relaxed).min(self.loan.load(Relaxed))
    }

    /// The most memory for connections. A sixth of a loan is left, because each has a stream too.
    const fn connection_limit(&self, loan: usize) -> usize {
        (self.all.limit / 8 * 5).saturating_add(loan / 6 * 5)
    }
}

impl Budget {
    /// Creates a budget of `limit` bytes.
    pub fn new(limit: usize) -> Self {
        Self(Arc::new(Pools {
            all: Pool::new(limit),
            anonymous: Pool::new(limit / ANONYMOUS_DIVISOR),
            logins: Pool::new(limit / LOGIN_DIVISOR),
            bodies: Pool::new(limit / 2),
            responses: AtomicUsize::new(0),
            pinned: AtomicUsize::new(0),
            waiters: Waiters::default(),
            kept_windows: AtomicUsize::new(0),
            connections: AtomicUsize::new(0),
            loan: AtomicUsize::new(0),
            last_connection: AtomicU64::new(0),
            refusals: AtomicU64::new(0),
        }))
    }

    /// Lends connections what the store in `view` leaves of its `lendable_bytes`.
    pub fn update_loan(&self, lendable_bytes: u64, view: &View) {
        let unused = lendable_bytes.saturating_sub(view.store.bytes() + view.keys.memory_bytes());
        let loan = usize::try_from(unused).unwrap_or(0);
        if self.0.loan.swap(loan, SeqCst) < loan {
            self.0.waiters.notify();
        }
    }

    /// Whether the open connections fit only because of the loan.
    pub fn needs_loan(&self) -> bool {
        self.0.connections.load(Relaxed) > self.0.connection_limit(0)
    }

    /// Whether the store has grown into the loan, so that connections must be closed.
    pub fn is_loan_exceeded(&self) -> bool {
        self.0.connections.load(Relaxed) > self.0.connection_limit(self.0.loan.load(Relaxed))
    }

    /// Admits a connection whose own buffers take `overhead` bytes.
    ///
    /// # Errors
    /// The budget is nearly exhausted. The remainder is kept for open connections.
    pub fn connect(&self, overhead: usize) -> Result<Reservation, BudgetExhausted> {
        let key = ClientKey::of_connection(self.0.last_connection.fetch_add(1, Relaxed));
        let connection = Arc::new(ConnectionUsage {
            budget: self.clone(),
            held: Default::default(),
            waiting: 0.into(),
            key,
        });
        Account { connection, kind: UsageKind::Overhead, is_anonymous: false, is_login: false }
            .reserve(overhead)
    }

    /// The size of the budget, in bytes.
    pub fn limit(&self) -> usize {
        self.0.all.limit
    }

    /// The reserved bytes, without those that are borrowed from the store.
    pub fn used(&self) -> usize {
        self.0.all.used.load(Relaxed).saturating_sub(self.0.borrowed())
    }

    /// The number of failed reservations.
    pub fn refusals(&self) -> u64 {
        self.0.refusals.load(Relaxed)
    }
}

impl Account {
    /// The account for the requests, streams and watches of the same connection.
    #[must_use]
    pub fn requests(&self) -> Self {
        Self { kind: UsageKind::Requests, ..self.clone() }
    }

    /// The account for the responses of the same connection.
    #[must_use]
    pub fn responses(&self) -> Self {
        Self { kind: UsageKind::Responses, ..self.clone() }
    }

    /// The same account for a client that has not authenticated although auth is enabled.
    #[must_use]
    pub fn anonymous(&self) -> Self {
        Self { is_anonymous: true, ..self.clone() }
    }

    /// The same account for a login, so that other anonymous requests cannot keep users out.
    #[must_use]
    pub fn for_login(&self) -> Self {
        Self { is_anonymous: true, is_login: true, ..self.clone() }
    }

    /// The account for the large requests of the same connection, which wait until they fit.
    #[must_use]
    pub fn bodies(&self) -> Self {
        Self { kind: UsageKind::Bodies, ..self.clone() }
    }

    /// The account for what the readers of the same connection pin. All get half of the budget together.
    #[must_use]
    pub fn pins(&self) -> Self {
        Self { kind: UsageKind::Pinned, ..self.clone() }
    }

    /// Returns how much memory the next chunk of a response may take, without waiting. So stalled
    /// readers make the chunks of others smaller, but never stop them.
    pub fn allowance(&self) -> usize {
        let pools = self.pools();
        let (limit, budget) = (pools.all.limit, &self.connection.budget);
        let own = self.connection.held[UsageKind::Responses as usize].load(Relaxed);
        let own = (limit / OWN_RESPONSES_DIVISOR).saturating_sub(own);
        let shared = (limit / RESPONSES_DIVISOR).saturating_sub(pools.responses.load(Relaxed));
        let free = (limit - limit / 8).saturating_sub(budget.used());
        let bytes = (shared.min(free) / ALLOWANCE_DIVISOR).min(own / OWN_ALLOWANCE_DIVISOR);
        bytes.clamp(MIN_ALLOWANCE_BYTES, MAX_ALLOWANCE_BYTES)
    }

    /// The connection, as a client of the fair queue.
    pub fn client_key(&self) -> ClientKey {
        self.connection.key
    }

    /// Records that a write of this connection waits in the fair queue.
    pub fn charge_waiter(&self) -> Reservation {
        Self { kind: UsageKind::Waiters, ..self.clone() }.charge(WAITER_BYTES)
    }

    /// Whether to stop reading from the connection, until some of its queued writes have finished.
    pub fn is_backlogged(&self) -> bool {
        let held = |kind| self.connection.held[kind as usize].load(Relaxed);
        let requests = held(UsageKind::Requests);
        held(UsageKind::Waiters) > 0
            && !self.pools().all.fits(self.share() / 4, 2 * requests, self.pools().borrowed())
    }

    /// The most bytes that this account can ever hold.
    pub fn share(&self) -> usize {
        self.inner_pools().map(Pool::share).fold(self.pools().all.share(), usize::min)
    }

    /// Reserves `bytes`.
    ///
    /// # Errors
    /// The budget is exhausted.
    pub fn reserve(&self, bytes: usize) -> Result<Reservation, BudgetExhausted> {
        let mut reservation = self.charge(0);
        reservation.grow(bytes).map(|()| reservation)
    }

    /// Records `bytes` that are allocated already, whether they fit or not.
    pub fn charge(&self, bytes: usize) -> Reservation {
        let mut reservation = Reservation { account: self.clone(), bytes: 0 };
        reservation.charge(bytes);
        reservation
    }

    /// Returns whether a reservation of `bytes` would succeed now.
    pub fn fits(&self, bytes: usize) -> bool {
        let pools = self.pools();
        let mut held = self.held().load(Relaxed).saturating_add(bytes);
        if self.kind == UsageKind::Overhead {
            let total = pools.connections.load(Relaxed).saturating_add(bytes);
            if total > pools.connection_limit(pools.loan.load(Relaxed)) {
                return false;
            }
            // A new connection must leave headroom for the requests of open ones.
            held = held.max(SMALL_USAGE_BYTES);
        }
        if self.kind == UsageKind::Pinned
            && pools.pinned.load(Relaxed).saturating_add(bytes) > pools.all.share()
        {
            return false;
        }
        pools.all.fits(bytes, held, pools.borrowed())
            && self.inner_pools().all(|pool| pool.fits(bytes, held, 0))
    }

    /// Returns whether to produce another message of unknown size. Always true if nothing is held.
    pub fn has_room(&self) -> bool {
        let held = self.held().load(Relaxed);
        held == 0 || self.fits(held.min(PROBE_BYTES))
    }

    fn pools(&self) -> &Pools {
        &self.connection.budget.0
    }

    fn held(&self) -> &AtomicUsize {
        &self.connection.held[self.kind as usize]
    }

    /// The pools that limit this account besides the whole budget.
    fn inner_pools(&self) -> impl Iterator<Item = &Pool> {
        let pools = self.pools();
        let anonymous = self.is_anonymous.then_some(if self.is_login {
            &pools.logins
        } else {
            &pools.anonymous
        });
        anonymous.into_iter().chain((self.kind == UsageKind::Bodies).then_some(&pools.bodies))
    }

    fn counters(&self) -> impl Iterator<Item = &AtomicUsize> {
        let pools = self.pools();
        let of_kind = match self.kind {
            UsageKind::Overhead => Some(&pools.connections),
            UsageKind::Responses => Some(&pools.responses),
            UsageKind::Pinned => Some(&pools.pinned),
            UsageKind::Requests | UsageKind::Bodies | UsageKind::Waiters => None,
        };
        [self.held(), &pools.all.used]
            .into_iter()
            .chain(of_kind)
            .chain(self.inner_pools().map(|pool| &pool.used))
    }
}

impl Reservation {
    /// The account that the bytes are charged to.
    pub const fn account(&self) -> &Account {
        &self.account
    }

    /// The reserved bytes.
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Reserves `bytes` more. Concurrent callers may exceed the limit by one reservation each.
    ///
    /// # Errors
    /// The budget is exhausted. The reservation is unchanged.
    pub fn grow(&mut self, bytes: usize) -> Result<(), BudgetExhausted> {
        if bytes > 0 && !self.account.fits(bytes) {
            self.account.pools().refusals.fetch_add(1, Relaxed);
            let needed = self.bytes.saturating_add(bytes);
            let share = self.account.share();
            return Err(BudgetExhausted {
                needed,
                share,
                is_anonymous: self.account.is_anonymous && !self.account.is_login,
            });
        }
        self.charge(bytes);
        Ok(())
    }

    /// Records `bytes` more, whether they fit or not.
    pub fn charge(&mut self, bytes: usize) {
        if bytes > 0 {
            for counter in self.account.counters() {
                counter.fetch_add(bytes, Relaxed);
            }
            self.bytes += bytes;
        }
    }

    /// Returns up to `bytes` to the budget.
    pub fn release(&mut self, bytes: usize) {
        let bytes = bytes.min(self.bytes);
        if bytes > 0 {
            for counter in self.account.counters() {
                let held = counter.fetch_sub(bytes, SeqCst);
                assert!(held >= bytes, "bytes return to the counters that they were charged to");
            }
            self.bytes -= bytes;
            self.account.pools().waiters.notify();
        }
    }

    /// Grows or shrinks to `bytes`.
    ///
    /// # Errors
    /// The budget is exhausted. The reservation is unchanged.
    pub fn resize(&mut self, bytes: usize) -> Result<(), BudgetExhausted> {
        self.release(self.bytes.saturating_sub(bytes));
        self.grow(bytes - self.bytes)
    }

    /// Like [`resize`](Self::resize), whether the bytes fit or not.
    pub fn set(&mut self, bytes: usize) {
        self.release(self.bytes.saturating_sub(bytes));
        self.charge(bytes - self.bytes);
    }

    /// Moves the reservation to another account.
    ///
    /// # Errors
    /// It does not fit there. The reservation is then empty.
    pub fn move_to(&mut self, account: &Account) -> Result<(), BudgetExhausted> {
        let bytes = self.bytes;
        self.release(bytes);
        self.account = account.clone();
        self.grow(bytes)
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.release(self.bytes);
    }
}

impl Drop for ConnectionUsage {
    fn drop(&mut self) {
        // Each reservation keeps its connection's counters alive.
        let is_settled = self.held.iter_mut().all(|held| *held.get_mut() == 0);
        assert!(is_settled, "a closed connection has returned all its bytes");
    }
}

impl BudgetExhausted {
    /// Returns whether the reservation would fail even on an idle member.
    pub(crate) const fn is_permanent(&self) -> bool {
        self.needed > self.share
    }

    /// The reply to an HTTP request. The connection is closed, because the body may be unread.
    pub fn reply(&self) -> Reply {
        with_close(reply::text(429, format!("{self}\n")))
    }

    fn cause(&self) -> alloc::string::String {
        let Self { needed, share, .. } = self;
        let (holder, login) = if self.is_anonymous {
            ("an unauthenticated client", "log in, ")
        } else {
            ("one connection", "")
        };
        if self.is_permanent() {
            format!(
                "the request needs at least {needed} bytes of memory, and {holder} may use \
                 {share}; {login}request less data, or raise -max-client-memory-bytes"
            )
        } else {
            format!(
                "the client memory budget is exhausted, and {needed} more bytes are not available \
                 to {holder}; {login}retry later, or raise -max-client-memory-bytes"
            )
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    const MIB: usize = 1 << 20;

    fn connect(budget: &Budget) -> Account {
        budget.connect(0).unwrap().account().requests()
    }

    /// Reserves megabytes until one is refused.
    fn fill(account: &Account) -> Vec<Reservation> {
        core::iter::from_fn(|| account.reserve(MIB).ok()).collect()
    }

    #[test]
    fn connection_holds_at_most_half_and_releases_it() {
        let budget = Budget::new(256 * MIB);
        let account = connect(&budget);
        let held = fill(&account);
        assert_eq!((held.len(), budget.used(), budget.refusals()), (128, 128 * MIB, 1));
        assert!(!account.reserve(MIB).unwrap_err().is_permanent());
        assert!(account.responses().reserve(MIB).is_ok());
        drop(held);
        assert_eq!(budget.used(), 0);
        assert!(account.reserve(129 * MIB).unwrap_err().is_permanent());
        assert!(account.reserve(usize::MAX).unwrap_err().is_permanent());
    }

    #[test]
    fn small_client_is_served_after_any_number_of_large_ones() {
        let budget = Budget::new(256 * MIB);
        let held: Vec<_> = (0..1000).map(|_| fill(&connect(&budget))).collect();
        assert!(held[999].is_empty() && budget.used() > 200 * MIB);
        assert!(connect(&budget).reserve(MIB / 2).is_ok());
    }

    #[test]
    fn new_connections_leave_headroom_for_open_ones() {
        let budget = Budget::new(32 * MIB);
        let open: Vec<_> = core::iter::from_fn(|| budget.connect(1024).ok()).collect();
        assert_eq!(open.len(), 20 * 1024);
        assert!(open[0].account().requests().reserve(4 * MIB).is_ok());
    }

    #[test]
    fn connections_borrow_from_the_store_until_it_grows() {
        let budget = Budget::new(32 * MIB);
        budget.0.loan.store(60 * MIB, Relaxed);
        let mut open: Vec<_> = core::iter::from_fn(|| budget.connect(1024).ok()).collect();
        assert_eq!((open.len(), budget.used()), (70 * 1024, 10 * MIB));
        assert!(budget.needs_loan() && !budget.is_loan_exceeded());
        budget.0.loan.store(30 * MIB, Relaxed);
        while budget.is_loan_exceeded() {
            open.pop();
        }
        assert_eq!(open.len(), 45 * 1024);
    }

    #[test]
    fn login_fits_after_anonymous_streams_have_filled_their_pool() {
        let budget = Budget::new(32 * MIB);
        let _held: Vec<_> =
            core::iter::from_fn(|| connect(&budget).anonymous().reserve(4096).ok()).collect();
        assert!(connect(&budget).for_login().reserve(8192).is_ok());
    }

    #[test]
    fn anonymous_clients_share_an_eighth() {
        let budget = Budget::new(256 * MIB);
        let _held: Vec<_> = (0..100).map(|_| fill(&connect(&budget).anonymous())).collect();
        assert!((16 * MIB..=32 * MIB).contains(&budget.used()), "{}", budget.used());
        assert!(connect(&budget).anonymous().reserve(4096).is_ok(), "a login must get through");
        let account = connect(&budget);
        let mut large = account.reserve(100 * MIB).unwrap();
        assert!(large.move_to(&account.anonymous()).unwrap_err().is_permanent());
        assert!(budget.used() <= 32 * MIB);
    }

    #[test]
    fn stalled_responses_hold_a_bounded_part_of_the_budget() {
        let budget = Budget::new(128 * MIB);
        let stall = |account: &Account| account.responses().charge(account.allowance());
        let flood = connect(&budget);
        let _streams: Vec<_> = (0..5000).map(|_| stall(&flood)).collect();
        assert_eq!(flood.allowance(), MIN_ALLOWANCE_BYTES);
        assert_eq!(connect(&budget).allowance(), MAX_ALLOWANCE_BYTES);
        let _connections: Vec<_> = (0..5000).map(|_| stall(&connect(&budget))).collect();
        assert!(budget.used() < 40 * MIB, "{}", budget.used());
    }
}
