//! Per-address rate limits of the discovery service.

use alloc::collections::{BTreeMap, BTreeSet};
use core::net::IpAddr;

use crate::base::time::{Duration, Instant};

/// New tokens that one address may request within [`WINDOW`].
const MAX_TOKENS: u32 = 100;
/// Long polls that one address may have open.
const MAX_POLLS: u32 = 200;
const WINDOW: Duration = Duration::from_secs(3600);
/// The most addresses whose tokens are counted.
const MAX_ADDRESSES: usize = 100_000;

/// Counts the new tokens and open long polls of each client address.
#[derive(Debug, Default)]
pub struct RateLimiter {
    tokens: TokenCounts,
    polls: BTreeMap<IpAddr, u32>,
}

/// The new tokens of each address in the current window, which all addresses share.
#[derive(Debug, Default)]
struct TokenCounts {
    since: Instant,
    counts: BTreeMap<IpAddr, u32>,
    /// An index of `counts` for eviction.
    by_count: BTreeSet<(u32, IpAddr)>,
}

impl RateLimiter {
    /// Counts a new token. Returns false if the address has reached its limit.
    pub fn admit_token(&mut self, address: Option<IpAddr>, now: Instant) -> bool {
        address.is_none_or(|address| self.tokens.count(address, now))
    }

    /// Counts a new long poll. Returns false, without counting, if the address has too many.
    pub fn admit_poll(&mut self, address: Option<IpAddr>) -> bool {
        let Some(address) = address else { return true };
        let open = self.polls.entry(address).or_default();
        let is_allowed = *open < MAX_POLLS;
        *open += u32::from(is_allowed);
        is_allowed
    }

    /// Records the end of a long poll.
    pub fn end_poll(&mut self, address: Option<IpAddr>) {
        let Some(address) = address else { return };
        if let Some(open) = self.polls.get_mut(&address) {
            *open = open.saturating_sub(1);
            if *open == 0 {
                self.polls.remove(&address);
            }
        }
    }
}

impl TokenCounts {
    fn count(&mut self, address: IpAddr, now: Instant) -> bool {
        if now.since(self.since) >= WINDOW {
            *self = Self { since: now, ..Self::default() };
        }
        let before = self.counts.get(&address).copied().unwrap_or_default();
        if before >= MAX_TOKENS {
            return false;
        }
        // Evict the lowest count, so that a flood of new addresses does not unblock a limited one.
        if before == 0
            && self.counts.len() >= MAX_ADDRESSES
            && let Some((_, lowest)) = self.by_count.pop_first()
        {
            self.counts.remove(&lowest);
        }
        self.by_count.remove(&(before, address));
        self.by_count.insert((before + 1, address));
        self.counts.insert(address, before + 1);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_of_one_address_does_not_affect_others() {
        let mut limiter = RateLimiter::default();
        let one = Some(IpAddr::from([10, 0, 0, 1]));
        let other = Some(IpAddr::from([10, 0, 0, 2]));
        let now = Instant::default();
        assert!((0..MAX_TOKENS).all(|_| limiter.admit_token(one, now)));
        assert!(!limiter.admit_token(one, now));
        assert!(limiter.admit_token(other, now));
        assert!(limiter.admit_token(one, now + WINDOW), "an hour later");
        assert!((0..MAX_POLLS).all(|_| limiter.admit_poll(one)));
        assert!(!limiter.admit_poll(one) && limiter.admit_poll(other));
        limiter.end_poll(one);
        assert!(limiter.admit_poll(one) && !limiter.admit_poll(one));
    }

    #[test]
    #[ignore = "slow"]
    fn new_address_is_served_when_the_table_is_full() {
        let mut limiter = RateLimiter::default();
        let now = Instant::default();
        let busy = Some(IpAddr::from([10, 0, 0, 1]));
        assert!((0..MAX_TOKENS).all(|_| limiter.admit_token(busy, now)));
        let many = u32::try_from(MAX_ADDRESSES).unwrap() + 1000;
        let mut others = (0..many).map(|number| IpAddr::from((0x0b00_0000 + number).to_be_bytes()));
        assert!(others.all(|other| limiter.admit_token(Some(other), now)));
        assert!(!limiter.admit_token(busy, now), "a limited address must not be evicted");
        let TokenCounts { counts, by_count, .. } = &limiter.tokens;
        assert_eq!((counts.len(), by_count.len()), (MAX_ADDRESSES, MAX_ADDRESSES));
    }
}
