//! Describes a failed request with the messages of Go's HTTP client.

use std::error::Error as _;
use std::io::ErrorKind;

use quorate_core::base::http::call_error::CallErrorKind;
use quorate_core::base::url::is_socket_path;
use quorate_shell::http::HttpClientError;
use quorate_shell::{Endpoint, client_error_kind};

/// Why a request got no response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct TransportError {
    pub(super) kind: CallErrorKind,
    pub(super) cause: String,
    /// Whether the request is known not to have reached the server.
    pub(super) unsent: bool,
    /// Whether the server cannot be reached, or the connection broke.
    pub(super) unreachable: bool,
}

impl TransportError {
    pub(super) fn new(server: &Endpoint, error: HttpClientError) -> Self {
        let Endpoint { host, port, .. } = server;
        let kind = client_error_kind(&error);
        match error {
            HttpClientError::Connect(error) => {
                let at = if host.contains(':') { format!("[{host}]") } else { host.clone() };
                let cause = match error.kind() {
                    _ if is_socket_path(host) => format!("dial unix {host}: {error}"),
                    ErrorKind::ConnectionRefused => {
                        format!("dial tcp {at}:{port}: connect: connection refused")
                    }
                    ErrorKind::TimedOut => format!("dial tcp {at}:{port}: i/o timeout"),
                    _ => format!("{at}:{port}: {error}"),
                };
                Self { kind, cause, unsent: true, unreachable: true }
            }
            HttpClientError::Http(error) if error.source().is_none() => {
                let is_closed = error.is_incomplete_message();
                let cause = if is_closed { "EOF".to_owned() } else { error.to_string() };
                Self { kind, cause, unsent: false, unreachable: false }
            }
            error => Self { kind, ..Self::broken(error.to_string()) },
        }
    }

    /// The connection broke after the request was sent.
    pub(super) const fn broken(cause: String) -> Self {
        Self { kind: CallErrorKind::Other, cause, unsent: false, unreachable: true }
    }
}
