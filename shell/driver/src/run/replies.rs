//! Routes the node's responses to the waiting clients.
//!
//! One write may concern ten thousand watchers. They get their events after the writer has its
//! response, and in batches, so that they do not delay the leader's work either.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use quorate_core::api::{RenderContext, Rendered, render};
use quorate_core::base::id::ClientId;
use quorate_core::base::thresholds::{Threshold, Thresholds};
use quorate_core::base::time::{Instant, WallTime};
use quorate_core::interface::{Input, Response};
use quorate_core::state::v2::store::StoreEvent;
use tokio::sync::{mpsc, oneshot};

use crate::channels::mailbox::{ReplyTo, StreamItem, StreamMessage};

/// The clients whose responses are outstanding.
#[derive(Default)]
pub(super) struct ReplyRouter {
    unary: BTreeMap<ClientId, UnaryWaiter>,
    streams: BTreeMap<ClientId, mpsc::Sender<StreamMessage>>,
    /// The clients between their [`Input::Abandoned`] and their [`Input::Gone`].
    abandoned: BTreeSet<ClientId>,
    /// The unary responses of this iteration.
    ready: Vec<(UnaryWaiter, Box<Response>)>,
    /// Stream items that wait for the end of this iteration or a later one, in sending order.
    backlog: VecDeque<(ClientId, StreamMessage)>,
    /// Whether the last iteration left a backlog.
    had_backlog: bool,
    events: EventCache,
    thresholds: Thresholds,
}

struct UnaryWaiter {
    sender: oneshot::Sender<Box<Response>>,
    /// When the request arrived, if its latency is recorded.
    started: Option<Instant>,
}

impl ReplyRouter {
    pub(super) fn new(thresholds: Thresholds) -> Self {
        Self { thresholds, ..Self::default() }
    }

    /// Registers a waiting client. Returns false if it has already disconnected. Its request must
    /// then be skipped, because its [`Input::Gone`] may have arrived first, on another channel.
    pub(super) fn register(
        &mut self,
        id: ClientId,
        started: Option<Instant>,
        reply: ReplyTo,
    ) -> bool {
        if reply.is_closed() || self.abandoned.contains(&id) {
            return false;
        }
        let is_new = match reply {
            ReplyTo::Unary(sender) => {
                self.unary.insert(id, UnaryWaiter { sender, started }).is_none()
            }
            ReplyTo::Stream(sender) => self.streams.insert(id, sender).is_none(),
        };
        assert!(is_new, "a reused ID would send one client's response to another");
        true
    }

    /// Records that a client has given up. Returns whether the node has its request. If not, the
    /// request may still be on its way, and is skipped when it arrives.
    pub(super) fn abandon(&mut self, id: ClientId) -> bool {
        self.abandoned.insert(id);
        self.unary.contains_key(&id)
    }

    /// Removes a client. Returns whether it was still waiting.
    pub(super) fn remove(&mut self, id: ClientId) -> bool {
        self.abandoned.remove(&id);
        self.unary.remove(&id).is_some() || self.streams.remove(&id).is_some()
    }

    /// Queues a response or stream item for the end of this iteration or a later one. `now` is the
    /// time for computing TTLs. If a lagging reader is dropped, returns the input that reports it.
    pub(super) fn enqueue(
        &mut self,
        id: ClientId,
        response: Box<Response>,
        last: bool,
        now: impl FnOnce() -> WallTime,
    ) -> Option<Input> {
        if let Some(waiter) = self.unary.remove(&id) {
            self.ready.push((waiter, response));
            return None;
        }
        if !self.streams.contains_key(&id) {
            return None;
        }
        let item = match *response {
            Response::Event(event) => StreamItem::Event(self.events.render(event, now())),
            other => StreamItem::Other(Box::new(other)),
        };
        self.backlog.push_back((id, StreamMessage { item, last }));
        if !self.thresholds.is_exceeded(Threshold::BacklogItems, self.backlog.len()) {
            return None;
        }
        let (id, message) = self.backlog.pop_front()?;
        self.deliver(id, message)
    }

    /// Returns the number of clients that wait for a unary response.
    pub(super) fn pending_count(&self) -> usize {
        self.unary.len()
    }

    /// Returns the arrival times of the requests that complete in this iteration.
    pub(super) fn ready_start_times(&self) -> impl Iterator<Item = Instant> {
        self.ready.iter().filter_map(|(waiter, _)| waiter.started)
    }

    /// Sends all unary responses, and then one iteration's share of the stream items. Reports
    /// dropped readers in `feedback`.
    pub(super) fn end_iteration(&mut self, feedback: &mut Vec<Input>) {
        self.send_ready();
        let limit = if self.had_backlog {
            Threshold::IterationItems
        } else {
            Threshold::FirstIterationItems
        };
        for _ in 0..self.thresholds.get(limit) {
            let Some((id, message)) = self.backlog.pop_front() else { break };
            feedback.extend(self.deliver(id, message));
        }
        self.had_backlog = self.thresholds.mark_if(limit, self.has_backlog());
    }

    pub(super) fn has_backlog(&self) -> bool {
        !self.backlog.is_empty()
    }

    /// Sends everything, after the last iteration.
    pub(super) fn flush(&mut self) {
        self.send_ready();
        while let Some((id, message)) = self.backlog.pop_front() {
            // The node has halted, so it need not learn of dropped readers.
            let _ = self.deliver(id, message);
        }
    }

    fn send_ready(&mut self) {
        for (waiter, response) in self.ready.drain(..) {
            // Sending fails only if the client has disconnected.
            let _ = waiter.sender.send(response);
        }
    }

    fn deliver(&mut self, id: ClientId, message: StreamMessage) -> Option<Input> {
        if message.last {
            // The stream ends here anyway, so a failure needs no report.
            drop(self.streams.remove(&id)?.try_send(message));
            return None;
        }
        if self.streams.get(&id)?.try_send(message).is_ok() {
            return None;
        }
        self.streams.remove(&id);
        Some(Input::Gone { id })
    }
}

/// Renders events, and caches the last one, because many watchers get the same event in a row.
#[derive(Default)]
struct EventCache {
    last: Option<(StoreEvent, WallTime, Arc<Bytes>)>,
}

impl EventCache {
    fn render(&mut self, event: StoreEvent, now: WallTime) -> Arc<Bytes> {
        if let Some((last, rendered_at, text)) = &self.last
            && *last == event
            && (*rendered_at == now || event.node.expiration.is_none())
        {
            return text.clone();
        }
        let response = Response::Event(event);
        let context = RenderContext { cluster: None, now, no_value_on_success: false };
        let text = Arc::new(match render(&response, context) {
            Rendered::Part(text) => text,
            _ => Bytes::new(),
        });
        if let Response::Event(event) = response {
            self.last = Some((event, now, text.clone()));
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::interface::RequestFailure;

    use super::*;

    const ID: ClientId = ClientId(1);
    const MAX_ITEMS_PER_ITERATION: usize = Threshold::IterationItems.default_value();
    const MAX_ITEMS_FIRST_ITERATION: usize = Threshold::FirstIterationItems.default_value();
    const MAX_BACKLOG: usize = Threshold::BacklogItems.default_value();

    fn failed() -> Box<Response> {
        Box::new(Response::Failed(RequestFailure::Stopping))
    }

    fn enqueue(
        replies: &mut ReplyRouter,
        id: ClientId,
        response: Box<Response>,
        last: bool,
    ) -> bool {
        let gone = replies.enqueue(id, response, last, || WallTime::from_unix_nanos(0));
        assert!(gone.as_ref().is_none_or(|gone| matches!(gone, Input::Gone { .. })));
        gone.is_some()
    }

    /// Ends a loop iteration. Returns the clients that were dropped.
    fn finish_iteration(replies: &mut ReplyRouter) -> Vec<ClientId> {
        let mut feedback = Vec::new();
        replies.end_iteration(&mut feedback);
        let gone = |input: Input| match input {
            Input::Gone { id } => id,
            other => panic!("unexpected: {other:?}"),
        };
        feedback.into_iter().map(gone).collect()
    }

    #[test]
    fn abandoned_write_is_skipped_unless_the_node_has_it() {
        let mut replies = ReplyRouter::default();
        let (sender, _receiver) = oneshot::channel();
        assert!(!replies.abandon(ID), "the report arrived before the request");
        assert!(!replies.register(ID, None, ReplyTo::Unary(sender)));
        assert!(!replies.remove(ID) && replies.abandoned.is_empty());

        let (sender, mut receiver) = oneshot::channel();
        assert!(replies.register(ID, None, ReplyTo::Unary(sender)) && replies.abandon(ID));
        assert_eq!(
            receiver.try_recv(),
            Err(oneshot::error::TryRecvError::Empty),
            "it keeps its turn"
        );
    }

    #[test]
    fn disconnected_client_is_not_registered() {
        let mut replies = ReplyRouter::default();
        let (sender, receiver) = oneshot::channel();
        drop(receiver);
        assert!(!replies.remove(ID), "the disconnect arrived before the request");
        assert!(!replies.register(ID, None, ReplyTo::Unary(sender)));
        let (sender, _) = mpsc::channel(1);
        assert!(!replies.register(ID, None, ReplyTo::Stream(sender)));
    }

    #[test]
    fn response_is_sent_once_and_only_to_its_client() {
        let mut replies = ReplyRouter::default();
        let (sender, mut receiver) = oneshot::channel();
        assert!(replies.register(ID, None, ReplyTo::Unary(sender)));
        enqueue(&mut replies, ClientId(2), failed(), true);
        finish_iteration(&mut replies);
        assert!(receiver.try_recv().is_err());
        enqueue(&mut replies, ID, failed(), true);
        finish_iteration(&mut replies);
        assert_eq!(receiver.try_recv().unwrap(), failed());
        assert!(!replies.remove(ID), "the client already has its response");
    }

    #[test]
    fn reader_with_a_full_queue_is_dropped_once() {
        let mut replies = ReplyRouter::default();
        let (sender, mut receiver) = mpsc::channel(2);
        assert!(replies.register(ID, None, ReplyTo::Stream(sender)));
        for _ in 0..4 {
            enqueue(&mut replies, ID, failed(), false);
        }
        assert_eq!(finish_iteration(&mut replies), [ID]);
        assert!(receiver.try_recv().is_ok() && receiver.try_recv().is_ok());
        assert!(receiver.is_closed());
    }

    /// Registers `count` watchers, each with a short queue.
    fn watchers(replies: &mut ReplyRouter, count: usize) -> Vec<mpsc::Receiver<StreamMessage>> {
        let watcher = |number: usize| {
            let (sender, receiver) = mpsc::channel(4);
            assert!(replies.register(ClientId(number as u64), None, ReplyTo::Stream(sender)));
            receiver
        };
        (2..count + 2).map(watcher).collect()
    }

    #[test]
    fn unary_response_does_not_wait_for_watch_events() {
        let mut replies = ReplyRouter::default();
        let mut readers =
            watchers(&mut replies, MAX_ITEMS_FIRST_ITERATION + MAX_ITEMS_PER_ITERATION + 10);
        let (sender, mut writer) = oneshot::channel();
        assert!(replies.register(ID, None, ReplyTo::Unary(sender)));
        for number in 2..readers.len() + 2 {
            enqueue(&mut replies, ClientId(number as u64), failed(), false);
        }
        enqueue(&mut replies, ID, failed(), true);
        let mut deliver = |replies: &mut ReplyRouter| {
            finish_iteration(replies);
            let received = readers.iter_mut().filter_map(|reader| reader.try_recv().ok()).count();
            (received, replies.has_backlog())
        };
        assert_eq!(deliver(&mut replies), (MAX_ITEMS_FIRST_ITERATION, true));
        assert!(writer.try_recv().is_ok(), "the unary response is sent in the first iteration");
        assert_eq!(deliver(&mut replies), (MAX_ITEMS_PER_ITERATION, true));
        assert_eq!(deliver(&mut replies), (10, false));
    }

    #[test]
    fn stream_messages_keep_their_order() {
        let mut replies = ReplyRouter::default();
        let mut reader = watchers(&mut replies, 1).remove(0);
        let id = ClientId(2);
        let ended = Box::new(Response::WatchEnded);
        enqueue(&mut replies, id, failed(), false);
        enqueue(&mut replies, id, ended.clone(), true);
        assert!(reader.try_recv().is_err(), "the iteration has not ended");
        replies.flush();
        assert_eq!(reader.try_recv().unwrap().item, StreamItem::Other(failed()));
        assert_eq!(reader.try_recv().unwrap().item, StreamItem::Other(ended));
        assert!(!replies.remove(id));
    }

    #[test]
    fn backlog_is_bounded() {
        let mut replies = ReplyRouter::default();
        let mut reader = watchers(&mut replies, 1).remove(0);
        for _ in 0..=MAX_BACKLOG {
            enqueue(&mut replies, ClientId(2), failed(), false);
        }
        assert_eq!(replies.backlog.len(), MAX_BACKLOG);
        assert!(reader.try_recv().is_ok());
        // Items for a disconnected client are not queued.
        assert!(replies.remove(ClientId(2)));
        enqueue(&mut replies, ClientId(2), failed(), false);
        assert_eq!(replies.backlog.len(), MAX_BACKLOG);
    }
}
