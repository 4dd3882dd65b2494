//! Compares text with a template byte for byte, except for parts that vary between runs.
//!
//! `"<uint>"` stands for a number, `"<expiration>"` for a time in quotes, and so on. `{name}`
//! stands for the value of a variable. A `ttl` may be one second lower than recorded.

use std::collections::BTreeMap;

/// The values that replace `{name}` in a template.
#[derive(Clone, Debug, Default)]
pub(crate) struct Variables(BTreeMap<String, String>);

impl Variables {
    pub(crate) fn set(&mut self, name: &str, value: &str) {
        self.0.insert(format!("{{{name}}}"), value.to_owned());
    }

    /// The text with all variables replaced.
    pub(crate) fn fill(&self, text: &str) -> String {
        self.0.iter().fold(text.to_owned(), |text, (name, value)| text.replace(name, value))
    }
}

const TTL_FIELD: &str = "\"ttl\":";

/// Returns the offset in `text` of the first mismatch with the template, if any.
pub(crate) fn first_mismatch(template: &str, text: &str) -> Option<usize> {
    let (mut expected, mut actual) = (template, text);
    let at = |actual: &str| Some(text.len() - actual.len());
    while !expected.is_empty() {
        if let Some((kind, quoted, rest)) = placeholder(expected) {
            let Some(left) = skip_value(kind, quoted, actual) else { return at(actual) };
            (expected, actual) = (rest, left);
        } else if let (Some(want), Some(got)) =
            (expected.strip_prefix(TTL_FIELD), actual.strip_prefix(TTL_FIELD))
        {
            let (want, rest) = digits(want);
            let (got, left) = digits(got);
            let (want, got) = (want.parse::<u64>().ok(), got.parse::<u64>().ok());
            let is_match = want == got || want.is_some_and(|w| Some(w) == got.map(|g| g + 1));
            if !is_match {
                return at(actual);
            }
            (expected, actual) = (rest, left);
        } else {
            let next = expected.chars().next().expect("the loop condition checks this");
            let Some(left) = actual.strip_prefix(next) else { return at(actual) };
            (expected, actual) = (&expected[next.len_utf8()..], left);
        }
    }
    if actual.is_empty() { None } else { at(actual) }
}

/// Parses a leading placeholder: its kind, whether it is quoted, and the remaining template.
fn placeholder(template: &str) -> Option<(&str, bool, &str)> {
    let bare = template.strip_prefix('"').unwrap_or(template);
    let (kind, rest) = bare.strip_prefix('<')?.split_once('>')?;
    let known = ["uint", "number", "hex", "expiration", "time", "string"].contains(&kind);
    let quoted = bare.len() != template.len();
    let rest = if quoted { rest.strip_prefix('"')? } else { rest };
    known.then_some((kind, quoted, rest))
}

/// Skips a leading value of this kind, and returns the remaining text.
fn skip_value<'a>(kind: &str, quoted: bool, text: &'a str) -> Option<&'a str> {
    if matches!(kind, "uint" | "number") {
        let (digits, rest) = digits(text);
        return (!digits.is_empty()).then_some(rest);
    }
    let (value, rest) = if quoted { text.strip_prefix('"')?.split_once('"')? } else { (text, "") };
    let is_match = match kind {
        "hex" => value.len() <= 16 && u64::from_str_radix(value, 16).is_ok(),
        "string" => !value.is_empty(),
        _ => is_time(value),
    };
    is_match.then_some(rest)
}

fn digits(text: &str) -> (&str, &str) {
    text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()))
}

/// Whether a text is a time of RFC 3339 in UTC, with up to nine fractional digits.
fn is_time(text: &str) -> bool {
    const SHAPE: &[u8] = b"0000-00-00T00:00:00";
    let Some((seconds, rest)) = text.split_at_checked(SHAPE.len()) else { return false };
    let shaped = seconds.bytes().zip(SHAPE).all(|(byte, shape)| match shape {
        b'0' => byte.is_ascii_digit(),
        _ => byte == *shape,
    });
    let fraction = rest.strip_suffix('Z').map(|rest| rest.strip_prefix('.').unwrap_or(rest));
    shaped && fraction.is_some_and(|f| f.len() <= 9 && f.bytes().all(|b| b.is_ascii_digit()))
}
