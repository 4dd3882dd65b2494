//! Watches: answers that begin at once and end when something has happened, or never.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use bytes::Bytes;
use quorate_core::api::Rendered;
use quorate_core::api::budget::{Account, Reservation};
use quorate_core::api::v2::keys;
use quorate_core::interface::Request;
use quorate_core::store::Watch;
use tokio::sync::OwnedSemaphorePermit;

use super::WATCH_QUEUE;
use super::port::Port;
use crate::ask::Answering;
use crate::http::{Answer, Broken, Parts};
use crate::mailbox::Told;
use crate::platform::Platform;

/// The events of a watch as parts of a body.
struct WatchBody<P: Platform> {
    events: Answering,
    port: Port<P>,
    /// Events that were taken from the queue while the client did not read, and their memory.
    unread: VecDeque<Told>,
    reservation: Reservation,
    breaks: Option<Breaks>,
    _room: OwnedSemaphorePermit,
}

/// Why an answer is broken off. The client then asks the next member. If the answer simply ended,
/// libraries would take it for an event, or for all that has happened.
#[derive(Clone, Copy)]
enum Breaks {
    TooSlow,
    Stopping,
}

impl<P: Platform> Parts for WatchBody<P> {
    fn poll_part(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, Broken>>> {
        loop {
            match self.breaks {
                Some(Breaks::TooSlow) => return Poll::Ready(Some(Err(Broken::too_slow()))),
                Some(Breaks::Stopping) => return Poll::Ready(Some(Err(Broken::stopping()))),
                None => {}
            }
            let next = match self.unread.pop_front() {
                Some(unread) => {
                    self.reservation.release(text_bytes(&unread));
                    Some(unread)
                }
                None => ready!(self.events.poll_next(cx)),
            };
            let Some(event) = next else {
                if !self.events.is_cut_off() {
                    return Poll::Ready(None);
                }
                return self.break_off(Breaks::TooSlow, cx);
            };
            let other = match event {
                Told::Event(text) => return Poll::Ready(Some(Ok(Bytes::clone(&text)))),
                Told::Other(other) => other,
            };
            match self.port.render(&other, self.port.cluster(), false) {
                Rendered::Part(bytes) => return Poll::Ready(Some(Ok(bytes))),
                // An error after the head has gone out. Its body says what is wrong.
                Rendered::Whole(reply) => return Poll::Ready(Some(Ok(reply.body))),
                Rendered::End => return self.break_off(Breaks::Stopping, cx),
                // Only the first answer has a head, which has gone out already.
                Rendered::Head(_) => {}
            }
        }
    }

    /// The queue is short, but its events can be large.
    fn review(&mut self) -> Result<(), Broken> {
        // The task polls the queue again before it waits for it.
        let mut cx = Context::from_waker(Waker::noop());
        while let Poll::Ready(Some(event)) = self.events.poll_next(&mut cx) {
            self.reservation.grow(text_bytes(&event))?;
            self.unread.push_back(event);
        }
        if self.unread.len() > WATCH_QUEUE { Err(Broken::too_slow()) } else { Ok(()) }
    }

    fn is_shared(&self) -> bool {
        true
    }
}

impl<P: Platform> WatchBody<P> {
    /// Breaks the answer off at the next turn, so that the parts before are sent first.
    fn break_off<T>(&mut self, breaks: Breaks, cx: &Context<'_>) -> Poll<T> {
        self.breaks = Some(breaks);
        cx.waker().wake_by_ref();
        Poll::Pending
    }
}

fn text_bytes(event: &Told) -> usize {
    match event {
        Told::Event(text) => text.len(),
        Told::Other(_) => 0,
    }
}

/// Starts a watch. The head goes out as soon as the node has accepted it.
pub(super) async fn watch<P: Platform>(port: &Port<P>, watch: Watch, account: &Account) -> Answer {
    let Ok(room) = Arc::clone(&port.watchers).try_acquire_owned() else {
        let limit = port.shared.options.limits.watchers;
        return keys::too_many_watches(limit, port.cluster()).into();
    };
    let mut events = port.asker.parts(Request::Watch(watch), WATCH_QUEUE).await;
    let first = events.first().await;
    match port.render(&first, port.cluster(), false) {
        Rendered::Head(head) => {
            let (port, unread, reservation) =
                (port.clone(), VecDeque::new(), account.responses().charge(0));
            Answer::waiting(
                head,
                WatchBody { events, port, unread, reservation, breaks: None, _room: room },
            )
        }
        _ => port.whole(&first, port.cluster(), false).into(),
    }
}
