//! `sim timeline`: renders a run as an HTML page.

use std::path::PathBuf;

use super::source::ScenarioArgs;
use super::{CommandResult, write};

/// Run once and draw the events in an HTML file for the browser.
#[derive(clap::Args)]
pub(crate) struct Timeline {
    #[command(flatten)]
    source: ScenarioArgs,
    /// File for the drawing.
    #[arg(short, long, value_name = "FILE.html")]
    output: PathBuf,
}

impl Timeline {
    pub(crate) fn run(self) -> CommandResult {
        let (world, report) = self.source.record()?;
        let html = sim::runner::timeline::html(world.name(), &report);
        write(&self.output, &html)?;
        Ok(report.violation.map(|(_, violation)| violation.kind))
    }
}
