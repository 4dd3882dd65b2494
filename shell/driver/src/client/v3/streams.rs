//! The small v3 response streams (health, election, range), and the signal that closes any stream.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use quorate_core::api::health::verdict::serving_status;
use quorate_core::api::v3::admission::check_in_service;
use quorate_core::api::v3::caller::StreamGuard;
use quorate_core::api::v3::observe::ElectionObserver;
use quorate_core::api::v3::pull::SlicedRead;
use quorate_core::api::v3::{GrpcCode, RpcError, RpcMethod, RpcRequest, RpcResponse, Status};
use quorate_core::interface::View;
use quorate_core::proto::health::{HealthCheckResponse, ServingStatus};

use super::{CallMetadata, ResponseStream};
use crate::channels::published::{KeyListener, PublishedView};
use crate::client::ClientPort;
use crate::platform::Platform;

/// How long a new stream of renewals stays open in a drain. Go's `KeepAliveOnce` fails for good if its
/// stream ends before it has sent the request.
const FIRST_RENEWAL_TIMEOUT: Duration = Duration::from_millis(500);

/// Resolves when a stream must be closed: at a drain, after too long without a leader, or when
/// this member goes out of service.
pub(super) struct StreamCloser(Pin<Box<dyn Future<Output = Status> + Send>>);

impl StreamCloser {
    pub(super) fn new<P: Platform>(
        port: &ClientPort<P>,
        method: RpcMethod,
        needs_leader: bool,
    ) -> Self {
        // These streams end by themselves, and no client resumes them, so a drain lets them finish.
        let is_finite = matches!(method, RpcMethod::RangeStream | RpcMethod::Snapshot);
        let (port, opened_at) = (port.clone(), port.platform.mono());
        Self(Box::pin(async move {
            let timeout = port.shared.options.v3.without_leader;
            let published = &port.shared.published;
            // A stream polls this after each message, so all states of the member share one wait.
            let must_close =
                |view: &View| view.is_out_of_service() || !is_finite && view.phase().is_draining();
            tokio::select! {
                biased;
                () = port.tasks.draining() => RpcError::Stopped.into(),
                view = published.wait_for(must_close) => {
                    let age = port.platform.mono().since(opened_at);
                    if method == RpcMethod::LeaseKeepAlive && age < FIRST_RENEWAL_TIMEOUT {
                        port.platform.sleep(FIRST_RENEWAL_TIMEOUT - age).await;
                    }
                    check_in_service(&view).err().unwrap_or_else(|| RpcError::Stopped.into())
                }
                () = published.wait_leaderless(&port.platform, timeout), if needs_leader => {
                    RpcError::NoLeader.into()
                }
            }
        }))
    }

    /// Returns the error that closes the stream. Must not be polled again after that.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Status> {
        self.0.as_mut().poll(cx)
    }
}

/// The `Watch` stream of the gRPC health protocol. It sends the status, and then each change.
pub(super) struct HealthWatch {
    published: Arc<PublishedView>,
    next: Pin<Box<dyn Future<Output = ServingStatus> + Send>>,
    closer: StreamCloser,
}

impl<P: Platform> ClientPort<P> {
    pub(super) async fn watch_health(
        &self,
        request: RpcRequest,
        metadata: &CallMetadata,
        closer: StreamCloser,
    ) -> Result<HealthWatch, Status> {
        let published = Arc::clone(&self.shared.published);
        let first = match self.unary(request, metadata).await {
            Err(Status { code: GrpcCode::NotFound, .. }) => ServingStatus::ServiceUnknown,
            Err(status) => return Err(status),
            Ok(_) => next_status(Arc::clone(&published), ServingStatus::Unknown).await,
        };
        Ok(HealthWatch { published, next: Box::pin(std::future::ready(first)), closer })
    }
}

/// Waits until the status differs from `last`. An unknown service stays unknown.
async fn next_status(published: Arc<PublishedView>, last: ServingStatus) -> ServingStatus {
    let has_changed =
        |view: &View| last != ServingStatus::ServiceUnknown && serving_status(view) != last;
    serving_status(&*published.wait_for(has_changed).await)
}

impl ResponseStream for HealthWatch {
    fn poll_response(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<RpcResponse, Status>>> {
        let Poll::Ready(status) = self.next.as_mut().poll(cx) else {
            return self.closer.poll(cx).map(|status| Some(Err(status)));
        };
        self.next = Box::pin(next_status(Arc::clone(&self.published), status));
        Poll::Ready(Some(Ok(HealthCheckResponse { status: status.into() }.into())))
    }
}

/// The `Observe` stream, which reports each new leader of an election.
pub(super) struct ObserveStream<P: Platform> {
    port: ClientPort<P>,
    observer: ElectionObserver,
    listener: KeyListener,
    closer: StreamCloser,
    guard: StreamGuard,
}

impl<P: Platform> ObserveStream<P> {
    pub(super) fn new(
        port: ClientPort<P>,
        observer: ElectionObserver,
        closer: StreamCloser,
        guard: StreamGuard,
    ) -> Self {
        let published = &port.shared.published;
        let listener = published.listeners.add();
        let watched = observer.watched();
        published.with_view(|view| listener.listen(0, &watched, &view.keys));
        Self { port, observer, listener, closer, guard }
    }
}

impl<P: Platform> ResponseStream for ObserveStream<P> {
    fn poll_response(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<RpcResponse, Status>>> {
        self.listener.register_waker(cx.waker());
        let next = |view: &View| match self.guard.review_observer(&self.observer, view) {
            Ok(()) => self.observer.next(view).map(Ok),
            Err(status) => Some(Err(status)),
        };
        match self.port.shared.published.with_view(next).flatten() {
            Some(response) => Poll::Ready(Some(response)),
            None => self.closer.poll(cx).map(|status| Some(Err(status))),
        }
    }
}

/// The `RangeStream` call, which has no responses besides the batches of its read.
pub(super) struct RangeCall {
    pub(super) read: Option<SlicedRead>,
    pub(super) closer: StreamCloser,
}

impl ResponseStream for RangeCall {
    fn poll_response(&mut self, _: &mut Context<'_>) -> Poll<Option<Result<RpcResponse, Status>>> {
        Poll::Ready(None)
    }

    fn take_read(&mut self) -> Option<SlicedRead> {
        self.read.take()
    }

    fn check_open(&mut self, cx: &mut Context<'_>) -> Result<(), Status> {
        if let Poll::Ready(status) = self.closer.poll(cx) { Err(status) } else { Ok(()) }
    }
}
