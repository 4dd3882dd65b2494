//! What the node does for clients of the v3 API.
//!
//! Plain reads and watches are not here: they are answered from the published
//! [`View`](super::View).

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::id::MemberId;
pub use crate::compat::interface::v3::*;
use crate::proto::auth::AuthenticateResponse;
use crate::proto::kv::{DeleteRangeResponse, PutResponse, TxnResponse};
use crate::proto::lease::LeaseGrantResponse;
use crate::proto::log::{Proposal, RequestHeader};
use crate::proto::maintenance::AlarmMember;
use crate::state::v3::auth;
use crate::state::v3::auth::internal_header;
use crate::state::v3::keyspace::{self, KeyChange};

/// A request to the node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeRequest {
    /// Carry out a request through the log. Its fields were checked.
    Write(WriteRequest),
    /// Answer once the published view shows everything that was acknowledged before. A read of that
    /// view is then linearizable.
    Latest,
    /// Let a lease begin again.
    KeepAlive(i64),
    /// Tell how long a lease still lives.
    TimeToLive(i64),
    /// One of the two above, for a member that does not lead. Refused if this member does not lead
    /// either.
    Forwarded(Box<Self>),
    /// Hand leadership over to this member.
    MoveLeader(MemberId),
}

/// A request that goes through the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteRequest {
    /// What to do.
    #[serde(with = "crate::state::entry::request::as_bytes")]
    pub proposal: Proposal,
    /// The user who asks; empty if the client has shown no credentials.
    pub user: String,
    /// The revision of users, roles and permissions by which the user was admitted.
    pub auth_revision: u64,
}

impl WriteRequest {
    /// A request that this member makes for itself. No change of users and roles stops it.
    pub fn by_member(proposal: Proposal) -> Self {
        let RequestHeader { username: user, auth_revision, .. } = internal_header();
        Self { proposal, user, auth_revision }
    }
}

/// The answer to an [`NodeRequest`], unless that is [`Response::Failed`](super::Response::Failed).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NodeResponse {
    /// The request was carried out.
    Written {
        /// What came of it. Its header is absent.
        outcome: WriteOutcome,
        /// The revision of the keyspace after it.
        revision: i64,
    },
    /// The published view is new enough.
    Latest,
    /// A lease, in whole seconds. `None` if there is none with that ID.
    Lease(Option<LeaseTtl>),
    /// The other member leads now.
    Moved,
    /// The request was refused. Nothing has changed.
    Refused(NodeError),
}

/// How long a lease still lives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseTtl {
    /// What was granted, in seconds.
    pub granted: i64,
    /// What is left, in seconds.
    pub left: i64,
}

/// What came of a request that went through the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WriteOutcome {
    /// Of a write.
    Put(PutResponse),
    /// Of a deletion.
    DeleteRange(DeleteRangeResponse),
    /// Of a transaction.
    Txn(TxnResponse),
    /// Of a new lease.
    LeaseGrant(LeaseGrantResponse),
    /// Of a login.
    Authenticate(AuthenticateResponse),
    /// Of a request about alarms.
    Alarm(Vec<AlarmMember>),
    /// Of any other request: there is nothing to tell.
    Done,
}

/// What a member has applied since its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApplyCounters {
    /// Keys that were written.
    pub puts: u64,
    /// Keys that were deleted, also by the end of a lease.
    pub deletions: u64,
    /// Transactions.
    pub txns: u64,
    /// Leases that were granted.
    pub grants: u64,
    /// Leases that have ended.
    pub revocations: u64,
}

impl ApplyCounters {
    /// Counts the changes of a request.
    pub(crate) fn count(&mut self, changes: &[KeyChange]) {
        let deletions = changes.iter().filter(|change| change.is_deletion()).count();
        self.deletions += deletions as u64;
        self.puts += (changes.len() - deletions) as u64;
    }
}

/// Why a request was refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NodeError {
    /// By the keyspace.
    #[error(transparent)]
    Keys(#[from] keyspace::KeyspaceError),
    /// By the rules for users and roles.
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
    /// The member cannot take over.
    #[error("bad leader transferee")]
    BadTransferee,
    /// The cluster has members that do not know the v3 API.
    #[error("not capable")]
    NotCapable,
}
