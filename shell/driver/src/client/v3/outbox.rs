//! Encodes a stream of v3 responses as its client reads them, and applies the call's deadline.

use std::task::{Context, Poll, ready};

use bytes::BytesMut;
use quorate_core::api::budget::Account;
use quorate_core::api::fair_queue::ClientKey;
use quorate_core::api::v3::admission::check_in_service;
use quorate_core::api::v3::pull::{MessageFormat, PulledResponse, has_keys};
use quorate_core::api::v3::{RpcMethod, RpcResponse, Status, gateway, timeout};
use quorate_core::base::thresholds::{Threshold, Thresholds};

use super::pull::Pull;
use super::{CallMetadata, ResponseStream};
use crate::client::ClientPort;
use crate::client::pinned::HistoryPin;
use crate::concurrency::timer::DeadlineTimer;
use crate::http::BodyError;
use crate::metrics::CallTracker;
use crate::platform::Platform;

/// Asks its stream for a message only when the last one is sent.
pub(super) struct Outbox<P: Platform> {
    responses: Box<dyn ResponseStream>,
    port: ClientPort<P>,
    account: Account,
    client: ClientKey,
    format: MessageFormat,
    is_watch: bool,
    /// The response that is being sent in chunks.
    current: Option<Pull<P>>,
    /// The rest of the message whose beginning was returned.
    unsent: usize,
    pinned: Option<HistoryPin>,
    deadline: DeadlineTimer<P>,
    tracker: Option<CallTracker>,
}

impl<P: Platform> Outbox<P> {
    pub(super) fn new(
        port: &ClientPort<P>,
        method: RpcMethod,
        metadata: &CallMetadata,
        mut responses: Box<dyn ResponseStream>,
        format: MessageFormat,
    ) -> Self {
        let (account, client) = (metadata.account.responses(), metadata.client);
        let published = &port.shared.published;
        let pinned =
            responses.pinned_history().map(|history| HistoryPin::new(published, history, &account));
        let batches = responses.take_read().map(|read| PulledResponse::of_batches(read, format));
        let current = batches.map(|batches| Pull::new(port, client, &account, batches));
        let mut deadline = DeadlineTimer::new();
        deadline.set(metadata.deadline);
        let is_watch = method == RpcMethod::Watch;
        Self {
            responses,
            port: port.clone(),
            account,
            client,
            format,
            is_watch,
            current,
            unsent: 0,
            pinned,
            deadline,
            tracker: None,
        }
    }

    /// Takes over the metrics of the call, whatever its transport is.
    pub(super) fn tracked_by(self, tracker: Option<CallTracker>) -> Self {
        Self { tracker, ..self }
    }

    pub(super) fn thresholds(&self) -> &Thresholds {
        &self.port.shared.thresholds
    }

    /// The bytes that are left of the last message. No error can be sent before them.
    pub(super) const fn unsent(&self) -> usize {
        self.unsent
    }

    /// See [`ResponseStream::is_caught_up`].
    pub(super) fn is_caught_up(&self) -> bool {
        self.current.is_none() && self.responses.is_caught_up()
    }

    /// Appends a message to `out`, or about `room` bytes of one. Returns false at the end.
    pub(super) fn poll_into(
        &mut self,
        cx: &mut Context<'_>,
        room: usize,
        out: &mut BytesMut,
    ) -> Poll<Result<bool, Status>> {
        let before = out.len();
        let result = ready!(self.poll_chunk(cx, room, out));
        if let Some(tracker) = &mut self.tracker {
            match &result {
                Ok(true) => tracker.record_sent((self.unsent == 0).into(), out.len() - before),
                end => tracker.finish(self.port.platform.mono(), &end.clone().map(drop)),
            }
        }
        Poll::Ready(result)
    }

    fn poll_chunk(
        &mut self,
        cx: &mut Context<'_>,
        room: usize,
        out: &mut BytesMut,
    ) -> Poll<Result<bool, Status>> {
        if self.unsent == 0 {
            if self.deadline.poll(&self.port.platform, cx).is_ready() {
                return Poll::Ready(Err(timeout::exceeded()));
            }
            self.responses.check_open(cx)?;
        }
        // A stream with a backlog would send it before it polls its closer.
        self.port.shared.published.with_view(check_in_service).transpose()?;
        loop {
            if let Some(current) = &mut self.current {
                // A long message, or its wait for memory, holds up the stream too.
                self.responses.poll_stalled(cx);
                let has_pulled = ready!(current.poll_into(cx, room, out))?;
                self.unsent = current.unsent().expect("a message of a stream has a length");
                self.current.take_if(|current| current.is_done());
                if has_pulled {
                    return Poll::Ready(Ok(true));
                }
            }
            let Some(response) = ready!(self.responses.poll_response(cx)).transpose()? else {
                return Poll::Ready(Ok(false));
            };
            let pulled = match (response, self.responses.take_deferred()) {
                (RpcResponse::Watch(head), Some(events)) => {
                    PulledResponse::of_events(head, events, self.format)
                }
                (response, _)
                    if has_keys(&response)
                        && response.encoded_len()
                            > room.max(self.thresholds().get(Threshold::SmallResponseBytes)) =>
                {
                    PulledResponse::of_message(response, self.format)?
                }
                (response, _) => return Poll::Ready(self.write(&response, out).map(|()| true)),
            };
            self.current = Some(Pull::new(&self.port, self.client, &self.account, pulled));
        }
    }

    fn write(&self, response: &RpcResponse, out: &mut BytesMut) -> Result<(), Status> {
        if self.format == MessageFormat::Grpc {
            return response.write_frame(out);
        }
        out.extend_from_slice(&gateway::line(response));
        Ok(())
    }

    /// See [`BodyStream::check_budget`](crate::http::BodyStream::check_budget).
    pub(super) fn check_budget(&mut self) -> Result<(), BodyError> {
        self.responses.record_stall();
        self.pinned.as_mut().map_or(Ok(()), HistoryPin::check_budget)?;
        self.current.as_mut().map_or(Ok(()), Pull::park)
    }

    /// See [`BodyStream::poll_stalled`](crate::http::BodyStream::poll_stalled).
    pub(super) fn poll_stalled(&mut self, cx: &mut Context<'_>) {
        self.responses.poll_stalled(cx);
    }

    /// See [`BodyStream::may_stall`](crate::http::BodyStream::may_stall).
    pub(super) fn may_stall(&self) -> bool {
        self.is_watch && !self.current.as_ref().is_some_and(Pull::pins_history)
    }
}
