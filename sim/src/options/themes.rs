//! Themes: sets of options that steer a run into a corner case that independent draws rarely reach.

use super::Options;
use super::draw::zero_or_one_of;
use crate::rng::{RngStream, SimRng};

/// The options that a theme replaces, each with the values to choose from.
type Theme = &'static [(&'static str, &'static [u64])];

const THEMES: &[Theme] = &[
    // Members start from the second newest snapshot, because the newest is corrupt.
    &[
        ("rot_mean_ms", &[5000]),
        ("kill_mean_ms", &[4000]),
        ("snapshot_count", &[20, 50]),
        ("segment_bytes", &[16_384]),
    ],
    // Snapshots happen during elections and membership changes, and slightly lagging followers need
    // them.
    &[
        ("snapshot_count", &[2, 5, 10]),
        ("catch_up_entries", &[1]),
        ("change_mean_ms", &[5000]),
        ("isolate_mean_ms", &[5000]),
    ],
    // Members on older copies of their data crash again before they have recovered.
    &[("members", &[5]), ("old_copy_mean_ms", &[4000]), ("kill_mean_ms", &[4000])],
    // Entries are large, and reach the byte limits.
    &[
        ("value_bytes", &[1000, 8000]),
        ("snapshot_count", &[500, 10_000]),
        ("catch_up_entries", &[100, 1000]),
        ("inflight_bytes", &[4000]),
        ("uncommitted_bytes", &[4000]),
        ("apply_bytes", &[2000]),
        ("log_bytes", &[50_000]),
        ("small_snapshot", &[1]),
        ("catch_up_bytes", &[10_000]),
    ],
    // Queues are short, and senders are not notified of lost snapshots.
    &[
        ("queue", &[4, 16]),
        ("inflight", &[1, 3]),
        ("waiting_requests", &[1, 3]),
        ("held_messages", &[1, 3]),
        ("learner_lag", &[1, 5]),
        ("snapshot_checks", &[1, 3]),
        ("snapshot_news_ms", &[5000]),
        ("snapshot_count", &[20, 50]),
        ("catch_up_entries", &[1]),
        ("loss_ppm", &[50_000, 100_000]),
        ("isolate_mean_ms", &[5000]),
    ],
];

/// Checkpoints with tiny segments, which followers fetch. A checkpoint is due once the log has
/// grown as large as the v2 store, so that store stays small.
const CHECKPOINTS: Theme = &[
    ("value_bytes", &[200, 400]),
    ("keys", &[4, 30]),
    ("log_bytes", &[4000, 16_000]),
    ("small_snapshot", &[1, 100]),
    ("catch_up_entries", &[1]),
    ("catch_up_bytes", &[2000, 10_000]),
    ("compute_ms", &[0, 0, 20]),
    ("registers", &[0]),
    ("inserters", &[0]),
    ("counters", &[0]),
    ("ttl_writers", &[0]),
    ("v3_registers", &[3, 4]),
    ("v3_leases", &[1]),
    ("v3_historians", &[0, 1, 1]),
    ("v3_watchers", &[1]),
    ("isolate_mean_ms", &[5000, 10_000]),
    // The cluster forms at once, and takes many writes.
    ("think_mean_ms", &[50]),
    ("client_timeout_ms", &[1000]),
    ("wrong_list_mean_ms", &[0]),
    ("dns_mean_ms", &[0]),
    ("certificate_mean_ms", &[0]),
    ("swap_mean_ms", &[0]),
    ("twin_mean_ms", &[0]),
    ("http_fail_ppm", &[0, 10_000]),
    ("partition_mean_ms", &[0]),
    ("one_way_mean_ms", &[0, 30_000]),
];

/// The faults added to the [`CHECKPOINTS`] theme, besides those that were drawn anyway.
const CHECKPOINT_FAULTS: &[Theme] = &[
    &[("power_mean_ms", &[3000]), ("kill_mean_ms", &[4000]), ("down_ms", &[1000, 5000])],
    &[("full_mean_ms", &[4000]), ("no_files_mean_ms", &[10_000]), ("kill_mean_ms", &[8000])],
    &[("segment_rot", &[1]), ("rot_mean_ms", &[5000]), ("kill_mean_ms", &[4000])],
    &[("segment_rot", &[1]), ("rot_mean_ms", &[0]), ("misread_mean_ms", &[500])],
    // Transfers take long, and outlive their leaders.
    &[("members", &[5]), ("delay_mean_us", &[20_000]), ("kill_mean_ms", &[4000])],
];

/// Members join all the time.
const JOINS: Theme = &[("spares", &[2]), ("change_mean_ms", &[2000]), ("twin_mean_ms", &[3000])];

/// Writes and corruption checks wait for mapped values that no member can read.
const UNREADABLE_VALUES: Theme = &[
    ("unreadable_values", &[1]),
    ("damaged_files", &[1]),
    ("members", &[3]),
    ("safety_ms", &[30_000]),
    ("corrupt_check_ms", &[2000]),
    ("sync_error_ppm", &[0]),
    ("dir_sync_error_ppm", &[0]),
    // Many current values are old and long enough to be in segments.
    ("value_bytes", &[200]),
    ("keys", &[30]),
    ("log_bytes", &[4000]),
    ("small_snapshot", &[1]),
    ("compute_ms", &[0]),
    ("registers", &[0]),
    ("inserters", &[0]),
    ("counters", &[0]),
    ("ttl_writers", &[0]),
    ("v3_candidates", &[0]),
    ("v2_wide", &[0]),
    ("burst_size", &[0]),
    ("v3_registers", &[4]),
    ("think_mean_ms", &[50]),
    ("client_timeout_ms", &[1000]),
];

impl Options {
    /// Gives [`UNREADABLE_VALUES`] to some of the runs that have no other special subject.
    pub(super) fn draw_unreadable_values(&mut self, seed: u64) {
        let rng = &mut SimRng::new(seed, RngStream::UnreadableValues);
        let data = self.log_bytes + self.v3_tenants + self.divergence;
        let is_free = data + self.imported + self.manual_learners == 0 && !self.auto_joins();
        if rng.below(4) == 0 && is_free && self.members >= 3 {
            self.remove_wide_v3();
            self.apply_theme(UNREADABLE_VALUES, rng);
        }
    }

    /// Gives a quarter of the runs checkpoints with tiny segments, unless they already have small
    /// ones. Those runs have few bootstrap faults, so some of the other runs get more.
    pub(super) fn draw_checkpoints(&mut self, rng: &mut SimRng) {
        if rng.below(4) == 0 && self.log_bytes == 0 {
            self.apply_theme(CHECKPOINTS, rng);
            let faults = rng.index(CHECKPOINT_FAULTS.len());
            self.apply_theme(CHECKPOINT_FAULTS[faults], rng);
            // Crashes cause many transfers, so these runs also misread the files that are sent. A
            // member that misreads exits, so with long downtimes the cluster would take few writes.
            if faults == 0 && self.down_ms == 1000 {
                (self.segment_rot, self.misread_mean_ms) = (1, 500);
            }
        } else if rng.below(7) == 0 {
            self.apply_theme(JOINS, rng);
            // Where members are isolated at all, it happens so often that some peer usually lags.
            self.isolate_mean_ms = self.isolate_mean_ms.min(3000);
        }
    }

    /// Draws options that the other draws tie together or omit. Gives half of the runs a theme.
    pub(super) fn draw_corner_cases(&mut self, rng: &mut SimRng) {
        self.election_ms = self.heartbeat_ms * [5, 10, 10, 20][rng.index(4)];
        self.no_files_anywhere = rng.below(2);
        self.dir_sync_error_ppm = zero_or_one_of([200, 1000, 3000, 10_000], rng);
        self.snapshot_news_ms = [0, 0, 1000, 5000][rng.index(4)];
        if rng.coin() {
            self.apply_theme(THEMES[rng.index(THEMES.len())], rng);
        }
    }

    /// Eases stalls and slow messages that are both frequent and long. They leave no time for writes.
    pub(super) const fn shorten_delays(&mut self) {
        if self.stall_ppm >= 10_000 {
            self.stall_ms /= 4;
        }
        if self.slow_ppm >= 5000 && self.delay_mean_us >= 5000 {
            self.slow_ppm /= 8;
        }
    }

    fn apply_theme(&mut self, theme: Theme, rng: &mut SimRng) {
        for (name, values) in theme {
            let value = values[rng.index(values.len())];
            if let Some(field) = self.field(name) {
                *field = value;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{CHECKPOINT_FAULTS, CHECKPOINTS, JOINS, Options, THEMES, Theme};

    fn has_theme(options: &Options, theme: Theme) -> bool {
        theme.iter().all(|(name, values)| {
            let value = options.values().find(|(option, _)| option == name);
            let value = value.expect("the name of an option").1;
            // The clients of some runs hurry, whatever their theme.
            values.contains(&value) || *name == "think_mean_ms" && values.contains(&(2 * value))
        })
    }

    #[test]
    fn every_theme_names_valid_options_and_is_drawn() {
        let all: Vec<Options> = (0..400).map(Options::draw).collect();
        for theme in THEMES {
            let count = all.iter().filter(|options| has_theme(options, theme)).count();
            assert!(count > 20, "{theme:?} in {count} of 400 runs");
        }
    }

    #[test]
    fn join_and_checkpoint_themes_are_drawn() {
        let all: Vec<Options> = (0..2000).map(Options::draw).collect();
        let with_segments = || all.iter().filter(|options| has_theme(options, CHECKPOINTS));
        for theme in CHECKPOINT_FAULTS {
            let count = with_segments().filter(|options| has_theme(options, theme)).count();
            assert!(count > 40, "{theme:?} in {count} of 2,000 runs");
        }
        assert!(all.iter().filter(|options| has_theme(options, JOINS)).count() > 100);
    }
}
