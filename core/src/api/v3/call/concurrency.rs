//! The calls of the `Lock` and `Election` services.
//!
//! Each contender writes a key below the lock's name. The oldest key wins, and each other contender
//! waits until all older keys are gone. Keys have leases, so a dead contender does not block long.
//!
//! A call that is canceled while it waits deletes its key. But the key is named after the lease, so
//! a retry at another member uses the same key. The retry therefore rewrites the key, and the
//! deletion applies only if the key is unchanged.

use alloc::format;

use bytes::Bytes;

use super::{
    Awaiting, CallContext, CallStep, Continuation, WriteResponseKind, contenders, done, header,
    lease, unexpected, write,
};
use crate::api::v3::{RpcResponse, Status, check};
use crate::interface::View;
use crate::interface::v3::{NodeRequest, WriteOutcome, WriteRequest};
use crate::proto::kv::{
    Compare, CompareResult, CompareTarget, DeleteRangeRequest, KeyValue, OpResponse, Operand,
    Operation, PutRequest, RangeRequest, RequestOp, SortOrder, SortTarget, TxnRequest, TxnResponse,
};
use crate::proto::lease::LeaseGrantRequest;
use crate::proto::lock::{
    CampaignResponse, LeaderKey, LockResponse, ProclaimRequest, ResignRequest, UnlockRequest,
};
use crate::proto::log::Proposal;
use crate::state::v3::keyspace::KeyspaceError;

/// The TTL of the lease that is granted if the client has none, in seconds. It is never renewed.
const DEFAULT_LEASE_TTL: i64 = 60;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ContenderKind {
    Lock,
    Leadership,
}

/// The step that a contender is waiting for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ContenderStage {
    /// Granting a lease, because the client has none.
    Leasing,
    /// Creating the contender's key.
    Entering,
    /// Rewriting an existing key, to change its value or to take it over from an earlier call.
    Claiming,
    /// Waiting for the deletion of an older key.
    Waiting,
}

/// A `Lock` or `Campaign` call in progress.
#[derive(Debug)]
pub(super) struct Contender {
    kind: ContenderKind,
    name: Bytes,
    value: Bytes,
    lease: i64,
    /// The contender's key and its create revision, once they are known.
    key: Bytes,
    create_revision: i64,
    /// The revision at which this call created or found the key.
    entry_revision: i64,
    /// The revision at which this call has last written the key; 0 if it has not.
    write_revision: i64,
}

impl Contender {
    pub(super) fn begin(
        kind: ContenderKind,
        name: Bytes,
        lease: i64,
        value: Bytes,
        context: CallContext<'_>,
    ) -> Result<CallStep, Status> {
        let key = Bytes::new();
        let contender = Self {
            kind,
            name,
            value,
            lease,
            key,
            create_revision: 0,
            entry_revision: 0,
            write_revision: 0,
        };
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
        self.propose(txn, ContenderStage::Entering, context)
    }

    fn propose(
        self,
        txn: TxnRequest,
        stage: ContenderStage,
        context: CallContext<'_>,
    ) -> Result<CallStep, Status> {
        write(Proposal::Txn(txn), Awaiting::Contest(stage, self), context)
    }

    fn put(&self) -> Operation {
        let key = self.key.clone();
        let value = self.value.clone();
        Operation::Put(PutRequest { key, value, lease: self.lease, ..PutRequest::default() })
    }

    /// Continues with the outcome of the write of `stage`.
    pub(super) fn handle_outcome(
        mut self,
        stage: ContenderStage,
        outcome: WriteOutcome,
        revision: i64,
        context: CallContext<'_>,
    ) -> Result<CallStep, Status> {
        if stage == ContenderStage::Entering {
            self.entry_revision = revision;
        }
        match (stage, outcome) {
            (ContenderStage::Leasing, WriteOutcome::LeaseGrant(granted)) => {
                self.lease = granted.id;
                self.enter(context)
            }
            (ContenderStage::Entering, WriteOutcome::Txn(response)) if response.succeeded => {
                self.create_revision = revision;
                self.write_revision = revision;
                self.poll(context.view)
            }
            (ContenderStage::Entering, WriteOutcome::Txn(response)) => {
                let own_key = first_kv(response).ok_or_else(unexpected)?;
                self.create_revision = own_key.create_revision;
                // An earlier call created the key. If the key never had to wait, no canceled call
                // will delete it. This call then need not rewrite it and, as in etcd, creates no
                // revision. If the creation has been compacted, see `abandon`.
                let has_waited = |at| matches!(self.predecessor(context.view, at), Ok(Some(_)));
                let is_shared = [self.create_revision, 0].into_iter().any(has_waited);
                if self.kind == ContenderKind::Lock {
                    self.value = own_key.value.clone();
                }
                if own_key.value == self.value && !is_shared {
                    return self.poll(context.view);
                }
                let txn = if_created(&self.key, self.create_revision, self.put(), None);
                self.propose(txn, ContenderStage::Claiming, context)
            }
            (ContenderStage::Claiming, WriteOutcome::Txn(response)) if response.succeeded => {
                self.write_revision = revision;
                self.poll(context.view)
            }
            // The earlier call has deleted the key in the meantime.
            (ContenderStage::Claiming, WriteOutcome::Txn(_)) => self.enter(context),
            _ => Err(unexpected()),
        }
    }

    /// Checks whether the contender has won, and otherwise waits for its predecessor.
    pub(super) fn poll(self, view: &View) -> Result<CallStep, Status> {
        let own_key =
            RangeRequest { key: self.key.clone(), keys_only: true, ..RangeRequest::default() };
        let own_key = view.keys.range(&own_key)?;
        if own_key.kvs.first().is_none_or(|kv| kv.create_revision != self.create_revision) {
            // The lease has expired, or a client has deleted the key.
            return Err(match self.kind {
                ContenderKind::Lock => Status::LOST_LOCK,
                ContenderKind::Leadership => Status::NOT_ELECTED,
            });
        }
        // Each contender waits only for the next older key, so a deletion wakes only one.
        let Some(older) = self.predecessor(view, 0)? else {
            return Ok(done(self.acquired_response(view)));
        };
        Ok(CallStep::Wait(older, Continuation(Awaiting::Contest(ContenderStage::Waiting, self))))
    }

    /// Returns the next older key at `revision`; 0 means the current revision.
    fn predecessor(&self, view: &View, revision: i64) -> Result<Option<Bytes>, KeyspaceError> {
        let older = RangeRequest {
            limit: 1,
            revision,
            sort_order: SortOrder::Descend.into(),
            sort_target: SortTarget::Create.into(),
            keys_only: true,
            max_create_revision: self.create_revision - 1,
            ..contenders(&self.name)
        };
        Ok(view.keys.range(&older)?.kvs.into_iter().next().map(|kv| kv.key))
    }

    /// Builds the response, with a revision at which this contender is the holder. The revisions of
    /// successive holders thus increase, and clients can use them as fencing tokens.
    fn acquired_response(self, view: &View) -> RpcResponse {
        let won_at_once = matches!(self.predecessor(view, self.entry_revision), Ok(None));
        let revision = if won_at_once { self.entry_revision } else { view.keys.revision() };
        plant!(LockRevisionOfEntry, let revision = self.entry_revision);
        let header = Some(header(view, revision));
        let Self { kind, name, key, lease, create_revision: rev, .. } = self;
        match kind {
            ContenderKind::Lock => LockResponse { header, key }.into(),
            ContenderKind::Leadership => {
                let leader = Some(LeaderKey { name, key, rev, lease });
                CampaignResponse { header, leader }.into()
            }
        }
    }

    /// Returns the deletion of a canceled call's key, which applies unless another call may rely on
    /// the key. It needs no permission, because the client created the key.
    pub(super) fn abandon(&self) -> NodeRequest {
        let key = &self.key;
        let is_holder = Compare {
            result: CompareResult::Greater.into(),
            range_end: contenders(&self.name).range_end,
            ..compare(
                &contenders(&self.name).key,
                Operand::CreateRevision(self.create_revision - 1),
            )
        };
        // If the key now holds the lock, another call may have won with it without a write. So
        // only the call that created the key deletes it: a retry would have rewritten the key.
        // But once the creation is compacted, a retry cannot tell that the key had to wait, and
        // skips the rewrite. The read of the creation then fails the transaction.
        let revision = self.create_revision;
        let creation = RangeRequest { key: key.clone(), revision, ..RangeRequest::default() };
        let as_creator = [Operation::Range(creation), delete(key)];
        let as_holder =
            as_creator.into_iter().filter(|_| self.write_revision == self.create_revision);
        let by_role = txn(is_holder, as_holder, [delete(key)]);
        let deletion = txn(
            compare(key, Operand::ModRevision(self.write_revision)),
            [Operation::Txn(by_role)],
            [],
        );
        plant!(
            AbandonSharedLock,
            let deletion = if_created(key, self.create_revision, delete(key), None)
        );
        NodeRequest::Write(WriteRequest::internal(Proposal::Txn(deletion)))
    }
}

/// Releases a lock.
pub(super) fn unlock(request: UnlockRequest, context: CallContext<'_>) -> Result<CallStep, Status> {
    let request = DeleteRangeRequest { key: request.key, ..DeleteRangeRequest::default() };
    write(Proposal::DeleteRange(request), Awaiting::Written(WriteResponseKind::Header), context)
}

/// Changes the value that an election's leader publishes.
pub(super) fn proclaim(
    request: ProclaimRequest,
    context: CallContext<'_>,
) -> Result<CallStep, Status> {
    let LeaderKey { key, rev, lease, .. } = leader_key(request.leader)?;
    let put = PutRequest { key, value: request.value, lease, ..PutRequest::default() };
    let txn = if_created(&put.key.clone(), rev, Operation::Put(put), None);
    plant!(ProclaimAfterResigning, let txn = TxnRequest { compare: [].into(), ..txn });
    write(Proposal::Txn(txn), Awaiting::Written(WriteResponseKind::HeaderIfLeader), context)
}

/// Gives up leadership. It is not an error if the client is no longer the leader.
pub(super) fn resign(request: ResignRequest, context: CallContext<'_>) -> Result<CallStep, Status> {
    let LeaderKey { key, rev, .. } = leader_key(request.leader)?;
    let txn = if_created(&key, rev, delete(&key), None);
    write(Proposal::Txn(txn), Awaiting::Written(WriteResponseKind::Header), context)
}

fn leader_key(leader: Option<LeaderKey>) -> Result<LeaderKey, Status> {
    let leader = leader.ok_or(Status::NO_LEADER_KEY)?;
    check::key(&leader.key)?;
    Ok(leader)
}

/// Runs `then` if the key's create revision is `revision`; 0 means that the key does not exist.
fn if_created(
    key: &Bytes,
    revision: i64,
    then: Operation,
    otherwise: Option<Operation>,
) -> TxnRequest {
    txn(compare(key, Operand::CreateRevision(revision)), [then], otherwise)
}

/// Compares a key's create or mod revision with `operand` for equality.
fn compare(key: &Bytes, operand: Operand) -> Compare {
    let is_mod_revision = matches!(operand, Operand::ModRevision(_));
    let target = if is_mod_revision { CompareTarget::Mod } else { CompareTarget::Create };
    Compare {
        target: target.into(),
        key: key.clone(),
        target_union: Some(operand),
        ..Compare::default()
    }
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

/// Returns the key that a transaction's first operation has read.
fn first_kv(response: TxnResponse) -> Option<KeyValue> {
    match response.responses.into_iter().next()?.response? {
        OpResponse::Range(range) => range.kvs.into_iter().next(),
        _ => None,
    }
}
