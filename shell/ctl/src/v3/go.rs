//! Go's formats for strings, numbers and sizes, which `etcdctl` reads and prints.

use std::fmt::Write as _;
use std::num::{IntErrorKind, ParseIntError};

use unicode_properties::GeneralCategoryGroup::{Other, Separator};
use unicode_properties::UnicodeGeneralCategory as _;

/// The escapes that consist of a backslash and one character.
const SHORT_ESCAPES: [(u8, u8); 9] = [
    (0x07, b'a'),
    (0x08, b'b'),
    (0x0c, b'f'),
    (b'\n', b'n'),
    (b'\r', b'r'),
    (b'\t', b't'),
    (0x0b, b'v'),
    (b'\\', b'\\'),
    (b'"', b'"'),
];

/// Formats bytes as a string literal, like `%q`.
pub(super) fn quote(bytes: &[u8]) -> String {
    let mut quoted = String::with_capacity(bytes.len() + 2);
    quoted.push('"');
    for chunk in bytes.utf8_chunks() {
        for c in chunk.valid().chars() {
            let code = u32::from(c);
            let short = SHORT_ESCAPES.iter().find(|(byte, _)| u32::from(*byte) == code);
            let _ = match (short, code) {
                (Some((_, letter)), _) => write!(quoted, "\\{}", char::from(*letter)),
                _ if is_printable(c) => quoted.write_char(c),
                (_, ..0x80) => write!(quoted, "\\x{code:02x}"),
                (_, 0x80..0x1_0000) => write!(quoted, "\\u{code:04x}"),
                _ => write!(quoted, "\\U{code:08x}"),
            };
        }
        for byte in chunk.invalid() {
            let _ = write!(quoted, "\\x{byte:02x}");
        }
    }
    quoted.push('"');
    quoted
}

/// Like `unicode.IsPrint`.
fn is_printable(c: char) -> bool {
    if c.is_ascii() {
        return !c.is_ascii_control();
    }
    !matches!(c.general_category_group(), Other | Separator)
}

/// Parses the string literal at the start of `text`. Returns its value and the remaining text.
pub(super) fn unquote(text: &[u8]) -> Option<(Vec<u8>, &[u8])> {
    if let Some(raw) = text.strip_prefix(b"`") {
        let end = raw.iter().position(|byte| *byte == b'`')?;
        return Some((raw[..end].to_vec(), &raw[end + 1..]));
    }
    let mut rest = text.strip_prefix(b"\"")?;
    let mut value = Vec::new();
    loop {
        rest = match rest {
            [] => return None,
            [b'"', rest @ ..] => return Some((value, rest)),
            [b'\\', escape @ ..] => unescape(escape, &mut value)?,
            [byte, rest @ ..] => {
                value.push(*byte);
                rest
            }
        };
    }
}

/// Appends the value of the escape that follows a backslash. Returns the remaining text.
fn unescape<'a>(text: &'a [u8], value: &mut Vec<u8>) -> Option<&'a [u8]> {
    let (letter, after) = text.split_first()?;
    let (digits, len, radix) = match letter {
        b'x' => (after, 2, 16),
        b'u' => (after, 4, 16),
        b'U' => (after, 8, 16),
        b'0'..=b'7' => (text, 3, 8),
        _ => {
            value.push(SHORT_ESCAPES.iter().find(|(_, known)| known == letter)?.0);
            return Some(after);
        }
    };
    let (digits, rest) = digits.split_at_checked(len)?;
    let add = |code: u32, digit: &u8| Some(code * radix + char::from(*digit).to_digit(radix)?);
    let code = digits.iter().try_fold(0, add)?;
    if len < 4 {
        value.push(u8::try_from(code).ok()?);
    } else {
        value.extend(char::from_u32(code)?.to_string().as_bytes());
    }
    Some(rest)
}

/// Parses a signed integer. The error is Go's.
pub(super) fn parse_i64(text: &str, radix: u32) -> Result<i64, String> {
    i64::from_str_radix(text.trim(), radix).map_err(|error| parse_error("ParseInt", text, &error))
}

/// Parses an unsigned hexadecimal integer. The error is Go's.
pub(super) fn parse_hex_u64(text: &str) -> Result<u64, String> {
    u64::from_str_radix(text.trim(), 16).map_err(|error| parse_error("ParseUint", text, &error))
}

fn parse_error(parser: &str, text: &str, error: &ParseIntError) -> String {
    let cause = match error.kind() {
        IntErrorKind::PosOverflow | IntErrorKind::NegOverflow => "value out of range",
        _ => "invalid syntax",
    };
    format!("strconv.{parser}: parsing {}: {cause}", quote(text.as_bytes()))
}

/// Formats a size with decimal units, and with one decimal place below 10.
pub(super) fn size(bytes: u64) -> String {
    const UNITS: [&str; 7] = ["B", "kB", "MB", "GB", "TB", "PB", "EB"];
    if bytes < 10 {
        return format!("{bytes} B");
    }
    let power = bytes.ilog(1000);
    let value = (bytes as f64 / 1000_u64.pow(power) as f64 * 10.0).round() / 10.0;
    format!("{value:.*} {}", usize::from(value < 10.0), UNITS[power as usize])
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn quote_escapes_what_is_not_printable() {
        let text = "a'\"\\\n\x1b\x7fé\u{301}\u{a0}\u{202e}😀\u{e0001}";
        let expected = "\"a'\\\"\\\\\\n\\x1b\\x7fé\u{301}\\u00a0\\u202e😀\\U000e0001\"";
        assert_eq!(quote(text.as_bytes()), expected);
    }

    #[test]
    fn unquote_refuses_malformed_literals() {
        assert_eq!(unquote(br#""\101\u00e9" x"#), Some(("Aé".into(), &b" x"[..])));
        assert_eq!(unquote(br"`\n`"), Some((br"\n".into(), &b""[..])));
        for text in ["a", "\"a", r#""\q""#, r#""\x4""#, r#""\777""#, r#""\ud800""#, "\"\\"] {
            assert_eq!(unquote(text.as_bytes()), None, "{text}");
        }
    }

    #[test]
    fn sizes_have_two_or_three_digits() {
        for (bytes, text) in
            [(9, "9 B"), (999, "999 B"), (1_250, "1.3 kB"), (20_480, "20 kB"), (u64::MAX, "18 EB")]
        {
            assert_eq!(size(bytes), text);
        }
    }

    proptest! {
        #[test]
        fn quoted_bytes_round_trip(bytes in any::<Vec<u8>>(), text in any::<String>()) {
            for value in [bytes, text.into_bytes()] {
                let quoted = quote(&value);
                prop_assert_eq!(unquote(quoted.as_bytes()), Some((value, &b""[..])));
            }
        }
    }
}
