//! Maps requests on the client port to their resources.

use alloc::boxed::Box;
use alloc::format;

use super::health::{HealthQuery, Probe};
use super::page::{self, PageResource};
use super::path::{self, BadEscape};
use super::v2::members::{self, change};
use super::v2::stats::StatsResource;
use super::v2::{auth, form};
use super::v3::{self, gateway};
use super::{KeyTarget, progress, status};
use crate::base::http::{Method, Reply, RequestHead, reply};
use crate::interface::routes::{PROXY_HEALTH_PATH, PROXY_METRICS_PATH};
use crate::interface::v3::NodeRequest;
use crate::interface::{Request, Response, View};

/// The path at which a member serves a backup.
pub(crate) const BACKUP_PATH: &str = "/quorate/backup";

/// The action that the driver takes for a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Route {
    /// Send this reply.
    Reply(Reply),
    /// Read the body if the target needs it, then call [`keys::parse`](super::v2::keys::parse).
    Keys(KeyTarget),
    /// Read the body if the target needs it, then call [`change::parse`].
    Members(change::MemberTarget),
    /// Send [`ViewResource::reply`], ignoring the body.
    Resource(ViewResource),
    /// Read the body if the target needs it, then call [`auth::parse`].
    Auth(auth::AuthTarget),
    /// Send [`StatsResource::reply`].
    Stats(StatsResource),
    /// Read the body, then call [`log_level::parse`](super::log_level::parse).
    LogLevel,
    /// Send [`status::variables`].
    Variables,
    /// Send the metrics in the Prometheus text format.
    Metrics,
    /// Send [`progress::reply`].
    Progress,
    /// Send a [backup](crate::tools::backup), to root only.
    Backup,
    /// Send this resource of the [status page](page), unless the page is disabled.
    Page(PageResource),
    /// Call this method of the v3 API, as the [gateway] describes.
    V3(v3::RpcMethod),
}

/// A resource that is rendered from this member's published state (its view).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ViewResource {
    /// `GET /v2/members`
    Members,
    /// `GET /v2/members/leader`
    Leader,
    /// `GET` of any other path below `/v2/members/`
    UnknownMember,
    /// `PUT` and `DELETE /v2/members`, which lack an ID
    NoMember,
    /// `/v2/machines`
    Machines,
    /// `/version`
    Version,
    /// `/health`
    Health(HealthQuery),
    /// `/livez`, `/readyz` and their individual checks
    Probe(Probe),
}

impl ViewResource {
    /// Returns the request with which a health check tests that a quorum responds. The driver passes
    /// the response to [`after_read`](Self::after_read), or stops waiting once a new view needs none.
    /// Without that read, the check only requires a leader.
    pub fn quorum_read(self, view: &View) -> Option<Request> {
        let is_needed = match self {
            Self::Health(health) => health.needs_read(view),
            Self::Probe(probe) => probe.needs_read(view),
            _ => false,
        };
        is_needed.then(|| Request::V3(Box::new(NodeRequest::Latest)))
    }

    /// Records the response to [`quorum_read`](Self::quorum_read).
    #[must_use]
    pub const fn after_read(self, response: &Response) -> Self {
        match self {
            Self::Health(health) => Self::Health(health.after_read(response)),
            Self::Probe(probe) => Self::Probe(probe.after_read(response)),
            _ => self,
        }
    }

    /// Renders the resource.
    pub fn reply(self, view: &View) -> Reply {
        match self {
            Self::Members => members::list(view),
            Self::Leader => members::leader(view),
            Self::UnknownMember => members::unknown(view),
            Self::NoMember => members::without_id(view),
            Self::Machines => members::machines(view),
            Self::Version => status::version(view),
            Self::Health(health) => health.reply(view),
            Self::Probe(probe) => probe.reply(view),
        }
    }
}

/// Routes a request on the client port. A path that is not normalized is redirected, as in Go.
pub fn route(head: &RequestHead) -> Route {
    let path = match path::decode(head.path.as_bytes()) {
        Ok(path) => path,
        Err(bad) => return Route::Reply(bad_escape(&head.path, bad)),
    };
    if head.method == Method::Options {
        return Route::Reply(Reply { status: 200, headers: [].into(), body: [].as_slice().into() });
    }
    if *path == *b"*" {
        let cause = "400 Bad Request: the URL \"*\" is valid only for OPTIONS\n";
        return Route::Reply(reply::text(400, cause));
    }
    if let Some(clean) = path::clean(&path) {
        return Route::Reply(redirect(head, &clean));
    }
    if let Some(key) = subpath(&path, b"/v2/keys") {
        return route_keys(head, key);
    }
    if let Some(id) = subpath(&path, b"/v2/members") {
        return route_members(head.method, id);
    }
    if let Some(found) =
        gateway::route_websocket(head, &path).map(Ok).or_else(|| gateway::route(head.method, &path))
    {
        return found.map_or_else(Route::Reply, Route::V3);
    }
    if let Some(rest) = subpath(&path, b"/v2/auth") {
        return match auth::AuthTarget::find(rest) {
            Ok((target, allowed)) => allow(head.method, allowed, Route::Auth(target)),
            Err(refused) => Route::Reply(refused),
        };
    }
    let get = |route| allow(head.method, &[Method::Get], route);
    let get_or_head = |route| allow(head.method, &[Method::Get, Method::Head], route);
    match &*path {
        b"/v2/machines" => get_or_head(Route::Resource(ViewResource::Machines)),
        b"/version" => get(Route::Resource(ViewResource::Version)),
        b"/v2/stats/self" => get(Route::Stats(StatsResource::Own)),
        b"/v2/stats/leader" => get(Route::Stats(StatsResource::Leader)),
        b"/v2/stats/store" => get(Route::Stats(StatsResource::Store)),
        b"/config/local/log" => allow(head.method, &[Method::Put], Route::LogLevel),
        b"/debug/vars" => get(Route::Variables),
        b"/metrics" => get_or_head(Route::Metrics),
        b"/health" => get(Route::Resource(ViewResource::Health(HealthQuery::new(&head.query)))),
        path if path == progress::PATH.as_bytes() => get(Route::Progress),
        path if path == BACKUP_PATH.as_bytes() => get(Route::Backup),
        path if path == page::REPORT_PATH.as_bytes() => {
            get_or_head(Route::Page(PageResource::Report))
        }
        b"/" if page::is_for_browser(head) => Route::Page(PageResource::Page),
        path => match Probe::find(path, &head.query) {
            Some(probe) => get(Route::Resource(ViewResource::Probe(probe))),
            None => Route::Reply(reply::not_found()),
        },
    }
}

fn bad_escape(path: &str, bad: BadEscape) -> Reply {
    let escape = form::quote(bad.text_in(path.as_bytes()));
    let hint = "hint: write a percent sign as %25";
    reply::text(400, format!("400 Bad Request: invalid URL escape {escape}\n{hint}\n"))
}

/// Admits a request on a port that serves only metrics and health.
///
/// # Errors
/// The reply to any other request.
pub fn admit_on_metrics_port(head: &RequestHead) -> Result<(), Reply> {
    match route(head) {
        Route::Metrics | Route::Resource(ViewResource::Health(_) | ViewResource::Probe(_)) => {
            Ok(())
        }
        _ if [PROXY_HEALTH_PATH, PROXY_METRICS_PATH].contains(&head.path.as_str()) => Ok(()),
        _ => Err(reply::not_found()),
    }
}

/// The reply to an HTTP request on a port that serves only gRPC.
pub fn refuse_on_grpc_port() -> Reply {
    let cause = "this port serves only gRPC: send HTTP requests to -listen-client-http-urls";
    reply::message(421, cause)
}

fn redirect(head: &RequestHead, clean: &[u8]) -> Reply {
    let mut location = path::encode(clean);
    if !head.query.is_empty() {
        location.push('?');
        location.push_str(&head.query);
    }
    reply::redirect(head.method, &location)
}

fn route_keys(head: &RequestHead, key: &[u8]) -> Route {
    const ALLOWED: [Method; 5] =
        [Method::Head, Method::Get, Method::Put, Method::Post, Method::Delete];
    allow(head.method, &ALLOWED, Route::Keys(KeyTarget::new(key, form::has_body(head))))
}

fn route_members(method: Method, id: &[u8]) -> Route {
    const ALLOWED: [Method; 4] = [Method::Get, Method::Post, Method::Delete, Method::Put];
    match (method, id) {
        (Method::Get, b"" | b"/") => Route::Resource(ViewResource::Members),
        (Method::Get, b"/leader") => Route::Resource(ViewResource::Leader),
        (Method::Get, _) => Route::Resource(ViewResource::UnknownMember),
        (Method::Put | Method::Delete, b"" | b"/") => Route::Resource(ViewResource::NoMember),
        _ => match change::MemberTarget::new(method, id.strip_prefix(b"/").unwrap_or(id)) {
            Some(target) => Route::Members(target),
            None => Route::Reply(reply::method_not_allowed(&ALLOWED)),
        },
    }
}

fn allow(method: Method, allowed: &[Method], route: Route) -> Route {
    if allowed.contains(&method) { route } else { Route::Reply(reply::method_not_allowed(allowed)) }
}

/// Returns the part of `path` below `root`, which is empty or begins with a slash.
fn subpath<'a>(path: &'a [u8], root: &[u8]) -> Option<&'a [u8]> {
    path.strip_prefix(root).filter(|rest| rest.is_empty() || rest.starts_with(b"/"))
}

#[cfg(test)]
mod tests;
