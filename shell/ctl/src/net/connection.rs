//! A pool of HTTP/1 connections, which sends one request to one server.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST, HeaderValue};
use quorate_core::base::http::CallResponse;
use quorate_core::base::server_url::ServerUrl;
use quorate_core::base::tls::TlsRole;
use quorate_core::base::url::{Scheme, is_socket_path};
use quorate_shell::http::Io;
use quorate_shell::{Endpoint, Platform};
use tokio::time::timeout;

use super::Request;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);

/// Why a request got no response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct TransportError {
    pub(super) cause: String,
    /// Whether the request is known not to have reached the server.
    pub(super) unsent: bool,
    /// Whether the server cannot be reached, or the connection broke.
    pub(super) unreachable: bool,
}

type Connection = SendRequest<Full<Bytes>>;

/// A response whose headers have arrived, and whose body is still to be read.
pub(crate) struct PendingResponse {
    head: CallResponse,
    body: hyper::body::Incoming,
    connection: Connection,
    url: String,
    idle: IdlePool,
}

/// Idle connections, by URL.
#[derive(Clone, Default)]
struct IdlePool(Arc<Mutex<BTreeMap<String, Vec<Connection>>>>);

impl IdlePool {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Vec<Connection>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Opens connections and reuses them for later requests.
pub(super) struct ConnectionPool<P> {
    platform: P,
    /// The name to verify in certificates, if it differs from the host.
    server_name: Option<String>,
    idle: IdlePool,
}

impl<P: Platform> ConnectionPool<P> {
    pub(super) fn new(platform: P, server_name: Option<String>) -> Self {
        Self { platform, server_name, idle: IdlePool::default() }
    }

    pub(super) const fn platform(&self) -> &P {
        &self.platform
    }

    /// Sends a request, and waits for the response headers.
    pub(super) async fn send(
        &self,
        url: &str,
        request: &Request,
        credentials: Option<&str>,
    ) -> Result<PendingResponse, TransportError> {
        let invalid = |cause: String| TransportError { cause, unsent: true, unreachable: false };
        let (address, base) = ServerUrl::parse(url).map_err(invalid)?;
        let path = format!("{}{}", base.trim_end_matches('/'), request.path);
        let message = build_request(&address, &path, request, credentials).map_err(invalid)?;
        let idle = self.idle.lock().get_mut(url).and_then(Vec::pop);
        if let Some(mut idle) = idle
            && idle.ready().await.is_ok()
        {
            let sent = idle.try_send_request(message.clone()).await;
            match sent {
                Ok(response) => return Ok(self.pending_response(url, idle, response)),
                // The server closed the idle connection before the request was sent.
                Err(error) if error.message().is_some() => {}
                Err(error) => return Err(transport_error(&error.into_error())),
            }
        }
        let mut connection = self.connect(&address).await?;
        let response =
            connection.send_request(message).await.map_err(|error| transport_error(&error))?;
        Ok(self.pending_response(url, connection, response))
    }

    fn pending_response(
        &self,
        url: &str,
        connection: Connection,
        response: hyper::Response<hyper::body::Incoming>,
    ) -> PendingResponse {
        let (parts, body) = response.into_parts();
        let headers = parts.headers.iter().map(|(name, value)| {
            (name.as_str().to_owned(), String::from_utf8_lossy(value.as_bytes()).into_owned())
        });
        let status = parts.status.as_u16();
        let head = CallResponse { status, headers: headers.collect(), body: Bytes::new() };
        PendingResponse { head, body, connection, url: url.to_owned(), idle: self.idle.clone() }
    }

    async fn connect(&self, address: &ServerUrl) -> Result<Connection, TransportError> {
        let ServerUrl { scheme, host, port, .. } = address;
        let endpoint = |scheme, host: &String| Endpoint {
            role: TlsRole::Client,
            scheme,
            host: host.clone(),
            port: *port,
        };
        let failed = |error: std::io::Error| {
            let at = if host.contains(':') {
                format!("[{host}]:{port}")
            } else {
                format!("{host}:{port}")
            };
            let cause = match error.kind() {
                _ if is_socket_path(host) => format!("dial unix {host}: {error}"),
                ErrorKind::ConnectionRefused => {
                    format!("dial tcp {at}: connect: connection refused")
                }
                ErrorKind::TimedOut => format!("dial tcp {at}: i/o timeout"),
                _ => format!("{at}: {error}"),
            };
            TransportError { cause, unsent: true, unreachable: true }
        };
        let server_name = self.server_name.as_ref().filter(|_| *scheme == Scheme::Https);
        let stream = match server_name {
            None => self.platform.connect(&endpoint(*scheme, host), CONNECT_TIMEOUT).await,
            Some(name) => {
                let plain =
                    self.platform.connect(&endpoint(Scheme::Http, host), CONNECT_TIMEOUT).await;
                let plain = plain.map_err(failed)?;
                self.platform.secure(plain, &endpoint(Scheme::Https, name), CONNECT_TIMEOUT).await
            }
        };
        let stream = stream.map_err(failed)?;
        let (sender, connection) =
            handshake(Io::new(stream)).await.map_err(|error| transport_error(&error))?;
        self.platform.spawn(async move {
            // The request in flight reports any error.
            let _ = connection.await;
        });
        Ok(sender)
    }
}

fn build_request(
    address: &ServerUrl,
    path: &str,
    request: &Request,
    credentials: Option<&str>,
) -> Result<hyper::Request<Full<Bytes>>, String> {
    let value = |text: &str| {
        HeaderValue::try_from(text).map_err(|_| "a header cannot have line breaks".to_owned())
    };
    let mut message = hyper::Request::new(Full::new(request.body.clone()));
    *message.method_mut() = request.method.parse().map_err(|_| "unknown method".to_owned())?;
    *message.uri_mut() = path.parse().map_err(|error| format!("{path}: {error}"))?;
    let headers = message.headers_mut();
    headers.insert(HOST, value(address.host_header())?);
    if let Some(content_type) = request.content_type {
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    }
    let credentials = request.token.as_deref().or(credentials).or(address.credentials.as_deref());
    if let Some(credentials) = credentials {
        headers.insert(AUTHORIZATION, value(credentials)?);
    }
    Ok(message)
}

fn transport_error(error: &hyper::Error) -> TransportError {
    let source = std::error::Error::source(error);
    let cause = match source {
        Some(source) => format!("{error}: {source}"),
        // Go's message when the server closes the connection.
        None if error.is_incomplete_message() => "EOF".to_owned(),
        None => error.to_string(),
    };
    TransportError { cause, unsent: false, unreachable: source.is_some() }
}

impl PendingResponse {
    /// Returns the status and the headers.
    pub(crate) const fn head(&self) -> &CallResponse {
        &self.head
    }

    /// Returns the next chunk of the body, or `None` at its end.
    pub(crate) async fn next_chunk(&mut self) -> Option<Result<Bytes, String>> {
        loop {
            match self.body.frame().await?.map(hyper::body::Frame::into_data) {
                Ok(Ok(data)) => return Some(Ok(data)),
                // Trailers are ignored.
                Ok(Err(_)) => {}
                Err(error) => return Some(Err(error.to_string())),
            }
        }
    }

    /// Reads the whole body, calling `on_chunk` with each chunk's length, and pools the connection.
    pub(super) async fn collect(
        mut self,
        mut on_chunk: impl FnMut(usize),
    ) -> Result<CallResponse, TransportError> {
        let mut body = Vec::new();
        while let Some(chunk) = self.next_chunk().await {
            let chunk = chunk.map_err(|cause| TransportError {
                cause,
                unsent: false,
                unreachable: true,
            })?;
            on_chunk(chunk.len());
            body.extend_from_slice(&chunk);
        }
        self.idle.lock().entry(self.url).or_default().push(self.connection);
        Ok(CallResponse { body: body.into(), ..self.head })
    }
}

/// Awaits `future`. Returns `None` if `limit` is set and expires first.
pub(crate) async fn with_timeout<T>(
    limit: Option<Duration>,
    future: impl Future<Output = T>,
) -> Option<T> {
    match limit {
        Some(limit) => timeout(limit, future).await.ok(),
        None => Some(future.await),
    }
}
