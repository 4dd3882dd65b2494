//! Bursts in the `lockstep` world: many requests that reach one member at the same moment, so that
//! its batches are large.
//!
//! They come from extra clients of the wide workloads, which send nothing between bursts.

use super::{Event, MS, World};
use crate::rng::{RngStream, SimRng};

/// The number of bursts in a run that has any.
const BURSTS: usize = 4;

/// The time from sending a burst to its arrival.
pub(super) const BURST_DELAY: u64 = MS / 2;

impl World {
    pub(super) fn schedule_bursts(&mut self, seed: u64) {
        if self.options.burst_size == 0 {
            return;
        }
        let mut rng = SimRng::new(seed, RngStream::Bursts);
        for _ in 0..BURSTS {
            let at = rng.below(self.options.safety_ms * MS);
            self.queue.push(at, Event::Burst(rng.index(self.hosts.len())));
        }
    }

    /// Sends a burst to the first occupied host from `host` on.
    pub(super) fn send_burst(&mut self, host: usize) {
        if self.healthy.is_none() && !self.clients_paused {
            let host = self.candidate(host);
            self.stats.bursts += 1;
            self.send_v2_burst(host);
            self.send_v3_burst(host);
        }
    }
}
