//! Renews leases: a response for each request, in their order.

use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Context, Poll};

use quorate_core::api::budget::Reservation;
use quorate_core::api::v3::{RpcRequest, RpcResponse, Status};

use super::{CallMetadata, RequestStream, ResponseStream, StreamCloser};
use crate::client::port::ClientPort;
use crate::platform::Platform;

/// Renewals of one stream that are in flight together. They share a round of heartbeats and a log
/// entry. A follower's node limits its connections to the leader by itself.
const MAX_IN_FLIGHT: usize = 128;

/// Bytes of a renewal in flight. The first is part of the stream.
const RENEWAL_BYTES: usize = 2048;

type RenewalResult = Result<RpcResponse, Status>;

enum Renewal {
    Running(Pin<Box<dyn Future<Output = RenewalResult> + Send>>),
    Done(Box<RenewalResult>),
}

/// The responses to a client that renews leases.
pub(super) struct KeepAliveStream<P: Platform> {
    port: ClientPort<P>,
    metadata: CallMetadata,
    /// `None` once the client sends no more.
    requests: Option<RequestStream>,
    renewals: VecDeque<Renewal>,
    reservation: Reservation,
    closer: StreamCloser,
}

impl<P: Platform> KeepAliveStream<P> {
    pub(super) fn new(
        port: ClientPort<P>,
        requests: RequestStream,
        closer: StreamCloser,
        metadata: CallMetadata,
    ) -> Self {
        let (renewals, reservation) = (VecDeque::new(), metadata.account.charge(0));
        Self { port, metadata, requests: Some(requests), renewals, reservation, closer }
    }

    /// Starts the renewals that have arrived, as far as there is room.
    fn handle_requests(&mut self, cx: &mut Context<'_>) {
        while self.renewals.len() < MAX_IN_FLIGHT
            && (self.renewals.is_empty() || self.metadata.account.fits(RENEWAL_BYTES))
            && let Some(Poll::Ready(next)) = self.requests.as_mut().map(|from| from.poll_next(cx))
        {
            match next {
                Some(Ok(request)) => self.start(request),
                Some(Err(status)) => {
                    self.renewals.push_back(Renewal::Done(Box::new(Err(status))));
                    self.requests = None;
                }
                None => self.requests = None,
            }
        }
    }

    fn start(&mut self, request: RpcRequest) {
        if !self.renewals.is_empty() {
            self.reservation.charge(RENEWAL_BYTES);
        }
        let (port, metadata) = (self.port.clone(), self.metadata.clone());
        let renewal = async move { port.unary(request, &metadata).await?.into_complete() };
        self.renewals.push_back(Renewal::Running(Box::pin(renewal)));
    }
}

impl<P: Platform> ResponseStream for KeepAliveStream<P> {
    fn poll_response(&mut self, cx: &mut Context<'_>) -> Poll<Option<RenewalResult>> {
        if !matches!(self.renewals.front(), Some(Renewal::Done(_))) {
            self.handle_requests(cx);
            for renewal in &mut self.renewals {
                if let Renewal::Running(running) = renewal
                    && let Poll::Ready(outcome) = running.as_mut().poll(cx)
                {
                    *renewal = Renewal::Done(Box::new(outcome));
                }
            }
        }
        match self.renewals.pop_front_if(|renewal| matches!(renewal, Renewal::Done(_))) {
            Some(Renewal::Done(outcome)) => {
                self.reservation.release(RENEWAL_BYTES);
                Poll::Ready(Some(*outcome))
            }
            _ if !self.renewals.is_empty() => Poll::Pending,
            _ if self.requests.is_none() => Poll::Ready(None),
            _ => self.closer.poll(cx).map(|status| Some(Err(status))),
        }
    }
}
