//! The subcommands that run scripts with planted bugs.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use sim_planted::report::record::TraceLine;
use sim_planted::runner::planted::{Bug, check_regression, parse_bug, with_bug};
use sim_planted::worlds::script::{REGRESSION_SEEDS, Script, script_files};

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
    pub(crate) fn run(self) -> Result<ExitCode, String> {
        let all = || script_files(Path::new("sim/regressions"));
        let mut status = ExitCode::SUCCESS;
        for path in if self.files.is_empty() { all()? } else { self.files } {
            let failures = check_regression(&Script::load(&path)?, 0..self.seeds);
            println!(
                "{} {}",
                if failures.is_empty() { "ok    " } else { "FAILED" },
                path.display()
            );
            for failure in failures {
                println!("       {failure}");
                status = ExitCode::FAILURE;
            }
        }
        Ok(status)
    }
}

/// Run a script once and print the event log.
#[derive(clap::Args)]
pub(crate) struct Replay {
    /// The script.
    file: PathBuf,
    /// The seed of the run.
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// The bug to enable. Default: none.
    #[arg(long, value_parser = parse_bug)]
    bug: Option<Bug>,
}

impl Replay {
    pub(crate) fn run(self) -> Result<ExitCode, String> {
        let script = Script::load(&self.file)?;
        let report = with_bug(self.bug, || script.run(self.seed, true));
        for entry in &report.recording {
            println!("{}", TraceLine(entry));
        }
        let Some((_, violation)) = report.violation else { return Ok(ExitCode::SUCCESS) };
        println!("\n{violation}");
        Ok(ExitCode::FAILURE)
    }
}
