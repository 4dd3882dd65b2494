//! Serves the operator's HTTP requests with the core's functions, in the order in which the driver
//! calls them. The operator may do anything, so no credentials are checked.

use quorate_core::api::router::{Route, route};
use quorate_core::api::v2::auth::change::AuthStep;
use quorate_core::api::v2::auth::{self, AuthAction, AuthTarget};
use quorate_core::api::v2::members::change::{self, MemberTarget};
use quorate_core::base::http::{Method, Reply, RequestHead};
use quorate_core::interface::{Request, Task};
use quorate_core::state::v2::auth::password;
use serde_json::Value;

use super::{Failure, Operator, expect};

/// An HTTP request of the operator.
#[derive(Clone, Debug)]
pub(super) struct HttpRequest {
    method: Method,
    /// The path, with the query.
    target: String,
    body: String,
}

impl HttpRequest {
    pub(super) fn new(method: Method, target: impl Into<String>) -> Self {
        Self { method, target: target.into(), body: String::new() }
    }

    pub(super) fn with_json(self, body: &Value) -> Self {
        Self { body: body.to_string(), ..self }
    }

    fn head(&self) -> RequestHead {
        let (path, query) = self.target.split_once('?').unwrap_or((&self.target, ""));
        let content_type = (!self.body.is_empty()).then(|| "application/json".to_owned());
        let headers = content_type.into_iter().map(|value| ("content-type".into(), value));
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

    fn serve_members(
        &mut self,
        host: usize,
        request: &HttpRequest,
        target: &MemberTarget,
    ) -> Result<Reply, Failure> {
        let (head, body) = (&request.head(), request.body.as_bytes());
        let view = self.view(host)?;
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
        let mut change = match auth::parse(head, target, body, &view, self.rng.seed()) {
            AuthAction::Read(reply) => return Ok(reply),
            // The default cost would take longer than the rest of the run.
            AuthAction::Change(change) => change.with_password_cost(password::COST_MIN),
        };
        let mut step = change.begin();
        loop {
            step = match step {
                AuthStep::Answer(reply) => return Ok(reply),
                AuthStep::Ask(command) => {
                    let response = self.request(host, Request::Keys(command))?;
                    change.answered(&response, &*self.view(host)?)
                }
                AuthStep::Compute(Task::HashPassword { cost, password, salt }) => {
                    let hash = password.hash(cost, salt);
                    change.hashed(hash, &*self.view(host)?)
                }
                AuthStep::Compute(task) => {
                    return Err(Failure::Wrong(format!("a change of users computes {task:?}")));
                }
            };
        }
    }
}
