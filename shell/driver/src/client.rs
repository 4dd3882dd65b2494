//! The client port, which serves the v2 API, the v3 API and the operational endpoints.
//!
//! The pure functions of [`quorate_core::api`] parse requests and render responses. They run in the
//! connection's task, which also serves serializable (v3) and non-quorum (v2) reads from the
//! published view, the node's latest immutable state. Only requests that need the node pass through
//! the driver loop. The v3 API is served as JSON and as gRPC.

mod auth;
mod backup;
mod cache;
mod hang_up;
mod keys;
mod migration;
mod observe;
mod page;
mod pinned;
mod readiness;
mod reports;
mod scans;
mod trace;
mod turns;
mod usage;
mod v3;
mod watch;

use std::future::poll_fn;
use std::ops::Deref;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;

use bytes::Bytes;
use hyper::Response;
use hyper::body::Body as _;
use quorate_core::api::audit::{AuditOutcome, AuditedRequest};
use quorate_core::api::budget::BudgetExhausted;
use quorate_core::api::diagnosis::relay::{RELAY_PATH, RelayedReport};
use quorate_core::api::fair_queue::FairQueue;
use quorate_core::api::limits::{head_bytes, too_many_connections};
use quorate_core::api::migration::is_finish_request;
use quorate_core::api::readiness::{CallNeeds, Handshake};
use quorate_core::api::router::{self, ViewResource};
use quorate_core::api::usage::{Activity, PrefixSize, is_requested as requests_usage};
use quorate_core::api::v2::read::not_ready;
use quorate_core::api::v2::render;
use quorate_core::api::{RenderContext, Rendered, Route, limits, route};
use quorate_core::base::http::gate::CorsGrant;
use quorate_core::base::http::{Method, Reply, RequestHead};
use quorate_core::base::id::ClusterId;
use quorate_core::base::thresholds::{Threshold, Thresholds};
use quorate_core::base::time::{Instant, WallTime};
use quorate_core::base::tls::HandshakeError;
use quorate_core::config::{ClientLimits, Resources};
use quorate_core::interface::{self, Request, Task, TaskResult, View};
use quorate_core::tools::backup::continuous::ChangesRequest;
use quorate_core::tools::backup::is_confirmation;
use tokio::sync::{Semaphore, oneshot};

use self::turns::Turns;
use crate::channels::audit::AuditGuard;
use crate::channels::node_client::NodeClient;
use crate::http::{
    ConnectionState, Http2Request, Incoming, PortLimits, ResponseBody, ServerRequest,
    ServerResponse, Service, StreamId,
};
use crate::outbound::HttpClient;
use crate::platform::{ConnectInfo, Platform};
use crate::proxy::Forwarder;
use crate::shared::{DriverOptions, Shared};
use crate::shutdown::TaskGroup;
use auth::PasswordVerifier;
use backup::MAX_BACKUPS;
use cache::ResultCache;
use page::StatusReplies;
use v3::{ActiveSessions, GatewayLimit, IdRng, MAX_SNAPSHOTS, TokenCache};

/// Returns the connection limits and timeouts of the client port.
pub(crate) const fn port_limits(limits: &ClientLimits, resources: Resources) -> PortLimits {
    PortLimits {
        name: "client",
        connections: limits.connections,
        overflow_reply: too_many_connections,
        head_timeout: limits.head_timeout,
        idle_timeout: limits.idle_timeout,
        head_bytes: head_bytes(limits),
        http2: true,
        resources: Some(resources),
    }
}

/// How many events a v2 watcher may lag behind before it is disconnected: etcd's 100, plus the
/// events that one loop iteration can produce before any reader runs.
pub(crate) const WATCH_QUEUE_LEN: usize = Threshold::BatchInputs.default_value() + 100;

/// How many copies of a request body are in memory: raw, decoded, and in the log entry.
const BODY_COPY_FACTOR: usize = 3;

/// Maximum number of concurrent computations over the whole store. Each occupies a thread.
const MAX_COMPUTATIONS: usize = 2;

/// The service that handles client requests.
pub(crate) struct ClientPort<P: Platform> {
    state: Arc<PortState<P>>,
    audience: Audience,
}

/// The state that the client and metrics ports share.
pub(crate) struct PortState<P: Platform> {
    pub(crate) platform: P,
    shared: Shared,
    pub(crate) node: NodeClient,
    pub(crate) v2_watches: Arc<Semaphore>,
    v3_watches: Arc<Semaphore>,
    gateway_limit: GatewayLimit,
    passwords: Arc<PasswordVerifier>,
    backups: Arc<Semaphore>,
    snapshots: Arc<Semaphore>,
    computations: Arc<Semaphore>,
    peer_surveys: Semaphore,
    http: Arc<HttpClient<P>>,
    writes: Turns,
    costly_writes: Turns,
    scans: Turns,
    tasks: TaskGroup,
    rng: IdRng,
    sessions: ActiveSessions,
    signed_tokens: TokenCache,
    report_cache: ResultCache<StatusReplies>,
    prefix_cache: ResultCache<Vec<PrefixSize>>,
    activity_cache: ResultCache<Option<Activity>>,
    forwarder: Forwarder<P>,
}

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
    fn record_refused_handshake(&self, origin: &str, failure: &HandshakeError) {
        self.shared.metrics.refusals.record_handshake(self.platform.mono(), origin, failure);
    }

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
            Some(routes) => Box::pin(self.forward_http(&routes, request, caller)).await,
            None => {
                let head = &*head;
                let mut audit =
                    AuditGuard::start(self.shared.audit.as_deref(), &self.platform, || {
                        let name = auth::common_name(caller);
                        self.shared.published.with_view(|view| {
                            AuditedRequest::http(head, view, name, caller.address)
                        })?
                    });
                let response = self.route(head, caller, body).await?;
                if let Some(audit) = &mut audit {
                    let index = response.v2_keys.as_ref().map(|(headers, _)| headers.index);
                    audit.finish(&AuditOutcome::Reply(&response.reply, index));
                }
                response
            }
        };
        response.reply.headers.extend(cors.headers());
        Some(response)
    }

    async fn handshake_due(&self) -> Handshake {
        match self.audience {
            Audience::Clients | Audience::Grpc => self.await_handshake().await,
            Audience::Http | Audience::Metrics => Handshake::Now,
        }
    }

    async fn handle_grpc(
        &self,
        call: Http2Request,
        stream: StreamId,
        caller: &ConnectInfo,
        connection: &ConnectionState,
    ) -> Option<Response<ResponseBody>> {
        match (self.shared.published.routes(), self.audience) {
            (Some(routes), Audience::Clients | Audience::Grpc) => {
                if !connection.go_away.begin(stream) {
                    return None;
                }
                Some(Box::pin(self.forward_grpc(&routes, call, caller, connection.get())).await)
            }
            _ => self.serve_grpc(call, stream, caller, connection).await,
        }
    }
}

impl<P: Platform> ClientPort<P> {
    pub(crate) fn new(
        platform: P,
        tasks: TaskGroup,
        shared: Shared,
        http: Arc<HttpClient<P>>,
    ) -> Self {
        let node = shared.node.clone();
        let [v2_watches, v3_watches] = watch_limits(&shared).map(Semaphore::new).map(Arc::new);
        let passwords = Arc::new(PasswordVerifier::new(platform.entropy(), tasks.clone()));
        let mailbox = shared.mailbox.clone();
        let rng = IdRng::new(&platform.entropy());
        let forwarder = Forwarder::new(platform.clone(), tasks.clone(), mailbox);
        let window = shared.thresholds.get(Threshold::WindowBytesPerInput);
        let max_scans = shared.thresholds.get(Threshold::ClientScans);
        let state = PortState {
            writes: Turns::new(FairQueue::new(shared.options.queues.inputs * window)),
            costly_writes: Turns::new(FairQueue::for_costly_writes()),
            scans: Turns::new(FairQueue::new(platform.scan_threads().min(max_scans))),
            gateway_limit: GatewayLimit::new(shared.resources.streams),
            platform,
            shared,
            node,
            v2_watches,
            v3_watches,
            passwords,
            backups: Arc::new(Semaphore::new(MAX_BACKUPS)),
            snapshots: Arc::new(Semaphore::new(MAX_SNAPSHOTS)),
            computations: Arc::new(Semaphore::new(MAX_COMPUTATIONS)),
            peer_surveys: Semaphore::new(reports::MAX_PEER_SURVEYS),
            http,
            tasks,
            rng,
            sessions: ActiveSessions::default(),
            signed_tokens: TokenCache::default(),
            report_cache: ResultCache::default(),
            prefix_cache: ResultCache::default(),
            activity_cache: ResultCache::default(),
            forwarder,
        };
        Self { state: Arc::new(state), audience: Audience::Clients }
    }

    pub(crate) fn with_audience(mut self, audience: Audience) -> Self {
        self.audience = audience;
        self
    }

    /// Dispatches a request by its path. Returns `None` if the client has disconnected.
    ///
    /// A connection's task is as large as its largest future, so all handlers are boxed except the
    /// hot one for `/v2/keys`.
    async fn route(
        &self,
        head: &RequestHead,
        caller: &ConnectInfo,
        body: &mut Incoming<'_>,
    ) -> Option<ServerResponse> {
        if !self.is_serving() {
            body.held_since = Some(self.platform.mono());
        }
        let mut route = self.shared.exposure.filter(route(head));
        if let Some(view) = self.shared.published.view_if(|view| view.migration().is_some()) {
            route = quorate_core::api::exposure::filter_during_migration(route, head.method, &view);
        }
        let responding: ReplyFuture<'_> = match route {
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
            Route::Page(resource) => Box::pin(self.handle_status_page(resource, head, caller)),
            Route::Resource(resource) => Box::pin(self.handle_resource(resource, head)),
            Route::Stats(resource) => Box::pin(self.handle_stats(resource)),
            Route::Progress => Box::pin(self.handle_progress()),
            Route::Metrics => Box::pin(self.handle_metrics()),
            Route::Variables => Box::pin(self.handle_debug_vars()),
            Route::LogLevel => Box::pin(self.handle_log_level(head, caller, body)),
            Route::Reply(_) if requests_usage(head) => Box::pin(self.handle_usage(head, caller)),
            Route::Reply(_) if head.method == Method::Get && head.path == RELAY_PATH => {
                Box::pin(async { Ok(RelayedReport::reply(&self.peer_reports().await)) })
            }
            Route::Reply(_) if is_finish_request(head) => {
                Box::pin(self.handle_finish(head, caller, body))
            }
            Route::Reply(_) if is_confirmation(head) => {
                Box::pin(self.handle_backup_confirmation(head, caller))
            }
            Route::Reply(reply) => match ChangesRequest::parse(head) {
                Some(request) => Box::pin(self.handle_changes(request, head, caller)),
                None => return Some(reply.into()),
            },
        };
        let (Ok(reply) | Err(reply)) = responding.await;
        Some(reply.into())
    }

    /// Returns the view to render `resource` from, after the linearizable read that it may need.
    async fn resolve_resource(
        &self,
        mut resource: ViewResource,
    ) -> Result<(ViewResource, Arc<View>), Reply> {
        // `/v2/machines` has no way to say that the member is still starting, so the request waits.
        let predicate =
            if resource == ViewResource::Machines { View::knows_users } else { |_: &View| true };
        let mut view = self.wait_for_view(predicate).await?;
        if let Some(read) = resource.quorum_read(&view) {
            // A view that is held while the read waits would pin its version of the store.
            drop(view);
            let is_decided = move |view: &View| resource.quorum_read(view).is_none();
            view = tokio::select! {
                biased;
                response = self.node.request(None, read) => {
                    resource = resource.after_read(&response);
                    self.wait_for_view(predicate).await?
                }
                view = self.shared.published.wait_for(is_decided) => view,
            };
        }
        Ok((resource, view))
    }

    async fn handle_resource(
        &self,
        resource: ViewResource,
        head: &RequestHead,
    ) -> Result<Reply, Reply> {
        if resource == ViewResource::Version {
            self.delay_version(head).await;
        }
        if let Some(needs) = CallNeeds::of_member_list(resource, head) {
            self.await_v2(needs, head).await?;
        }
        let (resource, view) = self.resolve_resource(resource).await?;
        let reply = resource.reply(&view);
        let metrics = &self.shared.metrics.registry;
        match resource {
            ViewResource::Health(_) => metrics.record_health(reply.status),
            ViewResource::Probe(probe) => metrics.server.record_probe(probe, &view),
            _ => {}
        }
        Ok(reply)
    }

    pub(crate) async fn send_to_node(&self, request: Request) -> interface::Response {
        self.send_to_node_since(self.platform.mono(), request).await
    }

    /// Like [`Self::send_to_node`], but measures the request latency from `started`.
    async fn send_to_node_since(&self, started: Instant, request: Request) -> interface::Response {
        // A progress query needs no consensus, so timing it would distort the latency statistics.
        let started = (request != Request::Progress).then_some(started);
        let response = self.node.request(started, request).await;
        if matches!(response, interface::Response::Failed(_)) {
            self.shared.metrics.registry.record_failed_proposal();
        }
        response
    }

    /// Runs a computation over the whole store once a slot is free. Returns `None` on shutdown,
    /// or if the task has failed.
    async fn compute_with_permit(&self, task: Task) -> Option<TaskResult> {
        let permit = Arc::clone(&self.computations).acquire_owned().await.ok()?;
        let runner = self.shared.task_runner(&self.platform);
        let published = Arc::clone(&self.shared.published);
        let (sender, result) = oneshot::channel();
        // A computation cannot be cancelled, so it holds its permit even if the client gives up.
        self.tasks.spawn(&self.platform, async move {
            drop(sender.send(published.compute(&runner, task).await));
            drop(permit);
        });
        result.await.ok()?
    }

    fn open_watches(&self) -> u64 {
        let [v2, v3] = watch_limits(&self.shared);
        (v2 - self.v2_watches.available_permits() + (v3 - self.v3_watches.available_permits()))
            as u64
    }

    /// Reads a body of at most `limit` bytes.
    async fn read_body(
        &self,
        body: &mut Incoming<'_>,
        limit: usize,
    ) -> Result<Bytes, ReadBodyError> {
        read_request(&self.platform, &self.shared.options, &self.shared.thresholds, body, limit)
            .await
    }

    /// Reads and discards a body. A truncated body is an error: the client may have failed in the
    /// middle of its request, which must then not be executed.
    async fn discard_body(&self, body: &mut Incoming<'_>) -> Result<(), ReadBodyError> {
        if body.is_end_stream() {
            return Ok(());
        }
        with_body_timeout(&self.platform, &self.shared.options, drain_body(body)).await?
    }

    /// Waits for a view that satisfies `predicate`, at most for the request timeout.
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
            view = published.wait_while_in_service(predicate) => {
                if predicate(&view) { Ok(view) } else { Err(not_ready(Some(&view))) }
            }
            () = self.platform.sleep(self.shared.options.request_timeout) => {
                Err(not_ready(published.view().as_deref()))
            }
        }
    }

    pub(crate) fn cluster_id(&self) -> Option<ClusterId> {
        self.shared.published.with_view(|view| view.cluster_id).flatten()
    }

    pub(crate) fn render(&self, response: &interface::Response) -> Rendered {
        let cluster = self.cluster_id();
        let now = self.cluster_time();
        render::render(response, RenderContext { cluster, now, no_value_on_success: false })
    }

    /// Renders a response that is not streamed.
    pub(crate) fn render_reply(&self, response: &interface::Response) -> Reply {
        into_reply(self.render(response))
    }

    /// Returns the time on the leader's TTL clock, as far as this member knows it.
    fn cluster_time(&self) -> WallTime {
        let now = self.platform.now();
        self.shared.published.with_view(|view| view.clock.read(now)).unwrap_or(now.wall)
    }
}

fn into_reply(rendered: Rendered) -> Reply {
    match rendered {
        Rendered::Whole(reply) | Rendered::Head(reply) => reply,
        // The node streams its response only for a watch.
        Rendered::Part(_) | Rendered::End => {
            Reply { status: 500, headers: Vec::new(), body: Bytes::new() }
        }
    }
}

/// Returns the maximum numbers of open v2 and v3 watches.
fn watch_limits(shared: &Shared) -> [usize; 2] {
    let v3 = shared.resources.v3_watches.unwrap_or(usize::MAX);
    [shared.options.limits.watchers, v3].map(|limit| limit.min(Semaphore::MAX_PERMITS))
}

/// Which requests a port accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Audience {
    /// All client requests.
    Clients,
    /// Only gRPC calls.
    Grpc,
    /// All client requests but gRPC calls.
    Http,
    /// Only metrics and health requests.
    Metrics,
}

/// Checks the head of a request. Returns the CORS headers that its response needs.
///
/// # Errors
/// The response that refuses the request.
pub(crate) fn admit_request(
    options: &DriverOptions,
    audience: Audience,
    head: &RequestHead,
    caller: &ConnectInfo,
) -> Result<CorsGrant, Reply> {
    let cors = options.gate.admit(head, caller.secure, caller.address)?;
    let url = head.path.len() + head.query.len();
    let limit = options.limits.url_bytes;
    if url > limit {
        return Err(limits::url_too_long(limit));
    }
    match audience {
        Audience::Clients | Audience::Http => {}
        Audience::Grpc => return Err(router::refuse_on_grpc_port()),
        Audience::Metrics => router::admit_on_metrics_port(head)?,
    }
    Ok(cors)
}

/// Why a request body could not be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadBodyError {
    /// The body exceeds this limit, in bytes.
    TooLong(usize),
    TimedOut,
    Truncated,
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

/// Reads a body of at most `limit` bytes within the body timeout.
pub(crate) async fn read_request<P: Platform>(
    platform: &P,
    options: &DriverOptions,
    thresholds: &Thresholds,
    body: &mut Incoming<'_>,
    limit: usize,
) -> Result<Bytes, ReadBodyError> {
    with_body_timeout(platform, options, read_reserved(thresholds, body, limit)).await?
}

/// Reads a body. A large one first waits for its memory, and others reserve it as they arrive.
async fn read_reserved(
    thresholds: &Thresholds,
    body: &mut Incoming<'_>,
    limit: usize,
) -> Result<Bytes, ReadBodyError> {
    let announced = body.size_hint().exact().and_then(|len| usize::try_from(len).ok());
    if let Some(len) = announced
        && len <= limit
        && thresholds.is_reached(Threshold::LargeBodyBytes, len)
    {
        let account = body.reservation.account().bodies();
        body.prepaid = Some(Box::pin(account.reserve_in_turn(BODY_COPY_FACTOR * len)).await);
    }
    let mut prepaid = body.prepaid.as_ref().map_or(0, |it| it.bytes());
    let mut buffer = Vec::new();
    while let Some(frame) = poll_fn(|cx| Pin::new(&mut *body).poll_frame(cx)).await {
        let data = frame.map_err(|_| ReadBodyError::Truncated)?.into_data().unwrap_or_default();
        if data.len() > limit - buffer.len() {
            return Err(ReadBodyError::TooLong(limit));
        }
        let cost = BODY_COPY_FACTOR * data.len();
        body.reservation.grow(cost.saturating_sub(prepaid)).map_err(ReadBodyError::NoMemory)?;
        prepaid = prepaid.saturating_sub(cost);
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

/// Applies the body timeout to `reading`.
async fn with_body_timeout<P: Platform, T>(
    platform: &P,
    options: &DriverOptions,
    reading: impl Future<Output = T>,
) -> Result<T, ReadBodyError> {
    let mut reading = pin!(reading);
    // Nearly every body arrives with its head, so try once before starting a timer.
    if let Poll::Ready(read) = poll_fn(|cx| Poll::Ready(reading.as_mut().poll(cx))).await {
        return Ok(read);
    }
    tokio::select! {
        biased;
        read = reading => Ok(read),
        () = platform.sleep(options.limits.body_timeout) => Err(ReadBodyError::TimedOut),
    }
}
