//! JSON strings escaped exactly as by Go's `encoding/json`; `read` mimics Go's decoder.
//!
//! Clients compare responses as text, and the v2 snapshot must be identical on Quorate and etcd
//! members. Beyond what JSON requires, Go escapes `<`, `>`, `&`, U+2028 and U+2029. Of the control
//! characters, only tab, line feed and carriage return have a short form.

pub(crate) mod read;

use core::fmt::{self, Write};

use crate::base::scan;

/// Writes a string in quotes. Each byte that is not UTF-8 becomes U+FFFD.
///
/// # Errors
/// Writing to `out` fails.
pub fn write_string(out: &mut impl Write, bytes: &[u8]) -> fmt::Result {
    out.write_char('"')?;
    for chunk in bytes.utf8_chunks() {
        write_escaped(out, chunk.valid())?;
        for _ in chunk.invalid() {
            out.write_str("\\ufffd")?;
        }
    }
    out.write_char('"')
}

/// Whether all bytes are ASCII that needs no escape: the fast path for nearly every key and value.
pub(crate) fn is_plain(bytes: &[u8]) -> bool {
    !scan::any_byte(bytes, |byte| {
        let escaped = (byte == b'"') | (byte == b'\\') | (byte == b'<') | (byte == b'>');
        escaped | (byte == b'&') | (byte < b' ') | !byte.is_ascii()
    })
}

fn write_escaped(out: &mut impl Write, text: &str) -> fmt::Result {
    let bytes = text.as_bytes();
    let mut written = 0;
    for (at, &byte) in bytes.iter().enumerate() {
        let Some((escape, len)) = escape(&bytes[at..], byte) else { continue };
        out.write_str(&text[written..at])?;
        match escape {
            Escape::Text(text) => out.write_str(text)?,
            Escape::Control(code) => write!(out, "\\u{code:04x}")?,
        }
        written = at + len;
    }
    out.write_str(&text[written..])
}

enum Escape {
    /// Documents have many of these, and formatting each would take most of the time.
    Text(&'static str),
    /// A control character without a short form.
    Control(u8),
}

/// The escape of the character at the beginning of `rest`, whose first byte is `byte`, and the
/// length of that character in UTF-8. `None` if it needs no escape.
fn escape(rest: &[u8], byte: u8) -> Option<(Escape, usize)> {
    let (text, len) = match byte {
        b'"' => (r#"\""#, 1),
        b'\\' => (r"\\", 1),
        b'\n' => (r"\n", 1),
        b'\r' => (r"\r", 1),
        b'\t' => (r"\t", 1),
        b'<' => (r"\u003c", 1),
        b'>' => (r"\u003e", 1),
        b'&' => (r"\u0026", 1),
        0..0x20 => return Some((Escape::Control(byte), 1)),
        0xe2 if rest.starts_with("\u{2028}".as_bytes()) => (r"\u2028", 3),
        0xe2 if rest.starts_with("\u{2029}".as_bytes()) => (r"\u2029", 3),
        _ => return None,
    };
    Some((Escape::Text(text), len))
}

#[cfg(test)]
mod tests {
    use alloc::string::String;

    use proptest::prelude::*;

    use super::{is_plain, write_string};

    fn string(bytes: &[u8]) -> String {
        let mut text = String::new();
        write_string(&mut text, bytes).unwrap();
        text
    }

    #[test]
    fn strings_are_escaped_like_go() {
        for (bytes, text) in [
            (&b"plain"[..], r#""plain""#),
            (b"", r#""""#),
            (b"<b>&\"\\/'", r#""\u003cb\u003e\u0026\"\\/'""#),
            (b"\n\r\t\x00\x08\x0c\x1f\x7f", "\"\\n\\r\\t\\u0000\\u0008\\u000c\\u001f\x7f\""),
            ("\u{2027}\u{2028}\u{2029}é\u{1f600}".as_bytes(), "\"\u{2027}\\u2028\\u2029é😀\""),
            (b"a\xffb", r#""a\ufffdb""#),
            (b"\xe2\x80", r#""\ufffd\ufffd""#),
            (b"\xed\xa0\x80", r#""\ufffd\ufffd\ufffd""#),
        ] {
            assert_eq!(string(bytes), text);
        }
    }

    proptest! {
        #[test]
        fn strings_round_trip(text in any::<String>()) {
            let json = string(text.as_bytes());
            let raw = json.contains(['<', '>', '&', '\u{2028}', '\u{2029}', '\n']);
            prop_assert!(!raw, "{json}");
            prop_assert_eq!(serde_json::from_str::<String>(&json).unwrap(), text);
        }

        #[test]
        fn plain_text_is_not_escaped(bytes in prop::collection::vec(any::<u8>(), 0..3)) {
            let written = string(&bytes);
            let unchanged = written.as_bytes() == [b"\"", &bytes[..], b"\""].concat();
            prop_assert_eq!(is_plain(&bytes), unchanged && bytes.is_ascii());
        }

        #[test]
        fn arbitrary_bytes_encode_to_valid_json(bytes in prop::collection::vec(any::<u8>(), 0..40)) {
            let mut expected = String::new();
            for chunk in bytes.utf8_chunks() {
                expected.push_str(chunk.valid());
                expected.extend(chunk.invalid().iter().map(|_| '\u{fffd}'));
            }
            let read: String = serde_json::from_str(&string(&bytes)).unwrap();
            prop_assert_eq!(read, expected);
        }
    }
}
