//! The limits of a member that differ from those of its peers, and from its own before a restart.

use quorate_core::Config;
use quorate_core::base::time::Duration;
use quorate_core::config::Retention;
use quorate_core::state::v2::auth::password::COST_MIN;

use crate::options::Options;
use crate::rng::{RngStream, SimRng};

/// Sets the v3 flags of the run, and draws the limits of one process from its entropy.
pub(super) fn with_limits(mut config: Config, options: &Options) -> Config {
    let seed = config.entropy.first_chunk().copied().map_or(0, u64::from_le_bytes);
    let rng = &mut SimRng::new(seed, RngStream::Limits);
    config.v3.history = retention(options);
    if options.v3_tenants > 0 {
        // Otherwise v3 auth closes the v2 API of a cluster that has no v2 keys yet.
        config.first_start = config.first_start.flag("enable-v2", "true");
        config.v3.password_cost = COST_MIN;
        config.v3.request_bytes = [600, 1 << 20, 1 << 20][rng.index(3)];
        config.v3.txn_operations = [2, 3, 128, 128][rng.index(4)];
    }
    if options.v3_session_s > 0 {
        config.v3.session_ttl = Duration::from_secs(options.v3_session_s);
    }
    if options.quota_bytes > 0 {
        config.storage.quota = Some(options.quota_bytes * [2, 2, 3, 4][rng.index(4)] / 2);
    }
    if options.mixed_limits > 0 {
        lower_limits(&mut config, rng);
    }
    config
}

/// Lowers each internal limit in a third of the processes.
fn lower_limits(config: &mut Config, rng: &mut SimRng) {
    fn lower<T: Ord + Copy>(limit: &mut T, to: T, rng: &mut SimRng) {
        if rng.below(3) == 0 {
            *limit = to.min(*limit);
        }
    }
    lower(&mut config.snapshot_count, 150, rng);
    lower(&mut config.snapshot_catch_up_entries, 5, rng);
    let bounds = &mut config.bounds;
    lower(&mut bounds.apply_bytes, 100, rng);
    lower(&mut bounds.log_bytes, 60_000, rng);
    lower(&mut bounds.small_snapshot, 1000, rng);
    lower(&mut bounds.catch_up_bytes, 5000, rng);
    lower(&mut bounds.lease_checkpoint, Duration::from_secs(2), rng);
    lower(&mut bounds.raft.append_bytes, 600, rng);
    lower(&mut bounds.raft.inflight, 8, rng);
}

const fn retention(options: &Options) -> Retention {
    match (options.compaction_ms, options.compaction_revisions) {
        (0, 0) => Retention::All,
        (0, revisions) => Retention::Revisions(revisions.cast_signed()),
        (millis, _) => Retention::Time(Duration::from_millis(millis)),
    }
}
