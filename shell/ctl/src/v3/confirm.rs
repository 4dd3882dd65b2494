//! Asks before a command does something that is hard to take back.

use std::io::{IsTerminal as _, stdin};

use tokio::task::spawn_blocking;

use super::Context;
use super::error::{FAILED, error};
use crate::failure::CliError;

/// Succeeds if the command has `--yes`, or the user agrees at a terminal.
pub(super) async fn confirm<P>(context: &Context<'_, P>, question: &str) -> Result<(), CliError> {
    if context.line.flags.is_set("yes") {
        return Ok(());
    }
    let declined = || error(FAILED, "not confirmed; nothing was changed");
    if !stdin().is_terminal() {
        return Err(declined().hint("without a terminal, confirm with --yes"));
    }
    context.printer.console.eprint(format!("{question} [y/N] "));
    let line = spawn_blocking(|| stdin().lines().next()?.ok()).await.ok().flatten();
    let answer = line.unwrap_or_default().trim().to_lowercase();
    if matches!(answer.as_str(), "y" | "yes") { Ok(()) } else { Err(declined()) }
}
