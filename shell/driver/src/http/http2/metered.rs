//! Meters the traffic of a connection that h2 owns, and limits how much h2 reads per poll.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::frame::{
    CONTINUATION, END_HEADERS, FRAME_HEADER_LEN, FrameHeader, HEADERS, PREFACE_LEN,
};
use crate::concurrency::sync::lock;

/// Maximum bytes read before the connection yields to its streams. h2 buffers its input outside the
/// budget until a stream consumes it.
const MAX_READ_PER_POLL: usize = 128 << 10;

/// The traffic since the last [`Meter::take`], and the current state of the connection.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Traffic {
    pub(super) read: usize,
    pub(super) written: usize,
    pub(super) has_completed_head: bool,
    /// Whether a request head is partially received.
    pub(super) is_in_head: bool,
    /// Bytes of that head received so far.
    pub(super) head_bytes: usize,
    /// Whether the last write was blocked.
    pub(super) is_blocked: bool,
    pub(super) is_paused: bool,
    /// See [`Meter::linger`].
    lingers: bool,
}

/// Reports the traffic of a [`MeteredStream`].
#[derive(Clone, Default)]
pub(super) struct Meter(Arc<Mutex<Traffic>>);

impl Meter {
    /// While reads are paused, they are pending, and no input wakes the task.
    pub(super) fn pause_reads(&self, is_paused: bool) {
        lock(&self.0).is_paused = is_paused;
    }

    /// Makes the shutdown of the stream wait until the client has closed too.
    ///
    /// A client sends window updates while it reads. A closed socket would respond to them with a reset,
    /// which discards the end of a backup that is still in the buffers.
    pub(super) fn linger(&self) {
        lock(&self.0).lingers = true;
    }

    /// Returns the traffic and resets its counters.
    pub(super) fn take(&self) -> Traffic {
        let mut traffic = lock(&self.0);
        let next = Traffic { read: 0, written: 0, has_completed_head: false, ..*traffic };
        std::mem::replace(&mut traffic, next)
    }
}

pub(super) struct MeteredStream<S> {
    stream: S,
    meter: Meter,
    frame: FramePosition,
    /// Whether anything was written since the last flush. h2 flushes whenever it is polled.
    is_dirty: bool,
    is_shut_down: bool,
}

/// The position in the sequence of frames.
struct FramePosition {
    /// Payload bytes left in the current frame.
    remaining: usize,
    /// The header of the current frame, overwritten by the first `filled` bytes of the next one.
    header: [u8; FRAME_HEADER_LEN],
    filled: usize,
}

impl FramePosition {
    fn advance(&mut self, mut bytes: &[u8], traffic: &mut Traffic) {
        while !bytes.is_empty() {
            if self.remaining == 0 {
                let len = bytes.len().min(FRAME_HEADER_LEN - self.filled);
                self.header[self.filled..][..len].copy_from_slice(&bytes[..len]);
                self.filled = (self.filled + len) % FRAME_HEADER_LEN;
                bytes = &bytes[len..];
                if self.filled > 0 {
                    return;
                }
                let FrameHeader { length, kind, .. } = FrameHeader::parse(&self.header);
                self.remaining = length;
                traffic.is_in_head |= kind == HEADERS;
            }
            let len = bytes.len().min(self.remaining);
            self.remaining -= len;
            bytes = &bytes[len..];
            if traffic.is_in_head {
                traffic.head_bytes += len;
                let FrameHeader { kind, flags, .. } = FrameHeader::parse(&self.header);
                let is_last = matches!(kind, HEADERS | CONTINUATION) && flags & END_HEADERS != 0;
                if is_last && self.remaining == 0 {
                    traffic.is_in_head = false;
                    traffic.head_bytes = 0;
                    traffic.has_completed_head = true;
                }
            }
        }
    }
}

impl<S> MeteredStream<S> {
    /// `buffered` holds the bytes already read from the connection.
    pub(super) fn new(stream: S, buffered: &[u8]) -> (Self, Meter) {
        let meter = Meter::default();
        let mut frame =
            FramePosition { remaining: PREFACE_LEN, header: [0; FRAME_HEADER_LEN], filled: 0 };
        frame.advance(buffered, &mut lock(&meter.0));
        (Self { stream, meter: meter.clone(), frame, is_dirty: false, is_shut_down: false }, meter)
    }

    fn record(&mut self, written: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        let mut traffic = lock(&self.meter.0);
        traffic.is_blocked = written.is_pending();
        if let Poll::Ready(Ok(bytes)) = written {
            traffic.written += bytes;
            self.is_dirty = true;
        }
        written
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for MeteredStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { stream, meter, frame, .. } = &mut *self;
        let mut traffic = lock(&meter.0);
        if traffic.is_paused {
            return Poll::Pending;
        }
        if traffic.read >= MAX_READ_PER_POLL {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        let before = buffer.filled().len();
        ready!(Pin::new(stream).poll_read(cx, buffer))?;
        let read = &buffer.filled()[before..];
        traffic.read += read.len();
        frame.advance(read, &mut traffic);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for MeteredStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(cx, bytes);
        self.record(written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(cx, slices);
        self.record(written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if !self.is_dirty {
            return Poll::Ready(Ok(()));
        }
        let flushed = Pin::new(&mut self.stream).poll_flush(cx);
        self.is_dirty = flushed.is_pending();
        lock(&self.meter.0).is_blocked = flushed.is_pending();
        flushed
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if !self.is_shut_down {
            ready!(Pin::new(&mut self.stream).poll_shutdown(cx))?;
            self.is_shut_down = true;
        }
        while lock(&self.meter.0).lingers {
            let mut discarded = [0; 1024];
            let mut buffer = ReadBuf::new(&mut discarded);
            ready!(self.as_mut().poll_read(cx, &mut buffer))?;
            if buffer.filled().is_empty() {
                break;
            }
        }
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn head_lasts_from_first_frame_header_to_last_byte() {
        let settings = b"\0\0\0\x04\0\0\0\0\0";
        let head = b"\0\0\x02\x01\0\0\0\0\x01ab\0\0\x01\x09\x04\0\0\0\x01c";
        let data = b"\0\0\x03\0\x05\0\0\0\x01abc";
        let bytes = [&[b'x'; PREFACE_LEN][..], settings, head, data].concat();
        let start = PREFACE_LEN + settings.len();
        for len in 0..=bytes.len() {
            for step in [1, 4, 100] {
                let (mut metered, meter) = MeteredStream::new((), &[]);
                for chunk in bytes[..len].chunks(step) {
                    metered.frame.advance(chunk, &mut lock(&meter.0));
                }
                let traffic = meter.take();
                assert_eq!(
                    traffic.is_in_head,
                    (start + FRAME_HEADER_LEN..start + head.len()).contains(&len)
                );
                assert_eq!(traffic.has_completed_head, len >= start + head.len());
            }
        }
    }
}
