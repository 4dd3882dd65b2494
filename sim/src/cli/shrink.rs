//! `shrink`: reduces a failing run.

use std::path::PathBuf;

use indicatif::{ProgressBar, ProgressStyle};
use sim::worlds::scenario_file;

use super::output::print_line;
use super::source::ScenarioArgs;
use super::{CommandResult, write};

const STYLE: &str = "{wide_bar} {pos} of at most {len} runs";

/// Reduce a failing run: fewer clients, faults, options and members, and less time.
#[derive(clap::Args)]
pub(crate) struct Shrink {
    #[command(flatten)]
    source: ScenarioArgs,
    /// File for the scenario. It is written after each step, so you can interrupt the search. Default: standard output.
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Maximum number of runs.
    #[arg(long, default_value_t = 1000)]
    tries: u64,
}

impl Shrink {
    pub(crate) fn run(self) -> CommandResult {
        let (world, scenario) = self.source.scenario()?;
        let style = ProgressStyle::with_template(STYLE).expect("the template is valid");
        let bar = ProgressBar::new(self.tries).with_style(style);
        let run = |scenario: &_| {
            bar.inc(1);
            world.run(scenario, false)
        };
        let mut saved = Ok(());
        let mut on_step = |step: String, best: &_| {
            bar.suspend(|| eprintln!("{step}"));
            if let (Some(path), Ok(())) = (&self.output, &saved) {
                saved = write(path, &scenario_file::encode(world, best));
            }
        };
        // A member that panics does so in every run, and would fill the terminal.
        std::panic::set_hook(Box::new(|_| {}));
        let shrunk = sim::runner::shrink::shrink(&scenario, &run, self.tries, &mut on_step);
        let _ = std::panic::take_hook();
        bar.finish_and_clear();
        saved?;
        let Some(shrunk) = shrunk else {
            return Err(format!("this run of {world} has no violation; check --world and --set"));
        };
        let seed = shrunk.scenario.seed;
        eprintln!("after {} runs, {} still fires with seed {seed}", shrunk.runs, shrunk.oracle);
        if self.output.is_none() {
            print_line(scenario_file::encode(world, &shrunk.scenario).trim_end());
        }
        Ok(None)
    }
}
