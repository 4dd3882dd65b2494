//! Coalesces the HTTP/2 responses of one connection into fewer writes.
//!
//! Several calls often complete at the same time. Each wakes the connection's task, which would
//! write that response alone. So the first write yields until the other ready tasks have run.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Maximum number of bytes that are held back for the next write.
const MAX_BUFFERED_BYTES: usize = 4096;

/// A stream adapter that yields once before writing, and buffers short writes.
pub(super) struct CoalescingStream<S> {
    stream: S,
    /// Whether the next write yields first.
    must_yield: bool,
    /// Whether the last write was too long for the buffer.
    was_long: bool,
    /// Short writes that are sent with the next long write or flush.
    buffer: Vec<u8>,
}

impl<S> CoalescingStream<S> {
    pub(super) const fn new(stream: S) -> Self {
        Self { stream, must_yield: true, was_long: false, buffer: Vec::new() }
    }

    fn poll_yield(&mut self, cx: &Context<'_>) -> Poll<()> {
        if !std::mem::take(&mut self.must_yield) {
            return Poll::Ready(());
        }
        // A task that wakes itself runs after all other ready tasks.
        cx.waker().wake_by_ref();
        Poll::Pending
    }
}

impl<S: AsyncWrite + Unpin> CoalescingStream<S> {
    /// Writes the buffer, then as much of `bytes` as possible. Returns the count for `bytes`.
    fn poll_write_all(&mut self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        while !(self.buffer.is_empty() && bytes.is_empty()) {
            let slices = [IoSlice::new(&self.buffer), IoSlice::new(bytes)];
            let stream = Pin::new(&mut self.stream);
            let written = ready!(stream.poll_write_vectored(cx, &slices))?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            let from_buffer = written.min(self.buffer.len());
            self.buffer.drain(..from_buffer);
            if written > from_buffer {
                return Poll::Ready(Ok(written - from_buffer));
            }
        }
        Poll::Ready(Ok(0))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for CoalescingStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for CoalescingStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_yield(cx));
        self.was_long = self.buffer.len() + bytes.len() > MAX_BUFFERED_BYTES;
        if !self.was_long {
            self.buffer.extend_from_slice(bytes);
            return Poll::Ready(Ok(bytes.len()));
        }
        self.poll_write_all(cx, bytes)
    }

    /// Makes h2 copy responses of up to 1 KiB into one buffer, instead of writing each separately.
    fn is_write_vectored(&self) -> bool {
        false
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_write_all(cx, &[]))?;
        // h2 flushes after each full frame of a long response. Without a yield between them, one
        // stream carries about a tenth more watch events.
        self.must_yield = !self.was_long;
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_write_all(cx, &[]))?;
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::Waker;

    use super::*;

    /// Accepts at most 1,000 bytes per write, and counts the writes.
    #[derive(Default)]
    struct ShortWriter {
        text: Vec<u8>,
        writes: usize,
    }

    impl AsyncWrite for ShortWriter {
        fn poll_write(
            mut self: Pin<&mut Self>,
            _: &mut Context<'_>,
            bytes: &[u8],
        ) -> Poll<io::Result<usize>> {
            let taken = bytes.len().min(1000);
            self.text.extend_from_slice(&bytes[..taken]);
            self.writes += 1;
            Poll::Ready(Ok(taken))
        }

        fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }

        fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }
    }

    #[test]
    fn short_writes_yield_once_and_are_coalesced() {
        let mut cx = Context::from_waker(Waker::noop());
        let mut stream = pin!(CoalescingStream::new(ShortWriter::default()));
        for round in 1..4 {
            assert!(stream.as_mut().poll_write(&mut cx, b"a").is_pending());
            assert!(stream.as_mut().poll_write(&mut cx, b"b").is_ready());
            assert!(stream.as_mut().poll_write(&mut cx, b"c").is_ready());
            assert_eq!(stream.stream.writes, round - 1);
            assert!(stream.as_mut().poll_flush(&mut cx).is_ready());
            assert_eq!(stream.stream.writes, round);
        }
        assert_eq!(stream.stream.text, b"bcbcbc");
    }

    #[test]
    fn frames_of_a_long_response_yield_only_once() {
        let mut cx = Context::from_waker(Waker::noop());
        let mut stream = pin!(CoalescingStream::new(ShortWriter::default()));
        let frame = [0; MAX_BUFFERED_BYTES + 1];
        assert!(stream.as_mut().poll_write(&mut cx, &frame).is_pending());
        for bytes in [&frame[..], &frame, b"end"] {
            assert!(stream.as_mut().poll_write(&mut cx, bytes).is_ready());
            assert!(stream.as_mut().poll_flush(&mut cx).is_ready());
        }
        assert!(stream.as_mut().poll_write(&mut cx, b"next").is_pending());
    }

    #[test]
    fn long_write_follows_buffered_bytes() {
        let mut cx = Context::from_waker(Waker::noop());
        let mut stream = pin!(CoalescingStream::new(ShortWriter::default()));
        assert!(stream.as_mut().poll_write(&mut cx, b"").is_pending());
        let text: Vec<u8> = (0..20_000).map(|at| (at % 251) as u8).collect();
        let mut at = 0;
        let mut sizes = [3000, 50, 9000].into_iter().cycle();
        while at < text.len() {
            let end = (at + sizes.next().unwrap()).min(text.len());
            let Poll::Ready(Ok(taken)) = stream.as_mut().poll_write(&mut cx, &text[at..end]) else {
                panic!("the writer never blocks")
            };
            assert!(taken > 0);
            at += taken;
        }
        assert!(stream.as_mut().poll_flush(&mut cx).is_ready());
        assert!(stream.stream.text == text);
    }
}
