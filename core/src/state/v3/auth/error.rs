//! Why a request is refused.

/// Why a request is refused. Clients match the texts, which are those of etcd without its prefix
/// `etcdserver: `.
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
    /// The user has got another password since the credentials were issued.
    #[error("revision of auth store is old")]
    OldAuthRevision,
    /// The request to grant a permission names none.
    #[error("permission not given")]
    PermissionNotGiven,
    /// The user lacks a permission.
    #[error("permission denied")]
    PermissionDenied,
    /// Only the v2 API has authentication on, and its roles do not give the client all keys.
    #[error(
        "permission denied: auth is on for the v2 API only, and its roles do not give this client \
         all keys (without a password, the role is guest). Turn on auth for the v3 API, or extend \
         the role"
    )]
    DeniedByV2,
    /// The v2 API has authentication on, and the client is not its root.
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
    /// The user does not have the role that it would lose.
    #[error("role is not granted to the user")]
    RoleNotGranted,
    /// The role does not have the permission that it would lose.
    #[error("permission is not granted to the role")]
    PermissionNotGranted,
    /// A login while authentication is off.
    #[error("authentication is not enabled")]
    AuthNotEnabled,
    /// The token is unknown, or its session has ended.
    #[error("invalid auth token")]
    InvalidAuthToken,
}

impl AuthError {
    /// Whether the client lacks a permission. A newer state may have it.
    pub const fn is_denial(self) -> bool {
        matches!(self, Self::PermissionDenied | Self::DeniedByV2 | Self::NeedsV2Root)
    }
}
