//! Client requests as types.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::v3;
use crate::base::id::MemberId;
use crate::base::url::Url;
use crate::state::v2::store::{Command, Watch};

/// A request that the node itself must handle. Plain reads are not among them: they are answered
/// from the published [`View`](super::View).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// A write or quorum read of `/v2/keys`, which goes through the log.
    Keys(Command),
    /// A watch of `/v2/keys`.
    Watch(Watch),
    /// A change of `/v2/members`.
    Members(MembersRequest),
    /// `/quorate/members`: the replication progress of the members.
    Progress,
    /// A request of the v3 API.
    V3(Box<v3::NodeRequest>),
    /// Has a quorum confirm this member's list of members. The view that is published before the
    /// answer has the confirmed list.
    Confirm,
}

/// A membership change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MembersRequest {
    /// `POST /v2/members`: a new member. The server derives its ID.
    Add {
        /// Its peer URLs, sorted by text.
        peer_urls: Vec<Url>,
    },
    /// `PUT /v2/members/<id>`
    Update {
        /// The member.
        id: MemberId,
        /// Its new peer URLs, sorted by text.
        peer_urls: Vec<Url>,
    },
    /// `DELETE /v2/members/<id>`
    Remove {
        /// The member.
        id: MemberId,
    },
    /// A new member that stays a learner until [`Promote`](Self::Promote). Only the v3 API has it.
    AddLearner {
        /// Its peer URLs, sorted by text.
        peer_urls: Vec<Url>,
    },
    /// Makes a learner a voter. Fails with [`NotFound`](super::MembersFailure::NotFound) unless the
    /// member is a learner that has caught up. Only the v3 API has it.
    Promote {
        /// The learner.
        id: MemberId,
    },
}
