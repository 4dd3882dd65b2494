//! `shrink`: reduces a failing run.

use std::path::PathBuf;

use sim::worlds::scenario_file;

use super::output::print_line;
use super::source::ScenarioArgs;
use super::{CommandResult, write};

/// Reduce a failing run: fewer faults, options and members, and less time.
#[derive(clap::Args)]
pub(crate) struct Shrink {
    #[command(flatten)]
    source: ScenarioArgs,
    /// File for the scenario. Default: standard output.
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Maximum number of runs.
    #[arg(long, default_value_t = 1000)]
    tries: u64,
}

impl Shrink {
    pub(crate) fn run(self) -> CommandResult {
        let (world, scenario) = self.source.scenario()?;
        let run = |scenario: &_| world.run(scenario, false);
        // A member that panics does so in every run, and would fill the terminal.
        std::panic::set_hook(Box::new(|_| {}));
        let shrunk = sim::runner::shrink::shrink(&scenario, &run, self.tries, &mut |message| {
            eprintln!("{message}");
        });
        let _ = std::panic::take_hook();
        let Some(shrunk) = shrunk else { return Err("this run has no violation".to_owned()) };
        let seed = shrunk.scenario.seed;
        eprintln!("after {} runs, {} still fires with seed {seed}", shrunk.runs, shrunk.oracle);
        let json = scenario_file::encode(world, &shrunk.scenario);
        match &self.output {
            None => print_line(json.trim_end()),
            Some(path) => write(path, &json)?,
        }
        Ok(None)
    }
}
