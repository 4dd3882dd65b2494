//! A tour of the simulator, short enough for an unoptimized build. `--nocapture` prints its runs.
//!
//! Scenarios are selected by their options and plans, which cost little to draw. So the tour covers the
//! same faults and deployments after a change has given each seed another meaning.

use std::collections::BTreeSet;
use std::env;
use std::path::Path;
use std::process::Command;

use crate::options::Options;
use crate::report::Report;
use crate::report::stats::Stats;
use crate::runner::FailedRun;
use crate::scenario::Scenario;
use crate::scenario::plan::TimedFault;
use crate::worlds::WorldKind::{self, Bootstrap, Lockstep, Migration, Shell};
use crate::worlds::script::{Script, script_files};

/// The longest safety phase of a selected run.
const SAFETY_MS: u64 = 15_000;

/// The number of scenarios among which the runs of a world are selected.
const CANDIDATES: usize = 200;

/// Short scenarios with three members, and with faults.
fn scenarios(world: WorldKind) -> impl Iterator<Item = Scenario> {
    let scenario = move |seed| {
        let mut options = world.options(seed);
        options.safety_ms = options.safety_ms.min(SAFETY_MS);
        (options.members == 3 && options.routines == 0).then(|| Scenario::with(seed, options))
    };
    (0..10_000).filter_map(scenario).filter(|it| !it.plan.faults.is_empty())
}

fn fault_kinds(scenario: &Scenario) -> BTreeSet<String> {
    let kind = |fault: &TimedFault| {
        let json = serde_json::to_value(fault).expect("a plan can be stored");
        json["kind"].as_str().expect("a fault has a kind").to_owned()
    };
    scenario.plan.faults.iter().map(kind).collect()
}

/// Runs a scenario, which must pass.
fn run(world: WorldKind, scenario: &Scenario) -> Report {
    let report = world.run(scenario, false);
    assert!(report.violation.is_none(), "{}", FailedRun(world, report));
    let faults = Vec::from_iter(fault_kinds(scenario)).join(", ");
    println!("{world} {}: {} events; faults: {faults}", scenario.seed, report.stats.events);
    report
}

/// Runs a few scenarios that together have each kind of fault in the candidates' plans.
fn run_each_kind_of_fault(world: WorldKind) {
    let candidates =
        Vec::from_iter(scenarios(world).take(CANDIDATES).map(|it| (fault_kinds(&it), it)));
    let mut missing: BTreeSet<_> = candidates.iter().flat_map(|(kinds, _)| kinds.clone()).collect();
    let mut sum = Stats::default();
    while !missing.is_empty() {
        let best = candidates.iter().max_by_key(|(kinds, _)| kinds.intersection(&missing).count());
        let (kinds, scenario) = best.expect("a candidate has the missing fault");
        missing.retain(|kind| !kinds.contains(kind));
        sum.add(&run(world, scenario).stats);
    }
    assert!(sum.kills + sum.power_losses > 0, "no member has crashed: {sum}");
    assert!(sum.acknowledged + sum.written_v3 > 0, "no client has written: {sum}");
}

#[test]
fn core_survives_each_kind_of_fault() {
    run_each_kind_of_fault(Lockstep);
}

#[test]
fn driver_survives_each_kind_of_fault() {
    run_each_kind_of_fault(Shell);
}

#[test]
fn migration_survives_each_kind_of_fault() {
    run_each_kind_of_fault(Migration);
}

/// Runs the first bootstrap scenario that has the wanted options.
fn bootstrap(is_wanted: impl Fn(&Options) -> bool) {
    let scenario = scenarios(Bootstrap).find(|it| is_wanted(&it.options));
    run(Bootstrap, &scenario.expect("some seed has these options"));
}

#[test]
fn cluster_forms_from_a_static_list() {
    bootstrap(|it| it.discovery + it.srv + it.auto_join + it.tls == 0);
}

#[test]
fn cluster_forms_from_srv_records_with_tls() {
    bootstrap(|it| it.srv > 0 && it.auto_join == 0 && it.tls > 0);
}

#[test]
fn cluster_forms_by_v2_discovery() {
    bootstrap(|it| it.discovery > 0 && it.discovery_v3 == 0);
}

#[test]
fn cluster_forms_by_v3_discovery() {
    bootstrap(|it| it.discovery_v3 > 0);
}

#[test]
fn cluster_forms_with_auto_join() {
    bootstrap(|it| it.auto_join > 0);
}

#[test]
fn cluster_forms_beside_proxies_and_misconfigured_members() {
    bootstrap(|it| it.proxy > 0 && it.extra > 0 && it.error_cases > 0);
}

#[test]
fn majority_serves_beside_a_lasting_fault() {
    for world in WorldKind::ALL.iter().copied() {
        let is_wanted = |it: &Options| it.service_fault > 0 && it.queue == 0;
        let cheap = scenarios(world).filter(|it| is_wanted(&it.options)).take(20);
        let mut scenario = cheap.max_by_key(|it| it.options.think_mean_ms).expect("a seed has it");
        // A routine of a bootstrap run may leave too few members.
        let Options { first_routine, second_routine, overlap, reused_address, .. } =
            &mut scenario.options;
        (*first_routine, *second_routine, *overlap, *reused_address) = (0, 0, 0, 0);
        let stats = run(world, &scenario).stats;
        assert!(stats.service_requests > 0, "{world} checks no request: {stats}");
    }
}

/// Another process has other addresses, hash seeds and clocks. This test starts itself as that process.
#[test]
fn seed_gives_the_same_run_in_another_process() {
    const IS_CHILD: &str = "QUORATE_TOUR_CHILD";
    let digest = |world: &WorldKind| {
        // Clients that pause for long make a run cheap.
        let scenario = scenarios(*world).take(20).max_by_key(|it| it.options.think_mean_ms);
        let scenario = scenario.expect("some seed has faults");
        format!("{world} {:016x}", run(*world, &scenario).digest)
    };
    let digests = Vec::from_iter(WorldKind::ALL.iter().map(digest)).join(", ");
    println!("{digests}");
    if env::var_os(IS_CHILD).is_none() {
        let output = Command::new(env::current_exe().expect("the test has a binary"))
            .args(["--nocapture", "--exact", "tour::seed_gives_the_same_run_in_another_process"])
            .env(IS_CHILD, "1")
            .output()
            .expect("the test binary runs");
        assert!(String::from_utf8_lossy(&output.stdout).contains(&digests), "{output:#?}");
    }
}

#[test]
fn regression_scripts_pass() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("regressions");
    let paths = script_files(&folder).expect("the folder of regressions");
    assert!(!paths.is_empty());
    for path in paths {
        println!("{}", path.display());
        let script = Script::load(&path).expect("a valid script");
        assert_eq!(script.check(0, None), Ok(()), "{} --seed 0", path.display());
    }
}
