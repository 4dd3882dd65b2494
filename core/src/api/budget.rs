//! The memory budget that all client connections share.
//!
//! Memory for connections, requests, responses, watches and the history that a slow reader pins is
//! reserved here before it is allocated. Three rules keep greedy clients from starving the rest:
//!
//! - One connection holds at most half of the budget.
//! - The more a connection holds, the more it must leave free: 1/32 of the budget for each doubling
//!   from 64 KiB on. Small reservations therefore still succeed when large ones are refused.
//! - While auth is enabled, anonymous clients share an eighth, under the same two rules.
//!
//! A connection's responses are counted separately, so its watches cannot crowd out their events.

use alloc::format;
use alloc::sync::Arc;
use core::sync::atomic::Ordering::Relaxed;
use core::sync::atomic::{AtomicU64, AtomicUsize};

use super::limits::with_close;
use crate::base::http::{Reply, reply};
pub use crate::compat::api::budget::*;

/// A connection that holds less than this needs to leave no headroom.
const SMALL_USAGE_BYTES: usize = 64 << 10;
/// Each doubling of a connection's usage must leave another 1/32 of the budget free.
const HEADROOM_DIVISOR: usize = 32;
/// Anonymous clients share 1/8 of the budget.
const ANONYMOUS_DIVISOR: usize = 8;
/// The largest size that [`Account::has_room`] assumes for the next message.
const PROBE_BYTES: usize = 512 << 10;

/// The memory budget of all clients of one port. Clones share it.
#[derive(Clone, Debug)]
pub struct Budget(Arc<Pools>);

#[derive(Debug)]
struct Pools {
    all: Pool,
    anonymous: Pool,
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
}

#[derive(Debug)]
struct ConnectionUsage {
    budget: Budget,
    /// Reserved bytes, indexed by [`UsageKind`].
    held: [AtomicUsize; 3],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum UsageKind {
    /// The buffers of the connection itself.
    Overhead,
    Requests,
    Responses,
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
    fn fits(&self, more: usize, held: usize) -> bool {
        let doublings =
            (held / SMALL_USAGE_BYTES).checked_ilog2().map_or(0, |log| log as usize + 1);
        let ceiling =
            self.limit - self.limit / HEADROOM_DIVISOR * doublings.min(HEADROOM_DIVISOR / 2);
        held <= self.share() && self.used.load(Relaxed).saturating_add(more) <= ceiling
    }
}

impl Budget {
    /// Creates a budget of `limit` bytes.
    pub fn new(limit: usize) -> Self {
        let all = Pool::new(limit);
        let anonymous = Pool::new(limit / ANONYMOUS_DIVISOR);
        Self(Arc::new(Pools { all, anonymous, refusals: AtomicU64::new(0) }))
    }

    /// Admits a connection whose own buffers take `overhead` bytes.
    ///
    /// # Errors
    /// The budget is nearly exhausted. The remainder is kept for open connections.
    pub fn connect(&self, overhead: usize) -> Result<Reservation, BudgetExhausted> {
        let connection =
            Arc::new(ConnectionUsage { budget: self.clone(), held: Default::default() });
        Account { connection, kind: UsageKind::Overhead, is_anonymous: false }.reserve(overhead)
    }

    /// The size of the budget, in bytes.
    pub fn limit(&self) -> usize {
        self.0.all.limit
    }

    /// The reserved bytes.
    pub fn used(&self) -> usize {
        self.0.all.used.load(Relaxed)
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

    /// The most bytes that this account can ever hold.
    pub fn share(&self) -> usize {
        let pools = self.pools();
        if self.is_anonymous { pools.anonymous.share() } else { pools.all.share() }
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
        let mut held = self.held().load(Relaxed).saturating_add(bytes);
        if self.kind == UsageKind::Overhead {
            // A new connection must leave headroom for the requests of open ones.
            held = held.max(SMALL_USAGE_BYTES);
        }
        let pools = self.pools();
        pools.all.fits(bytes, held) && (!self.is_anonymous || pools.anonymous.fits(bytes, held))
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

    fn counters(&self) -> impl Iterator<Item = &AtomicUsize> {
        let pools = self.pools();
        let anonymous = self.is_anonymous.then_some(&pools.anonymous.used);
        [self.held(), &pools.all.used].into_iter().chain(anonymous)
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
            return Err(BudgetExhausted { needed, share, is_anonymous: self.account.is_anonymous });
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
                let held = counter.fetch_sub(bytes, Relaxed);
                assert!(held >= bytes, "bytes return to the counters that they were charged to");
            }
            self.bytes -= bytes;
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

    /// Moves the reservation into the pool of anonymous clients.
    ///
    /// # Errors
    /// That pool is exhausted. The reservation is then empty.
    pub fn make_anonymous(&mut self) -> Result<(), BudgetExhausted> {
        let bytes = self.bytes;
        self.release(bytes);
        self.account.is_anonymous = true;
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
    pub const fn is_permanent(&self) -> bool {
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
        assert_eq!(open.len(), 31 * 1024);
        assert!(open[0].account().requests().reserve(4096).is_ok());
    }

    #[test]
    fn anonymous_clients_share_an_eighth() {
        let budget = Budget::new(256 * MIB);
        let _held: Vec<_> = (0..100).map(|_| fill(&connect(&budget).anonymous())).collect();
        assert!((16 * MIB..=32 * MIB).contains(&budget.used()), "{}", budget.used());
        assert!(connect(&budget).anonymous().reserve(4096).is_ok(), "a login must get through");
        let mut large = connect(&budget).reserve(100 * MIB).unwrap();
        assert!(large.make_anonymous().unwrap_err().is_permanent());
        assert!(budget.used() <= 32 * MIB);
    }
}
