//! Parses URLs with the same results, text and errors as Go's parser and etcd's checks.

use alloc::borrow::ToOwned as _;
use alloc::format;
use alloc::string::String;
use core::net::Ipv6Addr;

use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};

use super::{Scheme, Url, socket};

/// Why a text is not a valid member URL. Each error holds the text, without surrounding whitespace.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UrlError {
    /// The text is not a URL.
    #[error("parse {text:?}: {cause}")]
    Malformed {
        /// The text.
        text: String,
        /// The parser's error message.
        cause: String,
    },
    /// The scheme is neither `http` nor `https`, nor that of a Unix socket.
    #[error("URL scheme must be http or https: {0}")]
    Scheme(String),
    /// Host or port is missing, or the host is an IPv6 address without brackets.
    #[error("URL address does not have the form \"host:port\": {0}")]
    HostPort(String),
    /// A path follows the port.
    #[error("URL must not contain a path: {0}")]
    Path(String),
}

/// The characters that Go escapes in a host. Its parser accepts only the non-ASCII ones.
const HOST_ESCAPES: &AsciiSet = &CONTROLS.add(b' ');

/// The punctuation that Go prints unchanged in userinfo and fragments.
const UNESCAPED_CHARS: &str = "-._~!$&'()*+,;=:@/?%";

pub(super) fn parse(text: &str) -> Result<Url, UrlError> {
    let text = text.trim();
    let malformed = |cause: String| UrlError::Malformed { text: text.to_owned(), cause };
    if text.bytes().any(|byte| byte.is_ascii_control()) {
        return Err(malformed("net/url: invalid control character in URL".to_owned()));
    }
    if let Some((scheme, address)) = socket::split_socket_url(text) {
        let host = socket::socket_path(address).map_err(|cause| malformed(cause.to_owned()))?;
        let address = utf8_percent_encode(address, HOST_ESCAPES);
        let text = format!("{}://{address}", socket::scheme_name(scheme));
        return Ok(Url { text, scheme, host, port: 0 });
    }
    let (before_fragment, fragment) = text.split_once('#').unwrap_or((text, ""));
    let (scheme, rest) = split_scheme(before_fragment).map_err(malformed)?;
    let scheme = Scheme::parse(scheme).ok_or_else(|| UrlError::Scheme(text.to_owned()))?;
    // The query keeps its `?`, because Go prints it even if the query is empty.
    let (rest, query) = rest.split_at(rest.find('?').unwrap_or(rest.len()));
    // Without the slashes the text is opaque and has no host.
    let not_host_port = || UrlError::HostPort(text.to_owned());
    let rest = rest.strip_prefix("//").ok_or_else(not_host_port)?;
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    // The userinfo keeps its `@`.
    let (userinfo, address) = authority.split_at(authority.rfind('@').map_or(0, |at| at + 1));
    require_valid_chars("userinfo", userinfo).map_err(malformed)?;
    require_valid_chars("fragment", fragment).map_err(malformed)?;
    check_port_digits(address).map_err(malformed)?;
    let (host, port_text) = split_host_port(address).ok_or_else(not_host_port)?;
    if !path.is_empty() {
        return Err(UrlError::Path(text.to_owned()));
    }
    let (host, printed_host) = parse_host(host, address).map_err(malformed)?;
    if port_text.is_empty() {
        return Err(not_host_port());
    }
    let port = port_text
        .parse()
        .map_err(|_| malformed(format!("invalid port \":{port_text}\" after host")))?;

    let mut printed = format!("{}://{userinfo}{printed_host}:{port_text}{query}", scheme.as_str());
    if !fragment.is_empty() {
        printed = printed + "#" + fragment;
    }
    Ok(Url { text: printed, scheme, host, port })
}

/// Returns the scheme, which is empty if there is none, and the text after its colon.
fn split_scheme(text: &str) -> Result<(&str, &str), String> {
    let end = text.find(|c: char| !(c.is_ascii_alphanumeric() || "+-.".contains(c)));
    let starts_with_letter = text.starts_with(|c: char| c.is_ascii_alphabetic());
    match end {
        Some(0) if text.starts_with(':') => Err("missing protocol scheme".to_owned()),
        Some(end) if starts_with_letter && text[end..].starts_with(':') => {
            Ok((&text[..end], &text[end + 1..]))
        }
        _ => {
            let segment = text.split(['/', '?']).next().unwrap_or("");
            if segment.contains(':') {
                return Err("first path segment in URL cannot contain colon".to_owned());
            }
            Ok(("", text))
        }
    }
}

/// Accepts only userinfo or a fragment that Go is certain to print unchanged when it re-encodes it.
fn require_valid_chars(component: &str, text: &str) -> Result<(), String> {
    let is_valid = |c: char| c.is_ascii_alphanumeric() || UNESCAPED_CHARS.contains(c);
    if text.chars().all(is_valid) { Ok(()) } else { Err(format!("net/url: invalid {component}")) }
}

/// Checks that the port, if there is one, consists of digits.
fn check_port_digits(address: &str) -> Result<(), String> {
    let tail = if address.starts_with('[') {
        let end = address.rfind(']').ok_or_else(|| "missing ']' in host".to_owned())?;
        &address[end + 1..]
    } else {
        address.rfind(':').map_or("", |colon| &address[colon..])
    };
    let is_numeric = |port: &str| port.bytes().all(|byte| byte.is_ascii_digit());
    let is_valid = tail.is_empty() || tail.strip_prefix(':').is_some_and(is_numeric);
    if is_valid { Ok(()) } else { Err(format!("invalid port {tail:?} after host")) }
}

/// Returns the host with its brackets, and the port; `None` if the colon is missing or ambiguous.
fn split_host_port(address: &str) -> Option<(&str, &str)> {
    let (host, port) = address.rsplit_once(':')?;
    let bracketed = host.starts_with('[') && host.ends_with(']');
    (bracketed || !host.contains([':', '[', ']'])).then_some((host, port))
}

/// Returns the decoded host, and the form in which Go prints it.
fn parse_host(host: &str, address: &str) -> Result<(String, String), String> {
    let Some(inner) = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) else {
        let name = unescape_host(host)?;
        let printed = format!("{}", utf8_percent_encode(&name, HOST_ESCAPES));
        return Ok((name, printed));
    };
    let (ip, zone) = match inner.split_once("%25") {
        Some((ip, zone)) => (ip, Some(zone)),
        None => (inner, None),
    };
    let plain_zone = |zone: &str| {
        !zone.is_empty() && zone.chars().all(|c| c.is_ascii_alphanumeric() || "-._~".contains(c))
    };
    if ip.parse::<Ipv6Addr>().is_err() || !zone.is_none_or(plain_zone) {
        return Err(format!("invalid host {address:?}"));
    }
    Ok((inner.replacen("%25", "%", 1), host.to_owned()))
}

/// Decodes the percent-escapes in a host. As in Go, only non-ASCII bytes may be escaped.
fn unescape_host(host: &str) -> Result<String, String> {
    let allowed =
        |c: char| !c.is_ascii() || c.is_ascii_alphanumeric() || "-_.~!$&'()*+,;=<>\"%".contains(c);
    if let Some(bad) = host.chars().find(|c| !allowed(*c)) {
        return Err(format!("invalid character {:?} in host name", format!("{bad}")));
    }
    for (at, _) in host.match_indices('%') {
        let escape = host.get(at..at + 3);
        let beyond_ascii = escape
            .and_then(|escape| u8::from_str_radix(&escape[1..], 16).ok())
            .is_some_and(|byte| byte >= 0x80);
        if !beyond_ascii {
            return Err(format!("invalid URL escape {:?}", escape.unwrap_or("%")));
        }
    }
    match percent_decode_str(host).decode_utf8() {
        Ok(name) => Ok(name.into_owned()),
        Err(_) => Err(format!("invalid host {host:?}")),
    }
}
