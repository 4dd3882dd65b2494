//! Writes to standard output and standard error.
//!
//! Writes can fail: the terminal is closed, the journal exits, or the disk with the log is full.
//! `println!` would panic in those cases, so the binary never uses it.

use std::fmt::Display;
use std::io::{ErrorKind, Write as _, stderr, stdout};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};

use quorate_core::base::error::Refusal;

/// Writes a line to standard output, and ignores errors.
pub(crate) fn line(line: impl Display) {
    let _ = writeln!(stdout(), "{line}");
}

static ARE_MESSAGES_JSON: AtomicBool = AtomicBool::new(false);

/// Chooses the format of all later [messages](message).
pub(crate) fn format_messages_as_json(is_json: bool) {
    ARE_MESSAGES_JSON.store(is_json, Ordering::Relaxed);
}

/// Writes what a long command has to say meanwhile: a line, or a line with a JSON object.
pub(crate) fn message(text: &str) {
    match ARE_MESSAGES_JSON.load(Ordering::Relaxed) {
        true => line(serde_json::json!({ "message": text })),
        false => line(text),
    }
}

/// Writes a line to standard error, and ignores errors.
pub(crate) fn error(line: impl Display) {
    let _ = writeln!(stderr(), "{line}");
}

/// Writes a refusal and its hints to standard error.
pub(crate) fn refusal(refusal: &Refusal) {
    error(format_args!("quorate: {}", refusal.message));
    for hint in &refusal.hints {
        error(format_args!("  hint: {hint}"));
    }
}

/// Writes a command's output to standard output. A broken pipe is ignored. Any other error is
/// printed and sets the exit status.
pub(crate) fn text(text: &str) -> ExitCode {
    let mut out = stdout();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Err(cause) if cause.kind() != ErrorKind::BrokenPipe => {
            error(format_args!("quorate: cannot write to standard output: {cause}"));
            ExitCode::FAILURE
        }
        _ => ExitCode::SUCCESS,
    }
}
