//! Applies changes to the users, roles and permissions of the v3 API.

use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;

use super::role::{RoleEntry, covers_keys};
use super::session::Sessions;
use super::{AuthError, HashRevision, ROOT, Set, UserEntry, Users, UsersState, password};
use crate::proto::auth::{
    Permission, PermissionType, RoleAddRequest, RoleGrantPermissionRequest, RoleRequest,
    RoleRevokePermissionRequest, UserAddRequest, UserChangePasswordRequest, UserGrantRoleRequest,
    UserRequest, UserRevokeRoleRequest,
};
use crate::proto::log::Proposal;

impl Users {
    /// Applies a proposal that changes users, roles or permissions. Returns `None` for any other
    /// proposal. On success, the client's response is an empty message.
    ///
    /// The caller must have [authorized](super::UsersImage::authorize) the proposal and
    /// [hashed](super::password) its password.
    pub fn change(&mut self, proposal: &Proposal) -> Option<Result<(), AuthError>> {
        Some(match proposal {
            Proposal::AuthEnable(_) => self.state_mut().enable(),
            Proposal::AuthDisable(_) => {
                self.state_mut().disable();
                Ok(())
            }
            Proposal::UserAdd(request) => self.state_mut().add_user(request),
            Proposal::UserDelete(request) => self.state_mut().delete_user(request),
            Proposal::UserChangePassword(request) => self.state_mut().change_password(request),
            Proposal::UserGrantRole(request) => self.state_mut().grant_role(request),
            Proposal::UserRevokeRole(request) => self.state_mut().revoke_role(request),
            Proposal::RoleAdd(request) => self.state_mut().add_role(request),
            Proposal::RoleDelete(request) => self.state_mut().delete_role(request),
            Proposal::RoleGrantPermission(request) => self.state_mut().grant_permission(request),
            Proposal::RoleRevokePermission(request) => self.state_mut().revoke_permission(request),
            _ => return None,
        })
    }
}

// Each method validates its request before it changes anything.
impl UsersState {
    fn enable(&mut self) -> Result<(), AuthError> {
        let root = self.users.get(ROOT).ok_or(AuthError::NoRootUser)?;
        if !root.has_role(ROOT) {
            return Err(AuthError::RootWithoutRole);
        }
        // As in etcd, enabling auth does not increment the revision.
        self.enabled = true;
        Ok(())
    }

    fn disable(&mut self) {
        if self.enabled {
            self.enabled = false;
            self.sessions = Sessions::default();
            self.bump_revision();
        }
    }

    pub(super) fn bump_revision(&mut self) {
        self.revision = self.revision.saturating_add(1);
        self.merged_roles = Default::default();
    }

    fn add_user(&mut self, request: &UserAddRequest) -> Result<(), AuthError> {
        let UserAddRequest { name, options, hashed_password, .. } = request;
        if name.is_empty() {
            return Err(AuthError::EmptyUserName);
        }
        if self.users.contains_key(name) {
            return Err(AuthError::UserExists);
        }
        let no_password = options.is_some_and(|options| options.no_password);
        let password = if no_password { String::new() } else { password::decode(hashed_password)? };
        self.bump_revision();
        let password_revision = self.revision;
        let hash_since = HashRevision(password_revision);
        let user = UserEntry {
            password,
            no_password,
            password_revision,
            hash_since,
            roles: Set::default(),
        };
        self.users.insert_mut(name.clone(), user);
        Ok(())
    }

    fn delete_user(&mut self, request: &UserRequest) -> Result<(), AuthError> {
        if self.enabled && request.name == ROOT {
            return Err(AuthError::InvalidAuthManagement);
        }
        for role in &self.user(&request.name)?.roles.clone() {
            self.holders.remove_mut(&(role.clone(), request.name.clone()));
        }
        self.users.remove_mut(&request.name);
        self.bump_revision();
        Ok(())
    }

    fn change_password(&mut self, request: &UserChangePasswordRequest) -> Result<(), AuthError> {
        let mut user = self.user(&request.name)?.clone();
        let hash = (!user.no_password).then(|| password::decode(&request.hashed_password));
        let hash = hash.transpose()?.filter(|hash| *hash != user.password);
        self.bump_revision();
        if let Some(hash) = hash {
            (user.password, user.hash_since) = (hash, HashRevision(self.revision));
        }
        user.password_revision = self.revision;
        self.users.insert_mut(request.name.clone(), user);
        Ok(())
    }

    fn grant_role(&mut self, request: &UserGrantRoleRequest) -> Result<(), AuthError> {
        let mut user = self.user(&request.user)?.clone();
        if request.role != ROOT {
            self.role(&request.role)?;
        }
        // Granting a role twice succeeds, and does not increment the revision.
        if !user.has_role(&request.role) {
            user.roles.insert_mut(request.role.clone());
            self.holders.insert_mut((request.role.clone(), request.user.clone()));
            self.users.insert_mut(request.user.clone(), user);
            self.bump_revision();
        }
        Ok(())
    }

    fn revoke_role(&mut self, request: &UserRevokeRoleRequest) -> Result<(), AuthError> {
        if self.enabled && request.name == ROOT && request.role == ROOT {
            return Err(AuthError::InvalidAuthManagement);
        }
        if !self.user(&request.name)?.has_role(&request.role) {
            return Err(AuthError::RoleNotGranted);
        }
        self.remove_holder(&(request.role.clone(), request.name.clone()));
        self.bump_revision();
        Ok(())
    }

    fn remove_holder(&mut self, holder @ (role, user): &(String, String)) {
        self.holders.remove_mut(holder);
        if let Some(user) = self.users.get_mut(user) {
            user.roles.remove_mut(role);
        }
    }

    fn add_role(&mut self, request: &RoleAddRequest) -> Result<(), AuthError> {
        if request.name.is_empty() {
            return Err(AuthError::EmptyRoleName);
        }
        if self.roles.contains_key(&request.name) {
            return Err(AuthError::RoleExists);
        }
        self.roles.insert_mut(request.name.clone(), RoleEntry::default());
        self.bump_revision();
        Ok(())
    }

    fn delete_role(&mut self, request: &RoleRequest) -> Result<(), AuthError> {
        let name = &request.role;
        if self.enabled && name == ROOT {
            return Err(AuthError::InvalidAuthManagement);
        }
        if !self.roles.remove_mut(name) {
            return Err(AuthError::RoleNotFound);
        }
        let holders = self.holders.range((name.clone(), String::new())..);
        let holders: Vec<_> = holders.take_while(|(role, _)| role == name).cloned().collect();
        for holder in &holders {
            self.remove_holder(holder);
        }
        self.bump_revision();
        Ok(())
    }

    fn grant_permission(&mut self, request: &RoleGrantPermissionRequest) -> Result<(), AuthError> {
        let Permission { perm_type, key, range_end } =
            request.perm.as_ref().ok_or(AuthError::PermissionNotGiven)?;
        let role = self.role(&request.name)?;
        if !covers_keys(key, range_end) || !PermissionType::is_valid(*perm_type) {
            return Err(AuthError::InvalidAuthManagement);
        }
        // Copy the keys, so that the permission does not keep the whole log entry in memory.
        let [key, range_end] = [key, range_end].map(|bytes| Bytes::copy_from_slice(bytes));
        let role = role.with(Permission { perm_type: *perm_type, key, range_end });
        self.roles.insert_mut(request.name.clone(), role);
        self.bump_revision();
        Ok(())
    }

    fn revoke_permission(
        &mut self,
        request: &RoleRevokePermissionRequest,
    ) -> Result<(), AuthError> {
        let role = self.role(&request.role)?.without(&request.key, &request.range_end);
        let role = role.ok_or(AuthError::PermissionNotGranted)?;
        self.roles.insert_mut(request.role.clone(), role);
        self.bump_revision();
        Ok(())
    }

    pub(super) fn user(&self, name: &str) -> Result<&UserEntry, AuthError> {
        self.users.get(name).ok_or(AuthError::UserNotFound)
    }

    pub(super) fn role(&self, name: &str) -> Result<&RoleEntry, AuthError> {
        self.roles.get(name).ok_or(AuthError::RoleNotFound)
    }
}
