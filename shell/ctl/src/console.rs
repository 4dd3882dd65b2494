//! Writes the client's output, escaping control characters for terminals.
//!
//! Keys, values and names are untrusted. With control characters they could rewrite the screen, or
//! worse, so a terminal gets escapes such as `\x1b`. Pipes and files get the bytes unchanged,
//! because programs read them.

use std::borrow::Cow;
use std::fmt::{Display, Write as _};
use std::io::{self, IsTerminal as _, Write, stderr, stdout};

use crate::failure::hint_line;

/// The standard output and the standard error.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Console {
    out_is_terminal: bool,
    err_is_terminal: bool,
}

impl Console {
    pub(crate) fn new() -> Self {
        Self { out_is_terminal: stdout().is_terminal(), err_is_terminal: stderr().is_terminal() }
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
        let text = text.as_ref();
        let escaped = if self.err_is_terminal { escape_controls(text) } else { Cow::from(text) };
        let _ = stderr().lock().write_all(&escaped);
    }
}

/// Escapes control characters and invalid UTF-8, except for line feeds and tabs.
pub(crate) fn escape_controls(text: &[u8]) -> Cow<'_, [u8]> {
    let plain = |byte: &u8| matches!(byte, b' '..=b'~' | b'\n' | b'\t');
    if text.iter().all(plain) {
        return Cow::from(text);
    }
    let mut escaped = String::with_capacity(text.len() + 8);
    for chunk in text.utf8_chunks() {
        for c in chunk.valid().chars() {
            match c {
                '\n' | '\t' => escaped.push(c),
                c if c.is_ascii_control() => {
                    let _ = write!(escaped, "\\x{:02x}", u32::from(c));
                }
                c if c.is_control() || is_format_control(c) => {
                    let _ = write!(escaped, "\\u{{{:x}}}", u32::from(c));
                }
                c => escaped.push(c),
            }
        }
        for byte in chunk.invalid() {
            let _ = write!(escaped, "\\x{byte:02x}");
        }
    }
    Cow::from(escaped.into_bytes())
}

/// Whether a character is invisible, and may change text direction or break lines.
const fn is_format_control(c: char) -> bool {
    matches!(
        c,
        '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{2069}' | '\u{feff}'
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped_for_a_terminal() {
        for (text, escaped) in [
            (&b"plain\ttext\n"[..], "plain\ttext\n"),
            ("grüße 😀".as_bytes(), "grüße 😀"),
            (b"\x1b]0;title\x07\x1b[2J", "\\x1b]0;title\\x07\\x1b[2J"),
            (b"a\rb\x7f\x00", "a\\x0db\\x7f\\x00"),
            ("\u{9b}2J \u{202e}gpj".as_bytes(), "\\u{9b}2J \\u{202e}gpj"),
            (b"a\xffb", "a\\xffb"),
        ] {
            assert_eq!(String::from_utf8_lossy(&escape_controls(text)), escaped);
        }
    }
}
