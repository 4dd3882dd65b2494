//! Decides in which task the streams of a connection run.
//!
//! Most calls are brief, and cost less than a task of their own: on another core, each would contend
//! for the lock of the connection. So gRPC calls start in the task of their connection. A call
//! that has more work [detaches](RequestBody::detach), so that it delays no other stream.

use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::stream::{FuturesUnordered, StreamExt as _};

use super::RequestBody;

/// Further streams get their own tasks, so one busy connection can use several cores.
const MAX_INLINE_STREAMS: usize = 256;

/// Serves one stream, until its response is sent or the connection closes.
pub(super) type StreamFuture = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The streams that run in the task of their connection.
#[derive(Default)]
pub(super) struct InlineStreams(FuturesUnordered<InlineStream>);

struct InlineStream {
    /// `None` once it has detached.
    future: Option<StreamFuture>,
    body: RequestBody,
}

impl InlineStreams {
    pub(super) fn has_room(&self) -> bool {
        self.0.len() < MAX_INLINE_STREAMS
    }

    pub(super) fn push(&self, future: StreamFuture, body: RequestBody) {
        self.0.push(InlineStream { future: Some(future), body });
    }

    /// Runs the streams that can continue, and passes those that detach to `spawn`.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, mut spawn: impl FnMut(StreamFuture)) {
        while let Poll::Ready(Some(detached)) = self.0.poll_next_unpin(cx) {
            if let Some(future) = detached {
                spawn(future);
            }
        }
    }
}

impl Future for InlineStream {
    /// The rest of the work, if the stream has detached.
    type Output = Option<StreamFuture>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        match self.future.as_mut().map(|future| future.as_mut().poll(cx)) {
            Some(Poll::Pending) if self.body.is_detached() => Poll::Ready(self.future.take()),
            Some(Poll::Pending) => Poll::Pending,
            Some(Poll::Ready(())) | None => Poll::Ready(None),
        }
    }
}
