//! Deterministic random numbers, derived from the seed given to [`Node::new`](crate::Node::new).
//!
//! Each subsystem has its own stream, so an extra draw in one does not affect the others.

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng as _, SeedableRng as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The subsystems that draw numbers. The discriminant is the stream number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RngStream {
    /// Randomized election timeouts.
    Election = 1,
    /// Jitter of retries while booting.
    Boot = 2,
    /// The order in which a proxy tries members.
    Proxy = 3,
}

/// A deterministic generator for one subsystem. Secrets come from the platform's entropy instead.
#[derive(Clone, Debug)]
pub struct Rng(ChaCha8Rng);

impl Rng {
    /// Creates the generator for `stream` from `seed`.
    pub fn new(seed: [u8; 32], stream: RngStream) -> Self {
        let mut rng = ChaCha8Rng::from_seed(seed);
        rng.set_stream(stream as u64);
        Self(rng)
    }

    /// Returns a random number in `0..bound`.
    ///
    /// # Panics
    /// If `bound` is 0.
    pub fn below(&mut self, bound: u64) -> u64 {
        assert!(bound > 0, "the bound must not be 0");
        // Multiply-shift maps 64 random bits to 0..bound. The bias is below 2^-32 for every bound
        // that a timer uses.
        let wide = u128::from(self.0.next_u64()) * u128::from(bound);
        u64::try_from(wide >> 64).unwrap_or(0)
    }
}

// The serde support of `rand_chacha` requires `std`.
/// Maps a number to one that looks random, for sampling without a generator. This is the output
/// function of SplitMix64.
pub(crate) const fn scramble(number: u64) -> u64 {
    let mut bits = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}

impl Serialize for Rng {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let Self(rng) = self;
        (rng.get_seed(), rng.get_stream(), rng.get_word_pos()).serialize(to)
    }
}

impl<'de> Deserialize<'de> for Rng {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let (seed, stream, position) = <([u8; 32], u64, u128)>::deserialize(from)?;
        let mut rng = ChaCha8Rng::from_seed(seed);
        rng.set_stream(stream);
        rng.set_word_pos(position);
        Ok(Self(rng))
    }
}
