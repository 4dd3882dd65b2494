//! `digests`: checks that runs still have the digests that were recorded earlier.

use std::path::PathBuf;

use sim::runner::digests;

use super::output::print_line;
use super::{CommandResult, read, write};

/// Check the digests in a file, or write them.
#[derive(clap::Args)]
#[group(required = true, multiple = false)]
pub(crate) struct Digests {
    /// Repeat the runs in this file and compare their digests.
    #[arg(long, value_name = "FILE")]
    check: Option<PathBuf>,
    /// Write the digests of this build to this file.
    #[arg(long, value_name = "FILE")]
    write: Option<PathBuf>,
}

impl Digests {
    pub(crate) fn run(self) -> CommandResult {
        if let Some(path) = &self.check {
            let runs = digests::check(&read(path)?)?;
            print_line(format_args!("{runs} runs match the digests in {}", path.display()));
        }
        if let Some(path) = &self.write {
            write(path, &digests::generate())?;
        }
        Ok(None)
    }
}
