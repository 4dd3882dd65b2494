//! What a user may do.

use alloc::collections::BTreeSet;
use alloc::vec;
use alloc::vec::Vec;

use super::ranges::{KeyRange, RangeEnd};
use super::role::{KeyAccess, RoleEntry};
use super::{AuthError, ROOT, UserEntry, UsersImage};
use crate::proto::kv::{DeleteRangeRequest, Operation, PutRequest, TxnRequest};
use crate::proto::log::{Proposal, RequestHeader};
use crate::proto::maintenance::AlarmAction;
use crate::proto::watch::WatchCreateRequest;

/// What a user may do, at one version of users and roles. If a check fails, the error is a
/// [denial](AuthError::is_denial).
#[derive(Clone)]
pub struct UserPermissions<'a>(PermissionScope<'a>);

#[derive(Clone)]
enum PermissionScope<'a> {
    /// Authentication is off, or the user has the role `root`.
    All,
    /// Only the v2 API has authentication on. Its roles do not know the keys of the v3 API, so they
    /// decide about all of them alike.
    ByV2 { read: bool, write: bool },
    /// The roles permit it.
    Limited { name: &'a str, user: Option<&'a UserEntry>, roles: Vec<&'a RoleEntry> },
}

impl UsersImage {
    /// The rights of a [caller](Self::identify). To have any is enough for requests that concern no
    /// keys: to grant a lease, to list members or alarms, to get the status of a member.
    ///
    /// # Errors
    /// - The request has no user.
    /// - The user has got another password since.
    pub fn rights<'a>(
        &'a self,
        caller: &'a RequestHeader,
    ) -> Result<UserPermissions<'a>, AuthError> {
        if !self.enabled() {
            return Ok(UserPermissions(PermissionScope::All));
        }
        let name = caller.username.as_str();
        if name.is_empty() {
            return Err(AuthError::EmptyUserName);
        }
        let user = self.state().users.get(name);
        if user.is_some_and(|user| caller.auth_revision < user.password_revision) {
            return Err(AuthError::OldAuthRevision);
        }
        if user.is_some_and(|user| user.has_role(ROOT)) {
            return Ok(UserPermissions(PermissionScope::All));
        }
        let roles = user.into_iter().flat_map(|user| &user.roles);
        let roles = roles.filter_map(|role| self.state().roles.get(role)).collect();
        Ok(UserPermissions(PermissionScope::Limited { name, user, roles }))
    }

    /// Whether a proposal is allowed. `keys_of` returns the keys of a lease.
    ///
    /// # Errors
    /// Those of [`rights`](Self::rights), and [`AuthError::PermissionDenied`].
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
            // The v2 API has users of its own. The others come from members, not from users.
            Proposal::V2(_) | Proposal::Authenticate(_) | Proposal::LeaseCheckpoint(_) => Ok(()),
            _ => self.rights(caller)?.may_propose(proposal, keys_of),
        }
    }
}

impl UserPermissions<'_> {
    /// The rights of an administrator.
    pub const ALL: Self = Self(PermissionScope::All);

    /// The rights of a client that may read or write all keys by the roles of the v2 API.
    pub const fn by_v2(read: bool, write: bool) -> Self {
        Self(PermissionScope::ByV2 { read, write })
    }

    /// Whether the user may have a proposal written to the log. `keys_of` returns the keys of a lease.
    ///
    /// # Errors
    /// It may not.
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
            // This ends only history, and the client may delete all keys. Kubernetes needs it.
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

    /// Whether the user may do what concerns the whole cluster: change users, roles, members and
    /// alarms, compact, copy or compare whole databases, move the leadership.
    ///
    /// # Errors
    /// It may not.
    pub const fn may_administer(&self) -> Result<(), AuthError> {
        match self.0 {
            PermissionScope::All => Ok(()),
            PermissionScope::ByV2 { .. } => Err(AuthError::NeedsV2Root),
            PermissionScope::Limited { .. } => Err(AuthError::PermissionDenied),
        }
    }

    /// Whether the user may have leases at all. Each user of the v3 API may. To renew one, it must also
    /// be allowed to [write its keys](Self::may_write_each).
    ///
    /// # Errors
    /// It may not.
    pub const fn may_lease(&self) -> Result<(), AuthError> {
        self.require(!matches!(self.0, PermissionScope::ByV2 { write: false, .. }))
    }

    /// Whether the user may list leases and alarms. Each user of the v3 API may.
    ///
    /// # Errors
    /// It may not.
    pub const fn may_list(&self) -> Result<(), AuthError> {
        self.require(!matches!(self.0, PermissionScope::ByV2 { read: false, .. }))
    }

    /// Whether the user may read a range of keys, now or as a watch.
    ///
    /// # Errors
    /// It may not.
    pub fn may_read(&self, key: &[u8], range_end: &[u8]) -> Result<(), AuthError> {
        self.require(self.covers(KeyAccess::Read, key, range_end))
    }

    /// Whether the user may write or delete a range of keys.
    ///
    /// # Errors
    /// It may not.
    pub fn may_write(&self, key: &[u8], range_end: &[u8]) -> Result<(), AuthError> {
        self.require(self.covers(KeyAccess::Write, key, range_end))
    }

    /// Whether the user may watch. The answer holds for this version: a watch lives longer than that.
    ///
    /// # Errors
    /// It may not.
    pub fn may_watch(&self, request: &WatchCreateRequest) -> Result<(), AuthError> {
        // Without a key, the watch begins with the first key that can exist.
        let key = if request.key.is_empty() { &[0][..] } else { &request.key };
        self.may_read(key, &request.range_end)
    }

    /// Whether the user may read all of these keys. It must, to see them as those of a lease.
    ///
    /// # Errors
    /// It may not.
    pub fn may_read_each(
        &self,
        keys: impl IntoIterator<Item: AsRef<[u8]>>,
    ) -> Result<(), AuthError> {
        self.require(self.covers_each(KeyAccess::Read, keys))
    }

    /// Whether the user may write all of these keys. It must, to end or renew their lease, or to attach
    /// a key to it.
    ///
    /// # Errors
    /// It may not.
    pub fn may_write_each(
        &self,
        keys: impl IntoIterator<Item: AsRef<[u8]>>,
    ) -> Result<(), AuthError> {
        self.require(self.covers_each(KeyAccess::Write, keys))
    }

    /// Whether the user may do everything that a transaction could do, in either branch. `keys_of`
    /// returns the keys of a lease.
    ///
    /// # Errors
    /// It may not.
    pub fn may_txn<K>(
        &self,
        request: &TxnRequest,
        keys_of: impl Fn(i64) -> K,
    ) -> Result<(), AuthError>
    where
        K: IntoIterator<Item: AsRef<[u8]>>,
    {
        if matches!(self.0, PermissionScope::All) {
            return Ok(());
        }
        // Many operations can name one lease with many keys.
        let mut leases = BTreeSet::new();
        let mut stack = vec![request];
        while let Some(TxnRequest { compare, success, failure }) = stack.pop() {
            for compare in compare {
                self.may_read(&compare.key, &compare.range_end)?;
            }
            for operation in success.iter().chain(failure).filter_map(|op| op.request.as_ref()) {
                match operation {
                    Operation::Range(request) => self.may_read(&request.key, &request.range_end)?,
                    Operation::Put(request) => {
                        self.may_put(request)?;
                        leases.insert(request.lease);
                    }
                    Operation::DeleteRange(request) => self.may_delete(request)?,
                    Operation::Txn(request) => stack.push(request),
                }
            }
        }
        leases.into_iter().try_for_each(|lease| self.may_use_lease(lease, &keys_of))
    }

    /// Whether the user may write a key, apart from its lease.
    fn may_put(&self, request: &PutRequest) -> Result<(), AuthError> {
        self.may_write(&request.key, b"")?;
        if request.prev_kv { self.may_read(&request.key, b"") } else { Ok(()) }
    }

    fn may_delete(&self, request: &DeleteRangeRequest) -> Result<(), AuthError> {
        let DeleteRangeRequest { key, range_end, prev_kv } = request;
        self.may_write(key, range_end)?;
        if *prev_kv { self.may_read(key, range_end) } else { Ok(()) }
    }

    /// The end of a lease deletes its keys.
    fn may_use_lease<K>(&self, lease: i64, keys_of: impl Fn(i64) -> K) -> Result<(), AuthError>
    where
        K: IntoIterator<Item: AsRef<[u8]>>,
    {
        if lease == 0 { Ok(()) } else { self.may_write_each(keys_of(lease)) }
    }

    /// Users see their own roles.
    fn may_see_user(&self, target: &str) -> Result<(), AuthError> {
        match &self.0 {
            PermissionScope::Limited { name, .. } if *name == target => Ok(()),
            _ => self.may_administer(),
        }
    }

    /// Users see the permissions of their roles.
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

    /// The roles that decide about single keys, or the answer for all keys alike.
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
        let range_to = RangeEnd::from_range_end(range_end);
        let mut from = key;
        while let Some(range) = furthest_range(roles, access, from) {
            let (Some(range_to), RangeEnd::Before(end)) = (range_to, &range.end) else {
                return true;
            };
            if range_to <= RangeEnd::Before(end) {
                return true;
            }
            from = end;
        }
        false
    }

    fn covers_each(&self, access: KeyAccess, keys: impl IntoIterator<Item: AsRef<[u8]>>) -> bool {
        let roles = match self.roles(access) {
            Ok(roles) => roles,
            Err(allowed) => return allowed,
        };
        // The keys of a lease come in order. So the next one is mostly in the same range.
        let mut last: Option<&KeyRange> = None;
        keys.into_iter().all(|key| {
            let key = key.as_ref();
            last = last.filter(|range| range.contains(key));
            last = last.or_else(|| furthest_range(roles, access, key));
            last.is_some()
        })
    }
}

/// Of the ranges that contain a key, one for each role, the one that ends last.
fn furthest_range<'a>(
    roles: &[&'a RoleEntry],
    access: KeyAccess,
    key: &[u8],
) -> Option<&'a KeyRange> {
    let ranges = roles.iter().filter_map(|role| role.ranges(access).containing(key));
    ranges.max_by(|one, other| one.end.cmp(&other.end))
}
