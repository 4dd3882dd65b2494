//! Prompts for passwords on standard input.

use std::io::{BufRead as _, IsTerminal as _, stdin};

use quorate_core::config::root_password::trim_password;
use rustix::termios::{
    LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcsetattr,
};
use tokio::signal::ctrl_c;
use tokio::task::spawn_blocking;

use crate::console::Console;
use crate::failure::CliError;

/// The exit status after Ctrl-C.
pub(crate) const INTERRUPTED: u8 = 130;

/// Prints `prompt` and reads a line from standard input, with terminal echo disabled.
pub(crate) async fn prompt(console: Console, prompt: &str) -> Result<String, CliError> {
    console.print(prompt);
    let original = disable_echo();
    let reading = spawn_blocking(|| {
        let mut line = String::new();
        stdin().read_line(&mut line).map(|_| line)
    });
    let read = tokio::select! {
        biased;
        read = reading => Some(read),
        _ = ctrl_c() => None,
    };
    if let Some(original) = original {
        let _ = tcsetattr(stdin(), OptionalActions::Flush, &original);
    }
    console.print("\n");
    match read {
        None => Err(CliError::with_status(INTERRUPTED, String::new())),
        Some(Ok(Ok(line))) => Ok(trim_password(&line).to_owned()),
        Some(Ok(Err(error))) => Err(CliError::new(format!("Error reading password: {error}\n"))),
        Some(Err(error)) => Err(CliError::new(format!("Error reading password: {error}\n"))),
    }
}

/// Asks for a password. Returns `None` without a terminal, and after Ctrl-C.
///
/// It installs no signal handler, which would keep Ctrl-C from ending the process later.
pub fn prompt_on_terminal() -> Option<String> {
    let original = tcgetattr(stdin()).ok()?;
    let mut hidden = original.clone();
    hidden.local_modes.remove(LocalModes::ECHO | LocalModes::ISIG);
    hidden.special_codes[SpecialCodeIndex::VEOL] = original.special_codes[SpecialCodeIndex::VINTR];
    tcsetattr(stdin(), OptionalActions::Flush, &hidden).ok()?;
    let console = Console::new();
    console.eprint("Password: ");
    let mut input = stdin().lock();
    let line = input.fill_buf().unwrap_or_default().to_vec();
    input.consume(line.len());
    let _ = tcsetattr(stdin(), OptionalActions::Flush, &original);
    console.eprint("\n");
    Some(String::from_utf8_lossy(line.strip_suffix(b"\n")?).into_owned())
}

/// Disables terminal echo, and returns the previous terminal settings.
fn disable_echo() -> Option<Termios> {
    let original = stdin().is_terminal().then(|| tcgetattr(stdin()).ok()).flatten()?;
    let mut hidden = original.clone();
    hidden.local_modes.remove(LocalModes::ECHO);
    tcsetattr(stdin(), OptionalActions::Flush, &hidden).ok()?;
    Some(original)
}
