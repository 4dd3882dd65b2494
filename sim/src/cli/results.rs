//! `results`: adds up results files.

use std::path::PathBuf;

use sim::runner::results::{ResultsFile, Totals};

use super::CommandResult;
use super::output::print_line;

/// Add up results files. Each seed of a world counts once.
#[derive(clap::Args)]
pub(crate) struct Results {
    /// Files written by `run --results`.
    #[arg(required = true)]
    files: Vec<PathBuf>,
}

impl Results {
    pub(crate) fn run(self) -> CommandResult {
        let mut sum = Totals::default();
        for path in &self.files {
            let (batches, warnings) = ResultsFile::read(path).map_err(|e| e.to_string())?;
            for message in warnings {
                eprintln!("sim: {message}");
            }
            for batch in &batches {
                sum.add(batch);
            }
        }
        print_line(sum);
        Ok(None)
    }
}
