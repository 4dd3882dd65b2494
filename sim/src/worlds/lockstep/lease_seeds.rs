//! Stands in for the random numbers from which members derive new lease IDs.

/// A sequence of numbers that give distinct lease IDs, also to calls at the same instant.
#[derive(Debug, Default)]
pub(super) struct LeaseSeeds {
    last: u64,
}

impl LeaseSeeds {
    /// Returns the number for a call at the true time `now`.
    pub(super) fn draw(&mut self, now: u64) -> u64 {
        // A lease ID drops the lowest bit.
        self.last = now.max(self.last + 2);
        u64::MAX - self.last
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_at_the_same_instant_get_distinct_lease_ids() {
        let mut seeds = LeaseSeeds::default();
        let ids = [10, 10, 11, 500].map(|now| seeds.draw(now) >> 1);
        assert!(ids.is_sorted_by(|a, b| a > b), "{ids:?}");
    }
}
