//! The options for users, quotas, automatic compaction, elections, and members that differ.

use super::Options;
use crate::rng::{RngStream, SimRng};

impl Options {
    /// Draws these options from their own stream. The other v3 clients must be drawn before.
    pub(super) fn draw_features(&mut self, seed: u64) {
        let rng = &mut SimRng::new(seed, RngStream::Features);
        self.mixed_limits = u64::from(rng.below(5) == 0);
        // Candidates join the runs that have few other v3 clients.
        let has_room = self.v3_leases == 1 || self.v3_leases == 2 && self.v3_counters == 0;
        if has_room && self.log_bytes + self.v3_wide == 0 {
            self.v3_candidates = 3;
        }
        // An import may begin a migration, which has other rules. Large values are for v2 clients.
        if !self.writes_v3() && self.imported == 0 {
            if self.value_bytes + self.v2_wide == 0 && rng.below(4) > 0 {
                self.draw_tenants(rng);
            } else if rng.coin() {
                self.old_release_ms = rng.between(10_000, 50_000);
            }
        }
        match rng.below(6) {
            _ if !self.writes_v3() => {}
            0 => self.compaction_ms = [500, 2000, 5000][rng.index(3)],
            1 => self.compaction_revisions = [1, 10, 50][rng.index(3)],
            _ => {}
        }
        self.operations = if rng.below(3) == 0 || self.manual_learners > 0 { 80 } else { 0 };
        self.lasting_faults = u64::from(rng.below(3) > 0);
        self.careless_changes = rng.below(2);
        self.root_password = self.v3_users * u64::from(rng.below(3) == 0);
    }

    /// Replaces some v2 clients with tenants, who have users, a quota, or both.
    fn draw_tenants(&mut self, rng: &mut SimRng) {
        self.v3_tenants = 4;
        self.registers = 1;
        self.counters = 0;
        let kind = rng.below(4);
        self.v3_users = u64::from(kind > 0);
        self.v3_session_s = [0, 2, 5][rng.index(3)];
        if kind < 2 {
            self.quota_bytes = [16_000, 24_000][rng.index(2)] + 8000 * self.v3_users;
            // A full store refuses most requests, so the clients send more.
            self.think_mean_ms = 20;
            self.client_timeout_ms = 1000;
            // No client would free the space that v2 keys take.
            self.registers = 0;
            self.inserters = 0;
            self.ttl_writers = 0;
        }
    }

    /// Turns off the features whose oracles do not fit the other options.
    pub(super) fn normalize_features(&mut self) {
        let writers = self.v3_registers + self.v3_counters + self.v3_leases + self.v3_lockers;
        let others = self.v3_candidates + self.v3_historians + self.v3_wide;
        if writers + others + self.imported > 0 {
            self.v3_tenants = 0;
        }
        if self.v3_tenants == 0 {
            (self.v3_users, self.v3_session_s, self.quota_bytes) = (0, 0, 0);
        }
        self.root_password = self.root_password.min(self.v3_users);
        let allows_old_release = !self.writes_v3() && others + self.imported == 0;
        self.old_release_ms =
            self.old_release_ms.min(self.safety_ms) * u64::from(allows_old_release);
    }

    /// Turns off the features that only v3 clients use.
    pub(super) const fn remove_v3_features(&mut self) {
        if self.v3_tenants > 0 {
            self.registers = self.v3_tenants;
        }
        self.v3_tenants = 0;
        self.v3_users = 0;
        self.root_password = 0;
        self.v3_session_s = 0;
        self.v3_candidates = 0;
        self.quota_bytes = 0;
        self.compaction_ms = 0;
        self.compaction_revisions = 0;
    }
}
