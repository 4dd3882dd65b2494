//! The options for the status, and for the outages that make an operator follow it.

use super::Options;
use crate::rng::{RngStream, SimRng};

/// What happens to a majority of the voters when the other faults end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outage {
    /// They stop, and no supervisor starts them.
    Stop,
    /// They lose all their data.
    Wipe,
}

impl Outage {
    pub(crate) const fn of(options: &Options) -> Option<Self> {
        match options.outage {
            0 => None,
            1 => Some(Self::Stop),
            _ => Some(Self::Wipe),
        }
    }
}

impl Options {
    /// Draws these options from their own stream. The last phases must be drawn before.
    pub(super) fn draw_outages(&mut self, seed: u64) {
        let mut rng = SimRng::new(seed, RngStream::Outages);
        self.status_interval_ms = [0, 2000, 5000][rng.index(3)];
        // No last phase follows a forced start.
        let has_last_phase = self.operations + self.divergence > 0;
        self.outage = match rng.below(12) {
            0 => 1,
            1 if !has_last_phase => 2,
            _ => 0,
        };
    }
}
