//! The limits of a member that differ from those of its peers, and from its own before a restart.

use quorate_core::Config;
use quorate_core::base::thresholds::Threshold;
use quorate_core::config::Settings;
use quorate_core::state::v2::auth::password::COST_MIN;

use super::host::HostSize;
use crate::environment::thresholds::with_thresholds;
use crate::options::Options;
use crate::rng::SimRng;

/// Limits that the clients of a run come close to. A leaked place would soon starve them.
const LOW_FLAGS: [(&str, &[u64]); 4] = [
    ("max-snapshots", &[2]),
    ("max-watchers", &[24, 48]),
    ("max-concurrent-streams", &[16, 32]),
    ("max-client-connections", &[64, 128]),
];

/// Sets the flags for the limits of one process. It may get a smaller `host` instead of a quota.
pub(super) fn with_limit_flags(
    mut settings: Settings,
    host: &mut HostSize,
    options: &Options,
    rng: &mut SimRng,
) -> Settings {
    let mut numbers = Vec::new();
    for (flag, value, lower) in [
        ("snapshot-count", options.snapshot_count, 150),
        ("snapshot-catchup-entries", options.catch_up_entries, 5),
    ] {
        let is_lowered = options.mixed_limits > 0 && rng.below(3) == 0;
        numbers.push((flag, if is_lowered { value.min(lower) } else { value }));
    }
    if options.v3_tenants > 0 {
        // Otherwise v3 auth closes the v2 API of a cluster that has no v2 keys yet.
        settings = settings.flag("enable-v2", "true");
        numbers.push(("bcrypt-cost", COST_MIN.into()));
        numbers.push(("max-request-bytes", [600, 1 << 20, 1 << 20][rng.index(3)]));
        numbers.push(("max-txn-ops", [2, 3, 128, 128][rng.index(4)]));
    }
    if options.low_flags > 0 {
        for (flag, values) in LOW_FLAGS {
            // Each client of a burst may have its own connection.
            let extra = if flag == "max-client-connections" { options.burst_size } else { 0 };
            let value = rng.pick(values) + extra;
            numbers.extend(rng.coin().then_some((flag, value)));
        }
    }
    if options.v3_session_s > 0 {
        numbers.push(("auth-token-ttl", options.v3_session_s));
    }
    if options.quota_bytes > 0 {
        numbers.extend(draw_size_limit(host, options, rng).map(|it| ("quota-backend-bytes", it)));
    }
    if options.v3_progress_ms > 0 {
        let interval = format!("{}ms", options.v3_progress_ms);
        settings = settings.flag("watch-progress-notify-interval", interval);
    }
    let settings = with_retention(settings, options);
    numbers.into_iter().fold(settings, |all, (flag, number)| all.flag(flag, number.to_string()))
}

/// Draws the size at which the store of a process is full, and what causes that: the flag, whose
/// value it then returns, or the host. A container can get another memory or volume at each start.
fn draw_size_limit(host: &mut HostSize, options: &Options, rng: &mut SimRng) -> Option<u64> {
    let bytes = options.quota_bytes * [2, 2, 3, 4][rng.index(4)] / 2;
    match if options.small_hosts > 0 { rng.below(6) } else { 0 } {
        0 | 1 => return Some(bytes),
        // The default quota is a quarter of the disk or of the memory. This disk is smaller, so that a
        // process often starts with a store above its quota.
        2 => host.disk = Some(2 * bytes),
        3 => *host = HostSize { memory: Some(4 * bytes), disk: None },
        // The store may take 40 % of the memory, although the disk has room for much more.
        _ => *host = HostSize { memory: Some(bytes * 5 / 2), disk: Some(1 << 30) },
    }
    None
}

/// Draws the internal limits of one process.
pub(super) fn with_limits(mut config: Config, options: &Options, rng: &mut SimRng) -> Config {
    if options.mixed_limits > 0 {
        lower_limits(&mut config, rng);
    }
    with_thresholds(config, options)
}

/// Lowers each internal limit in a third of the processes.
fn lower_limits(config: &mut Config, rng: &mut SimRng) {
    let mut lower = |limit: usize, to: usize| if rng.below(3) == 0 { to.min(limit) } else { limit };
    for (threshold, to) in [
        (Threshold::ApplyBytes, 100),
        (Threshold::LogBytes, 60_000),
        (Threshold::SmallSnapshotBytes, 1000),
        (Threshold::CatchUpBytes, 5000),
        (Threshold::LeaseCheckpointSeconds, 2),
    ] {
        config.thresholds.set(threshold, lower(config.thresholds.get(threshold), to));
    }
    let raft = &mut config.raft_limits;
    raft.append_bytes = lower(raft.append_bytes, 600);
    raft.inflight = lower(raft.inflight, 8);
}

fn with_retention(settings: Settings, options: &Options) -> Settings {
    let (mode, retention) = match (options.compaction_ms, options.compaction_revisions) {
        (0, 0) => return settings,
        (0, revisions) => ("revision", revisions.to_string()),
        (millis, _) => ("periodic", format!("{millis}ms")),
    };
    settings.flag("auto-compaction-mode", mode).flag("auto-compaction-retention", retention)
}
