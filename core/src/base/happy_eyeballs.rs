//! Happy Eyeballs (RFC 8305): staggered connection attempts to the addresses of a host.
//!
//! Some addresses of a host may be dead, for example because of broken IPv6 routing or a stale DNS
//! record. An attempt on such an address hangs, so the next attempt starts after a short delay, or
//! as soon as one fails. The first connection wins. [`AddressCache`] remembers the winner, so that
//! later connections do not wait for the same dead address.

use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::SocketAddr;

use super::time::{Duration, Instant};

/// The delay between two attempts that RFC 8305 recommends.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);
/// The shortest delay that RFC 8305 allows.
const MIN_ATTEMPT_DELAY: Duration = Duration::from_millis(10);

/// The schedule of connection attempts to one host.
///
/// The driver connects to each address that [`next`](Self::next) returns, reports failures with
/// [`failed`](Self::failed), and calls `next` again at the [`deadline`](Self::deadline).
#[derive(Clone, Debug)]
pub struct ConnectRace {
    untried: VecDeque<SocketAddr>,
    running: usize,
    delay: Duration,
    next_at: Instant,
}

impl ConnectRace {
    /// Starts a race that must be won within `timeout`. `addresses` is in the resolver's order.
    pub fn new(addresses: &[SocketAddr], now: Instant, timeout: Duration) -> Self {
        let untried = interleaved(addresses);
        // All attempts start within the first half of the timeout.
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

    /// Records a failed attempt, which makes the next one due immediately.
    pub const fn failed(&mut self, now: Instant) {
        self.running = self.running.saturating_sub(1);
        self.next_at = now;
    }

    /// When the next attempt is due; `None` if there is none.
    pub fn deadline(&self) -> Option<Instant> {
        (!self.untried.is_empty()).then_some(self.next_at)
    }

    /// Whether every address was tried and has failed.
    pub fn all_failed(&self) -> bool {
        self.running == 0 && self.untried.is_empty()
    }
}

/// Removes duplicates and alternates IPv4 and IPv6, starting with the family of the first address.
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

/// The capacity of the cache. The oldest entry is evicted first.
const MAX_HOSTS: usize = 64;
/// How long a winner is preferred. After that, the resolver's first choice may have recovered.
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
            self.0.iter().any(|cached| cached.host == host && cached.is_fresh(*address, now))
        };
        if let Some(at) = addresses.iter().position(won) {
            addresses[..=at].rotate_right(1);
        }
    }

    /// Records that `address` has won the race for `host`.
    pub fn won(&mut self, host: &str, address: SocketAddr, now: Instant) {
        let is_same_server =
            |cached: &CachedAddress| cached.host == host && cached.address.port() == address.port();
        if let Some(at) = self.0.iter().position(is_same_server) {
            if self.0[at].is_fresh(address, now) {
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
    fn is_fresh(&self, address: SocketAddr, now: Instant) -> bool {
        self.address == address && now.since(self.since) < PREFERENCE_TTL
    }
}

#[cfg(test)]
mod tests;
