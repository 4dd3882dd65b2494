//! Proposes a write in a migrating cluster, whose members apply it by etcd's rules.
//!
//! Those rules are more lenient than Quorate's, and differ between patch releases of etcd. So this
//! module makes Quorate's further checks first, and then proposes an entry that every release
//! treats alike:
//!
//! - The entry names the auth revision of the view that authorized it. If users or roles change
//!   before it is applied, all members refuse it, and the write is proposed once more.
//! - A write that an up-to-date view has authorized is proposed as `root`, which no member refuses.
//! - A transaction whose nested operations or ranges matter gets an [envelope](envelop).

use alloc::boxed::Box;
use alloc::vec;

use bytes::Bytes;

use super::{Awaiting, CallContext, CallStep, ask_node, unexpected};
use crate::api::v3::{RpcError, Status};
use crate::interface::View;
use crate::interface::v3::{NodeError, NodeRequest, NodeResponse, WriteOutcome, WriteRequest};
use crate::proto::auth::{PermissionType, RoleGrantPermissionRequest, RoleRequest};
use crate::proto::kv::{
    DeleteRangeRequest, OpResponse, Operation, PutRequest, RequestOp, TxnRequest,
};
use crate::proto::log::{Proposal, RequestHeader};
use crate::proto::maintenance::AlarmType;
use crate::state::machine::{Rules, has_put};
use crate::state::v3::auth::{AuthError, covers_keys};

/// Whether a view has all changes that were acknowledged before the call began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ViewAge {
    Latest,
    Unknown,
}

/// Proposes a write that `caller` may make according to the view.
pub(super) fn propose(
    proposal: Proposal,
    awaiting: Awaiting,
    caller: &RequestHeader,
    age: ViewAge,
    context: CallContext<'_>,
) -> Result<CallStep, Status> {
    // No member checks the user of an alarm, and one as `root` would count as automatic.
    let is_alarm = matches!(proposal, Proposal::Alarm(_));
    if age == ViewAge::Unknown && !is_alarm && needs_latest_view(&proposal, context) {
        let awaiting = Awaiting::ViewForWrite(Box::new((proposal, awaiting)));
        return Ok(ask_node(NodeRequest::Latest, awaiting));
    }
    check(&proposal, context.view)?;
    let entry = match &proposal {
        Proposal::Txn(txn) if needs_envelope(txn) => Proposal::Txn(envelop(txn.clone())),
        other => other.clone(),
    };
    let write = if age == ViewAge::Latest && !is_alarm {
        WriteRequest::internal(entry)
    } else {
        // Enabling auth does not increment the revision, but it makes all members refuse 0.
        let users = &context.view.users;
        let auth_revision = if users.enabled() { users.revision() } else { 0 };
        WriteRequest { proposal: entry, user: caller.username.clone(), auth_revision }
    };
    let awaiting = Awaiting::WrittenAmongEtcd(Box::new((proposal, awaiting)));
    Ok(ask_node(NodeRequest::Write(write), awaiting))
}

/// Returns the response that `proposal` itself would have got, had it no envelope.
pub(super) fn unwrap_response(
    proposal: &Proposal,
    response: NodeResponse,
) -> Result<NodeResponse, Status> {
    match (proposal, response) {
        (
            Proposal::Txn(txn),
            NodeResponse::Written { outcome: WriteOutcome::Txn(outer), revision },
        ) if needs_envelope(txn) => {
            let inner = outer.responses.into_iter().next().and_then(|first| first.response);
            let Some(OpResponse::Txn(inner)) = inner else { return Err(unexpected()) };
            Ok(NodeResponse::Written { outcome: WriteOutcome::Txn(inner), revision })
        }
        (_, response) => Ok(response),
    }
}

/// Whether the members could disagree on the user's permissions, although the auth revision is
/// unchanged. During an alarm, etcd 3.5 checks them only if it has restarted since. And only its
/// later patch releases check the other keys of a lease in a transaction, or anything in an
/// envelope. They may refuse an inverted range there, although this member has permitted it.
fn needs_latest_view(proposal: &Proposal, context: CallContext<'_>) -> bool {
    let is_limited = || {
        context.view.users.enabled()
            && context.permissions().and_then(|user| user.may_administer()).is_err()
    };
    let is_checked_unevenly = |txn| needs_envelope(txn) || has_put(txn, |put| put.lease != 0);
    context.view.alarms.iter().next().is_some()
        || matches!(proposal, Proposal::Txn(txn) if is_limited() && is_checked_unevenly(txn))
}

/// Refuses what Quorate refuses when it applies an entry, and what makes etcd panic.
fn check(proposal: &Proposal, view: &View) -> Result<(), Status> {
    if view.alarms.has(AlarmType::Corrupt) && Rules::Quorate.refuses_if_corrupt(proposal) {
        return Err(NodeError::Corrupt.into());
    }
    match proposal {
        Proposal::RoleGrantPermission(RoleGrantPermissionRequest { name, perm: Some(perm) })
            if !PermissionType::is_valid(perm.perm_type)
                || !covers_keys(&perm.key, &perm.range_end) =>
        {
            view.users.role(&RoleRequest { role: name.clone() })?;
            Err(AuthError::InvalidAuthManagement.into())
        }
        Proposal::Txn(txn) => Ok(check_overlaps(txn, None).map(drop)?),
        _ => Ok(()),
    }
}

/// Refuses a put of a key which the transaction may have deleted. etcd's check for overlaps misses
/// deletions without an end. All its members then exit: at once if the put keeps the value or lease,
/// and otherwise when they read the key after a compaction to this very revision.
///
/// `deleted_from` is the lowest key of such a deletion before `txn`. Returns the one after it.
fn check_overlaps<'a>(
    txn: &'a TxnRequest,
    deleted_from: Option<&'a Bytes>,
) -> Result<Option<&'a Bytes>, RpcError> {
    let lowest =
        |one: Option<&'a Bytes>, other: Option<&'a Bytes>| one.into_iter().chain(other).min();
    let check_branch = |branch: &'a [RequestOp]| {
        branch.iter().try_fold(deleted_from, |from, operation| match &operation.request {
            Some(Operation::Put(put)) if from.is_some_and(|from| *from <= put.key) => {
                Err(RpcError::DuplicateKey)
            }
            Some(Operation::DeleteRange(delete)) if *delete.range_end == [0] => {
                Ok(lowest(from, Some(&delete.key)))
            }
            Some(Operation::Txn(nested)) => check_overlaps(nested, from),
            _ => Ok(from),
        })
    };
    Ok(lowest(check_branch(&txn.success)?, check_branch(&txn.failure)?))
}

fn operations(txn: &TxnRequest) -> impl Iterator<Item = &Operation> {
    txn.success.iter().chain(&txn.failure).filter_map(|operation| operation.request.as_ref())
}

fn needs_envelope(txn: &TxnRequest) -> bool {
    operations(txn).any(|operation| match operation {
        Operation::Txn(_) => true,
        Operation::Range(range) => range.revision != 0,
        Operation::Put(_) | Operation::DeleteRange(_) => false,
    })
}

/// Nests a transaction in one without compares, whose `failure` branch thus never runs.
///
/// etcd skips only the ranges that are not nested, so a compacted revision now fails on all
/// members. Its earlier patch releases ignore nested operations when they check the auth revision
/// and the alarm `NOSPACE`. So the `failure` branch repeats a write, where they do see it.
fn envelop(txn: TxnRequest) -> TxnRequest {
    let mut write = None;
    let mut stack = vec![&txn];
    while let Some(nested) = stack.pop() {
        for operation in operations(nested) {
            match operation {
                Operation::Put(PutRequest { key, .. }) => {
                    let put = PutRequest { key: key.clone(), ..PutRequest::default() };
                    write = Some(Operation::Put(put));
                }
                Operation::DeleteRange(delete) if write.is_none() => {
                    let delete = DeleteRangeRequest { prev_kv: false, ..delete.clone() };
                    write = Some(Operation::DeleteRange(delete));
                }
                Operation::Txn(nested) => stack.push(nested),
                Operation::DeleteRange(_) | Operation::Range(_) => {}
            }
        }
    }
    let request = |operation| RequestOp { request: Some(operation) };
    TxnRequest {
        compare: vec![],
        success: vec![request(Operation::Txn(txn))],
        failure: write.into_iter().map(request).collect(),
    }
}

#[cfg(test)]
mod tests;
