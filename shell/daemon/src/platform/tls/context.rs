//! Builds the rustls client and server configurations of one role: client, peer or public.

use std::sync::{Arc, OnceLock};

use quorate_core::base::tls::{AllowedCerts, CipherSuites, TlsRole, TlsVersion};
use quorate_core::config::DiscoveryTls;
use quorate_core::config::security::{CertSource, TlsConfig};
use quorate_core::interface::condition::CertificateSummary;
use quorate_ctl::TlsFiles;
use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
#[cfg(feature = "aws-lc-rs")]
pub(crate) use rustls::crypto::aws_lc_rs::default_provider;
#[cfg(all(feature = "ring", not(feature = "aws-lc-rs")))]
pub(crate) use rustls::crypto::ring::default_provider;
use rustls::pki_types::CertificateDer;
use rustls::server::NoServerSessionStorage;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, Error, ServerConfig, SupportedCipherSuite, SupportedProtocolVersion};
// Cargo cannot drop this dependency if a feature is enabled, and would report it as unused.
#[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
use rustls_graviola as _;
#[cfg(not(any(feature = "aws-lc-rs", feature = "ring")))]
pub(crate) use rustls_graviola::default_provider;

use super::certificate::CertInfo;
use super::crl::RevocationSet;
use super::key_usage::KeyPurpose;
use super::raw_certificate::RawCertificate;
use super::self_signed::SelfSigned;
use super::signatures::SignatureVerifier;
use super::trust_store::TrustStore;
use super::verifier::{AcceptAnyCert, ChainVerifier};
use super::{SystemRoots, files, self_check};

/// Settings that several roles share.
#[derive(Debug)]
pub(super) struct SharedTlsConfig {
    /// The cryptographic algorithms.
    provider: CryptoProvider,
    versions: Vec<&'static SupportedProtocolVersion>,
    /// Whether this member's order of cipher suites wins over the client's.
    prefers_own_order: bool,
    system: Arc<SystemRoots>,
}

impl SharedTlsConfig {
    pub(super) fn new(suites: &CipherSuites, system: &Arc<SystemRoots>) -> Arc<Self> {
        let mut provider = default_provider();
        if !suites.is_empty() {
            let rank = |suite: &SupportedCipherSuite| suites.rank(u16::from(suite.suite()));
            provider.cipher_suites.retain(|suite| rank(suite).is_some());
            provider.cipher_suites.sort_by_key(rank);
        }
        let versions = [(TlsVersion::Tls13, &TLS13), (TlsVersion::Tls12, &TLS12)].into_iter();
        let versions =
            versions.filter_map(|(name, version)| suites.allows(name).then_some(version));
        Arc::new(Self {
            provider,
            versions: versions.collect(),
            prefers_own_order: !suites.is_empty(),
            system: Arc::clone(system),
        })
    }

    /// Returns a copy of the provider, for a new configuration.
    pub(super) fn crypto_provider(&self) -> Arc<CryptoProvider> {
        Arc::new(self.provider.clone())
    }
}

/// The TLS configurations of one role.
#[derive(Clone, Debug)]
pub(super) struct TlsContext {
    shared: Arc<SharedTlsConfig>,
    identity: Option<Arc<CertifiedKey>>,
    /// Replaces `identity` on outgoing connections.
    client_identity: Option<Arc<CertifiedKey>>,
    trust: TrustSource,
    revoked: Arc<RevocationSet>,
    /// Which servers are accepted.
    allowed: AllowedCerts,
    verifies_server: bool,
    server_config: Option<Arc<ServerConfig>>,
    client_config: OnceLock<Arc<ClientConfig>>,
}

/// Where the trusted CAs come from.
#[derive(Clone, Debug)]
enum TrustSource {
    /// The system's trust store.
    System,
    /// A file that has been read.
    Loaded(Arc<TrustStore>),
    /// A file that is read on first use.
    Lazy(String),
}

impl TlsContext {
    /// Creates the context for servers outside the cluster. It presents no certificate. Its CA file
    /// is read lazily, because only a member's first start needs it.
    pub(super) fn public(tls: &TlsConfig, shared: &Arc<SharedTlsConfig>) -> Self {
        let trust = match &tls.authorities {
            Some(file) => TrustSource::Lazy(file.clone()),
            None => TrustSource::System,
        };
        Self {
            trust,
            shared: Arc::clone(shared),
            identity: None,
            client_identity: None,
            revoked: Arc::default(),
            allowed: AllowedCerts::All,
            verifies_server: true,
            server_config: None,
            client_config: OnceLock::new(),
        }
    }

    /// Reads the files of a role. `client_files` are the certificate and key of its outgoing
    /// connections, if those have their own.
    pub(super) fn load(
        role: TlsRole,
        tls: &TlsConfig,
        client_files: Option<(&str, &str)>,
        self_signed: &SelfSigned,
        shared: &Arc<SharedTlsConfig>,
    ) -> Result<Self, String> {
        let provider = &shared.provider;
        let mut context = Self::public(&TlsConfig::default(), shared);
        context.identity = match &tls.own {
            CertSource::Nothing => None,
            CertSource::Files { certificate, key } => {
                Some(files::load_identity(certificate, key, provider)?)
            }
            CertSource::SelfSigned => Some(self_signed.identity(role, provider)?),
        };
        if let Some((certificate, key)) = client_files {
            context.client_identity = Some(files::load_identity(certificate, key, provider)?);
        }
        context.verifies_server = tls.own != CertSource::SelfSigned;
        // Members are both clients and servers of each other, so the allowed names for peers apply in
        // both directions. Those for clients do not apply to servers that this member connects to.
        if role == TlsRole::Peer {
            context.allowed = tls.allowed.clone();
        }
        let mut verifier = None;
        if let Some(file) = &tls.authorities {
            let roots = Arc::new(files::load_trust_store(file)?);
            if let Some(file) = &tls.revoked {
                context.revoked = Arc::new(files::load_crls(file, &roots)?);
            }
            verifier = Some(context.verifier(Arc::clone(&roots), tls.allowed.clone()));
            context.trust = TrustSource::Loaded(roots);
        }
        // Members usually trust the same CAs, so this member's verifier predicts its peers' decision.
        let peer_verifier = verifier.as_ref().filter(|_| role == TlsRole::Peer);
        if let (CertSource::Files { certificate, .. }, Some(identity)) =
            (&tls.own, &context.identity)
        {
            let purposes: &[KeyPurpose] = match client_files {
                None => &[KeyPurpose::Server, KeyPurpose::Client],
                Some(_) => &[KeyPurpose::Server],
            };
            self_check::warn_about_certificate(
                certificate,
                purposes,
                &identity.cert,
                peer_verifier,
            );
        }
        if let (Some((certificate, _)), Some(identity)) = (client_files, &context.client_identity) {
            let purposes = &[KeyPurpose::Client];
            self_check::warn_about_certificate(
                certificate,
                purposes,
                &identity.cert,
                peer_verifier,
            );
        }
        if let Some(identity) = &context.identity {
            // `demand` means that the remote end must present a certificate.
            let config =
                build_server_config(Arc::clone(identity), verifier.filter(|_| tls.demand), shared);
            let mut config = config.map_err(|error| error.to_string())?;
            if role == TlsRole::Client {
                // gRPC clients require ALPN.
                config.alpn_protocols = [&b"h2"[..], b"http/1.1"].map(<[u8]>::to_vec).into();
            }
            context.server_config = Some(Arc::new(config));
        }
        Ok(context)
    }

    /// Returns the configuration for incoming connections, or `None` without a certificate.
    pub(super) fn server_config(&self) -> Option<Arc<ServerConfig>> {
        self.server_config.clone()
    }

    /// Whether this member's certificate is valid for a host name or an address.
    pub(super) fn has_name(&self, host: &str) -> bool {
        let leaf = self.identity.as_ref().and_then(|it| CertInfo::parse(it.cert.first()?));
        leaf.is_some_and(|leaf| leaf.names.is_valid_for_host(host))
    }

    /// Summarizes this member's certificate, if it has one. `flag` names its file.
    pub(super) fn local_summary(&self, flag: &str) -> Option<CertificateSummary> {
        self.summarize(flag, &self.identity.as_ref()?.cert)
    }

    /// Summarizes the separate certificate of outgoing connections, if there is one.
    pub(super) fn client_summary(&self, flag: &str) -> Option<CertificateSummary> {
        self.summarize(flag, &self.client_identity.as_ref()?.cert)
    }

    /// A chain stops working as soon as any of its certificates expires.
    fn summarize(&self, flag: &str, chain: &[CertificateDer<'_>]) -> Option<CertificateSummary> {
        let leaf = CertInfo::parse(chain.first()?)?;
        let summary = |cert: &CertInfo, subject| CertificateSummary {
            flag: flag.to_owned(),
            subject,
            ends: cert.expiry(),
            lifetime_seconds: Some(cert.not_after.saturating_sub(cert.not_before)),
            issuer: None,
        };
        let ca = self.issuers(chain).into_iter().min_by_key(|ca| ca.not_after);
        let is_first = ca.as_ref().is_some_and(|ca| ca.not_after < leaf.not_after);
        let is_later = ca.as_ref().is_some_and(|ca| ca.not_after > leaf.not_after);
        let ca = ca.map(|ca| summary(&ca, format!("its CA {}", ca.subject)));
        if is_first {
            return ca;
        }
        let issuer = ca.filter(|_| is_later).map(Box::new);
        Some(CertificateSummary { issuer, ..summary(&leaf, leaf.subject.clone()) })
    }

    /// The CAs of a sorted chain, up to the first trusted one. Other CAs in the files do not count.
    fn issuers(&self, chain: &[CertificateDer<'_>]) -> Vec<CertInfo> {
        let signatures = SignatureVerifier::of(&self.shared.provider);
        let mut issuers = Vec::new();
        for (at, signed) in chain.iter().map_while(|it| RawCertificate::parse(it)).enumerate() {
            if let TrustSource::Loaded(roots) = &self.trust
                && let Some(root) = roots.issuer_of(&signed, &signatures)
            {
                issuers.push(root.clone());
                break;
            }
            let is_issuer = |next: &&CertificateDer<'_>| {
                RawCertificate::parse(next).is_some_and(|next| next.subject == signed.issuer)
            };
            let Some(next) = chain.get(at + 1).filter(is_issuer) else { break };
            issuers.extend(CertInfo::parse(next));
        }
        issuers
    }

    /// Whether the CA files of both roles have a CA in common, or one that the other has signed.
    pub(super) fn shares_ca_with(&self, other: &Self) -> bool {
        let (TrustSource::Loaded(own), TrustSource::Loaded(other)) = (&self.trust, &other.trust)
        else {
            return false;
        };
        let signatures = SignatureVerifier::of(&self.shared.provider);
        own.covers_any(other, &signatures) || other.covers_any(own, &signatures)
    }

    /// Whether one of these certificates was revoked.
    pub(super) fn has_revoked(&self, presented: &[CertificateDer<'_>]) -> bool {
        let mut certs = presented.iter().filter_map(|der| RawCertificate::parse(der));
        certs.any(|cert| self.revoked.contains(cert.issuer, cert.serial))
    }

    /// Returns the configuration for outgoing connections, building it on first use.
    pub(super) fn client_config(&self) -> Result<Arc<ClientConfig>, String> {
        let built = match self.client_config.get() {
            Some(config) => return Ok(Arc::clone(config)),
            None => Arc::new(self.build_client_config()?),
        };
        Ok(Arc::clone(self.client_config.get_or_init(|| built)))
    }

    /// Returns the configuration for a connection to a v3 discovery service. It reads the files each
    /// time, so a waiting member picks up files that appear late or are corrected.
    pub(super) fn discovery_config(&self, tls: &DiscoveryTls) -> Result<Arc<ClientConfig>, String> {
        let trust = TlsConfig { authorities: tls.authorities.clone(), ..TlsConfig::default() };
        let mut context = Self::public(&trust, &self.shared);
        context.verifies_server = tls.verifies_server;
        if let Some((certificate, key)) = &tls.identity {
            context.identity = Some(files::load_identity(certificate, key, &self.shared.provider)?);
        }
        context.client_config()
    }

    /// Returns the configuration for outgoing connections, with the connection flags that are given.
    pub(super) fn endpoint_config(&self, given: &TlsFiles) -> Result<Arc<ClientConfig>, String> {
        if *given == TlsFiles::default() {
            return self.client_config();
        }
        let mut context = self.clone();
        if !given.ca.is_empty() {
            context.trust = TrustSource::Lazy(given.ca.clone());
            context.verifies_server = true;
        }
        if !given.certificate.is_empty() {
            let identity =
                files::load_identity(&given.certificate, &given.key, &self.shared.provider)?;
            context.client_identity = Some(identity);
        }
        context.verifies_server &= !given.skip_verification;
        context.build_client_config().map(Arc::new)
    }

    fn build_client_config(&self) -> Result<ClientConfig, String> {
        let builder = ClientConfig::builder_with_provider(self.shared.crypto_provider())
            .with_protocol_versions(&self.shared.versions)
            .map_err(|error| error.to_string())?
            .dangerous();
        let builder = if self.verifies_server {
            let roots = match &self.trust {
                TrustSource::Loaded(roots) => Arc::clone(roots),
                TrustSource::Lazy(file) => Arc::new(files::load_trust_store(file)?),
                TrustSource::System => self.shared.system.roots()?,
            };
            let verifier = self.verifier(roots, self.allowed.clone());
            builder.with_custom_certificate_verifier(Arc::new(verifier))
        } else {
            let verifier = AcceptAnyCert(SignatureVerifier::of(&self.shared.provider));
            builder.with_custom_certificate_verifier(Arc::new(verifier))
        };
        let mut config = match self.client_identity.as_ref().or(self.identity.as_ref()) {
            None => builder.with_no_client_auth(),
            Some(identity) => builder
                .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(Arc::clone(identity)))),
        };
        // Resumption would skip verifying a certificate that has since expired or been revoked.
        config.resumption = Resumption::disabled();
        Ok(config)
    }

    fn verifier(&self, roots: Arc<TrustStore>, allowed: AllowedCerts) -> ChainVerifier {
        let signatures = SignatureVerifier::of(&self.shared.provider);
        ChainVerifier { roots, revoked: Arc::clone(&self.revoked), allowed, signatures }
    }
}

/// Builds a server configuration, which requires client certificates if `client_verifier` is set.
fn build_server_config(
    identity: Arc<CertifiedKey>,
    client_verifier: Option<ChainVerifier>,
    shared: &SharedTlsConfig,
) -> Result<ServerConfig, Error> {
    let builder = ServerConfig::builder_with_provider(shared.crypto_provider())
        .with_protocol_versions(&shared.versions)?;
    let requires_cert = client_verifier.is_some();
    let builder = match client_verifier {
        None => builder.with_no_client_auth(),
        Some(verifier) => builder.with_client_cert_verifier(Arc::new(verifier)),
    };
    let mut config = builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(identity)));
    config.ignore_client_order = shared.prefers_own_order;
    if requires_cert {
        // Resumption would skip verifying a certificate that has since expired or been revoked.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
    }
    Ok(config)
}
