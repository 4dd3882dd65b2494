//! A keep-alive HTTP/1.1 connection with separate send and receive steps.
//!
//! A test can send to two servers before it reads, so that both work at the same time.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;

use super::raw::connect;

/// A connection that stays open. Its responses come in the order of the requests.
#[derive(Debug)]
pub(crate) struct KeepAliveConnection {
    url: String,
    stream: BufReader<TcpStream>,
    /// The server will close the connection.
    is_closing: bool,
}

/// The status line and framing of a response.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RawResponseHead {
    pub(crate) status: u16,
    /// The length of the body, or `None` if it is chunked.
    length: Option<usize>,
}

impl KeepAliveConnection {
    /// Connects to the host and port of an `http` URL.
    pub(crate) fn open(url: &str) -> Self {
        let stream = connect(url);
        stream.set_nodelay(true).expect("setting a socket option failed");
        Self { url: url.to_owned(), stream: BufReader::new(stream), is_closing: false }
    }

    /// Sends a request, and does not wait for its response. An empty token is left out.
    pub(crate) fn send(
        &mut self,
        method: &str,
        path: &str,
        token: &str,
        body: &str,
    ) -> io::Result<()> {
        self.send_with(method, path, ("Authorization", token), body)
    }

    /// Like [`Self::send`], with another header, which is omitted if its value is empty.
    pub(crate) fn send_with(
        &mut self,
        method: &str,
        path: &str,
        (name, value): (&str, &str),
        body: &str,
    ) -> io::Result<()> {
        if self.is_closing {
            *self = Self::open(&self.url);
        }
        let header = if value.is_empty() { String::new() } else { format!("{name}: {value}\r\n") };
        let length = body.len();
        let request = format!(
            "{method} {path} HTTP/1.1\r\nHost: localhost\r\n{header}Content-Length: {length}\r\n\r\n{body}"
        );
        self.stream.get_mut().write_all(request.as_bytes())
    }

    /// Reads the next response: its status and its body.
    pub(crate) fn read_response(&mut self) -> io::Result<(u16, String)> {
        let response = self.read_head().and_then(|head| Ok((head.status, self.read_body(head)?)));
        self.is_closing |= response.is_err();
        response
    }

    /// Reads the head of a response. For a stream, [`Self::read_chunk`] reads the rest.
    pub(crate) fn read_head(&mut self) -> io::Result<RawResponseHead> {
        let first = self.read_line()?;
        let status = super::raw::status(&first).ok_or_else(|| io::Error::other(first))?;
        let mut length = Some(0);
        loop {
            let line = self.read_line()?.to_ascii_lowercase();
            let Some((name, value)) = line.split_once(':') else { break };
            match (name, value.trim()) {
                ("content-length", value) => length = value.parse().ok(),
                ("transfer-encoding", "chunked") => length = None,
                ("connection", "close") => self.is_closing = true,
                _ => {}
            }
        }
        Ok(RawResponseHead { status, length })
    }

    /// Reads the body that follows `head`.
    pub(crate) fn read_body(&mut self, head: RawResponseHead) -> io::Result<String> {
        let Some(length) = head.length else {
            let mut body = String::new();
            while let Some(chunk) = self.read_chunk()? {
                body += &chunk;
            }
            return Ok(body);
        };
        self.read_text(length)
    }

    /// The next chunk of a stream. `None` if it has ended.
    pub(crate) fn read_chunk(&mut self) -> io::Result<Option<String>> {
        let size = self.read_line()?;
        let size = usize::from_str_radix(&size, 16).map_err(io::Error::other)?;
        let chunk = self.read_text(size)?;
        // Trailers may follow the last chunk.
        while !self.read_line()?.is_empty() {}
        Ok((size > 0).then_some(chunk))
    }

    fn read_text(&mut self, length: usize) -> io::Result<String> {
        let mut bytes = vec![0; length];
        self.stream.read_exact(&mut bytes)?;
        String::from_utf8(bytes).map_err(io::Error::other)
    }

    fn read_line(&mut self) -> io::Result<String> {
        let mut line = String::new();
        if self.stream.read_line(&mut line)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(line.trim_end().to_owned())
    }
}
