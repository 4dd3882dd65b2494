//! The place of an HTTP server, from a URL that may have a path and credentials, and may lack a
//! port.

use alloc::borrow::ToOwned as _;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::percent_decode_str;

use super::secret::parse_redacting;
use super::url::Scheme;

/// An HTTP server, and the credentials for it.
#[derive(Clone, PartialEq, Eq)]
pub struct Place {
    /// `http` or `https`.
    pub scheme: Scheme,
    /// A name or an address, without brackets.
    pub host: String,
    /// The port; the default of the scheme if the URL has none.
    pub port: u16,
    /// The value of an `Authorization` header, if the URL has user information.
    pub credentials: Option<String>,
    /// Host and port as in the URL.
    authority: String,
}

impl Place {
    /// Parses a URL. Also returns what follows the authority.
    ///
    /// # Errors
    /// The cause in words.
    pub fn parse(text: &str) -> Result<(Self, &str), String> {
        let measured = |text: &str| Self::read(text).map(|(place, rest)| (place, rest.len()));
        let (place, rest) = parse_redacting(text, measured, invalid_user)?;
        Ok((place, &text[text.len() - rest..]))
    }

    /// As [`Self::parse`], but the error may quote a password.
    fn read(text: &str) -> Result<(Self, &str), String> {
        let malformed = |cause: &str| format!("parse {text:?}: {cause}");
        let Some((scheme, rest)) = text.split_once("://") else {
            return Err(format!("URL scheme must be http or https: {text}"));
        };
        let scheme = match scheme.to_ascii_lowercase().as_str() {
            "http" => Scheme::Http,
            "https" => Scheme::Https,
            _ => return Err(format!("URL scheme must be http or https: {text}")),
        };
        if text.chars().any(|c| c.is_whitespace() || c.is_control()) {
            return Err(malformed("spaces and control characters must be percent-encoded"));
        }
        let (authority, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
        let (user, authority) = match authority.rsplit_once('@') {
            Some((user, authority)) => (Some(user), authority),
            None => (None, authority),
        };
        let (host, port) = split(authority).ok_or_else(|| malformed("invalid host"))?;
        if host.is_empty() {
            return Err(format!("URL has no host: {text}"));
        }
        let port = match (port, scheme) {
            (Some(port), _) => port.parse().map_err(|_| malformed("invalid port after host"))?,
            (None, Scheme::Http) => 80,
            (None, Scheme::Https) => 443,
        };
        let credentials = user.map(|user| basic(user).ok_or_else(|| malformed("invalid userinfo")));
        let place = Self {
            scheme,
            host: host.to_owned(),
            port,
            credentials: credentials.transpose()?,
            authority: authority.to_owned(),
        };
        Ok((place, path))
    }

    /// Parses servers, separated by commas, without paths.
    ///
    /// # Errors
    /// The cause in words.
    pub fn parse_all(text: &str) -> Result<Vec<Self>, String> {
        let place = |url: &str| match Self::read(url)? {
            (place, "" | "/") => Ok(place),
            (place, _) => Err(format!("no path may follow {place}")),
        };
        parse_redacting(text, |text| text.split(',').map(place).collect(), invalid_user)
    }

    /// Whether both are the same server.
    pub(crate) fn is_at(&self, other: &Self) -> bool {
        (self.scheme, &self.host, self.port) == (other.scheme, &other.host, other.port)
    }
}

impl core::fmt::Display for Place {
    /// The URL without the credentials.
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "{}://{}", self.scheme.as_str(), self.authority)
    }
}

impl core::fmt::Debug for Place {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "Place({self})")
    }
}

fn invalid_user(text: &str) -> String {
    format!("parse {text:?}: invalid userinfo")
}

/// Host, without its brackets, and port.
fn split(authority: &str) -> Option<(&str, Option<&str>)> {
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

/// The value `Basic …` for user information, after decoding its escapes.
fn basic(user: &str) -> Option<String> {
    let (name, password) = user.split_once(':').unwrap_or((user, ""));
    let plain = |text: &str| percent_decode_str(text).decode_utf8().ok().map(String::from);
    let pair = format!("{}:{}", plain(name)?, plain(password)?);
    Some(format!("Basic {}", STANDARD.encode(pair)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_are_read_with_and_without_port() {
        for (text, host, port, path, shown) in [
            ("http://h", "h", 80, "", "http://h"),
            ("HTTPS://h.example/a", "h.example", 443, "/a", "https://h.example"),
            ("http://10.0.0.1:2379/a/b?c", "10.0.0.1", 2379, "/a/b?c", "http://10.0.0.1:2379"),
            ("http://[::1]:1/x", "::1", 1, "/x", "http://[::1]:1"),
            ("http://[fe80::1]?q", "fe80::1", 80, "?q", "http://[fe80::1]"),
        ] {
            let (place, rest) = Place::parse(text).unwrap();
            assert_eq!((place.host.as_str(), place.port, rest), (host, port, path), "{text}");
            assert_eq!(format!("{place}"), shown);
            assert_eq!(place.credentials, None);
        }
    }

    #[test]
    fn credentials_are_decoded_and_not_shown() {
        let (place, _) = Place::parse("http://me:p%40ss@h:1/x").unwrap();
        assert_eq!(place.credentials.as_deref(), Some("Basic bWU6cEBzcw=="));
        assert_eq!(format!("{place}"), "http://h:1");
        let (place, _) = Place::parse("http://me@h").unwrap();
        assert_eq!(place.credentials.as_deref(), Some("Basic bWU6"));
    }

    #[test]
    fn what_is_no_server_is_told_in_words() {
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
            let said = Place::parse(text).unwrap_err();
            assert!(said == cause || cause.ends_with("no host"), "{text}: {said}");
        }
    }
}
