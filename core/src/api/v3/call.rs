//! Requests with one answer.
//!
//! [`begin`] returns the first [`CallStep`] of a call. The driver carries a step out, and passes the
//! result to the [`Continuation`] that came with it, until the call is [done](CallStep::Done), or its answer is a
//! [listing](CallStep::List).

mod access;
mod auth;
mod cluster;
mod concurrency;
mod lease;
mod maintenance;
mod range_stream;
mod read;
#[cfg(test)]
mod tests;
mod write;

use alloc::boxed::Box;
use alloc::string::String;

use bytes::Bytes;

use super::admission::admit;
use super::caller::Caller;
use super::large_range::LargeRange;
use super::request::RpcRequest;
use super::response::RpcResponse;
use super::settings::V3Settings;
use super::status::{GrpcCode, Status};
use super::{RpcError, check};
use crate::base::id::MemberId;
pub use crate::compat::api::v3::call::*;
use crate::interface::response::failure_message;
use crate::interface::v3::{LeaseTtl, NodeError, NodeRequest, NodeResponse, WriteOutcome};
use crate::interface::{MembersRequest, RequestFailure, Response, Task, TaskResult, View};
use crate::proto::ResponseHeader;
use crate::proto::auth::{AuthenticateRequest, AuthenticateResponse};
use crate::proto::lease::LeaseTimeToLiveRequest;
use crate::proto::log::Proposal;
use crate::proto::maintenance::{HeaderResponse, SnapshotResponse};
pub use crate::state::v2::auth::PasswordClaim;
use crate::state::v3::auth::AuthError;
use cluster::MemberChange;
use concurrency::{Contender, ContenderKind, ContenderStage};
pub(super) use concurrency::{contenders, leader_range};
pub use range_stream::RangeStream;
use read::ViewRead;
use write::{WriteKind, retry_write, write};

/// What decides about a call besides its request.
#[derive(Clone, Copy, Debug)]
pub struct CallContext<'a> {
    /// The last published view.
    pub view: &'a View,
    /// The settings.
    pub settings: &'a V3Settings,
    /// Whether the client wants an error if there is no leader.
    pub needs_leader: bool,
    /// A random number.
    pub chance: u64,
    /// Who asks.
    pub caller: &'a Caller,
}

/// What the driver does next.
#[derive(Debug)]
pub enum CallStep {
    /// Send this to the client.
    Done(Result<RpcResponse, Status>),
    /// Send this to the client as it takes it.
    List(Box<LargeRange>),
    /// Ask the node, then call [`Continuation::answered`].
    Ask(Box<NodeRequest>, Continuation),
    /// Have the node change the membership, then call [`Continuation::answered`].
    Change(MembersRequest, Continuation),
    /// Compute this, then call [`Continuation::computed`].
    Compute(Task, Continuation),
    /// Compare a password with its hash, then call [`Continuation::verified`]. Clients take turns with that.
    Verify(PasswordClaim, Continuation),
    /// Sign this text, then call [`Continuation::signed`]. It is the beginning of a token.
    Sign(String, Continuation),
    /// Hash this password, then call [`Continuation::hash_response`]. Clients take turns with that, too.
    Hash(String, Continuation),
    /// Call [`Continuation::changed`], and again after each change of this key. If the client gives up, ask
    /// the node for [`Continuation::abandoned`].
    Wait(Bytes, Continuation),
}

/// How a call goes on.
#[derive(Debug)]
pub struct Continuation(Awaiting);

/// What the call has asked for.
#[derive(Debug)]
enum Awaiting {
    /// A view that can answer this.
    Latest(ViewRead),
    /// A view that knows all permissions: an older one has refused this call.
    Call(Box<RpcRequest>),
    /// The same for a write.
    Write(Box<(Proposal, Self)>),
    /// A view that knows the password of the user.
    Login(AuthenticateRequest),
    /// That the password is compared with its hash at this revision of users.
    Verified { request: AuthenticateRequest, revision: u64 },
    /// That the login is in the log.
    LoggedIn(AuthenticateRequest),
    /// The signature of this.
    Signed(String),
    /// The hash of the password in this.
    Hashed(Box<Proposal>),
    /// A write.
    Written(WriteKind),
    /// That a lease begins again. The revision is that of the answer.
    KeepAlive { id: i64, revision: i64 },
    /// How long a lease still lives.
    TimeToLive(LeaseTimeToLiveRequest),
    /// A view with all acknowledged keys of a lease, of which so much is left.
    LeaseKeys(LeaseTimeToLiveRequest, LeaseTtl),
    /// Another leader.
    MoveLeader,
    /// A view that knows whether this member is a learner.
    Promotion(MemberId),
    /// A change of the membership.
    Members(MemberChange),
    /// A checksum, for `Hash` or for `HashKV`.
    Hash { whole_db: bool, revision: i64 },
    /// A stage in the contest for a lock or for leadership.
    Contest(ContenderStage, Contender),
}

/// Begins a call.
pub fn begin(request: RpcRequest, context: CallContext<'_>) -> CallStep {
    let is_local_read = matches!(&request, RpcRequest::Range(range) if range.serializable);
    // A renewal waits for the next leader. Its stream was admitted, and ends if none is elected.
    let needs_leader = context.needs_leader && !matches!(request, RpcRequest::LeaseKeepAlive(_));
    let admitted = admit(request.method(), is_local_read, context.view, needs_leader);
    admitted
        .map_err(Status::from)
        .and_then(|()| check::fields(&request, &context.settings.limits))
        .and_then(|()| match access::check(&request, context) {
            // This member may not know yet that the permission was given.
            Err(error) if error.is_denial() => {
                Ok(ask_node(NodeRequest::Latest, Awaiting::Call(Box::new(request))))
            }
            checked => checked.map_err(Status::from).and_then(|()| dispatch(request, context)),
        })
        .unwrap_or_else(refuse)
}

/// The first step, by the request.
fn dispatch(request: RpcRequest, context: CallContext<'_>) -> Result<CallStep, Status> {
    match request {
        RpcRequest::Range(request) => {
            let serializable = request.serializable;
            read(ViewRead::Range(request), serializable, context)
        }
        // The driver reads the parts by itself.
        RpcRequest::RangeStream(request) => {
            let serializable = request.serializable;
            read(ViewRead::RangeStream(request), serializable, context)
        }
        RpcRequest::Txn(request) => match read::serializable_if_read_only(&request) {
            Some(serializable) => read(ViewRead::Txn(request), serializable, context),
            None => write(Proposal::Txn(request), Awaiting::Written(WriteKind::Outcome), context),
        },
        RpcRequest::Put(request) => {
            write(Proposal::Put(request), Awaiting::Written(WriteKind::Outcome), context)
        }
        RpcRequest::DeleteRange(request) => {
            write(Proposal::DeleteRange(request), Awaiting::Written(WriteKind::Outcome), context)
        }
        RpcRequest::Compact(request) => {
            write(Proposal::Compaction(request), Awaiting::Written(WriteKind::Compaction), context)
        }
        RpcRequest::LeaseGrant(request) => {
            lease::grant(request, Awaiting::Written(WriteKind::Outcome), context)
        }
        RpcRequest::LeaseRevoke(request) => {
            write(Proposal::LeaseRevoke(request), Awaiting::Written(WriteKind::Revocation), context)
        }
        RpcRequest::LeaseKeepAlive(request) => {
            let awaiting =
                Awaiting::KeepAlive { id: request.id, revision: context.view.keys.revision() };
            Ok(ask_node(NodeRequest::KeepAlive(request.id), awaiting))
        }
        RpcRequest::LeaseTimeToLive(request) => {
            Ok(ask_node(NodeRequest::TimeToLive(request.id), Awaiting::TimeToLive(request)))
        }
        RpcRequest::LeaseLeases(_) => read(ViewRead::Leases, false, context),
        RpcRequest::MemberAdd(request) => cluster::add(&request, context.view),
        RpcRequest::MemberUpdate(request) => cluster::update(&request),
        RpcRequest::MemberRemove(request) => Ok(cluster::remove(request)),
        RpcRequest::MemberList(request) => read(ViewRead::Members, !request.linearizable, context),
        RpcRequest::MemberPromote(request) => {
            Ok(ask_node(NodeRequest::Latest, Awaiting::Promotion(MemberId(request.id))))
        }
        RpcRequest::Alarm(request) => {
            write(Proposal::Alarm(request), Awaiting::Written(WriteKind::Outcome), context)
        }
        RpcRequest::Status(_) => {
            Ok(done(maintenance::status(context.view, context.settings.quota)))
        }
        // There is nothing to do: unused memory is freed all the time.
        RpcRequest::Defragment(_) => Ok(done(HeaderResponse::default())),
        RpcRequest::Hash(_) => Ok(maintenance::hash(0, true, context.view)),
        RpcRequest::HashKv(request) => Ok(maintenance::hash(request.revision, false, context.view)),
        // The caller may have a snapshot. The driver sends it by itself.
        RpcRequest::Snapshot(_) => Ok(done(SnapshotResponse::default())),
        RpcRequest::Downgrade(request) => Err(maintenance::downgrade_error(&request).into()),
        RpcRequest::MoveLeader(request) => {
            Ok(ask_node(NodeRequest::MoveLeader(MemberId(request.target_id)), Awaiting::MoveLeader))
        }
        RpcRequest::HealthCheck(request) => maintenance::health(&request).map(done),
        RpcRequest::Lock(request) => Contender::begin(
            ContenderKind::Lock,
            request.name,
            request.lease,
            Bytes::new(),
            context,
        ),
        RpcRequest::Campaign(request) => {
            let (name, lease) = (request.name, request.lease);
            Contender::begin(ContenderKind::Leadership, name, lease, request.value, context)
        }
        RpcRequest::Unlock(request) => concurrency::unlock(request, context),
        RpcRequest::Proclaim(request) => concurrency::proclaim(request, context),
        RpcRequest::Resign(request) => concurrency::resign(request, context),
        RpcRequest::Leader(request) => read(ViewRead::Leader(request.name), false, context),
        other => auth::begin(other, context),
    }
}

/// Reads the view, at once if it may be old.
fn read(read: ViewRead, serializable: bool, context: CallContext<'_>) -> Result<CallStep, Status> {
    if serializable {
        return read.step(context);
    }
    Ok(ask_node(NodeRequest::Latest, Awaiting::Latest(read)))
}

fn ask_node(ask: NodeRequest, awaiting: Awaiting) -> CallStep {
    CallStep::Ask(Box::new(ask), Continuation(awaiting))
}

fn done(response: impl Into<RpcResponse>) -> CallStep {
    CallStep::Done(Ok(response.into()))
}

const fn refuse(status: Status) -> CallStep {
    CallStep::Done(Err(status))
}

/// The head of an answer with this revision.
pub fn header(view: &View, revision: i64) -> ResponseHeader {
    ResponseHeader {
        cluster_id: view.cluster_id.unwrap_or_default().0,
        member_id: view.member.unwrap_or_default().0,
        revision,
        raft_term: view.term,
    }
}

impl Continuation {
    /// Goes on after the answer of the node.
    pub fn answered(self, response: Response, context: CallContext<'_>) -> CallStep {
        self.handle_response(response, context).unwrap_or_else(refuse)
    }

    fn handle_response(
        self,
        response: Response,
        context: CallContext<'_>,
    ) -> Result<CallStep, Status> {
        let view = context.view;
        let reply = match response {
            Response::V3(NodeResponse::Refused(refused)) => return self.handle_refusal(refused),
            Response::V3(reply) => reply,
            // The leader has room, and etcd's clients try another member only after this code.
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
            (Awaiting::Latest(read), NodeResponse::Latest) => read.step(context),
            (Awaiting::Call(request), NodeResponse::Latest) => {
                access::check(&request, context)?;
                dispatch(*request, context)
            }
            (Awaiting::Write(refused), NodeResponse::Latest) => {
                let (proposal, awaiting) = *refused;
                retry_write(proposal, awaiting, context)
            }
            (Awaiting::Promotion(id), NodeResponse::Latest) => cluster::promote(id, view),
            (Awaiting::Login(request), NodeResponse::Latest) => auth::check_login(request, context),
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
            (
                Awaiting::Contest(stage, concurrency),
                NodeResponse::Written { outcome, revision },
            ) => concurrency.handle_outcome(stage, outcome, revision, context),
            (Awaiting::KeepAlive { id, revision }, NodeResponse::Lease(lease)) => {
                Ok(done(lease::keep_alive_response(id, lease, header(view, revision))))
            }
            // The leader has told the TTL, but the keys come from this member.
            (Awaiting::TimeToLive(request), NodeResponse::Lease(Some(lease)))
                if request.keys && !planted!(StaleLeaseKeys) =>
            {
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
            // The user has got another password since the last one was checked.
            (Awaiting::LoggedIn(request), NodeError::Users(AuthError::OldAuthRevision)) => {
                Ok(ask_node(NodeRequest::Latest, Awaiting::Login(request)))
            }
            (_, refused) => Err(refused.into()),
        }
    }

    /// Goes on after a computation.
    pub fn computed(self, computed: TaskResult, context: CallContext<'_>) -> CallStep {
        match (self.0, computed) {
            (Awaiting::Hash { whole_db, revision }, TaskResult::HashedKeys(Ok(hash))) => {
                done(maintenance::hash_response(hash, whole_db, header(context.view, revision)))
            }
            (Awaiting::Hash { .. }, TaskResult::HashedKeys(Err(error))) => refuse(error.into()),
            _ => refuse(unexpected()),
        }
    }

    /// Looks whether the change has ended the wait.
    pub fn changed(self, context: CallContext<'_>) -> CallStep {
        let step = match self.0 {
            Awaiting::Contest(ContenderStage::Waiting, concurrency) => {
                concurrency.poll(context.view)
            }
            _ => Err(unexpected()),
        };
        step.unwrap_or_else(refuse)
    }

    /// What the node must do if the client gives up while it waits.
    pub fn abandoned(&self) -> Option<Box<NodeRequest>> {
        match &self.0 {
            Awaiting::Contest(ContenderStage::Waiting, concurrency) => {
                Some(Box::new(concurrency.abandon()))
            }
            _ => None,
        }
    }
}

/// The node or the driver has made a mistake.
fn unexpected() -> Status {
    Status::new(GrpcCode::Internal, "the server has answered another question")
}

/// The error for a key that is missing in a request.
fn check_key(key: &[u8]) -> Result<(), Status> {
    if key.is_empty() { Err(RpcError::EmptyKey.into()) } else { Ok(()) }
}
