//! A mock of systemd that receives `sd_notify` messages.

use std::ffi::OsString;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::Path;
use std::process::Command;

use rustix::net::{RecvFlags, recv};

use super::wait::WAIT_TIMEOUT;

/// The notification socket.
#[derive(Debug)]
pub(crate) struct MockSystemd {
    socket: UnixDatagram,
    path_or_name: OsString,
}

impl MockSystemd {
    /// Listens at a path.
    pub(crate) fn bind(path: &Path) -> Self {
        Self::new(UnixDatagram::bind(path), path.into())
    }

    /// Listens at an abstract name.
    pub(crate) fn bind_abstract(name: &str) -> Self {
        let address = SocketAddr::from_abstract_name(name).expect("a short name");
        Self::new(UnixDatagram::bind_addr(&address), format!("@{name}").into())
    }

    fn new(socket: std::io::Result<UnixDatagram>, path_or_name: OsString) -> Self {
        let socket = socket.expect("a socket can be bound");
        socket.set_read_timeout(Some(WAIT_TIMEOUT)).expect("a socket has a timeout");
        Self { socket, path_or_name }
    }

    /// Lets the process that `command` starts notify this manager.
    pub(crate) fn attach(&self, command: &mut Command) {
        command.env("NOTIFY_SOCKET", &self.path_or_name);
    }

    /// The next message.
    pub(crate) fn recv(&self) -> String {
        let mut message = [0; 4096];
        let len = self.socket.recv(&mut message).expect("no notification arrived");
        String::from_utf8_lossy(&message[..len]).into_owned()
    }

    /// The next message, if one has arrived.
    pub(crate) fn try_recv(&self) -> Option<String> {
        let mut message = [0; 4096];
        let (len, _) = recv(&self.socket, &mut message, RecvFlags::DONTWAIT).ok()?;
        Some(String::from_utf8_lossy(&message[..len]).into_owned())
    }

    /// The next message that contains `text`.
    pub(crate) fn recv_containing(&self, text: &str) -> String {
        loop {
            let message = self.recv();
            if message.contains(text) {
                return message;
            }
        }
    }
}
