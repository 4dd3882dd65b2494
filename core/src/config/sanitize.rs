//! Removes stray characters that were pasted along with a flag value.
//!
//! systemd strips the quotation marks in an environment file, but Docker passes them on. Files from
//! other systems have carriage returns and byte-order marks. Web pages and chats turn hyphens and
//! quotation marks into typographic ones. If the intended value is clear, it is used, and the
//! change is logged. If a character might belong to the value, the value is refused, and the error
//! names the character.

use alloc::borrow::ToOwned as _;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::grammar::Grammar;
use super::settings::{display_name, redacted};
use super::{Flag, Settings, ValueSource, flags};

/// Each opening quotation mark, with the marks that can close it.
const QUOTES: [(char, &str); 9] = [
    ('"', "\""),
    ('\'', "'"),
    ('`', "`"),
    ('\u{201c}', "\u{201d}\u{201c}"),
    ('\u{201d}', "\u{201d}"),
    ('\u{201e}', "\u{201c}\u{201d}"),
    ('\u{2018}', "\u{2019}\u{2018}"),
    ('\u{2019}', "\u{2019}"),
    ('\u{ab}', "\u{bb}"),
];

/// The flags with a default for which etcd accepts an empty argument, as an unset shell variable
/// gives it. The default then applies.
const DEFAULT_IF_EMPTY: [&str; 13] = [
    "advertise-client-urls",
    "auto-compaction-mode",
    "backend-bbolt-freelist-type",
    "distributed-tracing-address",
    "distributed-tracing-service-name",
    "initial-advertise-peer-urls",
    "listen-client-urls",
    "listen-peer-urls",
    "log-format",
    "log-level",
    "log-rotation-config-json",
    "metrics",
    "tls-min-version",
];

/// The result of sanitizing a value.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Sanitized {
    Unchanged,
    /// The value without its stray characters.
    Cleaned(String),
    /// This character may or may not belong to the value.
    Ambiguous(char),
}

impl Settings {
    /// Strips pasted quotation marks, carriage returns and the like from every value, and
    /// normalizes the case of keywords. An empty value is dropped, unless it is on the command line
    /// and the flag lists members or has a default other than a duration. Returns a log line if
    /// characters were removed.
    pub fn sanitize(&mut self) -> Option<String> {
        let mut locations = Vec::new();
        let mut characters = Vec::new();
        self.restore_secrets();
        let mut values = core::mem::take(&mut self.flags.given);
        for (name, given) in &mut values {
            let Some(flag) = flags::find(name) else { continue };
            match clean(flag.grammar, &given.text, given.source) {
                Sanitized::Unchanged => {}
                Sanitized::Ambiguous(ambiguous) => {
                    self.flags.ambiguities.insert(name.clone(), ambiguous);
                }
                Sanitized::Cleaned(cleaned) => {
                    let text = core::mem::replace(&mut given.text, cleaned);
                    let retained = suspicious_chars(&given.text);
                    let removed: Vec<char> = suspicious_chars(&text)
                        .into_iter()
                        .filter(|c| !retained.contains(c))
                        .collect();
                    if !removed.is_empty() {
                        locations.push(display_name(name, given.source));
                    }
                    characters.extend(removed);
                    self.flags.originals.insert(name.clone(), redacted(name, &text));
                }
            }
        }
        for (name, mut given) in values {
            if given.text.is_empty()
                && given.source == ValueSource::Flag
                && DEFAULT_IF_EMPTY.contains(&name.trim_start_matches("experimental-"))
            {
                given.text = flags::find(&name).map_or("", |flag| flag.default).to_owned();
            }
            self.set(&name, given);
        }
        // An empty member list on the command line is probably an unset shell variable. It must not
        // turn this member into a single-member cluster. With discovery, it cannot.
        let has_discovery = ["discovery", "discovery-endpoints", "discovery-srv"]
            .iter()
            .any(|flag| self.non_empty(flag).is_some());
        let has_empty_default = |flag: &Flag| {
            flag.default.is_empty() && (flag.grammar != Grammar::Members || has_discovery)
        };
        self.flags.given.retain(|name, given| {
            let means_unset = given.source != ValueSource::Flag
                || flags::find(name).is_some_and(|flag| {
                    has_empty_default(flag) || flag.grammar == Grammar::Duration
                });
            !(given.text.is_empty() && means_unset)
        });
        characters.sort_unstable();
        characters.dedup();
        let names: Vec<String> = characters.into_iter().map(describe_char).collect();
        (!locations.is_empty())
            .then(|| format!("{} read without {}", locations.join(", "), names.join(", ")))
    }
}

fn clean(grammar: Grammar, text: &str, source: ValueSource) -> Sanitized {
    let cleaned = match grammar {
        Grammar::Text => {
            let (bare, quoted) = strip(text);
            if let Some(ambiguous) = ambiguous_char(bare, quoted, source) {
                return Sanitized::Ambiguous(ambiguous);
            }
            bare.to_owned()
        }
        Grammar::Members => normalize_members(text),
        _ if grammar.check(text).is_ok() && !text.contains(is_suspicious) => {
            return Sanitized::Unchanged;
        }
        _ => {
            let plain = normalize(grammar, text);
            // An invalid value is refused as it was written.
            let is_valid = plain.is_empty() || grammar.check(&plain).is_ok();
            if is_valid { plain } else { text.to_owned() }
        }
    };
    if cleaned == text { Sanitized::Unchanged } else { Sanitized::Cleaned(cleaned) }
}

/// Returns the sanitized value of a flag, or the original text if it is ambiguous.
pub fn sanitize_value(flag: &Flag, text: &str) -> String {
    match clean(flag.grammar, text, ValueSource::Flag) {
        Sanitized::Cleaned(cleaned) => cleaned,
        Sanitized::Unchanged | Sanitized::Ambiguous(_) => text.to_owned(),
    }
}

/// Strips quotation marks, invisible characters and `export ` from a variable or flag name.
pub(super) fn clean_name(text: &str) -> String {
    let name = text.trim_matches(|c| is_invisible(c) || is_quote(c));
    let name = name.strip_prefix("export ").unwrap_or(name).trim_start();
    with_hyphens(name)
}

/// The distinct characters of `text` that are invisible or easily mistaken for others.
pub(super) fn suspicious_chars(text: &str) -> Vec<char> {
    let mut found = Vec::new();
    for c in text.chars() {
        if c != ' ' && (is_invisible(c) || is_quote(c) || is_hyphen(c)) && !found.contains(&c) {
            found.push(c);
        }
    }
    found
}

/// The name of a character in messages.
pub(super) fn describe_char(c: char) -> String {
    let name = match c {
        '\r' => "a carriage return",
        '\n' => "a line break",
        '\t' => "a tab",
        '\u{a0}' => "a no-break space",
        '\u{feff}' => "a byte-order mark",
        c if is_invisible(c) => "an invisible character",
        c if is_quote(c) => return format!("the quotation mark {c} (U+{:04X})", u32::from(c)),
        c => return format!("the character {c} (U+{:04X})", u32::from(c)),
    };
    format!("{name} (U+{:04X})", u32::from(c))
}

/// Whether an argument is left over from a line that ended in a carriage return.
pub(super) fn is_blank(text: &str) -> bool {
    !text.is_empty() && text.chars().all(is_invisible)
}

/// Strips surrounding whitespace and quotation marks. Also returns whether the text was quoted.
fn strip(text: &str) -> (&str, bool) {
    let mut bare = text.trim_matches(is_invisible);
    let mut quoted = false;
    while let Some(inner) = unquoted(bare) {
        bare = inner.trim_matches(is_invisible);
        quoted = true;
    }
    (bare, quoted)
}

/// The text between two matching quotation marks.
fn unquoted(text: &str) -> Option<&str> {
    let first = text.chars().next()?;
    let (_, ends) = QUOTES.iter().find(|(begin, _)| *begin == first)?;
    let inner = text.strip_prefix(first)?;
    let last = inner.chars().next_back().filter(|last| ends.contains(*last))?;
    let inner = inner.strip_suffix(last)?;
    (!inner.contains([first, last])).then_some(inner)
}

fn ambiguous_char(text: &str, quoted: bool, source: ValueSource) -> Option<char> {
    // A JSON object may span several lines.
    let is_json = text.starts_with('{') && text.ends_with('}');
    let is_blank = |c: char| c == ' ' || is_json && c.is_ascii_whitespace();
    if let Some(invisible) = text.chars().find(|c| !is_blank(*c) && is_invisible(*c)) {
        return Some(invisible);
    }
    if quoted {
        return None;
    }
    let ends = [text.chars().next(), text.chars().next_back()];
    let unmatched = ends.into_iter().flatten().find(|c| is_quote(*c));
    // For systemd and Docker, only whole lines are comments. People also write them after values.
    let comment = source == ValueSource::Environment && text.contains(" #");
    unmatched.or_else(|| comment.then_some('#'))
}

/// Normalizes a value that is not free text.
fn normalize(grammar: Grammar, text: &str) -> String {
    let (bare, _) = strip(text);
    match grammar {
        Grammar::Bool => bare.to_ascii_lowercase(),
        Grammar::OneOf(words) => {
            let word = words.iter().find(|word| word.eq_ignore_ascii_case(bare));
            word.map_or_else(|| bare.to_owned(), |word| (*word).to_owned())
        }
        Grammar::Urls | Grammar::Origins => {
            let items = bare.split(',').flat_map(|item| {
                let blank = item.trim_matches(is_invisible).is_empty();
                blank.then_some("").into_iter().chain(item.split_whitespace())
            });
            items.map(normalize_item).collect::<Vec<_>>().join(",")
        }
        _ => normalize_item(bare),
    }
}

/// Normalizes a member list, whose pairs may be on separate lines. A URL has no whitespace, so the
/// next pair starts after the first whitespace.
fn normalize_members(text: &str) -> String {
    let mut pairs = Vec::new();
    for item in strip(text).0.split([',', '\n', '\r']) {
        let mut rest = strip(item).0;
        while let Some((name, after)) = rest.split_once('=') {
            let after = after.trim_start();
            let (url, next) = after.split_at(after.find(is_invisible).unwrap_or(after.len()));
            pairs.push(format!("{}={}", strip(name).0, normalize_item(url)));
            rest = next.trim_matches(is_invisible);
        }
        if !rest.is_empty() {
            pairs.push(rest.to_owned());
        }
    }
    pairs.join(",")
}

/// Strips quotation marks and invisible characters from a list item, and restores its hyphens.
fn normalize_item(text: &str) -> String {
    with_hyphens(strip(text).0)
}

fn with_hyphens(text: &str) -> String {
    let visible = text.chars().filter(|c| *c == ' ' || !is_invisible(*c));
    visible.map(|c| if is_hyphen(c) { '-' } else { c }).collect()
}

/// Whether a character is invisible at the beginning or end of a line.
fn is_invisible(c: char) -> bool {
    c.is_whitespace()
        || c.is_control()
        || matches!(c, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}')
}

fn is_quote(c: char) -> bool {
    QUOTES.iter().any(|(begin, ends)| *begin == c || ends.contains(c))
}

/// Whether a character is unlikely to be typed on purpose, although a name may contain it.
fn is_suspicious(c: char) -> bool {
    is_hyphen(c) || is_quote(c) || (is_invisible(c) && !c.is_whitespace())
}

const fn is_hyphen(c: char) -> bool {
    matches!(c, '\u{2010}'..='\u{2015}' | '\u{2212}' | '\u{fe58}' | '\u{fe63}' | '\u{ff0d}')
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::grammar;

    fn sanitized(grammar: Grammar, text: &str) -> String {
        match clean(grammar, text, ValueSource::Environment) {
            Sanitized::Unchanged => text.to_owned(),
            Sanitized::Cleaned(cleaned) => cleaned,
            Sanitized::Ambiguous(ambiguous) => panic!("{text:?}: {ambiguous:?}"),
        }
    }

    #[test]
    fn surrounding_quotes_and_whitespace_are_stripped() {
        for text in [
            "infra0",
            "\"infra0\"",
            "'infra0'",
            "infra0\r",
            "\"infra0\"\r\n",
            "\u{feff}infra0",
            " infra0 ",
            "\u{201c}infra0\u{201d}",
            "\u{201e}infra0\u{201c}",
            "\"'infra0'\"",
            "infra0\u{a0}",
            "' infra0'",
            "\u{2018}infra0\u{2019}",
        ] {
            assert_eq!(sanitized(Grammar::Text, text), "infra0", "{text:?}");
        }
        for text in ["", "a b", "it's", "/srv/a–b", "Bob \"the\" node x", "a#b"] {
            assert_eq!(clean(Grammar::Text, text, ValueSource::Environment), Sanitized::Unchanged);
        }
        assert_eq!(sanitized(Grammar::Text, "\"\""), "");
        // Quotation marks that belong to the value are inside others.
        assert_eq!(sanitized(Grammar::Text, "'\"infra0'"), "\"infra0");
        assert_eq!(sanitized(Grammar::Text, "\"a #1\""), "a #1");
    }

    #[test]
    fn stray_quotes_and_comments_are_ambiguous() {
        for (text, ambiguous) in [
            ("\"infra0", '"'),
            ("infra0'", '\''),
            ("\"", '"'),
            ("\"a\" and \"b\"", '"'),
            ("infra0\u{201d}", '\u{201d}'),
            ("infra\u{200b}0", '\u{200b}'),
            ("infra0\r\nETCD_DATA_DIR=x", '\r'),
            ("infra0 # the first", '#'),
        ] {
            assert_eq!(
                clean(Grammar::Text, text, ValueSource::Environment),
                Sanitized::Ambiguous(ambiguous)
            );
        }
        let from_flag = clean(Grammar::Text, "infra0 # 1", ValueSource::Flag);
        assert_eq!(from_flag, Sanitized::Unchanged, "the shell has already removed comments");
    }

    #[test]
    fn keywords_and_numbers_are_normalized() {
        let states = Grammar::OneOf(&["new", "existing"]);
        for (grammar, text, value) in [
            (Grammar::Bool, "tRUE", "true"),
            (Grammar::Bool, "\"False\"\r", "false"),
            (states, "Existing", "existing"),
            (states, "'NEW'", "new"),
            (Grammar::Number, "\"5000\"", "5000"),
            (Grammar::Number, "5000\r", "5000"),
            (Grammar::Duration, "'5s'", "5s"),
        ] {
            assert_eq!(sanitized(grammar, text), value, "{text:?}");
        }
        // Invalid values are refused as they were written.
        for (grammar, text) in
            [(Grammar::Bool, "\"yes\""), (states, "'old'"), (Grammar::Number, "1 0")]
        {
            assert_eq!(clean(grammar, text, ValueSource::Flag), Sanitized::Unchanged, "{text:?}");
        }
    }

    #[test]
    fn lists_are_normalized_from_any_layout() {
        for text in [
            "http://a-b:1,http://c:2",
            "\"http://a-b:1,http://c:2\"",
            "\"http://a-b:1\",\"http://c:2\"",
            "http://a-b:1,\r\n  http://c:2\r\n",
            "http://a-b:1 http://c:2",
            "http://a\u{2013}b:1,http://c:2",
        ] {
            let urls = grammar::urls(&sanitized(Grammar::Urls, text)).unwrap();
            let texts: Vec<&str> = urls.iter().map(crate::base::url::Url::as_str).collect();
            assert_eq!(texts, ["http://a-b:1", "http://c:2"], "{text:?}");
        }
        // An empty item is preserved.
        assert_eq!(clean(Grammar::Urls, "http://a:1,", ValueSource::Flag), Sanitized::Unchanged);
        for text in [
            "a=http://h:1,b=http://h-i:2",
            "\"a=http://h:1,b=http://h-i:2\"",
            "a=http://h:1, b=http://h-i:2",
            "a=http://h:1,\n\tb=http://h-i:2,\n",
            "a=http://h:1\nb=http://h-i:2",
            "a=http://h:1 b=http://h-i:2",
            "'a=http://h:1','b=http://h-i:2'",
            "a = http://h:1, \"b\"=\"http://h\u{2011}i:2\"",
        ] {
            assert_eq!(
                sanitized(Grammar::Members, text),
                "a=http://h:1,b=http://h-i:2",
                "{text:?}"
            );
        }
        assert_eq!(sanitized(Grammar::Members, "my node=http://h:1"), "my node=http://h:1");
        assert_eq!(sanitized(Grammar::Members, "%%%"), "%%%");
    }

    #[test]
    fn characters_are_named() {
        assert_eq!(describe_char('\r'), "a carriage return (U+000D)");
        assert_eq!(describe_char('\u{201c}'), "the quotation mark \u{201c} (U+201C)");
        assert_eq!(suspicious_chars("\"a\u{2013}b\" c\r"), ['"', '\u{2013}', '\r']);
    }
}
