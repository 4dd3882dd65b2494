//! `sim run`: runs a range of seeds in parallel.

use std::thread;

use sim::oracles::Kind;
use sim::report::floors::silent_oracles;
use sim::rng::parse_seed;
use sim::runner::{FailedRun, run_many};
use sim::scenario::Scenario;
use sim::worlds::WorldKind;

use super::CommandResult;
use super::output::print_line;
use super::progress::RunProgress;
use super::settings::Overrides;

/// Run many seeds.
#[derive(clap::Args)]
pub(crate) struct Run {
    /// Number of seeds.
    #[arg(long, default_value_t = 1000)]
    seeds: u64,
    /// The first seed: a number or a commit hash.
    #[arg(long, default_value = "0", value_parser = parse_seed)]
    first: u64,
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
        let mut worst = None;
        for world in &self.world.0 {
            worst = worse(worst, self.run_in(*world)?);
            if worst.is_some() && !self.keep_going {
                break;
            }
        }
        Ok(worst)
    }

    fn run_in(&self, world: WorldKind) -> CommandResult {
        let first = self.first;
        if first.checked_add(self.seeds).is_none() {
            return Err(format!("there are fewer than {} seeds from {first} on", self.seeds));
        }
        self.settings.options(world, first)?;
        let run = |seed| {
            let options = self.settings.options(world, seed).expect("the settings were checked");
            world.run(&Scenario::with(seed, options), false)
        };
        let jobs =
            self.jobs.unwrap_or_else(|| thread::available_parallelism().map_or(1, usize::from));
        let mut progress = RunProgress::new(world.name(), self.seeds);
        let mut worst = None;
        let mut failures = Vec::new();
        run_many(first, self.seeds, jobs, &run, &mut |report| {
            progress.add(&report.stats);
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
            kind.is_none() || self.keep_going
        });
        progress.finish(world.name(), self.stats);
        // The totals are long, and a CI system may keep only the end of the output.
        for (seed, oracle) in failures {
            print_line(format_args!("FAILED: {} seed {seed}, by {oracle}", world.name()));
        }
        // The ceilings and the floors hold for the options as they are drawn.
        if !self.settings.assignments().is_empty() {
            return Ok(worst);
        }
        for (excuse, runs) in &progress.stats.excuses {
            if excuse.exceeds_ceiling(*runs, progress.done) {
                print_line(format_args!("FAILED: {world} needs the excuse {excuse:?} too often"));
                worst = worse(worst, Some(Kind::Liveness));
            }
        }
        for oracle in silent_oracles(world.name(), &progress.runs_with, progress.done) {
            print_line(format_args!("FAILED: in {world}, too few runs have a verdict of {oracle}"));
            worst = worse(worst, Some(Kind::Liveness));
        }
        Ok(worst)
    }
}

/// The worse of two kinds: safety before crashes before liveness.
fn worse(one: Option<Kind>, other: Option<Kind>) -> Option<Kind> {
    let order = [Kind::Safety, Kind::Crash, Kind::Liveness];
    order.into_iter().find(|kind| one == Some(*kind) || other == Some(*kind))
}
