//! Serves v2 watches as long polls: the head is sent at once, and events follow in the body.

mod past_event;

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use quorate_core::api::Rendered;
use quorate_core::api::budget::{Account, Reservation};
use quorate_core::api::v2::keys;
use quorate_core::api::watch_guard::WatchGuard;
use quorate_core::interface::Request;
use quorate_core::state::v2::store::Watch;
use tokio::sync::OwnedSemaphorePermit;

use super::ClientPort;
use super::WATCH_QUEUE_LEN;
use crate::channels::mailbox::StreamItem;
use crate::channels::node_client::ResponseReceiver;
use crate::http::{BodyError, BodyStream, ServerResponse};
use crate::platform::Platform;

struct WatchBody<P: Platform> {
    events: ResponseReceiver,
    port: ClientPort<P>,
    guard: Box<WatchGuard>,
    /// Events that were dequeued while the client was not reading. `reservation` covers them.
    backlog: VecDeque<StreamItem>,
    reservation: Reservation,
    /// Set if the response must be aborted, which makes the client try the next member. Client
    /// libraries would mistake a regular end for an event, or for the complete history.
    abort_reason: Option<fn() -> BodyError>,
    _permit: OwnedSemaphorePermit,
}

impl<P: Platform> BodyStream for WatchBody<P> {
    fn poll_chunk(
        &mut self,
        cx: &mut Context<'_>,
        _room: usize,
    ) -> Poll<Option<Result<Bytes, BodyError>>> {
        loop {
            if let Some(reason) = self.abort_reason {
                return Poll::Ready(Some(Err(reason())));
            }
            let next = match self.backlog.pop_front() {
                Some(event) => {
                    self.reservation.release(text_bytes(&event));
                    Some(event)
                }
                None => {
                    assert_eq!(self.reservation.bytes(), 0, "an empty backlog holds no memory");
                    ready!(self.events.poll_next(cx))
                }
            };
            let Some(event) = next else {
                if !self.events.is_truncated() {
                    return Poll::Ready(None);
                }
                return self.abort(BodyError::too_slow, cx);
            };
            // The node publishes a change of the users before any later event.
            let shared = &self.port.shared;
            let allows = |view: &_| self.guard.allows(&shared.exposure, view);
            if shared.published.with_view(allows) == Some(false) {
                return self.abort(BodyError::unauthorized, cx);
            }
            let other = match event {
                StreamItem::Event(text) => return Poll::Ready(Some(Ok(Bytes::clone(&text)))),
                StreamItem::Other(other) => other,
            };
            match self.port.render(&other) {
                Rendered::Part(bytes) => return Poll::Ready(Some(Ok(bytes))),
                // The head is already sent, so only the body can report the error.
                Rendered::Whole(reply) => return Poll::Ready(Some(Ok(reply.body))),
                Rendered::End => return self.abort(BodyError::stopping, cx),
                // Only the first response has a head.
                Rendered::Head(_) => {}
            }
        }
    }

    /// Charges queued events to the budget. The queue is short, but its events can be large.
    fn check_budget(&mut self) -> Result<(), BodyError> {
        while let Some(event) = self.events.try_next() {
            self.reservation.grow(text_bytes(&event))?;
            self.backlog.push_back(event);
        }
        if self.backlog.len() > WATCH_QUEUE_LEN { Err(BodyError::too_slow()) } else { Ok(()) }
    }

    fn is_shared(&self) -> bool {
        true
    }
}

impl<P: Platform> WatchBody<P> {
    /// Aborts the response at the next poll, so that the preceding events are sent first.
    fn abort<T>(&mut self, reason: fn() -> BodyError, cx: &Context<'_>) -> Poll<T> {
        self.abort_reason = Some(reason);
        cx.waker().wake_by_ref();
        Poll::Pending
    }
}

fn text_bytes(event: &StreamItem) -> usize {
    match event {
        StreamItem::Event(text) => text.len(),
        StreamItem::Other(_) => 0,
    }
}

/// Starts a watch. The head is sent as soon as the watch is accepted.
pub(super) async fn start_watch<P: Platform>(
    port: &ClientPort<P>,
    watch: Watch,
    mut guard: Box<WatchGuard>,
    account: &Account,
) -> ServerResponse {
    let Ok(permit) = Arc::clone(&port.v2_watches).try_acquire_owned() else {
        let limit = port.shared.options.limits.watchers;
        return keys::too_many_watches(limit, port.cluster_id()).into();
    };
    if let Some(response) = past_event::respond(port, &watch, &mut guard, account) {
        return response;
    }
    let mut events = port.node.request_stream(Request::Watch(watch), WATCH_QUEUE_LEN).await;
    let first = events.first().await;
    let Rendered::Head(head) = port.render(&first) else { return port.render_reply(&first).into() };
    let body = WatchBody {
        events,
        port: port.clone(),
        guard,
        backlog: VecDeque::new(),
        reservation: account.responses().charge(0),
        abort_reason: None,
        _permit: permit,
    };
    ServerResponse::long_poll(head, body)
}
