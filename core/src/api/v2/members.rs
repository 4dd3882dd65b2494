//! `/v2/members` and `/v2/machines`: lists and changes the members of the cluster.

pub mod change;

use alloc::string::ToString;
use alloc::vec::Vec;

use crate::base::http::{Reply, reply};
use crate::base::json::JsonWriter;
use crate::base::member::Member;
use crate::interface::View;
use crate::state::cluster::learner::needs_manual_promotion;

/// `GET /v2/members`: all members, sorted by ID. Unavailable until the cluster ID is known.
pub(crate) fn list(view: &View) -> Reply {
    if view.cluster_id.is_none() {
        return reply::message(503, "this member is still starting and cannot list members yet");
    }
    let mut body = JsonWriter::default();
    body.object(|fields| {
        fields.value("members", |w| w.array(view.cluster.members.values(), write_member));
    });
    let mut reply = reply::with_cluster(reply::json(200, body.finish_line()), view.cluster_id);
    // `quorate join` then adds a learner through the v3 API.
    reply
        .headers
        .extend(view.mode().is_migrating().then(|| ("X-Quorate-Migrating", "true".into())));
    // `quorate join -replace` must not turn one of these into a voter.
    let mut learners = Vec::from_iter(view.cluster.members.keys().copied());
    learners.retain(|id| needs_manual_promotion(&view.store, *id));
    if !learners.is_empty() {
        let ids = Vec::from_iter(learners.iter().map(ToString::to_string));
        reply.headers.push(("X-Quorate-Permanent-Learners", ids.join(",")));
    }
    reply
}

/// `GET /v2/members/leader`
pub(crate) fn leader(view: &View) -> Reply {
    let leader = view.leader.and_then(|id| view.cluster.members.get(&id));
    let reply = match leader {
        Some(leader) => {
            let mut body = JsonWriter::default();
            write_member(&mut body, leader);
            reply::json(200, body.finish_line())
        }
        None => reply::message(503, "During election"),
    };
    reply::with_cluster(reply, view.cluster_id)
}

/// `GET` of any other path below `/v2/members/`: single members cannot be read.
pub(crate) fn unknown(view: &View) -> Reply {
    reply::with_cluster(reply::message(404, "Not found"), view.cluster_id)
}

/// The reply to a change without a member ID. As in etcd, it has no `Allow` header.
pub(crate) fn without_id(view: &View) -> Reply {
    reply::with_cluster(reply::method_not_allowed(&[]), view.cluster_id)
}

/// `GET /v2/machines`: the client URLs of all members as text, sorted.
pub(crate) fn machines(view: &View) -> Reply {
    let members = view.cluster.members.values();
    let mut urls: Vec<&str> =
        members.flat_map(|member| &member.client_urls).map(|url| url.as_str()).collect();
    urls.sort_unstable();
    reply::text(200, urls.join(", "))
}

/// Writes a member with all four fields, even empty ones.
fn write_member(writer: &mut JsonWriter, member: &Member) {
    writer.object(|fields| {
        fields.plain_string("id", member.id);
        fields.string("name", member.name.as_bytes());
        fields.strings("peerURLs", member.peer_urls.iter().map(|url| url.as_str()));
        fields.strings("clientURLs", member.client_urls.iter().map(|url| url.as_str()));
    });
}

#[cfg(test)]
mod tests;
