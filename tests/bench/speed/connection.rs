//! Connections that carry the requests of a load.

mod grpc;
mod http1;
mod http2;

use std::io::{self, Read as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Instant;

use crate::request::RequestKind;
pub(crate) use grpc::GrpcConnection;
pub(crate) use http1::Http1Client;
pub(crate) use http2::{Http2Client, StreamEvent};

/// A connection that carries requests. It shares the processor with the servers, so it reads only
/// what it needs.
pub(crate) trait LoadConnection: Sized {
    /// How many requests are on their way at once.
    const MAX_IN_FLIGHT: usize;

    /// Connects to a server, for requests of this kind.
    fn connect(address: SocketAddr, kind: RequestKind) -> io::Result<Self>;

    /// The socket.
    fn socket(&self) -> &TcpStream;

    /// Adds a request to those that are sent next.
    fn enqueue(&mut self, request: &[u8], now: Instant);

    /// Sends what was added. It is little, so the socket has room for it.
    fn flush(&mut self) -> io::Result<()>;

    /// Reads all that has arrived, and adds the requests that are over to `finished`.
    fn receive(&mut self, buffer: &mut [u8], finished: &mut Vec<FinishedRequest>)
    -> io::Result<()>;
}

/// A request that is over.
pub(crate) struct FinishedRequest {
    /// When it was sent.
    pub(crate) sent_at: Instant,
    /// Whether it succeeded.
    pub(crate) succeeded: bool,
}

/// Reads from a socket. Returns `None` if nothing has arrived and the socket does not block.
fn read(mut socket: &TcpStream, buffer: &mut [u8]) -> io::Result<Option<usize>> {
    match socket.read(buffer) {
        Ok(0) => Err(io::ErrorKind::UnexpectedEof.into()),
        Ok(read) => Ok(Some(read)),
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
        Err(error) => Err(error),
    }
}

fn connect(address: SocketAddr) -> io::Result<TcpStream> {
    let socket = TcpStream::connect(address)?;
    socket.set_nodelay(true)?;
    Ok(socket)
}
