//! Short runs that follow the Clustering Guide. None may have a violation.

use sim::options::Options;
use sim::report::Report;
use sim::report::branches::{BOOTSTRAP_ONLY, Branch};
use sim::report::stats::{GUIDE_PREFIX, Stats};
use sim::report::triggers::assert_triggers_fire;
use sim::runner::shrink::shrink;
use sim::runner::{FailedRun, run_checked};
use sim::scenario::Scenario;
use sim::worlds::WorldKind;

const WORLD: WorldKind = WorldKind::Bootstrap;
const RUNS: u64 = 300;

#[test]
#[ignore = "slow"]
fn deployments_reach_their_outcomes_and_cover_discovery() {
    let reports = run_checked(WORLD, RUNS, &|seed| WORLD.scenario(seed))
        .unwrap_or_else(|failure| panic!("{failure}"));
    assert_triggers_fire(reports.iter().map(|report| &report.stats.triggers));
    for branch in Branch::ALL.iter().filter(|branch| branch.exemption() == Some(BOOTSTRAP_ONLY)) {
        let runs = reports.iter().filter(|report| report.stats.branches.get(*branch) > 0).count();
        assert!(runs as u64 >= RUNS / 100, "only {runs} runs take {branch:?}");
    }
    let mut runs_with = Stats::default();
    reports.iter().for_each(|report| runs_with.add(&report.stats.seen()));
    for (name, runs) in runs_with.values().filter(|(name, _)| name.starts_with(GUIDE_PREFIX)) {
        assert!(runs >= RUNS / 100, "only {runs} runs count {name}");
    }
}

#[test]
fn seed_reproduces_its_run_with_and_without_a_recording() {
    for scenario in (0..20).map(|seed| WORLD.scenario(seed)) {
        let recorded = Report { recording: Vec::new(), ..WORLD.run(&scenario, true) };
        assert_eq!(recorded, WORLD.run(&scenario, false));
    }
}

#[test]
fn failing_run_names_its_command_and_shrinks_to_one_member() {
    // No step completes within a millisecond.
    let scenario = Scenario::with(2, Options { safety_ms: 0, liveness_ms: 1, ..WORLD.options(2) });
    let run = |scenario: &Scenario| WORLD.run(scenario, false);
    let text = FailedRun(WORLD, run(&scenario)).to_string();
    let run_of = "--world bootstrap 2 --set safety_ms=0 --set liveness_ms=1";
    assert!(text.contains(&format!("-p sim -- replay {run_of}\n")), "{text}");
    assert!(text.ends_with(&format!("-p sim -- shrink {run_of} -o bootstrap-2.json")), "{text}");
    let shrunk = shrink(&scenario, &run, 200, &mut |_, _| {}).expect("it fails").scenario;
    assert_eq!((shrunk.options.members, shrunk.options.first_routine), (1, 0));
}

#[test]
fn run_with_too_many_events_gets_a_verdict() {
    let scenario = Scenario::with(0, Options { max_events: 100, ..WORLD.options(0) });
    let (_, violation) = WORLD.run(&scenario, false).violation.expect("it fails");
    assert_eq!(violation.oracle, "progress");
}
