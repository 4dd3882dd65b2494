//! Addresses that drop connection attempts, like those of dead machines.

use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::net::{AddressFamily, SocketType, bind, listen, socket};

use super::address::unique_address;
use super::wait::wait_until;

/// A connection that takes longer than this shows that the accept queue is full.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(300);

/// A loopback address where connections to etcd's ports are neither accepted nor refused: no
/// process accepts them, and the queue is full.
#[derive(Debug)]
pub(crate) struct Blackhole {
    pub(crate) address: Ipv4Addr,
    _listeners: Vec<OwnedFd>,
    _queued: Vec<TcpStream>,
}

impl Blackhole {
    pub(crate) fn new(ports: &[u16]) -> Self {
        Self::at(unique_address(), ports)
    }

    /// Like [`Self::new`], on an address that the test has already.
    pub(crate) fn at(address: Ipv4Addr, ports: &[u16]) -> Self {
        let mut listeners = Vec::new();
        let mut queued = Vec::new();
        for port in ports {
            let at = SocketAddr::from((address, *port));
            let listener = socket(AddressFamily::INET, SocketType::STREAM, None).expect("a socket");
            // `unique_address` has briefly bound this port to check it. A child process that another
            // test forked at that moment holds the inherited socket until it calls `exec`.
            wait_until("the port is free", || bind(&listener, &at).is_ok());
            listen(&listener, 0).expect("a socket listens");
            while let Ok(stream) = TcpStream::connect_timeout(&at, CONNECT_TIMEOUT) {
                queued.push(stream);
            }
            listeners.push(listener);
        }
        Self { address, _listeners: listeners, _queued: queued }
    }
}
