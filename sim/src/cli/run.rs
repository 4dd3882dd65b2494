//! `sim run`: runs a range of seeds in parallel.

use std::path::PathBuf;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use sim::oracles::Kind;
use sim::report::Report;
use sim::rng::parse_seed;
use sim::runner::results::{FinishedRuns, Origin, ResultsFile};
use sim::runner::{FailedRun, run_many};
use sim::scenario::Scenario;
use sim::worlds::WorldKind;

use super::CommandResult;
use super::output::print_line;
use super::progress::RunProgress;
use super::settings::Overrides;

/// How often results are saved, in real time. An interrupted batch loses at most this much.
const APPEND_INTERVAL: Duration = Duration::from_secs(30);

/// Run many seeds.
#[derive(clap::Args)]
pub(crate) struct Run {
    /// Number of seeds.
    #[arg(long, default_value_t = 1000)]
    seeds: u64,
    /// The first seed: a number, a commit hash, or `next` for the one after the last in the results
    /// file.
    #[arg(long, default_value = "0", value_parser = parse_first)]
    first: FirstSeed,
    /// The world to run in: lockstep, world, bootstrap, migration, or all, one after the other.
    #[arg(long, default_value = "lockstep", value_parser = parse_worlds)]
    world: Worlds,
    /// Number of threads. Default: one for each core.
    #[arg(long)]
    jobs: Option<usize>,
    #[command(flatten)]
    settings: Overrides,
    /// Continue after a failure.
    #[arg(long)]
    keep_going: bool,
    /// Print all counters, the branches of boot and recovery, and the excuses of each seed.
    #[arg(long)]
    stats: bool,
    /// Append the results to this file, at least every 30 seconds.
    #[arg(long, value_name = "FILE")]
    results: Option<PathBuf>,
}

#[derive(Clone, Copy)]
enum FirstSeed {
    Seed(u64),
    Next,
}

fn parse_first(text: &str) -> Result<FirstSeed, String> {
    if text == "next" { Ok(FirstSeed::Next) } else { parse_seed(text).map(FirstSeed::Seed) }
}

fn parse_worlds(text: &str) -> Result<Worlds, String> {
    let worlds = match text {
        "all" => WorldKind::ALL.to_vec(),
        name => vec![WorldKind::parse(name)?],
    };
    Ok(Worlds(worlds))
}

/// The worlds to run in, one after the other.
#[derive(Clone)]
struct Worlds(Vec<WorldKind>);

impl Run {
    pub(crate) fn run(self) -> CommandResult {
        let mut results = self.open_results()?;
        let mut worst = None;
        for world in &self.world.0 {
            worst = worse(worst, self.run_in(*world, results.as_mut())?);
            if worst.is_some() && !self.keep_going {
                break;
            }
        }
        Ok(worst)
    }

    fn open_results(&self) -> Result<Option<ResultsFile>, String> {
        let Some(path) = &self.results else { return Ok(None) };
        let results = ResultsFile::open(path).map_err(|e| e.to_string())?;
        for message in results.warnings() {
            eprintln!("sim: {message}");
        }
        Ok(Some(results))
    }

    fn first_seed(&self, world: WorldKind, results: Option<&ResultsFile>) -> Result<u64, String> {
        let first = match (self.first, results) {
            (FirstSeed::Seed(seed), _) => seed,
            (FirstSeed::Next, None) => return Err("--first next needs --results".to_owned()),
            (FirstSeed::Next, Some(results)) => {
                results.next_seed(world.name()).map_err(|e| e.to_string())?
            }
        };
        let enough = first.checked_add(self.seeds).is_some();
        enough
            .then_some(first)
            .ok_or_else(|| format!("there are fewer than {} seeds from {first} on", self.seeds))
    }

    fn run_in(&self, world: WorldKind, results: Option<&mut ResultsFile>) -> CommandResult {
        let first = self.first_seed(world, results.as_deref())?;
        self.settings.options(world, first)?;
        let run = |seed| {
            let options = self.settings.options(world, seed).expect("the settings were checked");
            world.run(&Scenario::with(seed, options), false)
        };
        let mut writer = results.map(|results| {
            let origin = Origin {
                commit: git(&["rev-parse", "HEAD"]),
                dirty: git(&["status", "--porcelain"]).is_some_and(|changes| !changes.is_empty()),
                settings: self.settings.assignments(),
                world: world.name().to_owned(),
            };
            let finished = FinishedRuns::new(origin, first);
            ResultsWriter { results, finished, since: Instant::now() }
        });
        let jobs =
            self.jobs.unwrap_or_else(|| thread::available_parallelism().map_or(1, usize::from));
        let mut progress = RunProgress::new(world.name(), self.seeds);
        let mut worst = None;
        let mut error = None;
        let mut failures = Vec::new();
        run_many(first, self.seeds, jobs, &run, &mut |report| {
            progress.add(&report.stats);
            if let Some(writer) = &mut writer
                && let Err(e) = writer.add(&report)
            {
                error = Some(e);
            }
            if self.stats && !report.stats.excuses.is_empty() {
                progress.print(&format!(
                    "seed {}: {}",
                    report.scenario.seed,
                    report.stats.summary(false)
                ));
            }
            if let Some(excused) = &report.excused {
                progress
                    .print(&format!("seed {} has no verdict: {excused}\n", report.scenario.seed));
            }
            let kind = report.violation.as_ref().map(|(_, v)| v.kind);
            if let Some((_, violation)) = &report.violation {
                failures.push((report.scenario.seed, violation.oracle));
                progress.print(&format!("{}\n", FailedRun(world, report)));
            }
            worst = worse(worst, kind);
            error.is_none() && (kind.is_none() || self.keep_going)
        });
        progress.finish(world.name(), self.stats);
        // The totals are long, and a CI system may keep only the end of the output.
        for (seed, oracle) in failures {
            print_line(format_args!("FAILED: {} seed {seed}, by {oracle}", world.name()));
        }
        // The ceilings hold for the options as they are drawn.
        let is_ordinary = self.settings.assignments().is_empty();
        for (excuse, runs) in &progress.stats.excuses {
            if is_ordinary && excuse.exceeds_ceiling(*runs, progress.done) {
                print_line(format_args!("FAILED: {world} needs the excuse {excuse:?} too often"));
                worst = worse(worst, Some(Kind::Liveness));
            }
        }
        if let Some(writer) = writer {
            writer.close()?;
        }
        error.map_or(Ok(worst), Err)
    }
}

/// Runs git and returns its output, or `None` if it fails, as it does outside a repository.
fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}

/// The worse of two kinds: safety before crashes before liveness.
fn worse(one: Option<Kind>, other: Option<Kind>) -> Option<Kind> {
    let order = [Kind::Safety, Kind::Crash, Kind::Liveness];
    order.into_iter().find(|kind| one == Some(*kind) || other == Some(*kind))
}

/// Finished runs that are not yet in the results file.
struct ResultsWriter<'a> {
    results: &'a mut ResultsFile,
    finished: FinishedRuns,
    since: Instant,
}

impl ResultsWriter<'_> {
    fn wall_ms(&self) -> u64 {
        u64::try_from(self.since.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    fn add(&mut self, report: &Report) -> Result<(), String> {
        let stats = &report.stats;
        self.finished.add(report.scenario.seed, stats.simulated_ms, report.violation.is_some());
        if self.since.elapsed() < APPEND_INTERVAL {
            return Ok(());
        }
        if let Some(batch) = self.finished.take(self.wall_ms()) {
            self.since = Instant::now();
            self.results.append(batch).map_err(|e| e.to_string())?;
        }
        Ok(())
    }

    fn close(mut self) -> Result<(), String> {
        for batch in self.finished.take_all(self.wall_ms()) {
            self.results.append(batch).map_err(|e| e.to_string())?;
        }
        Ok(())
    }
}
