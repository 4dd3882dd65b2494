//! Accepts connections and serves them.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use hyper::{Response, StatusCode};
use quorate_core::api::budget::{Budget, Reservation};
use quorate_core::base::http::Reply;
use quorate_core::base::time::Instant;
use quorate_core::base::tls::HandshakeError;
use quorate_core::config::Resources;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tracing::{debug, warn};

use super::http1::serve_http1;
use super::log_limiter::LogLimiter;
use super::overflow::{Overflow, Shortage};
use super::{Http2Request, ResponseBody, ServerRequest, ServerResponse, http2};
use crate::platform::{ConnectInfo, Listener, PendingConnection, Platform};
use crate::shutdown::TaskGroup;

/// Bytes of a connection and its task, with a request that arrives in one read.
const CONNECTION_BYTES: usize = 8 << 10;

/// Bytes of the buffers of TLS.
const TLS_BYTES: usize = 32 << 10;

/// Answers the requests to one port.
pub(crate) trait Service: Clone + Send + Sync + 'static {
    /// Answers one request of `caller`. Returns nothing if the client is gone.
    fn handle(
        &self,
        request: ServerRequest<'_>,
        caller: &ConnectInfo,
    ) -> impl Future<Output = Option<ServerResponse>> + Send;

    /// Answers a call of gRPC.
    fn handle_grpc(
        &self,
        call: Http2Request,
        caller: &ConnectInfo,
    ) -> impl Future<Output = Response<ResponseBody>> + Send {
        let _ = (call, caller);
        let mut refusal = Response::new(ResponseBody::EMPTY);
        *refusal.status_mut() = StatusCode::UNSUPPORTED_MEDIA_TYPE;
        std::future::ready(refusal)
    }
}

/// The limits of one port.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PortLimits {
    /// The name of the port in messages.
    pub(crate) name: &'static str,
    /// Connections at a time.
    pub(crate) connections: usize,
    /// The answer to a connection beyond that limit, which is its argument.
    pub(crate) overflow_reply: fn(usize) -> Reply,
    /// How long a connection may take for the head of a request, once that has begun.
    pub(crate) head_timeout: Duration,
    /// How long a connection may lie idle between two requests.
    pub(crate) idle_timeout: Duration,
    /// Bytes that the head of a request may have.
    pub(crate) head_bytes: usize,
    /// Whether clients may speak HTTP/2.
    pub(crate) http2: bool,
    /// What clients may cost. `None` for no limit.
    pub(crate) resources: Option<Resources>,
}

impl PortLimits {
    pub(super) fn send_timeout(&self) -> Option<Duration> {
        self.resources.and_then(|resources| resources.send_timeout)
    }
}

/// A port whose addresses share one limit.
#[derive(Clone, Debug)]
pub(crate) struct Admission {
    pub(super) limits: PortLimits,
    permits: Arc<Semaphore>,
    budget: Budget,
    overflow: Arc<Overflow>,
    log_limiter: Arc<LogLimiter>,
}

impl Admission {
    /// A port with a budget of its own.
    pub(crate) fn new(limits: PortLimits) -> Self {
        let limit = limits.resources.map_or(usize::MAX, |resources| resources.memory_bytes);
        Self::with_budget(limits, Budget::new(limit))
    }

    pub(crate) fn with_budget(limits: PortLimits, budget: Budget) -> Self {
        let permits = Arc::new(Semaphore::new(limits.connections));
        let overflow = Arc::new(Overflow::new(&limits));
        Self { limits, permits, budget, overflow, log_limiter: Arc::default() }
    }

    /// Lowers the limit to `connections`.
    pub(crate) fn lower_limit(&self, connections: usize) {
        self.permits.forget_permits(self.limits.connections.saturating_sub(connections));
        self.overflow.lower_limit(connections);
    }

    /// Logs why a connection was refused. If the same was just logged for this host, the level is
    /// debug.
    fn log_handshake_failure(&self, now: Instant, origin: &str, failure: &HandshakeError) {
        let port = self.limits.name;
        if self.log_limiter.should_log(now, origin, failure) {
            warn!(port, "refused a connection from {origin}: {failure}");
        } else {
            debug!(port, "refused a connection from {origin}: {failure}");
        }
    }
}

/// What the connections to one address share.
pub(super) struct Server<P, S> {
    pub(super) platform: P,
    pub(super) tasks: TaskGroup,
    pub(super) admission: Admission,
    pub(super) service: S,
}

/// Serves one address until the node drains.
pub(crate) async fn listen<P: Platform, S: Service>(
    platform: P,
    tasks: TaskGroup,
    mut listener: P::Listener,
    admission: Admission,
    service: S,
) {
    let server = Arc::new(Server { platform, tasks, admission, service });
    let Server { platform, tasks, admission, .. } = &*server;
    loop {
        let accepted = tokio::select! {
            biased;
            () = tasks.draining() => return,
            accepted = listener.accept() => accepted,
        };
        let pending = match accepted {
            Ok(pending) => pending,
            Err(error) => {
                admission.overflow.handle_accept_error(platform, &error).await;
                continue;
            }
        };
        let Ok(permit) = Arc::clone(&admission.permits).try_acquire_owned() else {
            admission.overflow.reject(platform, tasks, pending, Shortage::Connections).await;
            continue;
        };
        let Ok(overhead) = admission.budget.connect(CONNECTION_BYTES) else {
            admission.overflow.reject(platform, tasks, pending, Shortage::Memory).await;
            continue;
        };
        tasks.spawn(platform, serve(Arc::clone(&server), pending, permit, overhead));
    }
}

/// Does the handshake. The connection may be idle before it. Once begun, the handshake may take as
/// long as the head of a request.
async fn establish<P: Platform, S: Service>(
    server: &Server<P, S>,
    pending: P::Pending,
) -> Option<(P::Stream, ConnectInfo)> {
    let Server { platform, tasks, admission, .. } = server;
    let origin = pending.origin().to_owned();
    tokio::select! {
        biased;
        () = pending.begins() => {}
        () = tasks.draining() => return None,
        () = platform.sleep(admission.limits.idle_timeout) => return None,
    }
    let established = tokio::select! {
        biased;
        established = pending.establish() => established,
        () = tasks.draining() => return None,
        () = platform.sleep(admission.limits.head_timeout) => return None,
    };
    match established {
        Ok(established) => Some(established),
        Err(failure) => {
            admission.log_handshake_failure(platform.mono(), &origin, &failure);
            None
        }
    }
}

async fn serve<P: Platform, S: Service>(
    server: Arc<Server<P, S>>,
    pending: P::Pending,
    _permit: OwnedSemaphorePermit,
    mut overhead: Reservation,
) {
    // The handshake needs more memory than the connection, so it has its own.
    let Some((stream, caller)) = Box::pin(establish(&server, pending)).await else { return };
    let mut reserve = |bytes| {
        let reserved = overhead.grow(bytes).map(|()| overhead.account().requests());
        reserved
            .inspect_err(|_| server.admission.overflow.log(&server.platform, Shortage::Memory))
            .ok()
    };
    if let Some(account) = reserve(if caller.secure { TLS_BYTES } else { 0 })
        && let Some((stream, buffered)) = serve_http1(&server, stream, &caller, &account).await
        && reserve(http2::CONNECTION_BYTES).is_some()
    {
        Box::pin(http2::serve_http2(server, stream, buffered, caller, account)).await;
    }
}
