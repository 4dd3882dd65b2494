//! Accepts incoming connections: detects TLS and performs the server handshake.

use std::sync::Arc;
use std::time::Duration;

use quorate_core::base::tls::{HandshakeError, TlsRole};
use quorate_shell::{ConnectInfo, PendingConnection};
use rustls::ServerConfig;
use rustls::server::Acceptor;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;
use tokio_rustls::LazyConfigAcceptor;

use super::super::socket::Socket;
use super::context::TlsContext;
use super::revalidate::RevocationCheck;
use super::{MaybeTlsStream, TlsManager, certificate, explain, rejection};

/// The first byte of a TLS connection: a handshake record (RFC 8446, 5.1). No HTTP method begins
/// with it.
const HANDSHAKE_RECORD: u8 = 22;
/// How long a rejected client may take to read the reason.
const LINGER_TIMEOUT: Duration = Duration::from_secs(1);
/// How many bytes are still drained from a rejected client. With unread bytes, the kernel would
/// reset the connection before the response has arrived.
const LINGER_BYTES: u64 = 64 << 10;

/// An accepted connection before its handshake.
#[derive(Debug)]
pub(crate) struct IncomingConnection {
    pub(crate) stream: Socket,
    /// The remote address.
    pub(crate) origin: String,
    /// Set if the port uses TLS.
    pub(crate) tls: Option<PortTls>,
}

/// The TLS settings of a listener.
#[derive(Clone, Debug)]
pub(crate) struct PortTls {
    pub(crate) manager: Arc<TlsManager>,
    pub(crate) role: TlsRole,
    /// Whether clients may also connect without TLS.
    pub(crate) allows_plaintext: bool,
}

impl PendingConnection for IncomingConnection {
    type Stream = MaybeTlsStream;

    fn origin(&self) -> &str {
        &self.origin
    }

    async fn begins(&self) {
        // A TLS client begins at once. A silent one has shown no certificate, and must not keep its place.
        if self.tls.is_none() {
            // `establish` will hit the same error and report it.
            let _ = self.stream.peek().await;
        }
    }

    fn into_plain(self) -> Result<MaybeTlsStream, Self> {
        if self.tls.is_none() { Ok(MaybeTlsStream::plain(self.stream)) } else { Err(self) }
    }

    async fn establish(self) -> Result<(MaybeTlsStream, ConnectInfo), HandshakeError> {
        let Self { stream, tls, .. } = self;
        let first =
            stream.peek().await.map_err(|error| HandshakeError::Closed(error.to_string()))?;
        let address = stream.peer_ip();
        let plain = ConnectInfo { address, ..ConnectInfo::default() };
        let Some(first) = first else {
            // The client closed the connection without sending anything, as health probes do. This
            // is not worth a log line.
            return Ok((MaybeTlsStream::plain(stream), plain));
        };
        match tls.filter(|tls| !tls.allows_plaintext || first == HANDSHAKE_RECORD) {
            None if first == HANDSHAKE_RECORD => {
                Err(reject(stream, HandshakeError::TlsHello).await)
            }
            None => Ok((MaybeTlsStream::plain(stream), plain)),
            Some(_) if first != HANDSHAKE_RECORD => {
                Err(reject(stream, HandshakeError::PlainRequest).await)
            }
            Some(PortTls { manager: tls, role, .. }) => {
                let revocation = RevocationCheck::new(&tls, role);
                let Some(config) = tls.with_context(role, TlsContext::server_config).flatten()
                else {
                    let cause = "this port no longer has a certificate";
                    return Err(HandshakeError::Other(cause.to_owned()));
                };
                let has_name =
                    |name: &str| tls.with_context(role, |it| it.has_name(name)) == Some(true);
                let (stream, mut connect_info) =
                    handshake(stream, config, revocation, has_name).await?;
                if role == TlsRole::Client && !tls.exposure.certificates_name_users() {
                    connect_info.certificate = None;
                }
                Ok((stream, ConnectInfo { address, ..connect_info }))
            }
        }
    }
}

/// `has_name` says whether this member's certificate is valid for a host.
async fn handshake(
    stream: Socket,
    config: Arc<ServerConfig>,
    revocation: RevocationCheck,
    has_name: impl Fn(&str) -> bool,
) -> Result<(MaybeTlsStream, ConnectInfo), HandshakeError> {
    let local_ip = stream.local_ip();
    let mut acceptor = LazyConfigAcceptor::new(Acceptor::default(), stream);
    let started = match (&mut acceptor).await {
        Ok(started) => started,
        Err(error) => {
            if let Some(stream) = acceptor.take_io() {
                linger(stream).await;
            }
            return Err(explain::handshake(&error));
        }
    };
    // A client sends no name if it has dialled an address.
    let requested = started.client_hello().server_name().map(str::to_owned);
    let accepting = started.into_stream(config).into_fallible();
    let (accepted, reason) = rejection::with_reason(accepting).await;
    match accepted {
        Ok(stream) => {
            let (_, session) = stream.get_ref();
            let presented = session.peer_certificates().and_then(<[_]>::first);
            let certificate = presented.map(certificate::names_in);
            let connect_info = ConnectInfo { secure: true, certificate, ..ConnectInfo::default() };
            Ok((MaybeTlsStream::tls(stream.into(), revocation), connect_info))
        }
        Err((error, stream)) => {
            // The alert tells the client what is wrong, so it must arrive.
            linger(stream).await;
            let host = requested.or_else(|| Some(local_ip?.to_string()));
            let rejection =
                host.and_then(|host| explain::rejection(&error, &host, has_name(&host)));
            Err(reason
                .map(HandshakeError::Theirs)
                .or(rejection)
                .unwrap_or_else(|| explain::handshake(&error)))
        }
    }
}

/// Rejects a client that mixed up HTTP and HTTPS. The reason is sent in plain HTTP, which both
/// kinds of client display.
async fn reject(mut stream: Socket, failure: HandshakeError) -> HandshakeError {
    let body = match failure {
        // Go's message, which users search for.
        HandshakeError::PlainRequest => "Client sent an HTTP request to an HTTPS server.\n",
        _ => "Client sent a TLS handshake to an HTTP server.\n",
    };
    let response = format!(
        "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: \
         {}\r\nConnection: close\r\n\r\n{body}",
        body.len()
    );
    // The client may be gone already.
    if stream.write_all(response.as_bytes()).await.is_ok() {
        linger(stream).await;
    }
    failure
}

/// Closes a connection so that the bytes already written arrive.
async fn linger(mut stream: Socket) {
    let drained = async {
        stream.shutdown().await?;
        tokio::io::copy(&mut stream.take(LINGER_BYTES), &mut tokio::io::sink()).await
    };
    // The connection is closed in any case.
    let _ = timeout(LINGER_TIMEOUT, drained).await;
}
