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
    }
}
