//! The options of the service phase.

use super::Options;
use crate::rng::{RngStream, SimRng};

impl Options {
    /// Gives one in `runs` runs a service phase.
    pub(super) fn draw_service(&mut self, seed: u64, runs: u64) {
        let rng = &mut SimRng::new(seed, RngStream::ServiceOptions);
        self.service_fault = if rng.below(runs) == 0 { rng.between(1, 5) } else { 0 };
    }

    /// Turns the phase off if the clients overload the leader. It then drops forwarded writes, as etcd does.
    pub(super) const fn normalize_service(&mut self) {
        if self.uncommitted_bytes > 0 {
            self.service_fault = 0;
        }
    }

    /// Whether a run of `lockstep` ends with another phase.
    pub(crate) const fn has_last_phase(&self) -> bool {
        self.has_operations() || self.divergence + self.neighbours > 0
    }

    /// Whether a healthy member may refuse ordinary requests.
    pub(crate) const fn has_low_limits(&self) -> bool {
        self.waiting_requests + self.quota_bytes + self.tight_budget > 0
    }
}
