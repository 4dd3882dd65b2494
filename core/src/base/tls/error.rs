//! Why a TLS handshake failed.
//!
//! "Bad certificate" helps nobody. So both ends say which check failed, and what to change.

use alloc::string::String;

use thiserror::Error;

/// Why a handshake failed, as this end knows it.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum HandshakeError {
    /// A plain HTTP request came to a port with TLS.
    #[error("it sent a plain HTTP request to a port with TLS: it must use an https:// URL")]
    PlainRequest,
    /// A TLS handshake came to a port without TLS.
    #[error(
        "it began a TLS handshake on a port without TLS: it must use an http:// URL, or this \
         member must listen on an https:// URL"
    )]
    TlsHello,
    /// The server does not speak TLS.
    #[error("it does not speak TLS: use an http:// URL, or make it listen on an https:// URL")]
    NotTls,
    /// The other end showed no certificate, but this end demands one.
    #[error("it sent no certificate, but -client-cert-auth or -peer-client-cert-auth requires one")]
    NoCertificate,
    /// This end refused the certificate of the other end.
    #[error("its certificate was refused here: {0}")]
    Theirs(String),
    /// The other end refused the handshake, with this alert, in words.
    #[error("it refused the handshake: {0}")]
    Alert(String),
    /// Any other cause, in words.
    #[error("{0}")]
    Other(String),
}
