//! Parses the request line and the headers of an HTTP/1 request.
//!
//! etcd's clients rely on Go's lenient server, which accepts quotes, braces and non-ASCII bytes in
//! URLs, hundreds of headers, and folded values. This parser accepts and rejects the same requests
//! as Go, and names the cause of each rejection.

use alloc::borrow::{Cow, ToOwned as _};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::framing::{BodyFraming, ChunkedState};
use super::malformed::HeadError;
use super::{Method, RequestHead};
use crate::base::scan;

/// etcd limits only the total size of the headers. Quorate also limits their number, because each
/// header costs more memory than its bytes.
const MAX_HEADERS: usize = 10_000;
/// How many bytes of malformed input an error quotes.
const MAX_EXCERPT_LEN: usize = 80;

/// Headers that only concern the connection. [`RawHead`] has dedicated fields for their meaning.
const CONNECTION_HEADERS: [&str; 4] =
    ["connection", "content-length", "expect", "transfer-encoding"];

/// A parsed request head that borrows from the received bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RawHead<'a> {
    /// The method, supported or not.
    pub method: &'a str,
    /// The path and the query, as sent.
    pub target: &'a [u8],
    /// The host in an absolute URL, which replaces the `Host` header.
    pub host: Option<&'a [u8]>,
    /// Whether the request is HTTP/1.0.
    pub early: bool,
    /// Header names and values, in order.
    pub fields: Vec<(&'a str, &'a [u8])>,
    /// The framing of the body.
    pub body: BodyFraming,
    /// Whether the connection is kept for another request.
    pub persistent: bool,
    /// Whether the client waits for `100 Continue` before it sends the body.
    pub waits_to_send: bool,
}

/// The end of a head.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeadEnd {
    /// The length of the head.
    pub length: usize,
    /// Whether the head may contain folded values, which [`unfold`] must join before parsing.
    pub folds: bool,
}

/// Finds the end of the head at the start of `text`, or returns `None` if the head is incomplete.
/// An earlier call has already scanned the first `searched` bytes.
pub fn find_end(text: &[u8], searched: usize) -> Option<HeadEnd> {
    let mut at = searched.saturating_sub(2);
    // The lines that an earlier call scanned may have been folded.
    let mut folds = searched > 0;
    while let Some(newline) = scan::find(&text[at..], b'\n') {
        at += newline + 1;
        match &text[at..] {
            [b'\n', ..] => return Some(HeadEnd { length: at + 1, folds }),
            [b'\r', b'\n', ..] => return Some(HeadEnd { length: at + 2, folds }),
            [b' ' | b'\t', ..] => folds = true,
            _ => {}
        }
    }
    None
}

/// Like [`find_end`], but returns only the length of the head.
pub fn head_len(text: &[u8], searched: usize) -> Option<usize> {
    find_end(text, searched).map(|end| end.length)
}

/// Joins folded header values in place, by replacing their line breaks with spaces.
pub fn unfold(text: &mut [u8]) {
    // The line after the request line cannot continue a value.
    let Some(first) = scan::find(text, b'\n') else { return };
    let mut at = first + 1;
    while let Some(newline) = scan::find(&text[at..], b'\n') {
        at += newline;
        if matches!(text.get(at + 1), Some(b' ' | b'\t')) {
            text[at] = b' ';
            if text[at - 1] == b'\r' {
                text[at - 1] = b' ';
            }
        }
        at += 1;
    }
}

impl<'a> RawHead<'a> {
    /// Parses a head that is [complete](find_end) and [unfolded](unfold).
    ///
    /// # Errors
    /// The first error in the head.
    pub fn parse(text: &'a [u8]) -> Result<Self, HeadError> {
        // Nearly every head is valid UTF-8, which saves validating each header name separately.
        let utf8 = str::from_utf8(text).ok();
        let (first, mut rest) = split_line(text);
        let (method, url, version) = split_request_line(first)?;
        let is_http_1_0 = is_http_10(version)?;
        let (host, target) = split_target(method, url)?;
        let mut known_headers = KnownHeaders::default();
        let mut fields = Vec::with_capacity(16);
        loop {
            let begin = text.len() - rest.len();
            let (field, after) = split_line(rest);
            if field.is_empty() {
                break;
            }
            rest = after;
            let colon = scan::find(field, b':').ok_or_else(|| HeadError::Field(excerpt(field)))?;
            let name = &field[..colon];
            let value = field[colon + 1..].trim_ascii();
            if name.is_empty() {
                continue;
            }
            if !is_token(name) {
                return Err(HeadError::Name(excerpt(name)));
            }
            let name = utf8.and_then(|utf8| utf8.get(begin..begin + colon));
            let name = name.or_else(|| str::from_utf8(&field[..colon]).ok()).unwrap_or_default();
            if has_control(value) {
                return Err(HeadError::Value(name.to_owned()));
            }
            if fields.len() == MAX_HEADERS {
                return Err(HeadError::Fields(MAX_HEADERS));
            }
            known_headers.observe(name, value)?;
            fields.push((name, value));
        }
        if known_headers.hosts == 0 && !is_http_1_0 && method != "CONNECT" {
            return Err(HeadError::NoHost);
        }
        let body = match (known_headers.chunked, known_headers.length) {
            (true, _) if is_http_1_0 => return Err(HeadError::EarlyEncoding),
            (true, _) => BodyFraming::Chunked(ChunkedState::Start),
            (false, length) => BodyFraming::Length(length.unwrap_or(0)),
        };
        // With both headers, a proxy in front of this server may have framed the body by its length
        // instead. So the connection must not be reused (RFC 9112, 6.1).
        let is_ambiguous = known_headers.chunked && known_headers.length.is_some();
        let keep_alive = !known_headers.close && (!is_http_1_0 || known_headers.keep_alive);
        Ok(Self {
            method,
            target,
            host,
            early: is_http_1_0,
            fields,
            body,
            persistent: keep_alive && !is_ambiguous,
            waits_to_send: known_headers.expects_100 && !is_http_1_0,
        })
    }

    /// Converts to the owned form that the APIs use, without the connection headers. Invalid UTF-8
    /// is percent-encoded in the path and the query, and replaced with U+FFFD in headers.
    pub fn head(&self) -> RequestHead {
        let target = match str::from_utf8(self.target) {
            Ok(target) => Cow::Borrowed(target),
            Err(_) => Cow::Owned(escape(self.target, u8::is_ascii)),
        };
        let (path, query) = target.split_once('?').unwrap_or((&target, ""));
        let text = |value: &[u8]| match str::from_utf8(value) {
            Ok(text) => text.to_owned(),
            Err(_) => String::from_utf8_lossy(value).into_owned(),
        };
        let mut headers = Vec::with_capacity(self.fields.len() + 1);
        headers.extend(self.host.map(|host| ("host".to_owned(), text(host))));
        for (name, value) in &self.fields {
            let is_named = |other: &&str| name.eq_ignore_ascii_case(other);
            if !CONNECTION_HEADERS.iter().any(is_named)
                && (self.host.is_none() || !is_named(&"host"))
            {
                headers.push((name.to_ascii_lowercase(), text(value)));
            }
        }
        RequestHead {
            method: Method::named(self.method),
            path: path.to_owned(),
            query: query.to_owned(),
            headers,
        }
    }
}

/// Percent-encodes all bytes except those for which `is_safe` holds.
pub fn escape(text: &[u8], is_safe: fn(&u8) -> bool) -> String {
    let mut escaped = String::with_capacity(text.len() + 16);
    for byte in text {
        if is_safe(byte) {
            escaped.push(char::from(*byte));
        } else {
            escaped.push_str(&format!("%{byte:02X}"));
        }
    }
    escaped
}

/// The headers that affect validation, body framing and keep-alive.
#[derive(Default)]
struct KnownHeaders {
    hosts: usize,
    length: Option<u64>,
    chunked: bool,
    close: bool,
    keep_alive: bool,
    expects_100: bool,
}

impl KnownHeaders {
    fn observe(&mut self, name: &str, value: &[u8]) -> Result<(), HeadError> {
        let is_named = |known: &str| name.eq_ignore_ascii_case(known);
        match name.len() {
            4 if is_named("host") => {
                self.hosts += 1;
                if self.hosts > 1 {
                    return Err(HeadError::Hosts);
                }
                check_host(value)?;
            }
            6 if is_named("expect") => {
                if !value.eq_ignore_ascii_case(b"100-continue") {
                    return Err(HeadError::Expectation(excerpt(value)));
                }
                self.expects_100 = true;
            }
            10 if is_named("connection") => {
                for option in value.split(|byte| *byte == b',').map(<[u8]>::trim_ascii) {
                    self.close |= option.eq_ignore_ascii_case(b"close");
                    self.keep_alive |= option.eq_ignore_ascii_case(b"keep-alive");
                }
            }
            14 if is_named("content-length") => {
                let length =
                    parse_length(value).filter(|&n| self.length.is_none_or(|old| old == n));
                self.length = Some(length.ok_or_else(|| HeadError::Length(excerpt(value)))?);
            }
            17 if is_named("transfer-encoding") => {
                if self.chunked || !value.eq_ignore_ascii_case(b"chunked") {
                    return Err(HeadError::Encoding(excerpt(value)));
                }
                self.chunked = true;
            }
            _ => {}
        }
        Ok(())
    }
}

/// Returns the first line without its line break, and the rest.
fn split_line(text: &[u8]) -> (&[u8], &[u8]) {
    let Some(newline) = scan::find(text, b'\n') else { return (text, &[]) };
    let line = &text[..newline];
    (line.strip_suffix(b"\r").unwrap_or(line), &text[newline + 1..])
}

/// Returns the method, the URL and the version.
fn split_request_line(line: &[u8]) -> Result<(&str, &[u8], &[u8]), HeadError> {
    let malformed = || HeadError::Line(excerpt(line));
    let first = scan::find(line, b' ').ok_or_else(malformed)?;
    let last = line.iter().rposition(|byte| *byte == b' ').ok_or_else(malformed)?;
    let method = &line[..first];
    let version = &line[last + 1..];
    if first == last || method.is_empty() || !version.starts_with(b"HTTP/") {
        return Err(malformed());
    }
    let url = &line[first + 1..last];
    if url.is_empty() || url.contains(&b' ') {
        return Err(HeadError::Blank(excerpt(url)));
    }
    match str::from_utf8(method) {
        Ok(name) if is_token(method) => Ok((name, url, version)),
        _ => Err(HeadError::Method(excerpt(method))),
    }
}

/// Whether the version is HTTP/1.0. Versions 1.2 to 1.9 are compatible with HTTP/1.1.
fn is_http_10(version: &[u8]) -> Result<bool, HeadError> {
    match version {
        b"HTTP/1.0" => Ok(true),
        [b'H', b'T', b'T', b'P', b'/', b'1', b'.', b'1'..=b'9'] => Ok(false),
        _ => Err(HeadError::Version(excerpt(version))),
    }
}

/// Returns the host if the URL is absolute, and the path with the query.
fn split_target<'a>(
    method: &str,
    url: &'a [u8],
) -> Result<(Option<&'a [u8]>, &'a [u8]), HeadError> {
    if let Some(control) = url.get(control_offset(url)) {
        return Err(HeadError::Control(*control));
    }
    if url.starts_with(b"/") || url == b"*" {
        return Ok((None, url));
    }
    if method == "CONNECT" {
        check_host(url)?;
        return Ok((Some(url), b"/"));
    }
    let relative = || HeadError::Relative(excerpt(url));
    let colon = url.iter().position(|byte| *byte == b':').ok_or_else(relative)?;
    let is_scheme = |byte: &u8| byte.is_ascii_alphanumeric() || b"+-.".contains(byte);
    if !url[0].is_ascii_alphabetic() || !url[..colon].iter().all(is_scheme) {
        return Err(relative());
    }
    let rest = &url[colon + 1..];
    let find_any = |text: &[u8], stop: &[u8]| text.iter().position(|byte| stop.contains(byte));
    let Some(rest) = rest.strip_prefix(b"//") else {
        // Go calls such a URL opaque: it has a query, but no path.
        return Ok((None, &rest[find_any(rest, b"?").unwrap_or(rest.len())..]));
    };
    let (authority, target) = rest.split_at(find_any(rest, b"/?").unwrap_or(rest.len()));
    let user = authority.iter().rposition(|byte| *byte == b'@').map_or(0, |at| at + 1);
    let host = &authority[user..];
    check_host(host)?;
    Ok((Some(host).filter(|host| !host.is_empty()), target))
}

fn check_host(host: &[u8]) -> Result<(), HeadError> {
    const VALID: [bool; 256] = alphanumeric_and(b"!$%&()*+,-.:;=[]'_~");
    let is_valid = host.iter().all(|byte| VALID[usize::from(*byte)]);
    if is_valid { Ok(()) } else { Err(HeadError::Host(excerpt(host))) }
}

/// Whether all bytes are HTTP token characters.
fn is_token(text: &[u8]) -> bool {
    const VALID: [bool; 256] = alphanumeric_and(b"!#$%&'*+-.^_`|~");
    text.iter().all(|byte| VALID[usize::from(*byte)])
}

/// Builds a lookup table of the ASCII letters and digits, and `others`.
const fn alphanumeric_and(others: &[u8]) -> [bool; 256] {
    let mut valid = [false; 256];
    let mut at = 0;
    while at < valid.len() {
        valid[at] = (at as u8).is_ascii_alphanumeric();
        at += 1;
    }
    at = 0;
    while at < others.len() {
        valid[others[at] as usize] = true;
        at += 1;
    }
    valid
}

/// The offset of the first control character, or the length of `text` if it has none.
fn control_offset(text: &[u8]) -> usize {
    const DELETE: u8 = 0x7f;
    scan::first_match(text, |word| scan::mask_lt(word, b' ') | scan::mask_eq(word, DELETE))
}

/// Whether a value has control characters other than tabs.
fn has_control(value: &[u8]) -> bool {
    let first = control_offset(value);
    value[first..].iter().any(|byte| byte.is_ascii_control() && *byte != b'\t')
}

/// Parses a `Content-Length`. The value must fit into an `i64`, so that sums cannot overflow.
fn parse_length(text: &[u8]) -> Option<u64> {
    if !text.iter().all(u8::is_ascii_digit) {
        return None;
    }
    str::from_utf8(text).ok()?.parse().ok().map(i64::cast_unsigned)
}

fn excerpt(text: &[u8]) -> String {
    let excerpt = String::from_utf8_lossy(&text[..text.len().min(MAX_EXCERPT_LEN)]).into_owned();
    if text.len() > MAX_EXCERPT_LEN { excerpt + "…" } else { excerpt }
}

#[cfg(test)]
mod tests;
