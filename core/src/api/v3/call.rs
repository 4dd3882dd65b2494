//! Requests with one answer.
//!
//! [`begin`] returns the first [`Step`] of a call. The driver carries a step out, and passes the
//! result to the [`Next`] that came with it, until the call is [done](Step::Done), or its answer is a
//! [listing](Step::List).

mod access;
mod auth;
mod cluster;
mod contest;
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
use super::answer::Answer;
use super::caller::Caller;
use super::listing::Listing;
use super::request::Request;
use super::settings::Settings;
use super::status::{Code, Status};
use super::{Error, check};
pub use crate::auth::Claim;
use crate::base::id::MemberId;
use crate::interface::response::failure_text;
use crate::interface::v3::{Ask, Outcome, Refused, Remaining, Told};
use crate::interface::{Computed, Failure, MembersRequest, Response, Task, View};
use crate::messages::ResponseHeader;
use crate::messages::auth::{AuthenticateRequest, AuthenticateResponse};
use crate::messages::lease::LeaseTimeToLiveRequest;
use crate::messages::log::Proposal;
use crate::messages::maintenance::{HeaderResponse, SnapshotResponse};
use crate::users;
use cluster::Changed;
use contest::{Contest, Prize, Stage};
pub(super) use contest::{all_of, elected};
pub use range_stream::RangeStream;
use read::Read;
use write::{Written, write, write_by_latest};

/// What decides about a call besides its request.
#[derive(Clone, Copy, Debug)]
pub struct Scene<'a> {
    /// The last published view.
    pub view: &'a View,
    /// The settings.
    pub settings: &'a Settings,
    /// Whether the client wants an error if there is no leader.
    pub needs_leader: bool,
    /// A random number.
    pub chance: u64,
    /// Who asks.
    pub caller: &'a Caller,
}

/// What the driver does next.
#[derive(Debug)]
pub enum Step {
    /// Send this to the client.
    Done(Result<Answer, Status>),
    /// Send this to the client as it takes it.
    List(Box<Listing>),
    /// Ask the node, then call [`Next::answered`].
    Ask(Box<Ask>, Next),
    /// Have the node change the membership, then call [`Next::answered`].
    Change(MembersRequest, Next),
    /// Compute this, then call [`Next::computed`].
    Compute(Task, Next),
    /// Compare a password with its hash, then call [`Next::verified`]. Clients take turns with that.
    Verify(Claim, Next),
    /// Sign this text, then call [`Next::signed`]. It is the beginning of a token.
    Sign(String, Next),
    /// Hash this password, then call [`Next::hashed`]. Clients take turns with that, too.
    Hash(String, Next),
    /// Call [`Next::changed`], and again after each change of this key. If the client gives up, ask
    /// the node for [`Next::abandoned`].
    Wait(Bytes, Next),
}

/// How a call goes on.
#[derive(Debug)]
pub struct Next(After);

/// What the call has asked for.
#[derive(Debug)]
enum After {
    /// A view that can answer this.
    Latest(Read),
    /// A view that knows all permissions: an older one has refused this call.
    Call(Box<Request>),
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
    Written(Written),
    /// That a lease begins again. The revision is that of the answer.
    KeepAlive { id: i64, revision: i64 },
    /// How long a lease still lives.
    TimeToLive(LeaseTimeToLiveRequest),
    /// A view with all acknowledged keys of a lease, of which so much is left.
    LeaseKeys(LeaseTimeToLiveRequest, Remaining),
    /// Another leader.
    MoveLeader,
    /// A view that knows whether this member is a learner.
    Promotion(MemberId),
    /// A change of the membership.
    Members(Changed),
    /// A checksum, for `Hash` or for `HashKV`.
    Hash { of_all: bool, revision: i64 },
    /// A stage in the contest for a lock or for leadership.
    Contest(Stage, Contest),
}

/// Begins a call.
pub fn begin(request: Request, scene: Scene<'_>) -> Step {
    let reads_here = matches!(&request, Request::Range(range) if range.serializable);
    // A renewal waits for the next leader. Its stream was admitted, and ends if none is elected.
    let needs_leader = scene.needs_leader && !matches!(request, Request::LeaseKeepAlive(_));
    let admitted = admit(request.method(), reads_here, scene.view, needs_leader);
    admitted
        .map_err(Status::from)
        .and_then(|()| check::fields(&request, &scene.settings.limits))
        .and_then(|()| match access::check(&request, scene) {
            // This member may not know yet that the permission was given.
            Err(error) if error.is_denial() => Ok(ask(Ask::Latest, After::Call(Box::new(request)))),
            checked => checked.map_err(Status::from).and_then(|()| first(request, scene)),
        })
        .unwrap_or_else(refuse)
}

/// The first step, by the request.
fn first(request: Request, scene: Scene<'_>) -> Result<Step, Status> {
    match request {
        Request::Range(request) => {
            let from_here = request.serializable;
            read(Read::Range(request), from_here, scene)
        }
        // The driver reads the parts by itself.
        Request::RangeStream(request) => {
            let from_here = request.serializable;
            read(Read::Parts(request), from_here, scene)
        }
        Request::Txn(request) => match read::only_reads(&request) {
            Some(from_here) => read(Read::Txn(request), from_here, scene),
            None => write(Proposal::Txn(request), After::Written(Written::Outcome), scene),
        },
        Request::Put(request) => {
            write(Proposal::Put(request), After::Written(Written::Outcome), scene)
        }
        Request::DeleteRange(request) => {
            write(Proposal::DeleteRange(request), After::Written(Written::Outcome), scene)
        }
        Request::Compact(request) => {
            write(Proposal::Compaction(request), After::Written(Written::Compaction), scene)
        }
        Request::LeaseGrant(request) => {
            lease::grant(request, After::Written(Written::Outcome), scene)
        }
        Request::LeaseRevoke(request) => {
            write(Proposal::LeaseRevoke(request), After::Written(Written::Revocation), scene)
        }
        Request::LeaseKeepAlive(request) => {
            let after = After::KeepAlive { id: request.id, revision: scene.view.keys.revision() };
            Ok(ask(Ask::KeepAlive(request.id), after))
        }
        Request::LeaseTimeToLive(request) => {
            Ok(ask(Ask::TimeToLive(request.id), After::TimeToLive(request)))
        }
        Request::LeaseLeases(_) => read(Read::Leases, false, scene),
        Request::MemberAdd(request) => cluster::add(&request, scene.view),
        Request::MemberUpdate(request) => cluster::update(&request),
        Request::MemberRemove(request) => Ok(cluster::remove(request)),
        Request::MemberList(request) => read(Read::Members, !request.linearizable, scene),
        Request::MemberPromote(request) => {
            Ok(ask(Ask::Latest, After::Promotion(MemberId(request.id))))
        }
        Request::Alarm(request) => {
            write(Proposal::Alarm(request), After::Written(Written::Outcome), scene)
        }
        Request::Status(_) => Ok(done(maintenance::status(scene.view, scene.settings.quota))),
        // There is nothing to do: unused memory is freed all the time.
        Request::Defragment(_) => Ok(done(HeaderResponse::default())),
        Request::Hash(_) => Ok(maintenance::hash(0, true, scene.view)),
        Request::HashKv(request) => Ok(maintenance::hash(request.revision, false, scene.view)),
        // The caller may have a snapshot. The driver sends it by itself.
        Request::Snapshot(_) => Ok(done(SnapshotResponse::default())),
        Request::Downgrade(request) => Err(maintenance::downgrade(&request).into()),
        Request::MoveLeader(request) => {
            Ok(ask(Ask::MoveLeader(MemberId(request.target_id)), After::MoveLeader))
        }
        Request::HealthCheck(request) => maintenance::health(&request).map(done),
        Request::Lock(request) => {
            Contest::begin(Prize::Lock, request.name, request.lease, Bytes::new(), scene)
        }
        Request::Campaign(request) => {
            let (name, lease) = (request.name, request.lease);
            Contest::begin(Prize::Leadership, name, lease, request.value, scene)
        }
        Request::Unlock(request) => contest::unlock(request, scene),
        Request::Proclaim(request) => contest::proclaim(request, scene),
        Request::Resign(request) => contest::resign(request, scene),
        Request::Leader(request) => read(Read::Leader(request.name), false, scene),
        other => auth::begin(other, scene),
    }
}

/// Reads the view, at once if it may be old.
fn read(read: Read, may_be_old: bool, scene: Scene<'_>) -> Result<Step, Status> {
    if may_be_old {
        return read.step(scene);
    }
    Ok(ask(Ask::Latest, After::Latest(read)))
}

fn ask(ask: Ask, after: After) -> Step {
    Step::Ask(Box::new(ask), Next(after))
}

fn done(answer: impl Into<Answer>) -> Step {
    Step::Done(Ok(answer.into()))
}

const fn refuse(status: Status) -> Step {
    Step::Done(Err(status))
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

impl Next {
    /// Goes on after the answer of the node.
    pub fn answered(self, response: Response, scene: Scene<'_>) -> Step {
        self.take(response, scene).unwrap_or_else(refuse)
    }

    fn take(self, response: Response, scene: Scene<'_>) -> Result<Step, Status> {
        let view = scene.view;
        let told = match response {
            Response::V3(Told::Refused(refused)) => return self.refused(refused),
            Response::V3(told) => told,
            // The leader has room, and etcd's clients try another member only after this code.
            Response::Failed(failure @ (Failure::NoSpace | Failure::NoFiles))
                if view.leader.is_some() && view.leader != view.member =>
            {
                return Err(Status::new(Code::Unavailable, failure_text(&failure)));
            }
            Response::Failed(failure) => return Err(failure.into()),
            Response::Members(changed) => {
                let After::Members(kind) = self.0 else { return Err(unexpected()) };
                return cluster::changed(changed, kind, view);
            }
            _ => return Err(unexpected()),
        };
        match (self.0, told) {
            (After::Latest(read), Told::Latest) => read.step(scene),
            (After::Call(request), Told::Latest) => {
                access::check(&request, scene)?;
                first(*request, scene)
            }
            (After::Write(refused), Told::Latest) => {
                let (proposal, after) = *refused;
                write_by_latest(proposal, after, scene)
            }
            (After::Promotion(id), Told::Latest) => cluster::promote(id, view),
            (After::Login(request), Told::Latest) => auth::check(request, scene),
            (
                After::LoggedIn(_),
                Told::Written { outcome: Outcome::Authenticate(response), revision },
            ) => {
                let header = Some(header(view, revision));
                Ok(done(AuthenticateResponse { header, ..response }))
            }
            (After::Written(written), Told::Written { outcome, revision }) => {
                written.answer(outcome, header(view, revision)).map(done)
            }
            (After::Contest(stage, contest), Told::Written { outcome, revision }) => {
                contest.answered(stage, outcome, revision, scene)
            }
            (After::KeepAlive { id, revision }, Told::Lease(lease)) => {
                Ok(done(lease::kept_alive(id, lease, header(view, revision))))
            }
            // The leader has told the TTL, but the keys come from this member.
            (After::TimeToLive(request), Told::Lease(Some(lease)))
                if request.keys && !planted!(StaleLeaseKeys) =>
            {
                Ok(ask(Ask::Latest, After::LeaseKeys(request, lease)))
            }
            (After::TimeToLive(request), Told::Lease(lease)) => {
                lease::time_to_live(request, lease, scene)
            }
            (After::LeaseKeys(request, lease), Told::Latest) => {
                // The lease may have expired meanwhile.
                lease::time_to_live(request, view.keys.lease(request.id).and(Some(lease)), scene)
            }
            (After::MoveLeader, Told::Moved) => Ok(done(HeaderResponse::default())),
            _ => Err(unexpected()),
        }
    }

    fn refused(self, refused: Refused) -> Result<Step, Status> {
        match (self.0, refused) {
            // The user has got another password since the last one was checked.
            (After::LoggedIn(request), Refused::Users(users::Error::OldAuthRevision)) => {
                Ok(ask(Ask::Latest, After::Login(request)))
            }
            (_, refused) => Err(refused.into()),
        }
    }

    /// Goes on after a computation.
    pub fn computed(self, computed: Computed, scene: Scene<'_>) -> Step {
        match (self.0, computed) {
            (After::Hash { of_all, revision }, Computed::HashedKeys(Ok(hash))) => {
                done(maintenance::hashed(hash, of_all, header(scene.view, revision)))
            }
            (After::Hash { .. }, Computed::HashedKeys(Err(error))) => refuse(error.into()),
            _ => refuse(unexpected()),
        }
    }

    /// Looks whether the change has ended the wait.
    pub fn changed(self, scene: Scene<'_>) -> Step {
        let looked = match self.0 {
            After::Contest(Stage::Waiting, contest) => contest.look(scene.view),
            _ => Err(unexpected()),
        };
        looked.unwrap_or_else(refuse)
    }

    /// What the node must do if the client gives up while it waits.
    pub fn abandoned(&self) -> Option<Box<Ask>> {
        match &self.0 {
            After::Contest(Stage::Waiting, contest) => Some(Box::new(contest.give_up())),
            _ => None,
        }
    }
}

/// The node or the driver has made a mistake.
fn unexpected() -> Status {
    Status::new(Code::Internal, "the server has answered another question")
}

/// The error for a key that is missing in a request.
fn check_key(key: &[u8]) -> Result<(), Status> {
    if key.is_empty() { Err(Error::EmptyKey.into()) } else { Ok(()) }
}
