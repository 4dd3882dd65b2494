//! A public discovery service.
//!
//! [`quorate_core::api::discovery_service`] interprets requests, and decides which are refused. This module
//! counts them and carries them out. The tokens are in the store of this process's own member, or
//! in another cluster.

mod frontend;
mod local;
mod metrics;
mod port;
mod remote;

use std::future::Future;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_core::api::discovery_service::{
    RateLimiter, ServiceConfig, ServiceRequest, TokenOp, TokenSweeper,
};
use quorate_core::api::{LocalRead, discovery_service as service};
use quorate_core::base::http::{CallResponse, Reply};
use quorate_core::state::v2::store::{Command, Watch};

use crate::platform::{ConnectInfo, Platform};
use metrics::DiscoveryMetrics;

pub use frontend::DiscoveryFrontend;
pub(crate) use port::DiscoveryPort;

/// A poll checks whether its token is alive each time a twentieth of the token's time to live has
/// passed, within these bounds.
const MIN_CHECK_INTERVAL: Duration = Duration::from_millis(500);
const MAX_CHECK_INTERVAL: Duration = Duration::from_secs(600);
/// The pause before a poll that broke off begins again.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Stores tokens. Returns the answers of the v2 API, or the reason why there is none.
pub(crate) trait TokenStore: Clone + Send + Sync + 'static {
    /// Reads a key.
    fn read(&self, read: &LocalRead) -> impl Future<Output = CallResponse> + Send;

    /// Writes or deletes a key.
    fn write(&self, request: Command) -> impl Future<Output = CallResponse> + Send;

    /// Waits for an event, at most for `timeout`.
    fn watch(&self, watch: &Watch, timeout: Duration) -> impl Future<Output = WaitResult> + Send;

    /// Its health.
    fn health(&self) -> impl Future<Output = Reply> + Send;

    /// Its own metrics, for Prometheus.
    fn metrics(&self) -> impl Future<Output = String> + Send;
}

/// The result of waiting.
#[derive(Debug)]
pub(crate) enum WaitResult {
    /// An event or an error.
    Response(CallResponse),
    /// No event, at least up to this index.
    TimedOut(u64),
    /// The wait broke off, and may have missed events.
    Interrupted,
}

/// What the requests to one service share.
#[derive(Clone)]
pub(crate) struct DiscoveryHandler(Arc<HandlerState>);

struct HandlerState {
    rules: Arc<ServiceConfig>,
    limits: Mutex<RateLimiter>,
    metrics: DiscoveryMetrics,
}

/// An open poll, which counts towards the limit of its address.
struct PollGuard<'a> {
    state: &'a HandlerState,
    address: Option<IpAddr>,
}

impl Drop for PollGuard<'_> {
    fn drop(&mut self) {
        self.state.limits().polled(self.address);
        self.state.metrics.polls.dec();
    }
}

impl HandlerState {
    /// The counters are valid at every moment, even after a panic.
    fn limits(&self) -> MutexGuard<'_, RateLimiter> {
        self.limits.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn begin_poll(&self, address: Option<IpAddr>) -> Option<PollGuard<'_>> {
        let admitted = self.limits().poll(address);
        admitted.then(|| {
            self.metrics.polls.inc();
            PollGuard { state: self, address }
        })
    }
}

impl DiscoveryHandler {
    pub(crate) fn new(rules: Arc<ServiceConfig>) -> Self {
        Self(Arc::new(HandlerState {
            rules,
            limits: Mutex::default(),
            metrics: DiscoveryMetrics::new(),
        }))
    }

    /// Answers a request.
    pub(crate) async fn handle<P: Platform, K: TokenStore>(
        &self,
        platform: &P,
        store: &K,
        request: ServiceRequest,
        caller: &ConnectInfo,
    ) -> Reply {
        let label = metrics::request_label(&request);
        let (Ok(reply) | Err(reply)) = self.execute(platform, store, request, caller).await;
        self.0.metrics.record(label, reply.status);
        reply
    }

    async fn execute<P: Platform, K: TokenStore>(
        &self,
        platform: &P,
        store: &K,
        request: ServiceRequest,
        caller: &ConnectInfo,
    ) -> Result<Reply, Reply> {
        match request {
            ServiceRequest::Answer(reply) => Ok(reply),
            ServiceRequest::Health => Ok(store.health().await),
            ServiceRequest::Metrics => Ok(self.0.metrics.reply(&store.metrics().await)),
            ServiceRequest::New { size } => self.create_token(platform, store, caller, size).await,
            ServiceRequest::Token { token, what: operation } => {
                self.handle_token(platform, store, caller, &token, operation).await
            }
        }
    }

    async fn create_token<P: Platform, K: TokenStore>(
        &self,
        platform: &P,
        store: &K,
        caller: &ConnectInfo,
        size: u64,
    ) -> Result<Reply, Reply> {
        let now = platform.mono();
        if !self.0.limits().token(caller.address, now) {
            return Err(service::rate_limited());
        }
        let token = service::token(&platform.entropy());
        for write in service::create_commands(&token, size, &self.0.rules) {
            require_success(store.write(write).await)?;
        }
        Ok(service::created(&token, &self.0.rules))
    }

    async fn handle_token<P: Platform, K: TokenStore>(
        &self,
        platform: &P,
        store: &K,
        caller: &ConnectInfo,
        token: &str,
        operation: TokenOp,
    ) -> Result<Reply, Reply> {
        let active = require_success(store.read(&service::activity(token)).await)?;
        match operation {
            TokenOp::Page => {
                let [size, members] = service::page_reads(token);
                let size = require_success(store.read(&size).await)?;
                let members = require_success(store.read(&members).await)?;
                Ok(service::page(token, &self.0.rules, &[size, members]))
            }
            TokenOp::Read(read) => Ok(service::forward_response(store.read(&read).await)),
            TokenOp::Register(request) => {
                require_success(store.write(service::touch(token, &self.0.rules)).await)?;
                Ok(service::forward_response(store.write(request).await))
            }
            TokenOp::Wait(watch) => {
                let _guard = self.0.begin_poll(caller.address).ok_or_else(service::rate_limited)?;
                self.poll(platform, store, token, watch, store_index(&active)).await
            }
        }
    }

    /// Waits for a registration, as long as the token is alive. The head is only sent with the
    /// event, so that the end of the token can still be reported as an error.
    async fn poll<P: Platform, K: TokenStore>(
        &self,
        platform: &P,
        store: &K,
        token: &str,
        mut watch: Watch,
        current_index: u64,
    ) -> Result<Reply, Reply> {
        if watch.since == 0 {
            watch.since = current_index + 1;
        }
        loop {
            match store.watch(&watch, self.check_interval()).await {
                WaitResult::Response(event) => return Ok(service::forward_response(event)),
                WaitResult::TimedOut(until) => watch.since = watch.since.max(until + 1),
                WaitResult::Interrupted => platform.sleep(RETRY_INTERVAL).await,
            }
            let active = store.read(&service::activity(token)).await;
            if active.status == 404 {
                return Err(service::token_expired(store_index(&active)));
            }
            require_success(active)?;
        }
    }

    fn check_interval(&self) -> Duration {
        (self.0.rules.token_ttl / 20).clamp(MIN_CHECK_INTERVAL, MAX_CHECK_INTERVAL)
    }

    /// Removes tokens that are no longer used for registrations. Goes on until it is dropped.
    pub(crate) async fn sweep<P: Platform, K: TokenStore>(self, platform: P, store: K) {
        let mut sweep = TokenSweeper::default();
        loop {
            // Between two sweeps, every poll has checked whether its token is alive.
            platform.sleep(self.check_interval() * 2).await;
            let [registry, activity] = TokenSweeper::reads();
            let listings = [store.read(&registry).await, store.read(&activity).await];
            for removal in sweep.sweep(&listings) {
                let _ = store.write(removal).await;
            }
        }
    }
}

/// Returns a successful answer. Any other becomes the answer to the client.
fn require_success(response: CallResponse) -> Result<CallResponse, Reply> {
    if matches!(response.status, 200 | 201) {
        Ok(response)
    } else {
        Err(service::forward_response(response))
    }
}

/// The store's index at the time of an answer.
fn store_index(response: &CallResponse) -> u64 {
    response.header("x-etcd-index").and_then(|text| text.parse().ok()).unwrap_or_default()
}
