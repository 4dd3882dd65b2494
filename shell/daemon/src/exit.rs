//! How a command ends: its last output and its exit status.

use std::process::ExitCode;

use quorate_core::base::error::Refusal;
use quorate_core::interface::Exit;
use tracing::{error, info};

use crate::console;
use crate::flags::CommandLine;
use crate::logging;

/// Runs a command that has no log. Prints the notices about its command line first, then its result
/// or why it was refused.
pub(crate) fn run_command(
    parsed: &CommandLine,
    work: impl FnOnce(&CommandLine) -> Result<Vec<String>, Refusal>,
) -> ExitCode {
    for notice in &parsed.notices {
        console::error(format_args!("quorate: warning: {notice}"));
    }
    match work(parsed) {
        Ok(lines) => {
            lines.iter().for_each(console::line);
            ExitCode::SUCCESS
        }
        Err(refusal) => refuse(&refusal),
    }
}

/// Prints a refusal and returns its exit status.
pub(crate) fn refuse(refusal: &Refusal) -> ExitCode {
    print_refusal(refusal);
    ExitCode::from(refusal.code())
}

/// Reports how a member ended, and returns the exit status.
pub(crate) fn print_exit(exit: &Exit) -> ExitCode {
    match exit {
        Exit::Stopped { lines } => lines.iter().for_each(|line| info!("{line}")),
        Exit::Refused(refusal) | Exit::Fault(refusal) => print_refusal(refusal),
    }
    ExitCode::from(exit.code())
}

fn print_refusal(refusal: &Refusal) {
    if logging::bypasses_stderr() {
        // Standard error does not have the log, so the log needs the reason too.
        let hints: String = refusal.hints.iter().map(|hint| format!("; {hint}")).collect();
        error!("{}{hints}", refusal.message);
    }
    console::error(format_args!("quorate: {}", refusal.message));
    for hint in &refusal.hints {
        console::error(format_args!("  hint: {hint}"));
    }
}
