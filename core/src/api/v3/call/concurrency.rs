//! Locks and elections.
//!
//! Who wants a lock or leadership writes a key under its name. The oldest key wins, and the others
//! wait until all older ones are gone. Each key has a lease, so a contender that has died holds
//! nobody up for long.
//!
//! A call that is abandoned while it waits deletes its key. But the key is named after the lease, so a
//! retry at another member uses the same one. That retry writes the key again, and the deletion holds
//! only if the key is unchanged.

use alloc::format;

use bytes::Bytes;

use super::{
    Awaiting, CallContext, CallStep, Continuation, WriteKind, check_key, done, header, lease,
    unexpected, write,
};
use crate::api::v3::{RpcResponse, Status};
use crate::interface::View;
use crate::interface::v3::{NodeRequest, WriteOutcome, WriteRequest};
use crate::proto::kv::{
    Compare, CompareResult, CompareTarget, DeleteRangeRequest, KeyValue, OpResponse as Found,
    Operand, Operation, PutRequest, RangeRequest, RequestOp, SortOrder, SortTarget, TxnRequest,
    TxnResponse,
};
use crate::proto::lease::LeaseGrantRequest;
use crate::proto::lock::{
    CampaignResponse, LeaderKey, LockResponse, ProclaimRequest, ResignRequest, UnlockRequest,
};
use crate::proto::log::Proposal;
use crate::state::v3::keyspace;

/// The time to live of a lease that the client did not bring, in seconds. Nobody renews it.
const DEFAULT_LEASE_TTL: i64 = 60;

/// What the contest is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ContenderKind {
    Lock,
    Leadership,
}

/// How far a contender is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ContenderStage {
    /// It gets a lease.
    Leasing,
    /// It writes its key.
    Entering,
    /// It has found its key, and writes it again: to change the value, or to take it over from an
    /// earlier call.
    Claiming,
    /// It waits for an older key.
    Waiting,
}

/// One contender.
#[derive(Debug)]
pub(super) struct Contender {
    kind: ContenderKind,
    name: Bytes,
    value: Bytes,
    lease: i64,
    /// Its key, and the revision of the creation, once they are known.
    key: Bytes,
    created: i64,
    /// The revision at which it has written or found its key.
    entered: i64,
    /// The revision at which this call has last written the key; 0 if it has not.
    written: i64,
}

impl Contender {
    pub(super) fn begin(
        kind: ContenderKind,
        name: Bytes,
        lease: i64,
        value: Bytes,
        context: CallContext<'_>,
    ) -> Result<CallStep, Status> {
        let (key, created, entered, written) = (Bytes::new(), 0, 0, 0);
        let contender = Self { kind, name, value, lease, key, created, entered, written };
        if lease != 0 {
            return contender.enter(context);
        }
        let request = LeaseGrantRequest { ttl: DEFAULT_LEASE_TTL, id: 0 };
        lease::grant(request, Awaiting::Contest(ContenderStage::Leasing, contender), context)
    }

    /// Writes the key, unless it exists already.
    fn enter(mut self, context: CallContext<'_>) -> Result<CallStep, Status> {
        let sign = if self.lease < 0 { "-" } else { "" };
        let owner = format!("/{sign}{:x}", self.lease.unsigned_abs());
        self.key = [&self.name, owner.as_bytes()].concat().into();
        let read = RangeRequest { key: self.key.clone(), ..RangeRequest::default() };
        let txn = if_created(&self.key, 0, self.put(), Some(Operation::Range(read)));
        write(Proposal::Txn(txn), Awaiting::Contest(ContenderStage::Entering, self), context)
    }

    fn put(&self) -> Operation {
        let (key, value) = (self.key.clone(), self.value.clone());
        Operation::Put(PutRequest { key, value, lease: self.lease, ..PutRequest::default() })
    }

    /// Goes on after a write.
    pub(super) fn handle_outcome(
        mut self,
        stage: ContenderStage,
        outcome: WriteOutcome,
        revision: i64,
        context: CallContext<'_>,
    ) -> Result<CallStep, Status> {
        if stage == ContenderStage::Entering {
            self.entered = revision;
        }
        match (stage, outcome) {
            (ContenderStage::Leasing, WriteOutcome::LeaseGrant(granted)) => {
                self.lease = granted.id;
                self.enter(context)
            }
            (ContenderStage::Entering, WriteOutcome::Txn(response)) if response.succeeded => {
                (self.created, self.written) = (revision, revision);
                self.poll(context.view)
            }
            (ContenderStage::Entering, WriteOutcome::Txn(response)) => {
                let own_key = first_kv(response).ok_or_else(unexpected)?;
                self.created = own_key.create_revision;
                // If the key never had to wait, no call deletes it. Then this one takes no revision, as
                // in etcd. For a creation that is compacted, see `abandon`.
                let has_waited = |at| matches!(self.predecessor(context.view, at), Ok(Some(_)));
                let is_shared = [self.created, 0].into_iter().any(has_waited);
                if self.kind == ContenderKind::Lock {
                    self.value = own_key.value.clone();
                }
                if own_key.value == self.value && !is_shared {
                    return self.poll(context.view);
                }
                let txn = if_created(&self.key, self.created, self.put(), None);
                write(
                    Proposal::Txn(txn),
                    Awaiting::Contest(ContenderStage::Claiming, self),
                    context,
                )
            }
            (ContenderStage::Claiming, WriteOutcome::Txn(response)) if response.succeeded => {
                self.written = revision;
                self.poll(context.view)
            }
            // The earlier call has deleted the key meanwhile.
            (ContenderStage::Claiming, WriteOutcome::Txn(_)) => self.enter(context),
            _ => Err(unexpected()),
        }
    }

    /// Looks whether the contender has won.
    pub(super) fn poll(self, view: &View) -> Result<CallStep, Status> {
        let own_key =
            RangeRequest { key: self.key.clone(), keys_only: true, ..RangeRequest::default() };
        let own_key = view.keys.range(&own_key)?;
        if own_key.kvs.first().is_none_or(|kv| kv.create_revision != self.created) {
            return Err(self.lost_error());
        }
        // Each waits only for the next older one. So the end of one key wakes one contender.
        Ok(match self.predecessor(view, 0)? {
            Some(older) => CallStep::Wait(
                older,
                Continuation(Awaiting::Contest(ContenderStage::Waiting, self)),
            ),
            None => done(self.acquired_response(view)),
        })
    }

    /// The next older key at a revision; 0 is the current one.
    fn predecessor(
        &self,
        view: &View,
        revision: i64,
    ) -> Result<Option<Bytes>, keyspace::KeyspaceError> {
        let older = RangeRequest {
            limit: 1,
            revision,
            sort_order: SortOrder::Descend.into(),
            sort_target: SortTarget::Create.into(),
            keys_only: true,
            max_create_revision: self.created - 1,
            ..contenders(&self.name)
        };
        Ok(view.keys.range(&older)?.kvs.into_iter().next().map(|kv| kv.key))
    }

    /// The response has a revision at which this contender is the holder. So the revisions of
    /// successive holders ascend, and clients can fence with them.
    fn acquired_response(self, view: &View) -> RpcResponse {
        let at_once = matches!(self.predecessor(view, self.entered), Ok(None));
        let at_entry = at_once || planted!(LockRevisionOfEntry);
        let header = Some(header(view, if at_entry { self.entered } else { view.keys.revision() }));
        let Self { kind, name, key, lease, created: rev, .. } = self;
        match kind {
            ContenderKind::Lock => LockResponse { header, key }.into(),
            ContenderKind::Leadership => {
                let leader = Some(LeaderKey { name, key, rev, lease });
                CampaignResponse { header, leader }.into()
            }
        }
    }

    /// The key is gone, because its lease has ended or because somebody has deleted it.
    const fn lost_error(&self) -> Status {
        match self.kind {
            ContenderKind::Lock => Status::LOST_LOCK,
            ContenderKind::Leadership => Status::NOT_ELECTED,
        }
    }

    /// Deletes the key, so that it holds nobody up, unless another call may rely on it. That needs no
    /// permission: the client has made it.
    pub(super) fn abandon(&self) -> NodeRequest {
        let key = &self.key;
        let deletion = if planted!(AbandonSharedLock) {
            if_created(key, self.created, delete(key), None)
        } else {
            let is_holder = Compare {
                result: CompareResult::Greater.into(),
                range_end: contenders(&self.name).range_end,
                ..compare(&contenders(&self.name).key, Operand::CreateRevision(self.created - 1))
            };
            // The call that has created the key wins without a write. So only that call knows that
            // nobody relies on a holder's key. A retry cannot tell that the key had to wait once its
            // creation is compacted; the read then fails the transaction.
            let creation = RangeRequest {
                key: key.clone(),
                revision: self.created,
                ..RangeRequest::default()
            };
            let as_creator = [Operation::Range(creation), delete(key)];
            let as_holder = as_creator.into_iter().filter(|_| self.written == self.created);
            let by_role = txn(is_holder, as_holder, [delete(key)]);
            txn(compare(key, Operand::ModRevision(self.written)), [Operation::Txn(by_role)], [])
        };
        NodeRequest::Write(WriteRequest::by_member(Proposal::Txn(deletion)))
    }
}

/// Releases a lock.
pub(super) fn unlock(request: UnlockRequest, context: CallContext<'_>) -> Result<CallStep, Status> {
    let request = DeleteRangeRequest { key: request.key, ..DeleteRangeRequest::default() };
    write(Proposal::DeleteRange(request), Awaiting::Written(WriteKind::Header), context)
}

/// Changes the value of a leader.
pub(super) fn proclaim(
    request: ProclaimRequest,
    context: CallContext<'_>,
) -> Result<CallStep, Status> {
    let LeaderKey { key, rev, lease, .. } = leader_key(request.leader)?;
    let put = PutRequest { key, value: request.value, lease, ..PutRequest::default() };
    let txn = if_created(&put.key.clone(), rev, Operation::Put(put), None);
    write(Proposal::Txn(txn), Awaiting::Written(WriteKind::HeaderIfLeader), context)
}

/// Gives leadership up. It is no error if the client does not lead any more.
pub(super) fn resign(request: ResignRequest, context: CallContext<'_>) -> Result<CallStep, Status> {
    let LeaderKey { key, rev, .. } = leader_key(request.leader)?;
    let txn = if_created(&key, rev, delete(&key), None);
    write(Proposal::Txn(txn), Awaiting::Written(WriteKind::Header), context)
}

fn leader_key(leader: Option<LeaderKey>) -> Result<LeaderKey, Status> {
    let leader = leader.ok_or(Status::NO_LEADER_KEY)?;
    check_key(&leader.key)?;
    Ok(leader)
}

/// Reads the keys of all contenders for a name.
pub(in crate::api::v3) fn contenders(name: &[u8]) -> RangeRequest {
    // `0` follows the slash.
    let (key, range_end) = ([name, b"/"].concat().into(), [name, b"0"].concat().into());
    RangeRequest { key, range_end, ..RangeRequest::default() }
}

/// Reads the key of the leader of an election at a revision; 0 is the current one.
pub(in crate::api::v3) fn leader_range(name: &[u8], revision: i64) -> RangeRequest {
    RangeRequest {
        limit: 1,
        revision,
        sort_order: SortOrder::Ascend.into(),
        sort_target: SortTarget::Create.into(),
        ..contenders(name)
    }
}

/// Does `then` if the key was created at this revision; 0 means that it does not exist.
fn if_created(
    key: &Bytes,
    revision: i64,
    then: Operation,
    otherwise: Option<Operation>,
) -> TxnRequest {
    txn(compare(key, Operand::CreateRevision(revision)), [then], otherwise)
}

/// Whether the revision of a key's creation or last change equals the operand.
fn compare(key: &Bytes, operand: Operand) -> Compare {
    let is_change = matches!(operand, Operand::ModRevision(_));
    let target = if is_change { CompareTarget::Mod } else { CompareTarget::Create };
    let (key, target_union) = (key.clone(), Some(operand));
    Compare { target: target.into(), key, target_union, ..Compare::default() }
}

fn txn(
    compare: Compare,
    then: impl IntoIterator<Item = Operation>,
    otherwise: impl IntoIterator<Item = Operation>,
) -> TxnRequest {
    let operation = |operation| RequestOp { request: Some(operation) };
    TxnRequest {
        compare: [compare].into(),
        success: then.into_iter().map(operation).collect(),
        failure: otherwise.into_iter().map(operation).collect(),
    }
}

fn delete(key: &Bytes) -> Operation {
    Operation::DeleteRange(DeleteRangeRequest { key: key.clone(), ..DeleteRangeRequest::default() })
}

/// The key that a transaction has read.
fn first_kv(response: TxnResponse) -> Option<KeyValue> {
    match response.responses.into_iter().next()?.response? {
        Found::Range(range) => range.kvs.into_iter().next(),
        _ => None,
    }
}
