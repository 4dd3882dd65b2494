//! Checks a member's listen URLs for conflicts and for reachability from other machines.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};

use super::note::Note;
use super::tls::TlsRole;
use super::url::{Scheme, Url};

/// An address on which a member listens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenAddr {
    /// The URL in the flag.
    pub url: Url,
    /// Whether the address serves peers or clients.
    pub role: TlsRole,
    /// The address. The unspecified address of either family stands for all addresses of both.
    pub at: SocketAddr,
}

/// Whether an address can be bound, given the addresses that this member has already bound.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Availability {
    /// The address is free, and must be bound.
    Free,
    /// A bound socket with the same role and scheme already accepts connections to the address.
    Covered,
    /// The address conflicts with another URL of this member. The message names both.
    Taken(String),
}

impl ListenAddr {
    /// Checks this address against those that this member has already bound.
    pub fn availability<'a>(&self, bound: impl IntoIterator<Item = &'a Self>) -> Availability {
        match bound.into_iter().find(|other| self.overlaps(other)) {
            None => Availability::Free,
            Some(other) if other.covers(self) => Availability::Covered,
            Some(other) => Availability::Taken(format!(
                "{} {} and {} {} use the same address and port",
                flag(self.role),
                self.url,
                flag(other.role),
                other.url
            )),
        }
    }

    fn overlaps(&self, other: &Self) -> bool {
        // For port 0, the system picks a different free port each time.
        self.at.port() == other.at.port()
            && self.at.port() != 0
            && (self.is_wildcard() || other.is_wildcard() || self.has_same_ip(other))
    }

    fn covers(&self, other: &Self) -> bool {
        self.role == other.role
            && self.url.scheme() == other.url.scheme()
            && (self.is_wildcard() || self.has_same_ip(other))
    }

    fn has_same_ip(&self, other: &Self) -> bool {
        let zone = |at: &SocketAddr| match at {
            SocketAddr::V4(_) => 0,
            SocketAddr::V6(at) => at.scope_id(),
        };
        self.at.ip().to_canonical() == other.at.ip().to_canonical()
            && zone(&self.at) == zone(&other.at)
    }

    fn is_wildcard(&self) -> bool {
        self.at.ip().to_canonical().is_unspecified()
    }
}

const fn flag(role: TlsRole) -> &'static str {
    match role {
        TlsRole::Peer => "-listen-peer-urls",
        TlsRole::Client | TlsRole::Public => "-listen-client-urls",
    }
}

/// Whether two URLs differ only in that one uses TLS. One socket then serves both.
pub(crate) fn differ_only_in_tls(a: &Url, b: &Url) -> bool {
    a.scheme() != b.scheme() && is_same_address(a, b)
}

/// Whether two URLs have the same address as they are written.
pub(crate) fn is_same_address(a: &Url, b: &Url) -> bool {
    // For port 0, the system picks a different free port each time.
    let is_fixed = a.port() != 0 || a.socket_path().is_some();
    is_fixed && a.port() == b.port() && a.canonical_host() == b.canonical_host()
}

/// Returns the remedy if `at` is a link-local address without a zone, which the system refuses as
/// an "invalid argument".
pub fn missing_zone(at: SocketAddr) -> Option<String> {
    let SocketAddr::V6(at) = at else { return None };
    let (ip, port) = (at.ip(), at.port());
    (ip.is_unicast_link_local() && at.scope_id() == 0).then(|| {
        format!(
            "{ip} is a link-local address, which exists once for each interface: name the \
             interface after %25 in the URL, as in [{ip}%25eth0]:{port}"
        )
    })
}

/// Sorts URLs for binding. Wildcard addresses come first, since they cover the others. Of an address
/// that is listed with and without TLS, only the URL with TLS is bound; see
/// [`NetworkConfig::also_serves_plaintext`](crate::config::NetworkConfig::also_serves_plaintext).
pub fn bind_order(urls: &[Url]) -> Vec<&Url> {
    let is_served_by_other = |url: &Url| {
        url.scheme() == Scheme::Http && urls.iter().any(|other| differ_only_in_tls(url, other))
    };
    let mut urls: Vec<&Url> = urls.iter().filter(|url| !is_served_by_other(url)).collect();
    urls.sort_by_key(|url| !url.is_unspecified());
    urls
}

/// Returns a warning if the host name in a listen URL resolves only to loopback addresses, so that
/// other machines cannot connect. Debian and Ubuntu map the machine's own name to 127.0.1.1.
pub fn loopback_warning(url: &Url, role: TlsRole, addresses: &[IpAddr]) -> Option<Note> {
    let is_loopback = |address: &IpAddr| address.to_canonical().is_loopback();
    let is_explicit = url.is_loopback() || url.ip().is_some();
    let address =
        addresses.first().filter(|_| !is_explicit && addresses.iter().all(is_loopback))?;
    Some(Note::NameIsLoopback { url: url.clone(), address: *address, flag: flag(role) })
}

#[cfg(test)]
mod tests {

    use super::*;

    fn listen_addr(role: TlsRole, url: &str, address: &str) -> ListenAddr {
        let url = Url::parse(url).unwrap();
        let at = SocketAddr::new(address.parse().unwrap(), url.port());
        ListenAddr { url, role, at }
    }

    fn client(url: &str, address: &str) -> ListenAddr {
        listen_addr(TlsRole::Client, url, address)
    }

    #[test]
    fn bound_socket_covers_equivalent_urls() {
        let wildcard = client("http://0.0.0.0:2379", "0.0.0.0");
        let local = client("http://127.0.0.1:2379", "127.0.0.1");
        let bound = [wildcard, local.clone()];
        for (url, address) in [
            ("http://127.0.0.1:2379", "127.0.0.1"),
            ("http://[::1]:2379", "::1"),
            ("http://[::]:2379", "::"),
            ("http://node1:2379", "::ffff:10.0.0.1"),
        ] {
            assert_eq!(client(url, address).availability(&bound), Availability::Covered, "{url}");
        }
        let named = client("http://localhost:2379", "::ffff:127.0.0.1");
        assert_eq!(named.availability([&local]), Availability::Covered);
        assert_eq!(client("http://[::1]:2379", "::1").availability([&local]), Availability::Free);
        assert_eq!(
            client("http://0.0.0.0:2390", "0.0.0.0").availability(&bound),
            Availability::Free
        );
    }

    #[test]
    fn port_conflict_names_both_urls() {
        let bound = [listen_addr(TlsRole::Peer, "http://0.0.0.0:2379", "0.0.0.0")];
        let Availability::Taken(message) =
            client("http://node1:2379", "10.0.0.1").availability(&bound)
        else {
            panic!("peers and clients cannot share a port");
        };
        assert_eq!(
            message,
            "-listen-client-urls http://node1:2379 and -listen-peer-urls http://0.0.0.0:2379 use \
             the same address and port"
        );
        let plain = client("http://10.0.0.1:2379", "10.0.0.1");
        let tls = client("https://10.0.0.1:2379", "10.0.0.1");
        assert!(matches!(tls.availability([&plain]), Availability::Taken(_)));
        let any = client("http://10.0.0.1:0", "10.0.0.1");
        assert_eq!(any.availability([&any]), Availability::Free);
    }

    #[test]
    fn wildcard_addresses_are_bound_first() {
        let urls = Url::parse_list("http://10.0.0.1:1,http://[::]:1,http://node1:1").unwrap();
        let order: Vec<_> = bind_order(&urls).into_iter().map(Url::as_str).collect();
        assert_eq!(order, ["http://[::]:1", "http://10.0.0.1:1", "http://node1:1"]);
    }

    #[test]
    fn address_with_both_schemes_is_bound_once() {
        let urls = Url::parse_list("http://a:1,https://A:1,http://b:1,unix://c,unixs://c").unwrap();
        let order: Vec<_> = bind_order(&urls).into_iter().map(Url::as_str).collect();
        assert_eq!(order, ["http://b:1", "https://A:1", "unixs://c"]);
    }

    #[test]
    fn link_local_address_needs_a_zone() {
        let remedy = |at: &str| missing_zone(at.parse().unwrap());
        assert!(remedy("[fe80::1]:2380").unwrap().ends_with("[fe80::1%25eth0]:2380"));
        assert_eq!([remedy("[fe80::1%2]:1"), remedy("[::1]:1")], [None, None]);
    }

    #[test]
    fn host_name_that_resolves_only_to_loopback_is_reported() {
        let warns = |url: &str, addresses: &[&str]| {
            let addresses: Vec<IpAddr> = addresses.iter().map(|ip| ip.parse().unwrap()).collect();
            loopback_warning(&Url::parse(url).unwrap(), TlsRole::Peer, &addresses).is_some()
        };
        assert!(warns("http://node1:2380", &["127.0.1.1"]));
        assert!(warns("http://node1:2380", &["::1", "127.0.1.1"]));
        assert!(!warns("http://node1:2380", &["127.0.1.1", "10.0.0.1"]));
        assert!(!warns("http://node1:2380", &[]));
        assert!(!warns("http://localhost:2380", &["127.0.0.1"]));
        assert!(!warns("http://127.0.0.1:2380", &["127.0.0.1"]));
    }
}
