//! Answers the requests of clients.

use std::future::{Future, poll_fn};
use std::ops::Deref;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;

use bytes::Bytes;
use hyper::Response;
use hyper::body::Body as _;
use quorate_core::api::budget::BudgetExhausted;
use quorate_core::api::router::{self, ViewResource};
use quorate_core::api::v2::read::not_ready;
use quorate_core::api::v2::render;
use quorate_core::api::{RenderContext, Rendered, Route, limits, route};
use quorate_core::base::http::gate::CorsGrant;
use quorate_core::base::http::{Reply, RequestHead};
use quorate_core::base::id::ClusterId;
use quorate_core::base::time::{Instant, WallTime};
use quorate_core::interface::{self, Request as Asked, Task, TaskResult, View};
use tokio::sync::{Semaphore, oneshot};

use super::auth::PasswordVerifier;
use super::backup::MAX_BACKUPS;
use super::page::ReportCache;
use super::v3::{ActiveSessions, IdRng, SNAPSHOTS, TokenCache};
use crate::http::{
    Http2Request, Incoming, ResponseBody, ServerRequest, ServerResponse, Service, buffers,
};
use crate::node_client::NodeClient;
use crate::platform::{ConnectInfo, Platform};
use crate::proxy::Forwarder;
use crate::shared::{DriverOptions, Shared};
use crate::shutdown::TaskGroup;

/// A body is in memory so many times: as it came, decoded, and as a log entry.
const BODY_COPY_FACTOR: usize = 3;

/// Computations over the whole store that clients may cause at a time. Each takes a thread.
const MAX_COMPUTATIONS: usize = 2;

/// Answers clients.
pub(crate) struct ClientPort<P: Platform> {
    state: Arc<PortState<P>>,
    audience: Audience,
}

/// What all ports for clients share.
pub(crate) struct PortState<P: Platform> {
    pub(crate) platform: P,
    pub(super) shared: Shared,
    pub(crate) node: NodeClient,
    pub(crate) v2_watches: Arc<Semaphore>,
    pub(super) v3_watches: Arc<Semaphore>,
    pub(super) passwords: Arc<PasswordVerifier>,
    pub(super) backups: Arc<Semaphore>,
    pub(super) snapshots: Arc<Semaphore>,
    computations: Arc<Semaphore>,
    pub(super) tasks: TaskGroup,
    pub(super) rng: IdRng,
    pub(super) sessions: ActiveSessions,
    pub(super) signed_tokens: TokenCache,
    pub(super) report_cache: ReportCache,
    forwarder: Forwarder<P>,
}

/// The answer to a request, or why there is none, as it is being found.
type ReplyFuture<'a> = Pin<Box<dyn Future<Output = Result<Reply, Reply>> + Send + 'a>>;

impl<P: Platform> Clone for ClientPort<P> {
    fn clone(&self) -> Self {
        Self { state: Arc::clone(&self.state), audience: self.audience }
    }
}

impl<P: Platform> Deref for ClientPort<P> {
    type Target = PortState<P>;

    fn deref(&self) -> &PortState<P> {
        &self.state
    }
}

impl<P: Platform> Service for ClientPort<P> {
    async fn handle(
        &self,
        mut request: ServerRequest<'_>,
        caller: &ConnectInfo,
    ) -> Option<ServerResponse> {
        let ServerRequest { head, body } = &mut request;
        let cors = match admit_request(&self.shared.options, self.audience, head, caller) {
            Ok(cors) => cors,
            Err(refusal) => return Some(refusal.into()),
        };
        let mut response = match self.shared.published.routes() {
            Some(routes) => Box::pin(self.forwarder.forward(&routes, request, caller)).await,
            None => self.route(head, caller, body).await?,
        };
        response.reply.headers.extend(cors.headers());
        Some(response)
    }

    async fn handle_grpc(
        &self,
        call: Http2Request,
        caller: &ConnectInfo,
    ) -> Response<ResponseBody> {
        self.handle_grpc(call, caller, self.audience).await
    }
}

impl<P: Platform> ClientPort<P> {
    pub(crate) fn new(platform: P, tasks: TaskGroup, shared: Shared) -> Self {
        let node = shared.node.clone();
        let [v2_watches, v3_watches] = watch_limits(&shared).map(Semaphore::new).map(Arc::new);
        let passwords = Arc::new(PasswordVerifier::new(platform.entropy(), tasks.clone()));
        let backups = Arc::new(Semaphore::new(MAX_BACKUPS));
        let snapshots = Arc::new(Semaphore::new(SNAPSHOTS));
        let mailbox = shared.mailbox.clone();
        let rng = IdRng::new(&platform.entropy());
        let forwarder = Forwarder { platform: platform.clone(), tasks: tasks.clone(), mailbox };
        let state = PortState {
            platform,
            shared,
            node,
            v2_watches,
            v3_watches,
            passwords,
            backups,
            snapshots,
            computations: Arc::new(Semaphore::new(MAX_COMPUTATIONS)),
            tasks,
            rng,
            sessions: ActiveSessions::default(),
            signed_tokens: TokenCache::default(),
            report_cache: ReportCache::default(),
            forwarder,
        };
        Self { state: Arc::new(state), audience: Audience::Clients }
    }

    /// The same port for another audience.
    pub(crate) fn with_audience(mut self, audience: Audience) -> Self {
        self.audience = audience;
        self
    }

    /// Answers a request by its resource. A connection has room for the largest of the futures that
    /// it may run, so only those for keys have no box of their own. Returns nothing if the client is
    /// gone.
    async fn route(
        &self,
        head: &RequestHead,
        caller: &ConnectInfo,
        body: &mut Incoming<'_>,
    ) -> Option<ServerResponse> {
        let responding: ReplyFuture<'_> = match self.shared.exposure.filter(route(head)) {
            Route::Keys(target) => {
                return Some(self.handle_keys(head, caller, &target, body).await);
            }
            Route::V3(method) => {
                return Box::pin(self.handle_gateway(method, head, caller, body)).await;
            }
            Route::Backup => {
                let backup = Box::pin(self.handle_backup(head, caller, body.reservation.account()));
                return Some(backup.await.unwrap_or_else(ServerResponse::from));
            }
            Route::Members(target) => {
                Box::pin(async move { self.handle_members(head, caller, &target, body).await })
            }
            Route::Auth(target) => {
                Box::pin(async move { self.handle_auth(head, caller, &target, body).await })
            }
            Route::Page(part) => Box::pin(self.handle_status_page(part, head, caller)),
            Route::Resource(resource) => Box::pin(self.handle_resource(resource)),
            Route::Stats(resource) => Box::pin(self.handle_stats(resource)),
            Route::Progress => Box::pin(self.handle_progress()),
            Route::Metrics => Box::pin(self.handle_metrics()),
            Route::Variables => Box::pin(self.handle_debug_vars()),
            Route::LogLevel => Box::pin(self.handle_log_level(head, caller, body)),
            Route::Reply(reply) => return Some(reply.into()),
        };
        let (Ok(reply) | Err(reply)) = responding.await;
        Some(reply.into())
    }

    async fn handle_resource(&self, resource: ViewResource) -> Result<Reply, Reply> {
        // This list has no way to say that the member is still starting.
        let predicate =
            if resource == ViewResource::Machines { View::knows_users } else { |_: &View| true };
        let reply = resource.reply(&*self.wait_for_view(predicate).await?);
        if matches!(resource, ViewResource::Health(_)) {
            self.shared.metrics.registry.record_health(reply.status);
        }
        Ok(reply)
    }

    /// Sends a request to the node, and returns its answer.
    pub(crate) async fn send_to_node(&self, request: Asked) -> interface::Response {
        self.send_to_node_since(self.platform.mono(), request).await
    }

    /// As [`ask`](Self::ask), for a client that has waited since `started`.
    pub(super) async fn send_to_node_since(
        &self,
        started: Instant,
        request: Asked,
    ) -> interface::Response {
        // Progress is known without the cluster.
        let started = (request != Asked::Progress).then_some(started);
        let response = self.node.request(started, request).await;
        if matches!(response, interface::Response::Failed(_)) {
            self.shared.metrics.registry.record_failed_proposal();
        }
        response
    }

    /// Computes over the whole store, in turn with other clients. `None` if this member stops.
    pub(super) async fn compute_limited(&self, task: Task) -> Option<TaskResult> {
        let permit = Arc::clone(&self.computations).acquire_owned().await.ok()?;
        let (platform, (sender, result)) = (self.platform.clone(), oneshot::channel());
        // A computation cannot be cancelled, so it keeps its turn even if the client gives up.
        self.tasks.spawn(&self.platform, async move {
            drop(sender.send(platform.compute(task).await));
            drop(permit);
        });
        result.await.ok()
    }

    /// How many watches are open.
    pub(super) fn open_watches(&self) -> u64 {
        let [v2, v3] = watch_limits(&self.shared);
        (v2 - self.v2_watches.available_permits() + (v3 - self.v3_watches.available_permits()))
            as u64
    }

    /// Reads a body of at most `limit` bytes.
    pub(super) async fn read_body(
        &self,
        body: &mut Incoming<'_>,
        limit: usize,
    ) -> Result<Bytes, Reply> {
        read_request(&self.platform, &self.shared.options, body, limit).await
    }

    /// Reads a body of at most `limit` bytes, or returns why that failed.
    pub(super) async fn try_read_body(
        &self,
        body: &mut Incoming<'_>,
        limit: usize,
    ) -> Result<Bytes, ReadBodyError> {
        try_read_request(&self.platform, &self.shared.options, body, limit).await
    }

    /// Reads a body to its end and ignores it. If the body is cut off, the client may have failed
    /// in the middle of its request, which must then not be carried out.
    pub(super) async fn discard_body(&self, body: &mut Incoming<'_>) -> Result<(), ReadBodyError> {
        if body.is_end_stream() {
            return Ok(());
        }
        with_body_timeout(&self.platform, &self.shared.options, drain_body(body)).await?
    }

    /// Returns the first view for which `predicate` is true, if there is one in time.
    pub(crate) async fn wait_for_view(
        &self,
        predicate: fn(&View) -> bool,
    ) -> Result<Arc<View>, Reply> {
        let published = &self.shared.published;
        if let Some(view) = published.view().filter(|view| predicate(view)) {
            return Ok(view);
        }
        tokio::select! {
            biased;
            view = published.wait_for(predicate) => Ok(view),
            () = self.platform.sleep(self.shared.options.request_timeout) => {
                Err(not_ready(published.view().as_deref()))
            }
        }
    }

    /// The cluster, once it is known.
    pub(crate) fn cluster_id(&self) -> Option<ClusterId> {
        self.shared.published.with_view(|view| view.cluster_id).flatten()
    }

    pub(crate) fn render(
        &self,
        response: &interface::Response,
        cluster: Option<ClusterId>,
        no_value_on_success: bool,
    ) -> Rendered {
        render::render(
            response,
            RenderContext { cluster, now: self.cluster_time(), no_value_on_success },
        )
    }

    /// The answer to a request for keys that was carried out.
    pub(super) fn keys_response(
        &self,
        response: &interface::Response,
        cluster: Option<ClusterId>,
        no_value_on_success: bool,
    ) -> ServerResponse {
        let now = || self.cluster_time();
        match render::success(response, cluster, no_value_on_success, now, buffers::acquire) {
            Some(success) => success.into(),
            None => self.render_reply(response, cluster, no_value_on_success).into(),
        }
    }

    /// The time by which times to live are counted.
    fn cluster_time(&self) -> WallTime {
        let now = self.platform.now();
        self.shared.published.with_view(|view| view.clock.read(now)).unwrap_or(now.wall)
    }

    /// An answer in one piece.
    pub(crate) fn render_reply(
        &self,
        response: &interface::Response,
        cluster: Option<ClusterId>,
        no_value_on_success: bool,
    ) -> Reply {
        match self.render(response, cluster, no_value_on_success) {
            Rendered::Whole(reply) | Rendered::Head(reply) => reply,
            // The node answers in parts only to a watch.
            Rendered::Part(_) | Rendered::End => {
                Reply { status: 500, headers: Vec::new(), body: Bytes::new() }
            }
        }
    }
}

/// How many watches may be open: those of v2, and those of v3.
fn watch_limits(shared: &Shared) -> [usize; 2] {
    let v3 = shared.resources.v3_watches.unwrap_or(usize::MAX);
    [shared.options.limits.watchers, v3].map(|limit| limit.min(Semaphore::MAX_PERMITS))
}

/// Which requests a port takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Audience {
    /// All requests of clients.
    Clients,
    /// Only those for metrics and health.
    Metrics,
}

/// Checks a request by its head. Returns which headers its answer needs so that browsers may read
/// it.
///
/// # Errors
/// The answer to a request that is refused.
pub(crate) fn admit_request(
    options: &DriverOptions,
    audience: Audience,
    head: &RequestHead,
    caller: &ConnectInfo,
) -> Result<CorsGrant, Reply> {
    let cors = options.gate.admit(head, caller.secure)?;
    let url = head.path.len() + head.query.len();
    let limit = options.limits.url_bytes;
    if url > limit {
        return Err(limits::url_too_long(limit));
    }
    if audience == Audience::Metrics {
        router::admit_on_metrics_port(head)?;
    }
    Ok(cors)
}

/// Why the body of a request was not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReadBodyError {
    /// It has more bytes than this.
    TooLong(usize),
    /// It did not come in time.
    TimedOut,
    /// It ended early.
    Truncated,
    /// The client's budget has no room for it.
    NoMemory(BudgetExhausted),
}

impl From<ReadBodyError> for Reply {
    fn from(error: ReadBodyError) -> Self {
        match error {
            ReadBodyError::TooLong(limit) => limits::body_too_long(limit),
            ReadBodyError::TimedOut => limits::body_timeout(),
            ReadBodyError::Truncated => limits::body_truncated(),
            ReadBodyError::NoMemory(exhausted) => exhausted.reply(),
        }
    }
}

/// Reads a body of at most `limit` bytes.
///
/// # Errors
/// The answer to a body that is too long, late or cut off.
pub(crate) async fn read_request<P: Platform>(
    platform: &P,
    options: &DriverOptions,
    body: &mut Incoming<'_>,
    limit: usize,
) -> Result<Bytes, Reply> {
    try_read_request(platform, options, body, limit).await.map_err(Reply::from)
}

async fn try_read_request<P: Platform>(
    platform: &P,
    options: &DriverOptions,
    body: &mut Incoming<'_>,
    limit: usize,
) -> Result<Bytes, ReadBodyError> {
    with_body_timeout(platform, options, read_reserved(body, limit)).await?
}

/// Reads a body, and reserves memory as it arrives.
async fn read_reserved(body: &mut Incoming<'_>, limit: usize) -> Result<Bytes, ReadBodyError> {
    let mut buffer = Vec::new();
    while let Some(frame) = poll_fn(|cx| Pin::new(&mut *body).poll_frame(cx)).await {
        let data = frame.map_err(|_| ReadBodyError::Truncated)?.into_data().unwrap_or_default();
        if data.len() > limit - buffer.len() {
            return Err(ReadBodyError::TooLong(limit));
        }
        body.reservation.grow(BODY_COPY_FACTOR * data.len()).map_err(ReadBodyError::NoMemory)?;
        if buffer.is_empty() && body.is_end_stream() {
            return Ok(data);
        }
        buffer.extend_from_slice(&data);
    }
    Ok(buffer.into())
}

async fn drain_body(body: &mut Incoming<'_>) -> Result<(), ReadBodyError> {
    while let Some(frame) = poll_fn(|cx| Pin::new(&mut *body).poll_frame(cx)).await {
        frame.map_err(|_| ReadBodyError::Truncated)?;
    }
    Ok(())
}

/// Limits the time for reading a body.
pub(super) async fn with_body_timeout<P: Platform, T>(
    platform: &P,
    options: &DriverOptions,
    reading: impl Future<Output = T>,
) -> Result<T, ReadBodyError> {
    let mut reading = pin!(reading);
    // Nearly every body has arrived with its head, and needs no clock.
    if let Poll::Ready(read) = poll_fn(|cx| Poll::Ready(reading.as_mut().poll(cx))).await {
        return Ok(read);
    }
    tokio::select! {
        biased;
        read = reading => Ok(read),
        () = platform.sleep(options.limits.body_timeout) => Err(ReadBodyError::TimedOut),
    }
}
