//! Compares the responses of the v3 API with the model.
//!
//! A write must have its own entry, which was applied after the client sent it. A read must show a
//! state of the model; a linearizable one also sees every entry that was applied before it was sent.

use quorate_core::api::v3::{GrpcCode, RpcRequest, RpcResponse, Status};
use quorate_core::interface::v3::{NodeError, WriteOutcome};
use quorate_core::proto::ResponseHeader;
use quorate_core::proto::kv::{Operation, RangeRequest, RangeResponse, RequestOp, TxnRequest};
use quorate_core::proto::lease::{LeaseTimeToLiveRequest, LeaseTimeToLiveResponse};
use quorate_core::proto::log::Proposal;
use quorate_core::state::v3::keyspace::KeyspaceError;

use super::{KeyspaceOracle, NAME, State, Violation, Write, at_revision};
use crate::environment::requests::v3::{Outcome, V3Op, is_logged_without_reads};
use crate::models::keyspace::{MAX_TTL, Moment};
use crate::models::validation::validate;
use crate::report::Subject;

const SECOND: u64 = 1_000_000_000;

/// No member raises a requested TTL above this many seconds.
const MAX_MIN_TTL: i64 = 6;

/// A lease with this TTL, in seconds, outlasts the clients of any run.
const LONG_TTL: i64 = 1000;

/// How etcd reports the errors of the keyspace. Each message begins with `etcdserver: `.
const ERRORS: [(KeyspaceError, GrpcCode, &str); 6] = [
    (KeyspaceError::Compacted, GrpcCode::OutOfRange, "mvcc: required revision has been compacted"),
    (
        KeyspaceError::FutureRevision,
        GrpcCode::OutOfRange,
        "mvcc: required revision is a future revision",
    ),
    (KeyspaceError::KeyNotFound, GrpcCode::InvalidArgument, "key not found"),
    (KeyspaceError::LeaseNotFound, GrpcCode::NotFound, "requested lease not found"),
    (KeyspaceError::LeaseExists, GrpcCode::FailedPrecondition, "lease already exists"),
    (KeyspaceError::LeaseTtlTooLarge, GrpcCode::OutOfRange, "too large lease TTL"),
];

/// A request that the model can serve.
enum Query<'a> {
    Write(Proposal),
    Read { read: Read<'a>, is_serializable: bool },
    TimeToLive(LeaseTimeToLiveRequest),
}

#[derive(Clone, Copy)]
enum Read<'a> {
    Range(&'a RangeRequest),
    Txn(&'a TxnRequest),
    Leases,
}

/// A response without its header.
#[derive(Debug, PartialEq)]
enum Body {
    Write(WriteOutcome),
    Range(RangeResponse),
    Leases(Vec<i64>),
    TimeToLive(LeaseTimeToLiveResponse),
}

/// A response with the revision of its header, or an error.
type Reply = Result<(Body, i64), KeyspaceError>;

impl KeyspaceOracle {
    /// Checks the outcome of a request that a client sent at `called`.
    ///
    /// # Errors
    /// If the model gives another response.
    pub(in crate::oracles::v3) fn on_response(
        &mut self,
        op: &V3Op,
        called: u64,
        now: u64,
        outcome: &Outcome,
    ) -> Result<(), Violation> {
        let Some(query) = self.log.is_current().then(|| query(op)).flatten() else { return Ok(()) };
        let fail = |why| {
            Violation::global(NAME, format!("{op:?} got {outcome:?}, but {why}"))
                .about(Subject::of_v3(op))
        };
        let reply = match (refusal(op), outcome) {
            (Some(expected), Outcome::Failed(status)) if *status == expected => None,
            (expected, _) => match (expected, self.reply(outcome).map_err(fail)?) {
                (_, None) => return Ok(()),
                (Some(expected), _) => return Err(fail(format!("it must get {expected:?}"))),
                (None, reply) => reply,
            },
        };
        self.checked += 1;
        let Some(reply) = reply else { return Ok(()) };
        match query {
            Query::Write(proposal) => self.check_write(&proposal, called, &reply),
            Query::Read { read, is_serializable: true } => self.check_read(read, 0, &reply),
            Query::Read { read, .. } => self.check_read(read, called, &reply),
            Query::TimeToLive(request) => self.check_ttl(request, called, now, &reply),
        }
        .map_err(fail)
    }

    /// Extracts the reply. Returns `None` if the outcome says nothing about the keyspace.
    fn reply(&self, outcome: &Outcome) -> Result<Option<Reply>, String> {
        Ok(Some(match outcome {
            Outcome::Written { outcome, revision } => {
                Ok((Body::Write(without_header(outcome.clone())), *revision))
            }
            Outcome::Read { response, revision } => {
                Ok((Body::Range(RangeResponse { header: None, ..response.clone() }), *revision))
            }
            Outcome::Answered(response) => {
                let (header, body) = split(RpcResponse::clone(response))?;
                let term = self.terms.get(&(header.cluster_id, header.member_id));
                if term.is_none_or(|term| !(1..=*term).contains(&header.raft_term)) {
                    return Err("no member has the IDs and the term of its header".to_owned());
                }
                Ok((body, header.revision))
            }
            Outcome::Refused(Some(NodeError::Keys(error))) => Err(*error),
            Outcome::Failed(status) => return Ok(keyspace_error(status)?.map(Err)),
            _ => return Ok(None),
        }))
    }

    fn check_write(
        &mut self,
        request: &Proposal,
        called: u64,
        reply: &Reply,
    ) -> Result<(), String> {
        let lacks_reads = |write: &Write| is_logged_without_reads(request, &write.proposal);
        // The response must be that of the whole request, in the place of its entry.
        let result = |write: &Write| {
            if !lacks_reads(write) {
                return write.result.clone();
            }
            let mut model = self.model.rewound(&write.before);
            let result = model.apply(request).expect("the request is a write");
            result.map(|outcome| (outcome, model.now().revision))
        };
        let has_response = |write: &Write| match (&result(write), reply) {
            (Ok((logged, at)), Ok((Body::Write(got), revision))) => logged == got && at == revision,
            (Err(logged), Err(got)) => logged == got,
            _ => false,
        };
        let has_request =
            |write: &Write| is_logged_as(request, &write.proposal) || lacks_reads(write);
        // A short TTL matches any entry up to `MAX_MIN_TTL`, but must leave a longer one to its own request.
        let ttl = |write: &Write| match &write.proposal {
            Proposal::LeaseGrant(grant) => grant.ttl,
            _ => 0,
        };
        let claimed = self.writes.claim_lowest(called, has_request, has_response, ttl);
        claimed.map_err(|writes| format!("the log has {writes:?}"))
    }

    /// The states from the true time `time` on.
    fn states_since(&self, time: u64) -> &[State] {
        &self.states[self.states.partition_point(|state| state.time < time).saturating_sub(1)..]
    }

    fn check_read(&self, read: Read<'_>, since: u64, reply: &Reply) -> Result<(), String> {
        let all = self.states_since(since);
        let states = reply.as_ref().map_or(all, |(_, revision)| at_revision(all, *revision));
        let mut expected = states.iter().rev().map(|state| self.serve(read, &state.moment));
        if expected.clone().any(|expected| expected == *reply) {
            return Ok(());
        }
        Err(match expected.next() {
            Some(expected) => format!("the model gives {expected:?}"),
            None => {
                let allowed = all[0].moment.revision..=self.model.now().revision;
                format!("the revision must be in {allowed:?}")
            }
        })
    }

    fn serve(&self, read: Read<'_>, at: &Moment) -> Reply {
        let body = match read {
            Read::Range(range) => Body::Range(self.model.range(at, range)?),
            Read::Txn(txn) => Body::Write(WriteOutcome::Txn(self.model.read_txn(at, txn)?)),
            Read::Leases => Body::Leases(at.leases.keys().copied().collect()),
        };
        Ok((body, at.revision))
    }

    /// The TTLs come from the leader. The keys and the header come from the member, later.
    fn check_ttl(
        &self,
        LeaseTimeToLiveRequest { id, keys: wants_keys }: LeaseTimeToLiveRequest,
        called: u64,
        now: u64,
        reply: &Reply,
    ) -> Result<(), String> {
        let Ok((Body::TimeToLive(got), revision)) = reply else {
            return Err("it must get the TTLs".to_owned());
        };
        let states = self.states_since(called);
        let mut granted =
            states.iter().map(|state| state.moment.leases.get(&id).map(|it| it.granted));
        let is_found = (got.ttl, got.granted_ttl) != (-1, 0);
        // Clocks drift, and the remaining TTL is rounded down.
        let max_used = (now / SECOND * 2 + 2).cast_signed();
        let is_possible = if is_found {
            granted.any(|ttl| ttl == Some(got.granted_ttl))
                && (got.granted_ttl - max_used..=got.granted_ttl).contains(&got.ttl)
        } else {
            // A lease expires on the leader before the log revokes it.
            granted.any(|ttl| ttl.is_none_or(|ttl| ttl < LONG_TTL))
        };
        if got.id != id || !is_possible {
            return Err(format!("the leases are {:?}", self.model.now().leases));
        }
        let lists_keys = wants_keys && is_found;
        if at_revision(if lists_keys { states } else { &self.states }, *revision).is_empty() {
            return Err("its revision is stale, or in the future".to_owned());
        }
        let keys = if lists_keys { self.model.attached(id, *revision) } else { Vec::new() };
        if got.keys == keys { Ok(()) } else { Err(format!("the keys are {keys:?}")) }
    }
}

fn query(op: &V3Op) -> Option<Query<'_>> {
    let read = |read, is_serializable| Query::Read { read, is_serializable };
    Some(match op {
        V3Op::Write(
            proposal @ (Proposal::Put(_)
            | Proposal::DeleteRange(_)
            | Proposal::Txn(_)
            | Proposal::Compaction(_)
            | Proposal::LeaseGrant(_)
            | Proposal::LeaseRevoke(_)),
        ) => Query::Write(proposal.clone()),
        V3Op::Read(range) => read(Read::Range(range), false),
        V3Op::Serializable(range) => read(Read::Range(range), true),
        V3Op::Call(request) => match request {
            RpcRequest::Range(range) => read(Read::Range(range), range.serializable),
            RpcRequest::Txn(txn) => match only_ranges(txn) {
                Some(all) => {
                    read(Read::Txn(txn), !all.is_empty() && all.iter().all(|it| it.serializable))
                }
                None => Query::Write(Proposal::Txn(txn.clone())),
            },
            RpcRequest::Put(put) => Query::Write(Proposal::Put(put.clone())),
            RpcRequest::DeleteRange(delete) => Query::Write(Proposal::DeleteRange(delete.clone())),
            RpcRequest::Compact(request) => Query::Write(Proposal::Compaction(*request)),
            RpcRequest::LeaseGrant(request) => Query::Write(Proposal::LeaseGrant(*request)),
            RpcRequest::LeaseRevoke(request) => Query::Write(Proposal::LeaseRevoke(*request)),
            RpcRequest::LeaseTimeToLive(request) => Query::TimeToLive(*request),
            RpcRequest::LeaseLeases(_) => read(Read::Leases, false),
            _ => return None,
        },
        _ => return None,
    })
}

/// The operations of a transaction, if all are ranges. Such a transaction bypasses the log.
fn only_ranges(txn: &TxnRequest) -> Option<Vec<&RangeRequest>> {
    let operations = txn.success.iter().chain(&txn.failure);
    operations
        .map(|RequestOp { request }| match request {
            Some(Operation::Range(range)) => Some(range),
            _ => None,
        })
        .collect()
}

/// The error that a call must get in any state.
fn refusal(op: &V3Op) -> Option<Status> {
    match op {
        V3Op::Call(RpcRequest::LeaseGrant(request)) if request.ttl > MAX_TTL => {
            Some(Status::decode(GrpcCode::OutOfRange, "etcdserver: too large lease TTL"))
        }
        V3Op::Call(request) => validate(request)
            .err()
            .map(|message| Status::decode(GrpcCode::InvalidArgument, message)),
        _ => None,
    }
}

/// Returns the keyspace error in a status, or `None` if the member could not serve the call.
///
/// # Errors
/// The code is wrong, or the status blames the request for something else.
fn keyspace_error(status: &Status) -> Result<Option<KeyspaceError>, String> {
    let message = status.message.strip_prefix("etcdserver: ").unwrap_or_default();
    match (ERRORS.iter().find(|(.., text)| *text == message), status.code) {
        (Some((error, code, _)), _) if *code == status.code => Ok(Some(*error)),
        (Some((_, code, _)), _) => Err(format!("that message has the code {code:?}")),
        // The limit depends on the member.
        (None, _) if message == "request is too large" => Ok(None),
        (None, GrpcCode::InvalidArgument | GrpcCode::OutOfRange | GrpcCode::NotFound) => {
            Err("the model does not give this error".to_owned())
        }
        (None, _) => Ok(None),
    }
}

fn split(response: RpcResponse) -> Result<(ResponseHeader, Body), String> {
    let (header, body) = match response {
        RpcResponse::Range(mut it) => (it.header.take(), Body::Range(it)),
        RpcResponse::Put(mut it) => (it.header.take(), Body::Write(WriteOutcome::Put(it))),
        RpcResponse::DeleteRange(mut it) => {
            (it.header.take(), Body::Write(WriteOutcome::DeleteRange(it)))
        }
        RpcResponse::Txn(mut it) => (it.header.take(), Body::Write(WriteOutcome::Txn(it))),
        RpcResponse::LeaseGrant(mut it) => {
            (it.header.take(), Body::Write(WriteOutcome::LeaseGrant(it)))
        }
        RpcResponse::Compaction(it) => (it.header, Body::Write(WriteOutcome::Done)),
        RpcResponse::LeaseRevoke(it) => (it.header, Body::Write(WriteOutcome::Done)),
        RpcResponse::LeaseTimeToLive(mut it) => (it.header.take(), Body::TimeToLive(it)),
        RpcResponse::LeaseLeases(it) => {
            (it.header, Body::Leases(it.leases.iter().map(|lease| lease.id).collect()))
        }
        _ => return Err("that is the response of another method".to_owned()),
    };
    Ok((header.ok_or("it has no header")?, body))
}

/// Only some worlds leave the header in an outcome.
fn without_header(mut outcome: WriteOutcome) -> WriteOutcome {
    match &mut outcome {
        WriteOutcome::Put(it) => it.header = None,
        WriteOutcome::DeleteRange(it) => it.header = None,
        WriteOutcome::Txn(it) => it.header = None,
        WriteOutcome::LeaseGrant(it) => it.header = None,
        _ => {}
    }
    outcome
}

/// Whether `logged` is the entry of a request. The member chooses a missing lease ID, and raises a
/// short TTL.
fn is_logged_as(request: &Proposal, logged: &Proposal) -> bool {
    let (Proposal::LeaseGrant(request), Proposal::LeaseGrant(logged)) = (request, logged) else {
        return request == logged;
    };
    (if request.id == 0 { logged.id > 0 } else { logged.id == request.id })
        && (request.ttl.max(1)..=request.ttl.max(MAX_MIN_TTL)).contains(&logged.ttl)
}
