//! Roles.

use alloc::vec::Vec;

use super::ranges::RangeSet;
use crate::proto::auth::{Permission, PermissionType};

/// A role with its permissions.
#[derive(Clone, Debug, Default)]
pub(super) struct RoleEntry {
    /// By key and end. No two have the same range.
    permissions: Vec<Permission>,
    /// What may be read, and what may be written. They follow from the permissions.
    read: RangeSet,
    write: RangeSet,
}

/// What a request does with keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KeyAccess {
    Read,
    Write,
}

impl RoleEntry {
    /// A role with these permissions. Of several with the same range, the first counts.
    pub(super) fn new(mut permissions: Vec<Permission>) -> Self {
        permissions.sort_by(|one, other| range(one).cmp(&range(other)));
        permissions.dedup_by(|later, first| range(later) == range(first));
        let merged = |access: PermissionType| {
            let both = PermissionType::Readwrite;
            let allows = |allowed: i32| allowed == access as i32 || allowed == both as i32;
            RangeSet::merged(permissions.iter().filter(|permission| allows(permission.perm_type)))
        };
        let (read, write) = (merged(PermissionType::Read), merged(PermissionType::Write));
        Self { permissions, read, write }
    }

    pub(super) fn permissions(&self) -> &[Permission] {
        &self.permissions
    }

    pub(super) fn ranges(&self, access: KeyAccess) -> &RangeSet {
        match access {
            KeyAccess::Read => &self.read,
            KeyAccess::Write => &self.write,
        }
    }

    /// The role with one more permission. It replaces the one with the same range.
    pub(super) fn with(&self, permission: Permission) -> Self {
        let mut permissions = self.permissions.clone();
        match self.position(range(&permission)) {
            Ok(index) => permissions[index] = permission,
            Err(index) => permissions.insert(index, permission),
        }
        Self::new(permissions)
    }

    /// The role without the permission for exactly this range. `None` if it has none.
    pub(super) fn without(&self, key: &[u8], range_end: &[u8]) -> Option<Self> {
        let index = self.position((key, range_end)).ok()?;
        let mut permissions = self.permissions.clone();
        permissions.remove(index);
        Some(Self::new(permissions))
    }

    fn position(&self, target: (&[u8], &[u8])) -> Result<usize, usize> {
        self.permissions.binary_search_by(|permission| range(permission).cmp(&target))
    }
}

fn range(permission: &Permission) -> (&[u8], &[u8]) {
    (&permission.key, &permission.range_end)
}
