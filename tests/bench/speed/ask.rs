//! Single requests.

use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use crate::connection::{Event, Http2};
use crate::request::{Answer, Call, What};

/// How long to wait for an answer. Servers give up after five to seven seconds.
const PATIENCE: Duration = Duration::from_secs(10);

/// Sends a request over a connection of its own, and returns the body of the answer.
///
/// # Errors
/// There is no answer, or it is not a success.
pub(crate) fn ask(address: SocketAddr, request: &[u8]) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(PATIENCE))?;
    stream.write_all(request)?;
    let (mut text, mut piece) = (Vec::new(), [0; 4096]);
    loop {
        let read = stream.read(&mut piece)?;
        if read == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        text.extend_from_slice(&piece[..read]);
        let Some(answer) = Answer::read(&text) else { continue };
        if !answer.succeeded {
            return Err(io::Error::other("the server refused the request"));
        }
        if answer.end.is_some_and(|end| text.len() >= end) {
            return Ok(text.split_off(answer.body));
        }
    }
}

/// Calls the v3 API for one key, over a connection of its own. Returns the length of the response.
///
/// # Errors
/// There is no response, or the call failed.
pub(crate) fn call(address: SocketAddr, call: Call, key: u64) -> io::Result<usize> {
    let what = What::V3(call);
    let mut http = Http2::connect(address, what.path())?;
    http.socket().set_read_timeout(Some(PATIENCE))?;
    http.call(1);
    http.part(1, what.request().about(key), true);
    let (begun, mut buffer) = (Instant::now(), [0; 8192]);
    let (mut length, mut has_ended) = (0, false);
    while !has_ended {
        if begun.elapsed() >= PATIENCE {
            return Err(io::ErrorKind::TimedOut.into());
        }
        http.send()?;
        http.receive(&mut buffer, &mut |event| match event {
            Event::Part(_, part) => length += part.len(),
            Event::End(_) => has_ended = true,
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
    stream.set_read_timeout(Some(PATIENCE))?;
    // With HTTP/1.0, the response is not chunked.
    stream.write_all(b"GET /metrics HTTP/1.0\r\nHost: bench\r\n\r\n")?;
    let text = io::read_to_string(stream)?;
    let value =
        text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok());
    value.ok_or_else(|| io::Error::other(format!("there is no metric {name}")))
}
