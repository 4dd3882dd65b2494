//! Read-only requests about v3 users and roles. The caller fills in the response headers.

use alloc::vec;

use bytes::Bytes;

use super::{AuthError, ROOT, UsersImage};
use crate::proto::auth::{
    AuthStatusResponse, Permission, PermissionType, RoleGetResponse, RoleListResponse, RoleRequest,
    UserGetResponse, UserListResponse, UserRequest,
};

impl UsersImage {
    /// Returns whether auth is enabled, and the auth revision.
    pub fn status(&self) -> AuthStatusResponse {
        AuthStatusResponse { header: None, enabled: self.enabled(), auth_revision: self.revision() }
    }

    /// Returns the roles of a user.
    ///
    /// # Errors
    /// There is no such user.
    pub fn user(&self, request: &UserRequest) -> Result<UserGetResponse, AuthError> {
        let user = self.state().user(&request.name)?;
        Ok(UserGetResponse { header: None, roles: user.roles.iter().cloned().collect() })
    }

    /// Lists all users.
    pub fn users(&self) -> UserListResponse {
        UserListResponse { header: None, users: self.state().users.keys().cloned().collect() }
    }

    /// Returns the permissions of a role.
    ///
    /// # Errors
    /// There is no such role. This includes `root`, unless it was added explicitly.
    pub fn role(&self, request: &RoleRequest) -> Result<RoleGetResponse, AuthError> {
        let role = self.state().role(&request.role)?;
        let perm = if request.role == ROOT {
            let perm_type = PermissionType::Readwrite.into();
            vec![Permission { perm_type, key: Bytes::new(), range_end: Bytes::from_static(&[0]) }]
        } else {
            role.to_vec()
        };
        Ok(RoleGetResponse { header: None, perm })
    }

    /// Lists all roles.
    pub fn roles(&self) -> RoleListResponse {
        RoleListResponse { header: None, roles: self.state().roles.keys().cloned().collect() }
    }

    /// Returns the stored hash of a user, even while auth is disabled.
    pub(crate) fn stored_hash(&self, name: &str) -> Option<&str> {
        Some(&self.state().users.get(name)?.password)
    }

    /// Returns the hash that a user's password must match.
    ///
    /// # Errors
    /// - Auth is disabled.
    /// - There is no such user, or it has no password.
    pub(crate) fn password_hash(&self, name: &str) -> Result<&str, AuthError> {
        if !self.enabled() {
            return Err(AuthError::AuthNotEnabled);
        }
        let user = self.state().users.get(name).filter(|user| !user.no_password);
        Ok(&user.ok_or(AuthError::AuthenticationFailed)?.password)
    }
}
