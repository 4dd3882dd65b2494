//! Turns untrusted bytes, such as keys and user names, into one line of printable text.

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
