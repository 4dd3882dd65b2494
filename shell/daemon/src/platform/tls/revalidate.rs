//! Detects certificates that are revoked while a connection is open.
//!
//! Peer connections last for months. So after each reload, every connection is checked once before
//! its next use.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use quorate_core::base::tls::{HandshakeError, TlsRole};
use rustls::pki_types::CertificateDer;

use super::TlsManager;
use super::context::TlsContext;
use super::explain::certificate_error;

/// The role of a connection, and the generation of the files that it was last checked against.
#[derive(Debug)]
pub(super) struct RevocationCheck {
    tls: Arc<TlsManager>,
    role: TlsRole,
    generation: u64,
}

impl RevocationCheck {
    /// Must be called before the handshake, so that a reload during the handshake is not missed.
    pub(super) fn new(tls: &Arc<TlsManager>, role: TlsRole) -> Self {
        Self { tls: Arc::clone(tls), role, generation: tls.generation.load(Ordering::Acquire) }
    }

    /// Fails if a certificate that the remote end presented has been revoked.
    pub(super) fn check(&mut self, presented: &[CertificateDer<'_>]) -> io::Result<()> {
        let current = self.tls.generation.load(Ordering::Acquire);
        if current == self.generation {
            return Ok(());
        }
        let revoked = |context: &TlsContext| context.has_revoked(presented);
        if self.tls.with_context(self.role, revoked).unwrap_or_default() {
            let failure =
                HandshakeError::Theirs("it was revoked while the connection was open".to_owned());
            return Err(certificate_error(io::ErrorKind::PermissionDenied, &failure));
        }
        self.generation = current;
        Ok(())
    }
}
