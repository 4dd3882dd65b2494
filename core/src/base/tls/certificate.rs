//! The identity in a verified certificate, and host name matching.

use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use crate::base::url::{Url, server_name};

/// The names in a verified certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Certificate {
    /// The common name of the subject, if it has one. It does not name a host (RFC 6125, 6.4.4).
    pub common_name: Option<String>,
    /// The DNS subject alternative names; the first label may be `*`.
    pub dns_names: Vec<String>,
    /// The IP subject alternative names.
    pub addresses: Vec<IpAddr>,
}

impl Certificate {
    /// Whether the certificate is valid for the host of `url` (RFC 6125, 6.4). An address must be
    /// listed. A name must be listed or match a wildcard, which stands for exactly one label.
    pub fn is_valid_for(&self, url: &Url) -> bool {
        match url.ip() {
            Some(ip) => self.has_ip(ip),
            None => self.is_valid_for_host(server_name(&url.canonical_host())),
        }
    }

    /// Whether the certificate is valid for a host name, or an address with or without brackets.
    pub fn is_valid_for_host(&self, host: &str) -> bool {
        let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
        if let Ok(ip) = bare.parse() {
            return self.has_ip(ip);
        }
        let host = host.strip_suffix('.').unwrap_or(host);
        !host.is_empty() && self.dns_names.iter().any(|name| matches_dns_name(name, host))
    }

    fn has_ip(&self, ip: IpAddr) -> bool {
        let ip = ip.to_canonical();
        self.addresses.iter().any(|listed| listed.to_canonical() == ip)
    }

    /// Formats all names for a message.
    pub fn names(&self) -> String {
        let mut names: Vec<String> = self.dns_names.clone();
        names.extend(self.addresses.iter().map(alloc::string::ToString::to_string));
        match (names.is_empty(), &self.common_name) {
            (false, _) => names.join(", "),
            (true, Some(common)) => alloc::format!("no host (its common name is {common:?})"),
            (true, None) => "no host".into(),
        }
    }
}

fn matches_dns_name(name: &str, host: &str) -> bool {
    let name = name.strip_suffix('.').unwrap_or(name);
    if name.eq_ignore_ascii_case(host) {
        return true;
    }
    match (name.split_once('.'), host.split_once('.')) {
        (Some(("*", domain)), Some((label, rest))) => {
            !label.is_empty() && domain.eq_ignore_ascii_case(rest)
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_valid(names: &[&str], addresses: &[&str], url: &str) -> bool {
        let certificate = Certificate {
            common_name: Some("infra9.example.com".into()),
            dns_names: names.iter().map(|name| (*name).into()).collect(),
            addresses: addresses.iter().map(|ip| ip.parse().unwrap()).collect(),
        };
        certificate.is_valid_for(&Url::parse(url).unwrap())
    }

    #[test]
    fn host_name_must_be_a_dns_san() {
        assert!(is_valid(&["a.example.com"], &[], "https://A.example.com:2380"));
        assert!(!is_valid(&["a.example.com"], &[], "https://b.example.com:2380"));
        assert!(!is_valid(&[], &[], "https://infra9.example.com:2380"), "the CN is not a host");
        assert!(!is_valid(&[], &["10.0.0.1"], "https://a.example.com:2380"));
    }

    #[test]
    fn wildcard_matches_exactly_one_label() {
        assert!(is_valid(&["*.example.com"], &[], "https://a.example.com:2380"));
        assert!(!is_valid(&["*.example.com"], &[], "https://a.b.example.com:2380"));
        assert!(!is_valid(&["*.example.com"], &[], "https://example.com:2380"));
        assert!(!is_valid(&["a*.example.com"], &[], "https://ab.example.com:2380"));
    }

    #[test]
    fn ip_address_must_be_an_ip_san() {
        assert!(is_valid(&[], &["10.0.0.1"], "https://10.0.0.1:2380"));
        assert!(!is_valid(&["10.0.0.1"], &[], "https://10.0.0.1:2380"));
        assert!(is_valid(&[], &["::1"], "https://[0:0::1]:2380"));
        assert!(!is_valid(&[], &["::1"], "https://[::2]:2380"));
        assert!(!is_valid(&["*"], &["::1"], "https://:2380"), "an empty host never matches");
    }
}
