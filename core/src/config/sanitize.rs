//! Removes what an environment file or an editor has added around a value.
//!
//! systemd strips the quotation marks in an environment file, but Docker passes them on. Files from
//! other systems have carriage returns and byte-order marks. So one rule applies to each name, value
//! and item of a list: outer blanks and one pair of quotation marks are removed. Any other character
//! that may have been pasted by mistake is refused, and the error names it.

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
                Err(stray) => {
                    self.flags.stray_chars.insert(name.clone(), stray);
                }
                Ok(cleaned) if cleaned == given.text => {}
                Ok(cleaned) => {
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

/// Returns the clean form of a value, or a character that is probably not meant as part of it.
fn clean(grammar: Grammar, text: &str, source: ValueSource) -> Result<String, char> {
    let bare = strip(text);
    let value = match grammar {
        Grammar::Text => return stray_in_text(text, source).map_or_else(|| Ok(bare.into()), Err),
        Grammar::Bool => bare.to_ascii_lowercase(),
        Grammar::OneOf(words) => words
            .iter()
            .copied()
            .find(|word| word.eq_ignore_ascii_case(bare))
            .unwrap_or(bare)
            .into(),
        Grammar::Urls | Grammar::Origins => Vec::from_iter(bare.split(',').map(strip)).join(","),
        Grammar::Members => {
            let pairs = bare.split(',').map(strip).filter(|pair| !pair.is_empty());
            let pairs = pairs.map(|pair| Vec::from_iter(pair.splitn(2, '=').map(strip)).join("="));
            Vec::from_iter(pairs).join(",")
        }
        _ => bare.into(),
    };
    // A password in a URL may have any printable character of ASCII.
    let stray = suspicious_chars(&value).into_iter().find(|c| !c.is_ascii_graphic());
    stray.map_or(Ok(value), Err)
}

/// Free text may have any visible character, but a quotation mark at its end needs a pair around it.
fn stray_in_text(text: &str, source: ValueSource) -> Option<char> {
    let bare = strip(text);
    // A JSON object may span several lines.
    let is_json = bare.starts_with('{') && bare.ends_with('}');
    let is_blank = |c: char| c == ' ' || is_json && c.is_ascii_whitespace();
    let invisible = bare.chars().find(|c| !is_blank(*c) && is_invisible(*c));
    if bare != text.trim_matches(is_invisible) && unquote(bare).is_none() {
        return invisible;
    }
    let ends = [bare.chars().next(), bare.chars().next_back()];
    let quote = ends.into_iter().flatten().find(|c| is_quote(*c));
    // For systemd and Docker, only whole lines are comments. People also write them after values.
    let comment = source == ValueSource::Environment && bare.contains(" #");
    invisible.or(quote).or_else(|| comment.then_some('#'))
}

/// Returns the clean form of a flag's value, or the original text if that will be refused.
pub fn sanitize_value(flag: &Flag, text: &str) -> String {
    clean(flag.grammar, text, ValueSource::Flag).unwrap_or_else(|_| text.into())
}

/// Removes the outer blanks of a text, and one pair of quotation marks.
pub fn strip(text: &str) -> &str {
    let text = text.trim_matches(is_invisible);
    unquote(text).map_or(text, |inner| inner.trim_matches(is_invisible))
}

/// Returns the name and the value of a variable, without `export ` and without quotation marks
/// around the whole line. Docker keeps both, and splits the line at its first `=`.
pub fn strip_assignment(name: &str, value: &str) -> (String, String) {
    let line = format!("{name}={value}");
    let inner = unquote(line.trim_matches(is_invisible)).and_then(|line| line.split_once('='));
    let (name, value) = inner.unwrap_or((name, value));
    // A variable with an unknown name is ignored, so a stray character must not stay in its name.
    let name = name.replace(|c| c != ' ' && is_invisible(c) || is_quote(c), "");
    (name.trim().trim_start_matches("export ").trim().into(), value.into())
}

/// The text between two matching quotation marks.
fn unquote(text: &str) -> Option<&str> {
    let mut chars = text.chars();
    let (first, last) = (chars.next()?, chars.next_back()?);
    let is_pair = QUOTES.iter().any(|(begin, ends)| *begin == first && ends.contains(last));
    Some(chars.as_str()).filter(|inner| is_pair && !inner.contains([first, last]))
}

/// The distinct characters of `text` that are invisible or easily mistaken for others.
fn suspicious_chars(text: &str) -> Vec<char> {
    let mut found = Vec::new();
    for c in text.chars() {
        if c != ' ' && (is_invisible(c) || is_quote(c) || is_hyphen(c)) && !found.contains(&c) {
            found.push(c);
        }
    }
    found
}

/// Names the characters of `text` which are invisible or easily mistaken for others.
pub(super) fn describe_suspicious(text: &str) -> String {
    Vec::from_iter(suspicious_chars(text).into_iter().map(describe_char)).join(", ")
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

/// Whether a character is invisible at the beginning or end of a line.
fn is_invisible(c: char) -> bool {
    c.is_whitespace()
        || c.is_control()
        || matches!(c, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}')
}

fn is_quote(c: char) -> bool {
    QUOTES.iter().any(|(begin, ends)| *begin == c || ends.contains(c))
}

const fn is_hyphen(c: char) -> bool {
    matches!(c, '\u{2010}'..='\u{2015}' | '\u{2212}' | '\u{fe58}' | '\u{fe63}' | '\u{ff0d}')
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::grammar;

    fn sanitized(grammar: Grammar, text: &str) -> String {
        clean(grammar, text, ValueSource::Environment).unwrap()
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
            "infra0\u{a0}",
            "' infra0'",
            "\u{2018}infra0\u{2019}",
        ] {
            assert_eq!(sanitized(Grammar::Text, text), "infra0", "{text:?}");
        }
        for text in ["", "a b", "it's", "/srv/a–b", "Bob \"the\" node x", "a#b"] {
            assert_eq!(sanitized(Grammar::Text, text), text);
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
            ("\"'infra0'\"", '\''),
            ("\"", '"'),
            ("\"a\" and \"b\"", '"'),
            ("infra0\u{201d}", '\u{201d}'),
            ("infra\u{200b}0", '\u{200b}'),
            ("infra0\r\nETCD_DATA_DIR=x", '\r'),
            ("infra0 # the first", '#'),
        ] {
            assert_eq!(clean(Grammar::Text, text, ValueSource::Environment), Err(ambiguous));
        }
        let from_flag = clean(Grammar::Text, "infra0 # 1", ValueSource::Flag);
        assert_eq!(from_flag.unwrap(), "infra0 # 1", "the shell has already removed comments");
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
    }

    #[test]
    fn typographic_and_invisible_characters_are_refused_in_a_value_with_a_grammar() {
        for (grammar, text, stray) in [
            (Grammar::Urls, "http://a\u{2013}b:1", '\u{2013}'),
            (Grammar::Members, "a=http://h:1,b\u{2011}1=http://i:2", '\u{2011}'),
            (Grammar::Members, "a=http://h:1\nb=http://i:2", '\n'),
            (Grammar::Domain, "exam\u{ad}ple.com", '\u{ad}'),
            (Grammar::Number, "\u{201c}5", '\u{201c}'),
        ] {
            assert_eq!(clean(grammar, text, ValueSource::Flag), Err(stray), "{text:?}");
        }
        assert_eq!(sanitized(Grammar::Urls, "http://u:it's@h:1"), "http://u:it's@h:1");
    }

    #[test]
    fn each_item_of_a_list_is_stripped() {
        for text in [
            "http://a-b:1,http://c:2",
            "\"http://a-b:1,http://c:2\"",
            "\"http://a-b:1\",\"http://c:2\"",
            "http://a-b:1,\r\n  http://c:2\r\n",
        ] {
            let urls = grammar::urls(&sanitized(Grammar::Urls, text)).unwrap();
            let texts: Vec<&str> = urls.iter().map(crate::base::url::Url::as_str).collect();
            assert_eq!(texts, ["http://a-b:1", "http://c:2"], "{text:?}");
        }
        // An empty item is preserved.
        assert_eq!(sanitized(Grammar::Urls, "http://a:1,"), "http://a:1,");
        for text in [
            "a=http://h:1,b=http://h-i:2",
            "\"a=http://h:1,b=http://h-i:2\"",
            "a=http://h:1, b=http://h-i:2",
            "a=http://h:1,\n\tb=http://h-i:2,\n",
            "'a=http://h:1','b=http://h-i:2'",
            "a = http://h:1, \"b\"=\"http://h-i:2\"",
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
