//! Buffers an HTTP/1 client connection, and splits its input into request heads and bodies.

use std::io;
use std::mem::{self, MaybeUninit};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use quorate_core::api::limits;
use quorate_core::base::http::framing::BodyFraming;
use quorate_core::base::http::head::{self, HeadEnd, RawHead};
use quorate_core::base::http::{Reply, RequestHead};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::body::BodyError;
use super::buffers;
use super::incoming::RequestSource;

/// Maximum size of one read. Reads go to the stack and are copied from there, so an idle connection
/// holds no buffer.
const READ_BYTES: usize = 8 * 1024;

/// The same for a body of known length, which bypasses the buffer.
const BODY_READ_BYTES: usize = 64 * 1024;

/// Maximum size of chunk extensions and trailers, as in Go (RFC 9112, 7.1.1).
const MAX_FRAMING_BYTES: usize = 16 * 1024;

/// The interim response to `Expect: 100-continue`.
const CONTINUE_RESPONSE: &[u8] = b"HTTP/1.1 100 Continue\r\n\r\n";

/// The start of the HTTP/2 connection preface.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\n";

/// A connection and its unprocessed input.
pub(super) struct BufferedStream<S> {
    stream: S,
    /// The head of the current request, if any, and all bytes received after it.
    buffer: Vec<u8>,
    head_len: usize,
    /// How many bytes of an incomplete head were already searched for its end.
    searched: usize,
    /// The remaining body of the current request.
    body: BodyFraming,
    /// The part of [`CONTINUE_RESPONSE`] that is still to be written.
    unsent_continue: &'static [u8],
    /// Bytes of chunk extensions and trailers beyond the overhead that the content justifies.
    excess_framing_bytes: usize,
    /// Whether the client has closed its sending side.
    closed: bool,
}

/// The properties of a request that affect how its response is framed.
#[derive(Clone, Copy, Debug)]
pub(super) struct RequestOptions {
    pub(super) is_http10: bool,
    /// Whether the connection stays open for another request.
    pub(super) keep_alive: bool,
}

impl<S> BufferedStream<S> {
    pub(super) const fn new(stream: S) -> Self {
        Self {
            stream,
            buffer: Vec::new(),
            head_len: 0,
            searched: 0,
            body: BodyFraming::NONE,
            unsent_continue: &[],
            excess_framing_bytes: 0,
            closed: false,
        }
    }

    /// Whether part of the next head has arrived.
    pub(super) const fn has_buffered(&self) -> bool {
        !self.buffer.is_empty()
    }

    /// Returns the buffer capacity beyond its normal size. Only a long head makes it grow.
    pub(super) const fn grown_bytes(&self) -> usize {
        self.buffer.capacity().saturating_sub(2 * READ_BYTES)
    }

    /// Whether the input starts with the HTTP/2 preface instead of a request head.
    pub(super) fn is_http2(&self) -> bool {
        self.buffer.starts_with(PREFACE)
    }

    pub(super) fn into_parts(self) -> (S, Vec<u8>) {
        (self.stream, self.buffer)
    }

    /// Parses the next head, or returns the error response for it. `None` if it is incomplete.
    pub(super) fn parse_head(
        &mut self,
        limit: usize,
    ) -> Option<Result<(RequestHead, RequestOptions), Reply>> {
        if self.searched == 0 {
            // Old clients send an empty line after a body.
            let blank = self.buffer.iter().take_while(|byte| matches!(byte, b'\r' | b'\n'));
            let blank = blank.count();
            self.buffer.drain(..blank);
        }
        let Some(HeadEnd { length, folds }) = head::find_end(&self.buffer, self.searched) else {
            self.searched = self.buffer.len();
            return (self.searched > limit).then(|| Err(limits::head_too_long(limit)));
        };
        self.searched = 0;
        if length > limit {
            return Some(Err(limits::head_too_long(limit)));
        }
        self.head_len = length;
        let text = &mut self.buffer[..length];
        if folds {
            head::unfold(text);
        }
        Some(match RawHead::parse(text) {
            Ok(received) => {
                self.body = received.body;
                self.excess_framing_bytes = 0;
                self.unsent_continue = if received.waits_to_send { CONTINUE_RESPONSE } else { &[] };
                let options =
                    RequestOptions { is_http10: received.early, keep_alive: received.persistent };
                Ok((received.head(), options))
            }
            Err(cause) => Err(limits::malformed(&cause)),
        })
    }

    /// Discards the current request. Returns false if part of its body is still outstanding, in
    /// which case the start of the next request is unknown.
    pub(super) fn finish_request(&mut self) -> bool {
        let read = self.body.take(&self.buffer[self.head_len..]);
        let is_complete = read.is_ok() && self.body.is_complete();
        self.buffer.drain(..self.head_len + read.unwrap_or(0));
        self.head_len = 0;
        if self.buffer.is_empty() {
            self.release_buffer();
        }
        is_complete
    }

    /// Returns the buffer to the pool.
    fn release_buffer(&mut self) {
        buffers::release(mem::take(&mut self.buffer));
    }

    /// Whether the whole body of the current request has arrived.
    pub(super) fn has_full_body(&self) -> bool {
        let mut remaining = self.body;
        remaining.take(&self.buffer[self.head_len..]).is_ok() && remaining.is_complete()
    }
}

impl<S: AsyncRead + Unpin> BufferedStream<S> {
    /// Reads once. Returns false if the client has closed its sending side or the read failed.
    pub(super) fn poll_read(&mut self, cx: &mut Context<'_>) -> Poll<bool> {
        let mut bytes = [const { MaybeUninit::uninit() }; READ_BYTES];
        let mut read = ReadBuf::uninit(&mut bytes);
        if !ready!(self.poll_read_into(cx, &mut read)) {
            return Poll::Ready(false);
        }
        if self.buffer.capacity() == 0 {
            self.buffer = buffers::acquire();
        }
        self.buffer.extend_from_slice(read.filled());
        Poll::Ready(true)
    }

    /// Reads the next part of a body of which `remaining` bytes are outstanding.
    fn poll_read_body(
        &mut self,
        cx: &mut Context<'_>,
        remaining: u64,
    ) -> Poll<Result<Bytes, BodyError>> {
        let mut bytes = [const { MaybeUninit::uninit() }; BODY_READ_BYTES];
        let len = remaining.min(BODY_READ_BYTES as u64) as usize;
        let mut read = ReadBuf::uninit(&mut bytes[..len]);
        if !ready!(self.poll_read_into(cx, &mut read)) {
            return Poll::Ready(Err(BodyError::truncated()));
        }
        self.body = BodyFraming::Length(remaining - read.filled().len() as u64);
        Poll::Ready(Ok(Bytes::copy_from_slice(read.filled())))
    }

    fn poll_read_into(&mut self, cx: &mut Context<'_>, read: &mut ReadBuf<'_>) -> Poll<bool> {
        if !self.closed {
            let result = ready!(Pin::new(&mut self.stream).poll_read(cx, read));
            self.closed = result.is_err() || read.filled().is_empty();
        }
        Poll::Ready(!self.closed)
    }

    /// Returns the client's next bytes after a protocol upgrade, or `None` at the end.
    pub(super) fn poll_upgraded(&mut self, cx: &mut Context<'_>) -> Poll<Option<Bytes>> {
        self.buffer.drain(..mem::take(&mut self.head_len));
        if self.buffer.is_empty() && !ready!(self.poll_read(cx)) {
            return Poll::Ready(None);
        }
        let data = Bytes::copy_from_slice(&self.buffer);
        self.release_buffer();
        Poll::Ready(Some(data))
    }

    /// Discards input until the client closes the connection. If the server closed it with input
    /// unread, the kernel would reset the connection, and the response might be lost.
    pub(super) fn poll_drain(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        while ready!(self.poll_read(cx)) {
            self.buffer.clear();
        }
        Poll::Ready(())
    }
}

impl<S: AsyncWrite + Unpin> BufferedStream<S> {
    /// Writes `bytes`, advancing the slice past the written part.
    pub(super) fn poll_write(
        &mut self,
        cx: &mut Context<'_>,
        bytes: &mut &[u8],
    ) -> Poll<io::Result<()>> {
        while !bytes.is_empty() {
            let written = ready!(Pin::new(&mut self.stream).poll_write(cx, bytes))?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            *bytes = &bytes[written..];
        }
        Poll::Ready(Ok(()))
    }

    pub(super) fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    pub(super) fn poll_shutdown(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }

    /// Sends `100 Continue` if the client is waiting for it.
    fn poll_continue(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.unsent_continue.is_empty() {
            return Poll::Ready(Ok(()));
        }
        let mut remaining = self.unsent_continue;
        let written = self.poll_write(cx, &mut remaining);
        self.unsent_continue = remaining;
        ready!(written)?;
        self.poll_flush(cx)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> RequestSource for BufferedStream<S> {
    fn head(&self) -> &[u8] {
        &self.buffer[..self.head_len]
    }

    fn can_upgrade(&self) -> bool {
        self.body.is_complete()
    }

    fn remaining(&self) -> Option<u64> {
        match self.body {
            BodyFraming::Length(remaining) => Some(remaining),
            BodyFraming::Chunked(_) => self.body.is_complete().then_some(0),
        }
    }

    fn buffered(&self) -> Option<&[u8]> {
        let BodyFraming::Length(remaining) = self.body else { return None };
        let remaining = usize::try_from(remaining).ok()?;
        self.buffer.get(self.head_len..self.head_len.checked_add(remaining)?)
    }

    fn release(&mut self) {
        if self.buffered().is_some_and(|body| self.head_len + body.len() == self.buffer.len()) {
            self.head_len = 0;
            self.body = BodyFraming::NONE;
            self.release_buffer();
        }
    }

    fn poll_chunk(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, BodyError>>> {
        while !self.body.is_complete() {
            if self.buffer.len() > self.head_len {
                // The client has started its body without waiting for `100 Continue`.
                self.unsent_continue = &[];
                let mut content = Vec::new();
                let sent = &self.buffer[self.head_len..];
                let Ok(read) = self.body.read(sent, |chunk| content.extend_from_slice(chunk))
                else {
                    return Poll::Ready(Some(Err(BodyError::truncated())));
                };
                // A one-byte chunk takes six bytes on the wire.
                self.excess_framing_bytes =
                    (self.excess_framing_bytes + read).saturating_sub(6 * content.len());
                if self.excess_framing_bytes > MAX_FRAMING_BYTES {
                    return Poll::Ready(Some(Err(BodyError::truncated())));
                }
                if read == sent.len() {
                    self.buffer.truncate(self.head_len);
                } else {
                    self.buffer.drain(self.head_len..self.head_len + read);
                }
                if !content.is_empty() {
                    return Poll::Ready(Some(Ok(content.into())));
                }
            } else if ready!(self.poll_continue(cx)).is_err() {
                return Poll::Ready(Some(Err(BodyError::truncated())));
            } else if let BodyFraming::Length(remaining) = self.body {
                return self.poll_read_body(cx, remaining).map(Some);
            } else if !ready!(self.poll_read(cx)) {
                return Poll::Ready(Some(Err(BodyError::truncated())));
            }
        }
        Poll::Ready(None)
    }

    fn poll_closed(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        // Unread input means that the client is still connected.
        if !self.body.is_complete() || self.buffer.len() > self.head_len {
            return Poll::Pending;
        }
        // The raw head is no longer needed, and long polls can wait a long time.
        self.release_buffer();
        self.head_len = 0;
        if ready!(self.poll_read(cx)) { Poll::Pending } else { Poll::Ready(()) }
    }
}
