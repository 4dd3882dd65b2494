//! Shows clients the leaders of an election.

use std::task::{Context, Poll};

use quorate_core::api::v3::caller::StreamGuard;
use quorate_core::api::v3::observe::ElectionObserver;
use quorate_core::api::v3::{RpcResponse, Status};
use quorate_core::interface::View;

use super::{ResponseStream, StreamCloser};
use crate::client::port::ClientPort;
use crate::platform::Platform;
use crate::published::KeyListener;

/// The answers to a client that observes an election.
pub(super) struct ObserveStream<P: Platform> {
    port: ClientPort<P>,
    observer: ElectionObserver,
    listener: KeyListener,
    closer: StreamCloser,
    guard: StreamGuard,
}

impl<P: Platform> ObserveStream<P> {
    pub(super) fn new(
        port: ClientPort<P>,
        observer: ElectionObserver,
        closer: StreamCloser,
        guard: StreamGuard,
    ) -> Self {
        let published = &port.shared.published;
        let listener = published.listeners.add();
        let watched = observer.watched();
        published.with_view(|view| listener.listen(0, &watched, &view.keys));
        Self { port, observer, listener, closer, guard }
    }
}

impl<P: Platform> ResponseStream for ObserveStream<P> {
    fn poll_response(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<RpcResponse, Status>>> {
        self.listener.register_waker(cx.waker());
        let (observer, guard) = (&mut self.observer, &mut self.guard);
        let next = |view: &View| match guard.review_observer(observer, view) {
            Ok(()) => observer.next(view).map(Ok),
            Err(status) => Some(Err(status)),
        };
        match self.port.shared.published.with_view(next).flatten() {
            Some(response) => Poll::Ready(Some(response)),
            None => self.closer.poll(cx).map(|status| Some(Err(status))),
        }
    }
}
