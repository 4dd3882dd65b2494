//! Validates a request's Content-Type exactly as Go's `mime.ParseMediaType` does.

use alloc::collections::BTreeMap;
use alloc::string::String;

const FORM: &str = "application/x-www-form-urlencoded";

/// Returns whether `content_type` denotes a URL-encoded form.
///
/// # Errors
/// Go's message for a malformed type.
pub(crate) fn is_form(content_type: &str) -> Result<bool, &'static str> {
    // Fast path: nearly all clients send exactly this.
    if content_type == FORM {
        return Ok(true);
    }
    let end = content_type.find(';').unwrap_or(content_type.len());
    let (base, parameters) = content_type.split_at(end);
    let base = base.trim();
    check_type(base)?;
    check_parameters(parameters)?;
    Ok(base.eq_ignore_ascii_case(FORM))
}

fn check_type(text: &str) -> Result<(), &'static str> {
    let (kind, rest) = token(text);
    if kind.is_empty() {
        return Err("mime: no media type");
    }
    if rest.is_empty() {
        return Ok(());
    }
    let rest = rest.strip_prefix('/').ok_or("mime: expected slash after first token")?;
    let (subtype, rest) = token(rest);
    if subtype.is_empty() {
        return Err("mime: expected token after slash");
    }
    if !rest.is_empty() {
        return Err("mime: unexpected content after media subtype");
    }
    Ok(())
}

fn check_parameters(mut text: &str) -> Result<(), &'static str> {
    let mut seen: BTreeMap<String, String> = BTreeMap::new();
    loop {
        text = text.trim_start();
        if text.is_empty() || text.trim_end() == ";" {
            return Ok(());
        }
        let (name, value, rest) = parameter(text).ok_or("mime: invalid media parameter")?;
        if seen.get(&name).is_some_and(|first| *first != value) {
            return Err("mime: duplicate parameter name");
        }
        seen.insert(name, value);
        text = rest;
    }
}

/// Parses the leading parameter into its name, its value and the remaining text.
fn parameter(text: &str) -> Option<(String, String, &str)> {
    let (name, rest) = token(text.strip_prefix(';')?.trim_start());
    if name.is_empty() {
        return None;
    }
    let rest = rest.trim_start().strip_prefix('=')?.trim_start();
    let (value, rest) = match rest.strip_prefix('"') {
        Some(quoted) => quoted_string(quoted)?,
        None => match token(rest) {
            ("", _) => return None,
            (value, rest) => (value.into(), rest),
        },
    };
    Some((name.to_ascii_lowercase(), value, rest))
}

/// Splits at the closing quote. As in Go, a backslash escapes only special characters.
fn quoted_string(text: &str) -> Option<(String, &str)> {
    let mut value = String::new();
    let mut chars = text.char_indices().peekable();
    while let Some((at, c)) = chars.next() {
        match c {
            '"' => return Some((value, &text[at + 1..])),
            '\r' | '\n' => return None,
            '\\' => match chars.next_if(|(_, next)| is_special(*next)) {
                Some((_, next)) => value.push(next),
                None => value.push(c),
            },
            _ => value.push(c),
        }
    }
    None
}

/// Splits `text` after its leading token.
fn token(text: &str) -> (&str, &str) {
    let end = text.find(|c: char| !c.is_ascii_graphic() || is_special(c));
    text.split_at(end.unwrap_or(text.len()))
}

const fn is_special(c: char) -> bool {
    matches!(
        c,
        '(' | ')' | '<' | '>' | '@' | ',' | ';' | ':' | '\\' | '"' | '/' | '[' | ']' | '?' | '='
    )
}

#[cfg(test)]
mod tests {
    use alloc::string::String;

    use proptest::prelude::*;

    use super::is_form;

    #[test]
    fn content_type_is_parsed_as_in_go() {
        const PARAMETER: Result<bool, &str> = Err("mime: invalid media parameter");
        for (text, expected) in [
            ("application/x-www-form-urlencoded", Ok(true)),
            (" Application/X-WWW-Form-Urlencoded ; Charset = \"utf-8\" ; ", Ok(true)),
            ("application/x-www-form-urlencoded; a=1; A=1", Ok(true)),
            ("application/x-www-form-urlencoded; a=\"\\\"\\x;\"", Ok(true)),
            ("application/x-www-form-urlencoded;", Ok(true)),
            ("text/plain", Ok(false)),
            ("multipart/form-data; boundary=X", Ok(false)),
            ("text", Ok(false)),
            ("application/x-www-form-urlencoded; =", PARAMETER),
            ("application/x-www-form-urlencoded; a", PARAMETER),
            ("application/x-www-form-urlencoded; a=", PARAMETER),
            ("application/x-www-form-urlencoded; a=\"b", PARAMETER),
            ("application/x-www-form-urlencoded; a=b c", PARAMETER),
            ("application/x-www-form-urlencoded;; a=b", PARAMETER),
            ("a/b; x=1; x=2", Err("mime: duplicate parameter name")),
            ("; a=b", Err("mime: no media type")),
            ("a b", Err("mime: expected slash after first token")),
            ("a/", Err("mime: expected token after slash")),
            ("a/b c", Err("mime: unexpected content after media subtype")),
        ] {
            assert_eq!(is_form(text), expected, "{text}");
        }
    }

    proptest! {
        #[test]
        fn content_type_parsing_never_panics(text in any::<String>(), almost_valid in "[a/;=\" \\\\é]{0,16}") {
            let _ = is_form(&text);
            let _ = is_form(&almost_valid);
        }
    }
}
