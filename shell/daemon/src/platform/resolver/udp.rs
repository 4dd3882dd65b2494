//! Connects the UDP sockets of DNS queries, as glibc and Go do.
//!
//! The kernel reports a closed port only to a connected socket. hickory connects none, so a stopped
//! name server would cost each query its whole timeout. So would a response that is truncated within a
//! record, because hickory ignores what it cannot decode. The socket reports both as errors.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use hickory_resolver::net::runtime::{
    DnsUdpSocket, RuntimeProvider, TokioHandle, TokioRuntimeProvider, TokioTime,
};
use tokio::net::UdpSocket;

/// The error for a truncated response, after which the query must be repeated over TCP.
pub(super) const TRUNCATED: io::ErrorKind = io::ErrorKind::InvalidData;

/// The flag TC in the third byte of the header (RFC 1035, section 4.1.1).
const TRUNCATION_FLAG: u8 = 0x02;

type IoFuture<'a, T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send + 'a>>;

/// hickory's runtime for tokio, with a [`ConnectedUdpSocket`] for each query.
#[derive(Clone)]
pub(super) struct ConnectedUdpRuntime(pub(super) TokioRuntimeProvider);

impl RuntimeProvider for ConnectedUdpRuntime {
    type Handle = TokioHandle;
    type Timer = TokioTime;
    type Udp = ConnectedUdpSocket;
    type Tcp = <TokioRuntimeProvider as RuntimeProvider>::Tcp;

    fn create_handle(&self) -> TokioHandle {
        self.0.create_handle()
    }

    fn connect_tcp(
        &self,
        server: SocketAddr,
        local: Option<SocketAddr>,
        timeout: Option<Duration>,
    ) -> IoFuture<'static, Self::Tcp> {
        self.0.connect_tcp(server, local, timeout)
    }

    fn bind_udp(&self, local: SocketAddr, server: SocketAddr) -> IoFuture<'static, Self::Udp> {
        Box::pin(async move {
            let socket = UdpSocket::bind(local).await?;
            socket.connect(server).await?;
            Ok(ConnectedUdpSocket(socket))
        })
    }
}

/// A socket that is connected to one name server.
pub(super) struct ConnectedUdpSocket(UdpSocket);

impl DnsUdpSocket for ConnectedUdpSocket {
    type Time = TokioTime;

    fn poll_recv_from(
        &self,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<(usize, SocketAddr)>> {
        DnsUdpSocket::poll_recv_from(&self.0, cx, buffer)
    }

    /// The default would poll, and an error of the socket wakes only tokio's `recv_from`.
    fn recv_from<'socket, 'buffer, 'call>(
        &'socket self,
        buffer: &'buffer mut [u8],
    ) -> IoFuture<'call, (usize, SocketAddr)>
    where
        'socket: 'call,
        'buffer: 'call,
        Self: 'call,
    {
        Box::pin(async move {
            let (len, sender) = self.0.recv_from(buffer).await?;
            match buffer[..len] {
                [_, _, flags, ..] if flags & TRUNCATION_FLAG != 0 => Err(TRUNCATED.into()),
                _ => Ok((len, sender)),
            }
        })
    }

    fn poll_send_to(
        &self,
        cx: &mut Context<'_>,
        buffer: &[u8],
        _: SocketAddr,
    ) -> Poll<io::Result<usize>> {
        self.0.poll_send(cx, buffer)
    }
}
