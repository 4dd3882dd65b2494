//! The typed responses that a node returns to its driver.

use alloc::boxed::Box;
use alloc::string::String;

use super::progress::Progress;
use super::v3;
use crate::base::member::Member;
use crate::state::cluster::change::ConfChangeError;
use crate::state::v2::store;

/// The indexes in the headers of a v2 response.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IndexStamp {
    /// `X-Etcd-Index`
    pub store_index: u64,
    /// `X-Raft-Index`: the highest index known to be committed.
    pub raft_index: u64,
    /// `X-Raft-Term`: the term of the last applied entry.
    pub raft_term: u64,
}

/// A response to a [`Request`](super::Request), or one part of a streaming response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// The response to [`Request::Keys`](super::Request::Keys).
    Keys {
        /// The event, or the store's error.
        result: Result<store::StoreEvent, store::StoreError>,
        /// The indexes at the time of the response.
        stamp: IndexStamp,
    },
    /// The watch has begun: the head of the HTTP response must be sent now.
    Watching {
        /// The indexes at the start of the watch.
        stamp: IndexStamp,
    },
    /// An event of a watch.
    Event(store::StoreEvent),
    /// The watch could not begin (error 401).
    WatchRefused(store::StoreError),
    /// The watch is closed without an event: the watcher was too slow, or the server is stopping.
    WatchEnded,
    /// The response to [`Request::Members`](super::Request::Members): the added member, if any.
    Members(Result<Option<Member>, MembersFailure>),
    /// The response to [`Request::Progress`](super::Request::Progress): `None` except on a leader.
    Progress(Option<Box<Progress>>),
    /// The response to [`Request::V3`](super::Request::V3).
    V3(v3::NodeResponse),
    /// The response to [`Request::Confirm`](super::Request::Confirm).
    Confirmed(MembershipConfirmation),
    /// The response to [`Request::Move`](super::Request::Move): what keeps the leader from publishing the
    /// URLs, if it has found anything.
    Move(Option<String>),
    /// The request could not go through the log.
    Failed(RequestFailure),
    /// The response to [`Request::Transfer`](super::Request::Transfer), or why the transfer ends.
    Transfer(Result<(), String>),
}

/// Whether a quorum has confirmed that a member's member list is current.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MembershipConfirmation {
    /// A quorum has confirmed the list.
    Quorum,
    /// The list is unconfirmed: the cluster may have etcd members, so etcd's rules apply.
    Mixed,
}

/// Why the membership was not changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MembersFailure {
    /// A member has the ID already.
    #[error("membership: ID exists")]
    IdExists,
    /// Another member has one of the peer URLs.
    #[error("membership: peerURL exists")]
    UrlExists,
    /// There is no such member.
    #[error("membership: ID not found")]
    NotFound,
    /// The member was removed.
    #[error("membership: ID removed")]
    Removed,
    /// Too few voters have started, or respond, for a quorum after the change
    /// (`-strict-reconfig-check`).
    #[error("etcdserver: re-configuration failed due to not enough started members")]
    NotEnoughStarted,
    /// The cluster already has as many learners as it may have.
    #[error("membership: too many learner members in cluster")]
    TooManyLearners,
}

impl From<&ConfChangeError> for MembersFailure {
    fn from(error: &ConfChangeError) -> Self {
        match error {
            ConfChangeError::Removed => Self::Removed,
            ConfChangeError::IdExists => Self::IdExists,
            ConfChangeError::UrlExists => Self::UrlExists,
            ConfChangeError::TooManyLearners => Self::TooManyLearners,
            // These concern promotions, and changes that no Quorate member proposes.
            ConfChangeError::NotFound
            | ConfChangeError::NotLearner
            | ConfChangeError::Malformed(_) => Self::NotFound,
        }
    }
}

/// Why a request could not go through the log. For `/v2/keys`, all are error 300 of the v2 API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequestFailure {
    /// The request has timed out. It may still be applied.
    TimedOut,
    /// As [`RequestFailure::TimedOut`]; the leader changed around the time of the request.
    TimedOutLeaderFailure,
    /// As [`RequestFailure::TimedOut`]; this member could not reach the leader, or is the leader
    /// and could not reach a quorum.
    TimedOutConnectionLost,
    /// Too many requests are pending. The request will not be applied.
    TooManyRequests,
    /// The disk of this member is full. The request will not be applied.
    NoSpace,
    /// The store has reached its quota. The request will not be applied.
    StoreFull,
    /// This member has no file descriptors left for its WAL. The request will not be applied.
    NoFiles,
    /// The server is stopping. The request may have been applied.
    Stopping,
    /// The state machine does not know the method of the request.
    UnknownMethod,
}

/// The message for the client.
pub(crate) const fn failure_message(failure: &RequestFailure) -> &'static str {
    match failure {
        RequestFailure::TimedOut => "etcdserver: request timed out",
        RequestFailure::TimedOutLeaderFailure => {
            "etcdserver: request timed out, possibly due to previous leader failure"
        }
        RequestFailure::TimedOutConnectionLost => {
            "etcdserver: request timed out, possibly due to connection lost"
        }
        RequestFailure::TooManyRequests => "etcdserver: too many requests",
        RequestFailure::NoSpace => "etcdserver: no space, the disk of this member is full",
        RequestFailure::StoreFull => {
            "etcdserver: no space, the store has reached -quota-backend-bytes: delete keys first"
        }
        RequestFailure::NoFiles => "etcdserver: no room, this member cannot open more files",
        RequestFailure::Stopping => "etcdserver: server stopped",
        RequestFailure::UnknownMethod => "etcdserver: unknown method",
    }
}
