//! Applies v3 requests by etcd's rules (`etcdserver/apply`): the role `root`, then the alarms, then
//! the permissions for keys, then the request itself.

use std::sync::Arc;

use quorate_core::api::v3::{GrpcCode, RpcResponse, Status};
use quorate_core::proto::auth::AuthenticateResponse;
use quorate_core::proto::auth::PermissionType::{Read, Write};
use quorate_core::proto::kv::{DeleteRangeRequest, Operation, PutRequest, RequestOp, TxnRequest};
use quorate_core::proto::lease::LeaseGrantRequest;
use quorate_core::proto::log::{Proposal, RequestHeader};
use quorate_core::proto::maintenance::{AlarmAction, AlarmType, HeaderResponse};

use super::state::{Applied, Effect};
use super::users::OPEN_END;
use super::{EtcdState, Fatal, Release};

impl EtcdState {
    pub(super) fn apply_v3(
        &mut self,
        header: &RequestHeader,
        mut proposal: Proposal,
    ) -> Result<Applied, Fatal> {
        if let Proposal::Txn(txn) = &mut proposal
            && self.cluster().version.as_deref() != Some("3.7.0")
        {
            // Nested reads stay.
            let is_kept = |op: &RequestOp| !matches!(op.request, Some(Operation::Range(_)));
            txn.success.retain(is_kept);
            txn.failure.retain(is_kept);
        }
        let mut effect = Effect::None;
        let mut result =
            self.admit(header, &proposal).and_then(|()| self.execute(&proposal, &mut effect));
        if let (Proposal::Txn(txn), Ok(RpcResponse::Txn(response))) = (&proposal, &result) {
            check_kept_values(if response.succeeded { &txn.success } else { &txn.failure })?;
        }
        if let Some(header) = result.as_mut().ok().and_then(RpcResponse::header_mut) {
            header.revision = self.keys.as_image().revision();
        }
        Ok(Applied { id: header.id, result, effect })
    }

    fn admit(&self, header: &RequestHeader, proposal: &Proposal) -> Result<(), Status> {
        // 3.5 replaces its checks of permissions by those of an alarm, while that is active.
        let checks_rights = self.release >= Release::V3_6 || self.alarms.is_empty();
        let (writes, grows) = match proposal {
            Proposal::Put(_) | Proposal::LeaseGrant(_) => (true, true),
            Proposal::Txn(txn) => (true, has_put(txn)),
            Proposal::DeleteRange(_) | Proposal::Compaction(_) | Proposal::LeaseRevoke(_) => {
                (true, false)
            }
            Proposal::Range(_)
            | Proposal::Alarm(_)
            | Proposal::LeaseCheckpoint(_)
            | Proposal::Authenticate(_)
            | Proposal::UserGet(_)
            | Proposal::RoleGet(_) => return Ok(()),
            _ if checks_rights => return self.auth.check_admin(header),
            _ => return Ok(()),
        };
        let has_alarm = |kind: AlarmType| self.alarms.iter().any(|alarm| alarm.1 == kind as i32);
        if writes && has_alarm(AlarmType::Corrupt) {
            return Err(Status::new(GrpcCode::DataLoss, "corrupt cluster"));
        }
        if grows && has_alarm(AlarmType::Nospace) {
            return Err(Status::new(GrpcCode::ResourceExhausted, "database space exceeded"));
        }
        match proposal {
            _ if !checks_rights => Ok(()),
            Proposal::Put(put) => self.check_put(header, put),
            Proposal::DeleteRange(delete) => self.check_delete(header, delete),
            Proposal::Txn(txn) => self.check_txn(header, txn),
            Proposal::LeaseRevoke(revoke) => self.check_lease(header, revoke.id),
            _ => Ok(()),
        }
    }

    fn check_put(&self, header: &RequestHeader, put: &PutRequest) -> Result<(), Status> {
        self.auth.check_keys(header, Write, &put.key, &[])?;
        self.check_lease(header, put.lease)?;
        if put.prev_kv { self.auth.check_keys(header, Read, &put.key, &[]) } else { Ok(()) }
    }

    fn check_delete(
        &self,
        header: &RequestHeader,
        delete: &DeleteRangeRequest,
    ) -> Result<(), Status> {
        let check = |access| self.auth.check_keys(header, access, &delete.key, &delete.range_end);
        check(Write)?;
        if delete.prev_kv { check(Read) } else { Ok(()) }
    }

    /// Using or revoking a lease needs the right to write each of its keys.
    fn check_lease(&self, header: &RequestHeader, id: i64) -> Result<(), Status> {
        let lease = self.keys.as_image().lease(id);
        let Some(lease) = lease.filter(|_| self.auth.check_admin(header).is_err()) else {
            return Ok(());
        };
        lease.raw_keys().try_for_each(|key| self.auth.check_keys(header, Write, key, &[]))
    }

    fn check_txn(&self, header: &RequestHeader, txn: &TxnRequest) -> Result<(), Status> {
        for compare in &txn.compare {
            self.auth.check_keys(header, Read, &compare.key, &compare.range_end)?;
        }
        operations(txn).try_for_each(|operation| match operation {
            Operation::Range(range) => {
                self.auth.check_keys(header, Read, &range.key, &range.range_end)
            }
            Operation::Put(put) => self.check_put(header, put),
            Operation::DeleteRange(delete) => self.check_delete(header, delete),
            Operation::Txn(nested) => self.check_txn(header, nested),
        })
    }

    fn execute(&mut self, proposal: &Proposal, effect: &mut Effect) -> Result<RpcResponse, Status> {
        match proposal {
            Proposal::Put(put) => return Ok(self.keys.put(put)?.response.into()),
            Proposal::DeleteRange(delete) => {
                return Ok(self.keys.delete_range(delete).response.into());
            }
            Proposal::Txn(txn) => return Ok(self.keys.txn(txn)?.response.into()),
            Proposal::Compaction(compaction) => {
                self.keys.compact(compaction)?;
                self.keys.sweep(usize::MAX);
            }
            Proposal::LeaseGrant(grant) => {
                let ttl = grant.ttl.max(self.min_ttl);
                let response = self.keys.grant(&LeaseGrantRequest { ttl, ..*grant })?;
                *effect = Effect::LeaseGranted(grant.id);
                return Ok(response.into());
            }
            Proposal::LeaseRevoke(revoke) => drop(self.keys.revoke(revoke)?),
            Proposal::LeaseCheckpoint(checkpoints) => self.keys.checkpoint(checkpoints),
            Proposal::Alarm(request) => {
                let alarm = (request.member_id, request.alarm);
                match request.action() {
                    AlarmAction::Activate if request.alarm != 0 => drop(self.alarms.insert(alarm)),
                    AlarmAction::Deactivate => drop(self.alarms.remove(&alarm)),
                    _ => {}
                }
            }
            Proposal::Authenticate(login) => {
                self.auth.login_user(&login.name)?;
                // The consistent index has not advanced to this entry yet.
                let token = format!("{}.{}", login.simple_token, self.applied.index - 1);
                *effect = Effect::Login { token: token.clone(), user: login.name.clone() };
                return Ok(AuthenticateResponse { header: None, token }.into());
            }
            Proposal::Range(_)
            | Proposal::UserGet(_)
            | Proposal::UserList(_)
            | Proposal::RoleGet(_)
            | Proposal::RoleList(_) => {}
            change => {
                Arc::make_mut(&mut self.auth).change(change)?;
                *effect = match change {
                    Proposal::AuthDisable(_) => Effect::Logout(None),
                    Proposal::UserDelete(user) => Effect::Logout(Some(user.name.clone())),
                    Proposal::UserChangePassword(user) => Effect::Logout(Some(user.name.clone())),
                    _ => Effect::None,
                };
            }
        }
        Ok(HeaderResponse::default().into())
    }
}

/// The operations of both branches.
fn operations(txn: &TxnRequest) -> impl Iterator<Item = &Operation> {
    txn.success.iter().chain(&txn.failure).filter_map(|op| op.request.as_ref())
}

fn has_put(txn: &TxnRequest) -> bool {
    operations(txn).any(|operation| match operation {
        Operation::Put(_) => true,
        Operation::Txn(nested) => has_put(nested),
        Operation::Range(_) | Operation::DeleteRange(_) => false,
    })
}

/// etcd's check for overlapping writes misses a deletion without an end. A later put of the same
/// branch then finds no value to keep.
fn check_kept_values(branch: &[RequestOp]) -> Result<(), Fatal> {
    let mut deleted_from = Vec::new();
    for operation in branch.iter().filter_map(|op| op.request.as_ref()) {
        match operation {
            Operation::DeleteRange(delete) if delete.range_end == OPEN_END => {
                deleted_from.push(&delete.key);
            }
            Operation::Put(put)
                if (put.ignore_value || put.ignore_lease)
                    && deleted_from.iter().any(|first| **first <= put.key) =>
            {
                return Err(Fatal::new("a transaction keeps the value of a key that it deleted"));
            }
            _ => {}
        }
    }
    Ok(())
}
