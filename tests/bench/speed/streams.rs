//! Clients that watch all v2 keys, each on its own connection.

use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// The end of the head of a response.
const HEAD_END: &[u8] = b"\r\n\r\n";
/// The closing braces of an event's node and of the event.
const EVENT_END: &[u8] = b"}}";

/// Open watch streams.
pub(crate) struct V2Watchers(Vec<TcpStream>);

impl V2Watchers {
    /// Opens streams, and waits until the server has answered each.
    pub(crate) fn open(address: SocketAddr, count: usize) -> io::Result<Self> {
        (0..count).map(|_| watch(address)).collect::<io::Result<_>>().map(Self)
    }

    /// Waits until each stream has received one more event.
    ///
    /// Streams are read sequentially, so this thread mostly sleeps while the server works.
    pub(crate) fn await_event(&mut self) -> io::Result<()> {
        self.0.iter_mut().try_for_each(|stream| read_until(stream, EVENT_END))
    }
}

fn watch(address: SocketAddr) -> io::Result<TcpStream> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(Duration::from_secs(60)))?;
    stream.write_all(
        b"GET /v2/keys/bench?wait=true&stream=true&recursive=true HTTP/1.1\r\nHost: bench\r\n\r\n",
    )?;
    read_until(&mut stream, HEAD_END)?;
    Ok(stream)
}

fn read_until(stream: &mut TcpStream, end: &[u8]) -> io::Result<()> {
    let mut buffer = [0; 4096];
    let mut seen = 0;
    loop {
        let read = stream.read(&mut buffer[seen..])?;
        if read == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        seen += read;
        // Search backwards, because the marker is usually near the end.
        if buffer[..seen].windows(end.len()).rev().any(|window| window == end) {
            return Ok(());
        }
    }
}
