//! Clusters that form through a discovery service, under all other faults. Requests and responses
//! are lost. The service is slow, down, or drops registrations. More members register than the
//! cluster size allows. Members crash while they join.
//!
//! Ordinary random runs use discovery only sometimes; here every run does.

use sim::options::Options;
use sim::runner::run_checked;
use sim::scenario::Scenario;
use sim::worlds::WorldKind;

const RUNS: u64 = 200;
const V3_RUNS: u64 = 48;
const WORLD_RUNS: u64 = 40;

fn options(seed: u64) -> Options {
    let mut options = Options::draw(seed);
    options.discovery = 1;
    options.discovery_v3 = 0;
    options.discovery_mean_ms = [0, 2000, 5000][seed as usize % 3];
    options.discovery_length_ms = 3000;
    options.extra = u64::from(seed.is_multiple_of(2) && options.members > 2);
    options.srv = 0;
    // Ordinary random runs lose fewer calls if they have a discovery service.
    options.http_fail_ppm = [0, 10_000, 100_000, 300_000][seed as usize / 3 % 4];
    // Before the cluster has formed, the simulator cannot tell which members it can spare.
    options.change_mean_ms = 0;
    options.spares = 0;
    // There is no member list that could be wrong.
    options.wrong_list_mean_ms = 0;
    // A member that registers from two directories takes two slots of the token.
    options.swap_mean_ms = 0;
    options.twin_mean_ms = 0;
    // Only the bootstrap matters.
    (options.forced_starts, options.file_losses) = (0, 0);
    // Some runs draw only v3 clients, and v2 writes show that the cluster works.
    if options.registers + options.inserters == 0 {
        options = Options { registers: 2, ..options.without_v3() };
    }
    options.safety_ms = 40_000;
    options.liveness_ms = 120_000;
    options
}

#[test]
#[ignore = "slow"]
fn token_forms_one_cluster_despite_faults() {
    let reports =
        run_checked(WorldKind::Lockstep, RUNS, &|seed| Scenario::with(seed, options(seed)));
    let reports = reports.unwrap_or_else(|failure| panic!("{failure}"));
    assert_eq!(reports.len() as u64, RUNS);
    let runs_with = |test: &dyn Fn(&sim::report::stats::Stats) -> bool| {
        reports.iter().filter(|report| test(&report.stats)).count() as u64
    };
    let failing = runs_with(&|stats| stats.http_failed > 0);
    assert!(failing > RUNS / 4, "the service failed in {failing} runs only");
    let faulty = runs_with(&|stats| stats.service_troubles > 0);
    assert!(faulty > RUNS / 2, "the service had faults in {faulty} runs only");
    let excluded = runs_with(&|stats| stats.no_place > 0);
    assert!(excluded > RUNS / 5, "a member found the token full in {excluded} runs only");
    let written = runs_with(&|stats| stats.acknowledged >= 10);
    assert!(written > RUNS / 2, "only {written} runs acknowledged writes");
}

/// The service also restarts, compacts its history, and lets auth tokens expire.
#[test]
#[ignore = "slow"]
fn v3_token_forms_one_cluster_despite_faults() {
    let scenario = |seed| {
        let options = Options {
            discovery_v3: 1,
            discovery_login_calls: seed % 5,
            discovery_dead_endpoint: seed / 2 % 2,
            safety_ms: 20_000,
            ..options(seed)
        };
        Scenario::with(seed, options)
    };
    let reports = run_checked(WorldKind::Lockstep, V3_RUNS, &scenario);
    let reports = reports.unwrap_or_else(|failure| panic!("{failure}"));
    let runs_with = |test: &dyn Fn(&sim::report::stats::Stats) -> bool| {
        reports.iter().filter(|report| test(&report.stats)).count() as u64
    };
    let formed = runs_with(&|stats| stats.discovered_v3 > 0);
    assert!(formed > V3_RUNS * 3 / 4, "a cluster formed in {formed} runs only");
    let faulty = runs_with(&|stats| stats.service_troubles > 0);
    assert!(faulty > V3_RUNS / 2, "the service had faults in {faulty} runs only");
    let excluded = runs_with(&|stats| stats.no_place > 0);
    assert!(excluded > V3_RUNS / 5, "a member found the token full in {excluded} runs only");
}

/// The search for planted bugs depends on these shares.
#[test]
fn ordinary_runs_use_v3_discovery_with_logins_and_dead_endpoints() {
    let drawn: Vec<Options> = (0..2000).map(Options::draw).collect();
    let percent = |option: fn(&Options) -> u64| {
        drawn.iter().filter(|options| option(options) > 0).count() * 100 / drawn.len()
    };
    assert!(percent(|options| options.discovery - options.discovery_v3) >= 6);
    assert!(percent(|options| options.discovery_login_calls) >= 5);
    assert!(percent(|options| options.discovery_dead_endpoint) >= 5);
}

/// In half of the runs the service is a model, in the rest a Quorate cluster that loses power.
/// There are no extra members here: they would become proxies, which only relay responses.
#[test]
fn shell_forms_one_cluster_through_discovery() {
    let scenario = |seed| {
        let mut options = options(seed).without_v3().for_world();
        options.real_service = seed % 2;
        Scenario::with(seed, options)
    };
    let reports = run_checked(WorldKind::Shell, WORLD_RUNS, &scenario);
    let reports = reports.unwrap_or_else(|failure| panic!("{failure}"));
    let runs_with = |test: &dyn Fn(&sim::report::stats::Stats) -> bool| {
        reports.iter().filter(|report| test(&report.stats)).count() as u64
    };
    let failing = runs_with(&|stats| stats.http_failed > 0);
    assert!(failing > WORLD_RUNS / 4, "the service failed in {failing} runs only");
    let written = runs_with(&|stats| stats.acknowledged >= 5);
    assert!(written > WORLD_RUNS / 2, "only {written} runs acknowledged writes");
}
