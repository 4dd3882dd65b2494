//! The response that a [`Service`](super::Service) returns, and its HTTP/1 encoding.

use std::io::Write as _;
use std::task::{Context, Poll};
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use httpdate::HttpDate;
use hyper::{HeaderMap, StatusCode};
use quorate_core::api::budget::{Account, Reservation};
use quorate_core::api::v2::render::{ChunkedBody, KeysHeaders, KeysReply};
use quorate_core::base::http::Reply;
use quorate_core::base::time::WallTime;

use super::body::BodyError;
use super::buffered_stream::RequestOptions;

pub(crate) struct ServerResponse {
    /// The status, the headers, and the body unless another field provides it.
    pub(crate) reply: Reply,
    /// For `/v2/keys`: additional headers, and a body that replaces the one in `reply`.
    pub(crate) v2_keys: Option<(KeysHeaders, Vec<u8>)>,
    /// Additional headers from an upstream server, with lower-case names.
    pub(crate) proxied_headers: Vec<(String, Vec<u8>)>,
    pub(crate) streamed: Option<StreamedBody>,
}

/// A body that is sent as its chunks become ready.
pub(crate) struct StreamedBody {
    pub(crate) chunks: Box<dyn BodyStream>,
    /// The Content-Length, if known. Otherwise the body uses chunked transfer encoding.
    pub(crate) length: Option<u64>,
    /// Whether the next chunk may never come. The response is then aborted when the client closes
    /// its sending side, because that is the only sign of a vanished client.
    pub(crate) long_poll: bool,
}

/// The source of a streamed body.
pub(crate) trait BodyStream: Send {
    /// Returns the next chunk, an error that aborts the body, or `None` at the end. A body that
    /// can choose the size of its chunks returns about `room` bytes at most.
    fn poll_chunk(
        &mut self,
        cx: &mut Context<'_>,
        room: usize,
    ) -> Poll<Option<Result<Bytes, BodyError>>>;

    /// The bytes that the remaining chunks have at least.
    fn min_len(&self) -> usize {
        0
    }

    /// The bytes that must follow the last chunk within the same chunk of HTTP/1.
    fn chunk_rest(&self) -> usize {
        0
    }

    /// Whether the client may stop reading for any time, because the body holds only a position.
    fn may_stall(&self) -> bool {
        false
    }

    /// Called instead of [`poll_chunk`](Self::poll_chunk) while the client is not reading, for work
    /// that cannot wait for the client.
    fn poll_stalled(&mut self, _cx: &mut Context<'_>) {}

    /// Called about once a second while the client is not reading.
    ///
    /// # Errors
    /// The memory that the remaining chunks hold no longer fits the client's budget.
    fn check_budget(&mut self) -> Result<(), BodyError> {
        Ok(())
    }

    /// Whether the chunks are shared with other clients, and so not charged to this one.
    fn is_shared(&self) -> bool {
        false
    }

    /// After status 101: returns the slot for more client input, once the last input is consumed.
    fn upgrade_input(&mut self) -> Option<&mut Bytes> {
        None
    }

    /// Returns the trailers that follow the last chunk. Only HTTP/2 sends them.
    fn trailers(&mut self) -> Option<HeaderMap> {
        None
    }
}

impl ServerResponse {
    /// The length of the body, as far as it is known before it is streamed.
    pub(crate) fn body_len(&self) -> usize {
        self.body().len() + self.streamed.as_ref().map_or(0, |it| it.chunks.min_len())
    }
}

impl From<Reply> for ServerResponse {
    fn from(reply: Reply) -> Self {
        Self { reply, v2_keys: None, proxied_headers: Vec::new(), streamed: None }
    }
}

/// The response to a v2 write with long values, and the charge for keeping those alive.
struct LongKeysBody {
    chunks: ChunkedBody,
    _values: Reservation,
}

impl BodyStream for LongKeysBody {
    fn poll_chunk(
        &mut self,
        _: &mut Context<'_>,
        _: usize,
    ) -> Poll<Option<Result<Bytes, BodyError>>> {
        Poll::Ready(self.chunks.next().map(Ok))
    }

    fn min_len(&self) -> usize {
        self.chunks.unescaped_len()
    }
}

impl ServerResponse {
    /// Creates the response to a successful request of `/v2/keys`, for the client with this `account`.
    pub(crate) fn keys(reply: KeysReply, account: &Account) -> Self {
        let KeysReply { status, marks, body, omitted } = reply;
        let head = Reply { status, headers: Vec::new(), body: Bytes::new() };
        if omitted.is_empty() {
            return Self { v2_keys: Some((marks, body)), ..head.into() };
        }
        let chunks = ChunkedBody::new(body, omitted);
        let body = LongKeysBody { _values: account.pins().charge(chunks.unescaped_len()), chunks };
        Self { v2_keys: Some((marks, Vec::new())), ..Self::streaming(head, body) }
    }

    /// Creates a response with a streamed body of unknown length.
    pub(crate) fn streaming(head: Reply, chunks: impl BodyStream + 'static) -> Self {
        let streamed = StreamedBody { chunks: Box::new(chunks), length: None, long_poll: false };
        Self { streamed: Some(streamed), ..Self::from(head) }
    }

    /// Creates a response whose body may wait indefinitely for events.
    pub(crate) fn long_poll(head: Reply, chunks: impl BodyStream + 'static) -> Self {
        let streamed = StreamedBody { chunks: Box::new(chunks), length: None, long_poll: true };
        Self { streamed: Some(streamed), ..Self::from(head) }
    }

    /// Returns the body length, if it is known.
    pub(super) fn length(&self) -> Option<u64> {
        match &self.streamed {
            Some(streamed) => streamed.length,
            None => Some(self.body().len() as u64),
        }
    }

    /// Returns the body of a response that is not streamed.
    pub(super) fn body(&self) -> &[u8] {
        self.v2_keys.as_ref().map_or(&self.reply.body, |(_, body)| body)
    }

    /// Whether responses with this status never have a body.
    pub(super) const fn forbids_body(&self) -> bool {
        matches!(self.reply.status, 100..=199 | 204 | 304)
    }

    /// Whether the connection switches protocols. The streamed body is the new protocol's output.
    pub(super) const fn is_upgrade(&self) -> bool {
        self.reply.status == 101
    }

    /// Whether the response has the header `Connection: close`.
    pub(super) fn closes_connection(&self) -> bool {
        let is_close = |(name, value): &(&str, String)| *name == "Connection" && value == "close";
        self.reply.headers.iter().any(is_close)
    }

    /// Writes the status line and headers. `date` is the value of the `Date` header.
    pub(super) fn write_head(
        &self,
        options: RequestOptions,
        keep_alive: bool,
        date: &str,
        out: &mut Vec<u8>,
    ) {
        let status = self.reply.status;
        out.extend_from_slice(if options.is_http10 { b"HTTP/1.0 " } else { b"HTTP/1.1 " });
        let code = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        out.extend_from_slice(code.as_str().as_bytes());
        out.push(b' ');
        out.extend_from_slice(code.canonical_reason().unwrap_or("Unknown").as_bytes());
        out.extend_from_slice(b"\r\n");
        if let Some((headers, _)) = &self.v2_keys {
            // These values need no validation, and only one name needs Go's capitalization.
            headers.each(|name, value| {
                let name = if name == "X-Etcd-Cluster-ID" { "X-Etcd-Cluster-Id" } else { name };
                write_raw_header(name, value, out);
            });
        }
        for (name, value) in &self.reply.headers {
            write_header(name, value.as_bytes(), out);
        }
        for (name, value) in &self.proxied_headers {
            write_header(name, value, out);
        }
        match self.length() {
            _ if self.forbids_body() => {}
            Some(length) => {
                write_raw_header("Content-Length", itoa::Buffer::new().format(length), out);
            }
            // Closing the connection ends the body.
            None if options.is_http10 => {}
            None => write_raw_header("Transfer-Encoding", "chunked", out),
        }
        let connection = match keep_alive {
            false if !self.closes_connection() && !self.is_upgrade() => Some("close"),
            true if options.is_http10 => Some("keep-alive"),
            _ => None,
        };
        if let Some(connection) = connection {
            write_raw_header("Connection", connection, out);
        }
        if !self.proxied_headers.iter().any(|(name, _)| name == "date") {
            write_raw_header("Date", date, out);
        }
        out.extend_from_slice(b"\r\n");
    }
}

/// Formats the value of the `Date` header.
pub(super) fn date(now: WallTime) -> String {
    let now = UNIX_EPOCH + Duration::from_nanos(now.unix_nanos().unsigned_abs());
    HttpDate::from(now).to_string()
}

/// Caches the value of the `Date` header, which changes once a second.
#[derive(Default)]
pub(super) struct DateCache {
    second: u64,
    text: String,
}

impl DateCache {
    pub(super) fn get(&mut self, now: WallTime) -> &str {
        let second = now.unix_nanos().unsigned_abs() / 1_000_000_000;
        if self.text.is_empty() || self.second != second {
            *self = Self { second, text: date(now) };
        }
        &self.text
    }
}

/// Writes a header without validating it or changing the case of its name.
pub(super) fn write_raw_header(name: &str, value: impl AsRef<[u8]>, out: &mut Vec<u8>) {
    out.extend_from_slice(name.as_bytes());
    out.extend_from_slice(b": ");
    out.extend_from_slice(value.as_ref());
    out.extend_from_slice(b"\r\n");
}

/// Writes a header, with its name capitalized as in Go. Omits a header with an invalid value: the
/// value came from outside, and the rest of the response is still useful.
fn write_header(name: &str, value: &[u8], out: &mut Vec<u8>) {
    if value.iter().any(|byte| byte.is_ascii_control() && *byte != b'\t') {
        return;
    }
    let mut at_word_start = true;
    out.extend(name.bytes().map(|byte| {
        let first = std::mem::replace(&mut at_word_start, byte == b'-');
        if first { byte.to_ascii_uppercase() } else { byte.to_ascii_lowercase() }
    }));
    out.extend_from_slice(b": ");
    out.extend_from_slice(value);
    out.extend_from_slice(b"\r\n");
}

pub(super) fn write_chunk_size(len: usize, out: &mut Vec<u8>) {
    write!(out, "{len:x}\r\n").expect("writing to a vector cannot fail");
}

#[cfg(test)]
mod tests {
    use super::*;

    const OPTIONS: RequestOptions = RequestOptions { is_http10: false, keep_alive: true };

    fn head(response: &ServerResponse, options: RequestOptions, keep_alive: bool) -> String {
        let mut out = Vec::new();
        let now = WallTime::from_unix_nanos(784_111_777 * 1_000_000_000);
        response.write_head(options, keep_alive, DateCache::default().get(now), &mut out);
        String::from_utf8(out).unwrap()
    }

    fn reply(status: u16, headers: &[(&'static str, &str)]) -> ServerResponse {
        let headers = headers.iter().map(|(name, value)| (*name, (*value).to_owned())).collect();
        Reply { status, headers, body: Bytes::from_static(b"abc") }.into()
    }

    #[test]
    fn response_head_matches_go_format() {
        let response = reply(201, &[("X-Etcd-Cluster-ID", "1f"), ("Bad", "a\nb: c")]);
        assert_eq!(
            head(&response, OPTIONS, true),
            "HTTP/1.1 201 Created\r\nX-Etcd-Cluster-Id: 1f\r\nContent-Length: 3\r\n\
             Date: Sun, 06 Nov 1994 08:49:37 GMT\r\n\r\n"
        );
    }

    #[test]
    fn cached_date_follows_the_clock() {
        let mut last = DateCache::default();
        for millis in [0_i64, 999, 1000, 1000, 90_000, 5000] {
            let now = WallTime::from_unix_nanos(millis * 1_000_000);
            assert_eq!(last.get(now), date(now));
        }
    }

    #[test]
    fn connection_header_reflects_keep_alive() {
        let http10 = RequestOptions { is_http10: true, ..OPTIONS };
        let plain = reply(200, &[]);
        let closing = reply(413, &[("Connection", "close")]);
        for (response, options, keep_alive, expected) in [
            (&plain, OPTIONS, true, None),
            (&plain, OPTIONS, false, Some("close")),
            (&plain, http10, true, Some("keep-alive")),
            (&plain, http10, false, Some("close")),
            (&closing, OPTIONS, false, Some("close")),
        ] {
            let head = head(response, options, keep_alive);
            let values: Vec<_> =
                head.lines().filter_map(|line| line.strip_prefix("Connection: ")).collect();
            assert_eq!(values, Vec::from_iter(expected), "{head}");
        }
    }
}
