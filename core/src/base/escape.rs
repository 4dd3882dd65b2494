//! Turns untrusted bytes, such as keys and user names, into printable text.

use alloc::borrow::Cow;
use alloc::string::String;
use core::fmt::Write as _;

/// Escapes invalid UTF-8 and all characters that could control a terminal, break a line, or change
/// the direction of text. Backslashes and quotes are escaped too, so the result is unambiguous.
pub(crate) fn escape(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for c in chunk.valid().chars() {
            let _ = match c {
                '\\' | '"' => write!(text, "\\{c}"),
                c if c.is_ascii_control() => write!(text, "\\x{:02x}", u32::from(c)),
                c if c.is_control() || is_invisible(c) => write!(text, "{}", c.escape_unicode()),
                c => text.write_char(c),
            };
        }
        for byte in chunk.invalid() {
            let _ = write!(text, "\\x{byte:02x}");
        }
    }
    text
}

/// Escapes control characters and invalid UTF-8, except for line feeds and tabs.
pub fn escape_controls(text: &[u8]) -> Cow<'_, [u8]> {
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
                c if c.is_control() || is_invisible(c) => {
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

const fn is_invisible(c: char) -> bool {
    matches!(
        c,
        '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}'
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

    #[test]
    fn only_unsafe_characters_are_escaped() {
        for (bytes, text) in [
            ("/grüße/<b>😀".as_bytes(), "/grüße/<b>😀"),
            (b"a\r\nb\0\x1b[2J\x7f", r"a\x0d\x0ab\x00\x1b[2J\x7f"),
            ("\u{9b}\u{202e}\u{2028}".as_bytes(), r"\u{9b}\u{202e}\u{2028}"),
            (b"\xff\xc3", r"\xff\xc3"),
            (br#"\x1b""#, r#"\\x1b\""#),
        ] {
            assert_eq!(escape(bytes), text);
        }
    }
}
