//! An HTTP/1 load connection, with one request at a time.

use std::io::{self, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Instant;

use super::{FinishedRequest, LoadConnection};
use crate::request::{RequestKind, ResponseLayout};

/// A connection of the v2 API.
pub(crate) struct Http1Client {
    socket: TcpStream,
    sent_at: Instant,
    write_buffer: Vec<u8>,
    /// The received prefix of an incomplete response.
    partial: Vec<u8>,
}

impl LoadConnection for Http1Client {
    const MAX_IN_FLIGHT: usize = 1;

    fn connect(address: SocketAddr, _: RequestKind) -> io::Result<Self> {
        let socket = super::connect(address)?;
        socket.set_nonblocking(true)?;
        Ok(Self { socket, sent_at: Instant::now(), write_buffer: Vec::new(), partial: Vec::new() })
    }

    fn socket(&self) -> &TcpStream {
        &self.socket
    }

    fn enqueue(&mut self, request: &[u8], now: Instant) {
        self.sent_at = now;
        self.write_buffer.extend_from_slice(request);
    }

    fn flush(&mut self) -> io::Result<()> {
        if !self.write_buffer.is_empty() {
            self.socket.write_all(&self.write_buffer)?;
            self.write_buffer.clear();
        }
        Ok(())
    }

    fn receive(
        &mut self,
        buffer: &mut [u8],
        finished: &mut Vec<FinishedRequest>,
    ) -> io::Result<()> {
        while let Some(read) = super::read(&self.socket, buffer)? {
            let arrived = &buffer[..read];
            let outcome = if self.partial.is_empty() {
                parse_outcome(arrived)?
            } else {
                self.partial.extend_from_slice(arrived);
                parse_outcome(&self.partial)?
            };
            match outcome {
                Some(succeeded) => {
                    self.partial.clear();
                    finished.push(FinishedRequest { sent_at: self.sent_at, succeeded });
                }
                None if self.partial.is_empty() => self.partial.extend_from_slice(arrived),
                None => {}
            }
            if read < buffer.len() {
                break;
            }
        }
        Ok(())
    }
}

/// Returns whether the response is a success, or `None` while it is incomplete.
fn parse_outcome(text: &[u8]) -> io::Result<Option<bool>> {
    let Some(head) = ResponseLayout::read(text) else { return Ok(None) };
    let no_length = || io::Error::other("an answer has no length");
    let end = head.end_offset.ok_or_else(no_length)?;
    Ok((text.len() >= end).then_some(head.succeeded))
}
