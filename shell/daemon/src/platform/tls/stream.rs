//! The stream type of the platform: a socket, with or without TLS.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::TlsStream;

use super::super::socket::Socket;
use super::certificate::CertInfo;
use super::explain;
use super::revalidate::RevocationCheck;

/// An established connection.
#[derive(Debug)]
pub(crate) struct MaybeTlsStream(StreamKind);

#[derive(Debug)]
enum StreamKind {
    Plain(Socket),
    Tls(Box<TlsConnection>),
}

#[derive(Debug)]
struct TlsConnection {
    stream: TlsStream<Socket>,
    revocation: RevocationCheck,
}

impl MaybeTlsStream {
    pub(crate) const fn plain(stream: Socket) -> Self {
        Self(StreamKind::Plain(stream))
    }

    pub(super) fn tls(stream: TlsStream<Socket>, revocation: RevocationCheck) -> Self {
        Self(StreamKind::Tls(Box::new(TlsConnection { stream, revocation })))
    }

    /// Returns the socket, to start TLS on it.
    ///
    /// # Errors
    /// The connection uses TLS already.
    pub(crate) fn into_plain(self) -> io::Result<Socket> {
        match self.0 {
            StreamKind::Plain(stream) => Ok(stream),
            StreamKind::Tls(_) => Err(io::Error::other("TLS inside TLS is not supported")),
        }
    }

    /// Describes the remote end's certificate.
    pub(crate) fn certificate(&self) -> Option<String> {
        let StreamKind::Tls(tls) = &self.0 else { return None };
        let (_, session) = tls.stream.get_ref();
        session.peer_certificates()?.first().and_then(CertInfo::parse).map(|info| info.summary())
    }
}

impl TlsConnection {
    /// Returns the stream, unless the remote end's certificate was revoked.
    fn checked_stream(&mut self) -> io::Result<Pin<&mut TlsStream<Socket>>> {
        let (_, session) = self.stream.get_ref();
        self.revocation.check(session.peer_certificates().unwrap_or_default())?;
        Ok(Pin::new(&mut self.stream))
    }
}

/// With TLS 1.3, a client learns only when it reads whether its certificate was accepted. So errors
/// of reading and writing need the same explanations as those of the handshake.
fn describe_error<T>(result: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
    result.map_err(explain::describe)
}

impl AsyncRead for MaybeTlsStream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match &mut self.get_mut().0 {
            StreamKind::Plain(stream) => Pin::new(stream).poll_read(cx, buffer),
            StreamKind::Tls(tls) => describe_error(tls.checked_stream()?.poll_read(cx, buffer)),
        }
    }
}

impl AsyncWrite for MaybeTlsStream {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match &mut self.get_mut().0 {
            StreamKind::Plain(stream) => Pin::new(stream).poll_write(cx, bytes),
            StreamKind::Tls(tls) => describe_error(tls.checked_stream()?.poll_write(cx, bytes)),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match &mut self.get_mut().0 {
            StreamKind::Plain(stream) => Pin::new(stream).poll_write_vectored(cx, slices),
            StreamKind::Tls(tls) => {
                describe_error(tls.checked_stream()?.poll_write_vectored(cx, slices))
            }
        }
    }

    fn is_write_vectored(&self) -> bool {
        match &self.0 {
            StreamKind::Plain(stream) => stream.is_write_vectored(),
            StreamKind::Tls(tls) => tls.stream.is_write_vectored(),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.get_mut().0 {
            StreamKind::Plain(stream) => Pin::new(stream).poll_flush(cx),
            StreamKind::Tls(tls) => describe_error(Pin::new(&mut tls.stream).poll_flush(cx)),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.get_mut().0 {
            StreamKind::Plain(stream) => Pin::new(stream).poll_shutdown(cx),
            StreamKind::Tls(tls) => describe_error(Pin::new(&mut tls.stream).poll_shutdown(cx)),
        }
    }
}
