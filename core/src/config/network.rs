//! The settings of listeners and outgoing connections, beyond their URLs.

use alloc::format;
use alloc::vec::Vec;
use core::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::feature_gates::FeatureGate;
use super::grammar::Grammar;
use super::peer_links::{PeerLinkConfig, slack};
use super::refusals::flag_error;
use super::security::{CertSource, has_tls, incomplete_pair};
use super::{Config, Flag, Security, Settings};
use crate::base::error::Refusal;
use crate::base::listen::{differ_only_in_tls, is_same_address};
use crate::base::time::Duration;
use crate::base::tls::{AllowedCerts, TlsRole};
use crate::base::url::{Scheme, Url};

pub(super) const FLAGS: &[Flag] = &[
    Flag::new(
        "listen-client-http-urls",
        "URLS",
        Grammar::Urls,
        "",
        "List of URLs for HTTP requests, so that -listen-client-urls serve only gRPC.",
    ),
    Flag::switch(
        "socket-reuse-port",
        "Let other processes listen on the same ports (SO_REUSEPORT).",
    ),
    Flag::switch(
        "socket-reuse-address",
        "Listen on ports with closing connections (SO_REUSEADDR).",
    )
    .without_effect("listeners always set SO_REUSEADDR"),
];

pub(super) const TLS_FLAGS: &[Flag] = &[
    Flag::file(
        "client-cert-file",
        "Path to the certificate for connections to client URLs (default: -cert-file).",
    ),
    Flag::file("client-key-file", "Path to the private key of -client-cert-file."),
    Flag::file(
        "peer-client-cert-file",
        "Path to the certificate for connections to other members (default: -peer-cert-file).",
    ),
    Flag::file("peer-client-key-file", "Path to the private key of -peer-client-cert-file."),
    Flag::count(
        "self-signed-cert-validity",
        "1",
        "Validity of a new certificate of -auto-tls or -peer-auto-tls, in years.",
    ),
];

const CLIENT_URLS: &str = "listen-client-urls";
const HTTP_URLS: &str = "listen-client-http-urls";
const METRICS_URLS: &str = "listen-metrics-urls";
const VALIDITY: &str = "self-signed-cert-validity";

/// A year, as etcd counts it for certificates.
const YEAR: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// A certificate cannot be valid beyond the year 9999.
const MAX_VALIDITY_YEARS: u32 = 5000;

/// Longer than a peer is stalled by a slow disk or a short pause, when it reads nothing.
const MIN_PEER_SEND_TIMEOUT: Duration = Duration::from_secs(20);

/// How a member listens and connects.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetworkConfig {
    /// `-listen-client-http-urls`. If there are any, the client URLs serve only gRPC.
    pub http_urls: Vec<Url>,
    /// `-socket-reuse-port`: whether other processes may listen on the same TCP ports.
    pub reuse_port: bool,
    /// The source address of connections to peers, if the gate `SetMemberLocalAddr` sets one.
    pub peer_source: Option<IpAddr>,
    sets_peer_source: bool,
    /// How long a connection to or from a peer may have unacknowledged data (`TCP_USER_TIMEOUT`). Behind
    /// a firewall that drops one direction, the system would otherwise keep it for a quarter of an hour.
    pub peer_send_timeout: Option<Duration>,
    /// `-self-signed-cert-validity`
    pub self_signed_validity: Duration,
    /// The URLs with TLS whose address is also listed without it.
    shared_urls: Vec<Url>,
    client_certificate: CertSource,
    peer_client_certificate: CertSource,
}

impl NetworkConfig {
    /// Reads the flags, whose syntax must already have been checked.
    pub(super) fn read(settings: &Settings) -> Self {
        let years = u32::try_from(settings.number(VALIDITY)).unwrap_or(u32::MAX);
        let (client_urls, http_urls) = (settings.urls(CLIENT_URLS), settings.urls(HTTP_URLS));
        let shared_urls = [&client_urls, &http_urls].into_iter().flat_map(|urls| {
            let is_shared = |url: &&Url| urls.iter().any(|other| differ_only_in_tls(url, other));
            urls.iter().filter(|url| url.scheme() == Scheme::Https).filter(is_shared).cloned()
        });
        let links = PeerLinkConfig::read(settings);
        let timeout = MIN_PEER_SEND_TIMEOUT.max(links.read_timeout).max(links.write_timeout);
        let mut network = Self {
            shared_urls: shared_urls.collect(),
            http_urls,
            reuse_port: settings.is_on("socket-reuse-port"),
            peer_source: None,
            sets_peer_source: settings.is_gate_on(FeatureGate::SetMemberLocalAddr),
            peer_send_timeout: Some(timeout + slack(settings.millis("election-timeout"))),
            self_signed_validity: YEAR * years.min(MAX_VALIDITY_YEARS),
            client_certificate: client_certificate(settings, "").unwrap_or_default(),
            peer_client_certificate: client_certificate(settings, "peer-").unwrap_or_default(),
        };
        network.choose_peer_source(settings);
        network
    }

    /// As in etcd, the source is the first advertised IP address that is not local to this machine.
    pub(super) fn choose_peer_source(&mut self, settings: &Settings) {
        let advertised = settings.urls("initial-advertise-peer-urls");
        let address = advertised.iter().filter(|url| !url.is_local()).find_map(Url::ip);
        self.peer_source = address.filter(|_| self.sets_peer_source);
    }

    /// Whether the listener for `url`, which uses TLS, also accepts connections without it.
    pub fn also_serves_plaintext(&self, url: &Url) -> bool {
        self.shared_urls.contains(url)
    }

    /// The certificate and key files that outgoing connections of `role` present, if they differ
    /// from those of the listeners.
    pub fn client_certificate(&self, role: TlsRole) -> Option<(&str, &str)> {
        let source = match role {
            TlsRole::Client => &self.client_certificate,
            TlsRole::Peer => &self.peer_client_certificate,
            TlsRole::Public => return None,
        };
        let CertSource::Files { certificate, key } = source else { return None };
        Some((certificate, key))
    }
}

impl Config {
    /// The listen URLs of the client port, for gRPC and for HTTP.
    pub(crate) fn client_listeners(&self) -> Vec<Url> {
        [&self.listen_client_urls[..], &self.network.http_urls].concat()
    }

    /// Whether a caller can connect to the peer port without a certificate.
    pub(crate) fn has_open_peer_port(&self) -> bool {
        let is_open = |url: &Url| !self.security.peer.demand || url.scheme() == Scheme::Http;
        self.listen_peer_urls.iter().any(is_open)
    }

    /// Whether the client port refuses some callers for their certificate, or for the lack of one,
    /// that the peer port may admit.
    pub(crate) fn has_stricter_client_port(&self) -> bool {
        let (peer, client) = (&self.security.peer, &self.security.client);
        let refuses_some = client.allowed != AllowedCerts::All
            || client.revoked.is_some() && client.revoked != peer.revoked;
        client.demand
            && (self.has_open_peer_port() || refuses_some && peer.allowed == AllowedCerts::All)
            && [&self.listen_client_urls, &self.network.http_urls].iter().any(|urls| has_tls(urls))
    }

    /// Checks the TLS settings against the listeners. `peer` is empty if there is no peer port.
    ///
    /// # Errors
    /// An https URL has no certificate, or a demand for certificates cannot be enforced.
    pub fn check_listeners(&self, peer: &[Url]) -> Result<(), Refusal> {
        let client = self.client_listeners();
        let presents = self.network.client_certificate(TlsRole::Peer).is_some();
        self.security.check_listeners(peer, &client)?;
        self.security.check_demands(peer, &client, presents)
    }
}

fn client_certificate(settings: &Settings, prefix: &str) -> Result<CertSource, Refusal> {
    let certificate_flag = format!("{prefix}client-cert-file");
    let key_flag = format!("{prefix}client-key-file");
    match (settings.non_empty(&certificate_flag), settings.non_empty(&key_flag)) {
        (Some(certificate), Some(key)) => {
            Ok(CertSource::Files { certificate: certificate.into(), key: key.into() })
        }
        (None, None) => Ok(CertSource::Nothing),
        (Some(_), None) => Err(incomplete_pair(settings, &certificate_flag, &key_flag)),
        (None, Some(_)) => Err(incomplete_pair(settings, &key_flag, &certificate_flag)),
    }
}

/// Checks this module's flags and all listen URLs. Their syntax must already have been checked.
pub(super) fn check(settings: &Settings, security: &Security) -> Result<(), Refusal> {
    client_certificate(settings, "")?;
    client_certificate(settings, "peer-")?;
    let is_self_signed =
        [&security.client, &security.peer].iter().any(|tls| tls.own == CertSource::SelfSigned);
    if is_self_signed && settings.number(VALIDITY) == 0 {
        return Err(flag_error(&format!("-{VALIDITY} must be greater than 0"))
            .hint("it is the number of years for which a generated certificate is valid"));
    }
    check_addresses(settings)?;
    [METRICS_URLS, HTTP_URLS].iter().try_for_each(|flag| check_tls(settings, flag, security))
}

/// Refuses to listen on one address twice. The message is the one that `bind` would fail with
/// later, when the cause would no longer be known.
fn check_addresses(settings: &Settings) -> Result<(), Refusal> {
    let all: Vec<(&str, Url)> = ["listen-peer-urls", CLIENT_URLS, HTTP_URLS, METRICS_URLS]
        .into_iter()
        .flat_map(|flag| settings.urls(flag).into_iter().map(move |url| (flag, url)))
        .collect();
    for (at, (flag, url)) in all.iter().enumerate() {
        for (first, other) in &all[..at] {
            if (*first, *flag) == (CLIENT_URLS, HTTP_URLS) && may_overlap(url, other) {
                return Err(Refusal::new(format!(
                    "cannot bind both --{CLIENT_URLS} and --{HTTP_URLS} on the same url {url}"
                ))
                .hint(format!("-{CLIENT_URLS} has {other}"))
                .hint(format!("use another port, or remove -{HTTP_URLS} to serve both on one")));
            }
            let may_share = first == flag && [CLIENT_URLS, HTTP_URLS].contains(flag);
            if is_same_address(url, other) && !(may_share && differ_only_in_tls(url, other)) {
                return Err(address_in_use(url, first, flag));
            }
        }
    }
    Ok(())
}

/// Whether one listener could get the connections to both URLs.
fn may_overlap(a: &Url, b: &Url) -> bool {
    let covers = |a: &Url, b: &Url| {
        a.is_unspecified() || a.canonical_host() == "localhost" && b.is_loopback()
    };
    is_same_address(a, b) || a.port() == b.port() && a.port() != 0 && (covers(a, b) || covers(b, a))
}

fn address_in_use(url: &Url, first: &str, second: &str) -> Refusal {
    let printed = format!("{url}");
    let address = printed.split_once("://").map_or("", |(_, address)| address);
    let network = if url.socket_path().is_some() { "unix" } else { "tcp" };
    let conflict = if first == second {
        format!("-{first} has {url} twice")
    } else {
        format!("-{first} and -{second} both have {url}")
    };
    Refusal::new(format!("listen {network} {address}: bind: address already in use"))
        .hint(conflict)
        .hint("use each address once, and different ports for members and clients")
}

/// The URLs of `flag` are served with the certificate for clients, so those with TLS need one.
fn check_tls(settings: &Settings, flag: &str, security: &Security) -> Result<(), Refusal> {
    let https = settings.urls(flag).into_iter().find(|url| url.scheme() == Scheme::Https);
    let (Some(url), CertSource::Nothing) = (https, &security.client.own) else { return Ok(()) };
    Err(Refusal::new(format!(
        "cannot listen on TLS for {url}: KeyFile and CertFile are not presented"
    ))
    .hint(format!("-{flag} has {url}; neither -cert-file nor -key-file is set"))
    .hint(format!("set both to PEM files, or use http:// in -{flag}")))
}

#[cfg(test)]
mod tests {
    use alloc::string::String;

    use super::*;

    fn read(flags: &[(&str, &str)]) -> Result<NetworkConfig, String> {
        let base =
            Settings::new().flag("advertise-client-urls", "http://a:1").flag("auto-tls", "1");
        let settings = flags.iter().fold(base, |all, (flag, value)| all.flag(flag, *value));
        let config = Config::validate(settings, [0; 32]).map_err(|refusal| refusal.message)?;
        Ok(config.network)
    }

    #[test]
    fn only_an_address_with_both_schemes_in_one_flag_is_shared() {
        let network = read(&[(CLIENT_URLS, "http://a:1,https://a:1,https://b:1")]).unwrap();
        let is_shared = |url| network.also_serves_plaintext(&Url::parse(url).unwrap());
        assert!(is_shared("https://a:1") && !is_shared("https://b:1"));
        for flags in [
            &[(CLIENT_URLS, "https://a:1"), (METRICS_URLS, "http://a:1")][..],
            &[("listen-peer-urls", "https://a:1,http://a:1")],
            &[(CLIENT_URLS, "http://a:1,https://a:1,https://a:1")],
        ] {
            assert_eq!(read(flags).unwrap_err(), "listen tcp a:1: bind: address already in use");
        }
        let twice = read(&[(CLIENT_URLS, "unix:///a"), (METRICS_URLS, "unix:///a")]);
        assert_eq!(twice.unwrap_err(), "listen unix /a: bind: address already in use");
    }

    #[test]
    fn http_urls_must_not_overlap_with_client_urls() {
        for (client, http, overlaps) in [
            ("http://a:1", "https://a:1", true),
            ("http://0.0.0.0:1", "http://127.0.0.1:1", true),
            ("http://127.0.0.1:1", "http://localhost:1", true),
            ("unix:///a", "unix:///a", true),
            ("http://0.0.0.0:1", "http://127.0.0.1:2", false),
            ("http://127.0.0.1:1", "http://127.0.0.2:1", false),
            ("unix:///a", "unix:///b", false),
        ] {
            let error = read(&[(CLIENT_URLS, client), (HTTP_URLS, http)]).err();
            assert_eq!(
                error.map(|it| it.starts_with("cannot bind both")),
                overlaps.then_some(true)
            );
        }
    }

    #[test]
    fn client_certificate_needs_its_key() {
        let network =
            read(&[("peer-client-cert-file", "c"), ("peer-client-key-file", "k")]).unwrap();
        assert_eq!(network.client_certificate(TlsRole::Peer), Some(("c", "k")));
        assert_eq!(network.client_certificate(TlsRole::Client), None);
        assert!(read(&[("client-cert-file", "c")]).unwrap_err().contains("must be set together"));
    }

    #[test]
    fn gate_selects_first_advertised_address() {
        let source = |gates, urls| {
            let flags = [("feature-gates", gates), ("initial-advertise-peer-urls", urls)];
            read(&flags).unwrap().peer_source
        };
        let urls = "http://127.0.0.1:1,http://192.0.2.1:1,http://192.0.2.2:1,http://a:1";
        assert_eq!(source("SetMemberLocalAddr=true", urls), Some([192, 0, 2, 1].into()));
        assert_eq!(source("SetMemberLocalAddr=true", "http://a:1"), None);
        assert_eq!(source("SetMemberLocalAddr=false", urls), None);
    }

    #[test]
    fn configuration_file_distinguishes_both_certificates() {
        let file = "
client-transport-security: {cert-file: a, key-file: b, client-cert-file: c, client-key-file: d}
peer-transport-security: {cert-file: e, key-file: f, client-cert-file: g, client-key-file: h}
socket-options: {reuse-port: true, reuse-address: true}";
        let (settings, notices) = Settings::new().from_file("file", file.as_bytes()).unwrap();
        assert_eq!(notices, [""; 0]);
        let config = Config::validate(settings, [0; 32]).unwrap();
        let files = |a: &str, b: &str| CertSource::Files { certificate: a.into(), key: b.into() };
        assert_eq!(config.security.client.own, files("a", "b"));
        assert_eq!(config.security.peer.own, files("e", "f"));
        let network = config.network;
        assert_eq!(network.client_certificate(TlsRole::Client), Some(("c", "d")));
        assert_eq!(network.client_certificate(TlsRole::Peer), Some(("g", "h")));
        assert!(network.reuse_port);
    }

    #[test]
    fn empty_http_urls_leave_the_client_urls_whole() {
        assert_eq!(read(&[(HTTP_URLS, "")]).unwrap().http_urls, []);
    }

    #[test]
    fn validity_is_counted_in_years() {
        let validity = |years| read(&[(VALIDITY, years)]).map(|it| it.self_signed_validity);
        assert_eq!(validity("2"), Ok(YEAR * 2));
        assert_eq!(validity("99999999999"), Ok(YEAR * MAX_VALIDITY_YEARS));
        assert!(validity("0").is_err());
    }
}
