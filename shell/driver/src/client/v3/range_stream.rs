//! Answers that are all ready.

use std::task::{Context, Poll};

use quorate_core::api::v3::cost::PinnedHistory;
use quorate_core::api::v3::{RpcResponse, Status};

use super::{ResponseStream, StreamCloser};

/// Answers that need not be waited for. They are made when the client takes them.
pub(super) struct IterStream<I> {
    responses: I,
    history: PinnedHistory,
    closer: StreamCloser,
    /// Whether the last poll had an answer.
    should_yield: bool,
}

impl<I> IterStream<I> {
    pub(super) const fn new(responses: I, history: PinnedHistory, closer: StreamCloser) -> Self {
        Self { responses, history, closer, should_yield: false }
    }
}

impl<I: Iterator<Item = RpcResponse> + Send> ResponseStream for IterStream<I> {
    fn poll_response(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<RpcResponse, Status>>> {
        // Other tasks, such as the loop, get their turn between the answers.
        if self.should_yield {
            self.should_yield = false;
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        self.should_yield = true;
        if let Poll::Ready(status) = self.closer.poll(cx) {
            return Poll::Ready(Some(Err(status)));
        }
        Poll::Ready(self.responses.next().map(Ok))
    }

    fn pinned_history(&self) -> Option<PinnedHistory> {
        Some(self.history)
    }
}
