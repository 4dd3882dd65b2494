//! The subcommands that only `sim-planted` has.

use std::path::{Path, PathBuf};

use sim::runner::planted::{
    self, BASE_SEEDS, Bug, Detection, SEED_BUDGET, check_regression, parse_bug, world_of,
};
use sim::worlds::script::{REGRESSION_SEEDS, Script, script_files};

use super::CommandResult;
use super::output::print_line;

/// Look for planted bugs with ordinary runs, and print the seeds that find them.
#[derive(clap::Args)]
pub(crate) struct Search {
    /// The bugs to look for. Default: all but those of regressions.
    #[arg(value_parser = parse_bug)]
    bugs: Vec<Bug>,
    /// Maximum number of runs from each base.
    #[arg(long, default_value_t = SEED_BUDGET)]
    budget: usize,
    /// Number of unrelated base seeds, up to 10.
    #[arg(long, default_value_t = 1)]
    bases: usize,
}

impl Search {
    pub(crate) fn run(self) -> CommandResult {
        let bases = &BASE_SEEDS[..self.bases.min(BASE_SEEDS.len())];
        let search = planted::Search { bases, budget: self.budget };
        let mut missed = Vec::new();
        for &bug in if self.bugs.is_empty() { Bug::SEARCHED } else { &self.bugs } {
            print_line(format_args!("{bug:?}: {}", bug.what()));
            for detection in search.run(bug) {
                let Some(Detection { seed, oracle, runs }) = detection else {
                    missed.push(bug);
                    continue;
                };
                let replay = format!("replay --bug {bug:?} --world {} {seed}", world_of(bug));
                print_line(format_args!("  found by {oracle} in run {runs}: {replay}"));
            }
        }
        if missed.is_empty() { Ok(None) } else { Err(format!("not found: {missed:?}")) }
    }
}

/// Check that scripts are clean without their bugs, and that each bug fires the named oracle.
#[derive(clap::Args)]
pub(crate) struct Regressions {
    /// The scripts. Default: all in sim/regressions.
    files: Vec<PathBuf>,
    /// Number of seeds.
    #[arg(long, default_value_t = REGRESSION_SEEDS)]
    seeds: u64,
}

impl Regressions {
    pub(crate) fn run(self) -> CommandResult {
        let all = || script_files(Path::new("sim/regressions"));
        let mut failed = 0;
        for path in if self.files.is_empty() { all()? } else { self.files } {
            let failures = check_regression(&Script::load(&path)?, 0..self.seeds);
            let verdict = if failures.is_empty() { "ok    " } else { "FAILED" };
            print_line(format_args!("{verdict} {}", path.display()));
            for failure in failures {
                print_line(format_args!("       {failure}"));
                failed += 1;
            }
        }
        if failed == 0 { Ok(None) } else { Err(format!("{failed} runs have failed")) }
    }
}
