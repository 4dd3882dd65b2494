//! The randomness of the network: each message has a generator of its own.
//!
//! That generator depends only on the seed, the link, and how many messages the link has carried.
//! So one more message on one link changes no delay or loss on any other.

use std::collections::BTreeMap;

use super::{Generator, RngStream, SimRng};

/// What a link carries. Each kind is counted separately.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Traffic {
    /// A Raft message.
    Message,
    /// The news that a connection has closed or failed.
    Failure,
    /// An HTTP request, or its response.
    Call,
    /// A DNS lookup.
    Lookup,
    /// A TCP segment.
    #[cfg(feature = "world")]
    Segment,
    /// A read or write that may take only some of the bytes.
    Chunk,
}

/// The generator of one message.
pub(crate) type MessageRng = SimRng<SplitMix>;

impl MessageRng {
    /// The hosts between which the message travels, unless one end is a server outside them.
    pub(crate) const fn hosts(&self) -> Option<(usize, usize)> {
        self.0.hosts
    }
}

/// Creates the generators of messages.
#[derive(Debug)]
pub(crate) struct LinkRngs {
    seed: u64,
    /// How many messages each link has carried.
    counts: BTreeMap<u32, u32>,
}

impl LinkRngs {
    pub(crate) fn new(seed: u64) -> Self {
        Self { seed: SimRng::new(seed, RngStream::Network).next_u64(), counts: BTreeMap::new() }
    }

    /// The generator of the next message between two hosts. `None` is a server outside the hosts.
    pub(crate) fn next(
        &mut self,
        from: impl Into<Option<usize>>,
        to: impl Into<Option<usize>>,
        traffic: Traffic,
    ) -> MessageRng {
        let number = |host: Option<usize>| host.map_or(0, |host| host as u32 + 1);
        let (from, to) = (from.into(), to.into());
        let link = number(from) << 16 | number(to) << 8 | traffic as u32;
        let count = self.counts.entry(link).or_default();
        *count += 1;
        let state = mix(self.seed ^ (u64::from(link) << 32 | u64::from(*count)));
        SimRng(SplitMix { state, hosts: from.zip(to) })
    }
}

/// The SplitMix64 generator, which costs nothing to seed.
#[derive(Clone, Debug)]
pub(crate) struct SplitMix {
    state: u64,
    hosts: Option<(usize, usize)>,
}

impl Generator for SplitMix {
    fn next_word(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9E37_79B9_7F4A_7C15);
        mix(self.state)
    }
}

/// Scrambles a word, so that each bit of it affects all bits of the result.
pub(crate) const fn mix(word: u64) -> u64 {
    let word = (word ^ (word >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    let word = (word ^ (word >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    word ^ (word >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_traffic_does_not_change_the_draws_of_a_link() {
        let mut quiet = LinkRngs::new(1);
        let mut busy = LinkRngs::new(1);
        for _ in 0..100 {
            let others = [
                busy.next(1, 0, Traffic::Message).next_u64(),
                busy.next(0, 2, Traffic::Message).next_u64(),
                busy.next(0, 1, Traffic::Call).next_u64(),
            ];
            let mut message = busy.next(0, 1, Traffic::Message);
            let drawn = message.next_u64();
            assert_eq!(drawn, quiet.next(0, 1, Traffic::Message).next_u64());
            assert!(!others.contains(&drawn));
            assert_ne!(message.next_u64(), drawn, "a further draw shifts no later message");
        }
    }

    #[test]
    fn messages_are_lost_at_the_requested_rate() {
        let mut links = LinkRngs::new(7);
        let is_lost = |_: &u32| links.next(0, 1, Traffic::Message).hit_ppm(250_000);
        let lost = (0..100_000).filter(is_lost).count();
        assert!((24_000..26_000).contains(&lost), "{lost} are lost");
    }
}
