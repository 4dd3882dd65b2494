//! Applies the client's memory budget and deadline to a stream of v3 responses.

use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use quorate_core::api::budget::{Account, Reservation};
use quorate_core::api::fair_queue::ClientKey;
use quorate_core::api::v3::admission::check_in_service;
use quorate_core::api::v3::large_events::{EventChunks, StreamFormat};
use quorate_core::api::v3::{RpcResponse, Status, cost, timeout};
use quorate_core::internal::Thresholds;

use super::large_response::StoredChunks;
use super::{CallMetadata, ResponseStream};
use crate::client::ClientPort;
use crate::client::pinned::HistoryPin;
use crate::client::throttle::{Throttle, out_of_memory};
use crate::http::BodyError;
use crate::platform::Platform;
use crate::timer::DeadlineTimer;

/// The next part of a stream.
pub(super) enum Outgoing {
    Message(RpcResponse),
    /// A message or a part of one, in the format of the stream.
    Chunk(Bytes),
}

/// Releases each message of a stream once the budget has room for its encoding.
pub(super) struct Outbox<P: Platform> {
    responses: Box<dyn ResponseStream>,
    port: ClientPort<P>,
    account: Account,
    client: ClientKey,
    format: StreamFormat,
    /// The watch response that is being sent in chunks.
    events: Option<Box<StoredChunks<P, Result<Bytes, Status>>>>,
    /// A message whose encoding did not fit, with the reservation for the unencoded message.
    pending: Option<(Box<RpcResponse>, Reservation)>,
    throttle: Throttle<P>,
    pinned: Option<HistoryPin>,
    deadline: DeadlineTimer<P>,
}

impl<P: Platform> Outbox<P> {
    pub(super) fn new(
        port: &ClientPort<P>,
        metadata: &CallMetadata,
        responses: Box<dyn ResponseStream>,
        format: StreamFormat,
    ) -> Self {
        let account = metadata.account.responses();
        let published = &port.shared.published;
        let pinned =
            responses.pinned_history().map(|history| HistoryPin::new(published, history, &account));
        let mut deadline = DeadlineTimer::new();
        deadline.set(metadata.deadline);
        let throttle = Throttle::new(port);
        Self {
            responses,
            port: port.clone(),
            account,
            client: metadata.client,
            format,
            events: None,
            pending: None,
            throttle,
            pinned,
            deadline,
        }
    }

    pub(super) fn thresholds(&self) -> &Thresholds {
        &self.port.shared.thresholds
    }

    /// Returns an empty reservation for [`poll_next`](Self::poll_next).
    pub(super) fn new_batch(&self) -> Reservation {
        self.account.charge(0)
    }

    /// Like [`ResponseStream::poll_response`]. Adds the memory for encoding the message to `batch`.
    pub(super) fn poll_next(
        &mut self,
        cx: &mut Context<'_>,
        batch: &mut Reservation,
    ) -> Poll<Option<Result<Outgoing, Status>>> {
        if self.deadline.poll(&self.port.platform, cx).is_ready() {
            return Poll::Ready(Some(Err(timeout::exceeded())));
        }
        // A stream with a backlog would send it before it polls its closer.
        self.port.shared.published.with_view(check_in_service).transpose()?;
        while let Some(events) = &mut self.events {
            match ready!(events.poll_next(cx)).transpose()?.transpose()? {
                Some(chunk) if chunk.is_empty() => {}
                Some(chunk) => return Poll::Ready(Some(Ok(Outgoing::Chunk(chunk)))),
                None => self.events = None,
            }
        }
        if self.pending.is_none() {
            // Wait first, because a message that was read from the store cannot be put back.
            ready!(self.throttle.poll(cx, || self.account.has_room().then_some(())))?;
            let Some(response) = ready!(self.responses.poll_response(cx)).transpose()? else {
                return Poll::Ready(None);
            };
            if let RpcResponse::Watch(head) = &response
                && let Some(events) = self.responses.take_deferred()
            {
                self.begin_events(EventChunks::new(head.clone(), events, self.format));
                cx.waker().wake_by_ref();
                return Poll::Pending;
            }
            if batch.grow(cost::encoding(&response)).is_ok() {
                return Poll::Ready(Some(Ok(Outgoing::Message(response))));
            }
            // Fail at once if the message can never fit.
            if cost::encoding(&response) > self.account.share() {
                drop(self.account.reserve(cost::encoding(&response)).map_err(Status::from)?);
            }
            let reservation =
                self.account.reserve(cost::unencoded(&response)).map_err(|_| out_of_memory())?;
            self.pending = Some((Box::new(response), reservation));
        }
        let bytes = self.pending.as_ref().map_or(0, |(response, _)| cost::encoding(response));
        ready!(self.throttle.poll(cx, || self.account.fits(bytes).then(|| batch.charge(bytes))))?;
        Poll::Ready(self.pending.take().map(|(response, _)| Ok(Outgoing::Message(*response))))
    }

    fn begin_events(&mut self, mut chunks: EventChunks) {
        let (history, metrics) = (chunks.pinned(), Arc::clone(&self.port.shared.metrics));
        let counted = std::iter::from_fn(move || {
            chunks
                .next()
                .inspect(|_| metrics.registry.keys.events.inc_by(chunks.take_event_count() as u64))
        });
        self.events = Some(Box::new(StoredChunks::new(
            &self.port,
            self.client,
            &self.account,
            history,
            counted,
        )));
    }

    /// See [`BodyStream::check_budget`](crate::http::BodyStream::check_budget).
    pub(super) fn check_budget(&mut self) -> Result<(), BodyError> {
        let events = self.events.as_mut().map(|events| &mut events.pinned);
        Ok(self.pinned.as_mut().or(events).map_or(Ok(()), HistoryPin::check_budget)?)
    }
}
