//! Swarm testing of migrations: random runs in which members of etcd and Quorate replace each
//! other. None may have a violation. `SIM_<OPTION>=…` changes an option.

use sim::report::Report;
use sim::report::branches::Branch;
use sim::report::stats::{MIGRATION_COUNTERS, are_stats_requested};
use sim::report::triggers::assert_triggers_fire;
use sim::runner::run_checked;
use sim::scenario::Scenario;
use sim::worlds::WorldKind;

const WORLD: WorldKind = WorldKind::Migration;

const RUNS: u64 = 225;

/// The counters that this world shares with the others.
const COMMON_COUNTERS: [&str; 23] = [
    "service_requests",
    "kills",
    "power_losses",
    "pauses",
    "stalls",
    "sync_errors",
    "dir_sync_errors",
    "no_space",
    "unopened",
    "rotten",
    "misreads",
    "damage_refused",
    "triggered",
    "partitions",
    "lost",
    "http_failed",
    "written_v3",
    "read_v3",
    "watched_v3",
    "watches_compacted",
    "compactions",
    "leases_renewed",
    "leases_expired",
];

fn scenario(seed: u64) -> Scenario {
    WORLD.scenario_from_environment(seed).expect("SIM_… variables are numbers")
}

#[test]
#[ignore = "slow"]
fn swarm_finds_no_violation_and_reaches_each_phase_with_each_release() {
    let reports = run_checked(WORLD, RUNS, &scenario).unwrap_or_else(|failure| panic!("{failure}"));
    assert_eq!(reports.len() as u64, RUNS);
    assert_triggers_fire(reports.iter().map(|report| &report.stats.triggers));
    let mut too_rare = Vec::new();
    for minor in [5, 6, 7] {
        let runs = || reports.iter().filter(|report| report.scenario.options.etcd_minor == minor);
        for name in MIGRATION_COUNTERS.iter().chain(&COMMON_COUNTERS) {
            let has = |report: &&Report| report.stats.values().any(|it| it.0 == *name && it.1 > 0);
            let seen = runs().filter(has).count() as u64;
            if are_stats_requested() {
                println!("3.{minor}: {name} in {seen} of {} runs", runs().count());
            }
            too_rare.extend((seen < RUNS / 30).then_some((minor, name, seen)));
        }
    }
    let refused =
        reports.iter().filter(|it| it.stats.branches.get(Branch::RefuseWithoutSnapshot) > 0);
    assert!(refused.count() as u64 >= RUNS / 100, "too few starts lacked a snapshot");
    assert!(too_rare.is_empty(), "these happened in too few runs: {too_rare:?}");
}
