//! Ordinary random runs find every planted bug within a budget, and each oracle fires for some bug.
//! A seed counts only if it causes no violation without the bug.
//!
//! The searches take turns with growing budgets, so a bug that is hard to find delays no other. The seed
//! that found a bug last time runs first. A build never repeats a run, so an interrupted test resumes.
//!
//! `SIM_BUGS=ForgetVote,counter` selects bugs and oracles, and `SIM_RUNS` sets the budget of each.

mod cache;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::UNIX_EPOCH;
use std::{env, fs, thread};

use cache::Cache;
use sim_planted::report::Report;
use sim_planted::runner::planted::{
    BASE_SEEDS, Bug, SEED_BUDGET, parse_bug, suitable_seeds, with_bug_for, world_of,
};
use sim_planted::runner::run_many;
use sim_planted::worlds::script::{Script, script_files};
use sim_planted::worlds::{WorldKind, lockstep};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// A parallel search wastes the runs that are in progress when one succeeds. So each thread needs at
/// least this many seeds.
const SEEDS_PER_THREAD: usize = 8;

/// Oracles, each with a bug that it finds. If other oracles have found all its bugs first, it gets a
/// search of its own.
const PREEMPTED: &[(&str, Bug)] = &[
    ("acknowledged_writes", Bug::ProposeTwice),
    ("counter", Bug::ApplyTwice),
    ("durability", Bug::AckBeforeSync),
    ("election_safety", Bug::LeadInLaterTerm),
    ("elections", Bug::ProclaimAfterResigning),
    ("etcd_equality", Bug::ApplyOwnRules),
    ("etcd_survives", Bug::LogSessionsAmongEtcd),
    ("event_history", Bug::LoseCreatedIndex),
    ("incarnations", Bug::MeetBeforeSync),
    ("index_history", Bug::ApplyTwice),
    ("keyspace_model", Bug::LimitBeforeSort),
    ("leader_completeness", Bug::CompareTermsOnly),
    ("lease_expiry", Bug::NeverEndLeases),
    ("leases", Bug::IgnoreRenewal),
    ("linearizability", Bug::ReadWithoutQuorum),
    ("locks", Bug::AbandonSharedLock),
    ("log_matching", Bug::LeadInLaterTerm),
    ("lost_directories", Bug::IgnoreLostDirectory),
    ("monotonic_reads", Bug::ReadTooEarly),
    ("no_panic", Bug::CommitOutOfRange),
    ("old_copies", Bug::CountBehind),
    ("plain_reads", Bug::DeleteKeepsKey),
    ("progress", Bug::RetryWithoutPause),
    ("quorum_check", Bug::LeadWithoutQuorum),
    ("renewals", Bug::RefuseRenewalInElection),
    ("revisions", Bug::DeleteWithoutRevision),
    ("service", Bug::DropDelayedWrite),
    ("snapshots", Bug::SnapshotOfOwnTerm),
    ("store_model", Bug::ListHiddenKeys),
    ("transfers", Bug::OfferDamagedFileAgain),
];

/// Unit tests prove that these fire. `repetition` needs more seeds than fit here, and `fairness` and
/// `isolation` guard code of the driver, which has no planted bugs. No planted bug removes the guard
/// files that `takeover_guard` checks.
const PROVEN_ELSEWHERE: [&str; 4] = ["fairness", "isolation", "repetition", "takeover_guard"];

/// Ordinary runs find this bug about once in a thousand, so `regressions.rs` sets its options.
const FOUND_WITH_OPTIONS: Bug = Bug::ForgetFounders;

/// The oracles that [`oracle_names`] cannot find in the sources.
const BUILT_IN_ORACLES: [&str; 9] = [
    "explained_exit",
    "fault_halts",
    "guide",
    "liveness",
    "no_panic",
    "operations",
    "pipelines",
    "progress",
    "routines",
];

#[test]
fn swarm_finds_every_planted_bug_and_nothing_else() {
    let mut searches = Searches::resume();
    if let Ok(names) = env::var("SIM_BUGS") {
        let parse = |name| Target::named(name).unwrap_or_else(|| panic!("no search for {name:?}"));
        searches.run(names.split(',').map(parse).collect());
    } else {
        let bugs = Bug::SEARCHED.iter().filter(|bug| **bug != FOUND_WITH_OPTIONS);
        searches.run(bugs.map(|&bug| Target { bug, oracle: None }).collect());
        searches.run(searches.silent.iter().filter_map(|oracle| Target::named(oracle)).collect());
        let silent = searches.silent.iter().map(|oracle| format!("{oracle} finds no planted bug"));
        searches.failures.extend(silent);
    }
    assert!(searches.failures.is_empty(), "{:#?}", searches.failures);
}

/// A bug, and the oracle that must find it if not any may.
#[derive(Clone, Copy)]
struct Target {
    bug: Bug,
    oracle: Option<&'static str>,
}

impl Target {
    fn named(name: &str) -> Option<Self> {
        match PREEMPTED.iter().find(|(oracle, _)| *oracle == name) {
            Some(&(oracle, bug)) => Some(Self { bug, oracle: Some(oracle) }),
            None => parse_bug(name).ok().map(|bug| Self { bug, oracle: None }),
        }
    }

    fn name(self) -> String {
        self.oracle.map_or_else(|| format!("{:?}", self.bug), str::to_owned)
    }

    fn run(self, seed: u64) -> Report {
        let world = world_of(self.bug);
        let mut scenario = world.scenario(seed);
        let (WorldKind::Lockstep, Some(oracle)) = (world, self.oracle) else {
            return world.run(&scenario, false);
        };
        // Its violations would end a step before the other oracles have seen it.
        scenario.options.skips_views = 1;
        lockstep::run_with_oracle(&scenario, oracle)
    }

    /// Whether a run in which this oracle has fired ends the search.
    fn accepts(self, oracle: &str) -> bool {
        oracle != PASSED && self.oracle.is_none_or(|wanted| wanted == oracle)
    }
}

/// The verdict of a run in which no oracle has fired.
const PASSED: &str = "-";

fn verdict(report: &Report) -> &'static str {
    report.violation.as_ref().map_or(PASSED, |(_, violation)| violation.oracle)
}

struct Searches {
    /// For each target, the seeds that have found it in earlier builds, the latest first.
    hints: Cache,
    /// The verdict of each run of this build.
    verdicts: Cache,
    /// The oracles that have found nothing yet.
    silent: BTreeSet<String>,
    failures: BTreeSet<String>,
}

impl Searches {
    fn resume() -> Self {
        let built = env::current_exe().and_then(|path| path.metadata()?.modified());
        let built = built.expect("the test has a binary").duration_since(UNIX_EPOCH);
        let build = built.unwrap_or_default().as_nanos();
        let mut silent = oracle_names();
        assert!(silent.len() >= 20, "{silent:?} are the oracles");
        silent.retain(|oracle| !PROVEN_ELSEWHERE.contains(&oracle.as_str()));
        // `regressions.rs` proves that the oracles of the scripts fire.
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../regressions");
        for path in script_files(&folder).expect("the folder of regressions") {
            for (_, oracle) in &Script::load(&path).expect("a valid script").finds {
                silent.remove(oracle);
            }
        }
        Self {
            hints: Cache::open("planted-hints.txt"),
            verdicts: Cache::open(&format!("planted-verdicts-{build}.txt")),
            silent,
            failures: BTreeSet::new(),
        }
    }

    fn run(&mut self, mut targets: Vec<Target>) {
        let budget = env::var("SIM_RUNS").map_or(SEED_BUDGET, |it| it.parse().expect("a number"));
        let mut runs = 0;
        while runs < budget && !targets.is_empty() {
            runs = budget.min(2 * runs + 1);
            targets.retain(|target| !self.finds(*target, runs));
            let names = Vec::from_iter(targets.iter().map(|it| it.name())).join(",");
            println!("{} searches are left after {runs} runs each: {names}", targets.len());
        }
        let missed = targets.iter().map(|it| format!("{} is not found in {runs} runs", it.name()));
        self.failures.extend(missed);
    }

    /// Whether one of the first `runs` seeds of a target finds its bug.
    fn finds(&mut self, target: Target, runs: usize) -> bool {
        let (name, world) = (target.name(), world_of(target.bug));
        let hints = self.hints.seeds(&name);
        let others = suitable_seeds(target.bug, BASE_SEEDS[0]).filter(|it| !hints.contains(it));
        let seeds = Vec::from_iter(hints.iter().copied().chain(others).take(runs));
        for (at, &seed) in seeds.iter().enumerate() {
            let oracle = self.verdict_of_first(target, &seeds[at..]);
            if target.accepts(&oracle) && self.passes_without_bug(world, seed) {
                println!("{name}: found by {oracle} in run {}: --world {world} {seed}", at + 1);
                let older = hints.iter().filter(|it| **it != seed).take(2);
                self.hints
                    .set(&name, older.fold(seed.to_string(), |all, it| format!("{all} {it}")));
                self.silent.remove(&oracle);
                return true;
            }
        }
        false
    }

    /// The verdict of the first seed. If that is unknown, the seeds run until one finds the bug.
    fn verdict_of_first(&mut self, target: Target, seeds: &[u64]) -> String {
        let key = |seed| format!("{}/{seed}", target.name());
        let cores = thread::available_parallelism().map_or(1, usize::from);
        let jobs = cores.min(seeds.len() / SEEDS_PER_THREAD);
        loop {
            if let Some(verdict) = self.verdicts.get(&key(seeds[0])) {
                return verdict.to_owned();
            }
            let run = |at: u64| target.run(seeds[at as usize]);
            let mut record = |report: Report| {
                self.verdicts.set(&key(report.scenario.seed), verdict(&report).to_owned());
                !target.accepts(verdict(&report))
            };
            let search = || run_many(0, seeds.len() as u64, jobs, &run, &mut record);
            with_bug_for(Some(target.bug), target.oracle, search);
        }
    }

    fn passes_without_bug(&mut self, world: WorldKind, seed: u64) -> bool {
        let key = format!("{world}/{seed}");
        if self.verdicts.get(&key).is_none() {
            self.verdicts.set(&key, verdict(&world.run(&world.scenario(seed), false)).to_owned());
        }
        let passes = self.verdicts.get(&key) == Some(PASSED);
        if !passes {
            self.failures.insert(format!("--world {world} {seed} fails without a planted bug"));
        }
        passes
    }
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
