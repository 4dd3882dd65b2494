//! Parses a peer's response to a joining member: the member list, and how reliable it is.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use crate::base::http::CallResponse;
use crate::base::id::{ClusterId, MemberId};
use crate::base::member::Member;
use crate::peer::members::{
    self, CONFIRMED_BY_QUORUM, CONFIRMED_HEADER, KNOWN_HEADER, MEMBER_HEADER, STATE_FORMING,
    STATE_HEADER, UNCONFIRMED_AS_MIXED,
};
use crate::state::cluster::identity::Incarnation;
use crate::state::cluster::json;

/// The response of a running member.
#[derive(Debug)]
pub(super) struct ClusterInfo {
    /// The responding member, if it sends its ID. The list may have another member at that URL.
    pub(super) responder: Option<MemberId>,
    pub(super) cluster: ClusterId,
    pub(super) members: Vec<Member>,
    pub(super) confirmed_by: ConfirmedBy,
    /// The raw header with the incarnations (data directory IDs) of the responder's peers.
    pub(super) incarnations_header: String,
}

/// A response that a joining member can use.
#[derive(Debug)]
pub(super) enum MembersResponse {
    Running(ClusterInfo),
    /// The responder has an empty data directory, and is waiting for its cluster.
    Empty {
        member: MemberId,
        cluster: ClusterId,
    },
}

/// Which members have confirmed that the member list in a response is current.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ConfirmedBy {
    Quorum,
    /// None, because the cluster has etcd members. As in etcd, the first response is trusted.
    Mixed,
    /// Only the responder, which may lag. Holds the reason why no quorum confirmed.
    Responder(String),
}

impl MembersResponse {
    /// Parses a response, or returns why it is unusable.
    pub(super) fn parse(response: &CallResponse) -> Result<Self, String> {
        if response.status != 200 {
            return Err(format!("it answered with {}", response.summary()));
        }
        let header = response.header("x-etcd-cluster-id").ok_or("its answer has no cluster ID")?;
        let cluster = ClusterId::parse_hex(header);
        let cluster = cluster.ok_or_else(|| format!("its cluster ID {header:?} is invalid"))?;
        let responder = response.header(MEMBER_HEADER).and_then(MemberId::parse_hex);
        let state = response.header(STATE_HEADER);
        if state == Some(STATE_FORMING) {
            return Ok(Self::Empty { member: responder.ok_or("it has no cluster yet")?, cluster });
        }
        let members = json::decode_members(&response.body).map_err(|error| error.to_string())?;
        if members.is_empty() {
            return Err("its member list is still empty".to_string());
        }
        let confirmed_by = match (state, response.header(CONFIRMED_HEADER)) {
            (None, _) | (_, Some(UNCONFIRMED_AS_MIXED)) => ConfirmedBy::Mixed,
            (_, Some(CONFIRMED_BY_QUORUM)) => ConfirmedBy::Quorum,
            (_, Some(cause)) => ConfirmedBy::Responder(cause.to_string()),
            (_, None) => ConfirmedBy::Responder("it reports no confirmation".to_string()),
        };
        let known = response.header(KNOWN_HEADER).unwrap_or_default().to_string();
        Ok(Self::Running(ClusterInfo {
            responder,
            cluster,
            members,
            confirmed_by,
            incarnations_header: known,
        }))
    }
}

impl ClusterInfo {
    /// The peers that may have counted this member towards a quorum. A confirmed learner has not,
    /// because a voter never becomes a learner.
    pub(super) fn required_peers(&self, local: MemberId) -> impl Iterator<Item = MemberId> {
        let confirmed = self.confirmed_by == ConfirmedBy::Quorum;
        let others = self.members.iter().filter(move |member| member.id != local);
        others.filter(move |member| !(confirmed && member.learner)).map(|member| member.id)
    }

    /// The incarnation by which the responder knows `member`.
    pub(super) fn incarnation_of(&self, member: MemberId) -> Option<Incarnation> {
        members::find_incarnation(member, &self.incarnations_header)
    }
}
