//! Serves the operator's HTTP requests with the core's functions, in the order in which the driver
//! calls them.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_core::api::router::{Route, route};
use quorate_core::api::v2::auth::change::AuthStep;
use quorate_core::api::v2::auth::{self, AuthAction, AuthTarget};
use quorate_core::api::v2::keys;
use quorate_core::api::v2::members::change::{self, MemberTarget};
use quorate_core::api::v2::render::{Rendered, render};
use quorate_core::api::v3::forward::PROXY_HEADER;
use quorate_core::api::{KeyAction, KeyTarget, RenderContext};
use quorate_core::base::http::{Method, Reply, RequestHead};
use quorate_core::base::time::WallTime;
use quorate_core::interface::{Request, Task, View};
use quorate_core::state::v2::auth::{Access, AuthVerdict, authorize_both_apis, password};
use serde_json::Value;

use super::{Failure, Operator, expect};

/// An HTTP request of the operator.
#[derive(Clone, Debug)]
pub(super) struct HttpRequest {
    method: Method,
    /// The path, with the query.
    target: String,
    body: String,
    /// A user name and a password.
    pub(super) credentials: Option<(&'static str, &'static str)>,
    /// The common name in the certificate of the connection.
    pub(super) certificate: Option<&'static str>,
    /// Whether the connection is a proxy's.
    pub(super) is_proxied: bool,
}

impl HttpRequest {
    pub(super) fn new(method: Method, target: impl Into<String>) -> Self {
        Self {
            method,
            target: target.into(),
            body: String::new(),
            credentials: None,
            certificate: None,
            is_proxied: false,
        }
    }

    pub(super) fn with_json(self, body: &Value) -> Self {
        Self { body: body.to_string(), ..self }
    }

    fn head(&self) -> RequestHead {
        let (path, query) = self.target.split_once('?').unwrap_or((&self.target, ""));
        let content_type = (!self.body.is_empty()).then(|| "application/json".to_owned());
        let authorization = self.credentials.map(|(user, password)| {
            format!("Basic {}", STANDARD.encode(format!("{user}:{password}")))
        });
        let headers = [
            ("content-type", content_type),
            ("authorization", authorization),
            (PROXY_HEADER, self.is_proxied.then(|| "*/*".to_owned())),
        ];
        let headers = headers.into_iter().filter_map(|(name, value)| Some((name.into(), value?)));
        let (path, query) = (path.to_owned(), query.to_owned());
        RequestHead { method: self.method, path, query, headers: headers.collect() }
    }
}

impl Operator<'_> {
    /// Sends a request to a random voter, and checks the status. Returns the body, or null if that
    /// is not JSON.
    pub(super) fn call(&mut self, request: &HttpRequest, status: u16) -> Result<Value, Failure> {
        let host = self.any_voter();
        let reply = self.call_at(host, request)?;
        expect((request, &reply.body), &reply.status, &status)?;
        Ok(serde_json::from_slice(&reply.body).unwrap_or_default())
    }

    /// Sends a request to a host. Returns the reply once all members have applied its effect.
    pub(super) fn call_at(&mut self, host: usize, request: &HttpRequest) -> Result<Reply, Failure> {
        self.world.stats.operations += 1;
        let reply = match route(&request.head()) {
            Route::Reply(reply) => reply,
            Route::Keys(target) => self.serve_keys(host, request, &target)?,
            Route::Members(target) => self.serve_members(host, request, &target)?,
            Route::Auth(target) => self.serve_auth(host, request, &target)?,
            Route::Resource(mut resource) => {
                if let Some(read) = resource.quorum_read(&*self.view(host)?) {
                    resource = resource.after_read(&self.request(host, read)?);
                }
                resource.reply(&*self.view(host)?)
            }
            other => return Err(Failure::Wrong(format!("{request:?} is routed to {other:?}"))),
        };
        self.await_replication(host)?;
        Ok(reply)
    }

    fn has_access(&mut self, view: &View, request: &HttpRequest, access: Access<'_>) -> bool {
        match authorize_both_apis(
            &view.auth,
            &view.users,
            &request.head(),
            request.certificate,
            access,
        ) {
            AuthVerdict::Password { user, password, hash, granted } => {
                if self.passwords.is_known_correct(&user, &password, &hash) {
                    return granted;
                }
                if self.passwords.is_known_wrong(&password, &hash) {
                    return false;
                }
                let is_correct = password::verify(&password, &hash);
                if is_correct {
                    self.passwords.remember(user, &password, hash);
                } else {
                    self.passwords.remember_wrong(&password, &hash);
                }
                is_correct && granted
            }
            verdict => verdict == AuthVerdict::Granted,
        }
    }

    fn serve_keys(
        &mut self,
        host: usize,
        request: &HttpRequest,
        target: &KeyTarget,
    ) -> Result<Reply, Failure> {
        let view = self.view(host)?;
        let (head, cluster) = (&request.head(), view.cluster_id);
        let action = match keys::parse(head, target, &[], cluster) {
            Ok(action) => action,
            Err(refusal) => return Ok(refusal),
        };
        if !self.has_access(&view, request, target.access(head.method, &action)) {
            return Ok(keys::unauthorized(cluster));
        }
        let response = match action {
            KeyAction::Read(read) => read.execute(&view),
            KeyAction::Command { command, .. } => self.request(host, Request::Keys(command))?,
            // The operator only checks that it may watch.
            KeyAction::Watch(_) => {
                return Ok(Reply { status: 200, headers: Vec::new(), body: Vec::new().into() });
            }
        };
        let now = WallTime::default();
        match render(&response, RenderContext { cluster, now, no_value_on_success: false }) {
            Rendered::Whole(reply) => Ok(reply),
            other => Err(Failure::Wrong(format!("{response:?} is rendered as {other:?}"))),
        }
    }

    fn serve_members(
        &mut self,
        host: usize,
        request: &HttpRequest,
        target: &MemberTarget,
    ) -> Result<Reply, Failure> {
        let (head, body) = (&request.head(), request.body.as_bytes());
        let view = self.view(host)?;
        if !self.has_access(&view, request, Access::Root) {
            return Ok(auth::unauthorized());
        }
        let parsed = change::parse(head, target, body, view.cluster_id);
        match parsed.and_then(|it| change::check_peer_urls(&it, &view).map(|()| it)) {
            Ok(request) => {
                let response = self.request(host, Request::Members(request.clone()))?;
                Ok(change::render(&request, &response, view.cluster_id))
            }
            Err(refusal) => Ok(refusal),
        }
    }

    fn serve_auth(
        &mut self,
        host: usize,
        request: &HttpRequest,
        target: &AuthTarget,
    ) -> Result<Reply, Failure> {
        let (head, body) = (&request.head(), request.body.as_bytes());
        let view = self.view(host)?;
        if target.access(head.method).is_some_and(|access| !self.has_access(&view, request, access))
        {
            return Ok(auth::unauthorized());
        }
        let mut change = match auth::parse(head, target, body, &view, self.rng.seed()) {
            AuthAction::Read(reply) => return Ok(reply),
            AuthAction::Change(change) => change,
        };
        let mut step = change.begin();
        loop {
            step = match step {
                AuthStep::Answer(reply) => return Ok(reply),
                AuthStep::Ask(command) => {
                    let response = self.request(host, Request::Keys(command))?;
                    change.answered(&response, &*self.view(host)?)
                }
                AuthStep::Compute(Task::HashPassword { password, salt }) => {
                    // The default cost would take longer than the rest of the run.
                    let hash = password::hash_with_cost(password::COST_MIN, &password, salt);
                    change.hashed(hash, &*self.view(host)?)
                }
                AuthStep::Compute(task) => {
                    return Err(Failure::Wrong(format!("a change of users computes {task:?}")));
                }
            };
        }
    }
}
