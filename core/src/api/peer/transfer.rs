//! The resources of a checkpoint [transfer](crate::peer::transfer).

use alloc::string::ToString as _;
use alloc::vec;
use core::ops::RangeInclusive;

use crate::base::http::{Reply, RequestHead, reply};
use crate::base::id::{LogId, LogOwner};
use crate::interface::View;
use crate::peer::intro::NONCE;
use crate::peer::records;
use crate::peer::transfer::{APPLIED_BYTES_HEADER, TransferReport, requested_range};
use crate::raft::ConfState;
use crate::storage::checkpoint::Catalog;
use crate::storage::snap::SnapshotEncoder;

/// Reports this member's progress in fetching a checkpoint.
pub(super) fn status(view: &View) -> Reply {
    let report = TransferReport {
        member: view.member.unwrap_or_default(),
        status: view.status.transfers.incoming.clone().unwrap_or_default(),
        damaged: view.status.transfers.damaged.clone(),
    };
    reply::json(200, serde_json::to_vec(&report).unwrap_or_default().into())
}

/// Describes the applied state. That is of use only without a leader, while it does not change.
fn state(view: &View) -> Option<Reply> {
    if view.leader.is_some() || view.keys.needs_sweep() {
        return None;
    }
    let owner = LogOwner { member: view.member?, cluster: view.cluster_id? };
    let last = LogId { term: view.stamp.raft_term, index: view.applied };
    // While a member is being restored, its view lists the members of its roster.
    let cluster = view.state_snapshot().into_state(last.term).cluster;
    let ids = |learner| cluster.iter().filter(move |it| it.learner == learner).map(|it| it.id);
    let conf = ConfState { voters: ids(false).collect(), learners: ids(true).collect() };
    let catalog =
        view.has_v3.then(|| Catalog::unwritten(&view.keys, records::STATE_SEGMENT_BYTES).into());
    let encoder = SnapshotEncoder::new(owner, last, conf, view.state_snapshot(), catalog);
    let mut reply = records::data_reply(encoder.into_file(), None);
    reply.headers.push((NONCE, cluster.nonce?.to_string()));
    Some(reply)
}

fn entries(view: &View, indexes: &RangeInclusive<u64>) -> Option<Reply> {
    let offer = view.status.offered_entries.as_ref()?;
    let mut reply = records::entries_reply(&offer.copies, indexes, view.keys.thresholds());
    reply.headers.push((NONCE, offer.nonce.clone()));
    Some(reply)
}

/// Serves a chunk of the file `name`, but only to a follower to which the file was offered.
/// Any member gets single [records].
pub(super) fn chunk(head: &RequestHead, name: &str, view: &View) -> Result<Reply, Reply> {
    let not_offered = || reply::text(404, "this file is not offered\n");
    let from = view.local_member().ok_or_else(not_offered)?.check_download(head)?;
    if head.path == records::RECORDS_PATH && !view.is_out_of_service() {
        if head.query == records::STATE_QUERY {
            return state(view).ok_or_else(not_offered);
        }
        if let Some(indexes) = records::parse_entries_query(&head.query) {
            return entries(view, &indexes).ok_or_else(not_offered);
        }
        let query = records::parse_query(&head.query);
        let query = query.ok_or_else(|| reply::text(400, "the range of records is malformed\n"))?;
        return Ok(match view.stored_records() {
            Some(stored) => records::reply(stored.copies(query), view.keys.thresholds()),
            None => records::reply(view.keys.copies(query), view.keys.thresholds()),
        });
    }
    let transfers = &view.status.transfers;
    if transfers.outgoing(from).is_none() || view.is_out_of_service() {
        return Err(not_offered());
    }
    let file = transfers.offered.as_ref().and_then(|it| it.get(name)).ok_or_else(not_offered)?;
    let range = requested_range(&head.query).filter(|range| range.end <= file.len());
    let range = range.ok_or_else(|| reply::text(416, "offset and length are out of range\n"))?;
    let headers = vec![
        ("Content-Type", "application/octet-stream".into()),
        (APPLIED_BYTES_HEADER, transfers.applied_bytes.to_string()),
    ];
    Ok(Reply { status: 200, headers, body: file.slice(range) })
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;
    use alloc::sync::Arc;

    use super::*;
    use crate::api::v2::fixture::{CLUSTER, MEMBER, view};
    use crate::base::http::Method;
    use crate::base::id::{ClusterId, LogOwner, MemberId};
    use crate::base::time::Duration;
    use crate::base::transfer::{TransferStatus, Transfers};
    use crate::peer::transfer::chunk_request;
    use crate::state::cluster::identity::Incarnation;

    /// The reply of a leader that offers the file `a` to the member `follower`.
    fn reply(follower: MemberId, requester: LogOwner, name: &str, query: &str) -> Reply {
        let mut view = view();
        let offered = Some(Arc::new(BTreeMap::from([("a".into(), "content".into())])));
        let outgoing = vec![(follower, TransferStatus::default())];
        view.status.transfers = Transfers { outgoing, offered, ..Default::default() };
        let call =
            chunk_request("", name, 0..0, requester, Incarnation::new(&[1; 32]), Duration::ZERO);
        let headers = call.headers.into_iter().map(|(name, value)| (name.to_lowercase(), value));
        let head = RequestHead {
            method: Method::Get,
            path: call.url,
            query: query.into(),
            headers: headers.collect(),
        };
        let (Ok(reply) | Err(reply)) = chunk(&head, name, &view);
        reply
    }

    #[test]
    fn chunk_is_served_only_to_the_offered_follower() {
        let requester = LogOwner { member: MEMBER, cluster: CLUSTER };
        let query = "offset=1&length=4";
        assert_eq!(reply(MEMBER, requester, "a", query).body, "onte");
        assert_eq!(reply(MEMBER, requester, "b", query).status, 404);
        assert_eq!(reply(MemberId(7), requester, "a", query).status, 404);
        assert_eq!(
            reply(MEMBER, LogOwner { cluster: ClusterId(7), ..requester }, "a", query).status,
            412
        );
        for query in
            ["", "offset=1&length=7", "offset=-1&length=1", "offset=1&length=18446744073709551615"]
        {
            assert_eq!(reply(MEMBER, requester, "a", query).status, 416, "{query}");
        }
    }
}
