//! Ordinary random runs find every planted bug from unrelated base seeds, within a budget, and each
//! oracle fires for some bug. Without planted bugs, the seeds that found them cause no violation.
//!
//! `hints.txt` says which seed found each bug last time. That seed runs first, so a search usually
//! takes one run. Stale hints only cost time; `QUORATE_REWRITE=1` replaces them.
//!
//! `cargo run --release -p sim-planted` looks for the bugs from all ten base seeds.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::{env, fs, thread};

use sim::runner::run_checked;
use sim::worlds::WorldKind;
use sim_planted::runner::planted::{
    BASE_SEEDS, Bug, BugSearch, SEED_BUDGET, Search, TABLE_HEADER, world_of,
};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// How many of the base seeds are tried here, to save time.
const BASE_COUNT: usize = 3;

/// Oracles that seldom find a bug first, each with a bug that it finds. They get a search of their
/// own.
const PREEMPTED: &[(&str, Bug)] = &[
    ("counter", Bug::ApplyTwice),
    ("election_safety", Bug::LeadInLaterTerm),
    ("event_history", Bug::LoseCreatedIndex),
    ("forms_together", Bug::IgnoreOtherList),
    ("leader_completeness", Bug::CompareTermsOnly),
    ("lost_directories", Bug::IgnoreLostDirectory),
    ("monotonic_reads", Bug::ReadTooEarly),
    ("no_panic", Bug::CommitOutOfRange),
    ("old_copies", Bug::CountBehind),
    ("quorum_check", Bug::LeadWithoutQuorum),
];

/// Unit tests prove that these fire. `repetition` needs more seeds than fit here, and `fairness` and
/// `isolation` guard code of the driver, which has no planted bugs. No planted bug removes the guard
/// files that `takeover_guard` checks.
const PROVEN_ELSEWHERE: [&str; 4] = ["fairness", "isolation", "repetition", "takeover_guard"];

/// Ordinary runs find this bug about once in a thousand, so `regressions.rs` sets its options.
const FOUND_WITH_OPTIONS: Bug = Bug::ForgetFounders;

/// The oracles without a file of their own.
const BUILT_IN_ORACLES: [&str; 8] = [
    "explained_exit",
    "fault_halts",
    "forms_together",
    "liveness",
    "no_panic",
    "operations",
    "progress",
    "routines",
];

#[test]
fn swarm_finds_every_planted_bug_and_nothing_else() {
    let jobs = thread::available_parallelism().map_or(1, usize::from);
    let bases = &BASE_SEEDS[..BASE_COUNT];
    let hints_path = Path::new(env!("CARGO_MANIFEST_DIR")).join("hints.txt");
    let old_hints = fs::read_to_string(&hints_path).expect("the hints are there");
    let mut new_hints = String::new();
    println!("{TABLE_HEADER}");
    let mut search_for = |bug: Bug, oracle: Option<&'static str>, bases: &[u64]| {
        let name = oracle.map_or_else(|| format!("{bug:?}"), str::to_owned);
        let hints = &parse_hints(&old_hints, &name);
        let search = Search { bases, budget: SEED_BUDGET, jobs, hints, oracle }.run(bug);
        println!("{search}");
        let seeds: Vec<String> = search.detections.iter().map(|d| d.seeds.to_string()).collect();
        new_hints.push_str(&format!("{name} {}\n", seeds.join(" ")));
        search
    };
    let bugs = Bug::SEARCHED.iter().filter(|bug| **bug != FOUND_WITH_OPTIONS);
    let mut searches: Vec<BugSearch> = bugs.map(|bug| search_for(*bug, None, bases)).collect();
    searches.extend(PREEMPTED.iter().map(|(name, bug)| search_for(*bug, Some(name), &bases[..1])));
    if env::var_os("QUORATE_REWRITE").is_some() {
        fs::write(&hints_path, new_hints).expect("the hints are written");
    }
    let missed: Vec<&BugSearch> = searches.iter().filter(|search| !search.succeeded()).collect();
    assert!(missed.is_empty(), "not found within {SEED_BUDGET} seeds: {missed:#?}");

    let elsewhere = PROVEN_ELSEWHERE.into_iter();
    let fired: BTreeSet<&str> =
        searches.iter().flat_map(BugSearch::oracles).chain(elsewhere).collect();
    let oracles = oracle_names();
    assert!(oracles.len() >= 20, "{oracles:?} are the oracles");
    let silent: Vec<&String> = oracles.iter().filter(|o| !fired.contains(o.as_str())).collect();
    assert!(silent.is_empty(), "no planted bug is found by {silent:?}");

    for (name, seeds) in finding_seeds(&searches) {
        let world = WorldKind::parse(name).expect("both builds have the same worlds");
        let seeds = Vec::from_iter(seeds);
        let scenario = |at: u64| world.scenario(seeds[at as usize]);
        let reports = run_checked(world, seeds.len() as u64, &scenario)
            .unwrap_or_else(|failure| panic!("the core fails without planted bugs: {failure}"));
        println!("without planted bugs, {} seeds cause no violation in {name}", reports.len());
    }
}

/// The seeds that found a bug, by the name of their world.
fn finding_seeds(searches: &[BugSearch]) -> BTreeMap<&'static str, BTreeSet<u64>> {
    let mut worlds: BTreeMap<_, BTreeSet<u64>> = BTreeMap::new();
    for search in searches {
        let found = BASE_SEEDS.iter().zip(&search.detections);
        let seeds = found.map(|(base, detection)| base.wrapping_add(detection.seeds - 1));
        worlds.entry(world_of(search.bug).name()).or_default().extend(seeds);
    }
    worlds
}

/// The numbers on the line that begins with `name`.
fn parse_hints(text: &str, name: &str) -> Vec<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    line.unwrap_or_default().split(' ').map_while(|number| number.parse().ok()).collect()
}

/// The names of all oracles: the `const NAME` of each file that has one.
fn oracle_names() -> BTreeSet<String> {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../src");
    let mut names: BTreeSet<String> = BUILT_IN_ORACLES.iter().map(ToString::to_string).collect();
    let mut paths = vec![source.join("oracles"), source.join("workloads")];
    while let Some(path) = paths.pop() {
        if let Ok(files) = fs::read_dir(&path) {
            paths.extend(files.map(|file| file.expect("a file").path()));
            continue;
        }
        let text = fs::read_to_string(path).expect("the sources are there");
        let name = text.lines().find_map(|line| line.strip_prefix("const NAME: &str = "));
        names.extend(name.map(|name| name.trim_matches(['"', ';']).to_owned()));
    }
    names
}
