//! The search for planted bugs, which proves that ordinary random runs find typical bugs.
//!
//! Each bug is enabled alone. From several unrelated base seeds, ordinary runs follow until an
//! oracle fires. The search skips the seeds whose options are unlikely to reach the bug.
//!
//! The bugs of regressions are not searched for: [`check_regression`] runs their scripts instead.

mod aims;

use std::ops::Range;
use std::panic;
use std::sync::{Mutex, PoisonError};

pub use aims::world_of;
pub use quorate_core::planted::Bug;
use quorate_core::planted::{choose, enable_assertions, is};

use crate::worlds::script::Script;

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

/// The maximum number of runs from each base.
pub const SEED_BUDGET: usize = 300;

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

/// The oracle that reports a failed assertion.
pub const NO_PANIC: &str = "no_panic";

/// Calls `work` with one bug enabled, or none.
pub fn with_bug<T>(bug: Option<Bug>, work: impl FnOnce() -> T) -> T {
    with_bug_for(bug, None, work)
}

/// Like [`with_bug`], to see whether `oracle` finds the bug. A debug assertion of the core would end the
/// run before any other oracle has seen the harm, so those are off then.
pub fn with_bug_for<T>(bug: Option<Bug>, oracle: Option<&str>, work: impl FnOnce() -> T) -> T {
    let _guard = ACTIVE_BUG.lock().unwrap_or_else(PoisonError::into_inner);
    enable_assertions(oracle.is_none_or(|oracle| oracle == NO_PANIC));
    // A panic of a member counts as a detection. Its message would only fill the terminal.
    let hook = panic::take_hook();
    panic::set_hook(Box::new(|_| {}));
    choose(bug);
    let result = work();
    choose(None);
    enable_assertions(true);
    panic::set_hook(hook);
    result
}

/// Runs a regression for each seed: it must be clean without a bug, and each of its bugs must fire
/// the named oracle. Describes the runs for which that does not hold.
pub fn check_regression(script: &Script, seeds: Range<u64>) -> Vec<String> {
    let check = |label: &str, bug, oracle| -> Vec<String> {
        let check_seed = |seed| {
            let error = with_bug_for(bug, oracle, || script.check(seed, oracle)).err()?;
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

/// The arguments of `cargo run -p` that select this build, and the bug that is enabled.
pub(super) fn program() -> String {
    let bug = Bug::SEARCHED.iter().chain(Bug::REGRESSIONS).find(|bug| is(**bug));
    format!("sim-planted --{}", bug.map(|bug| format!(" --bug {bug:?}")).unwrap_or_default())
}

/// A run that has found a bug.
#[derive(Clone, Copy, Debug)]
pub struct Detection {
    /// Its seed, in the [world of the bug](world_of).
    pub seed: u64,
    /// The oracle that fired.
    pub oracle: &'static str,
    /// How many runs the search has taken.
    pub runs: usize,
}

/// How to search for a bug.
#[derive(Clone, Copy, Debug)]
pub struct Search<'a> {
    /// The first seeds of independent searches.
    pub bases: &'a [u64],
    /// The maximum number of runs from each base.
    pub budget: usize,
}

impl Search<'_> {
    /// Searches for a bug from each base, on a thread of its own.
    pub fn run(&self, bug: Bug) -> Vec<Option<Detection>> {
        with_bug(Some(bug), || {
            std::thread::scope(|scope| {
                let spawn = |&base| scope.spawn(move || self.run_from(bug, base));
                let threads: Vec<_> = self.bases.iter().map(spawn).collect();
                threads
                    .into_iter()
                    .map(|thread| thread.join().expect("a run catches its panics"))
                    .collect()
            })
        })
    }

    fn run_from(&self, bug: Bug, base: u64) -> Option<Detection> {
        let world = world_of(bug);
        suitable_seeds(bug, base).take(self.budget).zip(1..).find_map(|(seed, runs)| {
            let (_, violation) = world.run(&world.scenario(seed), false).violation?;
            Some(Detection { seed, oracle: violation.oracle, runs })
        })
    }
}

/// The seeds from `base` on whose runs have the features that a bug needs.
pub fn suitable_seeds(bug: Bug, base: u64) -> impl Iterator<Item = u64> {
    (base..).filter(move |seed| aims::suits(bug, &world_of(bug).options(*seed)))
}
