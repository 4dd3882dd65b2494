//! One budget for the memory that clients cause.
//!
//! Connections, requests, responses, watches and the history that a slow reader pins are reserved here
//! before they are allocated. Three rules keep careless clients from starving careful ones:
//!
//! - One connection holds at most half of the budget.
//! - The more a connection holds, the more it must leave free: 1/32 of the budget for each doubling
//!   from 64 KiB on. So a connection that holds little finds room when large ones are refused.
//! - While authentication is on, clients without a login share an eighth, by the same two rules.
//!
//! The responses of a connection count apart from the rest. Otherwise a connection with many watches
//! could leave no room for their events.

use alloc::format;
use alloc::sync::Arc;
use core::sync::atomic::Ordering::Relaxed;
use core::sync::atomic::{AtomicU64, AtomicUsize};

use crate::base::http::Reply;
use crate::base::http::reply;
pub use crate::compat::api::budget::*;

/// A connection that holds fewer bytes may use the budget to its end.
const SMALL_USAGE_BYTES: usize = 64 << 10;

/// Each doubling of a holding must leave the budget divided by this free.
const HEADROOM_DIVISOR: usize = 32;

/// Clients without a login share the budget divided by this.
const ANONYMOUS_DIVISOR: usize = 8;

/// The most bytes that [`Account::has_room`] asks for.
const PROBE_BYTES: usize = 512 << 10;

/// The memory of all clients of one port. Clones share it.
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

/// The right of one connection to reserve memory. Clones share its holding.
#[derive(Clone, Debug)]
pub struct Account {
    connection: Arc<ConnectionUsage>,
    kind: UsageKind,
    is_anonymous: bool,
}

#[derive(Debug)]
struct ConnectionUsage {
    budget: Budget,
    /// Bytes by [`UsageKind`].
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

/// The budget has no room for a reservation.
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

    /// Whether `more` bytes fit for a connection that then holds `held`.
    fn fits(&self, more: usize, held: usize) -> bool {
        let doublings =
            (held / SMALL_USAGE_BYTES).checked_ilog2().map_or(0, |log| log as usize + 1);
        let ceiling =
            self.limit - self.limit / HEADROOM_DIVISOR * doublings.min(HEADROOM_DIVISOR / 2);
        held <= self.share() && self.used.load(Relaxed).saturating_add(more) <= ceiling
    }
}

impl Budget {
    /// A budget of `limit` bytes.
    pub fn new(limit: usize) -> Self {
        let (all, anonymous) = (Pool::new(limit), Pool::new(limit / ANONYMOUS_DIVISOR));
        Self(Arc::new(Pools { all, anonymous, refusals: AtomicU64::new(0) }))
    }

    /// Admits a connection whose own buffers take `overhead` bytes.
    ///
    /// # Errors
    /// The budget is nearly used up. The rest is for the connections that are open.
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

    /// How many reservations have failed.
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

    /// The same account for a client that should have logged in, and has not.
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
    /// They do not fit.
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

    /// Whether `bytes` would fit now.
    pub fn fits(&self, bytes: usize) -> bool {
        let mut held = self.held().load(Relaxed).saturating_add(bytes);
        if self.kind == UsageKind::Overhead {
            // New connections leave room for the requests of those that are open.
            held = held.max(SMALL_USAGE_BYTES);
        }
        let pools = self.pools();
        pools.all.fits(bytes, held) && (!self.is_anonymous || pools.anonymous.fits(bytes, held))
    }

    /// Whether to produce another message, whose size is not known yet. An account that holds nothing
    /// may always try.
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
    /// The account that it is from.
    pub const fn account(&self) -> &Account {
        &self.account
    }

    /// The reserved bytes.
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Reserves `bytes` more. Threads that do so at the same moment may overshoot by one reservation each.
    ///
    /// # Errors
    /// They do not fit. The reservation is as before.
    pub fn grow(&mut self, bytes: usize) -> Result<(), BudgetExhausted> {
        if bytes > 0 && !self.account.fits(bytes) {
            self.account.pools().refusals.fetch_add(1, Relaxed);
            let (needed, share) = (self.bytes.saturating_add(bytes), self.account.share());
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

    /// Returns `bytes` to the budget, or all if there are fewer.
    pub fn release(&mut self, bytes: usize) {
        let bytes = bytes.min(self.bytes);
        if bytes > 0 {
            for counter in self.account.counters() {
                counter.fetch_sub(bytes, Relaxed);
            }
            self.bytes -= bytes;
        }
    }

    /// Grows or shrinks to `bytes`.
    ///
    /// # Errors
    /// They do not fit. The reservation is as before.
    pub fn resize(&mut self, bytes: usize) -> Result<(), BudgetExhausted> {
        self.release(self.bytes.saturating_sub(bytes));
        self.grow(bytes - self.bytes)
    }

    /// Moves the bytes into the share of clients without a login.
    ///
    /// # Errors
    /// They do not fit there. The reservation is then empty.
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

impl BudgetExhausted {
    /// Whether the reservation can never succeed, however idle the member is.
    pub const fn is_permanent(&self) -> bool {
        self.needed > self.share
    }

    /// The reply to an HTTP request. The connection is closed, because the body may be unread.
    pub fn reply(&self) -> Reply {
        let mut reply = reply::text(429, format!("{self}\n"));
        reply.headers.push(("Connection", "close".into()));
        reply
    }

    fn cause(&self) -> alloc::string::String {
        let Self { needed, share, .. } = self;
        let (holder, login) = if self.is_anonymous {
            ("a client without a login", "log in, ")
        } else {
            ("one connection", "")
        };
        if self.is_permanent() {
            format!(
                "the request needs at least {needed} bytes of memory, and {holder} may use {share}; \
                 {login}ask for less at a time, or raise -max-client-memory-bytes"
            )
        } else {
            format!(
                "the memory for clients is in use, and {needed} more bytes are too much for \
                 {holder}; {login}retry later, or raise -max-client-memory-bytes"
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
