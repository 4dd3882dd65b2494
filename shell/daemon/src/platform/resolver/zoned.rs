//! Support for name servers at IPv6 link-local addresses.
//!
//! Routers announce themselves as name servers that way, and resolv.conf then has `fe80::1%eth0`.
//! hickory identifies servers by IP address alone, so this module adds the zone (the interface) to
//! each outgoing query.

use std::future::Future;
use std::io::Result;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use hickory_resolver::net::runtime::{
    DnsUdpSocket, RuntimeProvider, TokioHandle, TokioRuntimeProvider, TokioTime,
};
use tokio::net::UdpSocket;

/// A hickory runtime that connects to `servers` with their zones.
#[derive(Clone)]
pub(super) struct ZoneAwareProvider {
    servers: Arc<[SocketAddr]>,
    inner: TokioRuntimeProvider,
}

type ConnectFuture<T> = Pin<Box<dyn Send + Future<Output = Result<T>>>>;

impl ZoneAwareProvider {
    pub(super) fn new(servers: &[SocketAddr]) -> Self {
        Self { servers: servers.into(), inner: TokioRuntimeProvider::default() }
    }
}

/// Adds the zone to an address if it belongs to one of the servers.
fn with_zone(servers: &[SocketAddr], address: SocketAddr) -> SocketAddr {
    let same =
        |server: &&SocketAddr| (server.ip(), server.port()) == (address.ip(), address.port());
    servers.iter().find(same).copied().unwrap_or(address)
}

impl RuntimeProvider for ZoneAwareProvider {
    type Handle = TokioHandle;
    type Timer = TokioTime;
    type Udp = ZoneAwareSocket;
    type Tcp = <TokioRuntimeProvider as RuntimeProvider>::Tcp;

    fn create_handle(&self) -> TokioHandle {
        self.inner.create_handle()
    }

    fn connect_tcp(
        &self,
        server: SocketAddr,
        from: Option<SocketAddr>,
        timeout: Option<Duration>,
    ) -> ConnectFuture<Self::Tcp> {
        self.inner.connect_tcp(with_zone(&self.servers, server), from, timeout)
    }

    fn bind_udp(&self, local: SocketAddr, _: SocketAddr) -> ConnectFuture<ZoneAwareSocket> {
        let servers = Arc::clone(&self.servers);
        Box::pin(async move {
            let socket = UdpSocket::bind(local).await?;
            Ok(ZoneAwareSocket { servers, socket })
        })
    }
}

/// A socket that adds zones to the addresses of servers.
pub(super) struct ZoneAwareSocket {
    servers: Arc<[SocketAddr]>,
    socket: UdpSocket,
}

impl DnsUdpSocket for ZoneAwareSocket {
    type Time = TokioTime;

    fn poll_recv_from(
        &self,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<Result<(usize, SocketAddr)>> {
        DnsUdpSocket::poll_recv_from(&self.socket, cx, buffer)
    }

    fn poll_send_to(
        &self,
        cx: &mut Context<'_>,
        bytes: &[u8],
        to: SocketAddr,
    ) -> Poll<Result<usize>> {
        self.socket.poll_send_to(cx, bytes, with_zone(&self.servers, to))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_address_gets_its_configured_zone() {
        let address = |text: &str| text.parse::<SocketAddr>().unwrap();
        let servers = [address("[fe80::1%3]:53"), address("10.0.0.1:53")];
        assert_eq!(with_zone(&servers, address("[fe80::1]:53")), servers[0]);
        assert_eq!(with_zone(&servers, address("10.0.0.1:53")), servers[1]);
        assert_eq!(with_zone(&servers, address("[fe80::1]:54")), address("[fe80::1]:54"));
    }
}
