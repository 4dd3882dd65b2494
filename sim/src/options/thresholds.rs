//! The options that lead a run into the paths for large stores and requests.

use quorate_core::base::thresholds::Threshold;

use super::Options;
use crate::rng::{RngStream, SimRng};

impl Options {
    /// Lowers thresholds in half of the runs. Only wide v3 clients send large requests, and only runs
    /// with a small log have segments to repair, so most of those runs get them. Their options must be
    /// drawn before.
    pub(super) fn draw_thresholds(&mut self, seed: u64) {
        let rng = &mut SimRng::new(seed, RngStream::ThresholdOptions);
        let levels = if self.v3_wide + self.log_bytes > 0 { [0, 1, 2, 2] } else { [0, 0, 1, 2] };
        self.low_thresholds = levels[rng.index(4)];
        if self.low_thresholds == 0 {
            return;
        }
        // Bulk values are there for the sizes of production.
        if self.v3_bulk == 0 {
            self.fragment_bytes = [0, 100, 500][rng.index(3)];
        }
        // A large v2 response might not fit, and clients do not expect that refusal.
        let has_small_responses = !self.has_large_keyspace() && self.value_bytes <= 400;
        self.tight_budget = u64::from(rng.coin() && self.v3_watchers > 0 && has_small_responses);
        if self.tight_budget > 0 {
            // Scans need several low thresholds in one process.
            self.low_thresholds = 2;
        }
        if self.v3_leases > 0 {
            self.slow_apply_ms = [0, 50, 300][rng.index(3)];
        }
    }

    /// Draws low limit flags and long backpressure, whatever else the run has.
    pub(super) fn draw_limits(&mut self, seed: u64) {
        let rng = &mut SimRng::new(seed, RngStream::LimitOptions);
        self.low_flags = u64::from(rng.below(5) == 0);
        // Unreadable values need checkpoints that end soon.
        self.backpressure = u64::from(rng.below(12) == 0 && self.unreadable_values == 0);
        // Some themes have small checkpoints already.
        if self.backpressure > 0 && self.log_bytes == 0 {
            (self.log_bytes, self.small_snapshot) = (rng.pick(&[2000, 4000]), 1);
            self.compute_ms = rng.pick(&[100, 300, 1000]);
        }
    }

    /// The size above which all members of the run fragment a watch response.
    pub(crate) const fn max_fragment_bytes(&self) -> usize {
        match self.fragment_bytes {
            0 => Threshold::FragmentBytes.default_value(),
            bytes => bytes as usize,
        }
    }

    /// Draws the extra time of a task that applies entries in the safety phase, in nanoseconds.
    pub(crate) fn draw_apply_delay(&self, rng: &mut SimRng) -> u64 {
        if self.slow_apply_ms > 0 && rng.below(3) == 0 {
            return rng.below(self.slow_apply_ms * 1_000_000);
        }
        0
    }
}
