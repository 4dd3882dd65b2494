//! A model of how committed v3 entries are admitted and applied.
//!
//! It decides by itself which entries take effect. For their effect on keys and leases, it uses a
//! keyspace of the core that is never swept, saved or loaded.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_core::api::v3::{RpcError, RpcResponse};
use quorate_core::proto::auth::{AuthenticateResponse, UserAddRequest, UserChangePasswordRequest};
use quorate_core::proto::kv::{Operation, TxnRequest};
use quorate_core::proto::log::{Proposal, RequestHeader};
use quorate_core::proto::maintenance::{
    AlarmAction, AlarmMember, AlarmRequest, AlarmResponse, AlarmType, HeaderResponse,
};
use quorate_core::state::v2::auth::password::verify;
use quorate_core::state::v3::keyspace::Keyspace;

use super::is_internal;
use super::users::{Users, operations, require};
use crate::environment::etcd::fake_hash;
use crate::environment::requests::v3::{COMPACTION_KEY, PASSWORDS};

/// The v3 state after an entry. Cloning is O(1).
#[derive(Clone, Debug, Default)]
pub(super) struct State {
    pub(super) users: Arc<Users>,
    /// Whether each active alarm is automatic, by member ID and alarm type.
    pub(super) alarms: Arc<BTreeMap<(u64, i32), bool>>,
    pub(super) keys: Keyspace,
}

impl State {
    pub(super) fn alarms(&self) -> impl Iterator<Item = AlarmMember> {
        self.alarms.keys().map(|&(member_id, alarm)| AlarmMember { member_id, alarm })
    }

    fn has_alarm(&self, kind: AlarmType) -> bool {
        self.alarms().any(|alarm| alarm.alarm() == kind)
    }

    pub(super) fn authorize(
        &self,
        caller: &RequestHeader,
        proposal: &Proposal,
    ) -> Result<(), RpcError> {
        let is_allowed = self.users.rights(caller)?.allows(proposal, self.keys.as_image());
        require(is_allowed, RpcError::PermissionDenied)
    }

    fn admit(&self, caller: &RequestHeader, proposal: &Proposal) -> Result<(), RpcError> {
        match proposal {
            Proposal::LeaseCheckpoint(_) | Proposal::Authenticate(_) => Ok(()),
            // An administrator needs these to disarm an alarm.
            Proposal::Alarm(_) | Proposal::Sessions(_) | Proposal::UserChangePassword(_) => {
                self.authorize(caller, proposal)
            }
            _ => {
                self.authorize(caller, proposal)?;
                require(!self.has_alarm(AlarmType::Corrupt), RpcError::Corrupt)?;
                require(!self.has_alarm(AlarmType::Nospace) || !grows(proposal), RpcError::NoSpace)
            }
        }
    }

    /// Applies the entry at `index`, and returns the response without a header.
    pub(super) fn apply(
        &mut self,
        index: u64,
        caller: &RequestHeader,
        proposal: &Proposal,
    ) -> Result<RpcResponse, RpcError> {
        self.admit(caller, proposal)?;
        let Self { users, keys, .. } = self;
        match proposal {
            Proposal::Put(put) => return Ok(keys.put(put)?.response.into()),
            Proposal::DeleteRange(delete) => return Ok(keys.delete_range(delete).response.into()),
            Proposal::Txn(txn) => return Ok(keys.txn(txn)?.response.into()),
            Proposal::Compaction(compaction) => return Ok(keys.compact(compaction)?.into()),
            Proposal::LeaseGrant(grant) => return Ok(keys.grant(grant)?.into()),
            Proposal::LeaseRevoke(revoke) => return Ok(keys.revoke(revoke)?.response.into()),
            Proposal::Alarm(request) => {
                let alarms = self.change_alarms(*request, is_internal(caller));
                return Ok(AlarmResponse { header: None, alarms }.into());
            }
            Proposal::Authenticate(login) => {
                let token = Arc::make_mut(users).log_in(login, caller.auth_revision, index)?;
                return Ok(AuthenticateResponse { header: None, token }.into());
            }
            Proposal::LeaseCheckpoint(checkpoint) => keys.checkpoint(checkpoint),
            Proposal::Sessions(used) => Arc::make_mut(users).renew(used),
            change => Arc::make_mut(users).change(change)?,
        }
        Ok(HeaderResponse::default().into())
    }

    /// Returns the alarms that the request lists or affects.
    fn change_alarms(&mut self, request: AlarmRequest, is_automatic: bool) -> Vec<AlarmMember> {
        let AlarmRequest { member_id, alarm, .. } = request;
        let has_type = request.alarm() != AlarmType::None;
        let alarms = Arc::make_mut(&mut self.alarms);
        let is_affected = match request.action() {
            AlarmAction::Get => {
                return self.alarms().filter(|it| !has_type || it.alarm == alarm).collect();
            }
            AlarmAction::Activate if has_type => {
                *alarms.entry((member_id, alarm)).or_insert(true) &= is_automatic;
                true
            }
            AlarmAction::Activate => false,
            AlarmAction::Deactivate => alarms.remove(&(member_id, alarm)).is_some(),
        };
        is_affected.then_some(AlarmMember { member_id, alarm }).into_iter().collect()
    }
}

/// Whether a full store refuses a request.
pub(super) fn grows(proposal: &Proposal) -> bool {
    fn has_put(txn: &TxnRequest) -> bool {
        operations(txn).any(|operation| match operation {
            Operation::Put(put) => put.key != COMPACTION_KEY || put.value.len() > 32,
            Operation::Txn(nested) => has_put(nested),
            Operation::Range(_) | Operation::DeleteRange(_) => false,
        })
    }
    match proposal {
        Proposal::Put(_) | Proposal::LeaseGrant(_) => true,
        Proposal::Txn(txn) => has_put(txn),
        _ => false,
    }
}

/// Replaces the password hash in a logged proposal with the password that the client has sent.
///
/// # Errors
/// The entry has a plaintext password, or a hash of no client's password.
pub(super) fn recover_password(proposal: &mut Proposal) -> Result<(), &'static str> {
    let (password, hash) = match proposal {
        Proposal::UserAdd(UserAddRequest { password, hashed_password, .. })
        | Proposal::UserChangePassword(UserChangePasswordRequest {
            password,
            hashed_password,
            ..
        }) => (password, std::mem::take(hashed_password)),
        Proposal::Authenticate(login) => (&mut login.password, String::new()),
        _ => return Ok(()),
    };
    if !password.is_empty() {
        return Err("the log has a plaintext password");
    }
    if !hash.is_empty() {
        let hash = STANDARD.decode(hash).unwrap_or_default();
        let hash = String::from_utf8_lossy(&hash);
        let fake = PASSWORDS.into_iter().find(|it| hash == fake_hash(it));
        let found = fake.or_else(|| PASSWORDS.into_iter().find(|it| verify(it, &hash)));
        found.ok_or("the log has the hash of an unknown password")?.clone_into(password);
    }
    Ok(())
}
