//! Parses a peer's response to `GET /members`: the member list, and how reliable it is.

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
use crate::state::cluster::identity::{Incarnation, Introduction, Nonce};
use crate::state::cluster::json;

/// The response of a running member.
#[derive(Debug)]
pub(crate) struct ClusterInfo {
    /// The responding member, if it sends its ID. The list may have another member at that URL.
    pub(crate) responder: Option<MemberId>,
    pub(crate) cluster: ClusterId,
    pub(crate) nonce: Option<Nonce>,
    pub(crate) members: Vec<Member>,
    pub(crate) confirmed_by: ConfirmedBy,
    /// False if the responder has lost data.
    pub(crate) can_vote: bool,
    /// The responder's v3 revision. etcd and earlier releases send none.
    pub(crate) revision: Option<i64>,
    /// The raw header with the incarnations (data directory IDs) of the responder's peers.
    pub(crate) incarnations_header: String,
}

/// A usable response.
#[derive(Debug)]
pub(crate) enum MembersResponse {
    Running(ClusterInfo),
    /// The responder has an empty data directory, and is waiting for its cluster.
    Empty {
        member: MemberId,
        cluster: ClusterId,
    },
}

/// Which members have confirmed that the member list in a response is current.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ConfirmedBy {
    Quorum,
    /// None, because the cluster has etcd members. As in etcd, the first response is trusted.
    Mixed,
    /// Only the responder, which may lag. Holds the reason why no quorum confirmed.
    Responder(String),
}

impl MembersResponse {
    /// Parses a response, or returns why it is unusable.
    pub(crate) fn parse(response: &CallResponse) -> Result<Self, String> {
        if response.status != 200 {
            return Err(format!("unexpected response: {}", response.summary()));
        }
        let header =
            response.header("x-etcd-cluster-id").ok_or("the response has no cluster ID")?;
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
            nonce: Introduction::read(|name| response.header(name)).nonce,
            members,
            confirmed_by,
            can_vote: response.header(members::VOTES_HEADER).is_none(),
            revision: response.header(members::REVISION_HEADER).and_then(|it| it.parse().ok()),
            incarnations_header: known,
        }))
    }
}

impl ClusterInfo {
    /// Parses the result of a call, if a running member of a cluster with this ID has responded.
    pub(crate) fn of(cluster: ClusterId, result: &Result<CallResponse, String>) -> Option<Self> {
        match MembersResponse::parse(result.as_ref().ok()?) {
            Ok(MembersResponse::Running(info)) if info.cluster == cluster => Some(info),
            _ => None,
        }
    }

    /// Whether a majority of the listed voters passes `test`.
    pub(crate) fn has_majority(&self, test: impl Fn(MemberId) -> bool) -> bool {
        let voters = self.members.iter().filter(|member| !member.learner);
        voters.clone().filter(|voter| test(voter.id)).count() * 2 > voters.count()
    }

    /// The peers that may have counted this member towards a quorum. A confirmed learner has not,
    /// because a voter never becomes a learner.
    pub(crate) fn required_peers(&self, local: MemberId) -> impl Iterator<Item = MemberId> {
        let confirmed = self.confirmed_by == ConfirmedBy::Quorum;
        let others = self.members.iter().filter(move |member| member.id != local);
        others.filter(move |member| !(confirmed && member.learner)).map(|member| member.id)
    }

    /// The incarnation by which the responder knows `member`.
    pub(crate) fn incarnation_of(&self, member: MemberId) -> Option<Incarnation> {
        members::find_incarnation(member, &self.incarnations_header)
    }
}
