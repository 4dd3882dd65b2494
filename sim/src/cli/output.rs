//! Standard output of the subcommands.

use std::fmt::Display;
use std::io::{self, ErrorKind, Write as _};
use std::process;

/// The status that a shell reports for a program that SIGPIPE killed.
const BROKEN_PIPE: i32 = 141;

/// Prints a line. If that fails, the process exits: silently if the reader has gone, as `head` does.
pub(super) fn print_line(line: impl Display) {
    let Err(error) = writeln!(io::stdout(), "{line}") else { return };
    if error.kind() == ErrorKind::BrokenPipe {
        process::exit(BROKEN_PIPE);
    }
    eprintln!("sim: cannot write to standard output: {error}");
    process::exit(2);
}
