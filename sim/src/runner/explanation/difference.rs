//! Finds the `Debug` values in a message, compares those of the same type, and abbreviates them.

/// The longest text of one side of a difference.
const VALUE_CHARS: usize = 70;

/// A `Debug` value, such as `7`, `[1, 2]` or `LogId { term: 1 }`.
struct Value<'a> {
    text: &'a str,
    /// The type name and the opening bracket; empty for a scalar.
    head: &'a str,
    /// Each part with its path segment, such as `.term` or `[0]`.
    parts: Vec<(String, Self)>,
}

impl<'a> Value<'a> {
    fn parse(text: &'a str) -> Self {
        let open = text.find(['(', '[', '{', '"']).filter(|at| !text[*at..].starts_with('"'));
        let Some(open) = open.filter(|_| text.ends_with([')', ']', '}'])) else {
            return Self { text, head: "", parts: Vec::new() };
        };
        let head = &text[..=open];
        let items = split(&text[open + 1..text.len() - 1], |rest| rest.starts_with(','));
        let part = |(at, item): (usize, &&'a str)| match split(item, |it| it.starts_with(": "))[..]
        {
            [name, value] => (format!(".{name}"), Self::parse(value)),
            // The elements of a set have no position.
            _ if head == "{" => (format!("{{{}}}", truncate(item, VALUE_CHARS)), Self::parse(item)),
            _ if items.len() == 1 && head.ends_with('(') => (String::new(), Self::parse(item)),
            _ => (format!("[{at}]"), Self::parse(item)),
        };
        Self { text, head, parts: items.iter().enumerate().map(part).collect() }
    }

    fn name(&self) -> &'a str {
        self.head.trim_end_matches(['(', '[', '{', ' '])
    }

    fn part(&self, segment: &str) -> Option<&Self> {
        self.parts.iter().find(|(other, _)| other == segment).map(|(_, value)| value)
    }

    /// The value inside wrappers such as `Some(…)`, which say nothing about its type.
    fn unwrapped(&self) -> &Self {
        match &self.parts[..] {
            [(segment, inner)] if segment.is_empty() && !inner.head.is_empty() => inner.unwrapped(),
            _ => self,
        }
    }
}

/// Splits `text` where `is_separator` accepts the rest, but not within brackets or strings.
fn split(text: &str, is_separator: impl Fn(&str) -> bool) -> Vec<&str> {
    let (mut items, mut start, mut depth, mut is_quoted) = (Vec::new(), 0, 0_usize, false);
    let mut chars = text.char_indices();
    while let Some((at, char)) = chars.next() {
        match char {
            '\\' => _ = chars.next(),
            '"' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth = depth.saturating_sub(1),
            _ if depth == 0 && is_separator(&text[at..]) => {
                items.push(text[start..at].trim());
                start = at + char.len_utf8();
            }
            _ => {}
        }
    }
    items.push(text[start..].trim());
    items.retain(|item| !item.is_empty());
    items
}

/// The words and the whole values of a message.
fn words(message: &str) -> Vec<&str> {
    split(message, |rest| rest.starts_with(' ') && !rest.starts_with(" { "))
}

/// Lists the fields in which the last two values of one type differ, as `path: first vs second`.
pub(super) fn find(message: &str) -> Vec<String> {
    let words = words(message).into_iter().map(|word| word.trim_end_matches([',', ';', ':', '.']));
    let values: Vec<_> = words.map(Value::parse).filter(|value| !value.head.is_empty()).collect();
    let mut found = Vec::new();
    for (at, second) in values.iter().map(Value::unwrapped).enumerate().rev() {
        let earlier = values[..at].iter().rev().map(Value::unwrapped);
        for first in earlier.filter(|first| first.head == second.head) {
            compare(first.name(), Some(first), Some(second), &mut found);
            if !found.is_empty() {
                return found;
            }
        }
    }
    found
}

fn compare(
    path: &str,
    one: Option<&Value<'_>>,
    other: Option<&Value<'_>>,
    found: &mut Vec<String>,
) {
    match (one, other) {
        (Some(one), Some(other)) if one.text == other.text => {}
        (Some(one), Some(other)) if one.head == other.head && !one.head.is_empty() => {
            let added = other.parts.iter().filter(|(segment, _)| one.part(segment).is_none());
            for (segment, _) in one.parts.iter().chain(added) {
                compare(&format!("{path}{segment}"), one.part(segment), other.part(segment), found);
            }
        }
        _ => {
            let texts =
                [one.map_or("nothing", |it| it.text), other.map_or("nothing", |it| it.text)];
            // Long values may differ only near their end.
            let common = texts[0].bytes().zip(texts[1].bytes()).take_while(|(a, b)| a == b).count();
            let skipped = texts[0].floor_char_boundary(common.saturating_sub(VALUE_CHARS / 2));
            let dots = if skipped > 0 { "…" } else { "" };
            let [one, other] = texts.map(|text| truncate(&text[skipped..], VALUE_CHARS));
            found.push(format!("{path}: {dots}{one} vs {dots}{other}"));
        }
    }
}

/// Shortens a message to `limit` characters. It cuts the longest values, and keeps the sentence.
pub(super) fn abbreviate(message: &str, limit: usize) -> String {
    let words = words(message);
    let len = |width: usize| words.iter().map(|word| word.len().min(width) + 2).sum::<usize>();
    let width = (VALUE_CHARS..limit).rfind(|width| len(*width) <= limit).unwrap_or(VALUE_CHARS);
    let words: Vec<String> = words.iter().map(|word| truncate(word, width)).collect();
    truncate(&words.join(" "), limit)
}

pub(super) fn truncate(text: &str, chars: usize) -> String {
    match text.char_indices().nth(chars) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn differing_fields_are_named_by_their_path() {
        for (message, expected) in [
            ("has A { x: 1, y: [B(2), C] }, not A { x: 1, y: [B(3), C] }", &["A.y[0]: 2 vs 3"][..]),
            ("got Ok(A { x: None }), but A { x: Some(1) } in the model", &["A.x: None vs Some(1)"]),
            (r#"K { k: b"\", }", v: 1 } here, K { k: b"\", }", v: 2 } there"#, &["K.v: 1 vs 2"]),
            ("counts {1, 3}, but the log has {1, 2, 3}", &["{2}: nothing vs 2"]),
            ("[1, 2] after [0]", &["[0]: 1 vs 0", "[1]: 2 vs nothing"]),
            ("sends Ok(A { x: 1 }) with Ok(B { x: 2 })", &[]),
            ("a ) stray é] and a cut A { x: \"é…", &[]),
        ] {
            assert_eq!(find(message), expected, "{message}");
        }
    }
}
