//! A client's TCP connection, with or without TLS.

use std::io::{self, BufRead as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;

use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::retry_on_intr;
use rustls::{ClientConfig, ClientConnection};

use super::RESPONSE_TIMEOUT;

/// The client address of a member, and the TLS configuration if the member requires one.
#[derive(Clone)]
pub(crate) struct Endpoint {
    pub(crate) address: SocketAddr,
    pub(crate) tls: Option<Arc<ClientConfig>>,
}

impl From<SocketAddr> for Endpoint {
    fn from(address: SocketAddr) -> Self {
        Self { address, tls: None }
    }
}

/// An established connection.
pub(super) struct Socket {
    pub(super) tcp: TcpStream,
    tls: Option<Box<ClientConnection>>,
}

impl Socket {
    /// Connects, and completes the TLS handshake. The socket is in blocking mode.
    pub(super) fn connect(endpoint: Endpoint) -> io::Result<Self> {
        let mut tcp = super::connect(endpoint.address)?;
        let Some(config) = endpoint.tls else { return Ok(Self { tcp, tls: None }) };
        let name = endpoint.address.ip().into();
        let mut tls = ClientConnection::new(config, name).map_err(io::Error::other)?;
        tls.set_buffer_limit(None);
        tcp.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
        while tls.is_handshaking() {
            tls.complete_io(&mut tcp)?;
        }
        Ok(Self { tcp, tls: Some(Box::new(tls)) })
    }

    pub(super) const fn has_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// Sends all bytes, and waits whenever the socket's buffer is full.
    pub(super) fn write_all(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        let Some(tls) = &mut self.tls else {
            while !bytes.is_empty() {
                bytes = &bytes[when_writable(&self.tcp, |mut tcp| tcp.write(bytes))?..];
            }
            return Ok(());
        };
        tls.writer().write_all(bytes)?;
        while tls.wants_write() {
            when_writable(&self.tcp, |mut tcp| tls.write_tls(&mut tcp))?;
        }
        Ok(())
    }

    /// Reads once, and reports the plaintext. Returns whether more bytes may be available.
    pub(super) fn read(
        &mut self,
        buffer: &mut [u8],
        mut on_bytes: impl FnMut(&[u8]) -> io::Result<()>,
    ) -> io::Result<bool> {
        let Some(read) = super::read(&self.tcp, buffer)? else { return Ok(false) };
        let mut arrived = &buffer[..read];
        let Some(tls) = &mut self.tls else {
            on_bytes(arrived)?;
            return Ok(read == buffer.len());
        };
        while !arrived.is_empty() {
            if tls.read_tls(&mut arrived)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            let state = tls.process_new_packets().map_err(io::Error::other)?;
            let mut remaining = state.plaintext_bytes_to_read();
            let mut reader = tls.reader();
            while remaining > 0 {
                let chunk = reader.fill_buf()?;
                let length = chunk.len();
                on_bytes(chunk)?;
                reader.consume(length);
                remaining -= length;
            }
        }
        Ok(read == buffer.len())
    }
}

/// Retries a write until it does not block.
fn when_writable(
    tcp: &TcpStream,
    mut write: impl FnMut(&TcpStream) -> io::Result<usize>,
) -> io::Result<usize> {
    loop {
        match write(tcp) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            result => return result,
        }
        let timeout = RESPONSE_TIMEOUT.try_into().map_err(io::Error::other)?;
        if retry_on_intr(|| poll(&mut [PollFd::new(tcp, PollFlags::OUT)], Some(&timeout)))? == 0 {
            return Err(io::Error::other("the server has stopped reading"));
        }
    }
}
