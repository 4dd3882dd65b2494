//! TLS for client, peer and outbound connections, with rustls.
//!
//! Flags set each role's certificate and trusted CAs. The files are read before the first port is
//! bound or the first connection is made, and again whenever they change. New connections use the
//! new files; existing connections are only checked for revoked certificates.

mod accept;
mod certificate;
mod context;
mod crl;
mod endpoint;
mod explain;
mod files;
mod key;
mod key_usage;
mod pem;
mod raw_certificate;
mod rejection;
mod reload;
mod revalidate;
mod self_check;
mod self_signed;
mod signatures;
mod stream;
#[cfg(test)]
mod tests;
mod trust_store;
mod verifier;

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use arc_swap::ArcSwapOption;
use quorate_core::Config;
use quorate_core::base::tls::{CipherSuites, HandshakeError, TlsRole};
use quorate_core::base::url::server_name;
use quorate_core::config::security::CertSource;
use quorate_core::config::{DiscoveryTls, Exposure, NetworkConfig, Security};
use quorate_core::interface::condition::CertificateSummary;
use rustls::pki_types::ServerName;
use tokio_rustls::TlsConnector;

pub(crate) use accept::{IncomingConnection, PortTls};
pub(crate) use context::default_provider;
pub(crate) use endpoint::EndpointTls;
pub(crate) use files::{read_private_key, read_public_key};
pub(crate) use stream::MaybeTlsStream;

use super::socket::Socket;
use context::{SharedTlsConfig, TlsContext};
use revalidate::RevocationCheck;
use self_signed::SelfSigned;
use trust_store::TrustStore;

/// The TLS state of one member, for all roles.
#[derive(Debug)]
pub(crate) struct TlsManager {
    security: Security,
    exposure: Exposure,
    network: NetworkConfig,
    self_signed: SelfSigned,
    shared: Arc<SharedTlsConfig>,
    loaded: ArcSwapOption<RoleContexts>,
    /// The number of times that the files have been loaded.
    generation: AtomicU64,
    /// Held while the files are read for the first time, so that this happens once.
    init_lock: Mutex<()>,
    public: TlsContext,
    /// With v3 discovery, these settings replace those of `public`.
    discovery: Option<DiscoveryTls>,
}

/// The contexts built from the most recently loaded files.
#[derive(Debug)]
struct RoleContexts {
    peer: TlsContext,
    client: TlsContext,
    has_shared_ca: bool,
}

/// The system's CAs, read on first use.
#[derive(Debug, Default)]
struct SystemRoots(OnceLock<Result<Arc<TrustStore>, String>>);

impl TlsManager {
    /// Creates the manager without reading any file.
    pub(crate) fn new(config: &Config) -> Self {
        let security = config.security.clone();
        let system = Arc::<SystemRoots>::default();
        let public = SharedTlsConfig::new(&CipherSuites::default(), &system);
        Self {
            shared: SharedTlsConfig::new(&security.suites, &system),
            network: config.network.clone(),
            self_signed: SelfSigned::new(config),
            public: TlsContext::public(&security.public, &public),
            security,
            exposure: config.exposure.clone(),
            loaded: ArcSwapOption::empty(),
            generation: AtomicU64::new(0),
            init_lock: Mutex::new(()),
            discovery: config.discovery_tls(),
        }
    }

    /// Loads the files on the first call, and starts a task that reloads them when they change.
    ///
    /// # Errors
    /// The first file that cannot be used, and why.
    pub(crate) fn ensure_loaded(self: &Arc<Self>) -> Result<(), String> {
        let _guard = self.init_lock.lock().unwrap_or_else(PoisonError::into_inner);
        if self.loaded.load().is_none() {
            let stamps = reload::FileStamps::of(self);
            self.load()?;
            self_check::warn_about_flags(&self.security);
            reload::spawn_watcher(self, stamps);
        }
        Ok(())
    }

    /// Reads all files. If one cannot be used, the previous contents stay in use.
    pub(super) fn load(&self) -> Result<(), String> {
        let context = |role| {
            let client_files = self.network.client_certificate(role);
            let tls = self.security.of(role);
            TlsContext::load(role, &tls, client_files, &self.self_signed, &self.shared)
        };
        let (peer, client) = (context(TlsRole::Peer)?, context(TlsRole::Client)?);
        let loaded = RoleContexts { has_shared_ca: peer.shares_ca_with(&client), peer, client };
        self.loaded.store(Some(Arc::new(loaded)));
        self.generation.fetch_add(1, Ordering::Release);
        Ok(())
    }

    /// Whether a certificate may pass at both ports, by the CA files that are loaded.
    pub(super) fn has_shared_ca(&self) -> bool {
        self.loaded.load().as_ref().is_some_and(|loaded| loaded.has_shared_ca)
    }

    /// Writes the self-signed certificates that were generated into the data directory.
    pub(super) fn save_self_signed(&self) {
        self.self_signed.save();
    }

    /// Summarizes the certificate chains that this member presents.
    pub(super) fn certificates(&self) -> Vec<CertificateSummary> {
        let flags = [(TlsRole::Client, "cert-file"), (TlsRole::Peer, "peer-cert-file")];
        let certificates = flags.into_iter().filter_map(|(role, flag)| {
            // Self-signed certificates are renewed at a start, so they are not reported.
            matches!(self.security.of(role).own, CertSource::Files { .. }).then_some(())?;
            self.with_context(role, |context| context.local_summary(flag))?
        });
        let flags =
            [(TlsRole::Client, "client-cert-file"), (TlsRole::Peer, "peer-client-cert-file")];
        let separate = flags.into_iter().filter_map(|(role, flag)| {
            self.with_context(role, |context| context.client_summary(flag))?
        });
        certificates.chain(separate).collect()
    }

    fn with_context<T>(&self, role: TlsRole, f: impl FnOnce(&TlsContext) -> T) -> Option<T> {
        let loaded = self.loaded.load();
        match (role, &*loaded) {
            (TlsRole::Public, _) => Some(f(&self.public)),
            (_, None) => None,
            (TlsRole::Peer, Some(loaded)) => Some(f(&loaded.peer)),
            (TlsRole::Client, Some(loaded)) => Some(f(&loaded.client)),
        }
    }

    /// Performs the client handshake on a connection to `host`, and offers `protocols` by ALPN.
    ///
    /// Loads the files if necessary: `join` and `backup` connect before any port is bound.
    pub(super) async fn connect(
        self: &Arc<Self>,
        role: TlsRole,
        host: &str,
        stream: Socket,
        protocols: &[&[u8]],
    ) -> io::Result<MaybeTlsStream> {
        let unusable = |cause: String| explain::certificate_error(io::ErrorKind::Other, &cause);
        if role != TlsRole::Public {
            self.ensure_loaded().map_err(unusable)?;
        }
        let revocation = RevocationCheck::new(self, role);
        let discovery = self.discovery.as_ref().filter(|_| role == TlsRole::Public);
        let host = discovery.and_then(|tls| tls.server_name.as_deref()).unwrap_or(host);
        let endpoint = EndpointTls::current().filter(|tls| tls.role == role);
        let host = endpoint.as_ref().and_then(|tls| tls.server_name.as_deref()).unwrap_or(host);
        let config = match (discovery, &endpoint) {
            (Some(tls), _) => Some(self.public.discovery_config(tls)),
            (None, Some(tls)) => self.with_context(role, |it| it.endpoint_config(&tls.files)),
            (None, None) => self.with_context(role, TlsContext::client_config),
        };
        let config = config.unwrap_or_else(|| Err("the TLS files were not read".to_owned()));
        let config = config.map_err(unusable)?;
        let name = server_name(host);
        let name = ServerName::try_from(name.to_owned())
            .map_err(|_| io::Error::other(format!("{name:?} is not a valid host name for TLS")))?;
        let protocols = protocols.iter().map(|protocol| protocol.to_vec()).collect();
        let connecting = TlsConnector::from(config).with_alpn(protocols).connect(name, stream);
        match rejection::with_reason(connecting).await {
            (Ok(stream), _) => Ok(MaybeTlsStream::tls(stream.into(), revocation)),
            (Err(error), Some(reason)) => {
                Err(explain::certificate_error(error.kind(), &HandshakeError::Theirs(reason)))
            }
            (Err(error), None) => Err(explain::describe(error)),
        }
    }
}

impl SystemRoots {
    fn roots(&self) -> Result<Arc<TrustStore>, String> {
        let read = || {
            let found = rustls_native_certs::load_native_certs();
            let mut roots = TrustStore::default();
            for certificate in found.certs {
                // Some systems have certificates that cannot be parsed. They are skipped.
                roots.add(certificate);
            }
            match (roots.is_empty(), found.errors.first()) {
                (false, _) => Ok(Arc::new(roots)),
                (true, Some(error)) => Err(format!("cannot read the system's CAs: {error}")),
                (true, None) => {
                    Err("the system has no CAs: set SSL_CERT_FILE to a file that has some".into())
                }
            }
        };
        self.0.get_or_init(read).clone()
    }
}
