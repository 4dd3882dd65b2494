//! The errors of authentication and authorization in the v3 API.

/// An auth error. Clients match the messages, which are etcd's without the prefix `etcdserver: `.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AuthError {
    /// A new user without a name, or a request without credentials.
    #[error("user name is empty")]
    EmptyUserName,
    /// A new role without a name.
    #[error("role name is empty")]
    EmptyRoleName,
    /// A wrong name or password.
    #[error("authentication failed, invalid user ID or password")]
    AuthenticationFailed,
    /// The change would lock everybody out, or the permission covers no key.
    #[error("invalid auth management")]
    InvalidAuthManagement,
    /// The user's password has changed since the credentials were issued.
    #[error("revision of auth store is old")]
    OldAuthRevision,
    /// A request to grant a permission contains no permission.
    #[error("permission not given")]
    PermissionNotGiven,
    /// The user lacks a permission.
    #[error("permission denied")]
    PermissionDenied,
    /// Auth is enabled only for the v2 API, and the client's v2 roles do not cover all keys.
    #[error(
        "permission denied: auth is on for the v2 API only, and its roles do not give this client \
         all keys (without a password, the role is guest). Turn on auth for the v3 API, or extend \
         the role"
    )]
    DeniedByV2,
    /// Auth is enabled for the v2 API, and the client lacks the v2 role `root`.
    #[error(
        "permission denied: auth is on for the v2 API, so this needs a v2 user with the role root. \
         Send its name and password by HTTP basic authentication, as curl -u does"
    )]
    NeedsV2Root,
    /// Authentication needs a user `root`.
    #[error("root user does not exist")]
    NoRootUser,
    /// Authentication needs a user `root` with the role `root`.
    #[error("root user does not have root role")]
    RootWithoutRole,
    /// The name of the new user is taken.
    #[error("user name already exists")]
    UserExists,
    /// There is no such user.
    #[error("user name not found")]
    UserNotFound,
    /// The name of the new role is taken.
    #[error("role name already exists")]
    RoleExists,
    /// There is no such role.
    #[error("role name not found")]
    RoleNotFound,
    /// The role to revoke is not granted to the user.
    #[error("role is not granted to the user")]
    RoleNotGranted,
    /// The permission to revoke is not granted to the role.
    #[error("permission is not granted to the role")]
    PermissionNotGranted,
    /// A login while auth is disabled.
    #[error("authentication is not enabled")]
    AuthNotEnabled,
    /// The token is unknown or has expired.
    #[error("invalid auth token")]
    InvalidAuthToken,
}

impl AuthError {
    /// Whether the client lacks a permission, which a newer auth state may grant.
    pub(crate) const fn is_denial(self) -> bool {
        matches!(self, Self::PermissionDenied | Self::DeniedByV2 | Self::NeedsV2Root)
    }
}
