//! Draws the options of a seed. The other modules draw those of one topic each.

use super::Options;
use crate::rng::{RngStream, SimRng};

impl Options {
    /// Draws the options of a seed.
    pub fn draw(seed: u64) -> Self {
        let rng = &mut SimRng::new(seed, RngStream::Options);
        let mut options = Self {
            members: [3, 3, 3, 3, 5, 5, 1, 7][rng.index(8)],
            spares: [0, 1, 1, 2][rng.index(4)],
            safety_ms: 60_000,
            liveness_ms: 40_000,
            heartbeat_ms: [100, 100, 50, 50][rng.index(4)],
            snapshot_count: [50, 100, 500, 10_000][rng.index(4)],
            catch_up_entries: [1, 10, 100, 1000][rng.index(4)],
            segment_bytes: [16_384, 65_536, 262_144][rng.index(3)],
            batch_us: [0, 50, 500, 5000][rng.index(4)],
            timer_late_us: [0, 100, 2000][rng.index(3)],
            registers: rng.between(2, 4),
            inserters: rng.between(2, 3),
            counters: [0, 2, 3][rng.index(3)],
            ttl_writers: rng.below(2),
            watchers: rng.below(3),
            keys: rng.between(1, 4),
            think_mean_ms: [50, 100, 200][rng.index(3)],
            client_timeout_ms: [1000, 2000, 5000][rng.index(3)],
            delay_min_us: [50, 200, 1000][rng.index(3)],
            delay_mean_us: [100, 1000, 5000][rng.index(3)],
            in_order: rng.below(2),
            disk_op_us: rng.between(5, 50),
            disk_sync_us: [100, 1000, 8000][rng.index(3)],
            ..Self::default()
        };
        options.election_ms = options.heartbeat_ms * 10;
        options.draw_network_faults(rng);
        options.draw_host_faults(rng);
        options.draw_data_faults(rng);
        options.draw_tls_faults(rng);
        options.draw_second_faults(rng);
        options.draw_wrong_directories(rng);
        options.draw_fd_faults(rng);
        options.draw_corner_cases(rng);
        options.sync_error_kills = u64::from(rng.below(4) > 0);
        options.compute_ms = [0, 0, 100, 2000][rng.index(4)];
        // The writes are so small that by default the backlog of a follower fits into one message.
        options.append_bytes = [0, 0, 0, 0, 600, 600, 4096, 1 << 20][rng.index(8)];
        options.draw_v3(rng);
        options.draw_checkpoints(rng);
        options.v3_lockers = if options.v3_leases > 1 { 3 } else { 0 };
        options.draw_wide(seed);
        options.draw_members(seed);
        options.draw_triggers(seed);
        options.file_losses = [0, 0, 0, 6][SimRng::new(seed, RngStream::FileLossOptions).index(4)];
        options.draw_corruption_checks(seed);
        options.draw_backups(seed);
        options.draw_features(seed);
        options.draw_thresholds(seed);
        options.draw_careless(seed);
        options.draw_outages(seed);
        options.draw_auto_join(seed);
        options.draw_hosts(seed);
        options.draw_damage(seed);
        options.draw_unreadable_values(seed);
        options.prepare_rollback();
        options.draw_neighbours(seed);
        // Pods often wait to form or to join, and would keep a patient client from the others.
        if options.auto_joins() {
            options.client_timeout_ms = options.client_timeout_ms.min(1000);
        }
        options.draw_sites(seed);
        options.draw_service(seed, 2);
        options.draw_limits(seed);
        // Such a cluster is unavailable most of the time, so its clients hurry when it is not.
        if options.slow_ppm >= 5000 || options.down_ms >= 5000 || options.auto_joins() {
            options.think_mean_ms = options.think_mean_ms.min(50) / 2;
        }
        options.shorten_delays();
        options.normalized()
    }

    pub(super) fn draw_network_faults(&mut self, rng: &mut SimRng) {
        let mut draw_rate = |choices| zero_or_one_of(choices, rng);
        self.slow_ppm = draw_rate([100, 1000, 5000, 20_000]);
        self.loss_ppm = draw_rate([1000, 10_000, 50_000, 100_000]);
        self.duplicate_ppm = draw_rate([1000, 10_000, 50_000, 200_000]);
        self.client_loss_ppm = draw_rate([1000, 10_000, 50_000, 100_000]);
        self.http_fail_ppm = draw_rate([10_000, 50_000, 100_000, 300_000]);
        self.partition_mean_ms = draw_rate([5000, 10_000, 20_000, 30_000]);
        self.one_way_mean_ms = draw_rate([5000, 10_000, 20_000, 30_000]);
        self.isolate_mean_ms = draw_rate([5000, 10_000, 20_000, 30_000]);
        self.cut_length_ms = rng.between(500, 8000);
    }

    pub(super) fn draw_host_faults(&mut self, rng: &mut SimRng) {
        let mut draw_rate = |choices| zero_or_one_of(choices, rng);
        self.power_mean_ms = draw_rate([4000, 8000, 15_000, 30_000]);
        self.kill_mean_ms = draw_rate([4000, 8000, 15_000, 30_000]);
        self.all_mean_ms = draw_rate([20_000, 30_000, 60_000, 60_000]);
        self.stop_mean_ms = draw_rate([8000, 15_000, 20_000, 30_000]);
        self.pause_mean_ms = draw_rate([5000, 10_000, 20_000, 30_000]);
        self.drift_ppm = draw_rate([20, 200, 1000, 20_000]);
        self.skew_ms = draw_rate([10, 500, 5000, 3_600_000]);
        self.jump_mean_ms = draw_rate([5000, 10_000, 20_000, 30_000]);
        self.stall_ppm = draw_rate([100, 1000, 3000, 10_000]);
        self.sync_error_ppm = draw_rate([50, 200, 1000, 3000]);
        self.full_mean_ms = draw_rate([10_000, 20_000, 30_000, 30_000]);
        self.change_mean_ms = draw_rate([5000, 10_000, 20_000, 30_000]);
        self.down_ms = [20, 200, 1000, 5000][rng.index(4)];
        self.pause_length_ms = rng.between(100, 4000);
        self.stall_ms = rng.between(20, 2000);
        self.full_length_ms = rng.between(500, 8000);
    }

    fn draw_data_faults(&mut self, rng: &mut SimRng) {
        let mut draw_rate = |choices| zero_or_one_of(choices, rng);
        self.rot_mean_ms = draw_rate([10_000, 20_000, 30_000, 60_000]);
        self.misread_mean_ms = draw_rate([2000, 5000, 10_000, 20_000]);
        self.wipe_mean_ms = draw_rate([10_000, 20_000, 30_000, 60_000]);
        self.wrong_list_mean_ms = draw_rate([5000, 10_000, 20_000, 30_000]);
        self.dns_mean_ms = draw_rate([2000, 5000, 10_000, 20_000]);
        self.wrong_list_length_ms = rng.between(500, 8000);
        self.addresses = rng.below(2);
        self.dns_length_ms = rng.between(500, 8000);
        self.srv = u64::from(rng.below(3) == 0);
        self.wipe_most = u64::from(rng.below(16) == 0);
    }

    fn draw_tls_faults(&mut self, rng: &mut SimRng) {
        self.tls = rng.below(2);
        self.certificate_mean_ms = zero_or_one_of([2000, 5000, 10_000, 20_000], rng);
        self.certificate_length_ms = rng.between(500, 4000);
    }

    /// Draws the faults that give a process a wrong directory, or a directory a wrong process.
    fn draw_wrong_directories(&mut self, rng: &mut SimRng) {
        let mut draw_rate = |choices| zero_or_one_of(choices, rng);
        self.swap_mean_ms = draw_rate([5000, 10_000, 20_000, 30_000]);
        self.twin_mean_ms = draw_rate([5000, 10_000, 20_000, 30_000]);
        // Many themes exclude impostors, so the runs with swaps get them too.
        if self.twin_mean_ms == 0 {
            self.twin_mean_ms = self.swap_mean_ms;
        }
        self.old_copy_mean_ms = draw_rate([4000, 8000, 15_000, 30_000]);
    }

    fn draw_fd_faults(&mut self, rng: &mut SimRng) {
        self.no_files_mean_ms = zero_or_one_of([5000, 10_000, 20_000, 30_000], rng);
        self.no_files_length_ms = rng.between(500, 8000);
    }

    /// Draws how the cluster starts and grows, and whether followers run out of log space. A
    /// separate random stream keeps all other options of a seed unchanged.
    fn draw_members(&mut self, seed: u64) {
        let mut rng = SimRng::new(seed, RngStream::Members);
        let mut one_in = |runs| rng.below(runs) == 0;
        let grows = self.change_mean_ms > 0 && self.spares > 0;
        self.manual_learners = u64::from(one_in(3) && grows);
        self.imported = u64::from(one_in(6) && grows);
        self.first_death_ms = if one_in(12) && self.members > 2 { 3000 } else { 0 };
        // The log fills while the disk is full. It then has space for a client's short entry, but
        // not for the leader's long one.
        if one_in(6) && self.full_mean_ms > 0 && self.value_bytes == 0 {
            self.value_bytes = 6000;
            self.segment_bytes = 16_384;
            self.full_mean_ms = 10_000;
            self.full_length_ms = 8000;
            self.think_mean_ms = 50;
            self.client_timeout_ms = 1000;
        }
    }

    /// Turns on corruption checks in a third of the runs.
    fn draw_corruption_checks(&mut self, seed: u64) {
        let mut rng = SimRng::new(seed, RngStream::Corruption);
        if rng.below(4) == 0 || rng.below(9) == 0 {
            // With longer intervals, most divergences would end without a verdict.
            self.corrupt_check_ms = [200, 500, 800, 1200][rng.index(4)];
            self.divergence = rng.between(1, 4);
            self.leader_diverges = rng.below(2);
        }
    }
}

/// Disables a fault in half of the runs, and picks one of its rates in the others.
pub(super) fn zero_or_one_of(choices: [u64; 4], rng: &mut SimRng) -> u64 {
    if rng.coin() { choices[rng.index(4)] } else { 0 }
}
