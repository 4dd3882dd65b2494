//! Happy Eyeballs (RFC 8305): when to try which address of a host.
//!
//! A name often has several addresses, and some may be dead: IPv6 that leads nowhere, or a machine
//! that is gone while its record stays. A dead address does not refuse a connection; it is silent.
//! So the next attempt begins a short time after the last one, or at once if that one fails. The
//! first connection wins.
//!
//! [`ConnectRace`] is one such race. [`AddressCache`] remembers the winning addresses, so that the next
//! connection does not wait for the same dead address again.

use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::SocketAddr;

use super::time::{Duration, Instant};
pub use crate::compat::base::happy_eyeballs::*;

/// The delay between two attempts that RFC 8305 recommends.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);
/// The shortest delay that RFC 8305 allows.
const MIN_ATTEMPT_DELAY: Duration = Duration::from_millis(10);

/// Attempts to connect to one host.
///
/// The driver starts an attempt for each address that [`ConnectRace::next`] returns, reports failures with
/// [`ConnectRace::failed`], and calls [`ConnectRace::next`] again at the [`deadline`](ConnectRace::deadline).
#[derive(Clone, Debug)]
pub struct ConnectRace {
    untried: VecDeque<SocketAddr>,
    running: usize,
    delay: Duration,
    next_at: Instant,
}

impl ConnectRace {
    /// A race that begins `now` and must be won within `timeout`. The addresses are in the resolver's
    /// order of preference.
    pub fn new(addresses: &[SocketAddr], now: Instant, timeout: Duration) -> Self {
        let untried = interleaved(addresses);
        // All attempts begin within the first half of the limit.
        let share = timeout / u32::try_from(2 * untried.len().max(1)).unwrap_or(u32::MAX);
        let delay = share.clamp(MIN_ATTEMPT_DELAY, ATTEMPT_DELAY);
        Self { untried, running: 0, delay, next_at: now }
    }

    /// The address to try now, if an attempt is due.
    pub fn next(&mut self, now: Instant) -> Option<SocketAddr> {
        if now < self.next_at {
            return None;
        }
        let address = self.untried.pop_front()?;
        self.running += 1;
        self.next_at = now + self.delay;
        Some(address)
    }

    /// An attempt has failed: the next is due at once.
    pub const fn failed(&mut self, now: Instant) {
        self.running = self.running.saturating_sub(1);
        self.next_at = now;
    }

    /// When the next attempt is due; `None` if there is none.
    pub fn deadline(&self) -> Option<Instant> {
        (!self.untried.is_empty()).then_some(self.next_at)
    }

    /// Whether every address was tried and has failed.
    pub fn is_lost(&self) -> bool {
        self.running == 0 && self.untried.is_empty()
    }
}

/// Each address once. IPv4 and IPv6 take turns, beginning with the family of the first address.
fn interleaved(addresses: &[SocketAddr]) -> VecDeque<SocketAddr> {
    let is_v4 = |address: &SocketAddr| address.ip().to_canonical().is_ipv4();
    let Some(first) = addresses.first() else { return VecDeque::new() };
    let in_first_family = |address: &&SocketAddr| is_v4(address) == is_v4(first);
    let mut preferred = addresses.iter().filter(in_first_family);
    let mut others = addresses.iter().filter(|address| !in_first_family(address));
    let mut order = VecDeque::with_capacity(addresses.len());
    loop {
        let pair = [preferred.next(), others.next()];
        if pair == [None, None] {
            return order;
        }
        for address in pair.into_iter().flatten() {
            if !order.contains(address) {
                order.push_back(*address);
            }
        }
    }
}

/// How many hosts are remembered. The oldest is forgotten first.
const MAX_HOSTS: usize = 64;
/// How long a winner is preferred. Afterwards the resolver's order counts again: the address that it
/// prefers may be back.
const PREFERENCE_TTL: Duration = Duration::from_secs(600);

/// The addresses that won the last races, by host and port.
#[derive(Clone, Debug, Default)]
pub struct AddressCache(Vec<CachedAddress>);

#[derive(Clone, Debug)]
struct CachedAddress {
    host: String,
    address: SocketAddr,
    since: Instant,
}

impl AddressCache {
    /// Moves the last winner to the front of the addresses of `host`.
    pub fn prefer(&self, host: &str, addresses: &mut [SocketAddr], now: Instant) {
        let won = |address: &SocketAddr| {
            self.0.iter().any(|cached| {
                cached.matches(host, address.port())
                    && cached.address == *address
                    && now.since(cached.since) < PREFERENCE_TTL
            })
        };
        if let Some(at) = addresses.iter().position(won) {
            addresses[..=at].rotate_right(1);
        }
    }

    /// Records that `address` has won the race for `host`.
    pub fn won(&mut self, host: &str, address: SocketAddr, now: Instant) {
        let known = self.0.iter().position(|cached| cached.matches(host, address.port()));
        if let Some(at) = known {
            let cached = &self.0[at];
            if cached.address == address && now.since(cached.since) < PREFERENCE_TTL {
                return;
            }
            self.0.remove(at);
        } else if self.0.len() == MAX_HOSTS {
            self.0.remove(0);
        }
        self.0.push(CachedAddress { host: host.into(), address, since: now });
    }
}

impl CachedAddress {
    fn matches(&self, host: &str, port: u16) -> bool {
        self.host == host && self.address.port() == port
    }
}

#[cfg(test)]
mod tests;
