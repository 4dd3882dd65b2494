//! The answers of the node as types.

use alloc::boxed::Box;

use super::progress::Progress;
use super::v3;
use crate::base::member::Member;
pub use crate::compat::interface::response::*;
use crate::state::cluster::change::ConfChangeError;
use crate::state::v2::store;

/// The indexes that the v2 API sends with an answer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IndexStamp {
    /// `X-Etcd-Index`
    pub store_index: u64,
    /// `X-Raft-Index`: the highest index known to be committed.
    pub raft_index: u64,
    /// `X-Raft-Term`: the term of the last applied entry.
    pub raft_term: u64,
}

/// An answer, or a part of one, to a [`Request`](super::Request).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// The answer to [`Request::Keys`](super::Request::Keys).
    Keys {
        /// The event, or the store's refusal.
        result: Result<store::StoreEvent, store::StoreError>,
        /// The indexes at the time of the answer.
        stamp: IndexStamp,
    },
    /// The watch has begun: the head of the HTTP response must be sent now.
    Watching {
        /// The indexes when it began.
        stamp: IndexStamp,
    },
    /// An event of a watch.
    Event(store::StoreEvent),
    /// The watch could not begin (error 401).
    WatchRefused(store::StoreError),
    /// The watch ends without a further event: the watcher was too slow, or the server stops.
    WatchEnded,
    /// The answer to [`Request::Members`](super::Request::Members): the member, if one was added.
    Members(Result<Option<Member>, MembersFailure>),
    /// The answer to [`Request::Progress`](super::Request::Progress): `None` if this member does
    /// not lead.
    Progress(Option<Box<Progress>>),
    /// The answer to [`Request::V3`](super::Request::V3).
    V3(v3::NodeResponse),
    /// The answer to [`Request::Confirm`](super::Request::Confirm).
    Confirmed(Confirmation),
    /// The request could not go through the log.
    Failed(RequestFailure),
}

/// Who confirms a member's list of members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Confirmation {
    /// A quorum.
    Quorum,
    /// Nobody: the cluster may have members of etcd, so etcd's rules hold.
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
    /// Too few members have started for a cluster of that size (`-strict-reconfig-check`).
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
            // The others concern promotions, and changes that no member of Quorate proposes.
            ConfChangeError::NotFound
            | ConfChangeError::NotLearner
            | ConfChangeError::Malformed(_) => Self::NotFound,
        }
    }
}

/// Why a request could not go through the log. For `/v2/keys`, all are error 300 of the v2 API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequestFailure {
    /// No answer within the request timeout. The request may still be carried out.
    TimedOut,
    /// As [`RequestFailure::TimedOut`]; the leader changed around the time of the request.
    TimedOutLeaderFailure,
    /// As [`RequestFailure::TimedOut`]; this member could not reach the leader, or leads and could not
    /// reach a quorum.
    TimedOutConnectionLost,
    /// Too many requests wait already. This one will not be carried out.
    TooManyRequests,
    /// The disk of this member is full. The request will not be carried out.
    NoSpace,
    /// The store has reached its size limit. The request will not be carried out.
    StoreFull,
    /// This member has no file descriptors left for its log. The request will not be carried out.
    NoFiles,
    /// The server is stopping. The request may have been carried out.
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
