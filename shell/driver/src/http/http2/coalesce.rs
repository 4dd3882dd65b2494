//! Coalesces the HTTP/2 responses of one connection into fewer writes.
//!
//! Several calls often complete at the same time. Each wakes the connection's task, which would
//! write that response alone. So the first write yields until the other ready tasks have run.
//!
//! h2 also flushes each frame of a long response, and most clients allow only frames of 16 KiB. A copy of
//! a frame costs less than its system call, and than the wakeup of the reader. So a few are written together.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use quorate_core::api::budget::Reservation;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Maximum number of bytes of short writes that are held back for the next write.
const MAX_BUFFERED_BYTES: usize = 4096;

/// A write of this length is the rest of a full frame, after the first KiB that h2 has copied. More
/// frames usually follow it.
const FULL_FRAME_BYTES: usize = 15 << 10;

/// Maximum number of bytes that are held back with full frames: seven, and the start of the eighth.
const MAX_BURST_BYTES: usize = 116 << 10;

/// During a burst, a write of this length counts as part of a long response. A shorter one is not delayed.
const MIN_DEFERRED_BYTES: usize = 1 << 10;

/// A stream adapter that yields once before writing, and buffers short writes.
pub(super) struct CoalescingStream<S> {
    stream: S,
    /// Whether the next write yields first.
    must_yield: bool,
    /// Whether the last write was no short one, or did not fit into the buffer.
    was_long: bool,
    /// The bytes that are sent with the next write that does not fit, or with a flush.
    buffer: Vec<u8>,
    unflushed: Unflushed,
    /// Covers the larger buffer for full frames, and is empty without it.
    burst: Reservation,
}

/// The last write since the last flush.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Unflushed {
    #[default]
    Nothing,
    /// Part of a burst, which stays in the buffer at the next flush.
    Deferred,
    Other,
}

impl<S> CoalescingStream<S> {
    pub(super) fn new(stream: S, burst: Reservation) -> Self {
        let (buffer, unflushed) = (Vec::new(), Unflushed::Nothing);
        Self { stream, must_yield: true, was_long: false, buffer, unflushed, burst }
    }

    /// Whether `len` more bytes may be buffered. Enlarges the buffer for a full frame, if the budget allows.
    fn make_room(&mut self, len: usize) -> bool {
        let is_full_frame = (FULL_FRAME_BYTES..MAX_BURST_BYTES / 2).contains(&len);
        if is_full_frame && self.burst.bytes() == 0 && self.burst.account().fits(MAX_BURST_BYTES) {
            self.burst.set(MAX_BURST_BYTES);
            self.buffer.reserve_exact(MAX_BURST_BYTES - self.buffer.len());
        }
        self.buffer.len() + len <= self.burst.bytes().max(MAX_BUFFERED_BYTES)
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
        let has_room = self.make_room(bytes.len());
        self.was_long = !has_room || bytes.len() > MAX_BUFFERED_BYTES;
        let is_deferred = has_room && self.burst.bytes() > 0 && bytes.len() >= MIN_DEFERRED_BYTES;
        self.unflushed = if is_deferred { Unflushed::Deferred } else { Unflushed::Other };
        if has_room {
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
        let last_write = std::mem::take(&mut self.unflushed);
        let continues_burst = self.burst.bytes() > 0 && last_write != Unflushed::Nothing;
        if continues_burst {
            // h2 flushes whenever it is polled. So if no frame follows, the next poll ends the burst.
            cx.waker().wake_by_ref();
        }
        if last_write == Unflushed::Deferred {
            return Poll::Ready(Ok(()));
        }
        ready!(self.poll_write_all(cx, &[]))?;
        if self.burst.bytes() > 0 && !continues_burst {
            self.buffer = Vec::new();
            self.burst.set(0);
        }
        // Without a yield between the frames of a long response, one stream carries about a tenth more
        // watch events.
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

    use quorate_core::api::budget::Budget;

    use super::*;

    fn coalescing(max_write: usize, budget: usize) -> CoalescingStream<ShortWriter> {
        let burst = Budget::new(budget).connect(0).unwrap().account().responses().charge(0);
        CoalescingStream::new(ShortWriter { max_write, text: Vec::new(), writes: 0 }, burst)
    }

    /// Limits the length of each write, and counts the writes.
    struct ShortWriter {
        max_write: usize,
        text: Vec<u8>,
        writes: usize,
    }

    impl AsyncWrite for ShortWriter {
        fn poll_write(
            mut self: Pin<&mut Self>,
            _: &mut Context<'_>,
            bytes: &[u8],
        ) -> Poll<io::Result<usize>> {
            let taken = bytes.len().min(self.max_write);
            self.text.extend_from_slice(&bytes[..taken]);
            self.writes += 1;
            Poll::Ready(Ok(taken))
        }

        fn poll_write_vectored(
            self: Pin<&mut Self>,
            cx: &mut Context<'_>,
            slices: &[IoSlice<'_>],
        ) -> Poll<io::Result<usize>> {
            self.poll_write(cx, &Vec::from_iter(slices.iter().flat_map(|it| it.iter().copied())))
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
        let mut stream = pin!(coalescing(1000, 1 << 20));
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
        let mut stream = pin!(coalescing(1000, 1 << 20));
        let frame = [0; MAX_BUFFERED_BYTES + 1];
        assert!(stream.as_mut().poll_write(&mut cx, &frame).is_pending());
        for bytes in [&frame[..], &frame, b"end"] {
            assert!(stream.as_mut().poll_write(&mut cx, bytes).is_ready());
            assert!(stream.as_mut().poll_flush(&mut cx).is_ready());
        }
        assert!(stream.as_mut().poll_write(&mut cx, b"next").is_pending());
    }

    /// Writes and flushes frames as h2 does, and then flushes once more, as its next poll would.
    fn write_full_frames(stream: &mut CoalescingStream<ShortWriter>, count: u8) {
        let (mut cx, mut stream) = (Context::from_waker(Waker::noop()), Pin::new(stream));
        assert!(stream.as_mut().poll_write(&mut cx, b"").is_pending());
        let mut expected = Vec::new();
        for frame in (0..count).map(|byte| [byte; 9 + (16 << 10)]) {
            for bytes in [&frame[..1024], &frame[1024..]] {
                let written = stream.as_mut().poll_write(&mut cx, bytes);
                assert!(matches!(written, Poll::Ready(Ok(len)) if len == bytes.len()));
            }
            assert!(stream.as_mut().poll_flush(&mut cx).is_ready());
            assert!(stream.buffer.capacity() <= stream.burst.bytes().max(MAX_BUFFERED_BYTES));
            expected.extend(frame);
        }
        assert!(stream.as_mut().poll_flush(&mut cx).is_ready());
        assert!(stream.stream.text == expected);
        assert_eq!(stream.burst.bytes(), 0);
    }

    #[test]
    fn eight_full_frames_share_a_write_if_the_budget_has_room() {
        for (budget, frames, writes) in
            [(1 << 30, 1, 1), (1 << 30, 16, 2), (1 << 30, 17, 3), (1 << 10, 8, 8)]
        {
            let mut stream = coalescing(usize::MAX, budget);
            write_full_frames(&mut stream, frames);
            assert_eq!(stream.stream.writes, writes, "{frames} frames, a budget of {budget}");
        }
    }

    #[test]
    fn long_write_follows_buffered_bytes() {
        let mut cx = Context::from_waker(Waker::noop());
        let mut stream = pin!(coalescing(1000, 1 << 20));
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
