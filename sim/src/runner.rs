//! Runs many seeds on several threads. Each run stays on one thread, so its result does not depend
//! on their number.

pub mod explanation;
#[cfg(feature = "planted")]
pub mod planted;
pub mod shrink;
pub mod timeline;

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::{fmt, thread};

use crate::report::Report;
use crate::runner::explanation::Explanation;
use crate::scenario::Scenario;
use crate::worlds::WorldKind;

/// A run with a violation, and its world. Displayed with an [`Explanation`], and the command that
/// reproduces it. A run that was not recorded is repeated for that.
#[derive(Clone, Debug)]
pub struct FailedRun(pub WorldKind, pub Report);

impl fmt::Display for FailedRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(world, report) = self;
        let Scenario { seed, options, .. } = &report.scenario;
        let mut report = report.clone();
        // The trace of a run that does not end would fill the memory.
        let has_ended = report.violation.as_ref().is_some_and(|(_, it)| it.oracle != "progress");
        if report.recording.is_empty() && has_ended {
            let repeated = world.run(&report.scenario, true);
            if repeated.digest == report.digest {
                report.recording = repeated.recording;
            }
        }
        write!(f, "{}", Explanation(*world, &report))?;
        if Scenario::with(*seed, options.clone()) != report.scenario {
            return write!(f, "its plan was not drawn from the seed: run the scenario file again");
        }
        #[cfg(feature = "planted")]
        let program = planted::program();
        #[cfg(not(feature = "planted"))]
        let program = "sim --";
        let settings = options.diff(&world.options(*seed));
        let settings = settings.iter().map(|(name, value)| format!(" --set {name}={value}"));
        let source = format!("--world {world} {seed}{}", String::from_iter(settings));
        // The default profile rebuilds fastest after an edit, and one run needs no optimization.
        writeln!(f, "run it again: cargo run -p {program} replay {source}")?;
        let file = format!("{world}-{seed}.json");
        write!(f, "shrink it:    cargo run --profile gate -p {program} shrink {source} -o {file}")
    }
}

/// Runs `count` seeds from `first` on, on `jobs` threads, and passes each report to `on_report`.
/// Stops early once `on_report` returns false. `run` runs one seed.
pub fn run_many(
    first: u64,
    count: u64,
    jobs: usize,
    run: &(dyn Fn(u64) -> Report + Sync),
    on_report: &mut (dyn FnMut(Report) -> bool + Send),
) {
    let next = AtomicU64::new(0);
    let stop = AtomicBool::new(false);
    let on_report = Mutex::new(on_report);
    thread::scope(|scope| {
        for _ in 0..jobs.max(1) {
            scope.spawn(|| {
                loop {
                    let at = next.fetch_add(1, Ordering::Relaxed);
                    if at >= count || stop.load(Ordering::Relaxed) {
                        break;
                    }
                    let report = run(first.wrapping_add(at));
                    let mut on_report = on_report.lock().expect("no holder of this lock panics");
                    if !on_report(report) {
                        stop.store(true, Ordering::Relaxed);
                    }
                }
            });
        }
    });
}

/// Runs `count` seeds from 0 on, on all processors, and returns their reports.
///
/// # Errors
/// The first run that had a violation.
pub fn run_checked(
    world: WorldKind,
    count: u64,
    scenario: &(dyn Fn(u64) -> Scenario + Sync),
) -> Result<Vec<Report>, Box<FailedRun>> {
    let jobs = thread::available_parallelism().map_or(1, usize::from);
    let mut reports = Vec::new();
    let mut failure = None;
    run_many(0, count, jobs, &|seed| world.run(&scenario(seed), false), &mut |report| {
        if report.violation.is_some() {
            failure.get_or_insert_with(|| Box::new(FailedRun(world, report)));
        } else {
            reports.push(report);
        }
        failure.is_none()
    });
    failure.map_or(Ok(reports), Err)
}
