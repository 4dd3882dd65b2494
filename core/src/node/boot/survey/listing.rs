//! What a member list says about a member whose directory is empty.

use alloc::vec::Vec;

use crate::base::id::{LogOwner, MemberId};
use crate::base::member::Member;
use crate::node::boot::decision::evidence::Listed;
use crate::node::boot::decision::facts::{Confirmation, Listing, Place};
use crate::peer::members::report::{ClusterInfo, ConfirmedBy};
use crate::state::cluster::identity::Incarnation;

/// The information that a joining member has learned from the cluster.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct JoinInfo {
    /// The IDs of this member and of the cluster.
    pub owner: LogOwner,
    /// The members of the cluster, including this one.
    pub members: Vec<Member>,
    /// The incarnations (data directory IDs) by which the peers know this member.
    pub known: Vec<Incarnation>,
}

impl JoinInfo {
    pub(super) fn new(info: &ClusterInfo, member: MemberId) -> Self {
        let owner = LogOwner { member, cluster: info.cluster };
        Self { owner, members: info.members.clone(), known: Vec::new() }
    }
}

/// What a response says about one `entry` of its list.
pub(super) fn listed_in(info: &ClusterInfo, entry: &Member) -> Listed<Incarnation> {
    let directory = info.incarnation_of(entry.id);
    Listed { has_started: entry.has_started(), is_learner: entry.learner, directory }
}

pub(super) fn listing(info: &ClusterInfo, local: Option<MemberId>, place: Place) -> Listing {
    let others = |learner| {
        // A member without a URL cannot be asked, and cannot have been reached either.
        let reachable = info.members.iter().filter(|it| !it.peer_urls.is_empty());
        let wanted = reachable.filter(|it| it.learner == learner && Some(it.id) != local);
        wanted.map(|member| member.id).collect()
    };
    let confirmation = match info.confirmed_by {
        ConfirmedBy::Quorum => Confirmation::Quorum,
        ConfirmedBy::Mixed => Confirmation::Unsupported,
        ConfirmedBy::Responder(_) => Confirmation::None,
    };
    Listing { place, confirmation, other_voters: others(false), learners: others(true) }
}
