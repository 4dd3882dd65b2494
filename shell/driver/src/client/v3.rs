//! The v3 API: as JSON at the gateway, and as gRPC.
//!
//! Requests with one answer are calls ([`quorate_core::api::v3::call`]), which `unary.rs` carries
//! out. The others have a stream of [`ResponseStream`].

mod caller;
mod closer;
mod gateway;
mod grpc;
mod health;
mod jwt;
mod keep_alive;
mod large_response;
mod observe;
mod outbox;
mod passwords;
mod range_stream;
mod requests;
mod rng;
mod snapshot;
mod throttle;
mod unary;
mod watch;
mod websocket;

use std::future::poll_fn;
use std::net::IpAddr;
use std::task::{Context, Poll};

use quorate_core::api::budget::Account;
use quorate_core::api::v3::admission::admit;
use quorate_core::api::v3::call::RangeStream;
use quorate_core::api::v3::caller::StreamGuard;
use quorate_core::api::v3::cost::PinnedHistory;
use quorate_core::api::v3::observe::ElectionObserver;
use quorate_core::api::v3::{
    Caller, GrpcCode, RpcMethod, RpcRequest, RpcResponse, Status, timeout,
};
use quorate_core::base::time::Instant;

use super::port::{ClientPort, with_body_timeout};
use crate::platform::Platform;
use crate::timer::DeadlineTimer;
pub(super) use caller::ActiveSessions;
use closer::StreamCloser;
pub(super) use jwt::TokenCache;
use keep_alive::KeepAliveStream;
use observe::ObserveStream;
use outbox::Outbox;
use range_stream::IterStream;
use requests::RequestStream;
pub(super) use rng::IdRng;
pub(super) use snapshot::MAX_SNAPSHOTS as SNAPSHOTS;
use unary::UnaryResponse;
use watch::WatchCall;

/// What is known of a client besides its requests.
#[derive(Clone, Debug)]
struct CallMetadata {
    /// Whether it wants an error if there is no leader.
    needs_leader: bool,
    /// Its address, if known.
    address: Option<IpAddr>,
    /// Who it is.
    caller: Caller,
    /// When its call ends, if it has sent a timeout.
    deadline: Option<Instant>,
    /// Where its requests are reserved.
    account: Account,
    /// Whether it should have logged in, and has not.
    is_anonymous: bool,
}

/// Answers that become known one after the other.
trait ResponseStream: Send {
    /// Returns the next answer, or `None` at the end. An error is the last one.
    fn poll_response(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<RpcResponse, Status>>>;

    /// The history that the remaining answers keep in memory, if they are read from one version of the store.
    fn pinned_history(&self) -> Option<PinnedHistory> {
        None
    }
}

impl<P: Platform> ClientPort<P> {
    /// Begins a call whose answers are streamed.
    async fn start_stream(
        &self,
        method: RpcMethod,
        mut requests: RequestStream,
        metadata: &CallMetadata,
    ) -> Result<Outbox<P>, Status> {
        self.await_ready(method).await?;
        self.with_context(metadata, |context| {
            admit(method, false, context.view, context.needs_leader)
        })??;
        let closer = StreamCloser::new(self, metadata.needs_leader);
        let responses: Box<dyn ResponseStream> = match method {
            RpcMethod::Watch => Box::new(WatchCall::new(self.clone(), requests, closer, metadata)),
            RpcMethod::LeaseKeepAlive => {
                Box::new(KeepAliveStream::new(self.clone(), requests, closer, metadata.clone()))
            }
            _ => {
                let first = async { poll_fn(|cx| requests.poll_next(cx)).await.transpose() };
                let request =
                    self.receive_request(first).await?.ok_or_else(requests::missing_request)?;
                let responses = Box::pin(self.server_stream(request, metadata, closer)).await?;
                // The answers may keep the keys of the request, so its memory stays reserved.
                Box::new(WithRequests { responses, _requests: requests })
            }
        };
        Ok(Outbox::new(self, metadata, responses))
    }

    /// The streamed answers to a single request.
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
                let (batches, history) = self.with_context(metadata, |context| {
                    (RangeStream::new(request, context), PinnedHistory::of(&context.view.keys))
                })?;
                Box::new(IterStream::new(batches?, history, closer))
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

    /// Limits the time for receiving a request.
    async fn receive_request<T>(
        &self,
        request: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        let received = with_body_timeout(&self.platform, &self.shared.options, request).await;
        received.map_err(|_| {
            Status::new(GrpcCode::DeadlineExceeded, "the request did not arrive in time")
        })?
    }

    /// When a call ends whose header `grpc-timeout` has this value.
    fn parse_deadline(&self, value: Option<&str>) -> Result<Option<Instant>, Status> {
        Ok(value.map(timeout::parse).transpose()?.map(|timeout| self.platform.mono() + timeout))
    }

    /// Gives up `call` at the client's deadline.
    async fn with_deadline<T>(
        &self,
        deadline: Option<Instant>,
        call: impl Future<Output = Result<T, Status>>,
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

/// Answers, and the requests whose memory they use.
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
}
