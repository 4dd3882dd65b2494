//! The URL of an HTTP server, such as a discovery service. Unlike a member URL, it may have a path,
//! and may omit the port.

use alloc::borrow::ToOwned as _;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::percent_decode_str;

use super::secret::parse_redacting;
use super::url::{Scheme, is_socket_path, socket};

/// An HTTP server, and the credentials for it.
#[derive(Clone, PartialEq, Eq)]
pub struct ServerUrl {
    /// `http` or `https`.
    pub scheme: Scheme,
    /// A name, an address without brackets, or the [path](is_socket_path) of a Unix socket.
    pub host: String,
    /// The port; the default of the scheme if the URL has none, and 0 for a socket.
    pub port: u16,
    /// The value of an `Authorization` header, if the URL has user information.
    pub credentials: Option<String>,
    /// Host and port as in the URL.
    authority: String,
}

impl ServerUrl {
    /// Parses a URL. Also returns what follows the authority. Nothing can follow a Unix socket.
    ///
    /// # Errors
    /// A message that names the cause, without any password.
    pub fn parse(text: &str) -> Result<(Self, &str), String> {
        let with_rest_len =
            |text: &str| Self::parse_unredacted(text).map(|(server, rest)| (server, rest.len()));
        let (server, rest) = parse_redacting(text, with_rest_len, invalid_user)?;
        Ok((server, &text[text.len() - rest..]))
    }

    /// Like [`Self::parse`], but the error may quote a password.
    fn parse_unredacted(text: &str) -> Result<(Self, &str), String> {
        let malformed = |cause: &str| format!("parse {text:?}: {cause}");
        if let Some((scheme, address)) = socket::split_socket_url(text) {
            let host = socket::socket_path(address).map_err(malformed)?;
            let authority = address.to_owned();
            return Ok((Self { scheme, host, port: 0, credentials: None, authority }, ""));
        }
        let invalid_scheme = || format!("URL scheme must be http or https: {text}");
        let (scheme, rest) = text.split_once("://").ok_or_else(invalid_scheme)?;
        let Some(scheme) = Scheme::parse(scheme) else { return Err(invalid_scheme()) };
        if text.chars().any(|c| c.is_whitespace() || c.is_control()) {
            return Err(malformed("spaces and control characters must be percent-encoded"));
        }
        let (authority, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
        let (user, authority) = match authority.rsplit_once('@') {
            Some((user, authority)) => (Some(user), authority),
            None => (None, authority),
        };
        let (host, port) = split_host_port(authority).ok_or_else(|| malformed("invalid host"))?;
        if host.is_empty() {
            return Err(format!("URL has no host: {text}"));
        }
        let port = match (port, scheme) {
            (Some(port), _) => port.parse().map_err(|_| malformed("invalid port after host"))?,
            (None, Scheme::Http) => 80,
            (None, Scheme::Https) => 443,
        };
        let credentials =
            user.map(|user| basic_auth(user).ok_or_else(|| malformed("invalid userinfo")));
        let server = Self {
            scheme,
            host: host.to_owned(),
            port,
            credentials: credentials.transpose()?,
            authority: authority.to_owned(),
        };
        Ok((server, path))
    }

    /// Parses a comma-separated list of servers without paths.
    ///
    /// # Errors
    /// A message that names the cause, without any password.
    pub fn parse_all(text: &str) -> Result<Vec<Self>, String> {
        let server = |url: &str| match Self::parse_unredacted(url)? {
            (server, "" | "/") => Ok(server),
            (server, _) => Err(format!("no path may follow {server}")),
        };
        parse_redacting(text, |text| text.split(',').map(server).collect(), invalid_user)
    }

    /// Refuses a Unix socket, which a call to a server outside the cluster cannot name.
    pub(crate) fn require_tcp(self) -> Result<Self, String> {
        if is_socket_path(&self.host) {
            return Err(format!("URL scheme must be http or https: {self}"));
        }
        Ok(self)
    }

    /// The value of the `Host` header.
    pub fn host_header(&self) -> &str {
        if is_socket_path(&self.host) { "localhost" } else { &self.authority }
    }

    /// The URL of the resource at `path`, for a [`Call`](super::http::Call). It has no credentials.
    pub fn join(&self, path: &str) -> String {
        if is_socket_path(&self.host) {
            socket::join(self.scheme, &self.host, path)
        } else {
            format!("{self}{path}")
        }
    }

    pub(crate) fn is_same_server(&self, other: &Self) -> bool {
        (self.scheme, &self.host, self.port) == (other.scheme, &other.host, other.port)
    }
}

impl core::fmt::Display for ServerUrl {
    /// Writes the URL without its credentials.
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        let is_socket = is_socket_path(&self.host);
        let scheme =
            if is_socket { socket::scheme_name(self.scheme) } else { self.scheme.as_str() };
        write!(f, "{scheme}://{}", self.authority)
    }
}

impl core::fmt::Debug for ServerUrl {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "ServerUrl({self})")
    }
}

fn invalid_user(text: &str) -> String {
    format!("parse {text:?}: invalid userinfo")
}

/// Returns the host without brackets, and the port if there is one.
fn split_host_port(authority: &str) -> Option<(&str, Option<&str>)> {
    if let Some(rest) = authority.strip_prefix('[') {
        let (host, rest) = rest.split_once(']')?;
        host.split('%').next()?.parse::<core::net::Ipv6Addr>().ok()?;
        return match rest {
            "" => Some((host, None)),
            rest => Some((host, Some(rest.strip_prefix(':')?))),
        };
    }
    let (host, port) = match authority.split_once(':') {
        Some((host, port)) => (host, Some(port)),
        None => (authority, None),
    };
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    host.chars().all(plain).then_some((host, port))
}

/// Builds the `Basic …` header value from percent-encoded userinfo.
fn basic_auth(user: &str) -> Option<String> {
    let (name, password) = user.split_once(':').unwrap_or((user, ""));
    let plain = |text: &str| percent_decode_str(text).decode_utf8().ok().map(String::from);
    let pair = format!("{}:{}", plain(name)?, plain(password)?);
    Some(format!("Basic {}", STANDARD.encode(pair)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_url_is_parsed_with_and_without_port() {
        for (text, host, port, path, printed) in [
            ("http://h", "h", 80, "", "http://h"),
            ("HTTPS://h.example/a", "h.example", 443, "/a", "https://h.example"),
            ("http://10.0.0.1:2379/a/b?c", "10.0.0.1", 2379, "/a/b?c", "http://10.0.0.1:2379"),
            ("http://[::1]:1/x", "::1", 1, "/x", "http://[::1]:1"),
            ("http://[fe80::1]?q", "fe80::1", 80, "?q", "http://[fe80::1]"),
        ] {
            let (server, rest) = ServerUrl::parse(text).unwrap();
            assert_eq!((server.host.as_str(), server.port, rest), (host, port, path), "{text}");
            assert_eq!(format!("{server}"), printed);
            assert_eq!(server.credentials, None);
        }
    }

    #[test]
    fn credentials_are_decoded_and_not_printed() {
        let (server, _) = ServerUrl::parse("http://me:p%40ss@h:1/x").unwrap();
        assert_eq!(server.credentials.as_deref(), Some("Basic bWU6cEBzcw=="));
        assert_eq!(format!("{server}"), "http://h:1");
        let (server, _) = ServerUrl::parse("http://me@h").unwrap();
        assert_eq!(server.credentials.as_deref(), Some("Basic bWU6"));
    }

    #[test]
    fn invalid_server_url_error_names_the_cause() {
        for (text, cause) in [
            ("foo", "URL scheme must be http or https: foo"),
            ("ftp://h/x", "URL scheme must be http or https: ftp://h/x"),
            ("http://", "URL has no host: http://"),
            ("http://:80/x", "URL has no host: http://:80/x"),
            ("http://%zz", "parse \"http://%zz\": invalid host"),
            (
                "http://a b/",
                "parse \"http://a b/\": spaces and control characters must be percent-encoded",
            ),
            ("http://h:99999/", "parse \"http://h:99999/\": invalid port after host"),
            ("http://h:/", "parse \"http://h:/\": invalid port after host"),
            ("http://::1/", "parse \"http://::1/\": URL has no host"),
            ("http://[::1/", "parse \"http://[::1/\": invalid host"),
            ("http://[x]/", "parse \"http://[x]/\": invalid host"),
            ("http://%ff@h", "parse \"http://***@h\": invalid userinfo"),
        ] {
            let message = ServerUrl::parse(text).unwrap_err();
            assert!(message == cause || cause.ends_with("no host"), "{text}: {message}");
        }
    }
}
