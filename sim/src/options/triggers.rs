//! The options of faults that wait for an event.

use super::Options;
use crate::rng::{RngStream, SimRng};

impl Options {
    /// Gives half of the runs triggered faults. They are short, so that the cluster still works.
    pub(super) fn draw_triggers(&mut self, seed: u64) {
        let mut rng = SimRng::new(seed, RngStream::Triggers);
        self.triggers = [0, 0, 0, 8, 16, 24][rng.index(6)];
        self.trigger_length_ms = [20, 100, 500][rng.index(3)];
        self.aimed_triggers = u64::from(rng.below(3) > 0);
        // The aimed faults add voters beside a stalled leader, which must not resign before that.
        let adds_voters = self.aimed_triggers > 0 && self.change_mean_ms == 0 && self.members > 2;
        if adds_voters && self.election_ms == self.heartbeat_ms * 10 {
            (self.unchecked_changes, self.election_ms, self.spares) = (1, 2500, 2);
        }
    }
}
