//! Changes of `/v2/members`: parses requests, and renders replies.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use bytes::Bytes;

use super::write_member;
use crate::base::http::reply;
use crate::base::http::{Method, Reply, RequestHead};
use crate::base::id::{ClusterId, MemberId};
use crate::base::json::JsonWriter;
use crate::base::json::go::read::{self, FieldMut, GoObject};
use crate::base::url::{Url, UrlError};
pub use crate::compat::api::v2::members::change::*;
use crate::interface::response::failure_message;
use crate::interface::{MembersFailure, MembersRequest, Response};
use crate::state::cluster::json::TEXT_MAX;

/// The longest body that is read, in bytes.
pub const BODY_LIMIT: usize = TEXT_MAX;

/// The header with the cause of a 500. etcd does not tell it.
const CAUSE_HEADER: &str = "X-Quorate-Cause";

/// The member that a change is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberTarget {
    op: MemberOp,
    /// The ID as it stands in the path.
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
    /// Returns `None` if the method changes nothing.
    pub(crate) fn new(method: Method, id: &[u8]) -> Option<Self> {
        let op = match method {
            Method::Post => MemberOp::Add,
            Method::Put => MemberOp::Update,
            Method::Delete => MemberOp::Remove,
            _ => return None,
        };
        Some(Self { op, id: String::from_utf8_lossy(id).into_owned() })
    }

    /// Whether to read the body, up to [`BODY_LIMIT`] bytes and one more, which shows that it is
    /// too long.
    pub const fn reads_body(&self) -> bool {
        !matches!(self.op, MemberOp::Remove)
    }
}

/// Parses a change. `cluster` is this member's, once it is known.
///
/// # Errors
/// The reply to a malformed request.
pub fn parse(
    head: &RequestHead,
    target: &MemberTarget,
    body: &[u8],
    cluster: Option<ClusterId>,
) -> Result<MembersRequest, Reply> {
    parse_request(head, target, body).map_err(|reply| reply::with_cluster(reply, cluster))
}

fn parse_request(
    head: &RequestHead,
    target: &MemberTarget,
    body: &[u8],
) -> Result<MembersRequest, Reply> {
    let id = || {
        MemberId::parse_hex(&target.id)
            .filter(|_| !target.id.is_empty())
            .ok_or_else(|| no_such_member(&target.id))
    };
    Ok(match target.op {
        MemberOp::Add => MembersRequest::Add { peer_urls: peer_urls(head, body)? },
        MemberOp::Update => MembersRequest::Update { id: id()?, peer_urls: peer_urls(head, body)? },
        MemberOp::Remove => MembersRequest::Remove { id: id()? },
    })
}

/// The body of a change.
#[derive(Default)]
struct PeerUrlsBody {
    peer_urls: Option<Vec<String>>,
}

impl GoObject for PeerUrlsBody {
    fn field(&mut self, name: &str) -> Option<FieldMut<'_>> {
        (name == "peerurls").then_some(FieldMut::Strings(&mut self.peer_urls))
    }
}

/// The URLs in a body, sorted by text.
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
    let urls: Result<Vec<Url>, UrlError> = texts.iter().map(|text| Url::parse(text)).collect();
    let mut urls = urls.map_err(|error| bad(&url_error(&error)))?;
    urls.sort_unstable();
    urls.dedup();
    Ok(urls)
}

/// Go's words for the faults that clients make, and the parser's words for others.
fn go_error_message(error: &serde_json::Error) -> String {
    let text = error.to_string();
    if error.is_eof() {
        return "unexpected end of JSON input".into();
    }
    match text.strip_prefix("invalid type: ").and_then(|rest| rest.split_once([' ', ','])) {
        Some((found @ ("string" | "integer" | "boolean" | "map"), _)) => {
            let found = match found {
                "integer" => "number",
                "boolean" => "bool",
                "map" => "object",
                other => other,
            };
            format!(
                "json: cannot unmarshal {found} into Go struct field .peerURLs of type []string"
            )
        }
        _ => text,
    }
}

/// The words of etcd 3.4, which also name the schemes of Unix sockets. A client that uses one of
/// those learns that they are not supported here.
fn url_error(error: &UrlError) -> String {
    match error {
        UrlError::Scheme(text) if !text.starts_with("unix") => {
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
        // Other resources have these. The node never sends them for a change.
        _ => internal_error("unexpected response"),
    };
    reply::with_cluster(reply, cluster)
}

fn failure_reply(request: &MembersRequest, failure: &MembersFailure) -> Reply {
    let id = match request {
        MembersRequest::Add { .. } | MembersRequest::AddLearner { .. } => String::new(),
        MembersRequest::Update { id, .. }
        | MembersRequest::Remove { id }
        | MembersRequest::Promote { id } => id.to_string(),
    };
    match failure {
        MembersFailure::IdExists | MembersFailure::UrlExists => {
            reply::message(409, &failure.to_string())
        }
        MembersFailure::NotFound => no_such_member(&id),
        MembersFailure::Removed => {
            reply::message(410, &format!("Member permanently removed: {id}"))
        }
        MembersFailure::NotEnoughStarted | MembersFailure::TooManyLearners => {
            internal_error(&failure.to_string())
        }
    }
}

/// etcd does not tell the cause; here a header does.
fn internal_error(cause: &str) -> Reply {
    let mut reply = reply::message(500, "Internal Server Error");
    reply.headers.push((CAUSE_HEADER, cause.to_string()));
    reply
}

#[cfg(test)]
mod tests;
