//! An outgoing HTTP/1 connection, to a peer, a proxy or a discovery service.

use std::time::Duration;
use std::{fmt, io};

use bytes::Bytes;
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper::header::{HOST, HeaderValue, PROXY_AUTHORIZATION};
use hyper::{Method, Request, Response};
use quorate_core::base::http::call_error::{CallError, CallErrorKind};
use quorate_core::base::url::{is_socket_path, server_name};
use tokio::sync::oneshot;

use super::{ClientBody, Io};
use crate::platform::{Endpoint, Platform};
use crate::shutdown::TaskGroup;

/// A description of why a request got no response.
pub(crate) type HttpError = String;

/// Why a request got no response.
#[derive(Debug)]
#[non_exhaustive]
pub enum HttpClientError {
    /// No connection was established, so the server has not seen the request.
    Connect(io::Error),
    /// The connection failed. The request may have reached the server.
    Http(hyper::Error),
}

impl fmt::Display for HttpClientError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&match self {
            Self::Connect(error) => describe(error),
            Self::Http(error) => describe(error),
        })
    }
}

impl std::error::Error for HttpClientError {}

impl From<HttpClientError> for HttpError {
    fn from(error: HttpClientError) -> Self {
        error.to_string()
    }
}

impl From<HttpClientError> for CallError {
    fn from(error: HttpClientError) -> Self {
        Self::new(client_error_kind(&error), error.to_string())
    }
}

/// The kind of failure of a request.
pub fn client_error_kind(error: &HttpClientError) -> CallErrorKind {
    match error {
        HttpClientError::Connect(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
            CallErrorKind::Refused
        }
        HttpClientError::Connect(error) if error.kind() == io::ErrorKind::TimedOut => {
            CallErrorKind::TimedOut
        }
        HttpClientError::Connect(error) => error_kind(error),
        HttpClientError::Http(error) => error_kind(error),
    }
}

/// The kind of the [`CallError`] that the platform has put among the causes of an error, if any.
pub(crate) fn error_kind(error: &(dyn std::error::Error + 'static)) -> CallErrorKind {
    if let Some(error) = error.downcast_ref::<CallError>() {
        return error.kind;
    }
    // The `source` of an I/O error skips the error that it wraps, so that one is asked for.
    let wrapped = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
    match (wrapped, error.source()) {
        (Some(wrapped), _) => error_kind(wrapped),
        (None, Some(source)) => error_kind(source),
        (None, None) => CallErrorKind::Other,
    }
}

/// A connection that sends one request at a time.
pub(crate) struct ClientConnection {
    sender: http1::SendRequest<ClientBody>,
    /// The error that has ended the connection while no request was in flight.
    failure: Option<oneshot::Receiver<hyper::Error>>,
}

impl ClientConnection {
    /// Connects within `timeout`. A background task drives the connection until it is dropped.
    pub(crate) async fn open<P: Platform>(
        platform: &P,
        tasks: &TaskGroup,
        to: &Endpoint,
        timeout: Duration,
    ) -> Result<Self, HttpClientError> {
        let stream = platform.connect(to, timeout).await.map_err(HttpClientError::Connect)?;
        Self::handshake(platform, tasks, stream).await
    }

    /// Starts HTTP on an existing connection.
    pub(crate) async fn handshake<P: Platform>(
        platform: &P,
        tasks: &TaskGroup,
        stream: P::Stream,
    ) -> Result<Self, HttpClientError> {
        let (sender, connection) =
            http1::handshake(Io::new(stream)).await.map_err(HttpClientError::Http)?;
        let (report, failure) = oneshot::channel();
        tasks.spawn(platform, async move {
            if let Err(error) = connection.with_upgrades().await {
                drop(report.send(error));
            }
        });
        Ok(Self { sender, failure: Some(failure) })
    }

    /// Replaces the error of a request that met a closed connection by the cause of that.
    ///
    /// With TLS 1.3, a server rejects the client's certificate only after the handshake. If that alert
    /// arrives before the request is queued, only the connection's task sees it.
    async fn explain(&mut self, error: hyper::Error) -> HttpClientError {
        if (error.is_canceled() || error.is_closed())
            && self.sender.is_closed()
            && let Some(failure) = self.failure.take()
            && let Ok(cause) = failure.await
        {
            return HttpClientError::Http(cause);
        }
        HttpClientError::Http(error)
    }

    /// Sends a request and waits for the response head.
    pub(crate) async fn send(
        &mut self,
        request: Request<ClientBody>,
    ) -> Result<Response<Incoming>, HttpClientError> {
        if let Err(error) = self.sender.ready().await {
            return Err(self.explain(error).await);
        }
        self.send_first(request).await
    }

    /// Like [`Self::send`] on a new connection, which need not be ready.
    pub(crate) async fn send_first(
        &mut self,
        request: Request<ClientBody>,
    ) -> Result<Response<Incoming>, HttpClientError> {
        match self.sender.send_request(request).await {
            Ok(response) => Ok(response),
            Err(error) => Err(self.explain(error).await),
        }
    }

    /// Like [`Self::send`], but returns `None` if the connection closed before the request was sent.
    pub(crate) async fn try_send(
        &mut self,
        request: Request<ClientBody>,
    ) -> Option<Result<Response<Incoming>, HttpClientError>> {
        self.sender.ready().await.ok()?;
        match self.sender.try_send_request(request).await {
            Err(error) if error.message().is_some() => None,
            result => Some(result.map_err(|error| HttpClientError::Http(error.into_error()))),
        }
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
    // hyper puts the useful detail in the error's sources. A canceled request has several.
    let sources = std::iter::successors(error.source(), |source| source.source());
    sources.fold(error.to_string(), |text, source| format!("{text}: {source}"))
}

#[cfg(test)]
mod tests {
    use std::pin::Pin;
    use std::task::{Context, Poll};

    use tokio::io::{AsyncRead, ReadBuf};

    use super::*;

    fn rejection() -> io::Error {
        io::Error::other(CallError::new(CallErrorKind::Certificate, "rejected"))
    }

    /// With TLS 1.3, a client learns only when it reads that its certificate was rejected.
    struct RejectingReader;

    impl AsyncRead for RejectingReader {
        fn poll_read(
            self: Pin<&mut Self>,
            _: &mut Context<'_>,
            _: &mut ReadBuf<'_>,
        ) -> Poll<io::Result<()>> {
            Poll::Ready(Err(rejection()))
        }
    }

    #[test]
    fn connect_error_keeps_the_kind_that_the_platform_gave() {
        let convert = |error| CallError::from(HttpClientError::Connect(error));
        assert_eq!(convert(rejection()), CallError::new(CallErrorKind::Certificate, "rejected"));
        assert_eq!(convert(io::Error::other("certificate.example")).kind, CallErrorKind::Other);
    }

    #[tokio::test]
    async fn rejection_after_the_handshake_keeps_its_kind() {
        let stream = tokio::io::join(RejectingReader, tokio::io::sink());
        let (mut sender, connection) = http1::handshake(Io::new(stream)).await.unwrap();
        let response = sender.send_request(Request::new(ClientBody::empty()));
        let (response, _) = tokio::join!(response, connection);
        let error = CallError::from(HttpClientError::Http(response.unwrap_err()));
        assert_eq!(error.kind, CallErrorKind::Certificate, "{error}");
    }
}
