//! Parses membership changes on `/v2/members`, and renders their replies.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use bytes::Bytes;

use super::write_member;
use crate::base::http::{Method, Reply, RequestHead, reply};
use crate::base::id::{ClusterId, MemberId};
use crate::base::json::JsonWriter;
use crate::base::json::go::read::{self, FieldMut, GoObject};
use crate::base::url::{Url, UrlError};
use crate::interface::response::failure_message;
use crate::interface::{MembersFailure, MembersRequest, Response, View};
use crate::state::cluster::json::TEXT_MAX;

/// The maximum body size, in bytes.
pub const BODY_LIMIT: usize = TEXT_MAX;

/// The kind of a membership change, and the member that it addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberTarget {
    op: MemberOp,
    /// The ID from the path, unparsed.
    id: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MemberOp {
    Add,
    Update,
    Remove,
}

impl MemberTarget {
    /// `id` is what follows `/v2/members/` in a clean path. etcd ignores it when a member is added.
    /// Returns `None` unless the method is POST, PUT or DELETE.
    pub(crate) fn new(method: Method, id: &[u8]) -> Option<Self> {
        let op = match method {
            Method::Post => MemberOp::Add,
            Method::Put => MemberOp::Update,
            Method::Delete => MemberOp::Remove,
            _ => return None,
        };
        Some(Self { op, id: String::from_utf8_lossy(id).into_owned() })
    }

    /// Whether to read the body. The driver reads at most one byte beyond [`BODY_LIMIT`].
    pub const fn reads_body(&self) -> bool {
        !matches!(self.op, MemberOp::Remove)
    }
}

/// Parses a change. `cluster` is the local cluster ID, once it is known.
///
/// # Errors
/// The reply to a malformed request.
pub fn parse(
    head: &RequestHead,
    target: &MemberTarget,
    body: &[u8],
    cluster: Option<ClusterId>,
) -> Result<MembersRequest, Reply> {
    let id = || {
        MemberId::parse_hex(&target.id)
            .filter(|_| !target.id.is_empty())
            .ok_or_else(|| no_such_member(&target.id))
    };
    let request = match target.op {
        MemberOp::Add => peer_urls(head, body).map(|peer_urls| MembersRequest::Add { peer_urls }),
        MemberOp::Update => {
            id().and_then(|id| Ok(MembersRequest::Update { id, peer_urls: peer_urls(head, body)? }))
        }
        MemberOp::Remove => id().map(|id| MembersRequest::Remove { id }),
    };
    request.map_err(|reply| reply::with_cluster(reply, cluster))
}

/// Checks a parsed request against the current members.
///
/// # Errors
/// The reply, if the request has a Unix socket as a peer URL, but no member has one. Or if it
/// updates a learner of a migrating cluster.
pub fn check_peer_urls(request: &MembersRequest, view: &View) -> Result<(), Reply> {
    match request {
        MembersRequest::Add { peer_urls } | MembersRequest::Update { peer_urls, .. }
            if !view.cluster.allows_peer_urls(peer_urls) =>
        {
            let cause = "a peer URL can be a Unix socket only in a cluster that was formed on one";
            Err(reply::with_cluster(reply::message(400, cause), view.cluster_id))
        }
        MembersRequest::Update { id, .. } => check_update(*id, view)
            .map_err(|cause| reply::with_cluster(reply::message(409, cause), view.cluster_id)),
        _ => Ok(()),
    }
}

/// Refuses to update a learner among etcd members. Before 3.5.31 and 3.6.12, they would record it as
/// a voter, and then refuse its promotion while the other members carry it out.
pub(crate) fn check_update(id: MemberId, view: &View) -> Result<(), &'static str> {
    let is_learner = view.cluster.members.get(&id).is_some_and(|member| member.learner);
    if is_learner && view.mode().is_migrating() {
        return Err("etcd members may disagree on a learner whose peer URLs change: promote the \
                    learner first, or remove it and add it again");
    }
    Ok(())
}

#[derive(Default)]
struct PeerUrlsBody {
    peer_urls: Option<Vec<String>>,
}

impl GoObject for PeerUrlsBody {
    fn field(&mut self, name: &str) -> Option<FieldMut<'_>> {
        (name == "peerurls").then_some(FieldMut::Strings(&mut self.peer_urls))
    }
}

/// Parses the peer URLs in a JSON body.
fn peer_urls(head: &RequestHead, body: &[u8]) -> Result<Vec<Url>, Reply> {
    let kind = head.header("content-type").unwrap_or_default();
    let (base, _) = kind.split_once(';').unwrap_or((kind, ""));
    if !base.trim().eq_ignore_ascii_case("application/json") {
        let text = format!("Bad Content-Type {kind}, accept application/json");
        return Err(reply::message(415, &text));
    }
    let bad = |text: &str| reply::message(400, text);
    if body.len() > BODY_LIMIT {
        return Err(bad("the body is too long"));
    }
    let read: PeerUrlsBody =
        read::unmarshal(body).map_err(|error| bad(&go_error_message(&error)))?;
    let texts = read.peer_urls.unwrap_or_default();
    if texts.is_empty() {
        return Err(bad("no valid URLs given"));
    }
    parse_peer_urls(&texts).map_err(|error| bad(&url_error(&error)))
}

/// Parses peer URLs, sorted and without duplicates.
pub(crate) fn parse_peer_urls(texts: &[String]) -> Result<Vec<Url>, UrlError> {
    let urls: Result<BTreeSet<Url>, _> =
        texts.iter().map(|text| Url::parse(text)?.into_peer_url()).collect();
    urls.map(Vec::from_iter)
}

/// Returns Go's message for common client mistakes, and serde's for all others.
fn go_error_message(error: &serde_json::Error) -> String {
    let text = error.to_string();
    if error.is_eof() {
        return "unexpected end of JSON input".into();
    }
    let found =
        match text.strip_prefix("invalid type: ").and_then(|rest| rest.split_once([' ', ','])) {
            Some(("string", _)) => "string",
            Some(("integer", _)) => "number",
            Some(("boolean", _)) => "bool",
            Some(("map", _)) => "object",
            _ => return text,
        };
    format!("json: cannot unmarshal {found} into Go struct field .peerURLs of type []string")
}

/// Returns etcd 3.4's message.
fn url_error(error: &UrlError) -> String {
    match error {
        UrlError::Scheme(text) => {
            format!("URL scheme must be http, https, unix, or unixs: {text}")
        }
        _ => error.to_string(),
    }
}

fn no_such_member(id: &str) -> Reply {
    reply::message(404, &format!("No such member: {id}"))
}

/// Renders the response to a change.
pub fn render(request: &MembersRequest, response: &Response, cluster: Option<ClusterId>) -> Reply {
    let reply = match response {
        Response::Members(Ok(None)) => {
            Reply { status: 204, headers: Vec::new(), body: Bytes::new() }
        }
        Response::Members(Ok(Some(added))) => {
            let mut body = JsonWriter::default();
            write_member(&mut body, added);
            reply::json(201, body.finish_line())
        }
        Response::Members(Err(failure)) => failure_reply(request, failure),
        Response::Failed(failure) => internal_error(failure_message(failure)),
        // The node sends no other response to a membership change.
        _ => internal_error("unexpected response"),
    };
    reply::with_cluster(reply, cluster)
}

fn failure_reply(request: &MembersRequest, failure: &MembersFailure) -> Reply {
    let id = match request {
        MembersRequest::Add { .. }
        | MembersRequest::AddLearner { .. }
        | MembersRequest::AddSuccessor { .. } => String::new(),
        MembersRequest::Update { id, .. }
        | MembersRequest::Remove { id }
        | MembersRequest::Promote { id }
        | MembersRequest::PromoteWithToken { id, .. } => id.to_string(),
    };
    match failure {
        MembersFailure::IdExists | MembersFailure::UrlExists => {
            reply::message(409, &failure.to_string())
        }
        MembersFailure::NotFound => no_such_member(&id),
        MembersFailure::Removed => {
            reply::message(410, &format!("Member permanently removed: {id}"))
        }
        MembersFailure::NotEnoughStarted => {
            internal_error(&format!("{failure}: unhealthy cluster"))
        }
        MembersFailure::TooManyLearners => internal_error(&failure.to_string()),
    }
}

/// A 500 with etcd's uninformative body, and the cause in a header.
fn internal_error(cause: &str) -> Reply {
    let mut reply = reply::message(500, "Internal Server Error");
    reply.headers.push(("X-Quorate-Cause", cause.to_string()));
    reply
}

#[cfg(test)]
mod tests;
