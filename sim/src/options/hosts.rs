//! The options for the hosts: their memory, their disks, and the layout of their directories.

use super::Options;
use crate::rng::{RngStream, SimRng};

impl Options {
    /// Draws these options from their own stream. The quota must be drawn before.
    pub(super) fn draw_hosts(&mut self, seed: u64) {
        let rng = &mut SimRng::new(seed, RngStream::HostOptions);
        self.host_seed = rng.between(1, 1000);
        self.legacy_percent = [0, 0, 0, 0, 50, 100][rng.index(6)];
        self.wal_dir = u64::from(rng.below(8) == 0);
        self.small_hosts = u64::from(self.quota_bytes > 0);
        // Members start with damaged segments, which their memory may be too small to rebuild.
        if self.small_hosts > 0 && self.grows == 0 && rng.coin() {
            (self.small_snapshot, self.snapshot_count) = (100, 50);
            (self.segment_rot, self.rot_mean_ms, self.kill_mean_ms) = (1, 2000, 4000);
        }
        self.forbidding_proxies = u64::from(rng.below(4) == 0);
    }

    /// Turns off what small hosts cannot survive.
    pub(super) const fn normalize_hosts(&mut self) {
        if self.quota_bytes == 0 {
            self.small_hosts = 0;
        }
        // A member that cannot rebuild its segments needs a quorum of intact peers.
        if self.small_hosts > 0 && self.small_snapshot + self.log_bytes + self.mixed_limits > 0 {
            self.damaged_files = 0;
        }
    }
}
