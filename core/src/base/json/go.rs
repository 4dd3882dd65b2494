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
    // This check is much faster than the iterator.
    if let Ok(text) = str::from_utf8(bytes) {
        write_escaped(out, text)?;
        return out.write_char('"');
    }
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
    !scan::any_byte(bytes, |byte| is_escaped(byte) | !byte.is_ascii())
}

/// Whether a byte is ASCII that needs an escape. Without branches, the search for one is vectorized.
const fn is_escaped(byte: u8) -> bool {
    let is_html = (byte == b'<') | (byte == b'>') | (byte == b'&');
    is_html | (byte == b'"') | (byte == b'\\') | (byte < b' ')
}

/// The bytes that are escaped at a time.
const BLOCK_BYTES: usize = 128;

/// The text of one byte, padded to a size that takes a single store.
#[derive(Clone, Copy)]
struct Escape {
    padded: [u8; 8],
    len: u8,
}

impl Escape {
    const fn new(text: &[u8]) -> Self {
        let mut padded = [0; 8];
        padded.split_at_mut(text.len()).0.copy_from_slice(text);
        Self { padded, len: text.len() as u8 }
    }

    const fn of(byte: u8) -> Self {
        const DIGITS: &[u8; 16] = b"0123456789abcdef";
        match byte {
            b'"' | b'\\' => Self::new(&[b'\\', byte]),
            b'\n' => Self::new(br"\n"),
            b'\r' => Self::new(br"\r"),
            b'\t' => Self::new(br"\t"),
            ..b' ' | b'<' | b'>' | b'&' => {
                let (high, low) = (DIGITS[byte as usize >> 4], DIGITS[byte as usize & 15]);
                Self::new(&[b'\\', b'u', b'0', b'0', high, low])
            }
            _ => Self::new(&[byte]),
        }
    }
}

/// Documents have an escape every few bytes, so a lookup is much faster than a branch.
static ESCAPES: [Escape; 256] = {
    let (mut table, mut byte) = ([Escape::of(0); 256], 0);
    while byte < table.len() {
        table[byte] = Escape::of(byte as u8);
        byte += 1;
    }
    table
};

/// Writes `text` with all escapes.
fn write_escaped(out: &mut impl Write, text: &str) -> fmt::Result {
    for (at, line) in text.split('\u{2028}').enumerate() {
        out.write_str(if at > 0 { r"\u2028" } else { "" })?;
        for (at, paragraph) in line.split('\u{2029}').enumerate() {
            out.write_str(if at > 0 { r"\u2029" } else { "" })?;
            write_ascii_escaped(out, paragraph)?;
        }
    }
    Ok(())
}

/// Writes `text` with the escapes of its ASCII characters.
fn write_ascii_escaped(out: &mut impl Write, mut text: &str) -> fmt::Result {
    let mut escaped = [0; BLOCK_BYTES * 8];
    while !text.is_empty() {
        let (block, rest) = text.split_at(text.floor_char_boundary(BLOCK_BYTES));
        text = rest;
        if !scan::any_byte(block.as_bytes(), is_escaped) {
            out.write_str(block)?;
            continue;
        }
        let mut len = 0;
        for byte in block.bytes() {
            let escape = &ESCAPES[usize::from(byte)];
            escaped[len..][..8].copy_from_slice(&escape.padded);
            len += usize::from(escape.len);
        }
        out.write_str(str::from_utf8(&escaped[..len]).expect("only ASCII was replaced"))?;
    }
    Ok(())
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
        fn long_text_is_escaped_like_its_characters(text in "[a\"<\x01é\u{2028}\u{2029}😀]{0,400}") {
            let escape = |c: char| {
                let quoted = string(c.encode_utf8(&mut [0; 4]).as_bytes());
                String::from(&quoted[1..quoted.len() - 1])
            };
            let expected: String = text.chars().map(escape).collect();
            prop_assert_eq!(string(text.as_bytes()), ["\"", &expected, "\""].concat());
        }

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
