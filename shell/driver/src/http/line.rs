//! The connection of a client, with what it has sent and was not processed yet.

use std::io;
use std::mem::{self, MaybeUninit};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use quorate_core::api::limits;
use quorate_core::base::http::extent::Extent;
use quorate_core::base::http::received::{self, End, Received};
use quorate_core::base::http::{Head, Reply};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::body::Broken;
use super::buffers;
use super::incoming::Source;

/// The most bytes that one read takes. They are read to the stack and copied from there. So a
/// connection that waits for its next request holds no buffer.
const READ_BYTES: usize = 8 * 1024;

/// The most bytes of chunk extensions and trailers, as in Go (RFC 9112, 7.1.1).
const FRAMING_MAX: usize = 16 * 1024;

/// What a client sends to let it begin with the body.
const GO_ON: &[u8] = b"HTTP/1.1 100 Continue\r\n\r\n";

/// What clients send first that speak HTTP/2.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\n";

/// A connection.
pub(super) struct Line<S> {
    stream: S,
    /// The head of the current request, if there is one, and all that came after it.
    arrived: Vec<u8>,
    /// The length of that head.
    head: usize,
    /// How much of an incomplete head was searched for its end.
    searched: usize,
    /// What is left of the body of the current request.
    body: Extent,
    /// What is left of [`GO_ON`].
    go_on: &'static [u8],
    /// Bytes of chunk extensions and trailers that the content of the body does not make up for.
    framing: usize,
    /// Whether the client has closed its sending side.
    closed: bool,
}

/// What an answer depends on besides the request itself.
#[derive(Clone, Copy, Debug)]
pub(super) struct Terms {
    /// Whether the client speaks HTTP/1.0.
    pub(super) early: bool,
    /// Whether the client wants to send another request.
    pub(super) persistent: bool,
}

impl<S> Line<S> {
    pub(super) const fn new(stream: S) -> Self {
        Self {
            stream,
            arrived: Vec::new(),
            head: 0,
            searched: 0,
            body: Extent::NONE,
            go_on: &[],
            framing: 0,
            closed: false,
        }
    }

    /// Whether a part of the next head has arrived.
    pub(super) const fn has_begun(&self) -> bool {
        !self.arrived.is_empty()
    }

    /// Bytes of the buffer beyond one read. Only a long head makes it grow.
    pub(super) const fn grown_bytes(&self) -> usize {
        self.arrived.capacity().saturating_sub(2 * READ_BYTES)
    }

    /// Whether the client speaks HTTP/2. The next head is then none.
    pub(super) fn is_http2(&self) -> bool {
        self.arrived.starts_with(PREFACE)
    }

    /// The connection, and what has arrived.
    pub(super) fn into_parts(self) -> (S, Vec<u8>) {
        (self.stream, self.arrived)
    }

    /// Returns the next request, or the answer to what is none. `None` if the head is incomplete.
    pub(super) fn take_head(&mut self, limit: usize) -> Option<Result<(Head, Terms), Reply>> {
        if self.searched == 0 {
            // Old clients send an empty line after a body.
            let blank = self.arrived.iter().take_while(|byte| matches!(byte, b'\r' | b'\n'));
            let blank = blank.count();
            self.arrived.drain(..blank);
        }
        let Some(End { length, folds }) = received::find_end(&self.arrived, self.searched) else {
            self.searched = self.arrived.len();
            return (self.searched > limit).then(|| Err(limits::head_too_long(limit)));
        };
        self.searched = 0;
        if length > limit {
            return Some(Err(limits::head_too_long(limit)));
        }
        self.head = length;
        let text = &mut self.arrived[..length];
        if folds {
            received::unfold(text);
        }
        Some(match Received::parse(text) {
            Ok(received) => {
                (self.body, self.framing) = (received.body, 0);
                self.go_on = if received.waits_to_send { GO_ON } else { &[] };
                let terms = Terms { early: received.early, persistent: received.persistent };
                Ok((received.head(), terms))
            }
            Err(cause) => Err(limits::malformed(&cause)),
        })
    }

    /// Forgets the current request. Returns false if a part of its body is still to come, so that
    /// the next request cannot be found.
    pub(super) fn finish(&mut self) -> bool {
        let read = self.body.take(&self.arrived[self.head..]);
        let whole = read.is_ok() && self.body.is_over();
        self.arrived.drain(..self.head + read.unwrap_or(0));
        self.head = 0;
        if self.arrived.is_empty() {
            self.forget_buffer();
        }
        whole
    }

    /// Lets other connections use the memory of what has arrived.
    fn forget_buffer(&mut self) {
        buffers::give_back(mem::take(&mut self.arrived));
    }

    /// Whether the body of the current request has arrived.
    pub(super) fn has_whole_body(&self) -> bool {
        let mut left = self.body;
        left.take(&self.arrived[self.head..]).is_ok() && left.is_over()
    }
}

impl<S: AsyncRead + Unpin> Line<S> {
    /// Reads once. Returns false if the client has closed its sending side, or the connection has
    /// failed.
    pub(super) fn poll_read(&mut self, cx: &mut Context<'_>) -> Poll<bool> {
        if self.closed {
            return Poll::Ready(false);
        }
        let mut bytes = [const { MaybeUninit::<u8>::uninit() }; READ_BYTES];
        let mut buffer = ReadBuf::uninit(&mut bytes);
        let read = ready!(Pin::new(&mut self.stream).poll_read(cx, &mut buffer));
        self.closed = read.is_err() || buffer.filled().is_empty();
        if self.arrived.capacity() == 0 {
            self.arrived = buffers::take();
        }
        self.arrived.extend_from_slice(buffer.filled());
        Poll::Ready(!self.closed)
    }

    /// Returns what the client sends after an upgrade to another protocol, or `None` at the end.
    pub(super) fn poll_upgraded(&mut self, cx: &mut Context<'_>) -> Poll<Option<Bytes>> {
        self.arrived.drain(..mem::take(&mut self.head));
        if self.arrived.is_empty() && !ready!(self.poll_read(cx)) {
            return Poll::Ready(None);
        }
        let arrived = Bytes::copy_from_slice(&self.arrived);
        self.forget_buffer();
        Poll::Ready(Some(arrived))
    }

    /// Reads and forgets what the client still sends, until it has closed the connection. If the
    /// connection were closed first, the system would reset it, and the answer might be lost.
    pub(super) fn poll_drain(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        while ready!(self.poll_read(cx)) {
            self.arrived.clear();
        }
        Poll::Ready(())
    }
}

impl<S: AsyncWrite + Unpin> Line<S> {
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
    fn poll_go_on(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.go_on.is_empty() {
            return Poll::Ready(Ok(()));
        }
        let mut left = self.go_on;
        let written = self.poll_write(cx, &mut left);
        self.go_on = left;
        ready!(written)?;
        self.poll_flush(cx)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Source for Line<S> {
    fn head(&self) -> &[u8] {
        &self.arrived[..self.head]
    }

    fn can_upgrade(&self) -> bool {
        self.body.is_over()
    }

    fn left(&self) -> Option<u64> {
        match self.body {
            Extent::Length(left) => Some(left),
            Extent::Chunked(_) => self.body.is_over().then_some(0),
        }
    }

    fn whole(&self) -> Option<&[u8]> {
        let Extent::Length(left) = self.body else { return None };
        let left = usize::try_from(left).ok()?;
        self.arrived.get(self.head..self.head.checked_add(left)?)
    }

    fn release(&mut self) {
        if self.whole().is_some_and(|body| self.head + body.len() == self.arrived.len()) {
            (self.head, self.body) = (0, Extent::NONE);
            self.forget_buffer();
        }
    }

    fn poll_part(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, Broken>>> {
        while !self.body.is_over() {
            if self.arrived.len() > self.head {
                // The client has begun without waiting.
                self.go_on = &[];
                let mut content = Vec::new();
                let sent = &self.arrived[self.head..];
                let Ok(read) = self.body.read(sent, |part| content.extend_from_slice(part)) else {
                    return Poll::Ready(Some(Err(Broken::cut_off())));
                };
                // A chunk of one byte has five around it.
                self.framing = (self.framing + read).saturating_sub(6 * content.len());
                if self.framing > FRAMING_MAX {
                    return Poll::Ready(Some(Err(Broken::cut_off())));
                }
                if read == sent.len() {
                    self.arrived.truncate(self.head);
                } else {
                    self.arrived.drain(self.head..self.head + read);
                }
                if !content.is_empty() {
                    return Poll::Ready(Some(Ok(content.into())));
                }
            } else {
                let ready = ready!(self.poll_go_on(cx)).is_ok() && ready!(self.poll_read(cx));
                if !ready {
                    return Poll::Ready(Some(Err(Broken::cut_off())));
                }
            }
        }
        Poll::Ready(None)
    }

    fn poll_closed(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        // Further requests have arrived, so the client is still there.
        if !self.body.is_over() || self.arrived.len() > self.head {
            return Poll::Pending;
        }
        // The text of the head has done its service, and such requests wait for long.
        self.forget_buffer();
        self.head = 0;
        if ready!(self.poll_read(cx)) { Poll::Pending } else { Poll::Ready(()) }
    }
}
