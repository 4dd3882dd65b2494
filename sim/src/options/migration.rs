//! The options of the `migration` world.

use super::Options;
use super::draw::zero_or_one_of;
use crate::rng::{RngStream, SimRng};

impl Options {
    /// Draws the options of a seed for the `migration` world.
    pub fn draw_migration(seed: u64) -> Self {
        let rng = &mut SimRng::new(seed, RngStream::Migration);
        let moved_in = [1, 2, 3, 3, 3][rng.index(5)];
        let mut options = Self {
            members: 3,
            spares: 1,
            safety_ms: 30_000,
            liveness_ms: 40_000,
            heartbeat_ms: 100,
            election_ms: 1000,
            snapshot_count: [30, 100, 100, 10_000][rng.index(4)],
            catch_up_entries: [1, 10, 50][rng.index(3)],
            segment_bytes: 65_536,
            small_snapshot: [0, 1, 2048][rng.index(3)],
            log_bytes: [0, 0, 4096, 16_384][rng.index(4)],
            batch_us: [0, 50, 500, 5000][rng.index(4)],
            think_mean_ms: [50, 100, 200][rng.index(3)],
            client_timeout_ms: [1000, 2000][rng.index(2)],
            delay_min_us: [50, 200, 1000][rng.index(3)],
            delay_mean_us: [100, 1000, 5000][rng.index(3)],
            in_order: rng.below(2),
            disk_op_us: rng.between(5, 50),
            disk_sync_us: [100, 1000, 8000][rng.index(3)],
            compute_ms: [0, 0, 100, 1000][rng.index(4)],
            v3_registers: rng.between(1, 2),
            v3_counters: rng.between(1, 2),
            v3_leases: rng.between(1, 2),
            v3_checkpoint_s: [0, 1, 2][rng.index(3)],
            corrupt_check_ms: [0, 1000][rng.index(2)],
            etcd_minor: rng.between(5, 6),
            moved_in,
            moved_back: rng.between(0, moved_in),
            finishes: rng.below(2),
            takeovers: [0, 1, 1, 2][rng.index(4)],
            auth: [0, 1, 1, 2][rng.index(4)],
            alarms: rng.below(2),
            ..Self::default()
        };
        options.draw_network_faults(rng);
        options.draw_host_faults(rng);
        options.draw_hosts(seed);
        options.draw_thresholds(seed);
        options.draw_service(seed, 2);
        let variants = &mut SimRng::new(seed, RngStream::MigrationVariants);
        Self {
            etcd_minor: if variants.below(3) == 0 { 7 } else { options.etcd_minor },
            careless_takeovers: variants.below(2),
            // Only the operator changes the members.
            change_mean_ms: 0,
            cut_length_ms: options.cut_length_ms / 2,
            // Disk faults are more frequent than in `lockstep`, because they miss the hosts of etcd.
            rot_mean_ms: match zero_or_one_of([1000, 2000, 4000, 8000], rng) {
                // Peers repair most damage, so few starts would have to refuse it.
                0 if variants.below(3) > 0 => 1000,
                mean_ms => mean_ms,
            },
            misread_mean_ms: zero_or_one_of([1000, 2000, 5000, 10_000], rng),
            segment_rot: u64::from(rng.below(4) == 0),
            sync_error_ppm: [0, 300, 1000, 5000][rng.index(4)],
            dir_sync_error_ppm: zero_or_one_of([1000, 3000, 10_000, 30_000], rng),
            sync_error_kills: u64::from(rng.below(4) > 0),
            no_files_mean_ms: [0, 2000, 4000, 8000][rng.index(4)],
            no_files_length_ms: rng.between(500, 4000),
            no_files_anywhere: rng.below(2),
            triggers: [0, 0, 8, 16][rng.index(4)],
            trigger_length_ms: [20, 100, 500][rng.index(3)],
            aimed_triggers: u64::from(rng.below(4) > 0),
            ..options
        }
    }
}
