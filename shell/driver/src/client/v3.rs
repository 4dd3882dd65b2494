//! Serves the v3 API, over gRPC and through the JSON gateway.
//!
//! `unary.rs` executes the calls that have a single response ([`quorate_core::api::v3::call`]).
//! Streaming calls implement [`ResponseStream`].

mod caller;
mod forward;
mod gateway;
mod gateway_limit;
mod grpc;
mod headers;
mod keep_alive;
mod outbox;
mod pull;
mod requests;
mod rng;
mod snapshot;
mod streams;
mod unary;
mod unary_body;
mod watch;
mod websocket;

use std::future::poll_fn;
use std::net::IpAddr;
use std::pin::pin;
use std::task::{Context, Poll};

use quorate_core::api::budget::Account;
use quorate_core::api::fair_queue::ClientKey;
use quorate_core::api::readiness::{CallNeeds, Patience};
use quorate_core::api::usage::{RequestOutcome, RequestRecord};
use quorate_core::api::v3::admission::admit;
use quorate_core::api::v3::call::RangeStream;
use quorate_core::api::v3::caller::StreamGuard;
use quorate_core::api::v3::cost::PinnedHistory;
use quorate_core::api::v3::observe::ElectionObserver;
use quorate_core::api::v3::pull::{MessageFormat, SlicedRead};
use quorate_core::api::v3::{
    Caller, GrpcCode, RpcMethod, RpcRequest, RpcResponse, Status, timeout,
};
use quorate_core::base::time::Instant;
use quorate_core::state::v3::keyspace::watch::DeferredEvents;

use super::trace::RequestTrace;
use super::{ClientPort, with_body_timeout};
use crate::concurrency::timer::DeadlineTimer;
use crate::http::{GoAway, StreamId};
use crate::platform::Platform;
pub(super) use caller::{ActiveSessions, TokenCache};
pub(super) use gateway_limit::GatewayLimit;
use keep_alive::KeepAliveStream;
use outbox::Outbox;
use requests::RequestStream;
pub(super) use rng::IdRng;
pub(super) use snapshot::MAX_SNAPSHOTS;
use streams::{ObserveStream, RangeCall, StreamCloser};
use unary::UnaryResponse;
use watch::WatchCall;

/// The client's identity and the options of one call.
#[derive(Clone)]
struct CallMetadata {
    /// Whether the client wants an error if there is no leader.
    needs_leader: bool,
    address: Option<IpAddr>,
    caller: Caller,
    /// Set if the client has sent `grpc-timeout`.
    deadline: Option<Instant>,
    patience: Patience,
    /// The stream of a gRPC call that may have to wait. A GOAWAY can exclude it until it begins.
    stream: Option<(GoAway, StreamId)>,
    /// The budget account that the call's requests are charged to.
    account: Account,
    /// Whose turn the call takes.
    client: ClientKey,
    /// Whether authentication is enabled and the client has not logged in.
    is_anonymous: bool,
    /// See [`Caller::is_limited`].
    is_limited: bool,
    /// Random, for the ID of a lease that the call may grant.
    lease_seed: u64,
}

impl CallMetadata {
    /// Precedes the first effect of the call. Fails if its client has been told to repeat it.
    fn begin(&self) -> Result<(), Status> {
        match &self.stream {
            Some((go_away, stream)) if !go_away.begin(*stream) => {
                Err(Status::new(GrpcCode::Unavailable, "the connection is draining"))
            }
            _ => Ok(()),
        }
    }
}

/// The responses of a streaming call.
trait ResponseStream: Send {
    /// Returns the next response, or `None` at the end. An error terminates the stream.
    fn poll_response(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<RpcResponse, Status>>>;

    /// Whether the last response was probably the last for now, so that a batch can end without
    /// another poll.
    fn is_caught_up(&self) -> bool {
        false
    }

    /// Returns the read whose batches precede the responses.
    fn take_read(&mut self) -> Option<SlicedRead> {
        None
    }

    /// Called between messages. An error ends the stream, although that read has more batches.
    fn check_open(&mut self, _cx: &mut Context<'_>) -> Result<(), Status> {
        Ok(())
    }

    /// Returns the events that the last response lacks.
    fn take_deferred(&mut self) -> Option<DeferredEvents> {
        None
    }

    /// Called instead of [`poll_response`](Self::poll_response) while no response can be sent.
    fn poll_stalled(&mut self, _cx: &mut Context<'_>) {}

    /// Called once a second while the client does not read.
    fn record_stall(&mut self) {}

    /// The history that the stream pins in memory, if it reads from one version of the store.
    fn pinned_history(&self) -> Option<PinnedHistory> {
        None
    }
}

impl<P: Platform> ClientPort<P> {
    async fn start_stream(
        &self,
        method: RpcMethod,
        mut requests: RequestStream,
        metadata: &CallMetadata,
    ) -> Result<Outbox<P>, Status> {
        if method != RpcMethod::LeaseKeepAlive {
            // A stream counts as one request. Each renewal of a lease has its own trace.
            let now = self.platform.mono();
            self.trace_call(method, metadata, now).finish(now, RequestOutcome::Success, 0);
        }
        let needs = CallNeeds::v3(method, false, metadata.needs_leader);
        self.await_v3(needs, metadata.patience, metadata.deadline).await?;
        metadata.begin()?;
        self.with_context(metadata, |context| {
            admit(method, false, context.view, context.needs_leader)
        })??;
        let format = match requests {
            RequestStream::Grpc(_) => MessageFormat::Grpc,
            _ => MessageFormat::JsonLine,
        };
        let closer = StreamCloser::new(self, method, metadata.needs_leader);
        let responses: Box<dyn ResponseStream> = match method {
            RpcMethod::Watch => Box::new(WatchCall::new(self.clone(), requests, closer, metadata)),
            RpcMethod::LeaseKeepAlive => {
                Box::new(KeepAliveStream::new(self.clone(), requests, closer, metadata.clone()))
            }
            _ => {
                let first = async { poll_fn(|cx| requests.poll_next(cx)).await.transpose() };
                let first = self.receive_request(pin!(first)).await?;
                let request = first.ok_or_else(requests::missing_request)?;
                let responses = Box::pin(self.server_stream(request, metadata, closer)).await?;
                // The responses may share the request's keys, so its memory stays reserved.
                Box::new(WithRequests { responses, _requests: requests })
            }
        };
        Ok(Outbox::new(self, method, metadata, responses, format))
    }

    /// Starts a call that has one request and a stream of responses.
    async fn server_stream(
        &self,
        request: RpcRequest,
        metadata: &CallMetadata,
        closer: StreamCloser,
    ) -> Result<Box<dyn ResponseStream>, Status> {
        Ok(match request {
            RpcRequest::Observe(request) => {
                let observer = self.with_view(|view| ElectionObserver::new(request, view))?;
                let guard = StreamGuard::new(metadata.caller.clone());
                Box::new(ObserveStream::new(self.clone(), observer, closer, guard))
            }
            RpcRequest::RangeStream(request) => {
                self.unary(RpcRequest::RangeStream(request.clone()), metadata).await?;
                let batches =
                    self.with_context(metadata, |context| RangeStream::new(request, context))??;
                Box::new(RangeCall { read: Some(batches.into()), closer })
            }
            RpcRequest::Snapshot(_) => {
                Box::new(self.start_snapshot(request, metadata, closer).await?)
            }
            RpcRequest::HealthCheck(_) => {
                Box::new(self.watch_health(request, metadata, closer).await?)
            }
            other => return Err(other.method().unimplemented()),
        })
    }

    /// Starts the trace of a call that began at `started`.
    fn trace_call(
        &self,
        method: RpcMethod,
        metadata: &CallMetadata,
        started: Instant,
    ) -> RequestTrace<'_, P> {
        let record = || RequestRecord::v3(method, metadata.address, started);
        let mut trace = RequestTrace::start(self, record);
        trace.update(|record| record.set_user(metadata.caller.name()));
        trace
    }

    /// Applies the body timeout to receiving a request.
    async fn receive_request<T>(
        &self,
        request: impl Future<Output = Result<T, Status>> + Unpin,
    ) -> Result<T, Status> {
        let received = with_body_timeout(&self.platform, &self.shared.options, request).await;
        received
            .map_err(|_| Status::new(GrpcCode::DeadlineExceeded, "timed out reading the request"))?
    }

    /// Converts the value of the `grpc-timeout` header to a deadline.
    fn parse_deadline(&self, value: Option<&str>) -> Result<Option<Instant>, Status> {
        Ok(value.map(timeout::parse).transpose()?.map(|timeout| self.platform.mono() + timeout))
    }

    /// Cancels `call` at the client's deadline. It must be pinned already, or this future would hold
    /// and move two more copies of its kilobytes.
    async fn with_deadline<T>(
        &self,
        deadline: Option<Instant>,
        call: impl Future<Output = Result<T, Status>> + Unpin,
    ) -> Result<T, Status> {
        let mut timer = DeadlineTimer::new();
        timer.set(deadline);
        tokio::select! {
            biased;
            outcome = call => outcome,
            () = poll_fn(|cx| timer.poll(&self.platform, cx)) => Err(timeout::exceeded()),
        }
    }
}

/// A response stream that keeps the memory of its requests reserved.
struct WithRequests {
    responses: Box<dyn ResponseStream>,
    _requests: RequestStream,
}

impl ResponseStream for WithRequests {
    fn poll_response(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<RpcResponse, Status>>> {
        self.responses.poll_response(cx)
    }

    fn pinned_history(&self) -> Option<PinnedHistory> {
        self.responses.pinned_history()
    }

    fn take_read(&mut self) -> Option<SlicedRead> {
        self.responses.take_read()
    }

    fn check_open(&mut self, cx: &mut Context<'_>) -> Result<(), Status> {
        self.responses.check_open(cx)
    }
}
