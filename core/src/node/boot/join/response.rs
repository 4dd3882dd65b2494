//! What a running member answers about the members of its cluster, and how far that can be relied
//! on.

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

/// The answer of a running member.
#[derive(Debug)]
pub(super) struct ClusterInfo {
    /// The member that has answered, if it says so. The list may have another member at that URL.
    pub(super) responder: Option<MemberId>,
    pub(super) cluster: ClusterId,
    pub(super) members: Vec<Member>,
    pub(super) confirmed_by: ConfirmedBy,
    /// The incarnations by which it knows the others, as in the header.
    pub(super) known: String,
}

/// An answer that is of use to a joining member.
#[derive(Debug)]
pub(super) enum MembersResponse {
    /// From a running member.
    Running(ClusterInfo),
    /// From a member whose data directory is empty, and which waits for its cluster.
    Empty { member: MemberId, cluster: ClusterId },
}

/// Who vouches for an answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ConfirmedBy {
    /// A quorum has confirmed it.
    Quorum,
    /// The cluster is mixed. There the first answer is believed, as in etcd.
    Mixed,
    /// Nobody but the member that has answered, which may lag; the cause.
    Responder(String),
}

impl MembersResponse {
    /// Reads an answer.
    ///
    /// # Errors
    /// The answer is of no use; the cause.
    pub(super) fn parse(response: &CallResponse) -> Result<Self, String> {
        if response.status != 200 {
            return Err(format!("it answered with {}", response.outline()));
        }
        let header = response.header("x-etcd-cluster-id").ok_or("its answer has no cluster ID")?;
        let cluster = ClusterId::parse_hex(header);
        let cluster = cluster.ok_or_else(|| format!("its cluster ID {header:?} is invalid"))?;
        let responder = response.header(MEMBER_HEADER).and_then(MemberId::parse_hex);
        match (response.header(STATE_HEADER), responder) {
            (Some(STATE_FORMING), Some(member)) => Ok(Self::Empty { member, cluster }),
            (Some(STATE_FORMING), None) => Err("it has no cluster yet".to_string()),
            (state, responder) => {
                ClusterInfo::parse(response, state, cluster, responder).map(Self::Running)
            }
        }
    }
}

impl ClusterInfo {
    fn parse(
        response: &CallResponse,
        state: Option<&str>,
        cluster: ClusterId,
        responder: Option<MemberId>,
    ) -> Result<Self, String> {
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
        Ok(Self { responder, cluster, members, confirmed_by, known })
    }

    /// The others that may have counted this member towards a quorum. A learner has not, if a
    /// quorum has confirmed that it is one, because no voter becomes a learner.
    pub(super) fn required_peers(&self, local: MemberId) -> impl Iterator<Item = MemberId> {
        let confirmed = self.confirmed_by == ConfirmedBy::Quorum;
        let others = self.members.iter().filter(move |member| member.id != local);
        others.filter(move |member| !(confirmed && member.learner)).map(|member| member.id)
    }

    /// The incarnation by which it knows this member.
    pub(super) fn known_as(&self, member: MemberId) -> Option<Incarnation> {
        members::find_incarnation(member, &self.known)
    }
}
