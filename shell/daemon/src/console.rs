//! Writes to standard output and standard error.
//!
//! Either may fail: a terminal is closed, a journal goes away, a disk with the log is full.
//! `println!` panics then, so nothing here uses it.

use std::fmt::Display;
use std::io::{ErrorKind, Write as _, stderr, stdout};
use std::process::ExitCode;

/// Writes a line to standard output, and ignores errors.
pub(crate) fn line(line: impl Display) {
    let _ = writeln!(stdout(), "{line}");
}

/// Writes a line to standard error, and ignores errors.
pub(crate) fn error(line: impl Display) {
    let _ = writeln!(stderr(), "{line}");
}

/// Writes requested text to standard output. The reader may close it early. Any other error is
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
