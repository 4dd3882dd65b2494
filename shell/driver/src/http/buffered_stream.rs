//! The connection of a client, with what it has sent and was not processed yet.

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

/// The most bytes that one read takes. They are read to the stack and copied from there. So a
/// connection that waits for its next request holds no buffer.
const READ_BYTES: usize = 8 * 1024;

/// The most bytes of chunk extensions and trailers, as in Go (RFC 9112, 7.1.1).
const MAX_FRAMING_BYTES: usize = 16 * 1024;

/// What a client sends to let it begin with the body.
const CONTINUE_RESPONSE: &[u8] = b"HTTP/1.1 100 Continue\r\n\r\n";

/// What clients send first that speak HTTP/2.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\n";

/// A connection.
pub(super) struct BufferedStream<S> {
    stream: S,
    /// The head of the current request, if there is one, and all that came after it.
    buffer: Vec<u8>,
    /// The length of that head.
    head_len: usize,
    /// How much of an incomplete head was searched for its end.
    searched: usize,
    /// What is left of the body of the current request.
    body: BodyFraming,
    /// What is left of [`CONTINUE_RESPONSE`].
    unsent_continue: &'static [u8],
    /// Bytes of chunk extensions and trailers that the content of the body does not make up for.
    framing: usize,
    /// Whether the client has closed its sending side.
    closed: bool,
}

/// What an answer depends on besides the request itself.
#[derive(Clone, Copy, Debug)]
pub(super) struct RequestOptions {
    /// Whether the client speaks HTTP/1.0.
    pub(super) is_http10: bool,
    /// Whether the client wants to send another request.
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
            framing: 0,
            closed: false,
        }
    }

    /// Whether a part of the next head has arrived.
    pub(super) const fn has_buffered(&self) -> bool {
        !self.buffer.is_empty()
    }

    /// Bytes of the buffer beyond one read. Only a long head makes it grow.
    pub(super) const fn grown_bytes(&self) -> usize {
        self.buffer.capacity().saturating_sub(2 * READ_BYTES)
    }

    /// Whether the client speaks HTTP/2. The next head is then none.
    pub(super) fn is_http2(&self) -> bool {
        self.buffer.starts_with(PREFACE)
    }

    /// The connection, and what has arrived.
    pub(super) fn into_parts(self) -> (S, Vec<u8>) {
        (self.stream, self.buffer)
    }

    /// Returns the next request, or the answer to what is none. `None` if the head is incomplete.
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
                (self.body, self.framing) = (received.body, 0);
                self.unsent_continue = if received.waits_to_send { CONTINUE_RESPONSE } else { &[] };
                let options =
                    RequestOptions { is_http10: received.early, keep_alive: received.persistent };
                Ok((received.head(), options))
            }
            Err(cause) => Err(limits::malformed(&cause)),
        })
    }

    /// Forgets the current request. Returns false if a part of its body is still to come, so that
    /// the next request cannot be found.
    pub(super) fn finish_request(&mut self) -> bool {
        let read = self.body.take(&self.buffer[self.head_len..]);
        let is_complete = read.is_ok() && self.body.is_over();
        self.buffer.drain(..self.head_len + read.unwrap_or(0));
        self.head_len = 0;
        if self.buffer.is_empty() {
            self.release_buffer();
        }
        is_complete
    }

    /// Lets other connections use the memory of what has arrived.
    fn release_buffer(&mut self) {
        buffers::release(mem::take(&mut self.buffer));
    }

    /// Whether the body of the current request has arrived.
    pub(super) fn has_full_body(&self) -> bool {
        let mut remaining = self.body;
        remaining.take(&self.buffer[self.head_len..]).is_ok() && remaining.is_over()
    }
}

impl<S: AsyncRead + Unpin> BufferedStream<S> {
    /// Reads once. Returns false if the client has closed its sending side, or the connection has
    /// failed.
    pub(super) fn poll_read(&mut self, cx: &mut Context<'_>) -> Poll<bool> {
        if self.closed {
            return Poll::Ready(false);
        }
        let mut bytes = [const { MaybeUninit::<u8>::uninit() }; READ_BYTES];
        let mut read_buf = ReadBuf::uninit(&mut bytes);
        let read = ready!(Pin::new(&mut self.stream).poll_read(cx, &mut read_buf));
        self.closed = read.is_err() || read_buf.filled().is_empty();
        if self.buffer.capacity() == 0 {
            self.buffer = buffers::acquire();
        }
        self.buffer.extend_from_slice(read_buf.filled());
        Poll::Ready(!self.closed)
    }

    /// Returns what the client sends after an upgrade to another protocol, or `None` at the end.
    pub(super) fn poll_upgraded(&mut self, cx: &mut Context<'_>) -> Poll<Option<Bytes>> {
        self.buffer.drain(..mem::take(&mut self.head_len));
        if self.buffer.is_empty() && !ready!(self.poll_read(cx)) {
            return Poll::Ready(None);
        }
        let data = Bytes::copy_from_slice(&self.buffer);
        self.release_buffer();
        Poll::Ready(Some(data))
    }

    /// Reads and forgets what the client still sends, until it has closed the connection. If the
    /// connection were closed first, the system would reset it, and the answer might be lost.
    pub(super) fn poll_drain(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        while ready!(self.poll_read(cx)) {
            self.buffer.clear();
        }
        Poll::Ready(())
    }
}

impl<S: AsyncWrite + Unpin> BufferedStream<S> {
    /// Writes `bytes`, and removes from them what was written.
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

    /// Lets the client send its body, if it waits for that.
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
        self.body.is_over()
    }

    fn remaining(&self) -> Option<u64> {
        match self.body {
            BodyFraming::Length(remaining) => Some(remaining),
            BodyFraming::Chunked(_) => self.body.is_over().then_some(0),
        }
    }

    fn buffered(&self) -> Option<&[u8]> {
        let BodyFraming::Length(remaining) = self.body else { return None };
        let remaining = usize::try_from(remaining).ok()?;
        self.buffer.get(self.head_len..self.head_len.checked_add(remaining)?)
    }

    fn release(&mut self) {
        if self.buffered().is_some_and(|body| self.head_len + body.len() == self.buffer.len()) {
            (self.head_len, self.body) = (0, BodyFraming::NONE);
            self.release_buffer();
        }
    }

    fn poll_chunk(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, BodyError>>> {
        while !self.body.is_over() {
            if self.buffer.len() > self.head_len {
                // The client has begun without waiting.
                self.unsent_continue = &[];
                let mut content = Vec::new();
                let sent = &self.buffer[self.head_len..];
                let Ok(read) = self.body.read(sent, |chunk| content.extend_from_slice(chunk))
                else {
                    return Poll::Ready(Some(Err(BodyError::truncated())));
                };
                // A chunk of one byte has five around it.
                self.framing = (self.framing + read).saturating_sub(6 * content.len());
                if self.framing > MAX_FRAMING_BYTES {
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
            } else {
                let ready = ready!(self.poll_continue(cx)).is_ok() && ready!(self.poll_read(cx));
                if !ready {
                    return Poll::Ready(Some(Err(BodyError::truncated())));
                }
            }
        }
        Poll::Ready(None)
    }

    fn poll_closed(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        // Further requests have arrived, so the client is still there.
        if !self.body.is_over() || self.buffer.len() > self.head_len {
            return Poll::Pending;
        }
        // The text of the head has done its service, and such requests wait for long.
        self.release_buffer();
        self.head_len = 0;
        if ready!(self.poll_read(cx)) { Poll::Pending } else { Poll::Ready(()) }
    }
}
