//! Passes requests through the loop.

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

use crate::mailbox::{ClientRequest, Mailbox, ReplyTo, StreamItem, StreamMessage};

/// Hands requests to the loop.
#[derive(Clone)]
pub(crate) struct NodeClient {
    mailbox: Mailbox,
    next_id: Arc<AtomicU64>,
}

/// An answer that comes in parts. Fields are dropped in order, so the channel is closed before the
/// node hears that the client is gone.
pub(crate) struct ResponseReceiver {
    receiver: mpsc::Receiver<StreamMessage>,
    saw_last: bool,
    guard: CancelGuard<mpsc::UnboundedSender<Input>>,
}

impl ResponseReceiver {
    /// Returns the first part, which is no event.
    pub(crate) async fn first(&mut self) -> Response {
        match poll_fn(|cx| self.poll_next(cx)).await {
            Some(StreamItem::Other(first)) => *first,
            _ => Response::Failed(RequestFailure::Stopping),
        }
    }

    /// Returns the next part, or `None` after the last part or once the loop has cut the client
    /// off.
    pub(crate) fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<StreamItem>> {
        let message = self.receiver.poll_recv(cx);
        match &message {
            Poll::Ready(None) => self.guard.disarm(),
            Poll::Ready(Some(message)) => self.saw_last = message.last,
            Poll::Pending => {}
        }
        message.map(|message| message.map(|message| message.item))
    }

    /// Whether the answer has ended without its last part.
    pub(crate) const fn is_truncated(&self) -> bool {
        !self.saw_last
    }
}

/// Tells the node that a client is gone, unless it has been answered before.
struct CancelGuard<C: Borrow<mpsc::UnboundedSender<Input>>> {
    id: ClientId,
    control: C,
    disarmed: bool,
}

impl<C: Borrow<mpsc::UnboundedSender<Input>>> CancelGuard<C> {
    const fn disarm(&mut self) {
        self.disarmed = true;
    }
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

    /// Asks for an answer in one piece. `started` says since when the client waits, if that is counted.
    pub(crate) async fn request(&self, started: Option<Instant>, request: Request) -> Response {
        let mut guard = self.cancel_guard(&self.mailbox.control);
        // Declared after the guard and so dropped before it: the channel is closed before the node
        // hears that the client is gone.
        let (sender, receiver) = oneshot::channel();
        let clients = &self.mailbox.clients;
        let permit = match clients.try_reserve() {
            Err(TrySendError::Full(())) => clients.reserve().await.ok(),
            permit => permit.ok(),
        };
        let Some(permit) = permit else { return Response::Failed(RequestFailure::Stopping) };
        permit.send(ClientRequest {
            id: guard.id,
            started,
            request,
            reply: ReplyTo::Unary(sender),
        });
        let response = receiver.await;
        guard.disarm();
        response.map_or(Response::Failed(RequestFailure::Stopping), |response| *response)
    }

    /// Asks for an answer in parts, of which `capacity` may wait for the reader.
    pub(crate) async fn request_stream(
        &self,
        request: Request,
        capacity: usize,
    ) -> ResponseReceiver {
        let guard = self.cancel_guard(self.mailbox.control.clone());
        let (sender, receiver) = mpsc::channel(capacity);
        let queued =
            ClientRequest { id: guard.id, started: None, request, reply: ReplyTo::Stream(sender) };
        // A loop that has ended drops the sender, which ends the answer.
        let _ = self.mailbox.clients.send(queued).await;
        ResponseReceiver { receiver, saw_last: false, guard }
    }

    fn cancel_guard<C: Borrow<mpsc::UnboundedSender<Input>>>(&self, control: C) -> CancelGuard<C> {
        CancelGuard {
            id: ClientId(self.next_id.fetch_add(1, Ordering::Relaxed)),
            control,
            disarmed: false,
        }
    }
}
