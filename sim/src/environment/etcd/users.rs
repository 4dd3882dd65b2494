//! etcd's users, roles and permissions (`server/auth`).

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_core::api::v3::{GrpcCode, Status};
use quorate_core::base::go_sort;
use quorate_core::proto::auth::{Permission, PermissionType, UserAddOptions};
use quorate_core::proto::log::{Proposal, RequestHeader};

/// The name of the administrator, and of the role that allows everything.
pub(super) const ROOT: &str = "root";

/// The range end that means "all keys from the first one on".
pub(super) const OPEN_END: &[u8] = &[0];

/// `authpb.User`
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct User {
    #[prost(string, tag = "1")]
    pub(super) name: String,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) password: Vec<u8>,
    #[prost(string, repeated, tag = "3")]
    roles: Vec<String>,
    #[prost(message, optional, tag = "4")]
    pub(super) options: Option<UserAddOptions>,
}

/// `authpb.Role`
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Role {
    #[prost(string, tag = "1")]
    pub(super) name: String,
    #[prost(message, repeated, tag = "2")]
    permissions: Vec<Permission>,
}

/// The replicated part of etcd's auth store.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct AuthStore {
    pub(crate) enabled: bool,
    pub(crate) revision: u64,
    pub(crate) users: BTreeMap<String, User>,
    pub(crate) roles: BTreeMap<String, Role>,
}

/// A text in the form of a bcrypt hash. A real hash would cost more than the rest of a run.
pub(crate) fn fake_hash(password: &str) -> String {
    format!("$2a$04${password:.<53}")
}

/// The hash of a password, as a log entry carries it.
pub(super) fn logged_hash(password: &str) -> String {
    STANDARD.encode(fake_hash(password))
}

fn refused(cause: &'static str) -> Status {
    Status::new(GrpcCode::FailedPrecondition, cause)
}

fn require(condition: bool, cause: &'static str) -> Result<(), Status> {
    if condition { Ok(()) } else { Err(refused(cause)) }
}

impl User {
    fn has_password(&self) -> bool {
        !self.options.is_some_and(|options| options.no_password)
    }

    fn is_root(&self) -> bool {
        self.roles.iter().any(|role| role == ROOT)
    }

    fn set_password(&mut self, plain: &str, hashed: &str) -> Result<(), Status> {
        self.password = match (self.has_password(), plain, hashed) {
            (false, ..) => Vec::new(),
            (true, plain, "") if !plain.is_empty() => fake_hash(plain).into_bytes(),
            (true, _, hashed) => STANDARD.decode(hashed).map_err(|_| refused("invalid hash"))?,
        };
        Ok(())
    }
}

impl Default for AuthStore {
    fn default() -> Self {
        Self { enabled: false, revision: 1, users: BTreeMap::new(), roles: BTreeMap::new() }
    }
}

impl AuthStore {
    /// The user, if it may log in with a password.
    pub(super) fn login_user(&self, name: &str) -> Result<&User, Status> {
        require(self.enabled, "authentication is not enabled")?;
        let user = self.users.get(name).filter(|user| user.has_password());
        user.ok_or_else(|| refused("authentication failed"))
    }

    /// Checks for the role `root`. The auth revision of the request does not matter.
    pub(super) fn check_admin(&self, header: &RequestHeader) -> Result<(), Status> {
        if !self.enabled {
            return Ok(());
        }
        if header.username.is_empty() {
            return Err(Status::new(GrpcCode::InvalidArgument, "user name is empty"));
        }
        require(self.users.get(&header.username).is_some_and(User::is_root), "permission denied")
    }

    /// Checks the right to read or write a range of keys.
    pub(super) fn check_keys(
        &self,
        header: &RequestHeader,
        access: PermissionType,
        key: &[u8],
        range_end: &[u8],
    ) -> Result<(), Status> {
        if !self.enabled {
            return Ok(());
        }
        if header.auth_revision == 0 {
            return Err(Status::new(GrpcCode::InvalidArgument, "user name is empty"));
        }
        require(header.auth_revision >= self.revision, "revision of auth store is old")?;
        let user = self.users.get(&header.username).ok_or_else(|| refused("permission denied"))?;
        require(user.is_root() || self.covers(user, access, key, range_end), "permission denied")
    }

    /// Whether the user's permissions together leave no gap in the range.
    fn covers(&self, user: &User, access: PermissionType, key: &[u8], range_end: &[u8]) -> bool {
        let allows = |permission: &&Permission| {
            [access.into(), i32::from(PermissionType::Readwrite)].contains(&permission.perm_type)
        };
        let roles = user.roles.iter().filter_map(|role| self.roles.get(role));
        let mut granted: Vec<_> = roles.flat_map(|role| &role.permissions).filter(allows).collect();
        granted.sort_by_key(|permission| &permission.key);
        let wanted_end = exclusive_end(key, range_end);
        let mut covered_until = key.to_vec();
        for permission in granted {
            if permission.key > covered_until {
                return false;
            }
            let Some(end) = exclusive_end(&permission.key, &permission.range_end) else {
                return true;
            };
            covered_until = covered_until.max(end);
            if wanted_end.as_ref().is_some_and(|wanted| covered_until >= *wanted) {
                return true;
            }
        }
        false
    }

    /// Executes a change of users, roles or the auth switch.
    pub(super) fn change(&mut self, proposal: &Proposal) -> Result<(), Status> {
        self.revision += u64::from(self.execute(proposal)?);
        Ok(())
    }

    /// Returns whether the change takes an auth revision.
    fn execute(&mut self, proposal: &Proposal) -> Result<bool, Status> {
        let protects = |enabled: bool, name: &str| {
            require(!enabled || name != ROOT, "invalid auth management")
        };
        match proposal {
            Proposal::AuthEnable(_) => {
                let has_root = self.users.get(ROOT).is_some_and(User::is_root);
                require(self.enabled || has_root, "root user does not have root role")?;
                self.enabled = true;
                return Ok(false);
            }
            Proposal::AuthDisable(_) => return Ok(std::mem::take(&mut self.enabled)),
            Proposal::UserAdd(add) => {
                require(!add.name.is_empty(), "user name is empty")?;
                require(!self.users.contains_key(&add.name), "user name already exists")?;
                let options = Some(add.options.unwrap_or_default());
                let mut user = User { name: add.name.clone(), options, ..User::default() };
                user.set_password(&add.password, &add.hashed_password)?;
                self.users.insert(add.name.clone(), user);
            }
            Proposal::UserDelete(delete) => {
                protects(self.enabled, &delete.name)?;
                self.user(&delete.name)?;
                self.users.remove(&delete.name);
            }
            Proposal::UserChangePassword(change) => {
                self.user(&change.name)?.set_password(&change.password, &change.hashed_password)?;
            }
            Proposal::UserGrantRole(grant) => {
                let exists = grant.role == ROOT || self.roles.contains_key(&grant.role);
                require(exists, "role name not found")?;
                let roles = &mut self.user(&grant.user)?.roles;
                let Err(at) = roles.binary_search(&grant.role) else { return Ok(false) };
                roles.insert(at, grant.role.clone());
            }
            Proposal::UserRevokeRole(revoke) => {
                protects(self.enabled && revoke.role == ROOT, &revoke.name)?;
                let roles = &mut self.user(&revoke.name)?.roles;
                require(roles.contains(&revoke.role), "role is not granted to the user")?;
                roles.retain(|role| *role != revoke.role);
            }
            Proposal::RoleAdd(add) => {
                require(!add.name.is_empty(), "role name is empty")?;
                require(!self.roles.contains_key(&add.name), "role name already exists")?;
                let role = Role { name: add.name.clone(), permissions: Vec::new() };
                self.roles.insert(add.name.clone(), role);
            }
            Proposal::RoleDelete(delete) => {
                protects(self.enabled, &delete.role)?;
                require(self.roles.remove(&delete.role).is_some(), "role name not found")?;
                for user in self.users.values_mut() {
                    user.roles.retain(|role| *role != delete.role);
                }
            }
            Proposal::RoleGrantPermission(grant) => {
                let new = grant.perm.clone().ok_or_else(|| refused("permission not given"))?;
                let end = exclusive_end(&new.key, &new.range_end);
                let is_valid = !new.key.is_empty() && end.is_none_or(|end| new.key < end);
                require(is_valid, "invalid auth management")?;
                let permissions = &mut self.role(&grant.name)?.permissions;
                // Only the first permission with this key is ever replaced.
                match permissions.iter_mut().find(|old| old.key == new.key) {
                    Some(old) if old.range_end == new.range_end => *old = new,
                    _ => go_sort::push_sorted(permissions, new, |it| it.key.clone()),
                }
            }
            Proposal::RoleRevokePermission(revoke) => {
                let permissions = &mut self.role(&revoke.role)?.permissions;
                let before = permissions.len();
                permissions
                    .retain(|old| old.key != revoke.key || old.range_end != revoke.range_end);
                require(permissions.len() < before, "permission is not granted to the role")?;
            }
            other => unreachable!("{other:?} changes no user or role"),
        }
        Ok(true)
    }

    fn user(&mut self, name: &str) -> Result<&mut User, Status> {
        self.users.get_mut(name).ok_or_else(|| refused("user name not found"))
    }

    fn role(&mut self, name: &str) -> Result<&mut Role, Status> {
        self.roles.get_mut(name).ok_or_else(|| refused("role name not found"))
    }
}

/// The first key after a range; `None` if the range has no end.
fn exclusive_end(key: &[u8], range_end: &[u8]) -> Option<Vec<u8>> {
    match range_end {
        [] => Some([key, &[0]].concat()),
        OPEN_END => None,
        end => Some(end.to_vec()),
    }
}
