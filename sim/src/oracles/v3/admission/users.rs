//! A model of the v3 users, roles and sessions, which shares no code with the core.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use quorate_core::api::v3::{RpcError, RpcResponse};
use quorate_core::proto::auth::{
    Permission, PermissionType, RoleGetResponse, RoleListResponse, UserGetResponse,
    UserListResponse,
};
use quorate_core::proto::kv::{DeleteRangeRequest, Operation, PutRequest, TxnRequest};
use quorate_core::proto::log::{LoginRequest, Proposal, RequestHeader, SessionsRequest};
use quorate_core::proto::maintenance::AlarmAction;
use quorate_core::state::v3::keyspace::{KeyspaceImage, Lease};

use crate::models::keyspace::covers;

const ROOT: &str = "root";

#[derive(Clone, Debug, Default)]
pub(super) struct Users {
    pub(super) enabled: bool,
    /// The number of changes, which is one less than the auth revision.
    changes: u64,
    users: BTreeMap<String, User>,
    /// The permission type of each role, by key and range end.
    roles: BTreeMap<String, BTreeMap<(Bytes, Bytes), i32>>,
    /// By the index of the login.
    sessions: BTreeMap<u64, Session>,
}

#[derive(Clone, Debug)]
struct User {
    password: Option<String>,
    /// The auth revision at which the password was set. Older credentials are invalid.
    since: u64,
    /// The auth revision since which the user has existed with this password.
    unchanged_since: u64,
    roles: BTreeSet<String>,
}

#[derive(Clone, Debug)]
pub(super) struct Session {
    token: Arc<str>,
    pub(super) user: Arc<str>,
    auth_revision: u64,
    /// In Unix nanoseconds.
    renewed: i64,
}

/// What a client may do.
#[derive(Clone, Copy)]
pub(super) struct Rights<'a> {
    model: &'a Users,
    name: &'a str,
}

/// Returns `error` unless the condition holds.
pub(super) const fn require(condition: bool, error: RpcError) -> Result<(), RpcError> {
    if condition { Ok(()) } else { Err(error) }
}

/// How long a session lives after a renewal, in nanoseconds: a tenth more than its TTL.
pub(super) const fn lifetime(ttl_s: u64) -> i64 {
    ttl_s.cast_signed() * 1_100_000_000
}

/// The index of the login that a token names.
pub(super) fn login_index(token: &str) -> Option<u64> {
    token.rsplit('.').next()?.parse().ok()
}

impl Users {
    pub(super) const fn revision(&self) -> u64 {
        self.changes + 1
    }

    pub(super) fn user_names(&self) -> impl Iterator<Item = &String> {
        self.users.keys()
    }

    pub(super) fn role_names(&self) -> impl Iterator<Item = &String> {
        self.roles.keys()
    }

    pub(super) fn oldest_renewal(&self) -> Option<i64> {
        self.sessions.values().map(|session| session.renewed).min()
    }

    /// The login index and the timestamp of each session.
    pub(super) fn renewals(&self) -> impl Iterator<Item = (u64, i64)> {
        self.sessions.iter().map(|(login, session)| (*login, session.renewed))
    }

    /// The session of a token, which may have expired.
    pub(super) fn session(&self, token: &str) -> Option<&Session> {
        let session = self.sessions.get(&login_index(token)?)?;
        let user = self.users.get(&*session.user)?;
        (*session.token == *token && session.auth_revision >= user.since).then_some(session)
    }

    /// The password with which a user can log in.
    pub(super) fn password(&self, name: &str) -> Result<&str, RpcError> {
        require(self.enabled, RpcError::AuthNotEnabled)?;
        let password = self.users.get(name).and_then(|user| user.password.as_deref());
        password.ok_or(RpcError::AuthenticationFailed)
    }

    pub(super) fn rights<'a>(&'a self, caller: &'a RequestHeader) -> Result<Rights<'a>, RpcError> {
        let name = caller.username.as_str();
        if self.enabled {
            require(!name.is_empty(), RpcError::EmptyUserName)?;
            require(self.has_same_password(caller), RpcError::OldAuthRevision)?;
        }
        Ok(Rights { model: self, name })
    }

    /// Whether the user of `caller` has got no new password since `caller` was identified.
    pub(super) fn has_same_password(&self, caller: &RequestHeader) -> bool {
        self.users.get(caller.username.as_str()).is_none_or(|it| it.since <= caller.auth_revision)
    }

    /// Whether the user of `caller` has existed with one password ever since `caller` was identified.
    pub(super) fn is_same_user(&self, caller: &RequestHeader) -> bool {
        self.users
            .get(caller.username.as_str())
            .is_some_and(|it| it.unchanged_since <= caller.auth_revision)
    }

    /// Starts a session, and returns its token. `checked` is the auth revision of the password.
    pub(super) fn log_in(
        &mut self,
        login: &LoginRequest,
        checked: u64,
        index: u64,
    ) -> Result<String, RpcError> {
        self.password(&login.name)?;
        require(self.users[&login.name].since <= checked, RpcError::OldAuthRevision)?;
        let token = format!("{}.{index}", login.simple_token);
        let session = Session {
            token: token.as_str().into(),
            user: login.name.as_str().into(),
            auth_revision: self.revision(),
            renewed: login.time,
        };
        self.sessions.insert(index, session);
        Ok(token)
    }

    pub(super) fn renew(&mut self, SessionsRequest { time, ttl, logins }: &SessionsRequest) {
        self.sessions.retain(|index, session| {
            if logins.contains(index) {
                session.renewed = session.renewed.max(*time);
            }
            *time < session.renewed + lifetime(*ttl)
        });
    }

    /// Applies a change of users or roles, whose password is in plaintext.
    pub(super) fn change(&mut self, proposal: &Proposal) -> Result<(), RpcError> {
        use RpcError::{InvalidAuthManagement, RoleNotFound, UserNotFound};
        let since = self.revision() + 1;
        let Self { enabled, users, roles, sessions, .. } = self;
        match proposal {
            Proposal::AuthEnable(_) => {
                let root = users.get(ROOT).ok_or(RpcError::NoRootUser)?;
                require(root.roles.contains(ROOT), RpcError::RootWithoutRole)?;
                *enabled = true;
                return Ok(());
            }
            Proposal::AuthDisable(_) if *enabled => {
                *enabled = false;
                sessions.clear();
            }
            Proposal::UserAdd(add) => {
                require(!add.name.is_empty(), RpcError::EmptyUserName)?;
                require(!users.contains_key(&add.name), RpcError::UserExists)?;
                let has_password = add.options.is_none_or(|options| !options.no_password);
                let password = has_password.then(|| add.password.clone());
                users.insert(
                    add.name.clone(),
                    User { password, since, unchanged_since: since, roles: BTreeSet::new() },
                );
            }
            Proposal::UserDelete(user) => {
                require(!*enabled || user.name != ROOT, InvalidAuthManagement)?;
                users.remove(&user.name).ok_or(UserNotFound)?;
            }
            Proposal::UserChangePassword(change) => {
                let user = users.get_mut(&change.name).ok_or(UserNotFound)?;
                if user.password.as_ref().is_some_and(|old| *old != change.password) {
                    user.unchanged_since = since;
                }
                user.password = user.password.as_ref().map(|_| change.password.clone());
                user.since = since;
            }
            Proposal::UserGrantRole(grant) => {
                let user = users.get_mut(&grant.user).ok_or(UserNotFound)?;
                require(grant.role == ROOT || roles.contains_key(&grant.role), RoleNotFound)?;
                if !user.roles.insert(grant.role.clone()) {
                    return Ok(());
                }
            }
            Proposal::UserRevokeRole(revoke) => {
                let locks_out = *enabled && revoke.name == ROOT && revoke.role == ROOT;
                require(!locks_out, InvalidAuthManagement)?;
                let user = users.get_mut(&revoke.name).ok_or(UserNotFound)?;
                require(user.roles.remove(&revoke.role), RpcError::RoleNotGranted)?;
            }
            Proposal::RoleAdd(add) => {
                require(!add.name.is_empty(), RpcError::EmptyRoleName)?;
                require(!roles.contains_key(&add.name), RpcError::RoleExists)?;
                roles.insert(add.name.clone(), BTreeMap::new());
            }
            Proposal::RoleDelete(delete) => {
                require(!*enabled || delete.role != ROOT, InvalidAuthManagement)?;
                roles.remove(&delete.role).ok_or(RoleNotFound)?;
                for user in users.values_mut() {
                    user.roles.remove(&delete.role);
                }
            }
            Proposal::RoleGrantPermission(grant) => {
                let Permission { perm_type, key, range_end } =
                    grant.perm.clone().ok_or(RpcError::PermissionNotGiven)?;
                let role = roles.get_mut(&grant.name).ok_or(RoleNotFound)?;
                let has_keys = !key.is_empty() && covers(&key, &range_end, &key);
                require(has_keys && (0..3).contains(&perm_type), InvalidAuthManagement)?;
                role.insert((key, range_end), perm_type);
            }
            Proposal::RoleRevokePermission(revoke) => {
                let role = roles.get_mut(&revoke.role).ok_or(RoleNotFound)?;
                let range = (revoke.key.clone(), revoke.range_end.clone());
                role.remove(&range).ok_or(RpcError::PermissionNotGranted)?;
            }
            _ => return Ok(()),
        }
        self.changes += 1;
        Ok(())
    }

    /// Responds to `UserGet`, `RoleGet`, `UserList` or `RoleList`.
    pub(super) fn query(&self, query: &Proposal) -> Result<RpcResponse, RpcError> {
        let header = None;
        Ok(match query {
            Proposal::UserGet(get) => {
                let user = self.users.get(&get.name).ok_or(RpcError::UserNotFound)?;
                UserGetResponse { header, roles: user.roles.iter().cloned().collect() }.into()
            }
            Proposal::RoleGet(get) => {
                let role = self.roles.get(&get.role).ok_or(RpcError::RoleNotFound)?;
                let all_keys = (Bytes::new(), Bytes::from_static(&[0]));
                let root = BTreeMap::from([(all_keys, PermissionType::Readwrite.into())]);
                let perm = (if get.role == ROOT { root } else { role.clone() })
                    .into_iter()
                    .map(|((key, range_end), perm_type)| Permission { perm_type, key, range_end });
                RoleGetResponse { header, perm: perm.collect() }.into()
            }
            Proposal::UserList(_) => {
                UserListResponse { header, users: self.user_names().cloned().collect() }.into()
            }
            _ => RoleListResponse { header, roles: self.role_names().cloned().collect() }.into(),
        })
    }
}

impl<'a> Rights<'a> {
    fn roles(self) -> impl Iterator<Item = &'a String> + Clone {
        self.model.users.get(self.name).into_iter().flat_map(|user| &user.roles)
    }

    pub(super) fn is_admin(self) -> bool {
        !self.model.enabled || self.roles().any(|role| role == ROOT)
    }

    /// Whether the client has this access to all keys of a range. The smallest key without it would
    /// be the first key of the range, or the first key after a permitted range.
    pub(super) fn has(self, access: PermissionType, key: &[u8], range_end: &[u8]) -> bool {
        let kinds = [access, PermissionType::Readwrite].map(i32::from);
        let granted = self.roles().filter_map(|role| self.model.roles.get(role)).flatten();
        let granted = granted.filter(|(_, kind)| kinds.contains(kind)).map(|(range, _)| range);
        let is_granted = |key: &[u8]| granted.clone().any(|(from, to)| covers(from, to, key));
        let mut boundaries = granted.clone().filter_map(|(from, to)| match to[..] {
            [] => Some([from, &[0][..]].concat()),
            [0] => None,
            _ => Some(to.to_vec()),
        });
        self.is_admin()
            || is_granted(key)
                && boundaries.all(|next| !covers(key, range_end, &next) || is_granted(&next))
    }

    pub(super) fn reads(self, key: &[u8], range_end: &[u8]) -> bool {
        self.has(PermissionType::Read, key, range_end)
    }

    /// Whether the client has this access to each key of a lease.
    pub(super) fn has_lease(self, access: PermissionType, lease: Option<&Lease>) -> bool {
        lease.into_iter().flat_map(Lease::raw_keys).all(|key| self.has(access, key, b""))
    }

    pub(super) fn allows(self, proposal: &Proposal, keys: &KeyspaceImage) -> bool {
        self.is_admin()
            || match proposal {
                Proposal::Range(range) => self.reads(&range.key, &range.range_end),
                Proposal::Put(put) => self.puts(put, keys),
                Proposal::DeleteRange(delete) => self.deletes(delete),
                Proposal::Txn(txn) => self.runs(txn, keys),
                Proposal::LeaseGrant(_) => true,
                Proposal::LeaseRevoke(lease) => {
                    self.has_lease(PermissionType::Write, keys.lease(lease.id))
                }
                Proposal::Alarm(alarm) => alarm.action() == AlarmAction::Get,
                Proposal::UserGet(get) => get.name == self.name,
                Proposal::RoleGet(get) => self.roles().any(|role| *role == get.role),
                _ => false,
            }
    }

    fn writes(self, key: &[u8], range_end: &[u8], returns_keys: bool) -> bool {
        self.has(PermissionType::Write, key, range_end)
            && (!returns_keys || self.reads(key, range_end))
    }

    fn puts(self, put: &PutRequest, keys: &KeyspaceImage) -> bool {
        self.writes(&put.key, b"", put.prev_kv)
            && self.has_lease(PermissionType::Write, keys.lease(put.lease))
    }

    fn deletes(self, delete: &DeleteRangeRequest) -> bool {
        self.writes(&delete.key, &delete.range_end, delete.prev_kv)
    }

    fn runs(self, txn: &TxnRequest, keys: &KeyspaceImage) -> bool {
        txn.compare.iter().all(|compare| self.reads(&compare.key, &compare.range_end))
            && operations(txn).all(|operation| match operation {
                Operation::Range(range) => self.reads(&range.key, &range.range_end),
                Operation::Put(put) => self.puts(put, keys),
                Operation::DeleteRange(delete) => self.deletes(delete),
                Operation::Txn(nested) => self.runs(nested, keys),
            })
    }
}

/// The operations of both branches of a transaction.
pub(super) fn operations(txn: &TxnRequest) -> impl Iterator<Item = &Operation> {
    txn.success.iter().chain(&txn.failure).filter_map(|operation| operation.request.as_ref())
}
