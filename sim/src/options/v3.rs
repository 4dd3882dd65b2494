//! The options for v3 clients. Half of the runs have such clients.

use super::Options;
use crate::rng::SimRng;

impl Options {
    pub(super) fn draw_v3(&mut self, rng: &mut SimRng) {
        self.v3_registers = rng.between(2, 3);
        self.v3_counters = [0, 2][rng.index(2)];
        self.v3_leases = rng.between(1, 3);
        self.v3_historians = rng.below(2);
        self.v3_watchers = rng.between(1, 3);
        self.v3_checkpoint_s = [0, 0, 1, 2][rng.index(4)];
        if rng.coin() {
            *self = std::mem::take(self).without_v3();
        }
    }

    /// Removes the v3 clients. If they were the only writers, v2 clients replace them.
    #[must_use]
    pub const fn without_v3(mut self) -> Self {
        if !self.writes_v2() {
            self.registers = self.v3_registers;
        }
        self.remove_v3_features();
        self.v3_registers = 0;
        self.v3_counters = 0;
        self.v3_leases = 0;
        self.v3_historians = 0;
        self.v3_watchers = 0;
        self.remove_wide_v3();
        self.v3_checkpoint_s = 0;
        self.v3_lockers = 0;
        self
    }

    /// Whether the run has v2 clients that write.
    pub(crate) const fn writes_v2(&self) -> bool {
        self.registers + self.inserters + self.counters + self.ttl_writers > 0
    }

    /// Whether the run has v3 clients that write.
    pub(crate) const fn writes_v3(&self) -> bool {
        self.v3_registers + self.v3_counters + self.v3_leases + self.v3_lockers + self.v3_tenants
            > 0
    }
}
