//! Sends a client's calls to another connection, with a GOAWAY frame that excludes their streams.
//!
//! The frame names the last stream that may have had an effect. The client repeats all later calls,
//! even writes (RFC 9113, 6.8 and 8.7). h2 would name the last stream that it has received, so this
//! module writes the frame itself.
//!
//! A repeated write must not take effect here too. So each stream [begins](GoAway::begin) before its
//! first effect, and one lock orders that against the frame: the frame includes all streams that have
//! begun, and an excluded stream can never begin.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, BufMut as _, Bytes};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::frame::GOAWAY;
use crate::concurrency::sync::lock;
use crate::concurrency::watch_channel::{WatchSender, watch_channel};

/// The ID of an HTTP/2 stream. Later streams have higher IDs.
pub(crate) type StreamId = u32;

/// A frame with this ID excludes no stream.
const MAX_STREAM_ID: StreamId = i32::MAX as u32;

/// The longest cause in a frame. Clients quote it in their errors.
const MAX_CAUSE_BYTES: usize = 2048;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd)]
enum Stage {
    Open,
    Requested,
    Written,
}

/// The state that a connection shares with its streams.
#[derive(Clone)]
pub(crate) struct GoAway(Arc<GoAwayState>);

struct GoAwayState {
    streams: Mutex<Streams>,
    stage: WatchSender<Stage>,
}

#[derive(Default)]
struct Streams {
    last_begun: StreamId,
    /// Whether the streams after `last_begun` are excluded.
    is_closed: bool,
    /// Whether h2 sends the frames of this connection.
    is_left_to_h2: bool,
    /// The frame that is still to be written.
    frame: Option<Bytes>,
}

impl Default for GoAway {
    fn default() -> Self {
        Self(Arc::new(GoAwayState {
            streams: Mutex::default(),
            stage: watch_channel(Stage::Open).0,
        }))
    }
}

impl GoAway {
    /// Records that a stream may have an effect from now on. Returns false if it is excluded.
    #[must_use]
    pub(crate) fn begin(&self, stream: StreamId) -> bool {
        let mut streams = lock(&self.0.streams);
        if !streams.is_closed {
            streams.last_begun = streams.last_begun.max(stream);
        }
        stream <= streams.last_begun
    }

    pub(crate) fn excludes(&self, stream: StreamId) -> bool {
        let streams = lock(&self.0.streams);
        streams.is_closed && stream > streams.last_begun
    }

    /// Excludes the streams after the last one that has begun.
    pub(crate) fn exclude_waiting(&self, cause: &str) {
        let mut streams = lock(&self.0.streams);
        if std::mem::replace(&mut streams.is_closed, true) {
            return;
        }
        if streams.is_left_to_h2 {
            self.0.stage.raise(Stage::Written);
        } else {
            streams.frame = Some(frame(streams.last_begun, cause));
            self.0.stage.raise(Stage::Requested);
        }
    }

    /// Returns whether h2 may send its own frames, which name the last stream that it has received.
    /// A later frame must not name a higher stream than an earlier one (RFC 9113, 6.8), so only one
    /// of the two sends any. If that is h2, an excluded stream gets only its `REFUSED_STREAM`.
    #[must_use]
    pub(super) fn leave_to_h2(&self) -> bool {
        let mut streams = lock(&self.0.streams);
        streams.is_left_to_h2 |= !streams.is_closed;
        streams.is_left_to_h2
    }

    /// Asks the client to open no more streams. Those on their way can still begin, or be excluded.
    pub(super) fn announce(&self) {
        let mut streams = lock(&self.0.streams);
        if !streams.is_closed {
            streams.frame = Some(frame(MAX_STREAM_ID, ""));
        }
    }

    /// Resolves once streams are excluded.
    pub(super) async fn requested(&self) {
        self.0.stage.subscribe().wait_for(|stage| *stage != Stage::Open).await;
    }

    /// Resolves once that frame precedes all further output. gRPC's C core would fail a call whose reset
    /// came first.
    pub(super) async fn written(&self) {
        self.0.stage.subscribe().wait_for(|stage| *stage == Stage::Written).await;
    }

    fn take_frame(&self) -> Option<Bytes> {
        let mut streams = lock(&self.0.streams);
        let frame = streams.frame.take()?;
        if streams.is_closed {
            self.0.stage.raise(Stage::Written);
        }
        Some(frame)
    }
}

fn frame(last_stream: StreamId, cause: &str) -> Bytes {
    let cause = &cause.as_bytes()[..cause.floor_char_boundary(MAX_CAUSE_BYTES)];
    let (flags, stream) = (0, 0);
    let mut frame = Vec::new();
    frame.put_uint(8 + cause.len() as u64, 3);
    frame.put_slice(&[GOAWAY, flags]);
    frame.put_u32(stream);
    frame.put_u32(last_stream);
    frame.put_u32(h2::Reason::NO_ERROR.into());
    frame.put_slice(cause);
    frame.into()
}

/// A stream adapter that inserts the frame into h2's output.
///
/// It does so at a flush. h2 flushes whenever it is polled, and only after it has written whole frames
/// and whole header blocks.
pub(super) struct GoAwayWriter<S> {
    stream: S,
    go_away: GoAway,
    unwritten: Bytes,
}

impl<S: AsyncWrite + Unpin> GoAwayWriter<S> {
    pub(super) const fn new(stream: S, go_away: GoAway) -> Self {
        Self { stream, go_away, unwritten: Bytes::new() }
    }

    fn poll_unwritten(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.unwritten.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(cx, &self.unwritten))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => self.unwritten.advance(written),
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for GoAwayWriter<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for GoAwayWriter<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_unwritten(cx))?;
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_unwritten(cx))?;
        if let Some(frame) = self.go_away.take_frame() {
            self.unwritten = frame;
            ready!(self.poll_unwritten(cx))?;
        }
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frame_includes_each_stream_that_has_begun_and_no_later_one_begins() {
        let go_away = GoAway::default();
        assert!(go_away.begin(5) && go_away.begin(1));
        go_away.exclude_waiting("why");
        go_away.exclude_waiting("again");
        go_away.announce();
        assert!(go_away.begin(3) && !go_away.begin(7));
        assert_eq!(
            go_away.take_frame().unwrap(),
            &b"\0\0\x0b\x07\0\0\0\0\0\0\0\0\x05\0\0\0\0why"[..]
        );
        assert_eq!(go_away.take_frame(), None);
        assert!(!go_away.leave_to_h2());
    }

    #[test]
    fn stream_is_excluded_without_a_frame_after_the_shutdown_of_h2() {
        let go_away = GoAway::default();
        assert!(go_away.leave_to_h2());
        go_away.exclude_waiting("why");
        assert!(!go_away.begin(1));
        assert_eq!(futures_util::FutureExt::now_or_never(go_away.written()), Some(()));
        assert_eq!(go_away.take_frame(), None);
    }
}
