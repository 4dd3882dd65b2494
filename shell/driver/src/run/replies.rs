//! Clients that wait for an answer.
//!
//! One write may concern ten thousand watchers. They get their events after the writer has its answer,
//! and in batches, so that they do not delay the leader's work either.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use quorate_core::api::{Context, Rendered, render};
use quorate_core::base::id::ClientId;
use quorate_core::base::time::{Instant, Wall};
use quorate_core::interface::{Input, Response};
use quorate_core::store::Event;
use tokio::sync::{mpsc, oneshot};

use crate::mailbox::{Part, ReplyTo, Told};

/// How many parts are sent in one turn of the loop. The others wait for the next turns.
const TURN: usize = 1024;
/// How many parts are sent in a turn, if none was left over from the last one. The writer's task may
/// run only once the turn has ended. This and the reuse of buffers answer a writer a seventh sooner
/// beside 1,000 watchers.
const FIRST_TURN: usize = 64;
/// How many parts may wait. Beyond that, each new part causes the oldest to be sent at once.
const LATE: usize = 65_536;

/// The clients whose last part is outstanding.
#[derive(Default)]
pub(super) struct Replies {
    /// Those that wait for an answer in one piece.
    asking: BTreeMap<ClientId, Asking>,
    /// Those that get an answer in parts.
    reading: BTreeMap<ClientId, mpsc::Sender<Part>>,
    /// The answers of this turn.
    answers: Vec<(Asking, Box<Response>)>,
    /// Parts that wait for the end of this turn or for a later one, in the order in which they are
    /// sent.
    late: VecDeque<(ClientId, Part)>,
    /// Whether the last turn has left parts over.
    is_behind: bool,
    events: Events,
}

/// A client that waits for an answer in one piece.
struct Asking {
    sender: oneshot::Sender<Box<Response>>,
    /// Since when it waits, if that is counted.
    began: Option<Instant>,
}

impl Replies {
    /// Registers a client that waits. Returns false if the client is gone already. Then its request
    /// must not be made: its [`Input::Gone`] may have come earlier, on another channel.
    pub(super) fn admit(&mut self, id: ClientId, began: Option<Instant>, reply: ReplyTo) -> bool {
        if reply.is_closed() {
            return false;
        }
        match reply {
            ReplyTo::Once(sender) => drop(self.asking.insert(id, Asking { sender, began })),
            ReplyTo::Parts(sender) => drop(self.reading.insert(id, sender)),
        }
        true
    }

    /// Removes a client. Returns whether it was still waiting.
    pub(super) fn forget(&mut self, id: ClientId) -> bool {
        self.asking.remove(&id).is_some() || self.reading.remove(&id).is_some()
    }

    /// Takes an answer or a part of one, which is sent at the end of this turn or in a later one.
    /// `now` is the time from which times to live are counted. A reader that has fallen too far
    /// behind is cut off. Then the returned input tells the node.
    pub(super) fn take(
        &mut self,
        id: ClientId,
        response: Box<Response>,
        last: bool,
        now: impl FnOnce() -> Wall,
    ) -> Option<Input> {
        if let Some(asking) = self.asking.remove(&id) {
            self.answers.push((asking, response));
            return None;
        }
        if !self.reading.contains_key(&id) {
            return None;
        }
        let told = match *response {
            Response::Event(event) => Told::Event(self.events.text(event, now())),
            other => Told::Other(Box::new(other)),
        };
        self.late.push_back((id, Part { told, last }));
        if self.late.len() <= LATE {
            return None;
        }
        let (id, part) = self.late.pop_front()?;
        self.hand_over(id, part)
    }

    /// How many clients wait for an answer in one piece.
    pub(super) fn waiting(&self) -> usize {
        self.asking.len()
    }

    /// Since when the clients have waited that get their answers at the end of this turn.
    pub(super) fn answered(&self) -> impl Iterator<Item = Instant> {
        self.answers.iter().filter_map(|(asking, _)| asking.began)
    }

    /// Ends a turn of the loop: sends all answers, and then as many parts as one turn may. Adds
    /// readers that are cut off to `news`.
    pub(super) fn end_turn(&mut self, news: &mut Vec<Input>) {
        self.answer();
        let parts = if self.is_behind { TURN } else { FIRST_TURN };
        for _ in 0..parts {
            let Some((id, part)) = self.late.pop_front() else { break };
            news.extend(self.hand_over(id, part));
        }
        self.is_behind = self.has_late();
    }

    /// Whether parts wait for the next turn.
    pub(super) fn has_late(&self) -> bool {
        !self.late.is_empty()
    }

    /// Sends everything, because no turn follows.
    pub(super) fn flush(&mut self) {
        self.answer();
        while let Some((id, part)) = self.late.pop_front() {
            // The node has halted, so it need not learn of readers that are cut off.
            let _ = self.hand_over(id, part);
        }
    }

    fn answer(&mut self) {
        for (asking, response) in self.answers.drain(..) {
            // A client that is gone by now misses nothing.
            let _ = asking.sender.send(response);
        }
    }

    fn hand_over(&mut self, id: ClientId, part: Part) -> Option<Input> {
        if part.last {
            // A client that is gone by now misses nothing.
            drop(self.reading.remove(&id)?.try_send(part));
            return None;
        }
        if self.reading.get(&id)?.try_send(part).is_ok() {
            return None;
        }
        self.reading.remove(&id);
        Some(Input::Gone { id })
    }
}

/// Writes events as text. Many watchers may get the same event one after the other, so the last text
/// is kept.
#[derive(Default)]
struct Events {
    last: Option<(Event, Wall, Arc<Bytes>)>,
}

impl Events {
    fn text(&mut self, event: Event, now: Wall) -> Arc<Bytes> {
        if let Some((last, then, text)) = &self.last
            && *last == event
            && (*then == now || event.node.expiration.is_none())
        {
            return text.clone();
        }
        let response = Response::Event(event);
        let context = Context { cluster: None, now, no_value_on_success: false };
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
    use quorate_core::interface::Failure;

    use super::*;

    const ID: ClientId = ClientId(1);

    fn failed() -> Box<Response> {
        Box::new(Response::Failed(Failure::Stopping))
    }

    fn take(replies: &mut Replies, id: ClientId, response: Box<Response>, last: bool) -> bool {
        let gone = replies.take(id, response, last, || Wall::from_unix_nanos(0));
        assert!(gone.as_ref().is_none_or(|gone| matches!(gone, Input::Gone { .. })));
        gone.is_some()
    }

    /// Ends a turn. Returns who was cut off.
    fn turn(replies: &mut Replies) -> Vec<ClientId> {
        let mut news = Vec::new();
        replies.end_turn(&mut news);
        let gone = |input: Input| match input {
            Input::Gone { id } => id,
            other => panic!("unexpected: {other:?}"),
        };
        news.into_iter().map(gone).collect()
    }

    #[test]
    fn a_client_that_is_gone_before_its_request_was_taken_is_left_out() {
        let mut replies = Replies::default();
        let (sender, receiver) = oneshot::channel();
        drop(receiver);
        assert!(!replies.forget(ID), "the news overtook the request");
        assert!(!replies.admit(ID, None, ReplyTo::Once(sender)));
        let (sender, _) = mpsc::channel(1);
        assert!(!replies.admit(ID, None, ReplyTo::Parts(sender)));
    }

    #[test]
    fn an_answer_is_given_once_and_to_its_client() {
        let mut replies = Replies::default();
        let (sender, mut receiver) = oneshot::channel();
        assert!(replies.admit(ID, None, ReplyTo::Once(sender)));
        take(&mut replies, ClientId(2), failed(), true);
        turn(&mut replies);
        assert!(receiver.try_recv().is_err());
        take(&mut replies, ID, failed(), true);
        turn(&mut replies);
        assert_eq!(receiver.try_recv().unwrap(), failed());
        assert!(!replies.forget(ID), "it has its answer");
    }

    #[test]
    fn a_reader_that_is_full_is_cut_off_once() {
        let mut replies = Replies::default();
        let (sender, mut receiver) = mpsc::channel(2);
        assert!(replies.admit(ID, None, ReplyTo::Parts(sender)));
        for _ in 0..4 {
            take(&mut replies, ID, failed(), false);
        }
        assert_eq!(turn(&mut replies), [ID]);
        assert!(receiver.try_recv().is_ok() && receiver.try_recv().is_ok());
        assert!(receiver.is_closed());
    }

    /// Watchers that wait, each with room for some parts.
    fn watchers(replies: &mut Replies, count: usize) -> Vec<mpsc::Receiver<Part>> {
        let watcher = |number: usize| {
            let (sender, receiver) = mpsc::channel(4);
            assert!(replies.admit(ClientId(number as u64), None, ReplyTo::Parts(sender)));
            receiver
        };
        (2..count + 2).map(watcher).collect()
    }

    #[test]
    fn an_answer_does_not_wait_until_the_many_are_told() {
        let mut replies = Replies::default();
        let mut readers = watchers(&mut replies, FIRST_TURN + TURN + 10);
        let (sender, mut writer) = oneshot::channel();
        assert!(replies.admit(ID, None, ReplyTo::Once(sender)));
        for number in 2..readers.len() + 2 {
            take(&mut replies, ClientId(number as u64), failed(), false);
        }
        take(&mut replies, ID, failed(), true);
        let mut told = |replies: &mut Replies| {
            turn(replies);
            let told = readers.iter_mut().filter_map(|reader| reader.try_recv().ok()).count();
            (told, replies.has_late())
        };
        assert_eq!(told(&mut replies), (FIRST_TURN, true));
        assert!(writer.try_recv().is_ok(), "the answer does not wait");
        assert_eq!(told(&mut replies), (TURN, true));
        assert_eq!(told(&mut replies), (10, false));
    }

    #[test]
    fn parts_keep_their_order() {
        let mut replies = Replies::default();
        let mut reader = watchers(&mut replies, 1).remove(0);
        let (id, ended) = (ClientId(2), Box::new(Response::WatchEnded));
        take(&mut replies, id, failed(), false);
        take(&mut replies, id, ended.clone(), true);
        assert!(reader.try_recv().is_err(), "the turn has not ended");
        replies.flush();
        assert_eq!(reader.try_recv().unwrap().told, Told::Other(failed()));
        assert_eq!(reader.try_recv().unwrap().told, Told::Other(ended));
        assert!(!replies.forget(id));
    }

    #[test]
    fn what_is_late_is_bounded() {
        let mut replies = Replies::default();
        let mut reader = watchers(&mut replies, 1).remove(0);
        for _ in 0..=LATE {
            take(&mut replies, ClientId(2), failed(), false);
        }
        assert_eq!(replies.late.len(), LATE);
        assert!(reader.try_recv().is_ok());
        // Parts for a client that is gone are not queued.
        assert!(replies.forget(ClientId(2)));
        take(&mut replies, ClientId(2), failed(), false);
        assert_eq!(replies.late.len(), LATE);
    }
}
