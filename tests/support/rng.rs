//! Environment settings and a seeded random generator for soak tests.

use std::env;
use std::hash::{BuildHasher as _, RandomState};

/// A number from the environment.
pub(crate) fn env_number(variable: &str) -> Option<u64> {
    let text = env::var(variable).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{variable}={text} is not a number")))
}

/// A small random generator (SplitMix64), so that a seed determines a run.
pub(crate) struct SplitMix64(pub(crate) u64);

impl SplitMix64 {
    /// Takes the seed from `variable`, or else a random one, and prints it.
    pub(crate) fn from_env(variable: &str) -> Self {
        let seed = env_number(variable).unwrap_or_else(|| RandomState::new().hash_one(0));
        println!("{variable}={seed}");
        Self(seed)
    }

    /// A number below `bound`.
    pub(crate) fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        let bound = u64::try_from(bound).expect("a small bound");
        usize::try_from((mixed ^ (mixed >> 31)) % bound).expect("below a small bound")
    }
}
