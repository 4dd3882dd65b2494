//! The share of the v3 users and roles in the [digest of the state](crate::state::digest).

use super::{UsersImage, UsersState};
use crate::base::digest::Digest;

impl UsersImage {
    /// Adds the users with their roles, and the roles with their permissions.
    pub(crate) fn add_to_digest(&self, digest: &mut Digest) {
        let UsersState {
            enabled,
            revision,
            users,
            roles,
            sessions: _,
            holders: _,
            merged_roles: _,
        } = self.state();
        // The revision reveals a missed password change. Early releases of etcd let it drift apart
        // between members, which has no effect while auth is disabled.
        digest.add(if *enabled { *revision } else { 0 });
        digest.add(users.size() as u64);
        for (name, user) in users {
            digest.add_bytes(name.as_bytes());
            digest.add((user.roles.size() as u64) << 1 | u64::from(user.no_password));
            for role in &user.roles {
                digest.add_bytes(role.as_bytes());
            }
        }
        for (name, role) in roles {
            digest.add_bytes(name.as_bytes());
            digest.add(role.permissions().count() as u64);
            for permission in role.permissions() {
                digest.add(permission.perm_type.cast_unsigned().into());
                digest.add_bytes(&permission.key);
                digest.add_bytes(&permission.range_end);
            }
        }
    }
}
