//! The formats of flag values.

pub(super) mod signed_tokens;

use alloc::borrow::ToOwned as _;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::net::SocketAddr;

use crate::base::time::Duration;
use crate::base::url::Url;
use crate::discovery::DiscoveryToken;
use signed_tokens::JwtConfig;

/// The format of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Grammar {
    /// Free text.
    Text,
    /// `http://HOST:PORT`, several separated by commas.
    Urls,
    /// `NAME=http://HOST:PORT`, several separated by commas. The list is checked only when it is
    /// needed.
    Members,
    /// A non-negative decimal integer.
    Number,
    /// A decimal integer, which may be negative.
    Integer,
    /// A Go duration such as `1h30m` or `100ms`, or nanoseconds as in the configuration file.
    Duration,
    /// A boolean, as Go accepts it.
    Bool,
    /// One of these words. The first is the value of a switch that is given without one.
    OneOf(&'static [&'static str]),
    /// `HOST:PORT`, as in the flags of etcd 0.4.
    Address,
    /// The URL of a discovery token.
    Service,
    /// A DNS name.
    Domain,
    /// `IP:PORT`, with brackets around an IPv6 address.
    Socket,
    /// The type of v3 auth tokens, with the JWT options.
    Tokens,
    /// Origins of web pages, `SCHEME://HOST` or `SCHEME://HOST:PORT`, or `*`; several separated by
    /// commas, or none.
    Origins,
}

impl Grammar {
    /// Checks that `value` has this format.
    ///
    /// # Errors
    /// The cause, worded as in etcd to follow `invalid value "…" for flag -…: `.
    pub fn check(self, value: &str) -> Result<(), String> {
        match self {
            Self::Text | Self::Members => Ok(()),
            Self::Urls => urls(value).map(drop),
            Self::Number => number(value).map(drop),
            Self::Integer => integer(value).map(drop),
            Self::Duration => duration(value).map(drop),
            Self::Bool => boolean(value).map(drop).ok_or_else(|| "parse error".to_owned()),
            Self::OneOf(words) if words.contains(&value) => Ok(()),
            Self::OneOf(_) => Err("invalid value".to_owned()),
            Self::Address => address(value).map(drop),
            Self::Service => DiscoveryToken::parse(value).map(drop),
            Self::Domain => domain(value),
            Self::Socket => socket(value),
            Self::Tokens => JwtConfig::parse(value).map(drop),
            Self::Origins => list(value).try_for_each(origin),
        }
    }

    /// Describes the expected format, as a hint.
    pub(super) fn remedy(self, flag: &str) -> String {
        match self {
            Self::Text => format!("-{flag} takes text"),
            Self::Urls => {
                format!("-{flag} takes URLs of the form http://HOST:PORT, separated by commas")
            }
            Self::Members => format!("-{flag} takes NAME=http://HOST:PORT, separated by commas"),
            Self::Number | Self::Integer => {
                format!("-{flag} takes a whole decimal number, without a unit")
            }
            Self::Duration => {
                format!("-{flag} takes a duration in ms, s, m or h, such as 10s, 5m or 24h")
            }
            Self::Bool => format!("-{flag} takes true or false, as in -{flag}=false"),
            Self::OneOf(words) => format!("-{flag} must be {}", words.join(" or ")),
            Self::Address => format!("-{flag} takes HOST:PORT, without http://"),
            Self::Service => {
                format!("-{flag} takes the URL of a discovery token, such as https://HOST/TOKEN")
            }
            Self::Domain => format!("-{flag} takes a domain name, such as example.com"),
            Self::Socket => format!("-{flag} takes IP:PORT, such as 127.0.0.1:53"),
            Self::Tokens => format!(
                "-{flag} takes simple, or jwt with its options, as in \
                 jwt,sign-method=RS256,priv-key=FILE,pub-key=FILE,ttl=5m"
            ),
            Self::Origins => {
                format!("-{flag} takes http://HOST or http://HOST:PORT, separated by commas, or *")
            }
        }
    }
}

pub(crate) fn urls(value: &str) -> Result<Vec<Url>, String> {
    Url::parse_list(value).map_err(|error| error.to_string())
}

pub(super) fn peer_urls(value: &str) -> Result<Vec<Url>, String> {
    let urls = urls(value)?.into_iter().map(Url::into_peer_url);
    urls.collect::<Result<_, _>>().map_err(|error| error.to_string())
}

pub(super) fn number(value: &str) -> Result<u64, String> {
    if !value.bytes().all(|byte| byte.is_ascii_digit()) || value.is_empty() {
        return Err("parse error".to_owned());
    }
    value.parse().map_err(|_| "value out of range".to_owned())
}

pub(super) fn integer(value: &str) -> Result<i64, String> {
    let digits = value.strip_prefix('-').unwrap_or(value);
    number(digits)?;
    value.parse().map_err(|_| "value out of range".to_owned())
}

/// Splits an unsigned Go duration such as `1h30.5m` into its terms: each number as written, with
/// its unit in nanoseconds. Returns `None` if a unit is missing or unknown.
pub fn duration_terms(mut text: &str) -> Option<Vec<(&str, u64)>> {
    let mut terms = Vec::new();
    while !text.is_empty() {
        let (number, rest) = text.split_at(text.find(|c| !is_decimal(c))?);
        let (unit, rest) = rest.split_at(rest.find(is_decimal).unwrap_or(rest.len()));
        let unit_nanos = match unit {
            "ns" => 1,
            // Go accepts both the micro sign and the Greek letter mu.
            "us" | "\u{b5}s" | "\u{3bc}s" => 1000,
            "ms" => 1_000_000,
            "s" => 1_000_000_000,
            "m" => 60_000_000_000,
            "h" => 3_600_000_000_000,
            _ => return None,
        };
        terms.push((number, unit_nanos));
        text = rest;
    }
    Some(terms)
}

const fn is_decimal(c: char) -> bool {
    c.is_ascii_digit() || c == '.'
}

/// Parses a Go duration, or a bare number of nanoseconds. A negative duration counts as zero.
pub(crate) fn duration(value: &str) -> Result<Duration, String> {
    let malformed = || "parse error".to_owned();
    let positive = value.strip_prefix('-').unwrap_or(value);
    let bare = value.chars().all(is_decimal).then(|| Vec::from([(value, 1)]));
    let mut nanos = 0_u128;
    for (number, unit_nanos) in bare.or_else(|| duration_terms(positive)).ok_or_else(malformed)? {
        let nanos_of_unit = u128::from(unit_nanos);
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        // More digits make no difference.
        let fraction = &fraction[..fraction.len().min(15)];
        if whole.is_empty() && fraction.is_empty() {
            return Err(malformed());
        }
        let digits = |digits: &str| match digits {
            "" => Ok(0),
            _ => digits.parse::<u64>().map(u128::from).map_err(|_| malformed()),
        };
        let scale = fraction.bytes().fold(1, |scale, _| scale * 10);
        nanos += digits(whole)? * nanos_of_unit + digits(fraction)? * nanos_of_unit / scale;
    }
    let nanos = u64::try_from(nanos).map_err(|_| "value out of range".to_owned())?;
    Ok(if positive.len() == value.len() { Duration::from_nanos(nanos) } else { Duration::ZERO })
}

/// Parses a boolean as Go's `strconv.ParseBool` does.
pub(super) fn boolean(value: &str) -> Option<bool> {
    match value {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Some(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Some(false),
        _ => None,
    }
}

/// Converts an address of etcd 0.4 to a URL. etcd accepted only IP addresses; host names work too.
pub(super) fn address(value: &str) -> Result<Url, String> {
    let error = |cause: &str| format!("address {value}: {cause}");
    if value.contains(',') {
        return Err(error("expected one address, not a list"));
    }
    if !value.contains(':') {
        return Err(error("missing port in address"));
    }
    match Url::parse(&format!("http://{value}")) {
        Ok(url) if url.host().is_empty() => Err("bad IP in address specification".to_owned()),
        Ok(url) if url.userinfo_and_tail() != ("", "") => Err(error("expected HOST:PORT")),
        Ok(url) => Ok(url),
        Err(_) if value.matches(':').count() > 1 && !value.starts_with('[') => {
            Err(error("too many colons in address"))
        }
        Err(error) => Err(error.to_string()),
    }
}

/// The non-empty items of a comma-separated list.
pub(super) fn list(value: &str) -> impl Iterator<Item = &str> {
    value.split(',').map(str::trim).filter(|item| !item.is_empty())
}

fn origin(value: &str) -> Result<(), String> {
    let plain = |c: char| c.is_ascii_graphic() && !"/?#@\\".contains(c);
    match value.split_once("://") {
        _ if value == "*" => Ok(()),
        Some((scheme, authority)) if !scheme.is_empty() && !authority.is_empty() => {
            if authority.chars().all(plain) {
                Ok(())
            } else {
                Err(format!("an origin must not have a path: {value}"))
            }
        }
        _ => Err(format!("an origin must have the form http://HOST: {value}")),
    }
}

fn socket(value: &str) -> Result<(), String> {
    let parsed: Result<SocketAddr, _> = value.parse();
    parsed.map(drop).map_err(|_| format!("address {value}: expected IP:PORT"))
}

/// Checks a domain name: labels of up to 63 letters, digits, hyphens and underscores, at most 253
/// characters in total, and an optional trailing dot.
fn domain(value: &str) -> Result<(), String> {
    let label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_')
    };
    let name = value.strip_suffix('.').unwrap_or(value);
    if name.len() <= 253 && name.split('.').all(label) {
        Ok(())
    } else {
        Err("not a domain name".to_owned())
    }
}
