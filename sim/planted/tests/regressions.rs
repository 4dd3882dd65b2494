//! Each script in `sim/regressions/` names the fix that it protects, as a planted bug. The named
//! oracle must fire with that bug, and the run must be clean without it.

mod cache;

use std::collections::BTreeSet;
use std::path::Path;

use cache::Cache;
use sim_planted::options::Options;
use sim_planted::oracles::Kind;
use sim_planted::report::Report;
use sim_planted::runner::planted::{Bug, check_regression, with_bug, with_bug_for};
use sim_planted::scenario::Scenario;
use sim_planted::scenario::plan::{Fault, TimedFault};
use sim_planted::worlds::script::{REGRESSION_SEEDS, Script, script_files};
use sim_planted::worlds::{WorldKind, lockstep};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Finds a seed that detects a bug. The one that did so last time runs first.
fn find_seed(bug: Bug, is_detected: impl Fn(u64) -> bool) -> u64 {
    let name = format!("{bug:?}");
    let seed = with_bug(Some(bug), || {
        let mut hints = Cache::open("planted-regression-hints.txt");
        let seed = hints.seeds(&name).into_iter().chain(0..200).find(|seed| is_detected(*seed))?;
        hints.set(&name, seed.to_string());
        Some(seed)
    });
    seed.unwrap_or_else(|| panic!("{name} is not found"))
}

#[test]
fn each_regression_finds_its_bugs_and_nothing_else() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../regressions");
    let mut failures: Vec<String> = Vec::new();
    let mut unnamed: BTreeSet<String> = Bug::REGRESSIONS.iter().map(|b| format!("{b:?}")).collect();
    for path in script_files(&folder).expect("the folder of regressions") {
        let script = Script::load(&path).expect("a valid script");
        let in_file = |failure: String| format!("{}: {failure}", path.display());
        failures.extend(check_regression(&script, 0..REGRESSION_SEEDS).into_iter().map(in_file));
        unnamed.retain(|bug| script.finds.iter().all(|(named, _)| named != bug));
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert!(unnamed.is_empty(), "no script finds {unnamed:?}");
}

/// Two of three members lose their data just before the end, so no quorum is left. The operator then
/// forces the third, but the history before that is checked too.
fn losing_quorum(seed: u64, options: &Options) -> Scenario {
    let options = Options {
        members: 3,
        wipe_most: 1,
        safety_ms: 8000,
        keys: 1,
        isolate_mean_ms: 2000,
        ..*options
    };
    let mut scenario = Scenario::with(seed, options);
    let at_us = scenario.options.safety_ms * 1000 - 1;
    let wipe = |host| TimedFault { at_us, fault: Fault::Wipe { host, down_us: 1_000_000 } };
    scenario.plan.faults.extend([wipe(0), wipe(1)]);
    scenario
}

/// The oracle that has fired, or `None` if the operator had nothing to recover.
fn verdict_after_recovery(report: Report) -> Option<Option<&'static str>> {
    (report.stats.recoveries > 0).then(|| report.violation.map(|(_, violation)| violation.oracle))
}

#[test]
#[ignore = "slow"]
fn runs_without_a_quorum_pass_without_a_bug() {
    let verdict = |seed| {
        let options =
            Options { registers: 30, think_mean_ms: 20_000, ..Options::draw(seed).without_v3() };
        verdict_after_recovery(lockstep::run(&losing_quorum(seed, &options), false))
    };
    let correct: BTreeSet<_> = with_bug(None, || (0..200).filter_map(verdict).collect());
    assert_eq!(correct, BTreeSet::from([None]));
}

#[test]
fn client_history_is_checked_when_no_quorum_is_left() {
    // A read is stale only between an election and the step-down of the previous leader. Busy clients
    // with a short timeout reach both leaders in that time.
    let quiet = Script::parse("members a b c\nsettle").expect("a valid script").options;
    let options = Options {
        registers: 6,
        client_timeout_ms: 100,
        cut_length_ms: 3000,
        pause_mean_ms: 2000,
        pause_length_ms: 2000,
        heartbeat_ms: 50,
        election_ms: 500,
        ..quiet
    };
    let is_detected = |seed| {
        // `monotonic_reads` would end the run before the quorum is lost.
        let report = lockstep::run_with_oracle(&losing_quorum(seed, &options), "linearizability");
        verdict_after_recovery(report) == Some(Some("linearizability"))
    };
    let scenario = losing_quorum(find_seed(Bug::ReadWithoutQuorum, is_detected), &options);
    let report = with_bug(None, || lockstep::run(&scenario, false));
    assert_eq!(verdict_after_recovery(report), Some(None));
}

#[test]
fn cluster_that_cannot_commit_violates_only_liveness() {
    let violation = |seed| {
        // The operator would object before the liveness phase.
        let options = Options { operations: 0, neighbours: 0, ..Options::draw(seed) };
        let violation = WorldKind::Lockstep.run(&Scenario::with(seed, options), false).violation;
        // The options for sick disks and damaged files bring the operator back.
        violation.filter(|(_, it)| it.oracle != "operations")
    };
    let violations: Vec<_> = with_bug_for(Some(Bug::RequireAllVoters), Some("liveness"), || {
        (0..30).filter_map(violation).collect()
    });
    assert!(violations.iter().any(|(_, it)| it.oracle == "liveness"));
    assert!(violations.iter().all(|(_, it)| it.kind == Kind::Liveness), "{violations:#?}");
}

/// The operator forces a pod that was added later, and then starts the founders on empty volumes.
#[test]
fn founders_that_are_not_dialled_form_a_second_cluster() {
    let violation = |seed| {
        let options = Options {
            auto_join: 1,
            operations: 80,
            srv: 0,
            lists_all_pods: 0,
            default_token: 0,
            state_existing: 0,
            ..Options::draw(seed)
        };
        let report = WorldKind::Lockstep.run(&Scenario::with(seed, options), false);
        report.violation.map(|(_, violation)| violation.oracle)
    };
    let seed = find_seed(Bug::ForgetFounders, |seed| violation(seed) == Some("operations"));
    assert_eq!(with_bug(None, || violation(seed)), None);
}
