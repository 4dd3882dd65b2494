//! Many requests on one connection.
//!
//! The test chooses when to send and when to read. So two servers can work at the same time.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;

use super::raw::connect;

/// A connection that stays open. Its answers come in the order of the requests.
#[derive(Debug)]
pub(crate) struct KeepAliveConnection {
    url: String,
    stream: BufReader<TcpStream>,
    /// The server will close the connection.
    is_closing: bool,
}

/// The beginning of an answer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RawResponseHead {
    pub(crate) status: u16,
    /// The bytes of the body. `None` if it comes in chunks.
    length: Option<usize>,
}

impl KeepAliveConnection {
    /// Connects to the host and port of an `http` URL.
    pub(crate) fn open(url: &str) -> Self {
        let stream = connect(url);
        stream.set_nodelay(true).expect("it can be set");
        Self { url: url.to_owned(), stream: BufReader::new(stream), is_closing: false }
    }

    /// Sends a request, and does not wait for its answer. An empty token is left out.
    pub(crate) fn send(
        &mut self,
        method: &str,
        path: &str,
        token: &str,
        body: &str,
    ) -> io::Result<()> {
        if self.is_closing {
            *self = Self::open(&self.url);
        }
        let token =
            if token.is_empty() { String::new() } else { format!("Authorization: {token}\r\n") };
        let length = body.len();
        let request = format!(
            "{method} {path} HTTP/1.1\r\nHost: localhost\r\n{token}Content-Length: {length}\r\n\r\n{body}"
        );
        self.stream.get_mut().write_all(request.as_bytes())
    }

    /// Reads the next answer: its status and its body.
    pub(crate) fn read_response(&mut self) -> io::Result<(u16, String)> {
        let response = self.read_head().and_then(|head| Ok((head.status, self.read_body(head)?)));
        self.is_closing |= response.is_err();
        response
    }

    /// Reads the beginning of an answer. If it is a stream, [`chunk`](Self::chunk) reads the rest.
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

    /// Reads the rest of an answer.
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
        // Fields may follow the last chunk.
        while !self.read_line()?.is_empty() {}
        Ok(Some(chunk).filter(|_| size > 0))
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
