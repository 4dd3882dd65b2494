//! TLS on the real machine, with rustls.
//!
//! The flags say which certificate each role presents and which authorities it trusts. The files
//! are read before the first port is bound or the first connection is made, and again whenever they
//! change. New connections use the new files; existing ones are only checked for revoked
//! certificates.

mod accept;
mod authorities;
mod certificate;
mod context;
mod explain;
mod files;
mod key;
mod outline;
mod own;
mod pem;
mod purpose;
mod reload;
mod revoked;
mod self_signed;
mod signatures;
mod standing;
mod stream;
#[cfg(test)]
mod tests;
mod verdict;
mod verifier;

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use arc_swap::ArcSwapOption;
use quorate_core::Config;
use quorate_core::base::tls::{Failure, Role, Suites};
use quorate_core::config::security::Own;
use quorate_core::config::{Exposure, Security};
use quorate_core::interface::condition::Certificate;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

pub(crate) use accept::Incoming;
pub(crate) use files::{private_key, public_key};
pub(crate) use stream::Stream;

use authorities::Authorities;
use certificate::Facts;
use context::{Context, Shared};
use standing::CheckedConnection;

/// TLS of one member in all roles.
#[derive(Debug)]
pub(crate) struct Tls {
    security: Security,
    exposure: Exposure,
    shared: Arc<Shared>,
    loaded: ArcSwapOption<Loaded>,
    /// How often the files were read.
    readings: AtomicU64,
    /// Held while the files are read for the first time, so that this happens once.
    preparing: Mutex<()>,
    public: Context,
}

/// What the files held when they were last read.
#[derive(Debug)]
struct Loaded {
    peer: Context,
    client: Context,
}

/// The authorities of the system, read on first use.
#[derive(Debug, Default)]
struct System(OnceLock<Result<Arc<Authorities>, String>>);

impl Tls {
    /// Takes the settings from the flags. Reads no file yet.
    pub(crate) fn new(config: &Config) -> Self {
        let security = config.security.clone();
        let system = Arc::<System>::default();
        let public = Shared::new(&Suites::default(), &system, Vec::new());
        Self {
            shared: Shared::new(&security.suites, &system, self_signed::hosts(config)),
            public: Context::public(&security.public, &public),
            security,
            exposure: config.exposure(),
            loaded: ArcSwapOption::empty(),
            readings: AtomicU64::new(0),
            preparing: Mutex::new(()),
        }
    }

    /// Reads the files on the first call, and from then on whenever they change.
    ///
    /// # Errors
    /// The first file that cannot be used, and why.
    pub(crate) fn prepare(self: &Arc<Self>) -> Result<(), String> {
        let _alone = self.preparing.lock().unwrap_or_else(PoisonError::into_inner);
        if self.loaded.load().is_none() {
            let stamps = reload::Stamps::of(&self.security);
            self.load()?;
            own::warn_of_flags(&self.security, &self.exposure);
            reload::keep_fresh(self, stamps);
        }
        Ok(())
    }

    /// Reads all files. If one cannot be used, the previous contents stay in use.
    fn load(&self) -> Result<(), String> {
        let context = |role| Context::load(role, &self.security.of(role), &self.shared);
        let loaded = Loaded { peer: context(Role::Peer)?, client: context(Role::Client)? };
        self.loaded.store(Some(Arc::new(loaded)));
        self.readings.fetch_add(1, Ordering::Release);
        Ok(())
    }

    /// The certificates that this member shows to others, without those of the authorities.
    pub(super) fn certificates(&self) -> Vec<Certificate> {
        let flags = [(Role::Client, "cert-file"), (Role::Peer, "peer-cert-file")];
        let certificates = flags.into_iter().filter_map(|(role, flag)| {
            // A member makes a new one at each start if none is in a file.
            matches!(self.security.of(role).own, Own::Files { .. }).then_some(())?;
            let facts: Facts = self.with(role, Context::own_facts)??;
            let ends = facts.ends();
            Some(Certificate { flag: flag.to_owned(), subject: facts.subject, ends })
        });
        certificates.collect()
    }

    fn with<T>(&self, role: Role, use_it: impl FnOnce(&Context) -> T) -> Option<T> {
        let loaded = self.loaded.load();
        match (role, &*loaded) {
            (Role::Public, _) => Some(use_it(&self.public)),
            (_, None) => None,
            (Role::Peer, Some(loaded)) => Some(use_it(&loaded.peer)),
            (Role::Client, Some(loaded)) => Some(use_it(&loaded.client)),
        }
    }

    /// Does the TLS handshake on a connection to `host`.
    ///
    /// A joining member and a backup connect before any port is bound. Then the files are read
    /// here.
    pub(super) async fn connect(
        self: &Arc<Self>,
        role: Role,
        host: &str,
        stream: TcpStream,
    ) -> io::Result<Stream> {
        if role != Role::Public {
            self.prepare().map_err(io::Error::other)?;
        }
        let standing = CheckedConnection::new(self, role);
        let config = self.with(role, Context::dialler);
        let config = config.unwrap_or_else(|| Err("the TLS files were not read".to_owned()));
        let config = config.map_err(io::Error::other)?;
        // The zone of an IPv6 address is part of the route, not of the server's name.
        let name = host.split_once('%').map_or(host, |(address, _)| address);
        let name = ServerName::try_from(name.to_owned())
            .map_err(|_| io::Error::other(format!("{host:?} is not a valid host name for TLS")))?;
        let connecting = TlsConnector::from(config).connect(name, stream);
        match verdict::with_reason(connecting).await {
            (Ok(stream), _) => Ok(Stream::tls(stream.into(), standing)),
            (Err(error), Some(refused)) => {
                Err(io::Error::new(error.kind(), Failure::Theirs(refused).to_string()))
            }
            (Err(error), None) => Err(explain::in_words(error)),
        }
    }
}

impl System {
    fn authorities(&self) -> Result<Arc<Authorities>, String> {
        let read = || {
            let found = rustls_native_certs::load_native_certs();
            let mut authorities = Authorities::default();
            for certificate in found.certs {
                // Some systems have certificates that cannot be parsed. They are skipped.
                authorities.add(certificate);
            }
            match (authorities.is_empty(), found.errors.first()) {
                (false, _) => Ok(Arc::new(authorities)),
                (true, Some(error)) => {
                    Err(format!("cannot read the system's certificate authorities: {error}"))
                }
                (true, None) => {
                    Err("the system has no certificate authorities: set SSL_CERT_FILE to a file \
                         that has some"
                        .into())
                }
            }
        };
        self.0.get_or_init(read).clone()
    }
}
