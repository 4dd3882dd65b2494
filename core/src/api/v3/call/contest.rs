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

use super::{After, Next, Scene, Step, Written, check_key, done, header, lease, unexpected, write};
use crate::api::v3::{Answer, Status};
use crate::interface::View;
use crate::interface::v3::{Ask, Outcome, Write};
use crate::keyspace;
use crate::messages::kv::{
    Compare, CompareResult, CompareTarget, DeleteRangeRequest, KeyValue, Operand, Operation,
    Outcome as Found, PutRequest, RangeRequest, RequestOp, SortOrder, SortTarget, TxnRequest,
    TxnResponse,
};
use crate::messages::lease::LeaseGrantRequest;
use crate::messages::lock::{
    CampaignResponse, LeaderKey, LockResponse, ProclaimRequest, ResignRequest, UnlockRequest,
};
use crate::messages::log::Proposal;

/// The time to live of a lease that the client did not bring, in seconds. Nobody renews it.
const OWN_LEASE: i64 = 60;

/// What the contest is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Prize {
    Lock,
    Leadership,
}

/// How far a contender is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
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
pub(super) struct Contest {
    prize: Prize,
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

impl Contest {
    pub(super) fn begin(
        prize: Prize,
        name: Bytes,
        lease: i64,
        value: Bytes,
        scene: Scene<'_>,
    ) -> Result<Step, Status> {
        let (key, created, entered, written) = (Bytes::new(), 0, 0, 0);
        let contest = Self { prize, name, value, lease, key, created, entered, written };
        if lease != 0 {
            return contest.enter(scene);
        }
        let request = LeaseGrantRequest { ttl: OWN_LEASE, id: 0 };
        lease::grant(request, After::Contest(Stage::Leasing, contest), scene)
    }

    /// Writes the key, unless it exists already.
    fn enter(mut self, scene: Scene<'_>) -> Result<Step, Status> {
        let sign = if self.lease < 0 { "-" } else { "" };
        let owner = format!("/{sign}{:x}", self.lease.unsigned_abs());
        self.key = [&self.name, owner.as_bytes()].concat().into();
        let read = RangeRequest { key: self.key.clone(), ..RangeRequest::default() };
        let txn = if_created(&self.key, 0, self.put(), Some(Operation::Range(read)));
        write(Proposal::Txn(txn), After::Contest(Stage::Entering, self), scene)
    }

    fn put(&self) -> Operation {
        let (key, value) = (self.key.clone(), self.value.clone());
        Operation::Put(PutRequest { key, value, lease: self.lease, ..PutRequest::default() })
    }

    /// Goes on after a write.
    pub(super) fn answered(
        mut self,
        stage: Stage,
        outcome: Outcome,
        revision: i64,
        scene: Scene<'_>,
    ) -> Result<Step, Status> {
        if stage == Stage::Entering {
            self.entered = revision;
        }
        match (stage, outcome) {
            (Stage::Leasing, Outcome::LeaseGrant(granted)) => {
                self.lease = granted.id;
                self.enter(scene)
            }
            (Stage::Entering, Outcome::Txn(response)) if response.succeeded => {
                (self.created, self.written) = (revision, revision);
                self.look(scene.view)
            }
            (Stage::Entering, Outcome::Txn(response)) => {
                let own = found(response).ok_or_else(unexpected)?;
                self.created = own.create_revision;
                // If the key never had to wait, no call deletes it. Then this one takes no revision, as
                // in etcd. For a creation that is compacted, see `give_up`.
                let has_waited = |at| matches!(self.predecessor(scene.view, at), Ok(Some(_)));
                let is_shared = [self.created, 0].into_iter().any(has_waited);
                if self.prize == Prize::Lock {
                    self.value = own.value.clone();
                }
                if own.value == self.value && !is_shared {
                    return self.look(scene.view);
                }
                let txn = if_created(&self.key, self.created, self.put(), None);
                write(Proposal::Txn(txn), After::Contest(Stage::Claiming, self), scene)
            }
            (Stage::Claiming, Outcome::Txn(response)) if response.succeeded => {
                self.written = revision;
                self.look(scene.view)
            }
            // The earlier call has deleted the key meanwhile.
            (Stage::Claiming, Outcome::Txn(_)) => self.enter(scene),
            _ => Err(unexpected()),
        }
    }

    /// Looks whether the contender has won.
    pub(super) fn look(self, view: &View) -> Result<Step, Status> {
        let own =
            RangeRequest { key: self.key.clone(), keys_only: true, ..RangeRequest::default() };
        let own = view.keys.range(&own)?;
        if own.kvs.first().is_none_or(|kv| kv.create_revision != self.created) {
            return Err(self.lost());
        }
        // Each waits only for the next older one. So the end of one key wakes one contender.
        Ok(match self.predecessor(view, 0)? {
            Some(older) => Step::Wait(older, Next(After::Contest(Stage::Waiting, self))),
            None => done(self.won(view)),
        })
    }

    /// The next older key at a revision; 0 is the current one.
    fn predecessor(&self, view: &View, revision: i64) -> Result<Option<Bytes>, keyspace::Error> {
        let older = RangeRequest {
            limit: 1,
            revision,
            sort_order: SortOrder::Descend.into(),
            sort_target: SortTarget::Create.into(),
            keys_only: true,
            max_create_revision: self.created - 1,
            ..all_of(&self.name)
        };
        Ok(view.keys.range(&older)?.kvs.into_iter().next().map(|kv| kv.key))
    }

    /// The response has a revision at which this contender is the holder. So the revisions of
    /// successive holders ascend, and clients can fence with them.
    fn won(self, view: &View) -> Answer {
        let at_once = matches!(self.predecessor(view, self.entered), Ok(None));
        let at_entry = at_once || planted!(LockRevisionOfEntry);
        let header = Some(header(view, if at_entry { self.entered } else { view.keys.revision() }));
        let Self { prize, name, key, lease, created: rev, .. } = self;
        match prize {
            Prize::Lock => LockResponse { header, key }.into(),
            Prize::Leadership => {
                let leader = Some(LeaderKey { name, key, rev, lease });
                CampaignResponse { header, leader }.into()
            }
        }
    }

    /// The key is gone, because its lease has ended or because somebody has deleted it.
    const fn lost(&self) -> Status {
        match self.prize {
            Prize::Lock => Status::LOST_LOCK,
            Prize::Leadership => Status::NOT_ELECTED,
        }
    }

    /// Deletes the key, so that it holds nobody up, unless another call may rely on it. That needs no
    /// permission: the client has made it.
    pub(super) fn give_up(&self) -> Ask {
        let key = &self.key;
        let deletion = if planted!(AbandonSharedLock) {
            if_created(key, self.created, delete(key), None)
        } else {
            let is_holder = Compare {
                result: CompareResult::Greater.into(),
                range_end: all_of(&self.name).range_end,
                ..compare(&all_of(&self.name).key, Operand::CreateRevision(self.created - 1))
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
        Ask::Write(Write::by_member(Proposal::Txn(deletion)))
    }
}

/// Releases a lock.
pub(super) fn unlock(request: UnlockRequest, scene: Scene<'_>) -> Result<Step, Status> {
    let request = DeleteRangeRequest { key: request.key, ..DeleteRangeRequest::default() };
    write(Proposal::DeleteRange(request), After::Written(Written::Header), scene)
}

/// Changes the value of a leader.
pub(super) fn proclaim(request: ProclaimRequest, scene: Scene<'_>) -> Result<Step, Status> {
    let LeaderKey { key, rev, lease, .. } = proof(request.leader)?;
    let put = PutRequest { key, value: request.value, lease, ..PutRequest::default() };
    let txn = if_created(&put.key.clone(), rev, Operation::Put(put), None);
    write(Proposal::Txn(txn), After::Written(Written::HeaderOfLeader), scene)
}

/// Gives leadership up. It is no error if the client does not lead any more.
pub(super) fn resign(request: ResignRequest, scene: Scene<'_>) -> Result<Step, Status> {
    let LeaderKey { key, rev, .. } = proof(request.leader)?;
    let txn = if_created(&key, rev, delete(&key), None);
    write(Proposal::Txn(txn), After::Written(Written::Header), scene)
}

fn proof(leader: Option<LeaderKey>) -> Result<LeaderKey, Status> {
    let leader = leader.ok_or(Status::NO_LEADER_KEY)?;
    check_key(&leader.key)?;
    Ok(leader)
}

/// Reads the keys of all contenders for a name.
pub(in crate::api::v3) fn all_of(name: &[u8]) -> RangeRequest {
    // `0` follows the slash.
    let (key, range_end) = ([name, b"/"].concat().into(), [name, b"0"].concat().into());
    RangeRequest { key, range_end, ..RangeRequest::default() }
}

/// Reads the key of the leader of an election at a revision; 0 is the current one.
pub(in crate::api::v3) fn elected(name: &[u8], revision: i64) -> RangeRequest {
    RangeRequest {
        limit: 1,
        revision,
        sort_order: SortOrder::Ascend.into(),
        sort_target: SortTarget::Create.into(),
        ..all_of(name)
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
fn found(response: TxnResponse) -> Option<KeyValue> {
    match response.responses.into_iter().next()?.response? {
        Found::Range(range) => range.kvs.into_iter().next(),
        _ => None,
    }
}
