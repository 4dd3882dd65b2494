//! `/quorate/members`: the members of the cluster, how far each has come, and what a learner waits
//! for. `/v2/members` keeps etcd's shape, which has no place for this.

#[doc(hidden)]
pub use crate::compat::api::progress::*;

use alloc::format;

use crate::base::http::Reply;
use crate::base::json::{Fields, Writer};
use crate::base::reply;
use crate::base::time::rfc3339::Rfc3339;
use crate::base::transfer::TransferStatus;
use crate::cluster::learner::is_manual;
use crate::interface::progress;
use crate::interface::response::failure_text;
use crate::interface::stats::Stats;
use crate::interface::{Response, View};
use crate::raft::Feed;

/// The path of this resource.
pub const PATH: &str = "/quorate/members";

/// The reply. Only the leader has the data; other members name the leader.
pub fn reply(answered: &Response, view: &View, stats: &Stats) -> Reply {
    let progress = match answered {
        Response::Progress(Some(progress)) => progress,
        Response::Failed(failure) => return reply::message(503, failure_text(failure)),
        _ => return not_leader(view),
    };
    let mut body = Writer::default();
    body.object(|fields| {
        if let Some(leader) = view.member {
            fields.plain_string("leader", leader);
        }
        fields.uint("term", view.term);
        fields.uint("committed", progress.committed);
        fields.uint("last", progress.last);
        fields.value("members", |w| {
            w.array(&progress.members, |w, member| {
                w.object(|fields| of_member(fields, member, view, stats));
            });
        });
    });
    reply::with_cluster(reply::json(200, body.finish_line()), view.cluster_id)
}

fn of_member(
    fields: &mut Fields<'_>,
    member: &progress::MemberProgress,
    view: &View,
    stats: &Stats,
) {
    let record = view.cluster.members.get(&member.id);
    let learner = record.is_some_and(|record| record.learner);
    fields.plain_string("id", member.id);
    fields.string("name", record.map_or(b"", |record| record.name.as_bytes()));
    fields.plain_string("role", if learner { "learner" } else { "voter" });
    if let Some(followed) = &member.followed {
        fields.uint("match", followed.matched);
        fields.uint("behind", followed.behind);
        fields.plain_string(
            "fed",
            match followed.feed {
                Feed::Log => "log",
                Feed::Probe => "probe",
                Feed::Snapshot => "snapshot",
            },
        );
    }
    let own = view.member == Some(member.id);
    let mut followers = stats.followers();
    let follower = followers.find(|(id, _)| *id == member.id).map(|(_, follower)| follower);
    let since = match follower {
        _ if own => stats.leader.map(|(_, since)| since),
        follower => follower.and_then(|follower| follower.well_since),
    };
    fields.bool("healthy", own || since.is_some());
    if let Some(since) = since {
        fields.plain_string("healthySince", Rfc3339(since.wall.unix_nanos()));
    }
    if let Some(hurdle) = member.hurdle {
        fields.plain_string("waitsFor", hurdle.words());
    } else if is_manual(&view.store, member.id) {
        fields.plain_string("waitsFor", "a client must promote it: it was added as a learner");
    }
    if let Some(transfer) = view.transfers().outgoing(member.id) {
        fields.value("transfer", |w| w.object(|fields| of_transfer(fields, transfer)));
    }
}

fn of_transfer(fields: &mut Fields<'_>, transfer: &TransferStatus) {
    fields.uint("index", transfer.index);
    fields.uint("received", transfer.received);
    fields.uint("total", transfer.total);
    if let Some(failure) = &transfer.failure {
        fields.string("failure", failure.as_bytes());
    }
}

fn not_leader(view: &View) -> Reply {
    let leader = view.leader.filter(|id| view.member != Some(*id));
    let record = leader.and_then(|id| view.cluster.members.get(&id));
    let words = match record {
        Some(record) => format!(
            "not current leader: the leader is {} at {}",
            record.name,
            record.client_urls.join(",")
        ),
        None => "not current leader".into(),
    };
    reply::with_cluster(reply::message(403, &words), view.cluster_id)
}

#[cfg(test)]
mod tests {
    use alloc::boxed::Box;
    use alloc::vec;

    use super::*;
    use crate::api::v2::fixture::{MEMBER, text, view, with_cluster};
    use crate::base::id::MemberId;
    use crate::base::member::Member;
    use crate::base::time::Now;
    use crate::base::transfer::Transfers;
    use crate::interface::Failure;
    use crate::interface::progress::{Hurdle, MemberProgress, Progress};
    use crate::raft::{Followed, Lag};

    const OTHER: MemberId = MemberId(0xb0b);

    fn progress(hurdle: Option<Hurdle>) -> Response {
        let followed = |matched, feed| {
            Some(Followed { matched, behind: 9 - matched, feed, heard: true, counts: true })
        };
        Response::Progress(Some(Box::new(Progress {
            committed: 8,
            last: 9,
            members: vec![
                MemberProgress { id: OTHER, followed: followed(3, Feed::Probe), hurdle },
                MemberProgress { id: MEMBER, followed: followed(9, Feed::Log), hurdle: None },
            ],
        })))
    }

    #[test]
    fn a_learner_says_what_it_waits_for() {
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
        let stats = Stats::new(Now::default());
        let reply = reply(&progress(Some(Hurdle::Lags(Lag::Behind))), &view, &stats);
        let wanted = r#"{"leader":"8211f1d0f64f3269","term":2,"committed":8,"last":9,"members":[{"id":"b0b","name":"n2","role":"learner","match":3,"behind":6,"fed":"probe","healthy":false,"waitsFor":"it must catch up with the log"},{"id":"8211f1d0f64f3269","name":"n1","role":"voter","match":9,"behind":0,"fed":"log","healthy":true}]}"#;
        assert_eq!((reply.status, text(&reply).trim_end()), (200, wanted));
    }

    #[test]
    fn leader_shows_the_transfer_to_a_member() {
        let failure = Some("cannot write \"a\"".into());
        let transfer = TransferStatus { index: 7, received: 20, total: 50, failure };
        let mut view = view();
        let outgoing = vec![(OTHER, transfer.clone())];
        view.keys.transfers = Some(Transfers { outgoing, ..Transfers::default() }.into());
        let reply = reply(&progress(None), &view, &Stats::new(Now::default()));
        let body: serde_json::Value = serde_json::from_slice(&reply.body).unwrap();
        let of = |place: usize| body["members"][place]["transfer"].clone();
        assert_eq!(serde_json::from_value::<TransferStatus>(of(0)).unwrap(), transfer);
        assert!(of(1).is_null());
    }

    #[test]
    fn who_does_not_lead_names_the_leader() {
        let stats = Stats::new(Now::default());
        let mut view = view();
        view.member = Some(OTHER);
        let said = reply(&Response::Progress(None), &view, &stats);
        let wanted =
            r#"{"message":"not current leader: the leader is n1 at http://127.0.0.1:2379"}"#;
        assert_eq!((said.status, text(&said)), (403, wanted));
        view.leader = None;
        let said = reply(&Response::Progress(None), &view, &stats);
        assert_eq!((said.status, text(&said)), (403, r#"{"message":"not current leader"}"#));
        let said = reply(&Response::Failed(Failure::Stopping), &view, &stats);
        assert_eq!(said.status, 503);
    }
}
