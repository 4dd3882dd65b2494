//! `/quorate/members`: each member's replication progress, and what blocks a learner's promotion.
//! `/v2/members` keeps etcd's format, which has no fields for this.

use alloc::format;

use crate::base::http::{Reply, reply};
use crate::base::json::{JsonWriter, ObjectWriter};
use crate::base::member::Member;
use crate::base::time::rfc3339::Rfc3339;
use crate::base::transfer::TransferStatus;
use crate::interface::response::failure_message;
use crate::interface::stats::MemberStats;
use crate::interface::{Response, View, progress};
use crate::raft::ReplicationMode;
use crate::state::cluster::learner::needs_manual_promotion;

/// The path of this resource.
pub const PATH: &str = "/quorate/members";

/// Renders the progress. Only the leader has it; other members refuse and name the leader.
pub fn reply(response: &Response, view: &View, stats: &MemberStats) -> Reply {
    let progress = match response {
        Response::Progress(Some(progress)) => progress,
        Response::Failed(failure) => return reply::message(503, failure_message(failure)),
        _ => return not_leader(view),
    };
    let mut body = JsonWriter::default();
    body.object(|fields| {
        if let Some(leader) = view.member {
            fields.plain_string("leader", leader);
        }
        fields.uint("term", view.term);
        fields.uint("committed", progress.committed);
        fields.uint("last", progress.last);
        if let Some(stall) = progress.commit_stall {
            fields.uint("stalledSeconds", stall.as_secs());
        }
        fields.value("members", |w| {
            w.array(&progress.members, |w, member| {
                w.object(|fields| write_member(fields, member, view, stats));
            });
        });
    });
    reply::with_cluster(reply::json(200, body.finish_line()), view.cluster_id)
}

fn write_member(
    fields: &mut ObjectWriter<'_>,
    member: &progress::MemberProgress,
    view: &View,
    stats: &MemberStats,
) {
    let record = view.cluster.members.get(&member.id);
    let learner = record.is_some_and(|record| record.learner);
    fields.plain_string("id", member.id);
    fields.string("name", record.map_or(b"", |record| record.name.as_bytes()));
    fields.plain_string("role", if learner { "learner" } else { "voter" });
    if let Some(release) = stats.release(member.id) {
        fields.plain_string("version", release);
    }
    if let Some(followed) = &member.followed {
        fields.uint("match", followed.matched);
        fields.uint("behind", followed.behind);
        let mode = match followed.feed {
            ReplicationMode::Log => "log",
            ReplicationMode::Probe => "probe",
            ReplicationMode::Snapshot => "snapshot",
        };
        fields.plain_string("fed", mode);
    }
    let is_local = view.member == Some(member.id);
    let mut followers = stats.followers();
    let follower = followers.find(|(id, _)| *id == member.id).map(|(_, follower)| follower);
    let since = match follower {
        _ if is_local => stats.leader.map(|(_, since)| since),
        // A paused or partitioned member keeps its connections, so no message to it is reported lost.
        _ if member.followed.as_ref().is_some_and(|followed| !followed.heard) => None,
        follower => follower.and_then(|follower| follower.well_since),
    };
    fields.bool("healthy", is_local || since.is_some());
    if let Some(since) = since {
        fields.plain_string("healthySince", Rfc3339(since.wall.unix_nanos()));
    }
    if let Some(blocker) = member.hurdle {
        fields.plain_string("waitsFor", blocker.description());
    } else if needs_manual_promotion(&view.store, member.id) {
        fields.plain_string("waitsFor", "a client must promote it: it was added as a learner");
    }
    if let Some(transfer) = view.status.transfers.outgoing(member.id) {
        fields.value("transfer", |w| w.object(|fields| write_transfer(fields, transfer)));
    }
}

fn write_transfer(fields: &mut ObjectWriter<'_>, transfer: &TransferStatus) {
    fields.uint("index", transfer.index);
    fields.uint("received", transfer.received);
    fields.uint("total", transfer.total);
    if let Some(failure) = &transfer.failure {
        fields.string("failure", failure.as_bytes());
    }
}

fn not_leader(view: &View) -> Reply {
    let leader = view.leader.filter(|id| view.member != Some(*id));
    let message = match leader.and_then(|id| view.cluster.members.get(&id)) {
        Some(Member { name, client_urls, .. }) => {
            format!("not current leader: the leader is {name} at {}", client_urls.join(","))
        }
        None => "not current leader".into(),
    };
    reply::with_cluster(reply::message(403, &message), view.cluster_id)
}

#[cfg(test)]
mod tests {
    use alloc::boxed::Box;
    use alloc::vec;

    use super::*;
    use crate::api::v2::fixture::{MEMBER, text, view, with_cluster};
    use crate::base::id::MemberId;
    use crate::base::time::Now;
    use crate::base::transfer::Transfers;
    use crate::interface::RequestFailure;
    use crate::interface::progress::{MemberProgress, Progress, PromotionBlocker};
    use crate::raft::{FollowerStatus, LagReason};

    const OTHER: MemberId = MemberId(0xb0b);

    fn progress(blocker: Option<PromotionBlocker>) -> Response {
        let followed = |matched, feed| {
            Some(FollowerStatus { matched, behind: 9 - matched, feed, heard: true, counts: true })
        };
        Response::Progress(Some(Box::new(Progress {
            committed: 8,
            last: 9,
            commit_stall: None,
            members: vec![
                MemberProgress {
                    silence: None,
                    is_stuck_successor: false,
                    id: OTHER,
                    followed: followed(3, ReplicationMode::Probe),
                    hurdle: blocker,
                },
                MemberProgress {
                    silence: None,
                    is_stuck_successor: false,
                    id: MEMBER,
                    followed: followed(9, ReplicationMode::Log),
                    hurdle: None,
                },
            ],
        })))
    }

    #[test]
    fn learner_reports_what_it_waits_for() {
        let learner = Member {
            id: OTHER,
            name: "n2".into(),
            peer_urls: vec![],
            client_urls: vec![],
            learner: true,
        };
        let view = with_cluster(&view(), |cluster| {
            cluster.members.insert(OTHER, learner);
        });
        let stats = MemberStats::new(Now::default());
        let reply =
            reply(&progress(Some(PromotionBlocker::Lags(LagReason::Behind))), &view, &stats);
        let expected = r#"{"leader":"8211f1d0f64f3269","term":2,"committed":8,"last":9,"members":[{"id":"b0b","name":"n2","role":"learner","match":3,"behind":6,"fed":"probe","healthy":false,"waitsFor":"it must catch up with the log"},{"id":"8211f1d0f64f3269","name":"n1","role":"voter","match":9,"behind":0,"fed":"log","healthy":true}]}"#;
        assert_eq!((reply.status, text(&reply).trim_end()), (200, expected));
    }

    #[test]
    fn leader_reports_outgoing_transfer() {
        let failure = Some("cannot write \"a\"".into());
        let transfer = TransferStatus { index: 7, received: 20, total: 50, failure };
        let mut view = view();
        let outgoing = vec![(OTHER, transfer.clone())];
        view.status.transfers = Transfers { outgoing, ..Transfers::default() };
        let reply = reply(&progress(None), &view, &MemberStats::new(Now::default()));
        let body: serde_json::Value = serde_json::from_slice(&reply.body).unwrap();
        let transfer_at = |index: usize| body["members"][index]["transfer"].clone();
        assert_eq!(serde_json::from_value::<TransferStatus>(transfer_at(0)).unwrap(), transfer);
        assert!(transfer_at(1).is_null());
    }

    #[test]
    fn follower_refuses_and_names_the_leader() {
        let stats = MemberStats::new(Now::default());
        let mut view = view();
        view.member = Some(OTHER);
        let refused = reply(&Response::Progress(None), &view, &stats);
        let expected =
            r#"{"message":"not current leader: the leader is n1 at http://127.0.0.1:2379"}"#;
        assert_eq!((refused.status, text(&refused)), (403, expected));
        view.leader = None;
        let refused = reply(&Response::Progress(None), &view, &stats);
        assert_eq!((refused.status, text(&refused)), (403, r#"{"message":"not current leader"}"#));
        let refused = reply(&Response::Failed(RequestFailure::Stopping), &view, &stats);
        assert_eq!(refused.status, 503);
    }
}
