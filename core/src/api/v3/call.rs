//! Unary v3 calls, as sequences of steps that the driver executes.
//!
//! [`begin`] returns the first [`CallStep`]. The driver executes it and passes the result to the
//! step's [`Continuation`], until it gets [`CallStep::Done`] or [`CallStep::List`].

mod access;
mod auth;
mod cluster;
mod concurrency;
mod lease;
mod maintenance;
mod migration;
mod range_stream;
mod read;
#[cfg(test)]
mod tests;
mod write;

use alloc::boxed::Box;
use alloc::string::String;

use bytes::Bytes;

use super::admission::{admit, check_in_service};
use super::caller::Caller;
use super::check;
use super::code::GrpcCode;
use super::error::RpcError;
use super::pull::SlicedRead;
use super::request::RpcRequest;
use super::response::RpcResponse;
use super::settings::V3Settings;
use super::status::Status;
use super::write_reads::WriteReads;
use crate::api::lacks_leader;
use crate::base::id::MemberId;
use crate::interface::response::failure_message;
use crate::interface::v3::{LeaseTtl, NodeError, NodeRequest, NodeResponse, WriteOutcome};
use crate::interface::{MembersRequest, RequestFailure, Response, Task, TaskResult, View};
use crate::proto::ResponseHeader;
use crate::proto::auth::{AuthenticateRequest, AuthenticateResponse};
use crate::proto::kv::{RangeRequest, SortOrder, SortTarget};
use crate::proto::lease::{LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseTimeToLiveRequest};
use crate::proto::lock::{CampaignRequest, LockRequest};
use crate::proto::log::Proposal;
use crate::proto::maintenance::{HeaderResponse, SnapshotResponse};
pub use crate::state::v2::auth::PasswordClaim;
use crate::state::v2::auth::password::NewPassword;
use crate::state::v3::auth::AuthError;
use cluster::AwaitedChange;
use concurrency::{Contender, ContenderKind, ContenderStage};
use maintenance::HashKind;
pub use range_stream::RangeStream;
use read::ViewRead;
use write::{WriteResponseKind, retry_write, write};

/// The inputs to a call besides its request.
#[derive(Clone, Copy, Debug)]
pub struct CallContext<'a> {
    /// The last published view.
    pub view: &'a View,
    /// The settings.
    pub settings: &'a V3Settings,
    /// Whether the client has asked to fail without a leader (etcd's `hasleader` metadata).
    pub needs_leader: bool,
    /// A random number, for lease IDs.
    pub chance: u64,
    /// The client's identity.
    pub caller: &'a Caller,
}

/// The next action of a call, for the driver to execute.
#[derive(Debug)]
pub enum CallStep {
    /// Send this result to the client.
    Done(Result<RpcResponse, Status>),
    /// Read the keys of this response in slices, as fast as the client pulls them.
    List(Box<SlicedRead>),
    /// Send this request to the node, then call [`Continuation::answered`].
    Ask(Box<NodeRequest>, Continuation),
    /// Have the node change the membership, then call [`Continuation::answered`].
    Change(MembersRequest, Continuation),
    /// Run this task, then call [`Continuation::computed`].
    Compute(Task, Continuation),
    /// Verify this password through the password queue, then call [`Continuation::verified`].
    Verify(PasswordClaim, Continuation),
    /// Sign this JWT header and payload, then call [`Continuation::signed`].
    Sign(String, Continuation),
    /// Hash this password through the password queue, then call [`Continuation::hashed`].
    Hash(NewPassword, Continuation),
    /// Call [`Continuation::changed`] now and after each change of this key. If the client cancels,
    /// send [`Continuation::abandoned`] to the node.
    Wait(Bytes, Continuation),
}

/// The state of a call between two steps.
#[derive(Debug)]
pub struct Continuation(Awaiting);

/// The result that a call is waiting for.
#[derive(Debug)]
enum Awaiting {
    /// An up-to-date view, to serve a linearizable read.
    ViewForRead(ViewRead),
    /// The client's turn for a read that is not brief.
    Scan(Box<ViewRead>),
    /// An up-to-date view, to authorize a call that a possibly stale view has denied.
    ViewForCall(Box<RpcRequest>),
    /// An up-to-date view, to authorize a denied write again, and the state in which it continues.
    ViewForWrite(Box<(Proposal, Self)>),
    /// An up-to-date view with the user's password hash.
    ViewForLogin(AuthenticateRequest),
    /// The verification of the password, against its hash at this auth revision.
    Verified { request: AuthenticateRequest, revision: u64 },
    /// The commit of the login entry.
    LoggedIn(AuthenticateRequest),
    /// The signature of this token.
    Signed(String),
    /// The hash of the password for this proposal.
    Hashed(Box<Proposal>),
    /// The outcome of a write.
    Written(WriteResponseKind),
    /// The outcome of a write whose reads follow.
    WrittenWithoutReads(Box<WriteReads>),
    /// The outcome of a write in a migrating cluster, and the state in which it continues.
    WrittenAmongEtcd(Box<(Proposal, Self)>),
    /// A lease renewal. `revision` goes into the response header.
    KeepAlive { id: i64, revision: i64 },
    /// The remaining TTL of a lease.
    TimeToLive(LeaseTimeToLiveRequest),
    /// An up-to-date view with the keys of a lease whose TTL is already known.
    LeaseKeys(LeaseTimeToLiveRequest, LeaseTtl),
    /// A leadership transfer.
    MoveLeader,
    /// An up-to-date view, to check that this member is a learner.
    Promotion(MemberId),
    /// A membership change.
    Members(AwaitedChange),
    /// A checksum, and the revision for the response header.
    Hash(HashKind, i64),
    /// The next stage of acquiring a lock or winning an election.
    Contest(ContenderStage, Contender),
}

/// Admits, validates and authorizes a call, and returns its first step.
pub fn begin(request: RpcRequest, context: CallContext<'_>) -> CallStep {
    let is_serializable_read = matches!(&request, RpcRequest::Range(range) if range.serializable);
    // A renewal waits for the next leader. Its stream is closed separately if none is elected.
    let needs_leader = context.needs_leader && !matches!(request, RpcRequest::LeaseKeepAlive(_));
    let admitted = admit(request.method(), is_serializable_read, context.view, needs_leader);
    admitted
        .map_err(Status::from)
        .and_then(|()| check::fields(&request, &context.settings.limits))
        .and_then(|()| match access::check(&request, context) {
            // This member may not have applied the grant of the permission yet.
            Err(error) if error.is_denial() => {
                Ok(ask_node(NodeRequest::Latest, Awaiting::ViewForCall(Box::new(request))))
            }
            checked => checked.map_err(Status::from).and_then(|()| dispatch(request, context)),
        })
        .unwrap_or_else(refuse)
}

fn dispatch(request: RpcRequest, context: CallContext<'_>) -> Result<CallStep, Status> {
    let propose = |proposal, kind| write(proposal, Awaiting::Written(kind), context);
    match request {
        RpcRequest::Range(request) if request.serializable => {
            ViewRead::Range(request).step(context)
        }
        RpcRequest::Range(request) => Ok(linearizable(ViewRead::Range(request))),
        RpcRequest::RangeStream(request) if request.serializable => {
            ViewRead::RangeStream(request).step(context)
        }
        RpcRequest::RangeStream(request) => Ok(linearizable(ViewRead::RangeStream(request))),
        RpcRequest::Txn(request) => match read::serializable_if_read_only(&request) {
            Some(true) => ViewRead::Txn(request).step(context),
            Some(false) => Ok(linearizable(ViewRead::Txn(request))),
            None => propose(Proposal::Txn(request), WriteResponseKind::Outcome),
        },
        RpcRequest::Put(request) => propose(Proposal::Put(request), WriteResponseKind::Outcome),
        RpcRequest::DeleteRange(request) => {
            propose(Proposal::DeleteRange(request), WriteResponseKind::Outcome)
        }
        RpcRequest::Compact(request) => {
            propose(Proposal::Compaction(request), WriteResponseKind::Compaction)
        }
        RpcRequest::LeaseGrant(request) => {
            lease::grant(request, Awaiting::Written(WriteResponseKind::Outcome), context)
        }
        RpcRequest::LeaseRevoke(request) => {
            propose(Proposal::LeaseRevoke(request), WriteResponseKind::Revocation)
        }
        RpcRequest::LeaseKeepAlive(LeaseKeepAliveRequest { id }) => {
            let revision = context.view.keys.revision();
            Ok(ask_node(NodeRequest::KeepAlive(id), Awaiting::KeepAlive { id, revision }))
        }
        RpcRequest::LeaseTimeToLive(request) => {
            Ok(ask_node(NodeRequest::TimeToLive(request.id), Awaiting::TimeToLive(request)))
        }
        RpcRequest::LeaseLeases(_) => Ok(linearizable(ViewRead::Leases)),
        RpcRequest::MemberAdd(request) => cluster::add(&request, context.view),
        RpcRequest::MemberUpdate(request) => cluster::update(&request, context.view),
        RpcRequest::MemberRemove(request) => Ok(cluster::remove(request)),
        RpcRequest::MemberList(list) if list.linearizable => {
            if context.needs_leader && lacks_leader(context.view) {
                return Err(RpcError::NoLeader.into());
            }
            Ok(linearizable(ViewRead::Members))
        }
        RpcRequest::MemberList(_) => ViewRead::Members.step(context),
        RpcRequest::MemberPromote(request) => {
            Ok(ask_node(NodeRequest::Latest, Awaiting::Promotion(MemberId(request.id))))
        }
        RpcRequest::Alarm(request) => propose(Proposal::Alarm(request), WriteResponseKind::Outcome),
        RpcRequest::Status(_) => Ok(done(maintenance::status(context))),
        // There is nothing to defragment: unused space is freed continuously.
        RpcRequest::Defragment(_) => Ok(done(HeaderResponse::default())),
        RpcRequest::Hash(_) => Ok(HashKind::Database.compute(0, context.view)),
        RpcRequest::HashKv(request) => Ok(HashKind::Keys.compute(request.revision, context.view)),
        // This only authorizes the call. The driver streams the snapshot itself.
        RpcRequest::Snapshot(_) => Ok(done(SnapshotResponse::default())),
        RpcRequest::Downgrade(request) => maintenance::downgrade(&request, context.view).map(done),
        RpcRequest::MoveLeader(request) => {
            Ok(ask_node(NodeRequest::MoveLeader(MemberId(request.target_id)), Awaiting::MoveLeader))
        }
        RpcRequest::HealthCheck(request) => maintenance::health(&request, context.view).map(done),
        RpcRequest::Lock(LockRequest { name, lease }) => {
            Contender::begin(ContenderKind::Lock, name, lease, Bytes::new(), context)
        }
        RpcRequest::Campaign(CampaignRequest { name, lease, value }) => {
            Contender::begin(ContenderKind::Leadership, name, lease, value, context)
        }
        RpcRequest::Unlock(request) => concurrency::unlock(request, context),
        RpcRequest::Proclaim(request) => concurrency::proclaim(request, context),
        RpcRequest::Resign(request) => concurrency::resign(request, context),
        RpcRequest::Leader(request) => Ok(linearizable(ViewRead::Leader(request.name))),
        other => auth::begin(other, context),
    }
}

/// Waits until the view has all acknowledged writes, then serves `read` from it.
fn linearizable(read: ViewRead) -> CallStep {
    ask_node(NodeRequest::Latest, Awaiting::ViewForRead(read))
}

fn ask_node(request: NodeRequest, awaiting: Awaiting) -> CallStep {
    CallStep::Ask(Box::new(request), Continuation(awaiting))
}

fn done(response: impl Into<RpcResponse>) -> CallStep {
    CallStep::Done(Ok(response.into()))
}

const fn refuse(status: Status) -> CallStep {
    CallStep::Done(Err(status))
}

/// Builds a response header with this revision.
pub fn header(view: &View, revision: i64) -> ResponseHeader {
    ResponseHeader {
        cluster_id: view.cluster_id.unwrap_or_default().0,
        member_id: view.member.unwrap_or_default().0,
        revision,
        raft_term: view.term,
    }
}

impl Continuation {
    /// Returns whether this step is a scan. The driver then need not ask the
    /// node, and calls [`scanned`](Self::scanned) on a thread that may block.
    pub const fn is_scan(&self) -> bool {
        matches!(self.0, Awaiting::Scan(_))
    }

    /// Runs a scan.
    pub fn scanned(self, context: CallContext<'_>) -> CallStep {
        self.answered(Response::V3(NodeResponse::Latest), context)
    }

    /// Continues the call with the node's response.
    pub fn answered(self, response: Response, context: CallContext<'_>) -> CallStep {
        self.handle_response(response, context).unwrap_or_else(refuse)
    }

    fn handle_response(
        self,
        response: Response,
        context: CallContext<'_>,
    ) -> Result<CallStep, Status> {
        let view = context.view;
        check_in_service(view)?;
        let reply = match response {
            Response::V3(NodeResponse::Refused(refused)) => return self.handle_refusal(refused),
            Response::V3(reply) => reply,
            // The leader's disk may have space. etcd's clients try another member only if the code
            // is `Unavailable`.
            Response::Failed(failure @ (RequestFailure::NoSpace | RequestFailure::NoFiles))
                if view.leader.is_some() && view.leader != view.member =>
            {
                return Err(Status::new(GrpcCode::Unavailable, failure_message(&failure)));
            }
            Response::Failed(failure) => return Err(failure.into()),
            Response::Members(changed) => {
                let Awaiting::Members(kind) = self.0 else { return Err(unexpected()) };
                return cluster::respond(changed, kind, view);
            }
            _ => return Err(unexpected()),
        };
        match (self.0, reply) {
            (Awaiting::ViewForRead(read), NodeResponse::Latest) => read.step(context),
            (Awaiting::Scan(read), NodeResponse::Latest) => {
                read.serve(&view.keys.with_prefetch(Some(context.caller.prefetch)), context)
            }
            (Awaiting::WrittenWithoutReads(reads), NodeResponse::Written { outcome, revision }) => {
                let keys = view.keys.with_prefetch(Some(context.caller.prefetch));
                let read = reads.respond(outcome, header(view, revision), keys)?;
                Ok(CallStep::List(Box::new(read)))
            }
            (Awaiting::ViewForCall(request), NodeResponse::Latest) => {
                access::check(&request, context)?;
                dispatch(*request, context)
            }
            (Awaiting::ViewForWrite(refused), NodeResponse::Latest) => {
                let (proposal, awaiting) = *refused;
                retry_write(proposal, awaiting, context)
            }
            (Awaiting::WrittenAmongEtcd(write), reply) => {
                let (proposal, awaiting) = *write;
                let reply = migration::unwrap_response(&proposal, reply)?;
                Self(awaiting).handle_response(Response::V3(reply), context)
            }
            (Awaiting::Promotion(id), NodeResponse::Latest) => cluster::promote(id, context),
            (Awaiting::ViewForLogin(request), NodeResponse::Latest) => {
                auth::check_login(request, context)
            }
            (
                Awaiting::LoggedIn(_),
                NodeResponse::Written { outcome: WriteOutcome::Authenticate(response), revision },
            ) => {
                let header = Some(header(view, revision));
                Ok(done(AuthenticateResponse { header, ..response }))
            }
            (Awaiting::Written(written), NodeResponse::Written { outcome, revision }) => {
                written.response(outcome, header(view, revision)).map(done)
            }
            (Awaiting::Contest(stage, contender), NodeResponse::Written { outcome, revision }) => {
                contender.handle_outcome(stage, outcome, revision, context)
            }
            (Awaiting::KeepAlive { id, revision }, NodeResponse::Lease(lease)) => {
                // As in etcd, an unknown lease is not an error: it has a TTL of 0.
                let ttl = lease.map_or(0, |lease| lease.granted);
                Ok(done(LeaseKeepAliveResponse { header: Some(header(view, revision)), id, ttl }))
            }
            // The TTL comes from the leader, but the keys come from this member's view.
            (Awaiting::TimeToLive(request), NodeResponse::Lease(Some(lease))) if request.keys => {
                plant!(StaleLeaseKeys, return lease::time_to_live(request, Some(lease), context));
                Ok(ask_node(NodeRequest::Latest, Awaiting::LeaseKeys(request, lease)))
            }
            (Awaiting::TimeToLive(request), NodeResponse::Lease(lease)) => {
                lease::time_to_live(request, lease, context)
            }
            (Awaiting::LeaseKeys(request, lease), NodeResponse::Latest) => {
                // The lease may have expired meanwhile.
                lease::time_to_live(request, view.keys.lease(request.id).and(Some(lease)), context)
            }
            (Awaiting::MoveLeader, NodeResponse::Moved) => Ok(done(HeaderResponse::default())),
            _ => Err(unexpected()),
        }
    }

    fn handle_refusal(self, refused: NodeError) -> Result<CallStep, Status> {
        match (self.0, refused) {
            // The password has changed since it was verified, so verify it again.
            (Awaiting::LoggedIn(request), NodeError::Users(AuthError::OldAuthRevision)) => {
                Ok(ask_node(NodeRequest::Latest, Awaiting::ViewForLogin(request)))
            }
            // A user or role has changed since the write was authorized, so authorize it again.
            (Awaiting::WrittenAmongEtcd(write), NodeError::Users(AuthError::OldAuthRevision)) => {
                Ok(ask_node(NodeRequest::Latest, Awaiting::ViewForWrite(write)))
            }
            (_, refused) => Err(refused.into()),
        }
    }

    /// Continues the call with the result of a task.
    pub fn computed(self, computed: TaskResult, context: CallContext<'_>) -> CallStep {
        match (self.0, computed) {
            (Awaiting::Hash(kind, revision), TaskResult::HashedKeys(Ok(hash))) => {
                done(kind.response(hash, header(context.view, revision)))
            }
            (Awaiting::Hash(..), TaskResult::HashedKeys(Err(error))) => refuse(error.into()),
            _ => refuse(unexpected()),
        }
    }

    /// Continues a waiting call: checks whether it has acquired the lock or the leadership.
    pub fn changed(self, context: CallContext<'_>) -> CallStep {
        let Awaiting::Contest(ContenderStage::Waiting, contender) = self.0 else {
            return refuse(unexpected());
        };
        check_in_service(context.view)
            .and_then(|()| contender.poll(context.view))
            .unwrap_or_else(refuse)
    }

    /// Returns the cleanup to send to the node if the client cancels a waiting call.
    pub fn abandoned(&self) -> Option<Box<NodeRequest>> {
        let Awaiting::Contest(ContenderStage::Waiting, contender) = &self.0 else { return None };
        Some(Box::new(contender.abandon()))
    }
}

/// The error for a result that does not match the step: a bug in the node or the driver.
fn unexpected() -> Status {
    Status::new(GrpcCode::Internal, "internal error: unexpected response type")
}

/// Returns the range of the keys of all contenders for a lock or an election.
pub(super) fn contenders(name: &[u8]) -> RangeRequest {
    // `0` is the byte after `/`.
    let range_end = [name, b"0"].concat().into();
    RangeRequest { key: [name, b"/"].concat().into(), range_end, ..RangeRequest::default() }
}

/// Returns the read of an election's leader key at `revision`; 0 means the current revision.
pub(super) fn leader_range(name: &[u8], revision: i64) -> RangeRequest {
    RangeRequest {
        limit: 1,
        revision,
        sort_order: SortOrder::Ascend.into(),
        sort_target: SortTarget::Create.into(),
        ..contenders(name)
    }
}
