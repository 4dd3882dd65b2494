//! The v3 `Watch` stream, which multiplexes many watches.
//!
//! The stream buffers no events. It reads them from the published view when the client is ready for
//! more, so a slow client costs only its position in the history.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Context, Poll};

use quorate_core::api::budget::Reservation;
use quorate_core::api::limits::too_many_watches;
use quorate_core::api::v3::call::header;
use quorate_core::api::v3::caller::StreamGuard;
use quorate_core::api::v3::{RpcRequest, RpcResponse, Status, cost};
use quorate_core::base::thresholds::Threshold;
use quorate_core::base::time::Instant;
use quorate_core::interface::View;
use quorate_core::proto::watch::{WatchCreateRequest, WatchRequest, WatchRequestUnion};
use quorate_core::state::v3::keyspace::watch::{DeferredEvents, WatchStream};
use tokio::sync::OwnedSemaphorePermit;

use super::{CallMetadata, RequestStream, ResponseStream, StreamCloser};
use crate::channels::published::KeyListener;
use crate::client::ClientPort;
use crate::concurrency::timer::DeadlineTimer;
use crate::metrics::GaugeShare;
use crate::platform::Platform;

/// This fraction of a connection's share, or else the minimum, holds several flow-control windows.
const HEADROOM_DIVISOR: usize = 128;
const MIN_HEADROOM_BYTES: usize = 256 << 10;

pub(super) struct WatchCall<P: Platform> {
    port: ClientPort<P>,
    /// `None` once the client has closed its side.
    requests: Option<RequestStream>,
    stream: WatchStream,
    open_watches: GaugeShare,
    /// Both are 0 except from a message with events, or a stall, to the next poll.
    slow_watches: GaugeShare,
    pending_events: GaugeShare,
    /// Until the next poll: when the last message was built, its number of events, and whether it
    /// creates or cancels a watch.
    last_message: Option<(Instant, usize, bool)>,
    listener: KeyListener,
    /// One permit for each watch.
    permits: Option<OwnedSemaphorePermit>,
    /// Covers all watches. `costs` has the share of each, by watch ID.
    reservation: Reservation,
    costs: BTreeMap<i64, usize>,
    /// Fires when progress notifications are due.
    progress: DeadlineTimer<P>,
    closer: StreamCloser,
    guard: StreamGuard,
}

impl<P: Platform> WatchCall<P> {
    pub(super) fn new(
        port: ClientPort<P>,
        requests: RequestStream,
        closer: StreamCloser,
        metadata: &CallMetadata,
    ) -> Self {
        port.shared.metrics.registry.watch_requests.inc();
        let counts = &port.shared.metrics.registry.keys;
        counts.watch_streams.inc();
        let [open_watches, slow_watches, pending_events] =
            [&counts.watches, &counts.slow_watches, &counts.pending_events].map(GaugeShare::new);
        let listener = port.shared.published.listeners.add();
        Self {
            port,
            requests: Some(requests),
            stream: WatchStream::new(),
            open_watches,
            slow_watches,
            pending_events,
            last_message: None,
            listener,
            permits: None,
            reservation: metadata.account.charge(0),
            costs: BTreeMap::new(),
            progress: DeadlineTimer::new(),
            closer,
            guard: StreamGuard::new(metadata.caller.clone()),
        }
    }

    fn has_backlog(&self) -> bool {
        let pending = self.stream.pending_responses();
        self.port.shared.thresholds.is_reached(Threshold::PendingWatchResponses, pending)
    }

    fn handle_requests(&mut self, cx: &mut Context<'_>) -> Result<(), Status> {
        while !self.has_backlog()
            && let Some(requests) = &mut self.requests
        {
            match requests.poll_next(cx) {
                Poll::Ready(Some(request)) => self.handle_request(request?),
                Poll::Ready(None) => self.requests = None,
                Poll::Pending => break,
            }
        }
        Ok(())
    }

    fn handle_request(&mut self, request: RpcRequest) {
        let RpcRequest::Watch(WatchRequest { request_union: Some(kind) }) = request else { return };
        let Some(view) = self.port.shared.published.view() else { return };
        match kind {
            WatchRequestUnion::CreateRequest(request) => self.create(&request, &view),
            WatchRequestUnion::CancelRequest(request) => {
                if self.stream.cancel(&view.keys, request.watch_id) {
                    self.release_watch(request.watch_id);
                }
            }
            WatchRequestUnion::ProgressRequest(_) => self.stream.request_progress(&view.keys),
        }
    }

    fn create(&mut self, request: &WatchCreateRequest, view: &View) {
        if let Err(status) = self.port.admit_watch(&self.guard, request, view) {
            // The cancel reason is the error as grpc-go formats it.
            return self.stream.refuse(&view.keys, status.to_go_string());
        }
        let Ok(permit) = Arc::clone(&self.port.v3_watches).try_acquire_owned() else {
            let limit = self.port.shared.options.limits.watchers;
            return self.stream.refuse(&view.keys, too_many_watches(limit));
        };
        let cost = cost::watch(request);
        // Watches must leave room for the stream's next requests, or those would end the stream.
        let headroom = self.reservation.account().share() / HEADROOM_DIVISOR;
        let headroom = headroom.max(MIN_HEADROOM_BYTES).min(self.reservation.bytes());
        if let Err(exhausted) = self.reservation.grow(cost + headroom) {
            return self.stream.refuse(&view.keys, Status::from(exhausted).message.into_owned());
        }
        self.reservation.release(headroom);
        let Some(id) = self.stream.create(&view.keys, request) else {
            return self.reservation.release(cost);
        };
        match (self.costs.insert(id, cost), &mut self.permits) {
            // A canceled watch with this ID has not been released yet. Its permit passes on.
            (Some(former_cost), _) => self.reservation.release(former_cost),
            (None, Some(permits)) => permits.merge(permit),
            (None, None) => self.permits = Some(permit),
        }
        self.listener.listen(id, request, &view.keys);
        self.open_watches.set(self.stream.len());
        if request.progress_notify && !self.progress.is_set() {
            self.schedule_progress();
        }
    }

    fn schedule_progress(&mut self) {
        let delay = self.port.shared.options.v3.next_progress(self.port.rng.next_u64());
        self.progress.set(Some(self.port.platform.mono() + delay));
    }

    fn release_watch(&mut self, id: i64) {
        self.listener.unlisten(id);
        self.reservation.release(self.costs.remove(&id).unwrap_or(0));
        let reserved = self.reservation.bytes();
        assert!(!self.costs.is_empty() || reserved == 0, "{reserved} bytes belong to no watch");
        self.open_watches.set(self.stream.len());
        if self.permits.as_ref().is_some_and(|permits| permits.num_permits() > self.stream.len()) {
            drop(self.permits.as_mut().and_then(|permits| permits.split(1)));
        }
    }
}

impl<P: Platform> Drop for WatchCall<P> {
    fn drop(&mut self) {
        self.port.shared.metrics.registry.keys.watch_streams.dec();
    }
}

impl<P: Platform> ResponseStream for WatchCall<P> {
    fn is_caught_up(&self) -> bool {
        let has_sent_events = self.last_message.is_some_and(|(_, events, _)| events > 0);
        has_sent_events && self.stream.unsynced() == 0
    }

    fn take_deferred(&mut self) -> Option<DeferredEvents> {
        let events = self.stream.take_deferred()?;
        self.slow_watches.set(self.stream.unsynced().max(1));
        Some(events)
    }

    /// The last message may be in the connection's buffer, or be built only as the client reads. Its
    /// events are then not counted, so they count as one.
    fn record_stall(&mut self) {
        self.slow_watches.set(self.stream.unsynced().max(1));
        self.pending_events.set(self.last_message.map_or(1, |(_, events, _)| events.max(1)));
    }

    fn poll_stalled(&mut self, cx: &mut Context<'_>) {
        self.listener.register_waker(cx.waker());
        let follow = |view: &View| {
            // A deleted v2 user leaves no trace once another gets its name, so this cannot wait either.
            self.guard.review(&mut self.stream, view);
            self.stream.follow_compaction(&view.keys)
        };
        if self.port.shared.published.with_view(follow) == Some(Poll::Pending) {
            cx.waker().wake_by_ref();
        }
    }

    fn poll_response(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<RpcResponse, Status>>> {
        if let Some((built, events, is_control)) = self.last_message.take() {
            let seconds = self.port.platform.mono().since(built).as_secs_f64();
            self.port
                .shared
                .metrics
                .registry
                .keys
                .record_watch_message(seconds, events, is_control);
        }
        if let Err(status) = self.handle_requests(cx) {
            return Poll::Ready(Some(Err(status)));
        }
        while self.progress.poll(&self.port.platform, cx).is_ready() {
            self.stream.progress_due();
            self.schedule_progress();
        }
        // Register before reading: a later change wakes the task, an earlier one is in the view.
        self.listener.register_waker(cx.waker());
        let allowance = self.port.allowance(self.reservation.account());
        let next = |view: &View| {
            self.guard.review(&mut self.stream, view);
            self.stream.next_in_slice(&view.keys, header(view, 0), P::prefetch, allowance)
        };
        let message = match self.port.shared.published.with_view(next) {
            Some(Poll::Ready(message)) => message,
            Some(Poll::Pending) => {
                cx.waker().wake_by_ref();
                None
            }
            None => None,
        };
        let events = message.as_ref().map_or(0, |message| message.events.len());
        self.pending_events.set(events);
        self.slow_watches.set(self.stream.unsynced().max(events.min(1)));
        if let Some(message) = message {
            self.port.shared.metrics.registry.keys.events.inc_by(events as u64);
            self.last_message =
                Some((self.port.platform.mono(), events, message.created || message.canceled));
            // The ID may belong to another watch by now, which must keep its listener.
            if message.canceled && !self.stream.contains(message.watch_id) {
                self.release_watch(message.watch_id);
            }
            return Poll::Ready(Some(Ok(message.into())));
        }
        self.closer.poll(cx).map(|status| Some(Err(status)))
    }
}
