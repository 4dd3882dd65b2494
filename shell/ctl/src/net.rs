//! Requests to the members of a cluster, over any platform.

mod cluster;
mod connection;
mod discovery;

pub(crate) use cluster::ClusterClient;
pub(crate) use connection::PendingResponse;

use bytes::Bytes;

/// A request, whichever member gets it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Request {
    pub(crate) method: &'static str,
    /// The path, percent-encoded, with the query.
    pub(crate) path: String,
    /// The type of the body.
    pub(crate) content_type: Option<&'static str>,
    pub(crate) body: Bytes,
    /// Whether it may be sent to another member if nobody knows whether it had an effect.
    pub(crate) retryable: bool,
    /// Whether the answer takes as long as it takes.
    pub(crate) long_poll: bool,
    /// The value of the header `Authorization`, unless it is that of the user.
    pub(crate) token: Option<String>,
}

impl Request {
    pub(crate) fn get(path: impl Into<String>) -> Self {
        Self {
            method: "GET",
            path: path.into(),
            content_type: None,
            body: Bytes::new(),
            retryable: true,
            long_poll: false,
            token: None,
        }
    }

    /// A request with a body in JSON.
    pub(crate) fn json(method: &'static str, path: impl Into<String>, body: String) -> Self {
        let content_type = Some("application/json");
        Self { method, content_type, body: body.into(), ..Self::get(path) }
    }
}
