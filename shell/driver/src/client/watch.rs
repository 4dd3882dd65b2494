//! Watches: answers that begin at once and end when something has happened, or never.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use bytes::Bytes;
use quorate_core::api::Rendered;
use quorate_core::api::budget::{Account, Reservation};
use quorate_core::api::v2::keys;
use quorate_core::interface::Request;
use quorate_core::state::v2::store::Watch;
use tokio::sync::OwnedSemaphorePermit;

use super::WATCH_QUEUE_LEN;
use super::port::ClientPort;
use crate::http::{BodyError, BodyStream, ServerResponse};
use crate::mailbox::StreamItem;
use crate::node_client::ResponseReceiver;
use crate::platform::Platform;

/// The events of a watch as parts of a body.
struct WatchBody<P: Platform> {
    events: ResponseReceiver,
    port: ClientPort<P>,
    /// Events that were taken from the queue while the client did not read, and their memory.
    backlog: VecDeque<StreamItem>,
    reservation: Reservation,
    abort_reason: Option<AbortReason>,
    _permit: OwnedSemaphorePermit,
}

/// Why an answer is broken off. The client then asks the next member. If the answer simply ended,
/// libraries would take it for an event, or for all that has happened.
#[derive(Clone, Copy)]
enum AbortReason {
    TooSlow,
    Stopping,
}

impl<P: Platform> BodyStream for WatchBody<P> {
    fn poll_chunk(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, BodyError>>> {
        loop {
            match self.abort_reason {
                Some(AbortReason::TooSlow) => return Poll::Ready(Some(Err(BodyError::too_slow()))),
                Some(AbortReason::Stopping) => {
                    return Poll::Ready(Some(Err(BodyError::stopping())));
                }
                None => {}
            }
            let next = match self.backlog.pop_front() {
                Some(event) => {
                    self.reservation.release(text_bytes(&event));
                    Some(event)
                }
                None => ready!(self.events.poll_next(cx)),
            };
            let Some(event) = next else {
                if !self.events.is_truncated() {
                    return Poll::Ready(None);
                }
                return self.abort(AbortReason::TooSlow, cx);
            };
            let other = match event {
                StreamItem::Event(text) => return Poll::Ready(Some(Ok(Bytes::clone(&text)))),
                StreamItem::Other(other) => other,
            };
            match self.port.render(&other, self.port.cluster_id(), false) {
                Rendered::Part(bytes) => return Poll::Ready(Some(Ok(bytes))),
                // An error after the head has gone out. Its body says what is wrong.
                Rendered::Whole(reply) => return Poll::Ready(Some(Ok(reply.body))),
                Rendered::End => return self.abort(AbortReason::Stopping, cx),
                // Only the first answer has a head, which has gone out already.
                Rendered::Head(_) => {}
            }
        }
    }

    /// The queue is short, but its events can be large.
    fn check_budget(&mut self) -> Result<(), BodyError> {
        // The task polls the queue again before it waits for it.
        let mut cx = Context::from_waker(Waker::noop());
        while let Poll::Ready(Some(event)) = self.events.poll_next(&mut cx) {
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
    /// Breaks the answer off at the next turn, so that the parts before are sent first.
    fn abort<T>(&mut self, abort_reason: AbortReason, cx: &Context<'_>) -> Poll<T> {
        self.abort_reason = Some(abort_reason);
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

/// Starts a watch. The head goes out as soon as the node has accepted it.
pub(super) async fn start_watch<P: Platform>(
    port: &ClientPort<P>,
    watch: Watch,
    account: &Account,
) -> ServerResponse {
    let Ok(permit) = Arc::clone(&port.v2_watches).try_acquire_owned() else {
        let limit = port.shared.options.limits.watchers;
        return keys::too_many_watches(limit, port.cluster_id()).into();
    };
    let mut events = port.node.request_stream(Request::Watch(watch), WATCH_QUEUE_LEN).await;
    let first = events.first().await;
    match port.render(&first, port.cluster_id(), false) {
        Rendered::Head(head) => {
            let (port, backlog, reservation) =
                (port.clone(), VecDeque::new(), account.responses().charge(0));
            ServerResponse::long_poll(
                head,
                WatchBody {
                    events,
                    port,
                    backlog,
                    reservation,
                    abort_reason: None,
                    _permit: permit,
                },
            )
        }
        _ => port.render_reply(&first, port.cluster_id(), false).into(),
    }
}
