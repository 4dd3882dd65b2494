//! The stream of simulated TCP, as the driver uses it.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};

use quorate_core::base::tls::HandshakeError;
use quorate_shell::ConnectInfo;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::super::World;
use super::{DialId, Socket};
use crate::environment::members::host_address;

/// A connection. Dropping it closes it.
pub(in super::super) struct SimStream {
    world: World,
    socket: Socket,
}

impl SimStream {
    pub(super) const fn new(world: World, socket: Socket) -> Self {
        Self { world, socket }
    }

    /// Waits for the result of an attempt to connect. Dropping the future cancels the attempt.
    pub(in super::super) async fn connect(world: World, id: DialId) -> io::Result<Self> {
        let guard = DialGuard { world, id };
        let world = &guard.world;
        let socket = std::future::poll_fn(|cx| world.lock().tcp.poll_dial(id, cx.waker())).await?;
        Ok(Self::new(world.clone(), socket))
    }

    /// Performs the TLS handshake for the accepting host. The other end checks its side separately.
    ///
    /// # Errors
    /// The failed check of either side.
    pub(super) fn handshake(&self, host: usize) -> Result<ConnectInfo, HandshakeError> {
        let mut state = self.world.lock();
        let gone = || HandshakeError::Other("the connection is gone".to_owned());
        let from = state.tcp.client_host(self.socket).ok_or_else(gone)?;
        let caller = state.certificates.accept(from, host);
        state.stats.handshakes_failed += u64::from(caller.is_err());
        let certificate = Some(caller?);
        Ok(ConnectInfo { address: Some(host_address(from)), secure: true, certificate })
    }
}

struct DialGuard {
    world: World,
    id: DialId,
}

impl Drop for DialGuard {
    fn drop(&mut self) {
        self.world.lock().with_tcp(|tcp, wire| tcp.cancel_dial(wire, self.id));
    }
}

impl AsyncRead for SimStream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let mut state = self.world.lock();
        state.with_tcp(|tcp, wire| tcp.poll_read(wire, self.socket, buffer, cx.waker()))
    }
}

impl AsyncWrite for SimStream {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut state = self.world.lock();
        state.with_tcp(|tcp, wire| tcp.poll_write(wire, self.socket, slices, cx.waker()))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.world.lock().with_tcp(|tcp, wire| tcp.shutdown(wire, self.socket));
        Poll::Ready(Ok(()))
    }
}

impl Drop for SimStream {
    fn drop(&mut self) {
        self.world.lock().with_tcp(|tcp, wire| tcp.close(wire, self.socket));
    }
}
