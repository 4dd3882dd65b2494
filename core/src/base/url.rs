//! URLs of members, as etcd reads and prints them.
//!
//! Member IDs are hashes of URLs, so the text of a URL must equal, byte for byte, what etcd's
//! (Go's) parser prints. Blanks around it are dropped, the scheme becomes lower case, and a host
//! beyond ASCII is percent-encoded. Everything else stays as written: the case of the host, the
//! spelling of an IPv6 address, the digits of the port, user information and a query.
//! [`Url::canonical`] tells whether two URLs mean the same place.

mod parse;

use alloc::borrow::Cow;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::net::{IpAddr, Ipv6Addr};

use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};

use super::secret::{REDACTED, parse_redacting};

pub use crate::compat::base::url::*;
pub use parse::UrlError;

/// `http` or `https`
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Scheme {
    /// Plain TCP.
    Http,
    /// TLS.
    Https,
}

impl Scheme {
    /// The scheme as written in a URL.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Http => "http",
            Self::Https => "https",
        }
    }
}

/// A URL of the form `scheme://host:port`.
///
/// User information and a query do not belong to an address. But etcd accepts them, keeps them in
/// the text and hashes them, so they are kept here too. `Display` and `Debug` redact the user
/// information; protocols need [`Url::as_str`].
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
    /// The messages are etcd's. Two things that etcd accepts are refused, because nothing could
    /// ever connect there: a port that is empty or above 65535, and brackets around something other
    /// than an IPv6 address.
    pub fn parse(text: &str) -> Result<Self, UrlError> {
        parse_redacting(text, parse::parse, invalid_user)
    }

    /// Parses the value of a flag: URLs separated by commas. Returns them sorted by text, as etcd
    /// keeps them.
    ///
    /// # Errors
    /// The error of the first invalid URL. An empty piece is invalid too.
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
    pub fn host(&self) -> &str {
        &self.host
    }

    /// The port.
    pub const fn port(&self) -> u16 {
        self.port
    }

    /// The text that is hashed into IDs, and sent to other members. It may have a password.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// The IP address, if the host is one, without an IPv6 zone.
    pub fn ip(&self) -> Option<IpAddr> {
        let (address, _) = split_zone(&self.host);
        address.parse().ok()
    }

    /// A form that is equal for two URLs of the same place: the host in lower case, an IPv6 address
    /// as in RFC 5952, the port without leading zeros. Only for comparisons: IDs hash
    /// [`Url::as_str`]. It may have a password.
    pub fn canonical(&self) -> String {
        let (userinfo, tail) = self.userinfo_and_tail();
        let host = self.canonical_host();
        let host = if host.contains(':') { Cow::from(format!("[{host}]")) } else { host.into() };
        format!("{}://{userinfo}{host}:{}{tail}", self.scheme.as_str(), self.port)
    }

    /// The host alone, in its canonical form and without brackets.
    pub fn canonical_host(&self) -> String {
        let (address, zone) = split_zone(&self.host);
        match (address.parse::<Ipv6Addr>(), zone) {
            (Ok(ip), None) => format!("{ip}"),
            (Ok(ip), Some(zone)) => format!("{ip}%{zone}"),
            (Err(_), _) => self.host.to_ascii_lowercase(),
        }
    }

    /// Whether the host means every address of this machine (`0.0.0.0`, `::`, or empty). A member
    /// can listen on it, but others cannot connect to it.
    pub fn is_unspecified(&self) -> bool {
        self.host.is_empty() || self.ip().is_some_and(|ip| ip.to_canonical().is_unspecified())
    }

    /// Whether only this machine itself can connect to it.
    pub fn is_loopback(&self) -> bool {
        let address = self.ip().map(|ip| ip.to_canonical().is_loopback());
        address.unwrap_or_else(|| self.canonical_host() == "localhost")
    }

    /// Whether the URL means the machine that connects, so that other machines cannot reach this
    /// one by it.
    pub fn is_local(&self) -> bool {
        self.is_unspecified() || self.is_loopback()
    }

    /// The text without user information, which may have a password.
    pub(crate) fn without_userinfo(&self) -> String {
        self.text.replacen(self.userinfo_and_tail().0, "", 1)
    }

    /// The URL of another port on the same host.
    pub(crate) fn with_port(&self, scheme: Scheme, port: u16) -> String {
        let host = &self.host;
        let (open, close) = if host.contains(':') { ("[", "]") } else { ("", "") };
        format!("{}://{open}{host}{close}:{port}", scheme.as_str())
    }

    /// The parts before the host (user information with its `@`) and after the port (query and
    /// fragment with their marks). Mostly both are empty.
    pub(crate) fn userinfo_and_tail(&self) -> (&str, &str) {
        let rest = self.text.split_once("://").map_or("", |(_, rest)| rest);
        let end = rest.find(['?', '#']).unwrap_or(rest.len());
        let (authority, tail) = rest.split_at(end);
        let start = authority.rfind('@').map_or(0, |at| at + 1);
        (&authority[..start], tail)
    }
}

/// Splits an absolute URL whose host has percent-escapes, as IPv6 zones (RFC 6874) and names beyond
/// ASCII do: the text before the host, the decoded host without brackets, and the text after it.
/// Some URL parsers refuse such hosts.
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

fn split_zone(host: &str) -> (&str, Option<&str>) {
    match host.split_once('%') {
        Some((address, zone)) => (address, Some(zone)),
        None => (host, None),
    }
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
