//! Parses the parameters of a `/v2/keys` request from its query and its form body.
//!
//! Errors use the messages of Go's parser, because clients see them. Unknown parameters are
//! dropped, so a form with millions of them costs no memory.

use alloc::borrow::Cow;
use alloc::format;
use alloc::string::String;

use bytes::Bytes;

use super::media;
use crate::api::path::{self, BadEscape};
use crate::base::http::{Method, RequestHead};
use crate::base::scan;

/// The parameters that `/v2/keys` knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Param {
    Dir,
    NoValueOnSuccess,
    PrevExist,
    PrevIndex,
    PrevValue,
    Quorum,
    Recursive,
    Refresh,
    Sorted,
    Stream,
    Ttl,
    Value,
    Wait,
    WaitIndex,
}

impl Param {
    const ALL: [Self; 14] = [
        Self::Dir,
        Self::NoValueOnSuccess,
        Self::PrevExist,
        Self::PrevIndex,
        Self::PrevValue,
        Self::Quorum,
        Self::Recursive,
        Self::Refresh,
        Self::Sorted,
        Self::Stream,
        Self::Ttl,
        Self::Value,
        Self::Wait,
        Self::WaitIndex,
    ];

    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Dir => "dir",
            Self::NoValueOnSuccess => "noValueOnSuccess",
            Self::PrevExist => "prevExist",
            Self::PrevIndex => "prevIndex",
            Self::PrevValue => "prevValue",
            Self::Quorum => "quorum",
            Self::Recursive => "recursive",
            Self::Refresh => "refresh",
            Self::Sorted => "sorted",
            Self::Stream => "stream",
            Self::Ttl => "ttl",
            Self::Value => "value",
            Self::Wait => "wait",
            Self::WaitIndex => "waitIndex",
        }
    }
}

/// The parameters of one request. The first value of a name wins; the body precedes the query.
#[derive(Debug, Default)]
pub(crate) struct Form {
    values: [Option<Bytes>; Param::ALL.len()],
}

/// Returns whether the request has a form body that must be read.
pub(crate) fn has_body(head: &RequestHead) -> bool {
    body_is_form(head) == Ok(true)
}

impl Form {
    /// Parses the body, then the query.
    ///
    /// # Errors
    /// Go's message for the first error.
    pub(crate) fn read(head: &RequestHead, body: &[u8]) -> Result<Self, String> {
        let mut form = Self::default();
        if body_is_form(head)? {
            form.parse_pairs(body)?;
        }
        form.parse_pairs(head.query.as_bytes())?;
        Ok(form)
    }

    pub(crate) fn value(&self, name: Param) -> Option<&Bytes> {
        self.values[name as usize].as_ref()
    }

    pub(crate) fn take_value(&mut self, name: Param) -> Option<Bytes> {
        self.values[name as usize].take()
    }

    fn parse_pairs(&mut self, pairs: &[u8]) -> Result<(), String> {
        // Most forms have a single value, often a long one, and nothing to decode.
        let is_special = |byte| (byte == b'&') | (byte == b';') | (byte == b'+') | (byte == b'%');
        if !scan::any_byte(pairs, is_special) {
            let (name, value) = split_pair(pairs);
            self.insert(name, value);
            return Ok(());
        }
        if pairs.contains(&b';') {
            return Err("invalid semicolon separator in query".into());
        }
        let mut rest = pairs;
        while !rest.is_empty() {
            // `scan::find` is faster than `split` on long values.
            let end = scan::find(rest, b'&').unwrap_or(rest.len());
            let pair = &rest[..end];
            rest = rest.get(end + 1..).unwrap_or_default();
            let (name, value) = split_pair(pair);
            self.insert(&unescape(name)?, &unescape(value)?);
        }
        Ok(())
    }

    /// Stores the first value of a known parameter, and ignores all others.
    fn insert(&mut self, name: &[u8], value: &[u8]) {
        let known = Param::ALL.into_iter().find(|known| known.as_str().as_bytes() == name);
        if let Some(known) = known {
            self.values[known as usize].get_or_insert_with(|| Bytes::copy_from_slice(value));
        }
    }
}

fn split_pair(pair: &[u8]) -> (&[u8], &[u8]) {
    match scan::find(pair, b'=') {
        Some(at) => (&pair[..at], &pair[at + 1..]),
        None => (pair, b""),
    }
}

/// As in Go, only PUT and POST bodies with a form's Content-Type are parsed.
fn body_is_form(head: &RequestHead) -> Result<bool, &'static str> {
    match head.header("content-type") {
        _ if !matches!(head.method, Method::Put | Method::Post) => Ok(false),
        None | Some("") => Ok(false),
        Some(content_type) => media::is_form(content_type),
    }
}

fn unescape(text: &[u8]) -> Result<Cow<'_, [u8]>, String> {
    let mut decoded = if text.contains(&b'+') {
        let spaced = text.iter().map(|byte| if *byte == b'+' { b' ' } else { *byte }).collect();
        Cow::Owned(spaced)
    } else {
        Cow::Borrowed(text)
    };
    // Quote a malformed escape from the original text, as it was sent.
    let malformed = |bad: BadEscape| format!("invalid URL escape {}", quote(bad.text_in(text)));
    if decoded.contains(&b'%') {
        decoded = Cow::Owned(path::decode(&decoded).map_err(malformed)?.into_owned());
    }
    Ok(decoded)
}

/// Quotes bytes as a Go string literal.
pub(crate) fn quote(bytes: &[u8]) -> String {
    let mut quoted = String::from('"');
    for chunk in bytes.utf8_chunks() {
        for c in chunk.valid().chars() {
            match c {
                '"' => quoted.push_str("\\\""),
                '\\' => quoted.push_str("\\\\"),
                '\x07' => quoted.push_str("\\a"),
                '\x08' => quoted.push_str("\\b"),
                '\x0c' => quoted.push_str("\\f"),
                '\n' => quoted.push_str("\\n"),
                '\r' => quoted.push_str("\\r"),
                '\t' => quoted.push_str("\\t"),
                '\x0b' => quoted.push_str("\\v"),
                '\0'..' ' | '\x7f' => quoted.push_str(&format!("\\x{:02x}", u32::from(c))),
                '\u{80}'..='\u{a0}' | '\u{ad}' => {
                    quoted.push_str(&format!("\\u{:04x}", u32::from(c)));
                }
                _ => quoted.push(c),
            }
        }
        for byte in chunk.invalid() {
            quoted.push_str(&format!("\\x{byte:02x}"));
        }
    }
    quoted.push('"');
    quoted
}

#[cfg(test)]
mod tests;
