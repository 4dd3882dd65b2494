//! The options of faults that wait for an event.

use super::Options;
use crate::rng::{RngStream, SimRng};

impl Options {
    /// Gives half of the runs triggered faults. They are short, so that the cluster still works.
    pub(super) fn draw_triggers(&mut self, seed: u64) {
        let mut rng = SimRng::new(seed, RngStream::Triggers);
        self.triggers = [0, 0, 0, 8, 16, 24][rng.index(6)];
        self.trigger_length_ms = [20, 100, 500][rng.index(3)];
        self.aimed_triggers = u64::from(rng.below(3) > 0);
        // The aimed faults add voters beside a stalled leader, which must not resign before that.
        let adds_voters = self.aimed_triggers > 0 && self.change_mean_ms == 0 && self.members > 2;
        if adds_voters && self.election_ms == self.heartbeat_ms * 10 {
            (self.unchecked_changes, self.election_ms, self.spares) = (1, 2500, 2);
            self.make_time_for_writes();
        }
    }

    /// Draws the faults that hit a recovery. Few runs reach a given step of a repair, so those get more.
    pub(super) fn draw_second_faults(&mut self, rng: &mut SimRng) {
        self.repair_triggers = rng.below(9);
        self.snapshot_triggers = rng.below(4);
        self.election_triggers = rng.below(4);
        self.second_fault_ms = rng.pick(&[20, 100, 500]);
    }

    /// Makes the faults rarer that cause an election, because each election takes longer.
    fn make_time_for_writes(&mut self) {
        for mean_ms in [
            &mut self.partition_mean_ms,
            &mut self.one_way_mean_ms,
            &mut self.isolate_mean_ms,
            &mut self.power_mean_ms,
            &mut self.kill_mean_ms,
            &mut self.all_mean_ms,
            &mut self.stop_mean_ms,
            &mut self.pause_mean_ms,
        ] {
            *mean_ms *= 4;
        }
        self.think_mean_ms = self.think_mean_ms.min(50);
        self.client_timeout_ms = self.client_timeout_ms.min(1000);
    }
}
