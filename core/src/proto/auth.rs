//! The messages of the v3 Auth service: users, roles and permissions.

use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;

use super::ResponseHeader;

/// What a permission allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum PermissionType {
    /// Reading.
    Read = 0,
    /// Writing.
    Write = 1,
    /// Both.
    Readwrite = 2,
}

/// A permission for a range of keys.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Permission {
    /// The kind of access.
    #[prost(enumeration = "PermissionType", tag = "1")]
    pub perm_type: i32,
    /// The first key.
    #[prost(bytes = "bytes", tag = "2")]
    pub key: Bytes,
    /// As in [`RangeRequest`](super::kv::RangeRequest).
    #[prost(bytes = "bytes", tag = "3")]
    pub range_end: Bytes,
}

/// Options of a new user.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct UserAddOptions {
    /// Whether the user has no password, and logs in with a certificate.
    #[prost(bool, tag = "1")]
    pub no_password: bool,
}

/// An auth request without parameters: enable, disable, status, or list users or roles.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct EmptyRequest {}

/// Logs a user in.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct AuthenticateRequest {
    /// The user.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The password.
    #[prost(string, tag = "2")]
    pub password: String,
}

/// The response to an [`AuthenticateRequest`].
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct AuthenticateResponse {
    /// The response header.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// The token for later requests.
    #[prost(string, tag = "2")]
    pub token: String,
}

/// The status of authentication.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct AuthStatusResponse {
    /// The response header.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// Whether authentication is enabled.
    #[prost(bool, tag = "2")]
    pub enabled: bool,
    /// The revision of users, roles and permissions.
    #[prost(uint64, tag = "3")]
    pub auth_revision: u64,
}

/// Adds a user.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct UserAddRequest {
    /// The name.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The password.
    #[prost(string, tag = "2")]
    pub password: String,
    /// Options.
    #[prost(message, optional, tag = "3")]
    pub options: Option<UserAddOptions>,
    /// The hash of the password, instead of the password.
    #[prost(string, tag = "4")]
    pub hashed_password: String,
}

/// Reads or deletes a user.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct UserRequest {
    /// The user.
    #[prost(string, tag = "1")]
    pub name: String,
}

/// Changes a password.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct UserChangePasswordRequest {
    /// The user.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The new password.
    #[prost(string, tag = "2")]
    pub password: String,
    /// The hash of the password, instead of the password.
    #[prost(string, tag = "3")]
    pub hashed_password: String,
}

/// Grants a role to a user. In JSON, the user's field is `user`.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct UserGrantRoleRequest {
    /// The user.
    #[prost(string, tag = "1")]
    pub user: String,
    /// The role.
    #[prost(string, tag = "2")]
    pub role: String,
}

/// Revokes a role from a user. In JSON, the user's field is `name`.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct UserRevokeRoleRequest {
    /// The user.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The role.
    #[prost(string, tag = "2")]
    pub role: String,
}

/// The roles of a user.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct UserGetResponse {
    /// The response header.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// The roles.
    #[prost(string, repeated, tag = "2")]
    pub roles: Vec<String>,
}

/// All users.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct UserListResponse {
    /// The response header.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// The users.
    #[prost(string, repeated, tag = "2")]
    pub users: Vec<String>,
}

/// All roles.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct RoleListResponse {
    /// The response header.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// The roles.
    #[prost(string, repeated, tag = "2")]
    pub roles: Vec<String>,
}

/// Adds a role. In JSON, the role's field is `name`.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct RoleAddRequest {
    /// The role.
    #[prost(string, tag = "1")]
    pub name: String,
}

/// Reads or deletes a role. In JSON, the role's field is `role`.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct RoleRequest {
    /// The role.
    #[prost(string, tag = "1")]
    pub role: String,
}

/// The permissions of a role.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct RoleGetResponse {
    /// The response header.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// The permissions.
    #[prost(message, repeated, tag = "2")]
    pub perm: Vec<Permission>,
}

/// Grants a permission to a role.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct RoleGrantPermissionRequest {
    /// The role.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The permission.
    #[prost(message, optional, tag = "2")]
    pub perm: Option<Permission>,
}

/// Revokes a permission from a role.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct RoleRevokePermissionRequest {
    /// The role.
    #[prost(string, tag = "1")]
    pub role: String,
    /// The first key of the permission.
    #[prost(bytes = "bytes", tag = "2")]
    pub key: Bytes,
    /// The end of the permission's range.
    #[prost(bytes = "bytes", tag = "3")]
    pub range_end: Bytes,
}
