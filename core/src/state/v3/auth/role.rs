//! Roles of the v3 API, and the key ranges that their permissions cover.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::sync::atomic::AtomicUsize;
use core::sync::atomic::Ordering::Relaxed;

use archery::ArcTK;
use bytes::Bytes;
use once_cell::race::OnceBox;
use rpds::RedBlackTreeMap;

use crate::base::go_sort;
use crate::proto::auth::{Permission, PermissionType};

#[derive(Clone, Debug, Default)]
pub(super) struct RoleEntry {
    /// The permissions that begin at each key. A grant copies only those of its key.
    by_key: RedBlackTreeMap<Bytes, Vec<Permission>, ArcTK>,
    /// Whether those may be unsorted or have duplicates, as in a migrating cluster.
    is_in_etcd_order: bool,
    /// The readable and the writable ranges. The first check derives them.
    ranges: Arc<OnceBox<[RangeSet; 2]>>,
}

impl PartialEq for RoleEntry {
    fn eq(&self, other: &Self) -> bool {
        self.permissions().eq(other.permissions())
    }
}

impl Eq for RoleEntry {}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyAccess {
    Read,
    Write,
}

impl KeyAccess {
    pub(super) const fn is_granted_by(self, permission: &Permission) -> bool {
        let own = match self {
            Self::Read => PermissionType::Read,
            Self::Write => PermissionType::Write,
        };
        permission.perm_type == own as i32
            || permission.perm_type == PermissionType::Readwrite as i32
    }
}

impl RoleEntry {
    /// Creates a role. If several permissions have the same range, the first one wins.
    pub(super) fn new(permissions: Vec<Permission>) -> Self {
        Self { is_in_etcd_order: false, ..Self::in_etcd_order(sorted(permissions)) }
    }

    /// Creates a role that keeps the order and the duplicates of permissions with the same key.
    pub(super) fn in_etcd_order(mut permissions: Vec<Permission>) -> Self {
        permissions.sort_by(|one, other| one.key.cmp(&other.key));
        let groups = permissions.chunk_by(|one, other| one.key == other.key);
        let by_key = groups.map(|group| (group[0].key.clone(), group.to_vec())).collect();
        Self { by_key, is_in_etcd_order: true, ranges: Arc::default() }
    }

    /// Creates a role for checks, which allows what any of `roles` does. It lists no permissions.
    ///
    /// Any change of the users or roles discards it. So it is built from the ranges that the unchanged
    /// roles have kept.
    fn union<'a>(roles: impl Iterator<Item = &'a Self>) -> Self {
        let roles = Vec::from_iter(roles);
        let merged = |access| {
            let mut ranges = Vec::from_iter(roles.iter().flat_map(|role| &role.ranges(access).0));
            ranges.sort_by(|one, other| one.from.cmp(&other.from));
            RangeSet::merged(ranges.into_iter().cloned())
        };
        let ranges = OnceBox::with_value(Box::new([KeyAccess::Read, KeyAccess::Write].map(merged)));
        Self { ranges: Arc::new(ranges), ..Self::default() }
    }

    /// Returns the permissions, sorted by key.
    pub(super) fn permissions(&self) -> impl Iterator<Item = &Permission> {
        self.by_key.values().flatten()
    }

    pub(super) fn to_vec(&self) -> Vec<Permission> {
        self.permissions().cloned().collect()
    }

    pub(super) fn ranges(&self, access: KeyAccess) -> &RangeSet {
        let merged = |access: KeyAccess| {
            let granting = self.permissions().filter(|it| access.is_granted_by(it));
            RangeSet::merged(granting.filter_map(KeyRange::of))
        };
        let derive = || Box::new([KeyAccess::Read, KeyAccess::Write].map(merged));
        &self.ranges.get_or_init(derive)[access as usize]
    }

    /// Returns a copy with `permission` added. It replaces any permission with the same range.
    pub(super) fn with(&self, permission: Permission) -> Self {
        if self.is_in_etcd_order {
            return Self::new(self.to_vec()).with(permission);
        }
        let key = permission.key.clone();
        let others = self.by_key.get(&key).into_iter().flatten().cloned();
        self.with_group(key, sorted([permission].into_iter().chain(others).collect()))
    }

    fn with_group(&self, key: Bytes, group: Vec<Permission>) -> Self {
        let by_key = if group.is_empty() {
            self.by_key.remove(&key)
        } else {
            self.by_key.insert(key, group)
        };
        Self { by_key, is_in_etcd_order: self.is_in_etcd_order, ranges: Arc::default() }
    }

    /// Like [`with`](Self::with), but only the first permission with the same key can be replaced.
    pub(super) fn with_as_in_etcd(&self, permission: Permission) -> Self {
        let mut permissions = self.to_vec();
        match permissions.iter_mut().find(|other| other.key == permission.key) {
            Some(first) if first.range_end == permission.range_end => *first = permission,
            _ => go_sort::push_sorted(&mut permissions, permission, |it| it.key.clone()),
        }
        Self::in_etcd_order(permissions)
    }

    /// Returns a copy without the permissions for exactly this range, or `None` if there is none.
    pub(super) fn without(&self, key: &[u8], range_end: &[u8]) -> Option<Self> {
        let (key, group) = self.by_key.get_key_value(key)?;
        let kept: Vec<_> = group.iter().filter(|it| it.range_end != range_end).cloned().collect();
        (kept.len() < group.len()).then(|| self.with_group(key.clone(), kept))
    }

    /// Returns a role that allows the same, in the form that [`new`](Self::new) creates.
    pub(super) fn normalized(&self) -> Self {
        let mut permissions = self.to_vec();
        permissions.sort_by(|one, other| range(one).cmp(&range(other)));
        permissions.dedup_by(|later, first| {
            let is_duplicate = range(later) == range(first);
            if is_duplicate {
                first.perm_type = union(first.perm_type, later.perm_type);
            }
            is_duplicate
        });
        Self::in_etcd_order(permissions)
    }
}

/// Caches the union of the roles of each user who has many, for one auth revision.
#[derive(Clone, Default)]
pub(super) struct MergedRoles(Arc<MergeCache>);

#[derive(Default)]
struct MergeCache {
    unmerged_checks: AtomicUsize,
    by_user: OnceBox<BTreeMap<String, OnceBox<RoleEntry>>>,
}

/// A merge costs about as much as this many checks without it. So the first checks of a revision do not
/// merge, or a script that changes one role after another would cause a merge with each step.
const MAX_UNMERGED_CHECKS: usize = if cfg!(test) { 1 } else { 16 };

impl MergedRoles {
    /// Returns the union of the `roles` of the user `name`, once that pays off. `users` returns the names
    /// of all users who may be passed.
    pub(super) fn get<'a, U: Iterator<Item = &'a String>>(
        &self,
        name: &str,
        roles: impl Iterator<Item = &'a RoleEntry>,
        users: impl FnOnce() -> U,
    ) -> Option<&RoleEntry> {
        let MergeCache { unmerged_checks, by_user } = &*self.0;
        if by_user.get().is_none() && unmerged_checks.fetch_add(1, Relaxed) < MAX_UNMERGED_CHECKS {
            return None;
        }
        let empty = || Box::new(users().map(|name| (name.clone(), OnceBox::new())).collect());
        Some(by_user.get_or_init(empty)[name].get_or_init(|| Box::new(RoleEntry::union(roles))))
    }
}

impl PartialEq for MergedRoles {
    /// A cache is no part of the state.
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for MergedRoles {}

/// Returns the permission type that allows what either does. An unknown type allows nothing.
fn union(one: i32, other: i32) -> i32 {
    match [one, other].map(PermissionType::is_valid) {
        [true, true] if one != other => PermissionType::Readwrite.into(),
        [false, true] => other,
        _ => one,
    }
}

/// Sorts permissions by range, and keeps the first of each.
fn sorted(mut permissions: Vec<Permission>) -> Vec<Permission> {
    permissions.sort_by(|one, other| range(one).cmp(&range(other)));
    permissions.dedup_by(|later, first| range(later) == range(first));
    permissions
}

fn range(permission: &Permission) -> (&[u8], &[u8]) {
    (&permission.key, &permission.range_end)
}

/// The exclusive end of a key range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RangeEnd<T> {
    Before(T),
    Unbounded,
}

impl<T: AsRef<[u8]>> RangeEnd<T> {
    /// Interprets a `range_end` field. Returns `None` for a single key.
    pub(super) fn from_range_end(range_end: T) -> Option<Self> {
        match range_end.as_ref() {
            [] => None,
            [0] => Some(Self::Unbounded),
            _ => Some(Self::Before(range_end)),
        }
    }

    pub(super) fn is_after(&self, key: &[u8]) -> bool {
        match self {
            Self::Before(end) => key < end.as_ref(),
            Self::Unbounded => true,
        }
    }
}

/// Whether a range contains any key. The empty key is not a valid key.
pub(crate) fn covers_keys(key: &[u8], range_end: &[u8]) -> bool {
    !key.is_empty() && RangeEnd::from_range_end(range_end).is_none_or(|end| end.is_after(key))
}

/// A non-empty key range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct KeyRange {
    from: Bytes,
    pub(super) end: RangeEnd<Bytes>,
}

impl KeyRange {
    fn of(Permission { key, range_end, .. }: &Permission) -> Option<Self> {
        let end = RangeEnd::from_range_end(range_end.clone());
        // A single key is a range that ends before the key's successor.
        let end = end.unwrap_or_else(|| RangeEnd::Before([key, &[0][..]].concat().into()));
        end.is_after(key).then(|| Self { from: key.clone(), end })
    }

    pub(super) fn contains(&self, key: &[u8]) -> bool {
        *self.from <= *key && self.end.is_after(key)
    }
}

/// Sorted key ranges that neither overlap nor touch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct RangeSet(Vec<KeyRange>);

impl RangeSet {
    /// Merges ranges, which must be sorted by their first key.
    fn merged(ranges: impl Iterator<Item = KeyRange>) -> Self {
        let mut merged: Vec<KeyRange> = Vec::new();
        for range in ranges {
            match merged.last_mut() {
                Some(KeyRange { end: RangeEnd::Before(end), .. }) if *end < range.from => {
                    merged.push(range);
                }
                Some(last) if last.end < range.end => last.end = range.end,
                Some(_) => {}
                None => merged.push(range),
            }
        }
        Self(merged)
    }

    pub(super) fn containing(&self, key: &[u8]) -> Option<&KeyRange> {
        let later = self.0.partition_point(|range| *range.from <= *key);
        self.0[..later].last().filter(|range| range.end.is_after(key))
    }
}
