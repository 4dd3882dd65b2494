//! Users, roles and permissions of the v2 API.
//!
//! As in etcd, they are stored below `/2`, so they are replicated like any key and etcd members
//! understand them. [`Auth`] is their parsed form, which the node publishes to readers.

mod http_auth;
mod identity;
pub mod new_root;
pub mod password;
mod password_cache;
mod record;

use alloc::collections::BTreeMap;
use alloc::string::String;

pub(crate) use http_auth::basic_auth_user;
pub use http_auth::{AuthVerdict, authorize, authorize_both_apis, authorize_v3_user};
pub use identity::{PasswordClaim, V2Credentials, V2Identity};
pub use password_cache::PasswordCache;
pub use record::{RoleForm, UserForm, V2Permissions, V2Role, V2User};

use crate::state::v2::store::StoreImage;
use crate::state::v3::auth::BACKUP_ROLE;

/// The store directory of all auth data.
pub(crate) const AUTH_DIR: &str = "/2";
pub(crate) const USERS_DIR: &str = "/2/users";
pub(crate) const ROLES_DIR: &str = "/2/roles";
/// Holds `true` or `false`.
pub(crate) const ENABLED_KEY: &str = "/2/enabled";

/// The name of the administrator, and of the role that permits everything. The role is not stored.
pub(crate) const ROOT_NAME: &str = "root";
/// The role of clients that send no credentials.
pub(crate) const GUEST: &str = "guest";

/// The parsed v2 users and roles at one store index.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Auth {
    /// Whether auth is enabled.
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
    /// Take a backup.
    Backup,
    /// Read or write keys.
    Keys {
        /// The key from the URL path, percent-decoded but not cleaned.
        key: &'a str,
        /// Whether the request includes everything below the key.
        recursive: bool,
        /// Whether the request writes.
        write: bool,
    },
}

impl Auth {
    /// Reads the users and roles from the store, and skips malformed records.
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

    /// Looks up a user by name.
    pub fn user(&self, name: &str) -> Option<&V2User> {
        self.users.get(name).map(|stored| &stored.value)
    }

    /// Looks up a role by name.
    pub fn role(&self, name: &str) -> Option<V2Role> {
        if name == ROOT_NAME {
            return Some(V2Role::all(ROOT_NAME));
        }
        self.roles.get(name).map(|stored| stored.value.clone())
    }

    /// Whether a user has a permission. Roles that no longer exist are ignored.
    pub fn allows(&self, user: &V2User, access: Access<'_>) -> bool {
        let mut roles = user.roles.iter().flatten();
        match access {
            Access::Root => roles.any(|role| role == ROOT_NAME),
            Access::Backup => roles.any(|role| {
                role == ROOT_NAME || role == BACKUP_ROLE && self.roles.contains_key(role)
            }),
            Access::Keys { key, recursive, write } => roles.any(|role| {
                let allows = |granted: &V2Permissions| granted.allows(key, recursive, write);
                role == ROOT_NAME || self.permissions(role).is_some_and(allows)
            }),
        }
    }

    /// Whether clients without credentials have a permission.
    pub(crate) fn allows_guests(&self, access: Access<'_>) -> bool {
        let Access::Keys { key, recursive, write } = access else { return false };
        self.permissions(GUEST).is_some_and(|guest| guest.allows(key, recursive, write))
    }

    /// Whether guests have a permission for a single key, which covers no recursive request.
    pub(crate) fn has_exact_guest_pattern(&self) -> bool {
        self.permissions(GUEST).is_some_and(V2Permissions::has_exact_pattern)
    }

    /// Whether a guest may write any key at all, and `path` is outside the auth directory.
    pub(crate) fn allows_guest_write(&self, path: &str) -> bool {
        // Patterns match the key as the client sent it, which the cleaned path no longer shows.
        let guest = self.permissions(GUEST);
        !is_auth_path(path) && (!self.enabled || guest.is_some_and(V2Permissions::allows_writes))
    }

    fn permissions(&self, role: &str) -> Option<&V2Permissions> {
        self.roles.get(role).map(|role| &role.value.permissions)
    }
}

/// Whether a store path is [`AUTH_DIR`] or below it.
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
