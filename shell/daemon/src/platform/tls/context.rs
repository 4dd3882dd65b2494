//! Builds the TLS configurations of a role.

use std::sync::{Arc, OnceLock};

use quorate_core::base::tls::{Allowed, Role, Suites, Version};
use quorate_core::config::security::{Own, Tls};
use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::CertificateDer;
use rustls::server::NoServerSessionStorage;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, Error, ServerConfig, SupportedCipherSuite, SupportedProtocolVersion};

use super::authorities::Authorities;
use super::certificate::Facts;
use super::outline::Outline;
use super::revoked::Revoked;
use super::signatures::Signatures;
use super::verifier::{Anybody, Verifier};
use super::{System, files, own, self_signed};

/// Settings that several roles share.
#[derive(Debug)]
pub(super) struct Shared {
    /// The cryptographic algorithms.
    provider: CryptoProvider,
    versions: Vec<&'static SupportedProtocolVersion>,
    /// Whether this member's order of cipher suites wins over the client's.
    in_order: bool,
    system: Arc<System>,
    /// The hosts in a self-signed certificate.
    hosts: Vec<String>,
}

impl Shared {
    pub(super) fn new(suites: &Suites, system: &Arc<System>, hosts: Vec<String>) -> Arc<Self> {
        let mut provider = rustls::crypto::aws_lc_rs::default_provider();
        if !suites.is_empty() {
            let rank = |suite: &SupportedCipherSuite| suites.rank(u16::from(suite.suite()));
            provider.cipher_suites.retain(|suite| rank(suite).is_some());
            provider.cipher_suites.sort_by_key(rank);
        }
        let versions = [(Version::Tls13, &TLS13), (Version::Tls12, &TLS12)].into_iter();
        let versions =
            versions.filter_map(|(name, version)| suites.allows(name).then_some(version));
        Arc::new(Self {
            provider,
            versions: versions.collect(),
            in_order: !suites.is_empty(),
            system: Arc::clone(system),
            hosts,
        })
    }

    /// A copy of the algorithms, for one more configuration.
    pub(super) fn algorithms(&self) -> Arc<CryptoProvider> {
        Arc::new(self.provider.clone())
    }
}

/// The TLS configurations of one role.
#[derive(Debug)]
pub(super) struct Context {
    shared: Arc<Shared>,
    identity: Option<Arc<CertifiedKey>>,
    authorities: Source,
    revoked: Arc<Revoked>,
    /// Which servers are accepted.
    allowed: Allowed,
    verifies: bool,
    acceptor: Option<Arc<ServerConfig>>,
    dialler: OnceLock<Arc<ClientConfig>>,
}

/// Where the trusted authorities come from.
#[derive(Debug)]
enum Source {
    /// The system.
    System,
    /// A file that has been read.
    Read(Arc<Authorities>),
    /// A file that is read on first use.
    Unread(String),
}

impl Context {
    /// For connections to servers outside the cluster. Presents no certificate. Reads a file only
    /// when it is needed, which is only at a first start.
    pub(super) fn public(tls: &Tls, shared: &Arc<Shared>) -> Self {
        let authorities = match &tls.authorities {
            Some(file) => Source::Unread(file.clone()),
            None => Source::System,
        };
        Self {
            authorities,
            shared: Arc::clone(shared),
            identity: None,
            revoked: Arc::default(),
            allowed: Allowed::All,
            verifies: true,
            acceptor: None,
            dialler: OnceLock::new(),
        }
    }

    /// Reads the files of a role.
    pub(super) fn load(role: Role, tls: &Tls, shared: &Arc<Shared>) -> Result<Self, String> {
        let provider = &shared.provider;
        let mut context = Self::public(&Tls::default(), shared);
        context.identity = match &tls.own {
            Own::Nothing => None,
            Own::Files { certificate, key } => Some(files::identity(certificate, key, provider)?),
            Own::SelfSigned => Some(self_signed::identity(&shared.hosts, provider)?),
        };
        context.verifies = tls.own != Own::SelfSigned;
        // Members are both clients and servers of each other. The flags for clients do not apply to
        // the servers that this member connects to.
        if role == Role::Peer {
            context.allowed = tls.allowed.clone();
        }
        let mut verifier = None;
        if let Some(file) = &tls.authorities {
            let authorities = Arc::new(files::authorities(file)?);
            if let Some(file) = &tls.revoked {
                context.revoked = Arc::new(files::revoked(file, &authorities)?);
            }
            verifier = Some(context.verifier(Arc::clone(&authorities), tls.allowed.clone()));
            context.authorities = Source::Read(authorities);
        }
        if let (Own::Files { certificate, .. }, Some(identity)) = (&tls.own, &context.identity) {
            own::warn(certificate, role, &identity.cert, verifier.as_ref());
        }
        if let Some(identity) = &context.identity {
            let config = acceptor(Arc::clone(identity), verifier.filter(|_| tls.demand), shared);
            let mut config = config.map_err(|error| error.to_string())?;
            if role == Role::Client {
                // Clients of gRPC insist on a choice.
                config.alpn_protocols = [&b"h2"[..], b"http/1.1"].map(<[u8]>::to_vec).into();
            }
            context.acceptor = Some(Arc::new(config));
        }
        Ok(context)
    }

    /// The configuration for incoming connections, or `None` without a certificate.
    pub(super) fn acceptor(&self) -> Option<Arc<ServerConfig>> {
        self.acceptor.clone()
    }

    /// What this member's own certificate says, if it has one.
    pub(super) fn own_facts(&self) -> Option<Facts> {
        Facts::of(self.identity.as_ref()?.cert.first()?)
    }

    /// Whether one of these certificates was revoked.
    pub(super) fn has_revoked(&self, shown: &[CertificateDer<'_>]) -> bool {
        let outlines = shown.iter().filter_map(|one| Outline::of(one));
        outlines.into_iter().any(|one| self.revoked.holds(one.issuer, one.serial))
    }

    /// The configuration for outgoing connections.
    pub(super) fn dialler(&self) -> Result<Arc<ClientConfig>, String> {
        let built = match self.dialler.get() {
            Some(dialler) => return Ok(Arc::clone(dialler)),
            None => Arc::new(self.build_dialler()?),
        };
        Ok(Arc::clone(self.dialler.get_or_init(|| built)))
    }

    fn build_dialler(&self) -> Result<ClientConfig, String> {
        let builder = ClientConfig::builder_with_provider(self.shared.algorithms())
            .with_protocol_versions(&self.shared.versions)
            .map_err(|error| error.to_string())?
            .dangerous();
        let builder = if self.verifies {
            let authorities = match &self.authorities {
                Source::Read(authorities) => Arc::clone(authorities),
                Source::Unread(file) => Arc::new(files::authorities(file)?),
                Source::System => self.shared.system.authorities()?,
            };
            let verifier = self.verifier(authorities, self.allowed.clone());
            builder.with_custom_certificate_verifier(Arc::new(verifier))
        } else {
            let anybody = Anybody(Signatures::of(&self.shared.provider));
            builder.with_custom_certificate_verifier(Arc::new(anybody))
        };
        let mut config = match &self.identity {
            None => builder.with_no_client_auth(),
            Some(identity) => builder
                .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(Arc::clone(identity)))),
        };
        // A resumed session does not show the certificate again. It may have expired or been
        // revoked since.
        config.resumption = Resumption::disabled();
        Ok(config)
    }

    fn verifier(&self, authorities: Arc<Authorities>, allowed: Allowed) -> Verifier {
        let (revoked, signatures) =
            (Arc::clone(&self.revoked), Signatures::of(&self.shared.provider));
        Verifier { authorities, revoked, allowed, signatures }
    }
}

/// `demanded` verifies the client's certificate. Without it, clients need none.
fn acceptor(
    identity: Arc<CertifiedKey>,
    demanded: Option<Verifier>,
    shared: &Shared,
) -> Result<ServerConfig, Error> {
    let builder = ServerConfig::builder_with_provider(shared.algorithms())
        .with_protocol_versions(&shared.versions)?;
    let demands = demanded.is_some();
    let builder = match demanded {
        None => builder.with_no_client_auth(),
        Some(verifier) => builder.with_client_cert_verifier(Arc::new(verifier)),
    };
    let mut config = builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(identity)));
    config.ignore_client_order = shared.in_order;
    if demands {
        // A resumed session does not show the certificate again. It may have expired or been
        // revoked since.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
    }
    Ok(config)
}
