use super::*;
use crate::options::Options;
use crate::report::Violation;
use crate::report::stats::Stats;
use crate::scenario::plan::Fault;

/// A run in which the oracle `right` fires if it has at least three members and a register client,
/// and its plan pauses host 1 and later stops it. Without both faults, the oracle `wrong` fires.
fn fake_run(scenario: &Scenario) -> Report {
    let faults = &scenario.plan.faults;
    let at = |is: &dyn Fn(&Fault) -> bool| faults.iter().position(|p| is(&p.fault));
    let pause = at(&|fault| matches!(fault, Fault::Pause { host: 1, .. }));
    let stop = faults.iter().rposition(|p| matches!(p.fault, Fault::Stop { host: 1, .. }));
    let trigger = stop.filter(|stop| pause.is_some_and(|pause| pause < *stop));
    let applies = scenario.options.members >= 3 && scenario.options.registers > 0;
    let violation = match (trigger, pause) {
        (Some(stop), _) if applies => {
            let violation = Violation::safety("right", 1, "of interest".to_owned());
            Some((faults[stop].at_us * 1000, violation))
        }
        (None, None) => Some((0, Violation::safety("wrong", 1, "of none".to_owned()))),
        _ => None,
    };
    let scenario = scenario.clone();
    Report {
        scenario,
        stats: Stats::default(),
        digest: 0,
        violation,
        excused: None,
        recording: Vec::new(),
    }
}

fn failing() -> Scenario {
    failing_with(|options| options)
}

/// The first seed that fails with its options after a change.
fn failing_with(change: impl Fn(Options) -> Options) -> Scenario {
    let try_seed = |seed: &u64| {
        let options =
            Options { members: 7, pause_mean_ms: 5000, stop_mean_ms: 5000, ..Options::draw(*seed) };
        let options = change(options);
        let scenario = Scenario::with(*seed, options);
        fake_run(&scenario).violation.is_some_and(|(_, v)| v.oracle == "right").then_some(scenario)
    };
    (0..).find_map(|seed| try_seed(&seed)).expect("a seed that fails")
}

#[test]
fn shrink_keeps_only_the_relevant_faults_and_options() {
    let mut steps = Vec::new();
    let shrunk =
        shrink(&failing(), &fake_run, 1000, &mut |step, _| steps.push(step)).expect("it fails");
    assert_eq!(shrunk.oracle, "right");
    let Scenario { options, plan, .. } = &shrunk.scenario;
    assert_eq!(plan.faults.len(), 2, "{:?}", plan.faults);
    assert_eq!((options.members, options.registers, options.watchers), (3, 1, 0));
    assert!(Options::NAMES.iter().filter(|n| n.ends_with("_ppm")).count() > 0);
    assert!(options.values().filter(|(name, _)| name.ends_with("_ppm")).all(|(_, v)| v == 0));
    assert!(options.safety_ms * 1000 <= plan.faults[1].at_us + 1000);
    assert!(steps.len() > 5, "{steps:?}");
}

#[test]
fn shrink_turns_off_irrelevant_discovery_and_tls() {
    let with_srv = |options| Options {
        spares: 2,
        tls: 1,
        addresses: 1,
        srv: 1,
        discovery: 0,
        extra: 0,
        wipe_most: 1,
        snapshot_count: 50,
        catch_up_entries: 1,
        segment_bytes: 16_384,
        ..options
    };
    let with_discovery =
        |options| Options { spares: 0, srv: 0, discovery: 1, extra: 1, real_service: 1, ..options };
    for scenario in [failing_with(with_srv), failing_with(with_discovery)] {
        let shrunk = shrink(&scenario, &fake_run, 1000, &mut |_, _| {}).expect("it fails");
        let Options {
            spares, tls, addresses, srv, discovery, extra, real_service, wipe_most, ..
        } = shrunk.scenario.options;
        let left = [spares, tls, addresses, srv, discovery, extra, real_service, wipe_most];
        assert_eq!(left, [0; 8]);
        let Options { snapshot_count, catch_up_entries, segment_bytes, .. } =
            shrunk.scenario.options;
        assert_eq!([snapshot_count, catch_up_entries, segment_bytes], [10_000, 1000, 262_144]);
    }
}

#[test]
fn shrink_reports_each_result_and_never_lengthens_the_trace() {
    let scenario = failing_with(|options| Options { v3_wide: 2, skew_ms: 100, ..options });
    let run = |scenario: &Scenario| {
        let mut report = fake_run(scenario);
        report.stats.events = u64::from(scenario.options.skew_ms == 0);
        report
    };
    let mut saved = None;
    let shrunk = shrink(&scenario, &run, 1000, &mut |_, best| saved = Some(best.clone()));
    let shrunk = shrunk.expect("it fails").scenario;
    assert_eq!((shrunk.options.v3_wide, shrunk.options.skew_ms), (0, 100));
    assert!(shrunk.plan.faults[1].at_us < 1_000_000, "{:?}", shrunk.plan.faults);
    assert_eq!(saved, Some(shrunk));
}

#[test]
fn shrink_is_deterministic_and_respects_its_budget() {
    let scenario = failing();
    let once = || shrink(&scenario, &fake_run, 40, &mut |_, _| {}).expect("it fails");
    assert_eq!(once(), once());
    assert_eq!(once().runs, 40);
}

#[test]
fn liveness_violations_match_by_message_without_numbers() {
    let sig = |kind, detail: &str| {
        let violation = Violation { kind, ..Violation::safety("liveness", 1, detail.to_owned()) };
        Signature::of(&violation)
    };
    let first = sig(Kind::Liveness, "healthy members [0, 2]: node 2 refuses local reads");
    assert!(first == sig(Kind::Liveness, "healthy members [1]: node 1 refuses local reads"));
    assert!(first != sig(Kind::Liveness, "healthy members [0, 2]: no write was acknowledged"));
    let safety = sig(Kind::Safety, "a value");
    assert!(safety == sig(Kind::Safety, "another value"));
}

#[test]
fn passing_scenario_is_not_shrunk() {
    let passing = |scenario: &Scenario| Report { violation: None, ..fake_run(scenario) };
    assert_eq!(shrink(&failing(), &passing, 40, &mut |_, _| {}), None);
}
