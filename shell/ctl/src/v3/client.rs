//! Calls the v3 API of a cluster: logs in, and fails over between its endpoints.
//!
//! A read is retried until its timeout. A write goes to another endpoint only if the last one cannot
//! have applied it.

mod error;
mod failover;
mod stream;

use std::cell::{Cell, RefCell};
use std::time::Duration;

use prost::Message;
use quorate_core::api::v3::{RpcError, RpcMethod, RpcRequest};
use quorate_core::config::root_password::trim_password;
use quorate_core::proto::auth::{AuthenticateRequest, AuthenticateResponse};
use quorate_core::proto::cluster::{MemberListRequest, MembersResponse};
use quorate_core::tools::client::is_downgrade;
use quorate_shell::Platform;
use quorate_shell::grpc_client::GrpcChannel;
use quorate_shell::timer::with_timeout;
use tokio::time::sleep;

pub(super) use error::{CallError, needs_login};
pub(super) use stream::ResponseStream;

use crate::console::Console;
use crate::settings::Settings;

/// The pause after all endpoints have failed.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// grpc-go pings no more often, and etcd closes the connection of a client that does.
const MIN_PING_INTERVAL: Duration = Duration::from_secs(10);

/// The limits of a connection.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// Zero disables pings.
    pub(super) ping_interval: Duration,
    pub(super) ping_timeout: Duration,
    pub(super) request_bytes: usize,
    pub(super) response_bytes: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            ping_interval: MIN_PING_INTERVAL,
            ping_timeout: Duration::from_secs(6),
            request_bytes: 2 << 20,
            response_bytes: i32::MAX as usize,
        }
    }
}

/// How a call is retried.
#[derive(Clone, Copy)]
struct RetryPolicy {
    /// Whether it may be sent again when its outcome is unknown.
    is_repeatable: bool,
    /// Whether it fails once every endpoint has failed, and not only after its timeout.
    is_single_round: bool,
    /// Whether a member without a leader refuses it.
    needs_leader: bool,
    /// The timeout for the first response, or zero for none.
    timeout: Duration,
}

/// A client for all endpoints of a cluster. It connects and logs in at its first call.
pub(super) struct Client<P> {
    platform: P,
    settings: Settings,
    /// The endpoints that the user or DNS has named. A client for one member inherits them.
    given: Vec<String>,
    limits: Limits,
    console: Console,
    /// The index of the endpoint in use.
    current: Cell<usize>,
    /// The connection to that endpoint.
    channel: RefCell<Option<GrpcChannel>>,
    /// `None` before the login, and empty if auth is disabled.
    token: RefCell<Option<String>>,
}

impl<P: Platform> Client<P> {
    pub(super) fn new(platform: P, settings: Settings, limits: Limits, console: Console) -> Self {
        let (current, channel, token) = Default::default();
        let given = settings.endpoints.clone();
        Self { platform, settings, given, limits, console, current, channel, token }
    }

    /// Creates a client that uses only this URL.
    pub(super) fn for_endpoint(&self, url: &str) -> Self {
        self.for_urls(vec![url.to_owned()])
    }

    /// Creates a client for the URLs of one member. It reuses the token, because a learner serves no
    /// login.
    pub(super) fn for_member(&self, urls: &[String]) -> Self {
        Self { token: self.token.clone(), ..self.for_urls(self.usable_urls(urls)) }
    }

    fn for_urls(&self, endpoints: Vec<String>) -> Self {
        let settings = Settings { endpoints, ..self.settings.clone() };
        let client = Self::new(self.platform.clone(), settings, self.limits, self.console);
        Self { given: self.given.clone(), ..client }
    }

    /// Whether a call to `url` would send the password or the token in clear, although the given
    /// endpoints have TLS.
    fn would_expose_login(&self, url: &str) -> bool {
        self.has_user() && is_downgrade(&self.given, url)
    }

    /// Drops those URLs of one member that would expose the login. If it has no others, they stay,
    /// so that the member is reported as failed, and is not skipped.
    pub(super) fn usable_urls(&self, urls: &[String]) -> Vec<String> {
        let usable = Vec::from_iter(urls.iter().filter(|it| !self.would_expose_login(it)).cloned());
        if usable.is_empty() { urls.to_vec() } else { usable }
    }

    /// Makes all calls without a login.
    pub(super) fn without_user(mut self) -> Self {
        self.settings.user = None;
        self
    }

    /// Extends the timeout of each call, if there is one.
    pub(super) fn with_more_time(mut self, more: Duration) -> Self {
        let timeout = nonzero(self.settings.total_timeout);
        self.settings.total_timeout = timeout.map_or(Duration::ZERO, |it| it.saturating_add(more));
        self
    }

    pub(super) const fn platform(&self) -> &P {
        &self.platform
    }

    /// The URL in use; empty if there are no endpoints.
    pub(super) fn endpoint(&self) -> &str {
        self.settings.endpoints.get(self.current.get()).map_or("", String::as_str)
    }

    /// Makes a call with one response.
    pub(super) async fn call<R: Message + Default>(
        &self,
        request: RpcRequest,
    ) -> Result<R, CallError> {
        self.unary(&request, self.policy(&request)).await
    }

    /// Like [`Self::call`], for a write that has the same effect when it is repeated.
    pub(super) async fn call_repeatable<R: Message + Default>(
        &self,
        request: &RpcRequest,
    ) -> Result<R, CallError> {
        self.unary(request, RetryPolicy { is_repeatable: true, ..self.policy(request) }).await
    }

    /// Like [`Self::call_repeatable`], but retries until the cluster responds.
    pub(super) async fn call_persistently<R: Message + Default>(
        &self,
        request: &RpcRequest,
    ) -> Result<R, CallError> {
        let (response, stream) = self.persist(request).await?;
        stream.finish().await;
        Ok(response)
    }

    /// Like [`Self::call`], but tries each endpoint only once.
    pub(super) async fn try_call<R: Message + Default>(&self, request: RpcRequest) -> Option<R> {
        let policy = RetryPolicy { is_single_round: true, ..self.policy(&request) };
        self.unary(&request, policy).await.ok()
    }

    /// Lists the members. A starting member of an earlier release may list no client URL. A command
    /// would check nothing then, so the next endpoint is asked.
    pub(super) async fn members(&self, linearizable: bool) -> Result<MembersResponse, CallError> {
        let mut others = 1..self.settings.endpoints.len();
        loop {
            let list: MembersResponse =
                self.call(RpcRequest::MemberList(MemberListRequest { linearizable })).await?;
            if list.members.iter().any(|member| !member.client_ur_ls.is_empty()) {
                return Ok(list);
            }
            if others.next().is_none() {
                let hint = "the members are still starting; 'quorate status' says why".to_owned();
                let error = CallError::fatal("no endpoint lists a client URL".to_owned());
                return Err(error.with_hints([hint]));
            }
            self.leave_endpoint(self.current.get());
        }
    }

    /// Starts a call with many responses, and returns the first one.
    pub(super) async fn open<R: Message + Default>(
        &self,
        request: &RpcRequest,
    ) -> Result<(R, ResponseStream), CallError> {
        self.start(request, self.policy(request)).await
    }

    /// Like [`Self::open`], but a member without a leader responds too, from its own state.
    pub(super) async fn open_local<R: Message + Default>(
        &self,
        request: &RpcRequest,
    ) -> Result<(R, ResponseStream), CallError> {
        self.start(request, RetryPolicy { needs_leader: false, ..self.policy(request) }).await
    }

    /// Returns all responses of a read, each within the timeout. If the member fails midway, the
    /// read starts again at the next one.
    pub(super) async fn collect<R: Message + Default>(
        &self,
        request: RpcRequest,
    ) -> Result<Vec<R>, CallError> {
        let timeout = nonzero(self.settings.total_timeout);
        let mut restarts = 1..self.settings.endpoints.len();
        loop {
            let (first, mut stream) = self.open(&request).await?;
            let mut responses = vec![first];
            let error = loop {
                match with_timeout(&self.platform, timeout, stream.next()).await {
                    Some(Ok(Some(response))) => responses.push(response),
                    Some(Ok(None)) => return Ok(responses),
                    Some(Err(error)) => break error,
                    None => break CallError::timed_out(),
                }
            };
            if !error.is_transient() || restarts.next().is_none() {
                return Err(error);
            }
            self.leave(&stream).await;
        }
    }

    /// Like [`Self::open`], but retries until the cluster responds. The call must be repeatable.
    pub(super) async fn persist<R: Message + Default>(
        &self,
        request: &RpcRequest,
    ) -> Result<(R, ResponseStream), CallError> {
        self.persist_within(request, self.settings.total_timeout).await
    }

    /// Like [`Self::persist`], but leaves a silent member after `timeout`. That grows with each
    /// failure, in case the network is just slow.
    pub(super) async fn persist_within<R: Message + Default>(
        &self,
        request: &RpcRequest,
        timeout: Duration,
    ) -> Result<(R, ResponseStream), CallError> {
        let longest = timeout.max(self.settings.total_timeout);
        let mut policy = RetryPolicy { is_repeatable: true, timeout, ..self.policy(request) };
        let mut has_warned = false;
        loop {
            match self.start(request, policy).await {
                Err(error) if error.is_transient() => {
                    if policy.timeout == longest && !std::mem::replace(&mut has_warned, true) {
                        self.console.hint("the cluster does not respond; retrying");
                        self.console.eprint(error.hints());
                    }
                    policy.timeout = (policy.timeout.saturating_mul(3) / 2).min(longest);
                }
                result => return result,
            }
        }
    }

    /// Moves on from the endpoint of a stream that has failed.
    pub(super) async fn leave(&self, stream: &ResponseStream) {
        self.leave_endpoint(stream.endpoint);
        sleep(RETRY_INTERVAL).await;
    }

    pub(super) const fn has_user(&self) -> bool {
        self.settings.user.is_some()
    }

    /// Logs in now, and not at the first call.
    pub(super) async fn log_in(&self) -> Result<(), CallError> {
        self.token(false).await.map(drop)
    }

    /// Makes the next call log in again.
    pub(super) fn forget_token(&self) {
        self.token.take();
    }

    fn policy(&self, request: &RpcRequest) -> RetryPolicy {
        let is_repeatable = is_repeatable(request.method());
        let (needs_leader, timeout) =
            (failover::needs_leader(request), self.settings.total_timeout);
        RetryPolicy { is_repeatable, is_single_round: false, needs_leader, timeout }
    }

    async fn unary<R: Message + Default>(
        &self,
        request: &RpcRequest,
        policy: RetryPolicy,
    ) -> Result<R, CallError> {
        let (response, stream) = self.start(request, policy).await?;
        stream.finish().await;
        Ok(response)
    }

    /// Starts a call as the user. A member applies nothing for a token that it refuses.
    async fn start<R: Message + Default>(
        &self,
        request: &RpcRequest,
        policy: RetryPolicy,
    ) -> Result<(R, ResponseStream), CallError> {
        let token = self.token(policy.is_single_round).await?;
        match self.fail_over(request, &token, policy).await {
            Err(error) if self.has_user() && error.needs_login() => {
                self.forget_token();
                self.fail_over(request, &self.token(policy.is_single_round).await?, policy).await
            }
            result => result,
        }
    }

    /// Returns the user's token, after a login if necessary.
    async fn token(&self, is_single_round: bool) -> Result<String, CallError> {
        let Some((name, Some(password))) = &self.settings.user else { return Ok(String::new()) };
        let known = self.token.borrow().clone();
        if let Some(token) = known {
            return Ok(token);
        }
        let log_in = async |password: &str| {
            let login = AuthenticateRequest { name: name.clone(), password: password.to_owned() };
            let request = RpcRequest::Authenticate(login);
            let policy = RetryPolicy { is_single_round, ..self.policy(&request) };
            self.fail_over::<AuthenticateResponse>(&request, "", policy).await
        };
        // A Secret from a file has its line end, which `-root-password-file` drops.
        let line = trim_password(password);
        let login = match log_in(password).await {
            Err(error) if line != password && error.is(RpcError::AuthenticationFailed) => {
                log_in(line).await
            }
            login => login,
        };
        let token = match login {
            Ok((response, stream)) => {
                stream.finish().await;
                response.token
            }
            Err(error) if error.is(RpcError::AuthNotEnabled) => String::new(),
            Err(error) => return Err(error.of_login()),
        };
        self.token.replace(Some(token.clone()));
        Ok(token)
    }
}

fn nonzero(duration: Duration) -> Option<Duration> {
    Some(duration).filter(|duration| !duration.is_zero())
}

/// Whether repeating a call of this method does no harm.
const fn is_repeatable(method: RpcMethod) -> bool {
    use RpcMethod as M;
    matches!(
        method,
        M::Range
            | M::RangeStream
            | M::Watch
            | M::LeaseKeepAlive
            | M::LeaseTimeToLive
            | M::LeaseLeases
            | M::MemberList
            | M::Status
            | M::HashKv
            | M::Snapshot
            | M::Authenticate
            | M::AuthStatus
            | M::UserGet
            | M::UserList
            | M::RoleGet
            | M::RoleList
    )
}
