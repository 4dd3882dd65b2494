//! Sends client requests to the node through the driver loop, and awaits the responses.

use std::borrow::Borrow;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};

use quorate_core::base::id::ClientId;
use quorate_core::base::time::Instant;
use quorate_core::interface::{Input, Request, RequestFailure, Response};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot};

use crate::channels::mailbox::{ClientRequest, Mailbox, ReplyTo, StreamItem, StreamMessage};

#[derive(Clone)]
pub(crate) struct NodeClient {
    mailbox: Mailbox,
    next_id: Arc<AtomicU64>,
}

/// A streamed response. Fields are dropped in order, so the channel closes before the guard tells
/// the node that the client is gone.
pub(crate) struct ResponseReceiver {
    receiver: mpsc::Receiver<StreamMessage>,
    saw_last: bool,
    guard: CancelGuard<mpsc::UnboundedSender<Input>>,
}

impl ResponseReceiver {
    /// Returns the first item, which is never an event.
    pub(crate) async fn first(&mut self) -> Response {
        match poll_fn(|cx| self.poll_next(cx)).await {
            Some(StreamItem::Other(first)) => *first,
            _ => Response::Failed(RequestFailure::Stopping),
        }
    }

    /// Returns the next item, or `None` after the last one or once the event loop has dropped the
    /// client.
    pub(crate) fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<StreamItem>> {
        let message = self.receiver.poll_recv(cx);
        match &message {
            Poll::Ready(None) => self.guard.disarmed = true,
            Poll::Ready(Some(message)) => self.saw_last = message.last,
            Poll::Pending => {}
        }
        message.map(|message| message.map(|message| message.item))
    }

    /// Returns an item that is already queued. A loop over [`poll_next`](Self::poll_next) would miss most of
    /// a long queue, because tokio makes a task yield after 128 items.
    pub(crate) fn try_next(&mut self) -> Option<StreamItem> {
        let message = self.receiver.try_recv().ok()?;
        self.saw_last = message.last;
        Some(message.item)
    }

    /// Whether the stream was closed before its last item.
    pub(crate) const fn is_truncated(&self) -> bool {
        !self.saw_last
    }
}

/// A unary request that the node has. As for a streamed one, the order of the fields matters.
pub(crate) struct Submitted<'a> {
    receiver: oneshot::Receiver<Box<Response>>,
    guard: CancelGuard<&'a mpsc::UnboundedSender<Input>>,
}

impl Submitted<'_> {
    pub(crate) async fn response(&mut self) -> Response {
        let response = (&mut self.receiver).await;
        self.guard.disarmed = true;
        response.map_or(Response::Failed(RequestFailure::Stopping), |response| *response)
    }

    /// Tells the node that the client of a write has given up. The result resolves once the write is
    /// applied or dropped.
    pub(crate) fn abandon(self) -> impl Future<Output = ()> + use<> {
        let Self { receiver, mut guard } = self;
        guard.disarmed = true;
        let (id, control) = (guard.id, guard.control.clone());
        let _ = control.send(Input::Abandoned { id });
        // The event loop remembers the ID until it is reported as gone, even after a response.
        let guard = CancelGuard { id, control, disarmed: false };
        async move { drop((receiver.await, guard)) }
    }
}

/// Tells the node on drop that the client is gone, unless the response has arrived.
struct CancelGuard<C: Borrow<mpsc::UnboundedSender<Input>>> {
    id: ClientId,
    control: C,
    disarmed: bool,
}

impl<C: Borrow<mpsc::UnboundedSender<Input>>> Drop for CancelGuard<C> {
    fn drop(&mut self) {
        if !self.disarmed {
            let _ = self.control.borrow().send(Input::Gone { id: self.id });
        }
    }
}

impl NodeClient {
    pub(crate) fn new(mailbox: Mailbox) -> Self {
        Self { mailbox, next_id: Arc::new(AtomicU64::new(1)) }
    }

    /// Sends a unary request. If `started` is set, the request's latency is recorded from then.
    pub(crate) async fn request(&self, started: Option<Instant>, request: Request) -> Response {
        self.submit(started, request).await.response().await
    }

    /// Like [`request`](Self::request), but returns once the request is on its way.
    pub(crate) async fn submit(&self, started: Option<Instant>, request: Request) -> Submitted<'_> {
        let guard = self.cancel_guard(&self.mailbox.control);
        let (sender, receiver) = oneshot::channel();
        let clients = &self.mailbox.clients;
        let permit = match clients.try_reserve() {
            Err(TrySendError::Full(())) => clients.reserve().await.ok(),
            permit => permit.ok(),
        };
        if let Some(permit) = permit {
            permit.send(ClientRequest {
                id: guard.id,
                started,
                request,
                reply: ReplyTo::Unary(sender),
            });
        }
        Submitted { receiver, guard }
    }

    /// Sends a request with a streamed response. Up to `capacity` items may be queued.
    pub(crate) async fn request_stream(
        &self,
        request: Request,
        capacity: usize,
    ) -> ResponseReceiver {
        let guard = self.cancel_guard(self.mailbox.control.clone());
        let (sender, receiver) = mpsc::channel(capacity);
        let queued =
            ClientRequest { id: guard.id, started: None, request, reply: ReplyTo::Stream(sender) };
        // If the event loop has exited, the sender is dropped, which ends the stream.
        let _ = self.mailbox.clients.send(queued).await;
        ResponseReceiver { receiver, saw_last: false, guard }
    }

    fn cancel_guard<C: Borrow<mpsc::UnboundedSender<Input>>>(&self, control: C) -> CancelGuard<C> {
        let id = ClientId(self.next_id.fetch_add(1, Ordering::Relaxed));
        CancelGuard { id, control, disarmed: false }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn whole_queue_can_be_taken_without_yielding() {
        let ((sender, receiver), (control, _inputs)) =
            (mpsc::channel(1000), mpsc::unbounded_channel());
        let guard = CancelGuard { id: ClientId(1), control, disarmed: false };
        let mut events = ResponseReceiver { receiver, saw_last: false, guard };
        let event = || StreamMessage { item: StreamItem::Event(Arc::default()), last: false };
        while sender.try_send(event()).is_ok() {}
        assert_eq!(std::iter::from_fn(|| events.try_next()).count(), 1000);
    }
}
