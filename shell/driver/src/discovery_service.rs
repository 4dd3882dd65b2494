//! Serves a public discovery service, like discovery.etcd.io.
//!
//! [`quorate_core::api::discovery_service`] parses and validates the requests. This module executes
//! them and records metrics. Tokens are stored in the local member or in another cluster.

mod frontend;
mod local;
mod metrics;
mod port;
mod remote;

use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_core::api::discovery_service::expiry::sweep_tokens;
use quorate_core::api::discovery_service::listing::DirListing;
use quorate_core::api::discovery_service::public_url::service_config_for;
use quorate_core::api::discovery_service::{
    RateLimiter, ServiceConfig, ServiceRequest, TokenOp, TokenSweeper,
};
use quorate_core::api::{LocalRead, discovery_service as service};
use quorate_core::base::http::{CallResponse, Reply, RequestHead};
use quorate_core::state::v2::store::{Command, Watch};

use crate::concurrency::sync::lock;
use crate::platform::{ConnectInfo, Platform};
pub use frontend::DiscoveryFrontend;
use metrics::DiscoveryMetrics;
pub(crate) use port::DiscoveryPort;

/// Range of the interval at which a long poll checks its token. The interval is 1/20 of the TTL.
const MIN_CHECK_INTERVAL: Duration = Duration::from_millis(500);
const MAX_CHECK_INTERVAL: Duration = Duration::from_secs(600);
/// Delay before an interrupted watch is retried.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Stores discovery tokens. Results and failures both have the form of v2 API responses.
pub(crate) trait TokenStore: Clone + Send + Sync + 'static {
    fn read(&self, read: &LocalRead) -> impl Future<Output = CallResponse> + Send;

    /// Lists a directory of any size. Returns `None` if that fails.
    fn list(&self, dir: &LocalRead) -> impl Future<Output = Option<DirListing>> + Send;

    /// Writes or deletes a key.
    fn write(&self, request: Command) -> impl Future<Output = CallResponse> + Send;

    /// Waits for an event, at most for `timeout`.
    fn watch(&self, watch: &Watch, timeout: Duration) -> impl Future<Output = WaitResult> + Send;

    fn health(&self) -> impl Future<Output = Reply> + Send;

    /// Returns the store's own metrics in the Prometheus text format.
    fn metrics(&self) -> impl Future<Output = String> + Send;
}

/// The result of [`TokenStore::watch`].
#[derive(Debug)]
pub(crate) enum WaitResult {
    /// An event or an error.
    Response(CallResponse),
    /// No event occurred, at least up to this index.
    TimedOut(u64),
    /// The watch was interrupted, and may have missed events.
    Interrupted,
}

/// Executes the requests of one discovery service.
#[derive(Clone)]
pub(crate) struct DiscoveryHandler<P, K> {
    platform: P,
    store: K,
    state: Arc<HandlerState>,
}

struct HandlerState {
    config: Arc<ServiceConfig>,
    limits: Mutex<RateLimiter>,
    metrics: DiscoveryMetrics,
}

/// An open long poll, which counts toward the limit of its client address.
struct PollGuard<'a> {
    state: &'a HandlerState,
    address: Option<IpAddr>,
}

impl Drop for PollGuard<'_> {
    fn drop(&mut self) {
        lock(&self.state.limits).end_poll(self.address);
        self.state.metrics.polls.dec();
    }
}

impl HandlerState {
    fn begin_poll(&self, address: Option<IpAddr>) -> Option<PollGuard<'_>> {
        let admitted = lock(&self.limits).admit_poll(address);
        admitted.then(|| {
            self.metrics.polls.inc();
            PollGuard { state: self, address }
        })
    }
}

impl<P: Platform, K: TokenStore> DiscoveryHandler<P, K> {
    pub(crate) fn new(platform: P, store: K, config: Arc<ServiceConfig>) -> Self {
        let metrics = DiscoveryMetrics::new();
        let state = Arc::new(HandlerState { config, limits: Mutex::default(), metrics });
        Self { platform, store, state }
    }

    async fn handle(
        &self,
        request: ServiceRequest,
        head: &RequestHead,
        caller: &ConnectInfo,
    ) -> Reply {
        let label = metrics::request_label(&request);
        let (Ok(reply) | Err(reply)) = self.execute(request, head, caller).await;
        self.state.metrics.record(label, reply.status);
        reply
    }

    async fn execute(
        &self,
        request: ServiceRequest,
        head: &RequestHead,
        caller: &ConnectInfo,
    ) -> Result<Reply, Reply> {
        match request {
            ServiceRequest::Answer(reply) => Ok(reply),
            ServiceRequest::Health => Ok(self.store.health().await),
            ServiceRequest::Metrics => Ok(self.state.metrics.reply(&self.store.metrics().await)),
            ServiceRequest::New { size } => self.create_token(head, caller, size).await,
            ServiceRequest::Token { token, what: op } => {
                self.handle_token(head, caller, &token, op).await
            }
        }
    }

    async fn create_token(
        &self,
        head: &RequestHead,
        caller: &ConnectInfo,
        size: u64,
    ) -> Result<Reply, Reply> {
        let now = self.platform.mono();
        if !lock(&self.state.limits).admit_token(caller.address, now) {
            return Err(service::rate_limited());
        }
        let token = service::token(&self.platform.entropy());
        for write in service::create_commands(&token, size, &self.state.config) {
            require_success(self.store.write(write).await)?;
        }
        Ok(service::created(&token, &service_config_for(&self.state.config, head)))
    }

    async fn handle_token(
        &self,
        head: &RequestHead,
        caller: &ConnectInfo,
        token: &str,
        operation: TokenOp,
    ) -> Result<Reply, Reply> {
        let Self { store, state, .. } = self;
        let activity_response = require_success(store.read(&service::activity(token)).await)?;
        match operation {
            TokenOp::Page => {
                let [size, members] = service::page_reads(token);
                let size = require_success(store.read(&size).await)?;
                let members = require_success(store.read(&members).await)?;
                Ok(service::page(token, &service_config_for(&state.config, head), &[size, members]))
            }
            TokenOp::Read(read) => Ok(service::forward_response(store.read(&read).await)),
            TokenOp::Register(request) => {
                require_success(store.write(service::touch(token, &state.config)).await)?;
                Ok(service::forward_response(store.write(request).await))
            }
            TokenOp::Wait(watch) => {
                let _guard = state.begin_poll(caller.address).ok_or_else(service::rate_limited)?;
                self.poll(token, watch, store_index(&activity_response)).await
            }
        }
    }

    /// Waits for a registration until the token expires. The response head is held back until the
    /// event, so that expiry can still be reported as an error.
    async fn poll(&self, token: &str, mut watch: Watch, index: u64) -> Result<Reply, Reply> {
        if watch.since == 0 {
            watch.since = index + 1;
        }
        loop {
            match self.store.watch(&watch, self.check_interval()).await {
                WaitResult::Response(event) => return Ok(service::forward_response(event)),
                WaitResult::TimedOut(until) => watch.since = watch.since.max(until + 1),
                WaitResult::Interrupted => self.platform.sleep(RETRY_INTERVAL).await,
            }
            let activity_response = self.store.read(&service::activity(token)).await;
            if activity_response.status == 404 {
                return Err(service::token_expired(store_index(&activity_response)));
            }
            require_success(activity_response)?;
        }
    }

    fn check_interval(&self) -> Duration {
        (self.state.config.token_ttl / 20).clamp(MIN_CHECK_INTERVAL, MAX_CHECK_INTERVAL)
    }

    /// Periodically removes tokens that are no longer used for registrations. Never returns.
    pub(crate) async fn sweep(self) {
        let mut sweeper = TokenSweeper::default();
        loop {
            // Every long poll checks its token at least once between two sweeps.
            self.platform.sleep(self.check_interval() * 2).await;
            let [registry, activity] = TokenSweeper::reads();
            let Some(registry) = self.store.list(&registry).await else { continue };
            let Some(active) = self.store.list(&activity).await else { continue };
            for removal in sweep_tokens(&mut sweeper, registry, active) {
                let _ = self.store.write(removal).await;
            }
        }
    }
}

/// Passes a successful response through. Any other is forwarded to the client as the error.
fn require_success(response: CallResponse) -> Result<CallResponse, Reply> {
    if matches!(response.status, 200 | 201) {
        Ok(response)
    } else {
        Err(service::forward_response(response))
    }
}

/// Returns the store index at which the response was made.
fn store_index(response: &CallResponse) -> u64 {
    response.header("x-etcd-index").and_then(|text| text.parse().ok()).unwrap_or_default()
}
