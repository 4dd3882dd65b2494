//! TLS policy as data: connection roles, peer certificates, cipher suites and handshake errors.
//!
//! The shell performs the handshake, and the core only decides what follows from it. So the
//! simulated network needs no cryptography.

mod allowed;
mod certificate;
mod cipher;

use alloc::string::String;

pub use allowed::AllowedCerts;
pub use certificate::Certificate;
pub use cipher::{CipherSuite, CipherSuites, SuiteSupport, TlsVersion};

/// The role of a connection, which selects the certificate to present and the CAs to trust.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TlsRole {
    /// Between members, configured by the `-peer-*` flags.
    Peer,
    /// Between a member and its clients, configured by `-cert-file` and the related flags.
    Client,
    /// To an external server, such as a discovery service. The CAs of `-discovery-ca-file` or of
    /// the system are trusted. Only v3 discovery has further flags, and may present a certificate.
    Public,
}

/// Why a TLS handshake failed. Each message says which check failed and what to change, because
/// "bad certificate" does not help an operator.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HandshakeError {
    /// A TLS port received a plain HTTP request.
    #[error("the client sent a plain HTTP request to a port with TLS: it must use an https:// URL")]
    PlainRequest,
    /// A plain port received a TLS handshake.
    #[error(
        "the client began a TLS handshake on a port without TLS: it must use an http:// URL, or \
         this member must listen on an https:// URL"
    )]
    TlsHello,
    /// The server does not speak TLS.
    #[error(
        "the server does not speak TLS: use an http:// URL, or make it listen on an https:// URL"
    )]
    NotTls,
    /// The remote side presented no certificate, but one is required.
    #[error(
        "the client sent no certificate, but -client-cert-auth or -peer-client-cert-auth requires \
         one"
    )]
    NoCertificate,
    /// The local side rejected the remote certificate.
    #[error("its certificate was refused here: {0}")]
    Theirs(String),
    /// The remote side aborted the handshake with this alert.
    #[error("it refused the handshake: {0}")]
    Alert(String),
    /// The connection has ended. A client also does that to a spare one, so nobody has refused anything.
    #[error("{0}")]
    Closed(String),
    /// Any other error, with its message.
    #[error("{0}")]
    Other(String),
}
