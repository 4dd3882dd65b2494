//! The clients of the v3 API. Half of the runs have some.

use super::Options;
use crate::rng::SimRng;

impl Options {
    /// Draws the clients of the v3 API.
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

    /// The same without clients of the v3 API. If only those wrote, clients of the v2 API take over.
    #[must_use]
    pub const fn without_v3(mut self) -> Self {
        if !self.writes_v2() {
            self.registers = self.v3_registers;
        }
        (self.v3_registers, self.v3_counters, self.v3_leases) = (0, 0, 0);
        (self.v3_historians, self.v3_watchers, self.v3_checkpoint_s) = (0, 0, 0);
        self.v3_lockers = 0;
        self
    }

    /// Whether the run has clients of the v2 API that write.
    pub(crate) const fn writes_v2(&self) -> bool {
        self.registers + self.inserters + self.counters + self.ttl_writers > 0
    }

    /// Whether the run has clients of the v3 API that write.
    pub(crate) const fn writes_v3(&self) -> bool {
        self.v3_registers + self.v3_counters + self.v3_leases + self.v3_lockers > 0
    }
}
