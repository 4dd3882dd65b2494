//! Swarm testing (random runs) of the production driver. No run may have a violation, and each is
//! repeated and must have the same digest. `SIM_<OPTION>=…` changes an option.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

use sim::report::Report;
use sim::report::paths::{MIN_PERCENT, WORLD_PATHS};
use sim::report::stats::{GUIDE_PREFIX, MIGRATION_COUNTERS, Stats, are_stats_requested};
use sim::report::triggers::assert_triggers_fire;
use sim::runner::FailedRun;
use sim::scenario::Scenario;
use sim::worlds::WorldKind;

const RUNS: u64 = 145;

/// Counters that these runs need not reach: inherently rare events, and those of `lockstep` only.
const RARE_COUNTERS: &[&str] = &[
    // Few of these short runs fill their quota.
    "over_quota",
    "default_quotas_full",
    "quotas_extended",
    "memory_full",
    "deletions_reserved",
    "rebuilds_too_large",
    "torn_tails",
    "unopposed_forces",
    "forces_refused",
    "lost_files_refused",
    "losses_overridden",
    "cleared",
    "streamed_v3",
    "duplicated",
    "late_news",
    "leaders_removed",
    "removed_apart",
    "grown_to_two",
    "shrunk_to_one",
    "unknown_dropped",
    "snapshots_given_up",
    "loop_restarts",
    "restarts_for_peers",
    "damaged_reads",
    "task_retries",
    "transfers_interrupted",
    "first_deaths",
    "imports",
    "divergences",
    "taken_out",
    "back_in_service",
    "disputes",
    "operations",
    "majorities_rebuilt",
    "clones",
    "stale_lists",
    "client_joins",
    "foreign_founders",
    "restored_clusters",
    "raises",
    "secret_loans",
    "late_mounts",
    "promotions",
    "forks",
    "late_removals",
    "founders_interrupted",
    "broken_promises",
    "misled_starts",
    "outdated_rosters",
    "restarts_for_damage",
    "divergences_copied",
    "pipelines",
    "promotions_refused",
];

/// A percentage of the runs.
const fn percent(share: u64) -> u64 {
    RUNS * share / 100
}

fn scenario(seed: u64) -> Scenario {
    WorldKind::Shell.scenario_from_environment(seed).expect("SIM_… variables are numbers")
}

/// Runs each seed below `runs` twice, on all cores.
fn run_all(runs: u64) -> Vec<Report> {
    let next = AtomicU64::new(0);
    let reports = Mutex::new(Vec::new());
    let cores = thread::available_parallelism().map_or(1, usize::from);
    thread::scope(|scope| {
        for _ in 0..cores {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= runs {
                        return;
                    }
                    let scenario = scenario(seed);
                    let report = WorldKind::Shell.run(&scenario, false);
                    assert!(report.violation.is_none(), "{}", FailedRun(WorldKind::Shell, report));
                    assert_eq!(
                        report,
                        WorldKind::Shell.run(&scenario, false),
                        "seed {seed} differs"
                    );
                    reports.lock().expect("not poisoned").push(report);
                }
            });
        }
    });
    reports.into_inner().expect("not poisoned")
}

#[test]
#[ignore = "slow"]
fn swarm_passes_is_deterministic_and_covers_counters() {
    let reports = run_all(RUNS);
    assert_triggers_fire(reports.iter().map(|report| &report.stats.triggers));
    let runs_with = |test: &dyn Fn(&Stats) -> bool| {
        reports.iter().filter(|report| test(&report.stats)).count() as u64
    };
    // The first election does not count as a change of the leader.
    let changed = runs_with(&|s| s.leaders > 1);
    assert!(changed >= percent(30), "the leader changed in {changed} runs only");
    // A cluster forms only with all its members. In some runs, one is down until the faults end.
    let written = runs_with(&|s| s.acknowledged >= 5);
    assert!(written >= percent(85), "5 writes were acknowledged in {written} runs only");
    let excused: Vec<_> = reports.iter().filter_map(|report| report.excused.as_ref()).collect();
    assert!(excused.len() as u64 <= percent(2), "too many runs have no verdict: {excused:#?}");
    let mut too_rare = Vec::new();
    for (at, (name, _)) in Stats::default().values().enumerate() {
        let seen = runs_with(&|s| s.values().nth(at).is_some_and(|v| v.1 > 0));
        if are_stats_requested() {
            println!("{name} in {seen} runs");
        }
        let is_rare = RARE_COUNTERS.contains(&name) || MIGRATION_COUNTERS.contains(&name);
        let min = if is_rare || name.starts_with(GUIDE_PREFIX) { 0 } else { percent(2) };
        too_rare.extend((seen < min).then_some((name, seen)));
    }
    assert!(too_rare.is_empty(), "these happened in too few runs: {too_rare:?}");
    let untaken: Vec<_> = WORLD_PATHS
        .iter()
        .map(|path| (path, runs_with(&|s| s.paths.get(*path) > 0)))
        .filter(|(_, seen)| *seen < percent(MIN_PERCENT))
        .collect();
    assert!(untaken.is_empty(), "too few runs took the paths of these thresholds: {untaken:?}");
}
