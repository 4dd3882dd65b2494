//! The v3 requests that a node handles, and its responses.
//!
//! Serializable reads and watches bypass the node: they are served from the published
//! [`View`](super::View).

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::id::MemberId;
use crate::proto::auth::AuthenticateResponse;
use crate::proto::kv::{DeleteRangeResponse, PutResponse, TxnResponse};
use crate::proto::lease::LeaseGrantResponse;
use crate::proto::log::{Proposal, RequestHeader};
use crate::proto::maintenance::AlarmMember;
use crate::state::v3::auth;
use crate::state::v3::auth::internal_header;
use crate::state::v3::keyspace;

/// A v3 request to the node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeRequest {
    /// Apply an already validated request through the log.
    Write(WriteRequest),
    /// Respond once the published view includes every write acknowledged before this request. A
    /// read of that view is then linearizable.
    Latest,
    /// Renew the lease with this ID.
    KeepAlive(i64),
    /// Get the remaining TTL of the lease with this ID.
    TimeToLive(i64),
    /// A `KeepAlive` or `TimeToLive` that a follower has forwarded. Refused except on the leader.
    Forwarded(Box<Self>),
    /// Transfer leadership to this member.
    MoveLeader(MemberId),
}

/// A request that goes through the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteRequest {
    /// The operation to apply.
    #[serde(with = "crate::state::entry::request::as_bytes")]
    pub proposal: Proposal,
    /// The requesting user; empty if the client presented no credentials.
    pub user: String,
    /// The auth revision at which the user was authorized.
    pub auth_revision: u64,
}

impl WriteRequest {
    /// An internal request of this member, which no change of users or roles can invalidate.
    pub fn internal(proposal: Proposal) -> Self {
        let RequestHeader { username: user, auth_revision, .. } = internal_header();
        Self { proposal, user, auth_revision }
    }
}

/// The response to a [`NodeRequest`], apart from [`Response::Failed`](super::Response::Failed).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NodeResponse {
    /// The write was applied.
    Written {
        /// The result, without its response header.
        outcome: WriteOutcome,
        /// The revision of the keyspace after the write.
        revision: i64,
    },
    /// The published view is up to date.
    Latest,
    /// The TTL of the lease. `None` if there is no lease with that ID.
    Lease(Option<LeaseTtl>),
    /// Leadership was transferred.
    Moved,
    /// The request was refused. Nothing has changed.
    Refused(NodeError),
}

/// The TTL of a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseTtl {
    /// The granted TTL, in seconds.
    pub granted: i64,
    /// The remaining TTL, in seconds.
    pub left: i64,
}

/// The result of a request that went through the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WriteOutcome {
    /// The result of a put.
    Put(PutResponse),
    /// The result of a deletion.
    DeleteRange(DeleteRangeResponse),
    /// The result of a transaction.
    Txn(TxnResponse),
    /// The result of a lease grant.
    LeaseGrant(LeaseGrantResponse),
    /// The result of an authentication.
    Authenticate(AuthenticateResponse),
    /// The result of an alarm request.
    Alarm(Vec<AlarmMember>),
    /// Any other request, which returns no data.
    Done,
}

/// Counts the v3 operations that a member has applied since its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApplyCounters {
    /// Keys that were written.
    pub puts: u64,
    /// Keys that were deleted, including by the expiry or revocation of a lease.
    pub deletions: u64,
    /// Transactions.
    pub txns: u64,
    /// Leases that were granted.
    pub grants: u64,
    /// Leases that have expired or were revoked.
    pub revocations: u64,
}

impl ApplyCounters {
    /// Counts the changes of a request.
    pub(crate) const fn count<T>(&mut self, write: &keyspace::WriteSummary<T>) {
        self.deletions += write.deletions;
        self.puts += write.puts;
    }
}

/// Why a request was refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NodeError {
    /// The keyspace rejected the request.
    #[error(transparent)]
    Keys(#[from] keyspace::KeyspaceError),
    /// Authentication or authorization failed, or a change of users or roles is invalid.
    #[error(transparent)]
    Users(#[from] auth::AuthError),
    /// The store has reached its quota, or a member has raised the alarm `NOSPACE`.
    #[error("mvcc: database space exceeded")]
    NoSpace,
    /// A member has raised the alarm `CORRUPT`.
    #[error("corrupt cluster")]
    Corrupt,
    /// There is no leader.
    #[error("no leader")]
    NoLeader,
    /// Only the leader can do this.
    #[error("not leader")]
    NotLeader,
    /// The target of a leadership transfer cannot become the leader.
    #[error("bad leader transferee")]
    BadTransferee,
    /// The cluster has members that do not support the v3 API.
    #[error("not capable")]
    NotCapable,
}
