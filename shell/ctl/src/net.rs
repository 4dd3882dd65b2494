//! The client's HTTP layer: requests, and failover between members.

mod cluster;
pub(crate) mod discovery;
mod transport_error;

pub(crate) use cluster::{ClusterClient, ErrorBody, Member};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST, HeaderName, HeaderValue};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_core::base::http::prefer::PREFER_NO_WAIT;
use quorate_core::base::server_url::ServerUrl;
use quorate_core::base::tls::TlsRole;
use quorate_shell::Endpoint;
use serde::de::DeserializeOwned;

use crate::failure::RequestError;

/// An HTTP request that any member can serve.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Request {
    pub(crate) method: &'static str,
    /// The path, percent-encoded, with the query.
    pub(crate) path: String,
    pub(crate) content_type: Option<&'static str>,
    pub(crate) body: Bytes,
    /// Whether it may be retried at another member when its outcome is unknown.
    pub(crate) retryable: bool,
    /// Whether it is exempt from the timeouts, as a watch is.
    pub(crate) long_poll: bool,
    /// Whether a member without a leader refuses it unapplied. Only the v3 API offers that.
    pub(crate) needs_leader: bool,
    /// A v3 auth token, which replaces the user's credentials in the `Authorization` header.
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
            needs_leader: false,
            token: None,
        }
    }

    /// Creates a request with a JSON body.
    pub(crate) fn json(method: &'static str, path: impl Into<String>, body: String) -> Self {
        let content_type = Some("application/json");
        Self { method, content_type, body: body.into(), ..Self::get(path) }
    }

    /// Returns the server at `url`, and the message to send there.
    fn to_message(
        &self,
        url: &str,
        credentials: Option<&str>,
    ) -> Result<(Endpoint, hyper::Request<Bytes>), String> {
        let (server, base) = ServerUrl::parse(url)?;
        let path = format!("{}{}", base.trim_end_matches('/'), self.path);
        let mut message = hyper::Request::new(self.body.clone());
        *message.method_mut() = self.method.parse().map_err(|_| "unknown method")?;
        *message.uri_mut() = path.parse().map_err(|error| format!("{path}: {error}"))?;
        let credentials = self.token.as_deref().or(credentials).or(server.credentials.as_deref());
        for (name, value) in [
            (HOST, Some(server.host_header())),
            (CONTENT_TYPE, self.content_type),
            (AUTHORIZATION, credentials),
            (HeaderName::from_static(PREFER_NO_WAIT.0), Some(PREFER_NO_WAIT.1)),
            (
                HeaderName::from_static("grpc-metadata-hasleader"),
                self.needs_leader.then_some("true"),
            ),
        ] {
            let Some(value) = value.map(HeaderValue::try_from) else { continue };
            let value = value.map_err(|_| "a header cannot have line breaks")?;
            message.headers_mut().insert(name, value);
        }
        Ok((Server::from(server).endpoint, message))
    }
}

/// Where an endpoint's URL leads.
pub(crate) struct Server {
    pub(crate) endpoint: Endpoint,
    /// The value of an `Authorization` header, if the URL has a user.
    pub(crate) credentials: Option<String>,
}

impl Server {
    pub(crate) fn parse(url: &str) -> Result<Self, String> {
        Ok(ServerUrl::parse(url)?.0.into())
    }
}

impl From<ServerUrl> for Server {
    fn from(ServerUrl { scheme, host, port, credentials, .. }: ServerUrl) -> Self {
        Self { endpoint: Endpoint { role: TlsRole::Client, scheme, host, port }, credentials }
    }
}

/// Parses a JSON response body.
pub(crate) fn decode<T: DeserializeOwned>(body: &[u8]) -> Result<T, RequestError> {
    serde_json::from_slice(body).map_err(|error| {
        RequestError::new(format!("the endpoint is probably not a cluster member: {error}"))
    })
}

/// Percent-encodes a name for use as a path segment.
pub(crate) fn escape_segment(name: &str) -> String {
    utf8_percent_encode(name, NON_ALPHANUMERIC).to_string()
}

/// Returns the `Authorization` header value for HTTP basic authentication.
pub(crate) fn basic_auth(name: &str, password: &str) -> String {
    format!("Basic {}", STANDARD.encode(format!("{name}:{password}")))
}
