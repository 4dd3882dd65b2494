//! `sim replay`: runs one scenario and prints its event log.

use sim::report::record::TraceLine;
use sim::runner::FailedRun;
use sim::runner::explanation::Explanation;

use super::CommandResult;
use super::output::print_line;
use super::source::ScenarioArgs;

/// Run once and print the event log.
#[derive(clap::Args)]
pub(crate) struct Replay {
    #[command(flatten)]
    source: ScenarioArgs,
    /// Print all counters. Excuses are always printed.
    #[arg(long)]
    stats: bool,
}

impl Replay {
    pub(crate) fn run(self) -> CommandResult {
        let (world, report) = self.source.record()?;
        for recorded in &report.recording {
            print_line(TraceLine(recorded));
        }
        let scenario = &report.scenario;
        print_line(format_args!("\nseed {}, options:\n{}", scenario.seed, scenario.options));
        let counters = report.stats.summary(self.stats);
        print_line(format_args!("{counters}\ndigest {:016x}", report.digest));
        if let Some(excused) = &report.excused {
            print_line(format_args!("\nno verdict: {excused}"));
        }
        let Some((_, violation)) = &report.violation else { return Ok(None) };
        let kind = violation.kind;
        // The explanation abbreviates long values.
        print_line(format_args!("\n{violation}\n"));
        if self.source.is_script() {
            print_line(Explanation(world, &report));
        } else {
            print_line(FailedRun(world, report));
        }
        Ok(Some(kind))
    }
}
