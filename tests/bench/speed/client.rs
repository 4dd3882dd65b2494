//! Sends single blocking requests, for setup and probes.

use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use crate::connection::{Endpoint, Http2Client, StreamEvent};
use crate::request::{RequestKind, ResponseLayout, V3CallKind};

/// How long to wait for a response. Servers give up after five to seven seconds.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Sends a request on a new connection, and returns the response body.
///
/// # Errors
/// There is no response, or it is not a success.
pub(crate) fn send_request(address: SocketAddr, request: &[u8]) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
    stream.write_all(request)?;
    let mut text = Vec::new();
    let mut chunk = [0; 4096];
    loop {
        let read = stream.read(&mut chunk)?;
        if read == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        text.extend_from_slice(&chunk[..read]);
        let Some(head) = ResponseLayout::read(&text) else { continue };
        if !head.succeeded {
            return Err(io::Error::other("the server refused the request"));
        }
        if head.end_offset.is_some_and(|end| text.len() >= end) {
            return Ok(text.split_off(head.body_offset));
        }
    }
}

/// Calls the v3 API for one key, on a new connection. Returns the length of the response.
///
/// # Errors
/// There is no response, or the call failed.
pub(crate) fn call(endpoint: impl Into<Endpoint>, call: V3CallKind, key: u64) -> io::Result<usize> {
    let kind = RequestKind::V3(call);
    let mut http = Http2Client::connect(endpoint, kind.path())?;
    http.socket().set_read_timeout(Some(RESPONSE_TIMEOUT))?;
    http.open_stream(1);
    http.send_data(1, kind.request().for_key(key), true);
    let started = Instant::now();
    let mut buffer = [0; 8192];
    let mut length = 0;
    let mut has_ended = false;
    while !has_ended {
        if started.elapsed() >= RESPONSE_TIMEOUT {
            return Err(io::ErrorKind::TimedOut.into());
        }
        http.flush()?;
        http.receive(&mut buffer, &mut |event| match event {
            StreamEvent::Data(_, chunk) => length += chunk.len(),
            StreamEvent::End(_) => has_ended = true,
        })?;
    }
    if length == 0 {
        return Err(io::Error::other("the server refused the call"));
    }
    Ok(length)
}

/// The value of a metric without labels.
///
/// # Errors
/// There is no response, or no such metric.
pub(crate) fn metric(address: SocketAddr, name: &str) -> io::Result<f64> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
    // With HTTP/1.0, the response is not chunked.
    stream.write_all(b"GET /metrics HTTP/1.0\r\nHost: bench\r\n\r\n")?;
    let text = io::read_to_string(stream)?;
    let value =
        text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok());
    value.ok_or_else(|| io::Error::other(format!("there is no metric {name}")))
}
