//! The options for wide clients, which send requests of every shape. In their runs, all responses
//! and states are compared with a model.

use super::Options;
use crate::rng::{RngStream, SimRng};

/// Stable keys that are cheap in any run.
const FEW_KEYS: u64 = 40;

impl Options {
    /// Gives wide clients to a quarter of the runs with v2 clients, and to half of those with v3
    /// clients. They replace other clients, so that the runs cost about the same.
    pub(super) fn draw_wide(&mut self, seed: u64) {
        let rng = &mut SimRng::new(seed, RngStream::Wide);
        if rng.below(4) == 0 && self.writes_v2() {
            self.v2_wide = 2;
            self.registers = self.registers.min(2);
            self.watchers = self.watchers.max(1);
        }
        if rng.coin() && self.writes_v3() {
            self.draw_wide_v3(rng);
        }
        if self.v2_wide + self.v3_wide > 0 {
            self.burst_size = [0, 0, 20, 70][rng.index(4)];
        }
    }

    fn draw_wide_v3(&mut self, rng: &mut SimRng) {
        self.v3_streams = 1;
        self.v3_watchers = 1;
        self.v3_counters = 0;
        self.v3_compaction_odds = [20, 50, 200, 0][rng.index(4)];
        self.v3_stable_keys = [10, 10, FEW_KEYS, 200][rng.index(4)];
        if self.log_bytes > 0 {
            self.v3_wide = 1;
            self.shrink_wide_keyspace();
            return;
        }
        self.v3_wide = 2;
        self.v3_streams = 2;
        self.v3_registers = self.v3_registers.min(2);
        self.v3_historians = 0;
        match rng.below(8) {
            // With frequent snapshots, a large keyspace would cost too much.
            _ if self.snapshot_count < 50 => {}
            0..3 => self.v3_bulk = 1,
            // More keys than a range response buffers.
            3 => self.v3_stable_keys = 2100,
            _ => {}
        }
    }

    /// Whether the wide clients write large values or many keys.
    pub(crate) const fn has_large_keyspace(&self) -> bool {
        self.v3_bulk > 0 || self.v3_stable_keys > FEW_KEYS
    }

    /// Keeps the keyspace small, for tiny segments.
    const fn shrink_wide_keyspace(&mut self) {
        self.v3_bulk = 0;
        if self.v3_stable_keys > FEW_KEYS {
            self.v3_stable_keys = FEW_KEYS;
        }
    }

    /// Removes the wide v3 clients.
    pub(super) const fn remove_wide_v3(&mut self) {
        self.v3_wide = 0;
        self.v3_streams = 0;
        self.v3_stable_keys = 0;
        self.v3_compaction_odds = 0;
        self.v3_bulk = 0;
    }
}
