//! Extracts the names from the listing of a v2 directory while it arrives.
//!
//! The v2 API has no pages, so one response lists all tokens. That response has no size limit, and
//! is five times as large as the names in it. Only the names are kept.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::fmt;

use serde::Deserialize;

use super::{TOKEN_BYTES, is_token};
use crate::base::http::CallResponse;
use crate::discovery::response::ServiceResponse;

/// The number of open brackets around a child, in `{"node":{"nodes":[`.
const CHILD_DEPTH: usize = 3;

/// The most bytes of one child, and of the response without its children.
const MAX_ELEMENT_BYTES: usize = 16 << 20;

/// The last component of a key. A token needs no allocation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum KeyName {
    Token([u8; TOKEN_BYTES]),
    Other(Box<str>),
}

impl KeyName {
    fn new(name: &str) -> Self {
        if !is_token(name) {
            return Self::Other(name.into());
        }
        let byte =
            |at: usize| u8::from_str_radix(&name[2 * at..2 * at + 2], 16).unwrap_or_default();
        Self::Token(core::array::from_fn(byte))
    }
}

impl fmt::Display for KeyName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Token(bytes) => bytes.iter().try_for_each(|byte| write!(f, "{byte:02x}")),
            Self::Other(name) => f.write_str(name),
        }
    }
}

/// All names in a directory, sorted.
#[derive(Debug, Default)]
pub struct DirListing(pub(super) Vec<KeyName>);

impl DirListing {
    /// Parses a whole response. A missing directory (error 100) is empty.
    ///
    /// # Errors
    /// The cause, if the response is no listing.
    pub fn parse(response: &CallResponse) -> Result<Self, String> {
        if response.status == 200 {
            let mut parser = ListingParser::default();
            parser.push(&response.body)?;
            return parser.finish();
        }
        match ServiceResponse::parse(response) {
            Ok(ServiceResponse::Error { code: 100, .. }) => Ok(Self::default()),
            _ => Err(response.summary()),
        }
    }

    pub(super) fn contains(&self, name: &KeyName) -> bool {
        self.0.binary_search(name).is_ok()
    }
}

/// Parses the body of a response with the status 200, in chunks.
#[derive(Debug, Default)]
pub struct ListingParser {
    names: Vec<KeyName>,
    /// The response without its children.
    outline: Vec<u8>,
    /// The child that is arriving.
    child: Vec<u8>,
    depth: usize,
    is_in_string: bool,
    is_escaped: bool,
}

#[derive(Deserialize)]
struct RawChild {
    key: String,
}

impl ListingParser {
    /// Parses the next bytes.
    ///
    /// # Errors
    /// The cause, if they are no part of a listing.
    pub fn push(&mut self, chunk: &[u8]) -> Result<(), String> {
        for &byte in chunk {
            let before = self.depth;
            match byte {
                _ if self.is_escaped => self.is_escaped = false,
                b'"' => self.is_in_string = !self.is_in_string,
                _ if self.is_in_string => self.is_escaped = byte == b'\\',
                b'{' | b'[' => self.depth += 1,
                b'}' | b']' => self.depth = self.depth.saturating_sub(1),
                // The separators of the children go with them.
                b',' | b' ' | b'\t' | b'\r' | b'\n' if before == CHILD_DEPTH => continue,
                _ => {}
            }
            if before <= CHILD_DEPTH && self.depth <= CHILD_DEPTH {
                self.outline.push(byte);
                continue;
            }
            self.child.push(byte);
            if self.depth == CHILD_DEPTH {
                self.finish_child()?;
            }
        }
        if self.outline.len().max(self.child.len()) > MAX_ELEMENT_BYTES {
            return Err(format!("one key of the listing exceeds {MAX_ELEMENT_BYTES} bytes"));
        }
        Ok(())
    }

    fn finish_child(&mut self) -> Result<(), String> {
        let RawChild { key } = serde_json::from_slice(&self.child).map_err(|it| it.to_string())?;
        self.child.clear();
        // An empty name would stand for the whole directory.
        let name = key.rsplit('/').next().filter(|name| !name.is_empty());
        self.names.extend(name.map(KeyName::new));
        Ok(())
    }

    /// Returns the names, after the last chunk.
    ///
    /// # Errors
    /// The listing is incomplete. The tokens that it lacks would look expired.
    pub fn finish(mut self) -> Result<DirListing, String> {
        let outline = CallResponse { status: 200, headers: Vec::new(), body: self.outline.into() };
        let Ok(ServiceResponse::Node { .. }) = ServiceResponse::parse(&outline) else {
            return Err("the response is not a complete listing".into());
        };
        self.names.sort_unstable();
        Ok(DirListing(self.names))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOKEN: &str = "00ff0123456789abcdef0123456789abcdef0123";

    fn parse<'a>(chunks: impl IntoIterator<Item = &'a [u8]>) -> Result<Vec<String>, String> {
        let mut parser = ListingParser::default();
        chunks.into_iter().try_for_each(|chunk| parser.push(chunk))?;
        Ok(parser.finish()?.0.iter().map(KeyName::to_string).collect())
    }

    #[test]
    fn names_are_found_in_any_chunks_but_only_in_a_complete_listing() {
        let body = format!(
            r#"{{"action":"get","node":{{"key":"/[{{","nodes":[ {{"value":"}}]\"\\","key":"/d/b"}},
            {{"key":"/d/{TOKEN}","dir":true}},{{"key":"/d/\u0061","nodes":[{{"key":"/d/a/x"}}]}}
            ],"createdIndex":4}}}}"#
        );
        for size in 1..=body.len() {
            assert_eq!(parse(body.as_bytes().chunks(size)).unwrap(), [TOKEN, "a", "b"]);
            assert!(parse([&body.as_bytes()[..size - 1]]).is_err(), "{size}");
        }
        assert!(parse([&br#"{"node":{"key":"/d","dir":true}}"#[..]]).unwrap().is_empty());
        for other in ["<html>", "{}", r#"{"node":{"nodes":[{}]}}"#, r#"{"node":{"nodes":["a"]}}"#] {
            assert!(parse([other.as_bytes()]).is_err(), "{other}");
        }
    }
}
