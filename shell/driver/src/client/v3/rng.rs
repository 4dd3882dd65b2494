//! Generates the random numbers that v3 calls need, such as lease IDs.

use std::sync::atomic::{AtomicU64, Ordering};

/// A lock-free generator with a different seed on each member. It is not cryptographically secure.
pub(in crate::client) struct IdRng {
    state: AtomicU64,
    last_id: AtomicU64,
}

impl IdRng {
    pub(in crate::client) fn new(entropy: &[u8; 32]) -> Self {
        let seed = entropy.iter().take(8).fold(0, |seed, byte| (seed << 8) | u64::from(*byte));
        Self { state: AtomicU64::new(seed), last_id: AtomicU64::new(seed) }
    }

    /// Returns a number that is higher than the last one by a random step, until it wraps around.
    /// So leases are listed in the order of their grants, and one ID does not reveal the next.
    pub(super) fn next_id(&self) -> u64 {
        // A lease ID drops the lowest bit.
        let step = 2 + (self.next_u64() >> 32);
        self.last_id.fetch_add(step, Ordering::Relaxed).wrapping_add(step)
    }

    /// Returns the next number of the SplitMix64 sequence.
    pub(in crate::client) fn next_u64(&self) -> u64 {
        const GAMMA: u64 = 0x9e37_79b9_7f4a_7c15;
        let mut mixed = self.state.fetch_add(GAMMA, Ordering::Relaxed).wrapping_add(GAMMA);
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_increase_by_varying_steps() {
        let rng = IdRng::new(&[1; 32]);
        let [first, second, third] = [0; 3].map(|_| rng.next_id());
        assert!(first < second && second < third && second - first != third - second);
    }

    #[test]
    fn rng_matches_splitmix64() {
        let rng = IdRng::new(&[0; 32]);
        let numbers = [0; 3].map(|_| rng.next_u64());
        assert_eq!(numbers, [0xe220_a839_7b1d_cdaf, 0x6e78_9e6a_a1b9_65f4, 0x06c4_5d18_8009_454f]);
    }
}
