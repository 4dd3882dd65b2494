//! The HTTP server and client that all ports and outgoing calls use.
//!
//! The HTTP/1 server is hand-written, because etcd's clients rely on Go's server: it accepts
//! requests that hyper's parser refuses, and explains its refusals. The core parses request heads.
//! HTTP/2 is served with h2, and outgoing connections use hyper.

mod body;
mod buffered_stream;
pub(crate) mod buffers;
pub(crate) mod checksum;
pub(crate) mod client;
mod download;
mod forwarded;
mod http1;
mod http2;
mod incoming;
mod io;
mod log_limiter;
mod overflow;
mod pool;
mod response;
mod stall;
mod timeout_body;

use std::any::Any;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use hyper::{Response, StatusCode};
use quorate_core::api::budget::{Budget, Reservation};
use quorate_core::api::readiness::Handshake;
use quorate_core::base::http::Reply;
use quorate_core::base::time::Instant;
use quorate_core::base::tls::HandshakeError;
use quorate_core::config::Resources;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tracing::{debug, warn};

use crate::platform::{ConnectInfo, Listener as _, PendingConnection as _, Platform};
use crate::shutdown::TaskGroup;
use http1::serve_http1;
use log_limiter::LogLimiter;
use overflow::{Overflow, Shortage};

pub(crate) use body::{
    BodyError, BodySender, ClientBody, CollectedBody, collect_body, collect_body_sized,
};
pub use client::HttpClientError;
pub(crate) use client::{ClientConnection, HttpError, authority, error_kind};
pub(crate) use download::Download;
pub(crate) use forwarded::MAX_URI_BYTES;
pub(crate) use http1::SMALL_BODY_BYTES;
#[cfg(feature = "fuzzing")]
pub(crate) use http2::rewrite_authorities;
pub(crate) use http2::{GoAway, Http2Request, RequestBody, ResponseBody, StreamId};
pub(crate) use incoming::{Incoming, ServerRequest};
pub use io::Io;
pub(crate) use pool::ConnectionPool;
pub(crate) use response::{BodyStream, ServerResponse, StreamedBody};
pub(crate) use timeout_body::TimeoutBody;

/// Memory charged for a connection and its task, including a request that arrives in one read.
const CONNECTION_BYTES: usize = 8 << 10;

/// Memory charged for the TLS buffers of a connection.
const TLS_BYTES: usize = 32 << 10;

/// A close that follows its request within this time may be a half-close. It allows for one
/// retransmission.
pub(crate) const MAX_HALF_CLOSE_DELAY: Duration = Duration::from_millis(250);

/// Handles the requests to one port.
pub(crate) trait Service: Clone + Send + Sync + 'static {
    /// Handles one HTTP request. Returns `None` if the client has disconnected.
    fn handle(
        &self,
        request: ServerRequest<'_>,
        caller: &ConnectInfo,
    ) -> impl Future<Output = Option<ServerResponse>> + Send;

    /// Records a failed TLS handshake with the client at `origin`.
    fn record_refused_handshake(&self, _origin: &str, _failure: &HandshakeError) {}

    /// Resolves when a new HTTP/2 connection may have its handshake.
    fn handshake_due(&self) -> impl Future<Output = Handshake> + Send {
        std::future::ready(Handshake::Now)
    }

    /// Handles one gRPC call, which must [begin](GoAway::begin) before it has any effect. Returns
    /// `None` if a GOAWAY sends the call elsewhere. The default refuses it.
    #[expect(clippy::boxed_local, reason = "the implementations keep the call")]
    fn handle_grpc(
        &self,
        _call: Http2Request,
        _stream: StreamId,
        _caller: &ConnectInfo,
        _connection: &ConnectionState,
    ) -> impl Future<Output = Option<Response<ResponseBody>>> + Send {
        let mut refusal = Response::new(ResponseBody::EMPTY);
        *refusal.status_mut() = StatusCode::UNSUPPORTED_MEDIA_TYPE;
        std::future::ready(Some(refusal))
    }
}

/// State that a [`Service`] keeps for as long as an HTTP/2 connection or one of its streams lasts.
#[derive(Default)]
pub(crate) struct ConnectionState {
    value: OnceLock<Box<dyn Any + Send + Sync>>,
    pub(crate) go_away: GoAway,
    /// Whether the client has sent a request while the handshake was held back.
    pub(crate) ignores_handshake: bool,
}

impl ConnectionState {
    /// Returns the state, which is created on first use.
    pub(crate) fn get<T: Default + Send + Sync + 'static>(&self) -> &T {
        let state = self.value.get_or_init(|| Box::<T>::default());
        state.downcast_ref().expect("a service must keep one type of state")
    }
}

/// The limits of one port.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PortLimits {
    /// The name of the port in log lines.
    pub(crate) name: &'static str,
    /// Maximum number of open connections.
    pub(crate) connections: usize,
    /// Builds the response for a connection beyond that limit, given the limit.
    pub(crate) overflow_reply: fn(usize) -> Reply,
    /// Timeout for a request head, from its first byte.
    pub(crate) head_timeout: Duration,
    /// How long a connection may be idle between requests.
    pub(crate) idle_timeout: Duration,
    /// Maximum size of a request head.
    pub(crate) head_bytes: usize,
    /// Whether clients may speak HTTP/2.
    pub(crate) http2: bool,
    /// The resource limits for clients. `None` for no limits.
    pub(crate) resources: Option<Resources>,
}

impl PortLimits {
    fn send_timeout(&self) -> Option<Duration> {
        self.resources.and_then(|resources| resources.send_timeout)
    }
}

/// Enforces the connection and memory limits of a port, across all its addresses.
#[derive(Clone, Debug)]
pub(crate) struct Admission {
    limits: PortLimits,
    permits: Arc<Semaphore>,
    budget: Budget,
    overflow: Arc<Overflow>,
    log_limiter: Arc<LogLimiter>,
    /// Wakes the newest connection that uses memory of the store, when the store needs it.
    pub(crate) eviction: Arc<Notify>,
}

impl Admission {
    /// Creates an admission with a memory budget of its own.
    pub(crate) fn new(limits: PortLimits) -> Self {
        let limit = limits.resources.map_or(usize::MAX, |resources| resources.memory_bytes);
        Self::with_budget(limits, Budget::new(limit))
    }

    pub(crate) fn with_budget(limits: PortLimits, budget: Budget) -> Self {
        let permits = Arc::new(Semaphore::new(limits.connections));
        let overflow = Arc::new(Overflow::new(&limits));
        Self {
            limits,
            permits,
            budget,
            overflow,
            log_limiter: Arc::default(),
            eviction: Arc::default(),
        }
    }

    pub(crate) fn lower_limit(&self, connections: usize) {
        self.permits.forget_permits(self.limits.connections.saturating_sub(connections));
        self.overflow.lower_limit(connections);
    }

    /// Logs a failed TLS handshake: as a warning, or at debug level if it is a recent repeat.
    fn log_handshake_failure(&self, now: Instant, origin: &str, failure: &HandshakeError) {
        let port = self.limits.name;
        if self.log_limiter.should_log(now, origin, failure) {
            warn!(
                event = "tls_handshake_failed",
                port, "refused a connection from {origin}: {failure}"
            );
        } else {
            debug!(
                event = "tls_handshake_failed",
                port, "refused a connection from {origin}: {failure}"
            );
        }
    }
}

/// The state that the connections to one address share.
struct Server<P, S> {
    platform: P,
    tasks: TaskGroup,
    admission: Admission,
    service: S,
}

/// Accepts and serves connections on one address until shutdown.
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
            () = tasks.closing() => break,
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok(pending) => admit(&server, pending).await,
            Err(error) => admission.overflow.handle_accept_error(platform, &error).await,
        }
    }
    // Closing the listener would reset these connections, whose clients may have sent a write.
    let queued = Vec::from_iter(std::iter::from_fn(|| listener.accept_queued()));
    drop(listener);
    for pending in queued {
        admit(&server, pending).await;
    }
}

/// Spawns the task of a connection, or rejects it if the port is full.
async fn admit<P: Platform, S: Service>(server: &Arc<Server<P, S>>, pending: P::Pending) {
    let Server { platform, tasks, admission, .. } = &**server;
    let Ok(permit) = Arc::clone(&admission.permits).try_acquire_owned() else {
        return admission.overflow.reject(platform, tasks, pending, Shortage::Connections).await;
    };
    let Ok(overhead) = admission.budget.connect(CONNECTION_BYTES) else {
        return admission.overflow.reject(platform, tasks, pending, Shortage::Memory).await;
    };
    let serving = serve(Arc::clone(server), pending, permit, overhead);
    tasks.spawn(platform, serve_until_evicted(Arc::clone(server), Box::pin(serving)));
}

/// Closes a connection if the store needs the memory that it has borrowed.
async fn serve_until_evicted<P: Platform, S>(
    server: Arc<Server<P, S>>,
    serving: impl Future<Output = ()>,
) {
    let Admission { budget, eviction, overflow, .. } = &server.admission;
    if !budget.needs_loan() {
        return serving.await;
    }
    let evicted = async {
        while !budget.is_loan_exceeded() {
            eviction.notified().await;
        }
    };
    tokio::select! {
                biased;
                () = serving => return,
                () = evicted => overflow.log(&server.platform, Shortage::Memory),
    }
    eviction.notify_last();
}

/// Performs the TLS handshake, if any. The idle timeout applies until that is due, and the head
/// timeout after that.
async fn establish<P: Platform, S: Service>(
    server: &Server<P, S>,
    pending: P::Pending,
) -> Option<(P::Stream, ConnectInfo)> {
    let Server { platform, tasks, admission, .. } = server;
    let origin = pending.origin().to_owned();
    let closed = async || {
        tasks.closing().await;
        platform.sleep(tasks.last_request_timeout()).await;
    };
    tokio::select! {
        biased;
        () = pending.begins() => {}
        () = closed() => return None,
        () = platform.sleep(admission.limits.idle_timeout) => return None,
    }
    let established = tokio::select! {
        biased;
        established = pending.establish() => established,
        () = closed() => return None,
        () = platform.sleep(admission.limits.head_timeout) => return None,
    };
    let report = |failure: &HandshakeError| {
        admission.log_handshake_failure(platform.mono(), &origin, failure);
        if !matches!(failure, &HandshakeError::Closed(_)) {
            server.service.record_refused_handshake(&origin, failure);
        }
    };
    established.inspect_err(report).ok()
}

async fn serve<P: Platform, S: Service>(
    server: Arc<Server<P, S>>,
    pending: P::Pending,
    _permit: OwnedSemaphorePermit,
    mut overhead: Reservation,
) {
    // The handshake future is larger than the rest of this task, so it is boxed.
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
