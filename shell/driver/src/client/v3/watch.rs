//! Watches: one stream carries many.
//!
//! The stream keeps no events. It reads them from the published view when the client is ready for
//! more, so a slow client costs only its position.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Context, Poll};

use quorate_core::api::budget::Reservation;
use quorate_core::api::limits::too_many_watches;
use quorate_core::api::v3::call::header;
use quorate_core::api::v3::caller::Guard;
use quorate_core::api::v3::{Answer, Request, Status, cost};
use quorate_core::interface::View;
use quorate_core::keyspace::watch::Stream;
use quorate_core::messages::watch::{WatchAsked, WatchCreateRequest, WatchRequest};
use tokio::sync::OwnedSemaphorePermit;

use super::{Answers, Ending, Requests, Terms};
use crate::alarm::Alarm;
use crate::client::port::Port;
use crate::platform::Platform;
use crate::published::Listener;

/// While so many answers to requests wait for the client, no more requests are read.
const ANSWERS: usize = 8;

/// The answers to a client that watches keys.
pub(super) struct Watch<P: Platform> {
    port: Port<P>,
    /// `None` once the client sends no more.
    requests: Option<Requests>,
    stream: Stream,
    /// The watches of the stream that the metrics have.
    counted: i64,
    listener: Listener,
    /// A permit for each watch.
    room: Option<OwnedSemaphorePermit>,
    /// The memory of all watches, and the part of each.
    reservation: Reservation,
    costs: BTreeMap<i64, usize>,
    /// When clients are told how far their silent watches are.
    progress: Alarm<P>,
    ending: Ending,
    guard: Guard,
}

impl<P: Platform> Watch<P> {
    pub(super) fn new(port: Port<P>, requests: Requests, ending: Ending, terms: &Terms) -> Self {
        port.shared.counted.metrics.watch_requests.inc();
        port.shared.counted.metrics.keys.watch_streams.inc();
        let listener = port.shared.published.listeners.add();
        Self {
            port,
            requests: Some(requests),
            stream: Stream::new(),
            counted: 0,
            listener,
            room: None,
            reservation: terms.account.charge(0),
            costs: BTreeMap::new(),
            progress: Alarm::new(),
            ending,
            guard: Guard::new(terms.caller.clone()),
        }
    }

    /// Takes the requests that have arrived.
    fn take_requests(&mut self, cx: &mut Context<'_>) -> Result<(), Status> {
        while self.stream.unsent_answers() < ANSWERS
            && let Some(requests) = &mut self.requests
        {
            match requests.poll_next(cx) {
                Poll::Ready(Some(request)) => self.take(request?),
                Poll::Ready(None) => self.requests = None,
                Poll::Pending => break,
            }
        }
        Ok(())
    }

    fn take(&mut self, request: Request) {
        let Request::Watch(WatchRequest { request_union: Some(asked) }) = request else { return };
        let Some(view) = self.port.shared.published.view() else { return };
        match asked {
            WatchAsked::CreateRequest(request) => self.create(&request, &view),
            WatchAsked::CancelRequest(request) => {
                if self.stream.cancel(&view.keys, request.watch_id) {
                    self.ended(request.watch_id);
                }
            }
            WatchAsked::ProgressRequest(_) => self.stream.request_progress(&view.keys),
        }
    }

    fn create(&mut self, request: &WatchCreateRequest, view: &View) {
        if let Err(status) = self.port.admit_watch(&self.guard, request, view) {
            return self.stream.refuse(&view.keys, status.in_go());
        }
        let Ok(permit) = Arc::clone(&self.port.v3_watches).try_acquire_owned() else {
            let limit = self.port.shared.options.limits.watchers;
            return self.stream.refuse(&view.keys, too_many_watches(limit));
        };
        let cost = cost::watch(request);
        if let Err(exhausted) = self.reservation.grow(cost) {
            return self.stream.refuse(&view.keys, Status::from(exhausted).message.into_owned());
        }
        let Some(id) = self.stream.create(&view.keys, request) else {
            return self.reservation.release(cost);
        };
        self.costs.insert(id, cost);
        match &mut self.room {
            Some(room) => room.merge(permit),
            None => self.room = Some(permit),
        }
        self.listener.listen(id, request, &view.keys);
        self.count();
        if request.progress_notify {
            self.await_progress();
        }
    }

    fn await_progress(&mut self) {
        let due = self.port.shared.options.v3.next_progress(self.port.chance.draw());
        self.progress.set(Some(self.port.platform.mono() + due));
    }

    /// Counts the open watches anew.
    fn count(&mut self) {
        let open = i64::try_from(self.stream.len()).unwrap_or(i64::MAX);
        self.port.shared.counted.metrics.keys.watches.add(open - self.counted);
        self.counted = open;
    }

    /// Releases what a watch has held.
    fn ended(&mut self, id: i64) {
        self.listener.ignore(id);
        self.reservation.release(self.costs.remove(&id).unwrap_or(0));
        self.count();
        if self.room.as_ref().is_some_and(|room| room.num_permits() > self.stream.len()) {
            drop(self.room.as_mut().and_then(|room| room.split(1)));
        }
    }
}

impl<P: Platform> Drop for Watch<P> {
    fn drop(&mut self) {
        let counts = &self.port.shared.counted.metrics.keys;
        counts.watches.sub(self.counted);
        counts.watch_streams.dec();
    }
}

impl<P: Platform> Answers for Watch<P> {
    fn poll_answer(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Answer, Status>>> {
        if let Err(status) = self.take_requests(cx) {
            return Poll::Ready(Some(Err(status)));
        }
        while self.progress.poll(&self.port.platform, cx).is_ready() {
            self.stream.progress_due();
            self.await_progress();
        }
        // A change after this wakes the task, and one before it is in the view.
        self.listener.wake(cx.waker());
        let (stream, guard) = (&mut self.stream, &mut self.guard);
        let next = |view: &View| {
            guard.review(stream, view);
            stream.next(&view.keys, header(view, 0))
        };
        if let Some(message) = self.port.shared.published.look(next).flatten() {
            let counts = &self.port.shared.counted.metrics.keys;
            counts.events.inc_by(message.events.len() as u64);
            // A refusal has no watch, even if a client has chosen its ID for one.
            if message.canceled && !message.created {
                self.ended(message.watch_id);
            }
            return Poll::Ready(Some(Ok(message.into())));
        }
        self.ending.poll(cx).map(|status| Some(Err(status)))
    }
}
