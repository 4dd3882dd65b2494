//! The peer port's HTTP resources, which members query outside of Raft. Most need only this
//! member's published state (its view).

pub mod access;
mod hash;
pub mod join;
pub mod leases;
pub mod promotion;
pub mod refusal;
mod releases;
pub mod secret;
mod transfer;

use alloc::string::ToString as _;
use alloc::vec::Vec;

use crate::base::fitness::Fitness;
use crate::base::http::{Method, Reply, RequestHead, reply};
use crate::base::json::JsonWriter;
use crate::base::links::is_linked;
use crate::base::log_summary::LogSummary;
use crate::base::member::Member;
use crate::base::time::WallTime;
use crate::base::time::rfc3339::Rfc3339;
use crate::interface::response::failure_message;
use crate::interface::{MembershipConfirmation, Response, View};
use crate::peer::candidacy::Candidacy;
use crate::peer::hash::HASH_MATCHED_HEADER;
use crate::peer::intro::NONCE;
use crate::peer::members as headers;
use crate::peer::records::STATE_REPAIRING;
use crate::peer::transfer::{FILE_PREFIX, STATUS_PATH};
use crate::state::cluster::version::NOT_DECIDED;
use crate::state::has_keys;
pub use hash::{HASH_PATH, HashQuery};
pub use releases::check_release;

/// Returns whether a request asks for a member list that a quorum confirms, and the cluster has
/// formed. If so, the driver has the node contact a quorum, then sends [`quorum_check_reply`].
pub fn requests_quorum_check(head: &RequestHead, view: &View) -> bool {
    let is_requested = head.path == "/members" && head.query == headers::CONFIRM_QUERY;
    is_requested && head.method == Method::Get && view.formed && view.member.is_some()
}

/// The reply to `GET /members?quorum=true`. `view` must be read after the node has responded.
pub fn quorum_check_reply(view: &View, response: &Response) -> Reply {
    let status = match response {
        Response::Confirmed(MembershipConfirmation::Quorum) => headers::CONFIRMED_BY_QUORUM,
        Response::Confirmed(MembershipConfirmation::Mixed) => headers::UNCONFIRMED_AS_MIXED,
        Response::Failed(failure) => failure_message(failure),
        _ => "no confirmation was requested",
    };
    let mut reply = members(view);
    reply.headers.push(("X-Quorate-Confirmed", status.to_string()));
    reply
}

/// Serves `/members`, `/version`, `/downgrade/enabled`, `/raft/probing` and checkpoint
/// [transfers](crate::peer::transfer). Returns `None` for any other path.
///
/// For a path below [`FILE_PREFIX`], a driver that requires certificates must first check the
/// caller's certificate against the member that `check_download` in [`crate::peer::headers`] names.
pub fn handle(head: &RequestHead, view: &View, now: WallTime) -> Option<Reply> {
    if let Some(name) = head.path.strip_prefix(FILE_PREFIX) {
        let (Ok(reply) | Err(reply)) = transfer::chunk(head, name, view);
        return Some(reply);
    }
    let resource: fn(&View) -> Reply = match head.path.as_str() {
        "/raft/probing" => return Some(probing(now)),
        "/members" => members,
        "/version" if is_etcd(head) && view.said.boots.is_none() => return Some(no_version()),
        "/version" => version,
        "/downgrade/enabled" if view.migration().is_some() => downgrade_enabled,
        STATUS_PATH => transfer::status,
        _ => return None,
    };
    if head.method != Method::Get {
        return Some(reply::method_not_allowed(&[Method::Get]));
    }
    Some(resource(view))
}

/// `GET /members`: all members, sorted by ID. Unlike in the client API, IDs are decimal numbers.
///
/// Quorate members request this before they form a cluster, and also read these headers:
/// - `X-Quorate-State`: whether the cluster has formed
/// - `X-Quorate-Member`: this member's ID
/// - `X-Quorate-Incarnation`: its incarnation (the random ID of its data directory)
/// - `X-Quorate-Known`: the incarnations that it has recorded for its peers
/// - `X-Quorate-Unlisted`: the members that contact it but are not in its member list
/// - `X-Quorate-Revision`: the v3 revision that it has applied
/// - `X-Quorate-No-Keys`: set if it has neither v2 nor v3 keys
/// - `X-Quorate-Process`: the ID of its process, while it starts alone despite a longer list
/// - `X-Quorate-Votes`: `false` if it has lost data, and so counts in no quorum
/// - `X-Quorate-Links`: the peers with which it has streams in both directions
/// - `X-Quorate-Log`: the summary of its log
/// - `X-Quorate-Secret-Report`: whether it needs the peer secret, and the hash of the one that it has
pub fn members(view: &View) -> Reply {
    if view.stored_records().is_some() {
        let mut reply =
            reply::text_error(503, "this member has damaged files, and waits for a repair\n");
        reply.headers.push(("X-Quorate-State", STATE_REPAIRING.into()));
        if let Some(offer) = view.status.offered_entries.as_ref() {
            let summary = LogSummary { last: offer.last, ..LogSummary::default() };
            reply.headers.extend(serde_json::to_string(&summary).map(|it| ("X-Quorate-Log", it)));
            reply.headers.push((NONCE, offer.nonce.clone()));
        }
        return reply;
    }
    if let Some(owner) = view.status.forcing {
        let message = "this member is starting with -force-new-cluster\n";
        let mut reply = reply::with_cluster(reply::text_error(503, message), Some(owner.cluster));
        reply.headers.push(("X-Quorate-State", headers::STATE_FORCING.into()));
        reply.headers.push(("X-Quorate-Member", owner.member.to_string()));
        return reply;
    }
    if view.member.is_none() {
        let message = "this member is still starting and cannot list members yet\n";
        return reply::text_error(503, message);
    }
    let mut body = JsonWriter::default();
    body.array(view.cluster.members.values(), write_member);
    let mut reply = reply::with_cluster(reply::json(200, body.finish_line()), view.cluster_id);
    reply.headers.extend(view.member.map(|member| ("X-Quorate-Member", member.to_string())));
    let state = if view.formed { headers::STATE_FORMED } else { headers::STATE_FORMING };
    reply.headers.push(("X-Quorate-State", state.to_string()));
    if !view.unlisted.is_empty() {
        reply.headers.push(("X-Quorate-Unlisted", headers::encode_unlisted(&view.unlisted)));
    }
    if view.status.is_listening {
        reply.headers.push(("X-Quorate-Listening", "true".into()));
    }
    let lone_start = view.status.lone_start.as_ref();
    // Until a member is ready, its view may lack keys that its log has.
    let is_empty = || view.ready && !has_keys(&view.keys, &view.store);
    if lone_start.map_or_else(is_empty, |it| !it.has_keys) {
        reply.headers.push(("X-Quorate-No-Keys", "true".into()));
    }
    if let Some(lone_start) = lone_start {
        reply.headers.push(("X-Quorate-Process", lone_start.process.clone()));
    } else if view.formed {
        let known = view.peers.iter().map(|(id, known)| (*id, known.incarnation));
        reply.headers.push(("X-Quorate-Known", headers::encode_known(known)));
        reply.headers.push(("X-Quorate-Revision", view.keys.revision().to_string()));
    }
    if view.status.fitness.has_lost_vote() {
        reply.headers.push(("X-Quorate-Votes", "false".into()));
    }
    if let Some(linked) = view.links().and_then(|links| links.linked.as_ref()) {
        let ids = Vec::from_iter(linked.iter().map(|id| id.to_string()));
        reply.headers.push(("X-Quorate-Links", ids.join(",")));
    }
    if let Some(Ok(summary)) = view.log_summary().map(serde_json::to_string) {
        reply.headers.push(("X-Quorate-Log", summary));
    }
    if let Some(Ok(report)) = view.status.peer_secret.report.as_ref().map(serde_json::to_string) {
        reply.headers.push(("X-Quorate-Secret-Report", report));
    }
    // The headers of this member's introduction: its incarnation and the cluster's nonce.
    reply.headers.extend(view.said.headers());
    reply
}

/// `GET /version`: the etcd release whose peer protocol this member speaks, and the cluster version.
pub fn version(view: &View) -> Reply {
    // The state of a joining member may show an earlier version.
    let cluster = view.migration().map(|status| status.version.to_string());
    let cluster = cluster.as_deref().or(view.cluster.version.as_deref()).unwrap_or(NOT_DECIDED);
    let mut body = JsonWriter::default();
    body.object(|fields| {
        fields.plain_string("etcdserver", view.personality.server);
        fields.string("etcdcluster", cluster.as_bytes());
    });
    let mut reply = reply::json(200, body.finish());
    reply.headers.extend(candidacy(view).into_iter().flat_map(Candidacy::headers));
    let confirmed = view.status.corruption.confirmed_revision;
    reply.headers.extend(confirmed.map(|revision| (HASH_MATCHED_HEADER, revision.to_string())));
    reply
}

/// `None` until the member runs.
fn candidacy(view: &View) -> Option<Candidacy> {
    let priority = view.status.leader_priority?;
    let linked = view.links().and_then(|links| links.linked.as_ref());
    let peers = view.cluster.iter().map(|it| it.id).filter(|id| Some(*id) != view.member);
    Some(Candidacy {
        priority: Some(priority),
        is_fit: view.ready && view.status.fitness == Fitness::default(),
        unreached: peers.filter(|peer| !is_linked(linked, *peer)).collect(),
    })
}

/// Whether a request comes from etcd, whose queries carry no header but Go's `User-Agent`.
fn is_etcd(head: &RequestHead) -> bool {
    head.header("user-agent").is_some_and(|agent| agent.starts_with("Go-http-client/"))
}

/// The reply to etcd while this member boots, and does not know the cluster version. An etcd 3.5
/// leader would lower that version to the default one. Without a version, it changes nothing.
fn no_version() -> Reply {
    reply::text_error(503, "this member is still starting and has no version yet\n")
}

/// `GET /downgrade/enabled`, which a joining etcd member requests.
fn downgrade_enabled(view: &View) -> Reply {
    let is_enabled = view.migration().is_some_and(|status| status.is_downgrading);
    reply::with_cluster(reply::text(200, is_enabled.to_string()), view.cluster_id)
}

/// `/raft/probing`: reports that this member is alive, and its wall-clock time.
pub fn probing(now: WallTime) -> Reply {
    let mut body = JsonWriter::default();
    body.object(|fields| {
        fields.set_true("OK");
        fields.plain_string("Now", Rfc3339(now.unix_nanos()));
    });
    reply::text(200, body.finish_line())
}

fn write_member(writer: &mut JsonWriter, member: &Member) {
    writer.object(|fields| {
        fields.uint("id", member.id.0);
        fields.strings("peerURLs", member.peer_urls.iter().map(|url| url.as_str()));
        if member.learner {
            fields.set_true("isLearner");
        }
        if !member.name.is_empty() {
            fields.string("name", member.name.as_bytes());
        }
        if !member.client_urls.is_empty() {
            fields.strings("clientURLs", member.client_urls.iter().map(|url| url.as_str()));
        }
    });
}

#[cfg(test)]
mod tests;
