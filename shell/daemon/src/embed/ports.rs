//! Finds free ports, and keeps them for a member.

use std::io;
use std::net::Ipv4Addr;

use quorate_core::base::error::Refusal;
use tokio::net::TcpSocket;

/// The TCP ports of one member, on 127.0.0.1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberPorts {
    /// The port for clients.
    pub client: u16,
    /// The port for the other members.
    pub peer: u16,
}

impl MemberPorts {
    /// Names both ports.
    pub const fn new(client: u16, peer: u16) -> Self {
        Self { client, peer }
    }
}

/// Two ports that the kernel gives to no other socket, even while their member is stopped.
///
/// The sockets are bound, but never listen. Linux then skips their ports when it picks a free one,
/// and refuses connections to them. The member can still listen there, because both sides set
/// `SO_REUSEADDR`. So clusters of parallel tests cannot take each other's ports.
#[derive(Debug)]
pub(super) struct PortReservation {
    pub(super) ports: MemberPorts,
    _sockets: [TcpSocket; 2],
}

impl PortReservation {
    pub(super) fn new() -> Result<Self, Refusal> {
        let refuse = |error| {
            Refusal::new(format!("cannot find a free port on 127.0.0.1: {error}"))
                .hint("check that the loopback interface is up, and the limit of open files")
        };
        let (client_socket, client) = bind_any_port().map_err(refuse)?;
        let (peer_socket, peer) = bind_any_port().map_err(refuse)?;
        Ok(Self { ports: MemberPorts { client, peer }, _sockets: [client_socket, peer_socket] })
    }
}

fn bind_any_port() -> io::Result<(TcpSocket, u16)> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
    let port = socket.local_addr()?.port();
    Ok((socket, port))
}
