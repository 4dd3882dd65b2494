//! The options of the runs that have planned operations instead of faults.

use super::Options;
use crate::rng::{RngStream, SimRng};

impl Options {
    /// Gives a tenth of the runs of `world` planned operations. They keep only the options that are
    /// named here, so that a new kind of fault stays out of them.
    #[must_use]
    pub fn with_routines(self, seed: u64) -> Self {
        let rng = &mut SimRng::new(seed, RngStream::RoutineOptions);
        if rng.below(10) > 0 {
            return self;
        }
        Self {
            routines: 4,
            members: [3, 3, 3, 5][rng.index(4)],
            spares: 1,
            // The operator ends this phase earlier.
            safety_ms: 300_000,
            liveness_ms: 40_000,
            heartbeat_ms: 100,
            election_ms: 1000,
            snapshot_count: self.snapshot_count,
            catch_up_entries: 100,
            segment_bytes: self.segment_bytes,
            timer_late_us: self.timer_late_us,
            delay_min_us: self.delay_min_us,
            delay_mean_us: self.delay_mean_us.min(5000),
            disk_op_us: self.disk_op_us,
            disk_sync_us: self.disk_sync_us,
            down_ms: self.down_ms.min(500),
            tls: self.tls,
            learner_serves: self.learner_serves,
            // No client takes locks, because it may wait for one without a limit.
            registers: 2,
            inserters: 1,
            watchers: 1,
            v3_registers: 2,
            v3_counters: 2,
            v3_leases: 2,
            v3_watchers: 1,
            v3_json_percent: 20,
            v3_window_bytes: self.v3_window_bytes,
            keys: self.keys,
            think_mean_ms: 50,
            client_timeout_ms: 5000,
            ..Self::default()
        }
    }
}
