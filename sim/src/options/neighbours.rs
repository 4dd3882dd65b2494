//! The options for other clusters in the same network.

use super::Options;
use crate::rng::{RngStream, SimRng};

impl Options {
    /// Gives neighbours to the runs without another last phase, and to half of the others.
    /// `-auto-join` must be drawn before.
    pub(super) fn draw_neighbours(&mut self, seed: u64) {
        let mut rng = SimRng::new(seed, RngStream::NeighbourOptions);
        // Late mounts take the place of sick disks.
        if rng.below(5) == 0 && self.operations == 0 {
            self.lasting_faults = 0;
        }
        self.neighbours = u64::from(rng.coin() || !self.has_operations() || self.auto_joins());
        // With the default token, a pod whose list has more than doubled waits for an operator.
        self.default_token = u64::from(self.auto_joins() && self.lists_all_pods + self.srv == 0);
    }

    /// Whether a run ends with the requests of an operator, or with sick disks.
    pub(crate) const fn has_operations(&self) -> bool {
        self.operations + self.lasting_faults > 0
    }
}
