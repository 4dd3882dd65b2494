//! Checks v3 requests against the permissions of a user.

use alloc::collections::BTreeSet;
use alloc::vec;
use alloc::vec::Vec;

use super::inverted_range::TreeOrder;
use super::role::{KeyAccess, KeyRange, RangeEnd, RoleEntry};
use super::{AuthError, BACKUP_ROLE, ROOT, UserEntry, UsersImage, inverted_range};
use crate::proto::kv::{DeleteRangeRequest, Operation, PutRequest, TxnRequest};
use crate::proto::log::{Proposal, RequestHeader};
use crate::proto::maintenance::AlarmAction;
use crate::proto::watch::WatchCreateRequest;

/// More roles of a user are merged, so that the cost of a check does not grow with them.
const MAX_UNMERGED_ROLES: usize = if cfg!(test) { 1 } else { 8 };

/// A user's permissions at one auth revision. Failed checks are denials.
#[derive(Clone)]
pub struct UserPermissions<'a>(PermissionScope<'a>);

#[derive(Clone)]
enum PermissionScope<'a> {
    /// Auth is disabled, or the user has the role `root`.
    All,
    /// Auth is enabled only for the v2 API. Its roles allow or deny all v3 keys alike.
    ByV2 { read: bool, write: bool, backup: bool },
    /// The user's roles decide. `as_etcd` matters only for [inverted ranges](inverted_range).
    Limited {
        name: &'a str,
        user: Option<&'a UserEntry>,
        roles: Vec<&'a RoleEntry>,
        as_etcd: Option<TreeOrder>,
    },
}

impl UsersImage {
    /// Returns the permissions of an [identified](Self::identify) caller. Success alone authorizes
    /// requests without keys: granting a lease, listing members or alarms, and getting the status.
    ///
    /// # Errors
    /// - The request has no user.
    /// - The user's password has changed since `caller` was identified.
    pub(crate) fn permissions_of<'a>(
        &'a self,
        caller: &'a RequestHeader,
    ) -> Result<UserPermissions<'a>, AuthError> {
        if !self.enabled() {
            return Ok(UserPermissions(PermissionScope::All));
        }
        let user = self.state().users.get(&caller.username);
        if user.is_some_and(|user| caller.auth_revision < user.password_revision) {
            return Err(AuthError::OldAuthRevision);
        }
        self.permissions_of_user(&caller.username, user, None)
    }

    /// Whether the user of `caller` has existed with the same hash since `caller` was identified.
    pub(crate) fn has_same_hash(&self, caller: &RequestHeader) -> bool {
        let user = self.state().users.get(&caller.username);
        user.is_some_and(|user| user.hash_since.0 <= caller.auth_revision)
    }

    /// Like [`permissions_of`](Self::permissions_of), for an open stream. That outlasts a password
    /// change that has kept the hash.
    pub(crate) fn stream_permissions_of<'a>(
        &'a self,
        caller: &'a RequestHeader,
    ) -> Result<UserPermissions<'a>, AuthError> {
        if self.enabled() && self.has_same_hash(caller) {
            let name = &caller.username;
            return self.permissions_of_user(name, self.state().users.get(name), None);
        }
        self.permissions_of(caller)
    }

    /// Returns a user's permissions by etcd's rules, whatever the age of the credentials. Auth must
    /// be enabled.
    pub(super) fn permissions_in_etcd<'a>(
        &'a self,
        name: &'a str,
        order: TreeOrder,
    ) -> Result<UserPermissions<'a>, AuthError> {
        self.permissions_of_user(name, self.state().users.get(name), Some(order))
    }

    fn permissions_of_user<'a>(
        &'a self,
        name: &'a str,
        user: Option<&'a UserEntry>,
        as_etcd: Option<TreeOrder>,
    ) -> Result<UserPermissions<'a>, AuthError> {
        if name.is_empty() {
            return Err(AuthError::EmptyUserName);
        }
        if user.is_some_and(|user| user.has_role(ROOT)) {
            return Ok(UserPermissions(PermissionScope::All));
        }
        let roles = || {
            let names = user.into_iter().flat_map(|user| &user.roles);
            names.filter_map(|role| self.state().roles.get(role))
        };
        let has_many = |user: &UserEntry| user.roles.size() > MAX_UNMERGED_ROLES;
        let users =
            || self.state().users.iter().filter(|(_, it)| has_many(it)).map(|(name, _)| name);
        // etcd's check of an inverted range depends on the order of the permissions.
        let roles = if as_etcd.is_none()
            && user.is_some_and(has_many)
            && let Some(merged) = self.state().merged_roles.get(name, roles(), users)
        {
            vec![merged]
        } else {
            roles().collect()
        };
        Ok(UserPermissions(PermissionScope::Limited { name, user, roles, as_etcd }))
    }

    /// Returns the [deciding keys](UserPermissions::deciding_keys) for writes of the user `name`.
    pub(crate) fn deciding_keys<'k>(
        &self,
        name: &str,
        first_from: impl Fn(&[u8]) -> Option<&'k [u8]>,
    ) -> Vec<&'k [u8]> {
        // A request without a user is allowed or refused whatever the keys are.
        let permissions = self.permissions_of_user(name, self.state().users.get(name), None);
        permissions.unwrap_or(UserPermissions::ALL).deciding_keys(KeyAccess::Write, first_from)
    }

    /// Checks that `caller` may make a proposal. `keys_of` returns the keys of a lease.
    ///
    /// # Errors
    /// The request has no user, the password has changed since its login, or permission is denied.
    pub fn authorize<K>(
        &self,
        caller: &RequestHeader,
        proposal: &Proposal,
        keys_of: impl Fn(i64) -> K,
    ) -> Result<(), AuthError>
    where
        K: IntoIterator<Item: AsRef<[u8]>>,
    {
        match proposal {
            // The v2 API has separate users. Logins and lease checkpoints come from members.
            Proposal::V2(_) | Proposal::Authenticate(_) | Proposal::LeaseCheckpoint(_) => Ok(()),
            _ => self.permissions_of(caller)?.may_propose(proposal, keys_of),
        }
    }
}

impl UserPermissions<'_> {
    /// The permissions of an administrator.
    pub const ALL: Self = Self(PermissionScope::All);

    /// Returns the permissions of a client whose v2 roles allow reading or writing all keys, or backups.
    pub(crate) const fn by_v2(read: bool, write: bool, backup: bool) -> Self {
        Self(PermissionScope::ByV2 { read, write, backup })
    }

    /// Checks that the user may make a proposal. `keys_of` returns the keys of a lease.
    ///
    /// # Errors
    /// The user lacks a required permission.
    pub fn may_propose<K>(
        &self,
        proposal: &Proposal,
        keys_of: impl Fn(i64) -> K,
    ) -> Result<(), AuthError>
    where
        K: IntoIterator<Item: AsRef<[u8]>>,
    {
        match proposal {
            Proposal::Range(request) => self.may_read(&request.key, &request.range_end),
            Proposal::Put(request) => {
                self.may_put(request)?;
                self.may_use_lease(request.lease, keys_of)
            }
            Proposal::DeleteRange(request) => self.may_delete(request),
            Proposal::Txn(request) => {
                self.may_lease()?;
                self.may_txn(request, keys_of)
            }
            Proposal::LeaseGrant(_) => self.may_lease(),
            Proposal::LeaseRevoke(request) => {
                self.may_lease()?;
                self.may_use_lease(request.id, keys_of)
            }
            Proposal::Alarm(request) if request.action == AlarmAction::Get as i32 => {
                self.may_list()
            }
            // Kubernetes needs to compact. That only drops history, and this client may already
            // delete all keys.
            Proposal::Compaction(_)
                if matches!(self.0, PermissionScope::ByV2 { write: true, .. }) =>
            {
                Ok(())
            }
            Proposal::UserGet(request) => self.may_see_user(&request.name),
            Proposal::RoleGet(request) => self.may_see_role(&request.role),
            _ => self.may_administer(),
        }
    }

    /// Checks that the user may take a backup or a snapshot.
    ///
    /// # Errors
    /// The user has neither the role `root` nor [`BACKUP_ROLE`].
    pub(crate) fn may_back_up(&self) -> Result<(), AuthError> {
        match self.0 {
            PermissionScope::ByV2 { backup: true, .. } => Ok(()),
            PermissionScope::Limited { user: Some(user), .. } if user.has_role(BACKUP_ROLE) => {
                Ok(())
            }
            _ => self.may_administer(),
        }
    }

    /// Checks that the user may administer the cluster: change users, roles, members and alarms,
    /// compact or hash the database, and transfer leadership.
    ///
    /// # Errors
    /// The user lacks the role `root`.
    pub(crate) const fn may_administer(&self) -> Result<(), AuthError> {
        match self.0 {
            PermissionScope::All => Ok(()),
            PermissionScope::ByV2 { .. } => Err(AuthError::NeedsV2Root),
            PermissionScope::Limited { .. } => Err(AuthError::PermissionDenied),
        }
    }

    /// Checks that the user may use leases, which every v3 user may. Renewing a lease also requires
    /// permission to [write its keys](Self::may_write_each).
    ///
    /// # Errors
    /// The client's v2 roles do not allow writing all keys.
    pub(crate) const fn may_lease(&self) -> Result<(), AuthError> {
        self.require(!matches!(self.0, PermissionScope::ByV2 { write: false, .. }))
    }

    /// Checks that the user may list leases and alarms, which every v3 user may.
    ///
    /// # Errors
    /// The client's v2 roles do not allow reading all keys.
    pub(crate) const fn may_list(&self) -> Result<(), AuthError> {
        self.require(!matches!(self.0, PermissionScope::ByV2 { read: false, .. }))
    }

    /// Checks that the user may read or watch a range of keys.
    ///
    /// # Errors
    /// The user's read permissions do not cover the range.
    pub(crate) fn may_read(&self, key: &[u8], range_end: &[u8]) -> Result<(), AuthError> {
        self.require(self.covers(KeyAccess::Read, key, range_end))
    }

    /// Checks that the user may write or delete a range of keys.
    ///
    /// # Errors
    /// The user's write permissions do not cover the range.
    pub fn may_write(&self, key: &[u8], range_end: &[u8]) -> Result<(), AuthError> {
        self.require(self.covers(KeyAccess::Write, key, range_end))
    }

    /// Checks that the user may create a watch. Check again when the permissions change.
    ///
    /// # Errors
    /// The user's read permissions do not cover the watched range.
    pub fn may_watch(&self, request: &WatchCreateRequest) -> Result<(), AuthError> {
        // An empty key stands for the smallest possible key.
        let key = if request.key.is_empty() { &[0][..] } else { &request.key };
        self.may_read(key, &request.range_end)
    }

    /// Checks that the user may read all `keys`, as required to list the keys of a lease.
    ///
    /// # Errors
    /// The user may not read one of the keys.
    pub(crate) fn may_read_each(
        &self,
        keys: impl IntoIterator<Item: AsRef<[u8]>>,
    ) -> Result<(), AuthError> {
        self.require(self.covers_each(KeyAccess::Read, keys))
    }

    /// Checks that the user may write all `keys`, as required to revoke, renew or use their lease.
    ///
    /// # Errors
    /// The user may not write one of the keys.
    pub(crate) fn may_write_each(
        &self,
        keys: impl IntoIterator<Item: AsRef<[u8]>>,
    ) -> Result<(), AuthError> {
        self.require(self.covers_each(KeyAccess::Write, keys))
    }

    /// Returns those of a set of keys that decide whether the user has `access` to all: the first in
    /// each permitted range, up to one that is in none. `first_from` finds the set's next key.
    pub(crate) fn deciding_keys<'k>(
        &self,
        access: KeyAccess,
        first_from: impl Fn(&[u8]) -> Option<&'k [u8]>,
    ) -> Vec<&'k [u8]> {
        let next = |key: &&[u8]| match &furthest_range(self.roles(access).ok()?, access, key)?.end {
            RangeEnd::Before(end) => first_from(end),
            RangeEnd::Unbounded => None,
        };
        core::iter::successors(first_from(b""), next).collect()
    }

    /// Checks the compares and both branches of a transaction. `keys_of` returns a lease's keys.
    ///
    /// # Errors
    /// The user lacks a permission for a compare or an operation.
    pub(crate) fn may_txn<K>(
        &self,
        request: &TxnRequest,
        keys_of: impl Fn(i64) -> K,
    ) -> Result<(), AuthError>
    where
        K: IntoIterator<Item: AsRef<[u8]>>,
    {
        self.check_txn(request, true, keys_of)
    }

    /// Like [`may_txn`](Self::may_txn), but checks a range only in a nested transaction.
    pub(super) fn may_txn_without_direct_ranges<K>(
        &self,
        request: &TxnRequest,
        keys_of: impl Fn(i64) -> K,
    ) -> Result<(), AuthError>
    where
        K: IntoIterator<Item: AsRef<[u8]>>,
    {
        self.check_txn(request, false, keys_of)
    }

    fn check_txn<K>(
        &self,
        request: &TxnRequest,
        mut checks_ranges: bool,
        keys_of: impl Fn(i64) -> K,
    ) -> Result<(), AuthError>
    where
        K: IntoIterator<Item: AsRef<[u8]>>,
    {
        if matches!(self.0, PermissionScope::All) {
            return Ok(());
        }
        // Check each lease only once: many operations can name the same large lease.
        let mut leases = BTreeSet::new();
        let mut stack = vec![request];
        while let Some(TxnRequest { compare, success, failure }) = stack.pop() {
            for compare in compare {
                self.may_read(&compare.key, &compare.range_end)?;
            }
            for operation in success.iter().chain(failure).filter_map(|op| op.request.as_ref()) {
                match operation {
                    Operation::Range(_) if !checks_ranges => {}
                    Operation::Range(request) => self.may_read(&request.key, &request.range_end)?,
                    Operation::Put(request) => {
                        self.may_put(request)?;
                        leases.insert(request.lease);
                    }
                    Operation::DeleteRange(request) => self.may_delete(request)?,
                    Operation::Txn(request) => stack.push(request),
                }
            }
            checks_ranges = true;
        }
        leases.into_iter().try_for_each(|lease| self.may_use_lease(lease, &keys_of))
    }

    /// Checks a put, except for its lease.
    fn may_put(&self, request: &PutRequest) -> Result<(), AuthError> {
        self.may_write(&request.key, b"")?;
        if request.prev_kv { self.may_read(&request.key, b"") } else { Ok(()) }
    }

    fn may_delete(&self, request: &DeleteRangeRequest) -> Result<(), AuthError> {
        let DeleteRangeRequest { key, range_end, prev_kv } = request;
        self.may_write(key, range_end)?;
        if *prev_kv { self.may_read(key, range_end) } else { Ok(()) }
    }

    /// Requires write permission for the keys of a lease, because its expiry deletes them.
    fn may_use_lease<K>(&self, lease: i64, keys_of: impl Fn(i64) -> K) -> Result<(), AuthError>
    where
        K: IntoIterator<Item: AsRef<[u8]>>,
    {
        if lease == 0 { Ok(()) } else { self.may_write_each(keys_of(lease)) }
    }

    fn may_see_user(&self, target: &str) -> Result<(), AuthError> {
        match &self.0 {
            PermissionScope::Limited { name, .. } if *name == target => Ok(()),
            _ => self.may_administer(),
        }
    }

    fn may_see_role(&self, role: &str) -> Result<(), AuthError> {
        match &self.0 {
            PermissionScope::Limited { user: Some(user), .. } if user.has_role(role) => Ok(()),
            _ => self.may_administer(),
        }
    }

    const fn require(&self, allowed: bool) -> Result<(), AuthError> {
        match self.0 {
            _ if allowed => Ok(()),
            PermissionScope::ByV2 { .. } => Err(AuthError::DeniedByV2),
            PermissionScope::All | PermissionScope::Limited { .. } => {
                Err(AuthError::PermissionDenied)
            }
        }
    }

    /// Returns the roles to consult, or as `Err` the decision that applies to all keys.
    const fn roles(&self, access: KeyAccess) -> Result<&Vec<&RoleEntry>, bool> {
        match (&self.0, access) {
            (PermissionScope::All, _) => Err(true),
            (PermissionScope::ByV2 { read, .. }, KeyAccess::Read) => Err(*read),
            (PermissionScope::ByV2 { write, .. }, KeyAccess::Write) => Err(*write),
            (PermissionScope::Limited { roles, .. }, _) => Ok(roles),
        }
    }

    /// Whether a range lies within the union of the ranges of all roles.
    fn covers(&self, access: KeyAccess, key: &[u8], range_end: &[u8]) -> bool {
        let roles = match self.roles(access) {
            Ok(roles) => roles,
            Err(allowed) => return allowed,
        };
        if let PermissionScope::Limited { as_etcd: Some(order), .. } = self.0
            && inverted_range::is_inverted(key, range_end)
        {
            let permissions = roles.iter().flat_map(|role| role.permissions());
            let permissions = permissions.filter(|permission| access.is_granted_by(permission));
            return inverted_range::is_permitted(permissions, order, key, range_end);
        }
        let range_to = RangeEnd::from_range_end(range_end);
        let mut from = key;
        while let Some(range) = furthest_range(roles, access, from) {
            let (Some(range_to), RangeEnd::Before(end)) = (range_to, &range.end) else {
                return true;
            };
            if range_to <= RangeEnd::Before(end) {
                return true;
            }
            plant!(IgnoreGapInPermissions, return true);
            from = end;
        }
        false
    }

    fn covers_each(&self, access: KeyAccess, keys: impl IntoIterator<Item: AsRef<[u8]>>) -> bool {
        let roles = match self.roles(access) {
            Ok(roles) => roles,
            Err(allowed) => return allowed,
        };
        // The keys of a lease are sorted, so the next key is usually in the same range.
        let mut last: Option<&KeyRange> = None;
        keys.into_iter().all(|key| {
            let key = key.as_ref();
            last = last.filter(|range| range.contains(key));
            last = last.or_else(|| furthest_range(roles, access, key));
            last.is_some()
        })
    }
}

/// Returns the permitted range that contains `key` and extends furthest.
fn furthest_range<'a>(
    roles: &[&'a RoleEntry],
    access: KeyAccess,
    key: &[u8],
) -> Option<&'a KeyRange> {
    let ranges = roles.iter().filter_map(|role| role.ranges(access).containing(key));
    ranges.max_by(|one, other| one.end.cmp(&other.end))
}
