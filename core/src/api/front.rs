//! The router of the client port.

use alloc::format;
use alloc::string::String;

use super::health::{Health, Probe};
use super::path::{self, BadEscape};
use super::v2::members::{self, change};
use super::v2::{auth, form, stats};
use super::v3::{self, gateway};
use super::{Target, page, progress, status};
use crate::base::http::{Head, Method, Reply};
use crate::base::reply;
use crate::interface::View;

/// The path of a member's backup.
pub const BACKUP: &str = "/quorate/backup";

/// What to do with a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Route {
    /// Send this reply.
    Reply(Reply),
    /// Read the body if the target says so, then [`keys::parse`](super::v2::keys::parse).
    Keys(Target),
    /// Read the body if the target says so, then [`change::parse`].
    Members(change::Target),
    /// Send [`Resource::reply`]; the body does not matter.
    Resource(Resource),
    /// Read the body if the target says so, then [`auth::parse`].
    Auth(auth::Target),
    /// Send [`stats::Resource::reply`].
    Stats(stats::Resource),
    /// Read the body, then [`log_level::parse`](super::log_level::parse).
    LogLevel,
    /// Send [`status::variables`].
    Variables,
    /// Send the metrics, as text for Prometheus.
    Metrics,
    /// Send [`progress::reply`].
    Progress,
    /// Send a [backup](crate::backup), to root only.
    Backup,
    /// Send this part of the [status page](page), if there is one.
    Page(page::Part),
    /// Call this method of the v3 API, as the [gateway] describes.
    V3(v3::Method),
}

/// A resource that is answered from the view alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    /// `GET /v2/members`
    Members,
    /// `GET /v2/members/leader`
    Leader,
    /// `GET /v2/members/` and anything else
    UnknownMember,
    /// `PUT` and `DELETE /v2/members`, which lack an ID
    NoMember,
    /// `/v2/machines`
    Machines,
    /// `/version`
    Version,
    /// `/health`
    Health(Health),
    /// `/livez` and `/readyz`, and what is below
    Probe(Probe),
}

impl Resource {
    /// The answer.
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

/// Finds the resource of a request to the client port by its method and path.
///
/// Paths are decoded first. A path that is not clean is redirected to the clean one.
pub fn route(head: &Head) -> Route {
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
    if let Some(key) = below(&path, b"/v2/keys") {
        return keys(head, key);
    }
    if let Some(id) = below(&path, b"/v2/members") {
        return members(head.method, id);
    }
    if let Some(found) =
        gateway::route_websocket(head, &path).map(Ok).or_else(|| gateway::route(head.method, &path))
    {
        return found.map_or_else(Route::Reply, Route::V3);
    }
    if let Some(rest) = below(&path, b"/v2/auth") {
        return match auth::Target::find(rest) {
            Ok((target, allowed)) => only(head.method, allowed, Route::Auth(target)),
            Err(refused) => Route::Reply(refused),
        };
    }
    match &*path {
        b"/v2/machines" => {
            only(head.method, &[Method::Get, Method::Head], Route::Resource(Resource::Machines))
        }
        b"/version" => only(head.method, &[Method::Get], Route::Resource(Resource::Version)),
        b"/v2/stats/self" => only(head.method, &[Method::Get], Route::Stats(stats::Resource::Own)),
        b"/v2/stats/leader" => {
            only(head.method, &[Method::Get], Route::Stats(stats::Resource::Leader))
        }
        b"/v2/stats/store" => {
            only(head.method, &[Method::Get], Route::Stats(stats::Resource::Store))
        }
        b"/config/local/log" => only(head.method, &[Method::Put], Route::LogLevel),
        b"/debug/vars" => only(head.method, &[Method::Get], Route::Variables),
        b"/metrics" => only(head.method, &[Method::Get, Method::Head], Route::Metrics),
        b"/health" => {
            let health = Resource::Health(Health::new(&head.query));
            only(head.method, &[Method::Get], Route::Resource(health))
        }
        path if path == progress::PATH.as_bytes() => {
            only(head.method, &[Method::Get], Route::Progress)
        }
        path if path == BACKUP.as_bytes() => only(head.method, &[Method::Get], Route::Backup),
        path if path == page::REPORT.as_bytes() => {
            only(head.method, &[Method::Get, Method::Head], Route::Page(page::Part::Report))
        }
        b"/" if page::is_for_browser(head) => Route::Page(page::Part::Page),
        path => Probe::find(path, &head.query).map_or_else(
            || Route::Reply(reply::not_found()),
            |probe| only(head.method, &[Method::Get], Route::Resource(Resource::Probe(probe))),
        ),
    }
}

fn bad_escape(path: &str, bad: BadEscape) -> Reply {
    let escape = form::quote(bad.of(path.as_bytes()));
    let hint = "hint: write a percent sign as %25";
    reply::text(400, format!("400 Bad Request: invalid URL escape {escape}\n{hint}\n"))
}

/// Admits a request on a port that serves only metrics and health.
///
/// # Errors
/// The reply to any other request.
pub fn admit_observer(head: &Head) -> Result<(), Reply> {
    match route(head) {
        Route::Metrics | Route::Resource(Resource::Health(_) | Resource::Probe(_)) => Ok(()),
        _ => Err(reply::not_found()),
    }
}

fn redirect(head: &Head, clean: &[u8]) -> Reply {
    let mut location: String = path::encode(clean);
    if !head.query.is_empty() {
        location.push('?');
        location.push_str(&head.query);
    }
    reply::moved(head.method, &location)
}

fn keys(head: &Head, key: &[u8]) -> Route {
    const ALLOWED: [Method; 5] =
        [Method::Head, Method::Get, Method::Put, Method::Post, Method::Delete];
    if !ALLOWED.contains(&head.method) {
        return Route::Reply(reply::method_not_allowed(&ALLOWED));
    }
    Route::Keys(Target::new(key, form::has_body(head)))
}

fn members(method: Method, id: &[u8]) -> Route {
    const ALLOWED: [Method; 4] = [Method::Get, Method::Post, Method::Delete, Method::Put];
    if !ALLOWED.contains(&method) {
        return Route::Reply(reply::method_not_allowed(&ALLOWED));
    }
    match (method, id) {
        (Method::Get, b"" | b"/") => Route::Resource(Resource::Members),
        (Method::Get, b"/leader") => Route::Resource(Resource::Leader),
        (Method::Get, _) => Route::Resource(Resource::UnknownMember),
        (Method::Put | Method::Delete, b"" | b"/") => Route::Resource(Resource::NoMember),
        _ => {
            let id = id.strip_prefix(b"/").unwrap_or(id);
            change::Target::new(method, id)
                .map_or_else(|| Route::Reply(reply::not_found()), Route::Members)
        }
    }
}

fn only(method: Method, allowed: &[Method], route: Route) -> Route {
    if allowed.contains(&method) { route } else { Route::Reply(reply::method_not_allowed(allowed)) }
}

/// The part of a path below `root`: empty, or beginning with a slash.
fn below<'a>(path: &'a [u8], root: &[u8]) -> Option<&'a [u8]> {
    path.strip_prefix(root).filter(|rest| rest.is_empty() || rest.starts_with(b"/"))
}

#[cfg(test)]
mod tests;
