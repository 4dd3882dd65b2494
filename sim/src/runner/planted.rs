//! The search for planted bugs, which proves that ordinary random runs find typical bugs.
//!
//! Each bug is enabled alone. From several unrelated base seeds, ordinary runs follow until an
//! oracle fires. The result is the number of seeds that this takes.
//!
//! The bugs of regressions are not searched for: [`check_regression`] runs their scripts instead.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};
use std::{fmt, panic, thread};

pub use quorate_core::planted::Bug;
use quorate_core::planted::choose;

use crate::worlds::script::Script;
use crate::worlds::{WorldKind, lockstep};

/// The base seeds of the searches: the first digits of π.
pub const BASE_SEEDS: [u64; 10] = [
    0x243f_6a88_85a3_08d3,
    0x1319_8a2e_0370_7344,
    0xa409_3822_299f_31d0,
    0x082e_fa98_ec4e_6c89,
    0x4528_21e6_38d0_1377,
    0xbe54_66cf_34e9_0c6c,
    0xc0ac_29b7_c97c_50dd,
    0x3f84_d5b5_b547_0917,
    0x9216_d5d9_8979_fb1b,
    0xd131_0ba6_98df_b5ac,
];

/// The maximum number of seeds tried from each starting seed.
pub const SEED_BUDGET: u64 = 300;

/// The bugs that show only among members of etcd.
const MIGRATION_BUGS: [Bug; 9] = [
    Bug::LogSessionsAmongEtcd,
    Bug::CheckpointAmongEtcd,
    Bug::ApplyOwnRules,
    Bug::KeepShortTtl,
    Bug::FinishUnasked,
    Bug::ReportLatestVersion,
    Bug::SendEmptyDatabase,
    Bug::OmitLeaseHeader,
    Bug::ConvertWithoutLock,
];

/// The bugs in code that only the driver calls, and those that show in planned operations.
const DRIVER_BUGS: [Bug; 4] = [
    Bug::SkipEventAfterChunk,
    Bug::TrustPeerBytes,
    Bug::ReadyBeforePromotion,
    Bug::DropRemovedAtOnce,
];

/// The world whose runs must find a bug.
pub fn world_of(bug: Bug) -> WorldKind {
    match bug {
        _ if MIGRATION_BUGS.contains(&bug) => WorldKind::Migration,
        _ if DRIVER_BUGS.contains(&bug) => WorldKind::Shell,
        _ => WorldKind::Lockstep,
    }
}

/// The number of seeds that each searched world has run from one base, by the world's name.
pub fn seeds_by_world(searches: &[BugSearch]) -> BTreeMap<&'static str, u64> {
    let mut worlds = BTreeMap::new();
    for search in searches {
        let seeds = worlds.entry(world_of(search.bug).name()).or_default();
        *seeds = search.seeds().1.max(*seeds);
    }
    worlds
}

/// The result of a search from one base.
#[derive(Clone, Debug)]
pub struct Detection {
    /// The oracle that fired; `None` if the budget was spent.
    pub oracle: Option<&'static str>,
    /// The position of the seed that found the bug; the base has position 1.
    pub seeds: u64,
    /// The simulated time of the search, in milliseconds.
    pub simulated_ms: u64,
}

/// The results of the search for one bug.
#[derive(Clone, Debug)]
pub struct BugSearch {
    /// The bug.
    pub bug: Bug,
    /// The results, in the order of the bases.
    pub detections: Vec<Detection>,
}

/// Only one bug can be enabled at a time.
static ACTIVE_BUG: Mutex<()> = Mutex::new(());

/// The planted bug with this name.
///
/// # Errors
/// There is none.
pub fn parse_bug(name: &str) -> Result<Bug, String> {
    let found = Bug::SEARCHED.iter().chain(Bug::REGRESSIONS).find(|bug| format!("{bug:?}") == name);
    found.copied().ok_or_else(|| format!("core/src/planted/bugs.rs has no bug {name:?}"))
}

/// Calls `work` with one bug enabled, or none.
pub fn with_bug<T>(bug: Option<Bug>, work: impl FnOnce() -> T) -> T {
    let _guard = ACTIVE_BUG.lock().unwrap_or_else(PoisonError::into_inner);
    // A panic of a member counts as a detection. Its message would only fill the terminal.
    let hook = panic::take_hook();
    panic::set_hook(Box::new(|_| {}));
    choose(bug);
    let result = work();
    choose(None);
    panic::set_hook(hook);
    result
}

/// Runs a regression for each seed: it must be clean without a bug, and each of its bugs must fire
/// the named oracle. Describes the runs for which that does not hold.
pub fn check_regression(script: &Script, seeds: Range<u64>) -> Vec<String> {
    let check = |label: &str, bug, oracle| -> Vec<String> {
        let check_seed = |seed| {
            let error = with_bug(bug, || script.check(seed, oracle)).err()?;
            Some(format!("seed {seed} {label}: {error}"))
        };
        seeds.clone().filter_map(check_seed).collect()
    };
    let mut failures = check("without a bug", None, None);
    if script.finds.is_empty() {
        failures.push("it names no bug: add `finds BUG by ORACLE`".to_owned());
    }
    for (name, oracle) in &script.finds {
        match parse_bug(name) {
            Ok(bug) => {
                failures.extend(check(&format!("with {name}"), Some(bug), Some(oracle.as_str())));
            }
            Err(error) => failures.push(error),
        }
    }
    failures
}

/// How to search for a bug.
#[derive(Clone, Copy, Debug)]
pub struct Search<'a> {
    /// The first seeds of independent searches.
    pub bases: &'a [u64],
    /// The maximum number of seeds from each base.
    pub budget: u64,
    /// The number of threads.
    pub jobs: usize,
    /// For each base, the [`Detection::seeds`] of an earlier search. That seed runs first.
    pub hints: &'a [u64],
    /// Count only the runs of `lockstep` in which this oracle fires. The others are then ignored.
    pub oracle: Option<&'static str>,
}

impl Search<'_> {
    /// Searches for a bug from each base.
    pub fn run(&self, bug: Bug) -> BugSearch {
        let next = AtomicUsize::new(0);
        let detections = Mutex::new(vec![None; self.bases.len()]);
        let work = || {
            while let at = next.fetch_add(1, Ordering::Relaxed)
                && let Some(base) = self.bases.get(at)
            {
                let detection = self.run_from(world_of(bug), *base, self.hints.get(at).copied());
                detections.lock().expect("no holder of this lock panics")[at] = Some(detection);
            }
        };
        with_bug(Some(bug), || {
            thread::scope(|scope| (0..self.jobs.max(1)).for_each(|_| drop(scope.spawn(work))));
        });
        let detections = detections.into_inner().expect("no holder of this lock panics");
        BugSearch { bug, detections: detections.into_iter().flatten().collect() }
    }

    fn run_from(&self, world: WorldKind, base: u64, hint: Option<u64>) -> Detection {
        let positions = 1..=self.budget;
        let hint = hint.filter(|hint| positions.contains(hint));
        let mut simulated_ms = 0;
        for seeds in hint.into_iter().chain(positions) {
            let mut scenario = world.scenario(base.wrapping_add(seeds - 1));
            let report = if let Some(oracle) = self.oracle {
                // Their violations would end a step before the other oracles have seen it.
                scenario.options.rule_checks = 0;
                scenario.options.skips_views = 1;
                lockstep::run_with_oracle(&scenario, oracle)
            } else {
                world.run(&scenario, false)
            };
            simulated_ms += report.stats.simulated_ms;
            let oracle = report.violation.map(|(_, violation)| violation.oracle);
            if oracle.is_some_and(|oracle| self.oracle.is_none_or(|wanted| wanted == oracle)) {
                return Detection { oracle, seeds, simulated_ms };
            }
        }
        Detection { oracle: None, seeds: self.budget, simulated_ms }
    }
}

impl BugSearch {
    /// Whether the bug was found from every base.
    pub fn succeeded(&self) -> bool {
        self.detections.iter().all(|detection| detection.oracle.is_some())
    }

    /// The oracles that fired, the most frequent first.
    pub fn oracles(&self) -> Vec<&'static str> {
        let fired: Vec<&str> =
            self.detections.iter().filter_map(|detection| detection.oracle).collect();
        let times = |oracle: &str| fired.iter().filter(|other| **other == oracle).count();
        let mut oracles = fired.clone();
        oracles.sort_by_key(|oracle| (std::cmp::Reverse(times(oracle)), *oracle));
        oracles.dedup();
        oracles
    }

    /// The median and the greatest number of seeds.
    pub fn seeds(&self) -> (u64, u64) {
        median_and_max(self.detections.iter().map(|detection| detection.seeds).collect())
    }

    /// The median and the greatest simulated time, in milliseconds.
    pub fn simulated_ms(&self) -> (u64, u64) {
        median_and_max(self.detections.iter().map(|detection| detection.simulated_ms).collect())
    }
}

/// For an even number of values, the lower middle one is the median.
fn median_and_max(mut values: Vec<u64>) -> (u64, u64) {
    values.sort_unstable();
    let middle = values.len().saturating_sub(1) / 2;
    (values.get(middle).copied().unwrap_or(0), values.last().copied().unwrap_or(0))
}

/// A row of the table that `sim-planted` prints.
impl fmt::Display for BugSearch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hours = |ms: u64| format!("{}.{:02}", ms / 3_600_000, ms % 3_600_000 / 36_000);
        let oracles: Vec<String> = self.oracles().iter().map(|o| format!("`{o}`")).collect();
        let (seeds, max) = self.seeds();
        let (time, longest) = self.simulated_ms();
        let missed = self.detections.iter().filter(|detection| detection.oracle.is_none()).count();
        write!(f, "| `{:?}` | {} | {} ", self.bug, self.bug.what(), oracles.join(", "))?;
        if missed > 0 {
            write!(f, "(missed from {missed} bases) ")?;
        }
        write!(f, "| {seeds} ({max}) | {} ({}) |", hours(time), hours(longest))
    }
}

/// The header of the table that `sim-planted` prints.
pub const TABLE_HEADER: &str = "\
| bug | what is wrong | found by | seeds | simulated hours |
|---|---|---|---|---|";
