//! The typed client requests that a driver passes to a node.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use serde::{Deserialize, Serialize};

use super::v3;
use crate::base::id::MemberId;
use crate::base::secret::REDACTED;
use crate::base::url::Url;
use crate::peer::etcd_transfer::TransferRequest;
use crate::state::v2::store::{Command, Watch};

/// A request that the node itself must handle. Serializable (v3) and non-quorum (v2) reads bypass
/// the node: they are served from the published [`View`](super::View).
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
    /// Asks a quorum to confirm that this member's member list is current. The view that is
    /// published before the response holds the confirmed list.
    Confirm,
    /// Asks this leader to publish a member's new peer URLs, once it has verified them. The response
    /// comes at once, so the sender repeats the request.
    Move {
        /// The member.
        id: MemberId,
        /// Its new peer URLs, sorted by text.
        peer_urls: Vec<Url>,
    },
    /// A step of a [snapshot transfer](crate::peer::etcd_transfer) from or to etcd.
    Transfer(Box<TransferRequest>),
}

/// A membership change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MembersRequest {
    /// `POST /v2/members`: a new member. The server derives its ID.
    Add {
        /// The new member's peer URLs, sorted by text.
        peer_urls: Vec<Url>,
    },
    /// `PUT /v2/members/<id>`
    Update {
        /// The member.
        id: MemberId,
        /// The member's new peer URLs, sorted by text.
        peer_urls: Vec<Url>,
    },
    /// `DELETE /v2/members/<id>`
    Remove {
        /// The member.
        id: MemberId,
    },
    /// Adds a member that stays a learner until [`Promote`](Self::Promote). v3 API only.
    AddLearner {
        /// The new member's peer URLs, sorted by text.
        peer_urls: Vec<Url>,
    },
    /// Adds a learner that is to succeed a silent member. Only `-auto-join` asks for that.
    AddSuccessor {
        /// The new member's peer URLs, sorted by text.
        peer_urls: Vec<Url>,
        /// The member that the leader removes once the learner has caught up.
        predecessor: MemberId,
        /// Whether only a client may then promote it.
        stays_learner: bool,
    },
    /// Promotes a learner to a voter. Fails with [`NotFound`](super::MembersFailure::NotFound)
    /// unless the member is a learner that has caught up. v3 API only.
    Promote {
        /// The learner.
        id: MemberId,
    },
    /// Like [`Promote`](Self::Promote). While the cluster is migrating from etcd, the leader gets
    /// the request by HTTP, and authorizes the client again.
    PromoteWithToken {
        /// The learner.
        id: MemberId,
        /// The client's token.
        token: ClientToken,
    },
}

/// The auth token of a v3 client. It appears neither in debug output nor in recordings.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientToken(#[serde(skip)] pub(crate) String);

impl ClientToken {
    /// Wraps a token, without the prefix `Bearer`.
    pub const fn new(token: String) -> Self {
        Self(token)
    }
}

impl fmt::Debug for ClientToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(REDACTED)
    }
}
