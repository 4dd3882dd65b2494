//! How the cluster begins, how members are added, and followers that run out of room.

use super::Options;
use crate::rng::{RngStream, SimRng};

impl Options {
    /// Draws from a stream of its own, so that all other options of a seed stay as they are.
    pub(super) fn draw_members(&mut self, seed: u64) {
        let mut rng = SimRng::new(seed, RngStream::Members);
        let mut one_in = |runs| rng.below(runs) == 0;
        let grows = self.change_mean_ms > 0 && self.spares > 0;
        self.manual_learners = u64::from(one_in(4) && grows);
        self.imported = u64::from(one_in(6) && grows);
        self.first_death_ms = if one_in(12) && self.members > 2 { 3000 } else { 0 };
        // The log fills while the disk is full. It then has room for a client's short entry, but not
        // for the leader's long one.
        if one_in(6) && self.full_mean_ms > 0 && self.value_bytes == 0 {
            (self.value_bytes, self.segment_bytes) = (6000, 16_384);
            (self.full_mean_ms, self.full_length_ms) = (10_000, 8000);
            (self.think_mean_ms, self.client_timeout_ms) = (50, 1000);
        }
    }
}
