//! Helpers for the tests of v3 auth.

mod jwt;
mod permissions;
mod recorded;
mod sessions;
mod state;

use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use bytes::Bytes;
use proptest::prelude::*;

use super::*;
use crate::proto::auth::{
    EmptyRequest, Permission, PermissionType, RoleAddRequest, RoleGrantPermissionRequest,
    RoleRequest, RoleRevokePermissionRequest, UserAddOptions, UserAddRequest,
    UserChangePasswordRequest, UserGrantRoleRequest, UserRequest, UserRevokeRoleRequest,
};
use crate::proto::log::Proposal;

/// Applies a change, using the password as its own hash.
fn change(users: &mut Users, mut proposal: Proposal) -> Result<(), AuthError> {
    if let Some(password) = password::take(&mut proposal) {
        password::set_hash(&mut proposal, &password);
    }
    users.change(&proposal).expect("a change of users or roles")
}

fn add_user(name: &str, password: &str) -> Proposal {
    Proposal::UserAdd(UserAddRequest {
        name: name.into(),
        password: password.into(),
        ..UserAddRequest::default()
    })
}

fn delete_user(name: &str) -> Proposal {
    Proposal::UserDelete(UserRequest { name: name.to_string() })
}

fn change_password(name: &str, password: &str) -> Proposal {
    let [name, password] = [name, password].map(String::from);
    let request = UserChangePasswordRequest { name, password, hashed_password: String::new() };
    Proposal::UserChangePassword(request)
}

fn grant_role(user: &str, role: &str) -> Proposal {
    Proposal::UserGrantRole(UserGrantRoleRequest { user: user.into(), role: role.into() })
}

fn revoke_role(name: &str, role: &str) -> Proposal {
    Proposal::UserRevokeRole(UserRevokeRoleRequest { name: name.into(), role: role.into() })
}

fn add_role(name: &str) -> Proposal {
    Proposal::RoleAdd(RoleAddRequest { name: name.to_string() })
}

fn delete_role(role: &str) -> Proposal {
    Proposal::RoleDelete(RoleRequest { role: role.to_string() })
}

fn grant(role: &str, perm_type: PermissionType, key: &[u8], range_end: &[u8]) -> Proposal {
    let [key, range_end] = [key, range_end].map(Bytes::copy_from_slice);
    let perm = Some(Permission { perm_type: perm_type.into(), key, range_end });
    Proposal::RoleGrantPermission(RoleGrantPermissionRequest { name: role.to_string(), perm })
}

fn revoke(role: &str, key: &[u8], range_end: &[u8]) -> Proposal {
    let [key, range_end] = [key, range_end].map(Bytes::copy_from_slice);
    let role = role.to_string();
    Proposal::RoleRevokePermission(RoleRevokePermissionRequest { role, key, range_end })
}

const ENABLE: Proposal = Proposal::AuthEnable(EmptyRequest {});
const DISABLE: Proposal = Proposal::AuthDisable(EmptyRequest {});

/// Applies `changes`, then enables auth.
fn users_with_auth_enabled(changes: impl IntoIterator<Item = Proposal>) -> Users {
    let mut users = Users::new();
    let root = [add_user(ROOT, "root's"), grant_role(ROOT, ROOT)];
    for proposal in root.into_iter().chain(changes).chain([ENABLE]) {
        assert_eq!(change(&mut users, proposal), Ok(()));
    }
    users
}

/// Generates short keys, many of which are adjacent.
fn any_key() -> impl Strategy<Value = Vec<u8>> {
    prop::collection::vec(0..3_u8, 0..4)
}

fn any_access() -> impl Strategy<Value = PermissionType> {
    prop::sample::select(&[PermissionType::Read, PermissionType::Write, PermissionType::Readwrite])
}
