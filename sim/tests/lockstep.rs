//! Swarm testing: thousands of short runs of the core with random faults. None may have a
//! violation. `SIM_<OPTION>=…` changes an option.

use quorate_core::Node;
use quorate_core::base::thresholds::Threshold;
use quorate_core::base::time::Now;
use quorate_core::interface::{Input, Output};
use sim::options::Options;
use sim::report::Report;
use sim::report::branches::Branch;
use sim::report::excuses::Excuse;
use sim::report::paths::{MIN_PERCENT, RARE_PATHS, WORLD_PATHS};
use sim::report::stats::{
    GUIDE_PREFIX, MIGRATION_COUNTERS, Stats, WORLD_COUNTERS, are_stats_requested,
};
use sim::report::triggers::assert_triggers_fire;
use sim::runner::{FailedRun, run_checked};
use sim::scenario::Scenario;
use sim::worlds::WorldKind;
use sim::worlds::lockstep::{NodeWrapper, run_wrapped};

const RUNS: u64 = 1000;

/// A percentage of the runs.
const fn percent(share: u64) -> u64 {
    RUNS * share / 100
}

fn scenario(seed: u64) -> Scenario {
    WorldKind::Lockstep.scenario_from_environment(seed).expect("SIM_… variables are numbers")
}

#[test]
#[ignore = "slow"]
fn swarm_finds_no_violation_and_covers_all_counters() {
    let reports =
        run_checked(WorldKind::Lockstep, RUNS, &scenario).unwrap_or_else(|f| panic!("{f}"));
    assert_eq!(reports.len() as u64, RUNS);
    assert_triggers_fire(reports.iter().map(|report| &report.stats.triggers));
    let runs_with = |test: &dyn Fn(&Stats) -> bool| {
        reports.iter().filter(|report| test(&report.stats)).count() as u64
    };
    // The first election does not count as a change of the leader.
    let changed = runs_with(&|s| s.leaders > 1);
    assert!(changed >= percent(30), "the leader changed in {changed} runs only");
    let crashed = runs_with(&|s| s.power_losses + s.kills > 0);
    assert!(crashed >= percent(30), "members crashed in {crashed} runs only");
    // Runs with tiny segments have only v3 clients.
    let writes = |report: &Report| match report.scenario.options.registers {
        0 => report.stats.written_v3,
        _ => report.stats.acknowledged,
    };
    // Each client waits for its response, so distance limits the writes of runs with sites.
    let few_writes = [(false, 83), (true, 50)].into_iter().find(|&(has_sites, share)| {
        let runs = || reports.iter().filter(|it| (it.scenario.options.sites > 0) == has_sites);
        let written = runs().filter(|report| writes(report) >= 100).count();
        println!("100 writes in {written} of {} runs; sites: {has_sites}", runs().count());
        written < runs().count() * share / 100
    });
    let mut sum = Stats::default();
    reports.iter().for_each(|report| sum.add(&report.stats));
    let mut too_frequent = sum.excuses;
    too_frequent.retain(|excuse, runs| *runs > percent(excuse.ceiling()));
    let mut too_rare = Vec::new();
    for (at, (name, _)) in Stats::default().values().enumerate() {
        if MIGRATION_COUNTERS.contains(&name)
            || WORLD_COUNTERS.contains(&name)
            || name.starts_with(GUIDE_PREFIX)
        {
            continue;
        }
        let seen = runs_with(&|s| s.values().nth(at).is_some_and(|v| v.1 > 0));
        if are_stats_requested() {
            println!("{name} in {seen} runs");
        }
        // These need not happen. A torn record counts only if it is read again. Members that form a
        // cluster know each other before they send messages, so hardly any message is held.
        // A start rarely meets both a small memory and damage to each of its snapshots.
        // The event loop leaves mapped values to tasks, so its own restart is only a last resort.
        // The last three are coincidences that no run aims at.
        let optional = matches!(
            name,
            "torn_tails"
                | "unknown_dropped"
                | "rebuilds_too_large"
                | "loop_restarts"
                | "late_removals"
                | "misled_starts"
                | "outdated_rosters"
        );
        // Few clusters begin with one member, or shrink to one. Few leaders stay long enough to
        // give up on a lost snapshot. Few runs have values in segments, where they can be damaged.
        // Few runs fill their store, and each process of those has another limit.
        // Fragments need a megabyte of values, which is too costly for many runs.
        // Few runs end with a forced start.
        // Few runs add members as learners, or end with a diverged member that recovers.
        let rare = matches!(
            name,
            "leaders_removed"
                | "removed_apart"
                | "grown_to_two"
                | "shrunk_to_one"
                | "snapshots_given_up"
                | "values_damaged"
                | "shared_log_damage"
                | "task_retries"
                | "damaged_reads"
                | "restarts_for_peers"
                | "fragments"
                | "default_quotas_full"
                | "quotas_extended"
                | "memory_full"
                | "deletions_reserved"
                | "back_in_service"
                | "unopposed_forces"
                | "forks"
                | "founders_interrupted"
                | "broken_promises"
                | "restarts_for_damage"
                | "divergences_copied"
                | "forces_refused"
                | "prompt_requests"
                | "lost_files_refused"
                | "forced_recoveries"
                | "cluster_rollbacks"
                | "losses_overridden"
                | "majorities_rebuilt"
                | "promotions"
                | "promotions_refused"
        );
        let min = match (optional, rare) {
            (true, _) => 0,
            (_, true) => percent(1),
            _ => percent(5),
        };
        too_rare.extend((seen < min).then_some((name, seen)));
    }
    let required = Branch::ALL.iter().filter(|branch| branch.exemption().is_none());
    let untested: Vec<_> = required
        .map(|branch| (branch, runs_with(&|s| s.branches.get(*branch) > 0)))
        .filter(|(_, seen)| *seen < percent(1))
        .collect();
    let untaken: Vec<_> = Threshold::ALL
        .iter()
        .filter(|path| !WORLD_PATHS.contains(path) && !RARE_PATHS.contains(path))
        .map(|path| (path, runs_with(&|s| s.paths.get(*path) > 0)))
        .filter(|(_, seen)| *seen < percent(MIN_PERCENT))
        .collect();
    // The swarm takes minutes, so one failure must not hide the others.
    assert!(
        few_writes.is_none()
            && too_rare.is_empty()
            && too_frequent.is_empty()
            && untested.is_empty()
            && untaken.is_empty(),
        "too few runs with 100 writes: {few_writes:?}\n\
         counters in too few runs: {too_rare:?}\n\
         excuses in too many runs: {too_frequent:?}\n\
         branches in too few runs: {untested:?}\n\
         paths of thresholds in too few runs: {untaken:?}"
    );
    // Few runs need this excuse, so the search continues with the next seeds.
    let later = (RUNS..3 * RUNS).map(scenario).filter(|it| it.options.old_copy_mean_ms > 0);
    let mut later = later.map(|scenario| WorldKind::Lockstep.run(&scenario, false));
    assert!(
        runs_with(&|s| s.has_excuse(Excuse::UndetectedLoss)) > 0
            || later.any(|report| report.stats.has_excuse(Excuse::UndetectedLoss)),
        "no run ended with an undetectable data loss"
    );
    let unnamed = runs_with(&|s| s.branches.get(Branch::RefuseOther) > 0);
    assert_eq!(unnamed, 0, "these runs had a refusal that needs a branch of its own");
}

#[test]
#[ignore = "slow"]
fn seed_reproduces_the_same_run() {
    let mut digests = std::collections::BTreeSet::new();
    for seed in 0..20 {
        let first = WorldKind::Lockstep.run(&scenario(seed), false);
        assert!(first.violation.is_none(), "{}", FailedRun(WorldKind::Lockstep, first));
        assert_eq!(first, WorldKind::Lockstep.run(&scenario(seed), false));
        assert!(digests.insert(first.digest), "seed {seed} repeats another run");
    }
}

#[test]
fn recording_does_not_change_the_run() {
    let recorded = WorldKind::Lockstep.run(&scenario(3), true);
    assert!(recorded.recording.len() > 1000);
    let unrecorded = WorldKind::Lockstep.run(&scenario(3), false);
    assert_eq!(unrecorded, Report { recording: Vec::new(), ..recorded });
}

#[test]
#[ignore = "slow"]
fn plan_stays_valid_when_shrunk() {
    for seed in 0..10 {
        let mut scenario = Scenario::with(seed, Options { members: 5, ..Options::draw(seed) });
        scenario.plan.faults = scenario.plan.faults.into_iter().step_by(2).collect();
        scenario.options.members = 3;
        let report = WorldKind::Lockstep.run(&scenario, false);
        assert!(report.violation.is_none(), "{}", FailedRun(WorldKind::Lockstep, report));
        assert_eq!(report.scenario, scenario);
    }
}

/// Panics once its node has applied twenty entries.
#[derive(Default)]
struct Panicking;

impl NodeWrapper for Panicking {
    fn handle(&mut self, node: &mut Node, now: Now, input: Input, out: &mut Vec<Output>) {
        node.handle(now, input, out);
        let applied = node.inspect().map_or(0, |member| member.raft.applied_index());
        assert!(applied < 20, "twenty are too many");
    }
}

#[test]
fn panic_is_reported_with_its_stats() {
    let report = run_wrapped::<Panicking>(&scenario(1), false);
    let Report { violation, stats, .. } = &report;
    let (time, violation) = violation.as_ref().expect("a member panics");
    assert_eq!((violation.oracle, violation.detail.as_str()), ("no_panic", "twenty are too many"));
    assert!(*time > 0 && stats.simulated_ms == time / 1_000_000, "{time} {stats}");
    assert!(stats.events > 100 && stats.leaders > 0, "{stats}");
    let recorded = run_wrapped::<Panicking>(&scenario(1), true);
    assert_eq!(report, Report { recording: Vec::new(), ..recorded });
}
