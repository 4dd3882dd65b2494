//! Authorization: users, roles, and the permissions of roles.
//!
//! They are stored where etcd has them, below `/2` of the store. So they are replicated and
//! snapshotted like any key, and members of etcd understand them. [`Auth`] is what a member has
//! read from there. Readers get it with the view, and need not touch the store.

mod http_auth;
mod identity;
pub mod new_root;
pub mod password;
mod password_cache;
mod record;

use alloc::collections::BTreeMap;
use alloc::string::String;

pub use http_auth::{AuthVerdict, authorize, authorize_both_apis, authorize_v3_root};
pub use identity::{PasswordClaim, V2Credentials, V2Identity};
pub use password_cache::PasswordCache;
pub use record::{RoleForm, UserForm, V2Permissions, V2Role, V2User};

use crate::state::v2::store::StoreImage;

/// The directory of all of it.
pub(crate) const AUTH_DIR: &str = "/2";
/// The directory of users.
pub(crate) const USERS_DIR: &str = "/2/users";
/// The directory of roles.
pub(crate) const ROLES_DIR: &str = "/2/roles";
/// `true` or `false`
pub(crate) const ENABLED_KEY: &str = "/2/enabled";

/// The user that may do everything, and the role that permits it. The role is not stored.
pub const ROOT_NAME: &str = "root";
/// The role of clients that send no credentials.
pub const GUEST: &str = "guest";

/// Users and roles at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Auth {
    /// Whether requests are checked at all.
    pub enabled: bool,
    pub(crate) users: BTreeMap<String, Versioned<V2User>>,
    pub(crate) roles: BTreeMap<String, Versioned<V2Role>>,
    /// The modified index of [`ENABLED_KEY`]; 0 if it was never written.
    pub(crate) enabled_index: u64,
    /// Which of the directories [`AUTH_DIR`], [`USERS_DIR`] and [`ROLES_DIR`] exist.
    pub(crate) directories: [bool; 3],
}

/// A value that was read from a key, and the modified index of that key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Versioned<T> {
    pub(crate) value: T,
    pub(crate) index: u64,
}

/// The permission that a request needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access<'a> {
    /// Change users, roles or members.
    Root,
    /// Read or write keys.
    Keys {
        /// The key as it stands in the path, decoded and not cleaned.
        key: &'a str,
        /// Whether the request includes everything below the key.
        recursive: bool,
        /// Whether the request writes.
        write: bool,
    },
}

impl Auth {
    /// Reads users and roles from the store. A record that cannot be read counts as absent.
    pub fn from_image(image: &StoreImage) -> Self {
        let enabled = image.file(ENABLED_KEY);
        Self {
            enabled: enabled.is_some_and(|(value, _)| value == b"true"),
            users: read_records(image, USERS_DIR, V2User::decode),
            roles: read_records(image, ROLES_DIR, V2Role::decode),
            enabled_index: enabled.map_or(0, |(_, index)| index),
            directories: [AUTH_DIR, USERS_DIR, ROLES_DIR].map(|path| image.has_directory(path)),
        }
    }

    /// The user of this name.
    pub fn user(&self, name: &str) -> Option<&V2User> {
        self.users.get(name).map(|stored| &stored.value)
    }

    /// The role of this name.
    pub fn role(&self, name: &str) -> Option<V2Role> {
        if name == ROOT_NAME {
            return Some(V2Role::all(ROOT_NAME));
        }
        self.roles.get(name).map(|stored| stored.value.clone())
    }

    /// Whether a user has a permission. Roles that no longer exist count for nothing.
    pub fn allows(&self, user: &V2User, access: Access<'_>) -> bool {
        let mut roles = user.roles.iter().flatten();
        match access {
            Access::Root => roles.any(|role| role == ROOT_NAME),
            Access::Keys { key, recursive, write } => roles.any(|role| {
                role == ROOT_NAME
                    || self
                        .roles
                        .get(role)
                        .is_some_and(|role| role.value.permissions.allows(key, recursive, write))
            }),
        }
    }

    /// Whether clients without credentials have a permission. As in etcd, their patterns are
    /// checked as if the request did not include anything below the key.
    pub fn allows_guests(&self, access: Access<'_>) -> bool {
        let Access::Keys { key, write, .. } = access else { return false };
        let guest = self.roles.get(GUEST);
        guest.is_some_and(|role| role.value.permissions.allows(key, false, write))
    }

    /// Whether a client without credentials may write keys, and this path of the store is that of a key.
    pub(crate) fn allows_guest_write(&self, path: &str) -> bool {
        // Patterns match the key as the client wrote it, which the path no longer tells.
        let guest = self.roles.get(GUEST).map(|role| &role.value.permissions);
        !is_auth_path(path) && (!self.enabled || guest.is_some_and(V2Permissions::allows_writes))
    }
}

/// Whether a path of the store belongs to users and roles.
pub(crate) fn is_auth_path(path: &str) -> bool {
    path.strip_prefix(AUTH_DIR).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

fn read_records<T>(
    image: &StoreImage,
    directory: &str,
    decode: impl Fn(&[u8]) -> Option<T>,
) -> BTreeMap<String, Versioned<T>> {
    let read = |(name, value, index): (&str, &[u8], u64)| {
        Some((name.into(), Versioned { value: decode(value)?, index }))
    };
    image.files(directory).filter_map(read).collect()
}

#[cfg(test)]
mod tests;
