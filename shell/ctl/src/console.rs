//! Writes the client's output, escaping control characters for terminals.
//!
//! Keys, values and names are untrusted. With control characters they could rewrite the screen, or
//! worse, so a terminal gets escapes such as `\x1b`. Standard output that is a pipe or a file gets the
//! bytes unchanged, because programs read it. Standard error is always escaped: people read it later.

use std::borrow::Cow;
use std::fmt::Display;
use std::io::{self, IsTerminal as _, Write, stderr, stdout};

use quorate_core::base::escape::escape_controls;

use crate::failure::hint_line;

/// The standard output and the standard error.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Console {
    out_is_terminal: bool,
}

impl Console {
    pub(crate) fn new() -> Self {
        Self { out_is_terminal: stdout().is_terminal() }
    }

    /// Prints text and a line feed. The reader may have closed the pipe, which is no error here.
    pub(crate) fn println(self, text: impl AsRef<[u8]>) {
        self.print(text);
        self.print("\n");
    }

    /// Prints text without a line feed.
    pub(crate) fn print(self, text: impl AsRef<[u8]>) {
        let _ = self.try_print(text.as_ref());
    }

    /// Like [`Self::print`], but reports a closed pipe or a full disk.
    pub(crate) fn try_print(self, text: &[u8]) -> io::Result<()> {
        let escaped = if self.out_is_terminal { escape_controls(text) } else { Cow::from(text) };
        let mut out = stdout().lock();
        out.write_all(&escaped).and_then(|()| out.flush())
    }

    /// Writes an escape sequence, if standard output is a terminal.
    pub(crate) fn send_escape(self, sequence: &str) {
        if self.out_is_terminal {
            let _ = stdout().write_all(sequence.as_bytes());
        }
    }

    /// Prints a line of advice to standard error.
    pub(crate) fn hint(self, hint: impl Display) {
        self.eprint(hint_line(hint));
    }

    /// Says on standard error that a command has probably not done what the user meant.
    pub(crate) fn warn(self, warning: impl Display) {
        self.eprint(format!("warning: {warning}\n"));
    }

    /// Prints text to standard error, without a line feed.
    pub(crate) fn eprint(self, text: impl AsRef<[u8]>) {
        let _ = stderr().lock().write_all(&escape_controls(text.as_ref()));
    }
}
