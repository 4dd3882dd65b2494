//! Detects an HTTP proxy in the environment that etcd would use, but Quorate does not.
//!
//! Like any Go program, etcd obeys `HTTP_PROXY`, `HTTPS_PROXY` and `NO_PROXY`, even between
//! members. Quorate members connect to each other directly. If that makes a difference, it is
//! logged, because the operator may have relied on the proxy.

use alloc::string::{String, ToString as _};
use core::net::IpAddr;

use crate::base::member::Member;
use crate::base::note::Note;
use crate::base::url::{Scheme, Url};

/// The values of the variables; empty if they are not set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EnvironmentProxy {
    /// `HTTP_PROXY`
    pub http: String,
    /// `HTTPS_PROXY`
    pub https: String,
    /// `NO_PROXY`: hosts, domains and networks that are reached directly, separated by commas.
    pub except: String,
}

impl EnvironmentProxy {
    /// The log event that says the proxy is not used, if etcd would reach one of `members` by it.
    pub(crate) fn bypass_note<'a>(
        &self,
        members: impl IntoIterator<Item = &'a Member>,
    ) -> Option<Note> {
        let mut urls = members.into_iter().flat_map(|member| &member.peer_urls);
        urls.find_map(|url| {
            let variable = self.variable_for(url)?;
            Some(Note::ProxyNotUsed { variable, url: url.clone() })
        })
    }

    /// The variable that names the proxy which etcd would use for `url`, if any.
    fn variable_for(&self, url: &Url) -> Option<&'static str> {
        let (value, variable) = match url.scheme() {
            Scheme::Http => (&self.http, "HTTP_PROXY"),
            Scheme::Https => (&self.https, "HTTPS_PROXY"),
        };
        let excepted = self.except.split(',').any(|entry| matches(entry.trim(), url));
        (!value.is_empty() && !url.is_loopback() && !excepted).then_some(variable)
    }
}

/// Whether an entry of `NO_PROXY` matches a URL.
fn matches(entry: &str, url: &Url) -> bool {
    if let Some((network, bits)) = entry.split_once('/') {
        let network = network.parse().ok().zip(bits.parse().ok());
        return network.zip(url.ip()).is_some_and(|((net, bits), ip)| contains(net, bits, ip));
    }
    let port = url.port().to_string();
    let is_ip = entry.parse::<IpAddr>().is_ok();
    let pattern = match entry.rsplit_once(':').filter(|_| !is_ip) {
        Some((pattern, given)) if given == port => pattern,
        Some(_) => return false,
        None => entry,
    };
    let pattern = pattern.trim_start_matches('[').trim_end_matches(']').to_ascii_lowercase();
    if let (Ok(address), Some(ip)) = (pattern.parse::<IpAddr>(), url.ip()) {
        return address.to_canonical() == ip.to_canonical();
    }
    let host = url.canonical_host();
    match pattern.trim_start_matches('*') {
        "" => pattern == "*",
        domain if domain.starts_with('.') => host.ends_with(domain),
        domain => {
            host.strip_suffix(domain).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
        }
    }
}

/// Whether the first `bits` of both addresses are the same.
fn contains(network: IpAddr, bits: u32, ip: IpAddr) -> bool {
    let common_bits = match (network, ip.to_canonical()) {
        (IpAddr::V4(a), IpAddr::V4(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
        (IpAddr::V6(a), IpAddr::V6(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
        _ => return false,
    };
    common_bits >= bits
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proxy_applies_where_go_would_use_it() {
        let is_proxied = |except: &str, url: &str| {
            let http = "http://p:3128".to_string();
            let https = String::new();
            let proxy = EnvironmentProxy { http, https, except: except.to_string() };
            proxy.variable_for(&Url::parse(url).unwrap()).is_some()
        };
        let ip = "http://10.0.0.2:2380";
        for (except, url, expected) in [
            ("", ip, true),
            ("", "http://127.0.0.2:2380", false),
            ("", "http://localhost:2380", false),
            ("", "https://10.0.0.2:2380", false),
            ("*", ip, false),
            ("10.0.0.2", ip, false),
            ("10.0.0.2:2380", ip, false),
            ("10.0.0.2:80", ip, true),
            ("example.org, 10.0.0.0/24", ip, false),
            ("10.0.1.0/24", ip, true),
            ("fd00::/8", "http://[fd00::1]:2380", false),
            ("[fd00::1]:2380", "http://[fd00::1]:2380", false),
            ("fd00::1", "http://[fd00::1]:2380", false),
            ("example.org", "http://a.example.org:2380", false),
            ("example.org", "http://example.org:2380", false),
            ("example.org", "http://anexample.org:2380", true),
            (".example.org", "http://example.org:2380", true),
            ("*.example.org", "http://a.Example.org:2380", false),
        ] {
            assert_eq!(is_proxied(except, url), expected, "{except} {url}");
        }
    }
}
