//! The options for damage that members must repair, and for `verify` and `salvage`.

use super::Options;
use crate::rng::{RngStream, SimRng};

impl Options {
    /// Draws these options from their own stream. Only runs with a small log have segments, so most
    /// of those get damage.
    pub(super) fn draw_damage(&mut self, seed: u64) {
        let mut rng = SimRng::new(seed, RngStream::DamageOptions);
        let has_segments = self.log_bytes > 0 && self.writes_v3();
        let percent = if has_segments { 85 } else { 30 };
        // A cluster that grows from one member needs its founder.
        if rng.below(100) < percent && self.grows == 0 {
            self.damaged_files = if has_segments { 4 } else { 2 };
            // The checks make the scrubber read all files, and a task read all values.
            if has_segments && self.corrupt_check_ms == 0 && rng.below(3) == 0 {
                self.corrupt_check_ms = 2000;
            }
            if has_segments && rng.below(4) > 0 && !(self.auto_joins() && rng.coin()) {
                self.favor_shared_damage();
                if rng.coin() {
                    self.let_damage_last(&mut rng);
                }
            }
        }
        // Damage to the logs of all members needs no segments, but each member with its data.
        let keeps_members = self.wipe_mean_ms + self.grows == 0 && !self.auto_joins();
        if !has_segments && keeps_members && self.members == 3 && rng.coin() {
            (self.damaged_files, self.careless_changes) = (4, 0);
        }
        let has_damage = self.damaged_files + self.rot_mean_ms + self.file_losses > 0;
        self.verifies = u64::from(has_damage || rng.coin());
    }

    /// Damage to all members needs each of them with its data, so this omits other losses, and
    /// changes of the members. With many keys, current values are old enough to be in segments, where
    /// writes meet their damage.
    fn favor_shared_damage(&mut self) {
        (self.wipe_mean_ms, self.old_copy_mean_ms, self.careless_changes) = (0, 0, 0);
        (self.auto_join, self.change_mean_ms, self.file_losses) = (0, 0, 0);
        self.rot_mean_ms *= self.segment_rot;
        self.keys = 30;
    }

    /// Whether a fault of this run can be detected only with the files `peers` and `origin`.
    pub(crate) const fn needs_advisory_files(&self) -> bool {
        let losses = self.wipe_mean_ms + self.old_copy_mean_ms + self.auto_join + self.outage;
        losses + self.twin_mean_ms + self.swap_mean_ms + self.forced_starts > 0
    }

    /// A restart or a compaction also ends damage, and would hide a repair that is wrong or missing. So
    /// these runs have only the crashes of their episodes, and half of them keep their history.
    fn let_damage_last(&mut self, rng: &mut SimRng) {
        (self.damaged_files, self.safety_ms) = ([2, 6, 6][rng.index(3)], 30_000);
        self.divergence = 0;
        (self.kill_mean_ms, self.power_mean_ms, self.stop_mean_ms, self.all_mean_ms) = (0, 0, 0, 0);
        (self.triggers, self.aimed_triggers, self.rot_mean_ms, self.misread_mean_ms) = (0, 0, 0, 0);
        (self.sync_error_ppm, self.dir_sync_error_ppm) = (0, 0);
        (self.full_mean_ms, self.no_files_mean_ms) = (0, 0);
        if rng.coin() {
            (self.v3_historians, self.v3_compaction_odds) = (0, 0);
            (self.compaction_ms, self.compaction_revisions) = (0, 0);
        }
    }
}
