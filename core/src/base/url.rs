//! Member URLs, parsed and printed as etcd does.
//!
//! Member IDs are hashes of URLs, so the text of a URL must match Go's output byte for byte.
//! Surrounding whitespace is dropped, the scheme is lower-cased, and a non-ASCII host is
//! percent-encoded. Everything else stays as written: the case of the host, the spelling of an IPv6
//! address, the digits of the port, userinfo and a query. Compare URLs with [`Url::canonical`].

mod parse;
pub(super) mod socket;

use alloc::borrow::Cow;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::net::{IpAddr, Ipv6Addr};

use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};

use super::secret::{REDACTED, parse_redacting};

pub use parse::UrlError;
pub use socket::{is_socket_path, server_name, socket_path, split_socket_url};

/// `http` or `https`: whether a connection uses TLS. On a Unix socket, they are written `unix` and
/// `unixs`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Scheme {
    /// Plaintext.
    Http,
    /// TLS.
    Https,
}

impl Scheme {
    /// Parses a scheme, ignoring case.
    pub(super) fn parse(text: &str) -> Option<Self> {
        [Self::Http, Self::Https].into_iter().find(|it| text.eq_ignore_ascii_case(it.as_str()))
    }

    /// The scheme as written in a URL.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Http => "http",
            Self::Https => "https",
        }
    }
}

/// A URL of the form `scheme://host:port`, or that of a Unix socket.
///
/// etcd also accepts userinfo and a query, and hashes them into IDs, so both are preserved.
/// `Display` and `Debug` redact the userinfo; protocols must use [`Url::as_str`].
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Url {
    text: String,
    scheme: Scheme,
    host: String,
    port: u16,
}

impl Url {
    /// Parses one URL.
    ///
    /// # Errors
    /// The messages are etcd's. Unlike etcd, this also rejects URLs that cannot be connected to: a
    /// port that is empty or above 65535, and brackets around anything but an IPv6 address.
    pub fn parse(text: &str) -> Result<Self, UrlError> {
        parse_redacting(text, parse::parse, invalid_user)
    }

    /// Parses a comma-separated list of URLs, and sorts them by text as etcd does.
    ///
    /// # Errors
    /// The error of the first invalid URL. An empty item is invalid too.
    pub fn parse_list(text: &str) -> Result<Vec<Self>, UrlError> {
        let all = |text: &str| text.split(',').map(parse::parse).collect::<Result<Vec<_>, _>>();
        let mut urls = parse_redacting(text, all, invalid_user)?;
        urls.sort_unstable();
        Ok(urls)
    }

    /// The scheme.
    pub const fn scheme(&self) -> Scheme {
        self.scheme
    }

    /// The host without brackets, as written. Empty in `http://:2380`, which listens everywhere.
    /// For a Unix socket, this is its [path](Self::socket_path).
    pub fn host(&self) -> &str {
        &self.host
    }

    /// The port; 0 for a Unix socket.
    pub const fn port(&self) -> u16 {
        self.port
    }

    /// The path of the Unix socket, if the URL names one. It always has a slash.
    pub fn socket_path(&self) -> Option<&str> {
        is_socket_path(&self.host).then_some(&self.host)
    }

    /// Checks that other members can use this URL. As in etcd, they append paths to it, so a socket
    /// must have the form `unix://NAME:PORT`.
    pub(crate) fn into_peer_url(self) -> Result<Self, UrlError> {
        let is_name = |path: &str| {
            path.strip_prefix("./").is_some_and(|name| !name.contains('/'))
                && self.text.matches('/').count() == 2
        };
        if self.socket_path().is_none_or(is_name) {
            Ok(self)
        } else {
            Err(UrlError::HostPort(self.text))
        }
    }

    /// The URL of the resource at `path`, for a [`Call`](super::http::Call). It has no userinfo.
    pub(crate) fn join(&self, path: &str) -> String {
        match self.socket_path() {
            Some(socket) => socket::join(self.scheme, socket, path),
            None => self.without_userinfo() + path,
        }
    }

    /// The text that is hashed into IDs and sent to other members. It may contain a password.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// The IP address, if the host is one, without an IPv6 zone.
    pub fn ip(&self) -> Option<IpAddr> {
        let (address, _) = split_zone(&self.host);
        address.parse().ok()
    }

    /// Returns a normalized form for comparisons: the host in lower case, IPv6 as in RFC 5952, the
    /// port without leading zeros. It may contain a password. IDs hash [`Url::as_str`] instead.
    pub fn canonical(&self) -> String {
        if let Some(path) = self.socket_path() {
            let path = path.strip_prefix("./").unwrap_or(path);
            return format!("{}://{path}", socket::scheme_name(self.scheme));
        }
        let (userinfo, tail) = self.userinfo_and_tail();
        let host = self.canonical_host();
        let host = bracket_ipv6(&host);
        format!("{}://{userinfo}{host}:{}{tail}", self.scheme.as_str(), self.port)
    }

    /// Whether both have the same [canonical](Self::canonical) form. Most URLs differ without that cost.
    pub(crate) fn is_equivalent(&self, other: &Self) -> bool {
        let may_be_respelt = self.host.contains(':') || self.socket_path().is_some();
        let may_match = self.host.eq_ignore_ascii_case(&other.host) && self.port == other.port;
        self == other || (may_match || may_be_respelt) && self.canonical() == other.canonical()
    }

    /// The host alone, in its canonical form and without brackets.
    pub fn canonical_host(&self) -> String {
        let (address, zone) = split_zone(&self.host);
        match (address.parse::<Ipv6Addr>(), zone) {
            (Ok(ip), None) => format!("{ip}"),
            (Ok(ip), Some(zone)) => format!("{ip}%{zone}"),
            (Err(_), _) if is_socket_path(&self.host) => self.host.clone(),
            (Err(_), _) => self.host.to_ascii_lowercase(),
        }
    }

    /// Whether the host is a wildcard (`0.0.0.0`, `::` or empty), which is only good for listening.
    pub fn is_unspecified(&self) -> bool {
        self.host.is_empty() || self.ip().is_some_and(|ip| ip.to_canonical().is_unspecified())
    }

    /// Whether the host is a loopback address, `localhost` or a Unix socket.
    pub fn is_loopback(&self) -> bool {
        let address = self.ip().map(|ip| ip.to_canonical().is_loopback());
        address
            .unwrap_or_else(|| self.canonical_host() == "localhost" || is_socket_path(&self.host))
    }

    /// Whether the host is a wildcard or loopback, so that other machines cannot use the URL.
    pub fn is_local(&self) -> bool {
        self.is_unspecified() || self.is_loopback()
    }

    pub(crate) fn without_userinfo(&self) -> String {
        self.text.replacen(self.userinfo_and_tail().0, "", 1)
    }

    /// The URL of another port on the same host.
    pub(crate) fn with_port(&self, scheme: Scheme, port: u16) -> String {
        format!("{}://{}:{port}", scheme.as_str(), bracket_ipv6(&self.host))
    }

    /// Returns the userinfo with its `@`, and the query and fragment with their delimiters.
    pub(crate) fn userinfo_and_tail(&self) -> (&str, &str) {
        if is_socket_path(&self.host) {
            return ("", "");
        }
        let rest = self.text.split_once("://").map_or("", |(_, rest)| rest);
        let end = rest.find(['?', '#']).unwrap_or(rest.len());
        let (authority, tail) = rest.split_at(end);
        let start = authority.rfind('@').map_or(0, |at| at + 1);
        (&authority[..start], tail)
    }
}

/// Splits an absolute URL around a percent-encoded host, such as an IPv6 zone (RFC 6874) or a
/// non-ASCII name, which some URL parsers reject. Returns the text before the host, the decoded
/// host without brackets, and the text after it.
pub fn split_escaped_host(url: &str) -> Option<(&str, String, &str)> {
    let start = url.find("://")? + 3;
    let end = url[start..].find(['/', '?', '#']).map_or(url.len(), |at| start + at);
    let start = url[start..end].rfind('@').map_or(start, |at| start + at + 1);
    let authority = &url[start..end];
    let len = match authority.find(']') {
        Some(at) => at + 1,
        None => authority.find(':').unwrap_or(authority.len()),
    };
    let host = authority[..len].trim_start_matches('[').trim_end_matches(']');
    let decoded = percent_decode_str(host).decode_utf8().ok().filter(|decoded| decoded != host)?;
    Some((&url[..start], decoded.into_owned(), &url[start + len..]))
}

fn bracket_ipv6(host: &str) -> Cow<'_, str> {
    if host.contains(':') { format!("[{host}]").into() } else { host.into() }
}

fn split_zone(host: &str) -> (&str, Option<&str>) {
    host.split_once('%').map_or((host, None), |(address, zone)| (address, Some(zone)))
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.userinfo_and_tail().0 {
            "" => f.write_str(&self.text),
            user => f.write_str(&self.text.replacen(user, &format!("{REDACTED}@"), 1)),
        }
    }
}

impl fmt::Debug for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Url({self})")
    }
}

fn invalid_user(text: &str) -> UrlError {
    UrlError::Malformed { text: text.into(), cause: "net/url: invalid userinfo".into() }
}

#[cfg(test)]
mod tests;
