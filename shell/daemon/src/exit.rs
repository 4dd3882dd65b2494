//! Prints the result of a command and turns it into an exit status.

use std::process::ExitCode;

use quorate_core::base::error::Refusal;
use quorate_core::interface::Exit;
use tracing::{error, info};

use crate::console;
use crate::flags::CommandLine;
use crate::logging;

/// Runs a one-shot command that has no log. Prints the command line's warnings, then the result.
pub(crate) fn run_command(
    cli: &CommandLine,
    work: impl FnOnce(&CommandLine) -> Result<Vec<String>, Refusal>,
) -> Result<ExitCode, Refusal> {
    for notice in &cli.notices {
        console::error(format_args!("quorate: warning: {notice}"));
    }
    for line in work(cli)? {
        console::line(line);
    }
    Ok(ExitCode::SUCCESS)
}

/// Prints a refusal and returns its exit status.
pub(crate) fn refuse(refusal: &Refusal) -> ExitCode {
    print_refusal(refusal);
    ExitCode::from(refusal.code())
}

/// Reports why a member exited, and returns the exit status.
pub(crate) fn print_exit(exit: &Exit) -> ExitCode {
    match exit {
        Exit::Stopped { lines } => {
            for line in lines {
                info!("{line}");
            }
        }
        Exit::Refused(refusal) | Exit::Fault(refusal) => print_refusal(refusal),
    }
    ExitCode::from(exit.code())
}

fn print_refusal(refusal: &Refusal) {
    if logging::bypasses_stderr() {
        // The log goes elsewhere, so it needs its own copy of the reason.
        let hints: String = refusal.hints.iter().map(|hint| format!("; {hint}")).collect();
        error!("{}{hints}", refusal.message);
    }
    console::error(format_args!("quorate: {}", refusal.message));
    for hint in &refusal.hints {
        console::error(format_args!("  hint: {hint}"));
    }
}
