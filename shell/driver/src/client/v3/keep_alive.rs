//! The `LeaseKeepAlive` stream: renews leases concurrently, and responds in request order.

use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Context, Poll};

use quorate_core::api::budget::Reservation;
use quorate_core::api::usage::RequestOutcome;
use quorate_core::api::v3::{RpcRequest, RpcResponse, Status};
use quorate_core::base::thresholds::Threshold;

use super::{CallMetadata, RequestStream, ResponseStream, StreamCloser, UnaryResponse};
use crate::client::ClientPort;
use crate::platform::Platform;

/// Memory charged per renewal in flight. The first renewal is covered by the stream's reservation.
const RENEWAL_BYTES: usize = 2048;

type RenewalResult = Result<RpcResponse, Status>;

enum Renewal {
    Running(Pin<Box<dyn Future<Output = RenewalResult> + Send>>),
    Done(Box<RenewalResult>),
}

pub(super) struct KeepAliveStream<P: Platform> {
    port: ClientPort<P>,
    metadata: CallMetadata,
    /// `None` once the client has closed its side.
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
        let reservation = metadata.account.charge(0);
        let requests = Some(requests);
        Self { port, metadata, requests, renewals: VecDeque::new(), reservation, closer }
    }

    /// Starts the renewals that have arrived, within the concurrency limit and the budget.
    fn handle_requests(&mut self, cx: &mut Context<'_>) {
        while !self
            .port
            .shared
            .thresholds
            .is_reached(Threshold::StreamRenewals, self.renewals.len())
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
        self.port.shared.published.with_view(|view| self.metadata.caller.continue_stream(view));
        let port = self.port.clone();
        let metadata = self.metadata.clone();
        let renewal = async move {
            let mut trace = port.trace_call(request.method(), &metadata, port.platform.mono());
            let response = port.traced_unary(request, &metadata, &mut trace).await;
            let response = response.and_then(UnaryResponse::into_complete);
            let (outcome, bytes) = match &response {
                Ok(response) => (RequestOutcome::Success, response.encoded_len()),
                Err(status) => (RequestOutcome::Failed(status.code), 0),
            };
            trace.finish(port.platform.mono(), outcome, bytes);
            response
        };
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
                let needed = self.renewals.len() * RENEWAL_BYTES;
                assert!(self.reservation.bytes() <= needed, "a completed renewal holds no memory");
                Poll::Ready(Some(*outcome))
            }
            _ if !self.renewals.is_empty() => Poll::Pending,
            _ if self.requests.is_none() => Poll::Ready(None),
            _ => self.closer.poll(cx).map(|status| Some(Err(status))),
        }
    }
}
