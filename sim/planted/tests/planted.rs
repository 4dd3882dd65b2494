//! Ordinary random runs find every planted bug from unrelated base seeds, within a budget, and each
//! oracle fires for some bug. Without planted bugs, the seeds that found them cause no violation.
//!
//! `hints.txt` says which seed found each bug last time. That seed runs first, so a search usually
//! takes one run. Stale hints only cost time. `QUORATE_REWRITE=1` replaces each as soon as its bug is
//! found, so an interrupted search loses nothing. `SIM_BASES=1` searches from one base instead of three.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::{env, fs};

use sim_planted::runner::planted::{BASE_SEEDS, Bug, SEED_BUDGET, Search, world_of};
use sim_planted::runner::run_checked;
use sim_planted::worlds::WorldKind;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Each line has a bug or an oracle, and a seed for each base.
const HINTS_PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/hints.txt");

/// How many of the base seeds are tried here, to save time.
const BASE_COUNT: usize = 3;

/// Oracles that seldom find a bug first, each with a bug that it finds. They get a search of their
/// own.
const PREEMPTED: &[(&str, Bug)] = &[
    ("counter", Bug::ApplyTwice),
    ("election_safety", Bug::LeadInLaterTerm),
    ("event_history", Bug::LoseCreatedIndex),
    ("keyspace_model", Bug::LimitBeforeSort),
    ("leader_completeness", Bug::CompareTermsOnly),
    ("lost_directories", Bug::IgnoreLostDirectory),
    ("monotonic_reads", Bug::ReadTooEarly),
    ("no_panic", Bug::CommitOutOfRange),
    ("old_copies", Bug::CountBehind),
    ("plain_reads", Bug::DeleteKeepsKey),
    ("quorum_check", Bug::LeadWithoutQuorum),
    ("revisions", Bug::DeleteWithoutRevision),
];

/// Unit tests prove that these fire. `repetition` needs more seeds than fit here, and `fairness` and
/// `isolation` guard code of the driver, which has no planted bugs. No planted bug removes the guard
/// files that `takeover_guard` checks.
const PROVEN_ELSEWHERE: [&str; 4] = ["fairness", "isolation", "repetition", "takeover_guard"];

/// Ordinary runs find this bug about once in a thousand, so `regressions.rs` sets its options.
const FOUND_WITH_OPTIONS: Bug = Bug::ForgetFounders;

/// The oracles that [`oracle_names`] cannot find in the sources.
const BUILT_IN_ORACLES: [&str; 8] = [
    "explained_exit",
    "fault_halts",
    "guide",
    "liveness",
    "no_panic",
    "operations",
    "progress",
    "routines",
];

#[test]
fn swarm_finds_every_planted_bug_and_nothing_else() {
    let count = env::var("SIM_BASES").map_or(BASE_COUNT, |text| text.parse().expect("a number"));
    let bugs = Bug::SEARCHED.iter().filter(|bug| **bug != FOUND_WITH_OPTIONS);
    let by_bug = bugs.map(|bug| (*bug, None, &BASE_SEEDS[..count]));
    let by_oracle = PREEMPTED.iter().map(|(oracle, bug)| (*bug, Some(*oracle), &BASE_SEEDS[..1]));
    let mut all_hints = read_hints();
    let mut missed = Vec::new();
    let mut fired = BTreeSet::from(PROVEN_ELSEWHERE);
    let mut finding_seeds: BTreeMap<&str, BTreeSet<u64>> = BTreeMap::new();
    for (bug, oracle, bases) in by_bug.chain(by_oracle) {
        let name = oracle.map_or_else(|| format!("{bug:?}"), str::to_owned);
        let hints = all_hints.entry(name.clone()).or_default();
        let detections = Search { bases, budget: SEED_BUDGET, hints, oracle }.run(bug);
        println!("{name}: {detections:?}");
        hints.resize(hints.len().max(bases.len()), 0);
        for (hint, detection) in hints.iter_mut().zip(detections) {
            let Some(detection) = detection else {
                missed.push(name.clone());
                continue;
            };
            *hint = detection.seed;
            fired.insert(detection.oracle);
            finding_seeds.entry(world_of(bug).name()).or_default().insert(detection.seed);
        }
        if env::var_os("QUORATE_REWRITE").is_some() {
            write_hints(&all_hints);
        }
    }
    assert!(missed.is_empty(), "not found within {SEED_BUDGET} runs: {missed:?}");

    let oracles = oracle_names();
    assert!(oracles.len() >= 20, "{oracles:?} are the oracles");
    let silent: Vec<&String> = oracles.iter().filter(|o| !fired.contains(o.as_str())).collect();
    assert!(silent.is_empty(), "no planted bug is found by {silent:?}");

    for (name, seeds) in finding_seeds {
        let world = WorldKind::parse(name).expect("the name of a world");
        let seeds = Vec::from_iter(seeds);
        let scenario = |at: u64| world.scenario(seeds[at as usize]);
        let reports = run_checked(world, seeds.len() as u64, &scenario)
            .unwrap_or_else(|failure| panic!("the core fails without planted bugs: {failure}"));
        println!("without planted bugs, {} seeds cause no violation in {name}", reports.len());
    }
}

fn read_hints() -> BTreeMap<String, Vec<u64>> {
    let text = fs::read_to_string(HINTS_PATH).expect("the hints are there");
    let parse = |seeds: &str| seeds.split(' ').map(|seed| seed.parse().expect("a seed")).collect();
    text.lines()
        .filter_map(|line| line.split_once(' '))
        .map(|(name, seeds)| (name.to_owned(), parse(seeds)))
        .collect()
}

fn write_hints(hints: &BTreeMap<String, Vec<u64>>) {
    let line = |(name, seeds): (&String, &Vec<u64>)| {
        seeds.iter().fold(name.clone(), |line, seed| format!("{line} {seed}")) + "\n"
    };
    fs::write(HINTS_PATH, String::from_iter(hints.iter().map(line)))
        .expect("the hints are written");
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
