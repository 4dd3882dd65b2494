//! Answers, and their text.

use std::io::Write as _;
use std::task::{Context, Poll};
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use httpdate::HttpDate;
use hyper::{HeaderMap, StatusCode};
use quorate_core::api::v2::render::{Marks, Success};
use quorate_core::base::http::Reply;
use quorate_core::base::time::Wall;

use super::body::Broken;
use super::line::Terms;

/// The answer to a request.
pub(crate) struct Answer {
    /// The status, the headers, and the body unless that is streamed.
    pub(crate) reply: Reply,
    /// More headers, and the body instead of that in `reply`, if this is about keys.
    pub(crate) about_keys: Option<(Marks, Vec<u8>)>,
    /// Further headers, from another server. Their names are in lower case.
    pub(crate) passed_on: Vec<(String, Vec<u8>)>,
    /// The body, if it becomes known in parts.
    pub(crate) streamed: Option<Streamed>,
}

/// A body that becomes known in parts.
pub(crate) struct Streamed {
    /// The parts.
    pub(crate) parts: Box<dyn Parts>,
    /// How long it is, if that is known. Otherwise it is sent in chunks, one for each part.
    pub(crate) length: Option<u64>,
    /// Whether the next part may never come. Then nothing is sent after the client has closed its
    /// sending side, because a client that is gone gives no other sign.
    pub(crate) waits: bool,
}

/// The parts of a body.
pub(crate) trait Parts: Send {
    /// Returns the next part, or why the body breaks off, or `None` at the end.
    fn poll_part(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, Broken>>>;

    /// Called about once a second while the client does not take the last part.
    ///
    /// # Errors
    /// What the remaining parts keep in memory does not fit the client's budget any more.
    fn review(&mut self) -> Result<(), Broken> {
        Ok(())
    }

    /// Whether other clients get the same buffers. Then those do not count towards this client's budget.
    fn is_shared(&self) -> bool {
        false
    }

    /// After status 101: the place for more of what the client sends, if the last was used up.
    fn input(&mut self) -> Option<&mut Bytes> {
        None
    }

    /// The headers that follow the last part. Only HTTP/2 sends them.
    fn trailers(&mut self) -> Option<HeaderMap> {
        None
    }
}

impl From<Reply> for Answer {
    fn from(reply: Reply) -> Self {
        Self { reply, about_keys: None, passed_on: Vec::new(), streamed: None }
    }
}

impl From<Success> for Answer {
    fn from(Success { status, marks, body }: Success) -> Self {
        let reply = Reply { status, headers: Vec::new(), body: Bytes::new() };
        Self { about_keys: Some((marks, body)), ..reply.into() }
    }
}

impl Answer {
    /// An answer whose body goes on for as long as something may happen.
    pub(crate) fn waiting(head: Reply, parts: impl Parts + 'static) -> Self {
        let streamed = Streamed { parts: Box::new(parts), length: None, waits: true };
        Self { streamed: Some(streamed), ..Self::from(head) }
    }

    /// How long the body is, if that is known.
    pub(super) fn length(&self) -> Option<u64> {
        match &self.streamed {
            Some(streamed) => streamed.length,
            None => Some(self.body().len() as u64),
        }
    }

    /// The body, unless that is streamed.
    pub(super) fn body(&self) -> &[u8] {
        self.about_keys.as_ref().map_or(&self.reply.body, |(_, body)| body)
    }

    /// Whether answers with this status never have a body.
    pub(super) const fn is_bare(&self) -> bool {
        matches!(self.reply.status, 100..=199 | 204 | 304)
    }

    /// Whether another protocol follows the head. Its output is the streamed body.
    pub(super) const fn upgrades(&self) -> bool {
        self.reply.status == 101
    }

    /// Whether the server closes the connection after this answer.
    pub(super) fn closes(&self) -> bool {
        let closes = |(name, value): &(&str, String)| *name == "Connection" && value == "close";
        self.reply.headers.iter().any(closes)
    }

    /// Writes everything before the body. `keeps` says whether another request may follow, and `date`
    /// is the value of the header `Date`.
    pub(super) fn write_head(&self, terms: Terms, keeps: bool, date: &str, out: &mut Vec<u8>) {
        let status = self.reply.status;
        out.extend_from_slice(if terms.early { b"HTTP/1.0 " } else { b"HTTP/1.1 " });
        let code = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        out.extend_from_slice(code.as_str().as_bytes());
        out.push(b' ');
        out.extend_from_slice(code.canonical_reason().unwrap_or("Unknown").as_bytes());
        out.extend_from_slice(b"\r\n");
        if let Some((marks, _)) = &self.about_keys {
            marks.each(|name, value| write_header(name, value.as_bytes(), out));
        }
        for (name, value) in &self.reply.headers {
            write_header(name, value.as_bytes(), out);
        }
        for (name, value) in &self.passed_on {
            write_header(name, value, out);
        }
        match self.length() {
            _ if self.is_bare() => {}
            Some(length) => {
                write_line("Content-Length", itoa::Buffer::new().format(length), out);
            }
            // The end of the connection is the end of the body.
            None if terms.early => {}
            None => write_line("Transfer-Encoding", "chunked", out),
        }
        let connection = match keeps {
            false if !self.closes() && !self.upgrades() => Some("close"),
            true if terms.early => Some("keep-alive"),
            _ => None,
        };
        if let Some(connection) = connection {
            write_line("Connection", connection, out);
        }
        if !self.passed_on.iter().any(|(name, _)| name == "date") {
            write_line("Date", date, out);
        }
        out.extend_from_slice(b"\r\n");
    }
}

/// The value of the header `Date`.
pub(super) fn date(now: Wall) -> String {
    let now = UNIX_EPOCH + Duration::from_nanos(now.unix_nanos().unsigned_abs());
    HttpDate::from(now).to_string()
}

/// The last value of the header `Date`, which changes once a second.
#[derive(Default)]
pub(super) struct LastDate {
    second: u64,
    text: String,
}

impl LastDate {
    /// The value for a time.
    pub(super) fn at(&mut self, now: Wall) -> &str {
        let second = now.unix_nanos().unsigned_abs() / 1_000_000_000;
        if self.text.is_empty() || self.second != second {
            *self = Self { second, text: date(now) };
        }
        &self.text
    }
}

/// Writes a header whose name has the form that Go's servers give it.
fn write_line(name: &str, value: &str, out: &mut Vec<u8>) {
    out.extend_from_slice(name.as_bytes());
    out.extend_from_slice(b": ");
    out.extend_from_slice(value.as_bytes());
    out.extend_from_slice(b"\r\n");
}

/// Writes a header, with its name in the form that Go's servers give it. Leaves out a value that
/// HTTP cannot carry: it came from outside, and the rest of the answer is still useful.
fn write_header(name: &str, value: &[u8], out: &mut Vec<u8>) {
    if value.iter().any(|byte| byte.is_ascii_control() && *byte != b'\t') {
        return;
    }
    match name {
        // Those of nearly every answer need no thought.
        "Content-Type" | "X-Etcd-Index" | "X-Raft-Index" | "X-Raft-Term" => {
            out.extend_from_slice(name.as_bytes());
        }
        "X-Etcd-Cluster-ID" => out.extend_from_slice(b"X-Etcd-Cluster-Id"),
        _ => {
            let mut begins = true;
            out.extend(name.bytes().map(|byte| {
                let first = std::mem::replace(&mut begins, byte == b'-');
                if first { byte.to_ascii_uppercase() } else { byte.to_ascii_lowercase() }
            }));
        }
    }
    out.extend_from_slice(b": ");
    out.extend_from_slice(value);
    out.extend_from_slice(b"\r\n");
}

/// Writes what comes before a chunk of `len` bytes.
pub(super) fn write_chunk_size(len: usize, out: &mut Vec<u8>) {
    write!(out, "{len:x}\r\n").expect("writing to a vector cannot fail");
}

/// Writes a part of a body that is sent in chunks.
pub(super) fn write_chunk(part: &[u8], out: &mut Vec<u8>) {
    // An empty chunk would end the body.
    if !part.is_empty() {
        write_chunk_size(part.len(), out);
        out.extend_from_slice(part);
        out.extend_from_slice(b"\r\n");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TERMS: Terms = Terms { early: false, persistent: true };

    fn head(answer: &Answer, terms: Terms, keeps: bool) -> String {
        let mut out = Vec::new();
        let now = Wall::from_unix_nanos(784_111_777 * 1_000_000_000);
        answer.write_head(terms, keeps, LastDate::default().at(now), &mut out);
        String::from_utf8(out).unwrap()
    }

    fn reply(status: u16, headers: &[(&'static str, &str)]) -> Answer {
        let headers = headers.iter().map(|(name, value)| (*name, (*value).to_owned())).collect();
        Reply { status, headers, body: Bytes::from_static(b"abc") }.into()
    }

    #[test]
    fn an_answer_has_the_form_of_those_of_go() {
        let answer = reply(201, &[("X-Etcd-Cluster-ID", "1f"), ("Bad", "a\nb: c")]);
        assert_eq!(
            head(&answer, TERMS, true),
            "HTTP/1.1 201 Created\r\nX-Etcd-Cluster-Id: 1f\r\nContent-Length: 3\r\n\
             Date: Sun, 06 Nov 1994 08:49:37 GMT\r\n\r\n"
        );
    }

    #[test]
    fn the_date_follows_the_clock() {
        let mut last = LastDate::default();
        for millis in [0_i64, 999, 1000, 1000, 90_000, 5000] {
            let now = Wall::from_unix_nanos(millis * 1_000_000);
            assert_eq!(last.at(now), date(now));
        }
    }

    #[test]
    fn the_client_is_told_whether_the_connection_is_kept() {
        let early = Terms { early: true, ..TERMS };
        let (plain, closing) = (reply(200, &[]), reply(413, &[("Connection", "close")]));
        for (answer, terms, keeps, told) in [
            (&plain, TERMS, true, None),
            (&plain, TERMS, false, Some("close")),
            (&plain, early, true, Some("keep-alive")),
            (&plain, early, false, Some("close")),
            (&closing, TERMS, false, Some("close")),
        ] {
            let head = head(answer, terms, keeps);
            let said: Vec<_> =
                head.lines().filter_map(|line| line.strip_prefix("Connection: ")).collect();
            assert_eq!(said, Vec::from_iter(told), "{head}");
        }
    }
}
