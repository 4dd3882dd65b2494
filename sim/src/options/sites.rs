//! The options for members that are far apart or have several URLs, and for the place of the leader.

use super::Options;
use crate::rng::{RngStream, SimRng};

impl Options {
    /// Draws these options from their own stream. The timeouts must be drawn before.
    pub(super) fn draw_sites(&mut self, seed: u64) {
        let rng = &mut SimRng::new(seed, RngStream::SiteOptions);
        self.priority_seed = if rng.below(5) == 0 { rng.between(1, 1000) } else { 0 };
        self.learner_serves = rng.below(2);
        self.changed_ppm = [0, 0, 500, 5000][rng.index(4)];
        self.resolves_dials = rng.below(2);
        self.dead_url =
            SimRng::new(seed, RngStream::UrlOptions).pick(&[0, 0, 0, 0, 0, 0, 0, 0, 1, 2, 2, 3]);
        if rng.below(8) > 0 || self.unchecked_changes > 0 {
            return;
        }
        self.sites = rng.between(2, 3);
        // Other continents, with the timeouts that the manual gives for them.
        if rng.below(3) == 0 {
            (self.heartbeat_ms, self.election_ms, self.client_timeout_ms) = (400, 4000, 5000);
            self.liveness_ms *= 4;
        }
        self.round_trip_ms = self.election_ms / 10;
    }

    /// The `-leader-priority` of the member of a host.
    pub(crate) fn leader_priority(&self, host: usize) -> u64 {
        let rng = &mut SimRng::new(self.priority_seed << 8 | host as u64, RngStream::SiteOptions);
        if self.priority_seed == 0 { 1 } else { rng.below(4) }
    }
}
