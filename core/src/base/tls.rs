//! TLS as data: the role in which a connection is made, the certificate of the other end, and the
//! cause of a failed handshake.
//!
//! The shell makes the handshake itself, while it connects or accepts. The core decides what
//! follows from it. So a simulated network needs no cryptography.

mod allowed;
mod certificate;
mod cipher;
mod error;

pub use crate::compat::base::tls::*;
pub use allowed::AllowedCerts;
pub use certificate::Certificate;
pub use cipher::{CipherSuite, CipherSuites, SuiteSupport, TlsVersion};
pub use error::HandshakeError;

/// The role in which a connection is made or accepted. It decides which certificate is shown, and
/// which authorities are trusted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TlsRole {
    /// A member that talks to other members: the flags that begin with `-peer-`.
    Peer,
    /// A member that talks to clients: `-cert-file` and the flags beside it.
    Client,
    /// A client of an outside server, such as a discovery service. It shows no certificate, and
    /// trusts the authorities of `-discovery-ca-file` or of the system.
    Public,
}
