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
    for line in work(cli).map_err(|refusal| cli.with_help_hint(refusal))? {
        console::line(line);
    }
    Ok(ExitCode::SUCCESS)
}

/// Prints a fatal error with its hints, and returns the exit status.
pub(crate) fn report_fatal(fatal: &Refusal) -> ExitCode {
    print_fatal(fatal);
    ExitCode::from(fatal.code())
}

/// Reports why a member exited, and returns the exit status.
pub(crate) fn print_exit(exit: &Exit) -> ExitCode {
    match exit {
        Exit::Stopped(cause) => {
            for line in cause.log_lines() {
                info!(event = "stopped", "{line}");
            }
        }
        Exit::Refused(fatal, _) | Exit::Fault(fatal) => print_fatal(fatal),
    }
    ExitCode::from(exit.code())
}

fn print_fatal(fatal: &Refusal) {
    if logging::bypasses_stderr() {
        // The log goes elsewhere, so it needs its own copy of the reason.
        let hints: String = fatal.hints.iter().map(|hint| format!("; {hint}")).collect();
        error!(event = "fatal_error", "{}{hints}", fatal.message);
    }
    console::refusal(fatal);
}
