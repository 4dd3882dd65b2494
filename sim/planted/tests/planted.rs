//! Ordinary random runs find every planted bug from unrelated base seeds, within a budget, which
//! proves that each oracle can fire. Without planted bugs, the same seeds cause no violation.
//!
//! `cargo run --release -p sim-planted` looks for the bugs from all ten base seeds.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use sim::runner::find_failure;
use sim::worlds::WorldKind;
use sim_planted::planted::{
    BASE_SEEDS, Bug, BugSearch, SEED_BUDGET, TABLE_HEADER, search_bug, seeds_by_world,
};

/// How many of the base seeds are tried here, to save time.
const BASE_COUNT: usize = 3;

/// Oracles that other tests prove to fire. Other oracles detect a leader without a majority before
/// `election_safety` does, so `lockstep/tests.rs` covers it with a toy node. `repetition` needs
/// more seeds than fit here, so its unit tests cover it.
const PROVEN_ELSEWHERE: [&str; 2] = ["election_safety", "repetition"];

/// The oracles without a file of their own.
const BUILT_IN_ORACLES: [&str; 5] =
    ["explained_exit", "fault_halts", "liveness", "no_panic", "progress"];

#[test]
fn swarm_finds_every_planted_bug_and_nothing_else() {
    let jobs = std::thread::available_parallelism().map_or(1, usize::from);
    let bases = &BASE_SEEDS[..BASE_COUNT];
    println!("{TABLE_HEADER}");
    let search_for = |bug: &Bug| {
        // Three oracles can find this bug, and no other bug proves that `event_history` fires. So
        // all base seeds are tried, to let `event_history` be the first from one of them.
        let bases = if matches!(bug, Bug::LoseCreatedIndex) { &BASE_SEEDS[..] } else { bases };
        let search = search_bug(*bug, bases, SEED_BUDGET, jobs);
        println!("{search}");
        search
    };
    let searches: Vec<BugSearch> = Bug::SEARCHED.iter().map(search_for).collect();
    let missed: Vec<&BugSearch> = searches.iter().filter(|search| !search.succeeded()).collect();
    assert!(missed.is_empty(), "not found within {SEED_BUDGET} seeds: {missed:#?}");

    let elsewhere = PROVEN_ELSEWHERE.into_iter();
    let fired: BTreeSet<&str> =
        searches.iter().flat_map(BugSearch::oracles).chain(elsewhere).collect();
    let oracles = oracle_names();
    assert!(oracles.len() >= 20, "{oracles:?} are the oracles");
    let silent: Vec<&String> = oracles.iter().filter(|o| !fired.contains(o.as_str())).collect();
    assert!(silent.is_empty(), "no planted bug is found by {silent:?}");

    for (name, seeds) in seeds_by_world(&searches) {
        let world = WorldKind::parse(name).expect("both builds have the same worlds");
        let failure = bases.iter().find_map(|base| find_failure(world, *base, seeds, jobs));
        if let Some(failure) = failure {
            panic!("the core fails without planted bugs: {failure}");
        }
    }
}

/// The names of all oracles: the `const NAME` of each file that has one.
fn oracle_names() -> BTreeSet<String> {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../src");
    let mut names: BTreeSet<String> = BUILT_IN_ORACLES.iter().map(ToString::to_string).collect();
    for folder in ["oracle", "oracle/migration", "oracle/v3", "workload", "workload/v3"] {
        for file in fs::read_dir(source.join(folder)).expect("the sources are there") {
            let text = fs::read_to_string(file.expect("a file").path()).unwrap_or_default();
            let name = text.lines().find_map(|line| line.strip_prefix("const NAME: &str = "));
            names.extend(name.map(|name| name.trim_matches(['"', ';']).to_owned()));
        }
    }
    names
}
