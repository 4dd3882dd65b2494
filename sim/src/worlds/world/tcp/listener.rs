//! The listener of simulated TCP, as the driver uses it.

use std::io;

use quorate_core::base::tls::HandshakeError;
use quorate_shell::ConnectInfo;

use super::super::{Process, World};
use super::SimStream;

/// A port on which a process listens, until this value is dropped.
pub(in super::super) struct SimListener {
    world: World,
    owner: Process,
    port: u16,
    tls: bool,
}

impl SimListener {
    /// Listens on a port; `None` if the port is in use.
    pub(in super::super) fn new(
        world: &World,
        owner: Process,
        port: u16,
        tls: bool,
    ) -> Option<Self> {
        let free = world.lock().tcp.listen(owner, port, tls);
        free.then(|| Self { world: world.clone(), owner, port, tls })
    }
}

impl quorate_shell::Listener for SimListener {
    type Pending = SimIncoming;

    async fn accept(&mut self) -> io::Result<SimIncoming> {
        let Self { world, owner, port, tls } = self;
        if world.lock().hosts[owner.host].files.is_out_of_fds() {
            return Err(io::Error::other("too many open files"));
        }
        let accepted = |cx: &mut std::task::Context<'_>| {
            world.lock().tcp.poll_accept(*owner, *port, cx.waker())
        };
        let socket = std::future::poll_fn(accepted).await;
        let stream = SimStream::new(world.clone(), socket);
        Ok(SimIncoming { stream, host: owner.host, tls: *tls })
    }
}

/// An incoming connection. If only one side uses TLS, the connection has failed earlier.
pub(in super::super) struct SimIncoming {
    stream: SimStream,
    host: usize,
    tls: bool,
}

impl quorate_shell::PendingConnection for SimIncoming {
    type Stream = SimStream;

    fn origin(&self) -> &str {
        "a simulated host"
    }

    /// With TLS, both sides present their certificates.
    async fn establish(self) -> Result<(SimStream, ConnectInfo), HandshakeError> {
        let Self { stream, host, tls } = self;
        let caller = if tls { stream.handshake(host)? } else { ConnectInfo::default() };
        Ok((stream, caller))
    }
}

impl Drop for SimListener {
    fn drop(&mut self) {
        self.world.lock().with_tcp(|tcp, wire| tcp.unlisten(wire, self.owner, self.port));
    }
}
