//! etcd's rules for users and permissions, which a migrating cluster follows.
//!
//! Source: `server/auth/store.go` and `apply_auth.go` of etcd 3.5.33 and 3.6.14.

use alloc::vec::Vec;

use bytes::Bytes;

use super::inverted_range::TreeOrder;
use super::role::covers_keys;
use super::session::Sessions;
use super::{AuthError, UserEntry, Users, UsersImage};
use crate::proto::auth::{Permission, RoleGrantPermissionRequest};
use crate::proto::log::{Proposal, RequestHeader};

impl UsersImage {
    /// Like [`authorize`](Self::authorize), as an etcd member without a waiting client does it.
    pub(crate) fn authorize_as_etcd<K>(
        &self,
        caller: &RequestHeader,
        proposal: &Proposal,
        is_before_3_7: bool,
        keys_of: impl Fn(i64) -> K,
    ) -> Result<(), AuthError>
    where
        K: IntoIterator<Item: AsRef<[u8]>>,
    {
        let order = if is_before_3_7 { TreeOrder::Key } else { TreeOrder::KeyThenEnd };
        if !self.enabled() {
            return Ok(());
        }
        let permissions = self.permissions_in_etcd(&caller.username, order);
        // Any change of a user or role invalidates the requests for keys that are on their way.
        let for_keys = || match &permissions {
            Ok(_) if caller.auth_revision < self.revision() => Err(AuthError::OldAuthRevision),
            permissions => permissions.as_ref().map_err(|error| *error),
        };
        let as_root = || permissions.as_ref().map_err(|error| *error)?.may_administer();
        match proposal {
            Proposal::Txn(txn) if is_before_3_7 => {
                for_keys()?.may_txn_without_direct_ranges(txn, keys_of)
            }
            Proposal::Put(_) | Proposal::DeleteRange(_) | Proposal::Txn(_) => {
                for_keys()?.may_propose(proposal, keys_of)
            }
            Proposal::LeaseRevoke(request) => {
                let mut keys = keys_of(request.id).into_iter().peekable();
                if keys.peek().is_none() || as_root().is_ok() {
                    return Ok(());
                }
                for_keys()?.may_write_each(keys)
            }
            Proposal::Compaction(_)
            | Proposal::LeaseGrant(_)
            | Proposal::Alarm(_)
            | Proposal::Authenticate(_) => Ok(()),
            _ => as_root(),
        }
    }

    /// Returns the users with each role in Quorate's form, which earlier releases require.
    #[must_use]
    pub(crate) fn with_normalized_roles(&self) -> Self {
        let mut state = self.state().clone();
        for (name, role) in &self.state().roles {
            state.roles.insert_mut(name.clone(), role.normalized());
        }
        Self::new(state)
    }
}

impl Users {
    /// Grants a permission. Unlike Quorate, etcd stores one of an unknown type.
    pub(crate) fn grant_permission_as_etcd(
        &mut self,
        request: &RoleGrantPermissionRequest,
    ) -> Result<(), AuthError> {
        let Permission { perm_type, key, range_end } =
            request.perm.as_ref().ok_or(AuthError::PermissionNotGiven)?;
        let role = self.as_image().state().role(&request.name)?;
        if !covers_keys(key, range_end) {
            return Err(AuthError::InvalidAuthManagement);
        }
        // Copy the keys, so that the permission does not keep the whole log entry in memory.
        let [key, range_end] = [key, range_end].map(|bytes| Bytes::copy_from_slice(bytes));
        let role = role.with_as_in_etcd(Permission { perm_type: *perm_type, key, range_end });
        let state = self.state_mut();
        state.roles.insert_mut(request.name.clone(), role);
        state.bump_revision();
        Ok(())
    }

    /// Makes the state equal on all members. Until now, each had its own sessions, and one that
    /// loaded a snapshot of etcd did not know when the passwords were set. So all session tokens,
    /// and the JWTs of earlier auth revisions, become invalid.
    pub(crate) fn end_migration(&mut self) {
        self.image = self.image.with_normalized_roles();
        let state = self.state_mut();
        state.sessions = Sessions::default();
        let users: Vec<_> =
            state.users.iter().map(|(name, user)| (name.clone(), user.clone())).collect();
        for (name, user) in users {
            state.users.insert_mut(name, UserEntry { password_revision: state.revision, ..user });
        }
    }
}
