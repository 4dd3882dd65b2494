//! The error of an outgoing call that got no response.

use alloc::string::String;

use serde::{Deserialize, Serialize};

/// Why a call got no response. Decisions read the kind; the message is only printed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
#[non_exhaustive]
pub struct CallError {
    /// The cause.
    pub kind: CallErrorKind,
    /// The cause, for an operator.
    pub message: String,
}

/// The causes of a [`CallError`] that a decision distinguishes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum CallErrorKind {
    /// The server accepted the connection, but TLS failed because of a certificate: one side
    /// rejected or lacked one, or the caller cannot use its own TLS files.
    Certificate,
    /// Any other cause.
    Other,
    /// The host has refused the connection, so no process listens there.
    Refused,
    /// The server responds, but only one side uses TLS.
    WrongScheme,
    /// The connection or the response has taken too long. The server may only be slow.
    TimedOut,
    /// A server responds, but not with the client API.
    WrongPort,
    /// A member responds, but serves HTTP on another port.
    GrpcOnly,
}

impl CallError {
    /// Creates an error.
    pub fn new(kind: CallErrorKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into() }
    }
}

impl From<String> for CallError {
    fn from(message: String) -> Self {
        Self::new(CallErrorKind::Other, message)
    }
}

impl From<&str> for CallError {
    fn from(message: &str) -> Self {
        Self::new(CallErrorKind::Other, message)
    }
}
