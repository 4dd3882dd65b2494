//! Decodes and normalizes request paths by the rules of Go's `ServeMux`.

use alloc::borrow::Cow;
use alloc::string::{String, ToString as _};
use alloc::vec;
use alloc::vec::Vec;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};

/// The characters that Go escapes when it prints a path.
pub const ESCAPED: AsciiSet = NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~')
    .remove(b'$')
    .remove(b'&')
    .remove(b'+')
    .remove(b',')
    .remove(b'/')
    .remove(b':')
    .remove(b';')
    .remove(b'=')
    .remove(b'@');

/// A percent sign that is not followed by two hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BadEscape {
    /// The byte offset of the percent sign.
    pub(crate) at: usize,
}

impl BadEscape {
    /// The malformed escape as sent in `text`: the percent sign and up to two bytes after it.
    pub(crate) fn text_in(self, text: &[u8]) -> &[u8] {
        &text[self.at..text.len().min(self.at + 3)]
    }
}

/// Decodes percent escapes. A `+` is left as it is.
///
/// # Errors
/// The first malformed escape.
pub(crate) fn decode(text: &[u8]) -> Result<Cow<'_, [u8]>, BadEscape> {
    if !text.contains(&b'%') {
        return Ok(Cow::Borrowed(text));
    }
    let (mut decoded, mut rest) = (vec![0; text.len()], text);
    let mut len = 0;
    for slot in &mut decoded {
        (*slot, rest) = match rest {
            [] => break,
            [b'%', digits @ ..] => {
                parse_hex_byte(digits).ok_or(BadEscape { at: text.len() - rest.len() })?
            }
            [byte, rest @ ..] => (*byte, rest),
        };
        len += 1;
    }
    decoded.truncate(len);
    Ok(Cow::Owned(decoded))
}

/// Returns the value of the first two hexadecimal digits, and the text after them.
fn parse_hex_byte(text: &[u8]) -> Option<(u8, &[u8])> {
    let ([high, low], rest) = text.split_first_chunk()?;
    let [high, low] = [high, low].map(|digit| char::from(*digit).to_digit(16));
    Some(((high? << 4 | low?) as u8, rest))
}

/// Percent-encodes a path as Go prints it.
pub(crate) fn encode(path: &[u8]) -> String {
    percent_encode(path, &ESCAPED).to_string()
}

/// Resolves empty, `.` and `..` components; `..` stops at the root. The result is absolute and
/// keeps a trailing slash. Returns `None` if the path is already clean.
pub(crate) fn clean(path: &[u8]) -> Option<Vec<u8>> {
    if is_clean(path) {
        return None;
    }
    let mut components: Vec<&[u8]> = Vec::new();
    for component in path.split(|byte| *byte == b'/') {
        match component {
            b"" | b"." => {}
            b".." => drop(components.pop()),
            _ => components.push(component),
        }
    }
    let mut cleaned = Vec::with_capacity(path.len() + 1);
    for component in &components {
        cleaned.push(b'/');
        cleaned.extend_from_slice(component);
    }
    if components.is_empty() || path.ends_with(b"/") {
        cleaned.push(b'/');
    }
    Some(cleaned)
}

fn is_clean(path: &[u8]) -> bool {
    let Some(path) = path.strip_prefix(b"/") else { return false };
    if path.is_empty() {
        return true;
    }
    let path = path.strip_suffix(b"/").unwrap_or(path);
    path.split(|byte| *byte == b'/').all(|component| !matches!(component, b"" | b"." | b".."))
}

#[cfg(test)]
mod tests {
    use alloc::borrow::Cow;
    use alloc::vec::Vec;

    use proptest::prelude::*;

    use super::{BadEscape, clean, decode, encode};

    #[test]
    fn clean_removes_empty_and_dot_components() {
        for (path, cleaned) in [
            (&b"/"[..], None),
            (b"/a/b", None),
            (b"/a/b/", None),
            (b"/a..b/...", None),
            (b"", Some(&b"/"[..])),
            (b"*", Some(b"/*")),
            (b"//", Some(b"/")),
            (b"/a//b", Some(b"/a/b")),
            (b"/a//", Some(b"/a/")),
            (b"/a/.", Some(b"/a")),
            (b"/a/./", Some(b"/a/")),
            (b"/a/..", Some(b"/")),
            (b"/../../0", Some(b"/0")),
            (b"/a/../b/", Some(b"/b/")),
        ] {
            assert_eq!(clean(path).as_deref(), cleaned, "{}", path.escape_ascii());
        }
    }

    #[test]
    fn decode_handles_escapes_and_rejects_bad_ones() {
        assert!(matches!(decode(b"/a+b").unwrap(), Cow::Borrowed(b"/a+b")));
        assert_eq!(*decode(b"%2f%2Fx%ff").unwrap(), *b"//x\xff");
        for (text, at) in [(&b"ab%"[..], 2), (b"%4", 0), (b"%41%zz", 3), (b"%-1", 0)] {
            assert_eq!(decode(text), Err(BadEscape { at }));
        }
    }

    #[test]
    fn encode_matches_go() {
        assert_eq!(encode(b"/a b?c#%!'()*\xc3"), "/a%20b%3Fc%23%25%21%27%28%29%2A%C3");
        assert_eq!(encode(b"/-_.~$&+,/:;=@"), "/-_.~$&+,/:;=@");
    }

    proptest! {
        #[test]
        fn cleaning_is_idempotent(path in "[/.a]{0,12}") {
            let cleaned = clean(path.as_bytes()).unwrap_or_else(|| path.clone().into_bytes());
            prop_assert_eq!(clean(&cleaned), None);
        }

        #[test]
        fn encoding_round_trips(path in prop::collection::vec(any::<u8>(), 0..20)) {
            let encoded = encode(&path);
            prop_assert_eq!(&*decode(encoded.as_bytes()).unwrap(), &path);
        }

        #[test]
        fn decoding_never_panics(text in "[%0-9a-gA-G/é]{0,12}") {
            let decoded: Option<Vec<u8>> = decode(text.as_bytes()).ok().map(Cow::into_owned);
            prop_assert!(decoded.is_none_or(|d| d.len() <= text.len()));
        }
    }
}
