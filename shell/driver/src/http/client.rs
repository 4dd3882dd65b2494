//! An outgoing HTTP/1 connection, to a peer, a proxy or a discovery service.

use std::time::Duration;

use bytes::Bytes;
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper::header::{HOST, HeaderValue, PROXY_AUTHORIZATION};
use hyper::{Method, Request, Response};
use quorate_core::base::url::{is_socket_path, server_name};

use super::{ClientBody, Io};
use crate::platform::{Endpoint, Platform};
use crate::shutdown::TaskGroup;

/// A description of why a request got no response.
pub(crate) type HttpError = String;

/// A connection that sends one request at a time.
pub(crate) struct ClientConnection {
    sender: http1::SendRequest<ClientBody>,
}

impl ClientConnection {
    /// Connects within `timeout`. A background task drives the connection until it is dropped.
    pub(crate) async fn open<P: Platform>(
        platform: &P,
        tasks: &TaskGroup,
        to: &Endpoint,
        timeout: Duration,
    ) -> Result<Self, HttpError> {
        let stream = platform.connect(to, timeout).await.map_err(describe)?;
        Self::handshake(platform, tasks, stream).await
    }

    /// Starts HTTP on an existing connection.
    pub(crate) async fn handshake<P: Platform>(
        platform: &P,
        tasks: &TaskGroup,
        stream: P::Stream,
    ) -> Result<Self, HttpError> {
        let (sender, connection) = http1::handshake(Io::new(stream)).await.map_err(describe)?;
        tasks.spawn(platform, async move {
            // The request in flight reports any failure.
            let _ = connection.with_upgrades().await;
        });
        Ok(Self { sender })
    }

    /// Sends a request and waits for the response head.
    pub(crate) async fn send(
        &mut self,
        request: Request<ClientBody>,
    ) -> Result<Response<Incoming>, HttpError> {
        self.sender.ready().await.map_err(describe)?;
        self.sender.send_request(request).await.map_err(describe)
    }

    /// Asks the HTTP proxy at the other end for a tunnel to `target`, which is `HOST:PORT`
    /// (RFC 9110, 9.3.6).
    pub(crate) async fn tunnel<P: Platform>(
        mut self,
        target: &str,
        credentials: Option<&str>,
    ) -> Result<P::Stream, HttpError> {
        let mut request = Request::new(ClientBody::empty());
        *request.method_mut() = Method::CONNECT;
        *request.uri_mut() = target.parse().map_err(describe)?;
        let headers = request.headers_mut();
        headers.insert(HOST, HeaderValue::try_from(target).map_err(describe)?);
        if let Some(credentials) = credentials {
            headers
                .insert(PROXY_AUTHORIZATION, HeaderValue::try_from(credentials).map_err(describe)?);
        }
        let response = self.send(request).await?;
        if !response.status().is_success() {
            let status = response.status().as_u16();
            return Err(format!("it refused to connect to {target}: status {status}"));
        }
        let (stream, received) = self.upgrade::<P>(response).await?;
        if !received.is_empty() {
            return Err(format!("{target} sent data before the TLS handshake"));
        }
        Ok(stream)
    }

    /// Takes the connection back from HTTP after `response` has switched protocols. Also returns the
    /// bytes that followed the response.
    pub(crate) async fn upgrade<P: Platform>(
        self,
        response: Response<Incoming>,
    ) -> Result<(P::Stream, Bytes), HttpError> {
        let upgraded = hyper::upgrade::on(response).await.map_err(describe)?;
        let parts = upgraded.downcast::<Io<P::Stream>>();
        let parts = parts.map_err(|_| "the connection has another type".to_owned())?;
        Ok((parts.io.into_inner(), parts.read_buf))
    }

    pub(crate) fn is_open(&self) -> bool {
        !self.sender.is_closed()
    }
}

/// Formats `host:port` for the Host header. Omits the IPv6 zone, which is only meaningful locally.
/// A Unix socket is `localhost`, as in gRPC.
pub(crate) fn authority(host: &str, port: u16) -> String {
    if is_socket_path(host) {
        return "localhost".to_owned();
    }
    let host = server_name(host);
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

fn describe(error: impl std::error::Error) -> HttpError {
    // hyper puts the useful detail in the error's source.
    match error.source() {
        Some(source) => format!("{error}: {source}"),
        None => error.to_string(),
    }
}
