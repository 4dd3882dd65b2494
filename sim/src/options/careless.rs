//! The options for an operator's mistakes with directories and flags.

use super::Options;
use crate::rng::{RngStream, SimRng};

impl Options {
    /// Draws these options from their own stream. Most clusters of one member grow.
    pub(super) fn draw_careless(&mut self, seed: u64) {
        let mut rng = SimRng::new(seed, RngStream::Careless);
        self.forced_starts = u64::from(rng.below(4) == 0);
        if self.manual_learners > 0 {
            return;
        }
        if rng.below(5) > 0 && self.members == 1 {
            (self.grows, self.spares, self.operations) = (1, 2, 80);
            // Other losses would leave no quorum that can spare the founder.
            (self.wipe_mean_ms, self.rot_mean_ms, self.old_copy_mean_ms) = (0, 0, 0);
            // An impostor would occupy a spare, and the other last phases replace the operations.
            (self.twin_mean_ms, self.divergence, self.lasting_faults) = (0, 0, 0);
        } else {
            self.wipes_joiner = u64::from(rng.below(5) == 0);
        }
    }
}
