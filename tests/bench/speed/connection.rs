//! Minimal non-blocking HTTP/1 and gRPC connections for the load generator.

mod grpc;
mod http1;
mod http2;
mod multiplexer;
mod socket;

use std::io::{self, Read as _};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use crate::request::RequestKind;
pub(crate) use grpc::GrpcConnection;
pub(crate) use http1::Http1Client;
pub(crate) use http2::{Http2Client, StreamEvent};
pub(crate) use multiplexer::{ChannelId, Multiplexer};
pub(crate) use socket::Endpoint;

/// A run fails if no connection gets a response for this long.
pub(crate) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// A connection of the load generator. It shares the CPU with the servers, so it parses as little
/// as possible.
pub(crate) trait LoadConnection: Sized {
    /// The maximum number of concurrent requests.
    const MAX_IN_FLIGHT: usize;

    /// Connects to a server, for requests of this kind.
    fn connect(address: SocketAddr, kind: RequestKind) -> io::Result<Self>;

    /// Returns the socket, for polling.
    fn socket(&self) -> &TcpStream;

    /// Queues a request for the next flush.
    fn enqueue(&mut self, request: &[u8], now: Instant);

    /// Sends the queued requests.
    fn flush(&mut self) -> io::Result<()>;

    /// Reads all available bytes, and appends the completed requests to `finished`.
    fn receive(&mut self, buffer: &mut [u8], finished: &mut Vec<FinishedRequest>)
    -> io::Result<()>;
}

/// A completed request.
pub(crate) struct FinishedRequest {
    /// When it was sent.
    pub(crate) sent_at: Instant,
    /// Whether it succeeded.
    pub(crate) succeeded: bool,
}

/// Reads from a socket. Returns `None` if the read would block.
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
