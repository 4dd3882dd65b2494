//! The TLS settings: which certificates are used, and whether clients and peers must present one.
//!
//! A trusted CA beside a port's certificate makes its TLS listeners require certificates, as in
//! etcd 3. A CA alone only verifies outgoing connections, as behind a TLS proxy. A requirement that
//! no client could meet, or that would admit any client, is refused.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::grammar::Grammar;
use super::refusals::flag_error;
use super::{Flag, Settings, grammar};
use crate::base::error::Refusal;
use crate::base::tls::{AllowedCerts, CipherSuites, TlsRole, TlsVersion};
use crate::base::url::{Scheme, Url};

/// Files are in PEM format, and are reloaded when they change or on SIGHUP.
pub(super) const FLAGS: &[Flag] = &[
    Flag::file("cert-file", "Path to the certificate for client traffic, including its chain."),
    Flag::file("key-file", "Path to the private key of -cert-file."),
    Flag::switch(
        "client-cert-auth",
        "Require clients to present a certificate from a CA in -trusted-ca-file, and take its \
         common name as their user. Needs an https listen URL.",
    ),
    Flag::file(
        "client-crl-file",
        "Path to the certificate revocation lists (CRLs). Clients with a revoked certificate are \
         rejected.",
    ),
    Flag::text(
        "client-cert-allowed-cn",
        "NAME,...",
        "Accept only clients whose certificate has one of these common names.",
    ),
    Flag::text(
        "client-cert-allowed-hostname",
        "HOST,...",
        "Accept only clients whose certificate is valid for one of these hosts.",
    ),
    Flag::file(
        "trusted-ca-file",
        "Path to the trusted CAs for clients. If the client port has a certificate, clients must \
         present one too.",
    ),
    Flag::file(
        "ca-file",
        "Deprecated: use -trusted-ca-file with -client-cert-auth, which has the same effect.",
    ),
    Flag::switch(
        "auto-tls",
        "Use a self-signed certificate for client traffic, kept in fixtures/client in the data \
         directory.",
    ),
    Flag::file("peer-cert-file", "Path to the certificate for peer traffic, including its chain."),
    Flag::file("peer-key-file", "Path to the private key of -peer-cert-file."),
    Flag::switch(
        "peer-client-cert-auth",
        "Require other members to present a certificate from a CA in -peer-trusted-ca-file that is \
         valid for one of their peer URLs. Needs an https listen URL.",
    ),
    Flag::file(
        "peer-crl-file",
        "Path to the certificate revocation lists (CRLs). Members with a revoked certificate are \
         rejected.",
    ),
    Flag::text(
        "peer-cert-allowed-cn",
        "NAME,...",
        "Accept only members whose certificate has one of these common names.",
    ),
    Flag::text(
        "peer-cert-allowed-hostname",
        "HOST,...",
        "Accept only members whose certificate is valid for one of these hosts.",
    ),
    Flag::file(
        "peer-trusted-ca-file",
        "Path to the trusted CAs for members (default: those of the system). If the peer port has \
         a certificate, members must present one too.",
    ),
    Flag::file(
        "peer-ca-file",
        "Deprecated: use -peer-trusted-ca-file with -peer-client-cert-auth, which has the same \
         effect.",
    ),
    Flag::switch(
        "peer-auto-tls",
        "Use a self-signed certificate for peer traffic, kept in fixtures/peer in the data \
         directory. The certificates of other members are not verified.",
    ),
    Flag::text(
        "cipher-suites",
        "NAME,...",
        "List of TLS 1.2 cipher suites in order of preference, by their names in Go, separated by \
         commas (default: all secure ones).",
    ),
    version("tls-min-version", "TLS1.2", "Lowest version of TLS: 'TLS1.2' or 'TLS1.3'."),
    version(
        "tls-max-version",
        "",
        "Highest version of TLS: 'TLS1.2' or 'TLS1.3' (default: the latest).",
    ),
];

const fn version(name: &'static str, default: &'static str, help: &'static str) -> Flag {
    Flag::new(name, "VERSION", Grammar::OneOf(&["TLS1.2", "TLS1.3"]), default, help)
}

/// The TLS settings of both ports and of outgoing connections.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Security {
    /// Between clients and this member.
    pub client: TlsConfig,
    /// Between members.
    pub peer: TlsConfig,
    /// Between this member and discovery services. Only the CAs can be set: `-discovery-ca-file`.
    pub public: TlsConfig,
    /// The versions and cipher suites of both ports, and of the connections to other members.
    pub suites: CipherSuites,
}

/// The TLS settings of one role.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsConfig {
    /// The certificate that this member presents.
    pub own: CertSource,
    /// The PEM file with the trusted CAs. Without it, the system's CAs are trusted.
    pub authorities: Option<String>,
    /// Whether a connecting client or peer must present a certificate from one of these CAs.
    pub demand: bool,
    /// The setting that asks for certificates, as it was written. `None` if only the CA implies it.
    pub demanded_by: Option<String>,
    /// The file with the certificate revocation lists (CRLs) of these CAs.
    pub revoked: Option<String>,
    /// The certificates that are accepted, on incoming connections and outgoing peer connections.
    pub allowed: AllowedCerts,
}

/// The certificate that a member presents.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum CertSource {
    /// No certificate.
    #[default]
    Nothing,
    /// A certificate chain and its key, in PEM files.
    Files {
        /// `-cert-file`
        certificate: String,
        /// `-key-file`
        key: String,
    },
    /// A self-signed certificate, kept in the data directory. No CA can verify it.
    SelfSigned,
}

/// The flag names of one role.
#[derive(Debug)]
struct TlsFlags {
    certificate: &'static str,
    key: &'static str,
    cert_auth: &'static str,
    ca: &'static str,
    legacy_ca: &'static str,
    auto: &'static str,
    listen: &'static str,
    crl: &'static str,
    allowed_host: &'static str,
    allowed_name: &'static str,
}

const CLIENT: TlsFlags = TlsFlags {
    certificate: "cert-file",
    key: "key-file",
    cert_auth: "client-cert-auth",
    ca: "trusted-ca-file",
    legacy_ca: "ca-file",
    auto: "auto-tls",
    listen: "listen-client-urls",
    crl: "client-crl-file",
    allowed_host: "client-cert-allowed-hostname",
    allowed_name: "client-cert-allowed-cn",
};

const PEER: TlsFlags = TlsFlags {
    certificate: "peer-cert-file",
    key: "peer-key-file",
    cert_auth: "peer-client-cert-auth",
    ca: "peer-trusted-ca-file",
    legacy_ca: "peer-ca-file",
    auto: "peer-auto-tls",
    listen: "listen-peer-urls",
    crl: "peer-crl-file",
    allowed_host: "peer-cert-allowed-hostname",
    allowed_name: "peer-cert-allowed-cn",
};

impl Security {
    /// Reads the flags, whose syntax must already have been checked.
    pub(super) fn read(settings: &Settings) -> Result<Self, Refusal> {
        let authorities = settings.non_empty("discovery-ca-file").map(String::from);
        let public = TlsConfig { authorities, ..TlsConfig::default() };
        let suites = suites(settings)?;
        Ok(Self { client: CLIENT.read(settings)?, peer: PEER.read(settings)?, public, suites })
    }

    /// The settings for a role.
    pub fn of(&self, role: TlsRole) -> TlsConfig {
        match role {
            TlsRole::Client => self.client.clone(),
            TlsRole::Peer => self.peer.clone(),
            TlsRole::Public => self.public.clone(),
        }
    }

    /// Checks that all URLs can be listened on.
    ///
    /// # Errors
    /// An https URL has no certificate. The message is that of etcd 2.0.13.
    pub(super) fn check_listeners(&self, peer: &[Url], client: &[Url]) -> Result<(), Refusal> {
        self.peer.check_listeners(&PEER, peer)?;
        self.client.check_listeners(&CLIENT, client)
    }

    /// Checks that each port can enforce its demand for certificates. A port without URLs is closed.
    /// `has_peer_client_certificate` says whether `-peer-client-cert-file` is set.
    ///
    /// # Errors
    /// A port would serve all callers without a certificate, or could serve no member.
    pub(super) fn check_demands(
        &self,
        peer: &[Url],
        client: &[Url],
        has_peer_client_certificate: bool,
    ) -> Result<(), Refusal> {
        self.peer.check_demand(&PEER, peer)?;
        self.client.check_demand(&CLIENT, client)?;
        let is_self_signed =
            self.peer.own == CertSource::SelfSigned && !has_peer_client_certificate;
        if is_self_signed && self.peer.is_demand_implied(peer) {
            return Err(flag_error("-peer-trusted-ca-file cannot be enforced with -peer-auto-tls")
                .hint("members must present a certificate from that CA, but theirs are self-signed")
                .hint("set -peer-cert-file and -peer-key-file to a certificate from that CA")
                .hint("to accept any caller at the peer port, remove -peer-trusted-ca-file"));
        }
        Ok(())
    }

    /// The plaintext listen URLs whose port has a certificate, each with that certificate's flag.
    pub(crate) fn plaintext_urls_with_certificate<'a>(
        &'a self,
        peer: &'a [Url],
        client: &'a [Url],
    ) -> impl Iterator<Item = (&'static str, &'a Url)> {
        let plain = |tls: &TlsConfig, names: &TlsFlags, urls: &'a [Url]| {
            let flag = names.certificate;
            let has_certificate = matches!(tls.own, CertSource::Files { .. });
            let plain =
                urls.iter().filter(move |url| has_certificate && url.scheme() == Scheme::Http);
            plain.map(move |url| (flag, url))
        };
        plain(&self.peer, &PEER, peer).chain(plain(&self.client, &CLIENT, client))
    }
}

pub(super) fn has_tls(urls: &[Url]) -> bool {
    urls.iter().any(|url| url.scheme() == Scheme::Https)
}

impl TlsConfig {
    /// Whether a CA or a certificate is set.
    pub(crate) fn has_files(&self) -> bool {
        self.authorities.is_some() || self.own != CertSource::Nothing
    }

    /// Whether a listener among `urls` requires certificates only because of the trusted CA.
    pub(crate) fn is_demand_implied(&self, urls: &[Url]) -> bool {
        self.demand && self.demanded_by.is_none() && has_tls(urls)
    }

    fn check_demand(&self, names: &TlsFlags, urls: &[Url]) -> Result<(), Refusal> {
        let (Some(setting), Some(url), false) = (&self.demanded_by, urls.first(), has_tls(urls))
        else {
            return Ok(());
        };
        let TlsFlags { certificate, key, ca, listen, .. } = names;
        Err(flag_error(&format!("{setting} needs an https URL in -{listen}"))
            .hint(format!("without TLS, {url} would serve callers that have no certificate"))
            .hint(format!(
                "use https:// in -{listen} and in the advertised URLs, with -{certificate} and \
                 -{key}. A running cluster would stop serving that way: follow \
                 docs/runbooks/enable-tls.md instead, which sets {setting} last"
            ))
            .hint(format!(
                "to serve this port without certificates, as behind a TLS proxy, remove {setting}; \
                 -{ca} alone still verifies outgoing connections"
            )))
    }

    fn check_listeners(&self, names: &TlsFlags, urls: &[Url]) -> Result<(), Refusal> {
        let https = urls.iter().find(|url| url.scheme() == Scheme::Https);
        let (Some(url), CertSource::Nothing) = (https, &self.own) else { return Ok(()) };
        let TlsFlags { certificate, key, auto, listen, .. } = names;
        Err(Refusal::new(format!(
            "cannot listen on TLS for {url}: KeyFile and CertFile are not presented"
        ))
        .hint(format!("-{listen} has {url}; neither -{certificate} nor -{key} is set"))
        .hint(format!(
            "set both to PEM files, or set -{auto} for a certificate that cannot be verified, or \
             use http:// in -{listen}; nothing was changed"
        )))
    }
}

/// The requested versions and cipher suites.
fn suites(settings: &Settings) -> Result<CipherSuites, Refusal> {
    let flag = "cipher-suites";
    let names = settings.value(flag);
    let suites = CipherSuites::parse(grammar::list(&names)).map_err(|cause| {
        let given = settings.location(flag);
        let choices: Vec<&str> = CipherSuites::configurable_names().collect();
        flag_error(&cause)
            .hint(format!("{given} is {names}"))
            .hint(format!("use the names that Go has for them: {}", choices.join(", ")))
    })?;
    match (&*settings.value("tls-min-version"), &*settings.value("tls-max-version")) {
        ("TLS1.3", "TLS1.2") => {
            Err(flag_error("min version (TLS1.3) is greater than max version (TLS1.2)")
                .hint("lower -tls-min-version, or remove -tls-max-version"))
        }
        ("TLS1.3", _) if !suites.is_empty() => {
            Err(flag_error("cipher suites cannot be configured when only TLS1.3 is enabled")
                .hint("remove -cipher-suites: it only chooses among the suites of TLS 1.2"))
        }
        ("TLS1.3", _) => Ok(suites.with_only_version(TlsVersion::Tls13)),
        (_, "TLS1.2") if !suites.has_tls_1_2() => {
            Err(flag_error("-cipher-suites has no secure suite of TLS 1.2")
                .hint("-tls-max-version is TLS1.2, so no client could connect")
                .hint("add such a suite, or remove one of the two flags"))
        }
        (_, "TLS1.2") => Ok(suites.with_only_version(TlsVersion::Tls12)),
        _ => Ok(suites),
    }
}

impl TlsFlags {
    fn read(&self, settings: &Settings) -> Result<TlsConfig, Refusal> {
        let file = |flag: &str| settings.non_empty(flag);
        let own = match (file(self.certificate), file(self.key)) {
            (Some(certificate), Some(key)) => {
                CertSource::Files { certificate: certificate.into(), key: key.into() }
            }
            (None, None) if settings.is_on(self.auto) => CertSource::SelfSigned,
            (None, None) => CertSource::Nothing,
            (Some(_), None) => return Err(incomplete_pair(settings, self.certificate, self.key)),
            (None, Some(_)) => return Err(incomplete_pair(settings, self.key, self.certificate)),
        };
        let new = file(self.ca);
        let old = file(self.legacy_ca);
        if let (Some(new), Some(old)) = (new, old)
            && new != old
        {
            let Self { ca, legacy_ca, .. } = self;
            return Err(flag_error(&format!("Set only one of flags -{ca} and -{legacy_ca}."))
                .hint(format!("-{ca} is {new}; -{legacy_ca} is {old}"))
                .hint(format!("-{legacy_ca} is the old name from etcd 2.0: remove it")));
        }
        let revoked = file(self.crl);
        let allowed = self.allowed(settings)?;
        // As in etcd 3.4, each of these flags alone requires a certificate.
        let restriction = revoked.map(|_| self.crl).or(match allowed {
            AllowedCerts::All => None,
            AllowedCerts::CommonName(_) => Some(self.allowed_name),
            AllowedCerts::Host(_) => Some(self.allowed_host),
        });
        let required_by = settings.is_on(self.cert_auth).then_some(self.cert_auth).or(restriction);
        let demanded_by = required_by.or_else(|| old.map(|_| self.legacy_ca));
        let demand = demanded_by.is_some() || new.is_some() && own != CertSource::Nothing;
        let authorities = new.or(old).map(String::from);
        if let (Some(demand), None) = (required_by, &authorities) {
            let authorities = self.ca;
            return Err(flag_error(&format!("-{demand} needs -{authorities}"))
                .hint(format!(
                    "-{demand} is set; without -{authorities}, certificates from all system CAs \
                     would be accepted"
                ))
                .hint(format!(
                    "set -{authorities} to a file with the CAs that sign the certificates"
                )));
        }
        let demanded_by = demanded_by.map(|flag| settings.location(flag));
        let revoked = revoked.map(String::from);
        Ok(TlsConfig { own, authorities, demand, demanded_by, revoked, allowed })
    }

    /// Reads which certificates from the trusted CAs are accepted.
    fn allowed(&self, settings: &Settings) -> Result<AllowedCerts, Refusal> {
        match (settings.non_empty(self.allowed_name), settings.non_empty(self.allowed_host)) {
            (None, None) => Ok(AllowedCerts::All),
            (Some(name), None) => Ok(AllowedCerts::CommonName(name.into())),
            (None, Some(host)) => Ok(AllowedCerts::Host(host.into())),
            (Some(name), Some(host)) => {
                let Self { allowed_name: by_name, allowed_host: by_host, .. } = self;
                Err(flag_error(&format!("Set only one of flags -{by_name} and -{by_host}."))
                    .hint(format!("-{by_name} is {name}; -{by_host} is {host}"))
                    .hint("keep one: both restrict which certificates are accepted"))
            }
        }
    }
}

/// The error if only one of a certificate and its key is given.
pub(super) fn incomplete_pair(settings: &Settings, present: &str, missing: &str) -> Refusal {
    let location = settings.location(present);
    let file = settings.value(present);
    flag_error(&format!("-{present} and -{missing} must be set together"))
        .hint(format!("{location} is {file}; -{missing} is not set"))
        .hint(format!("set -{missing} too, or remove both for plain HTTP"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(flags: &[(&str, &str)]) -> Result<Security, Refusal> {
        let settings =
            flags.iter().fold(Settings::new(), |all, (flag, value)| all.flag(flag, *value));
        Security::read(&settings)
    }

    fn urls(text: &str) -> alloc::vec::Vec<Url> {
        Url::parse_list(text).unwrap()
    }

    #[test]
    fn tls_is_off_by_default() {
        assert_eq!(read(&[]), Ok(Security::default()));
        assert_eq!(read(&[("cert-file", ""), ("client-cert-auth", "false")]), read(&[]));
    }

    #[test]
    fn each_role_has_its_own_flags() {
        let flags = [
            ("cert-file", "c"),
            ("key-file", "k"),
            ("peer-cert-file", "pc"),
            ("peer-key-file", "pk"),
            ("peer-trusted-ca-file", "pa"),
            ("peer-client-cert-auth", "true"),
        ];
        let security = read(&flags).unwrap();
        let files = |certificate: &str, key: &str| CertSource::Files {
            certificate: certificate.into(),
            key: key.into(),
        };
        let client = TlsConfig { own: files("c", "k"), ..TlsConfig::default() };
        let authorities = Some("pa".into());
        let own = files("pc", "pk");
        let demanded_by = Some("-peer-client-cert-auth".into());
        let peer =
            TlsConfig { own, authorities, demand: true, demanded_by, ..TlsConfig::default() };
        let expected = Security { client: client.clone(), peer, ..Security::default() };
        assert_eq!(security, expected);
        assert_eq!(security.of(TlsRole::Client), client);
        assert_eq!(security.of(TlsRole::Public), TlsConfig::default());
    }

    #[test]
    fn discovery_service_has_its_own_ca() {
        let security = read(&[("discovery-ca-file", "d"), ("trusted-ca-file", "a")]).unwrap();
        let public = TlsConfig { authorities: Some("d".into()), ..TlsConfig::default() };
        assert_eq!(security.of(TlsRole::Public), public);
    }

    #[test]
    fn legacy_ca_file_requires_client_certificates() {
        let old = read(&[("ca-file", "a")]).unwrap().client;
        assert_eq!((old.authorities.as_deref(), old.demand), (Some("a"), true));
        let new = read(&[("trusted-ca-file", "a")]).unwrap().client;
        assert_eq!((new.authorities.as_deref(), new.demand), (Some("a"), false));
        let refusal = read(&[("ca-file", "a"), ("trusted-ca-file", "b")]).unwrap_err();
        assert_eq!(
            refusal.message,
            "error verifying flags, Set only one of flags -trusted-ca-file and -ca-file."
        );
    }

    #[test]
    fn restricting_flags_require_a_certificate() {
        for (flag, allowed) in [
            ("client-crl-file", AllowedCerts::All),
            ("client-cert-allowed-hostname", AllowedCerts::Host("x".into())),
        ] {
            let client = read(&[(flag, "x"), ("trusted-ca-file", "a")]).unwrap().client;
            assert_eq!((client.demand, client.allowed), (true, allowed), "{flag}");
        }
        for (flag, allowed) in [
            ("peer-crl-file", AllowedCerts::All),
            ("peer-cert-allowed-hostname", AllowedCerts::Host("x".into())),
            ("peer-cert-allowed-cn", AllowedCerts::CommonName("x".into())),
        ] {
            let peer = read(&[(flag, "x"), ("peer-trusted-ca-file", "a")]).unwrap().peer;
            assert_eq!((peer.demand, peer.allowed), (true, allowed), "{flag}");
            let refusal = read(&[(flag, "x")]).unwrap_err();
            let message = format!("error verifying flags, -{flag} needs -peer-trusted-ca-file");
            assert_eq!(refusal.message, message);
        }
        let both = [("peer-cert-allowed-cn", "a"), ("peer-cert-allowed-hostname", "b")];
        assert!(read(&both).unwrap_err().message.contains("Set only one of flags"));
    }

    #[test]
    fn cipher_suites_use_go_names() {
        let list = "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384, TLS_AES_128_GCM_SHA256";
        let suites = read(&[("cipher-suites", list)]).unwrap().suites;
        assert_eq!((suites.rank(0xc030), suites.rank(0xc02f)), (Some(1), None));
        let refusal = read(&[("cipher-suites", "AES128-SHA")]).unwrap_err();
        let message = "error verifying flags, unexpected TLS cipher suite \"AES128-SHA\"";
        assert_eq!(refusal.message, message);
        assert!(refusal.hints[1].contains("TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"));
    }

    #[test]
    fn flag_without_its_counterpart_is_refused() {
        for (flags, message) in [
            (&[("cert-file", "c")][..], "-cert-file and -key-file must be set together"),
            (&[("peer-key-file", "k")], "-peer-key-file and -peer-cert-file must be set together"),
            (&[("client-cert-auth", "true")], "-client-cert-auth needs -trusted-ca-file"),
        ] {
            let refusal = read(flags).unwrap_err();
            assert_eq!(refusal.message, format!("error verifying flags, {message}"));
            assert!(!refusal.hints.is_empty());
        }
    }

    #[test]
    fn https_needs_a_certificate() {
        let plain = urls("http://a:1");
        let tls = urls("http://a:1,https://b:2");
        let none = read(&[]).unwrap();
        assert_eq!(none.check_listeners(&plain, &plain), Ok(()));
        let refusal = none.check_listeners(&plain, &tls).unwrap_err();
        assert!(refusal.message.starts_with("cannot listen on TLS for https://b:2: "));
        assert!(refusal.hints[0].contains("-listen-client-urls"));
        assert!(
            none.check_listeners(&tls, &plain).unwrap_err().hints[1].contains("-peer-auto-tls")
        );
        let auto = read(&[("auto-tls", "true")]).unwrap();
        assert_eq!(auto.check_listeners(&plain, &tls), Ok(()));
    }

    #[test]
    fn unused_certificate_is_reported() {
        let security = read(&[("cert-file", "c"), ("key-file", "k")]).unwrap();
        let peer = urls("http://a:1");
        let client = urls("http://a:2,https://a:3");
        let unused: alloc::vec::Vec<_> =
            security.plaintext_urls_with_certificate(&peer, &client).collect();
        assert_eq!(unused, [("cert-file", &client[0])]);
    }

    #[test]
    fn trusted_ca_beside_a_certificate_always_demands_certificates() {
        let ca = ("trusted-ca-file", "a");
        let (certificate, key) = (("cert-file", "c"), ("key-file", "k"));
        for (flags, demands) in [
            (&[ca, certificate, key][..], true),
            (&[ca, certificate, key, ("client-cert-auth", "false")], true),
            (&[ca, ("auto-tls", "true")], true),
            (&[ca], false),
            (&[certificate, key], false),
        ] {
            assert_eq!(read(flags).unwrap().client.demand, demands, "{flags:?}");
        }
    }

    #[test]
    fn explicit_demand_needs_a_tls_listener() {
        let (plain, mixed) = (urls("http://a:1,unix:///a"), urls("http://a:1,https://b:2"));
        for (names, is_peer) in [(&CLIENT, false), (&PEER, true)] {
            let check = |flag, urls: &[Url]| {
                let flags = [names.certificate, names.key, names.ca, flag].map(|it| (it, "true"));
                let (peer, client) = if is_peer { (urls, &plain[..]) } else { (&plain[..], urls) };
                read(&flags).unwrap().check_demands(peer, client, false)
            };
            let TlsFlags { cert_auth, legacy_ca, crl, allowed_host, allowed_name, .. } = *names;
            for flag in [cert_auth, legacy_ca, crl, allowed_host, allowed_name] {
                let message = check(flag, &plain).unwrap_err().message;
                assert!(message.contains(&format!("-{flag} needs an https URL")), "{message}");
                assert_eq!((check(flag, &mixed), check(flag, &[])), (Ok(()), Ok(())), "{flag}");
            }
            assert_eq!(check(names.ca, &plain), Ok(()), "TLS may end in front of the member");
        }
    }

    #[test]
    fn peer_ca_is_refused_if_members_can_present_only_self_signed_certificates() {
        let security = read(&[("peer-auto-tls", "true"), ("peer-trusted-ca-file", "a")]).unwrap();
        assert!(security.check_demands(&urls("https://a:1"), &[], false).is_err());
        assert_eq!(security.check_demands(&urls("https://a:1"), &[], true), Ok(()));
    }

    #[test]
    fn tls_versions_are_limited_or_refused() {
        let min = "tls-min-version";
        let max = "tls-max-version";
        let allowed = |flags: &[(&str, &str)]| {
            let suites = read(flags).ok()?.suites;
            Some([TlsVersion::Tls12, TlsVersion::Tls13].map(|version| suites.allows(version)))
        };
        assert_eq!(allowed(&[(min, "TLS1.2"), (max, "TLS1.3")]), Some([true, true]));
        assert_eq!(allowed(&[(min, "TLS1.3")]), Some([false, true]));
        assert_eq!(allowed(&[(max, "TLS1.2")]), Some([true, false]));
        assert_eq!(allowed(&[(min, "TLS1.3"), (max, "TLS1.2")]), None);
        let suite = ("cipher-suites", "TLS_AES_128_GCM_SHA256");
        assert_eq!(allowed(&[(min, "TLS1.3"), suite]), None);
        assert_eq!(allowed(&[(max, "TLS1.2"), suite]), None);
    }
}
