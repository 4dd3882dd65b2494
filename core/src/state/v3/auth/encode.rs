//! Encodes the v3 auth state for snapshots: a version byte, then a protobuf message.
//!
//! The encoding depends only on the replicated state. Users and roles have the same records as in
//! etcd's database, with one additional field.

use alloc::string::String;
use alloc::vec::Vec;

use prost::Message as _;
use thiserror::Error;

use super::role::RoleEntry;
use super::session::{Session, login_index};
use super::{HashRevision, UserEntry, UsersImage, UsersState};
use crate::base::redact::Redact;
use crate::base::time::WallTime;
use crate::proto::auth::{Permission, UserAddOptions};

/// The format version, which is the first byte of the encoding.
pub(crate) const USERS_VERSION: u8 = 1;

/// An error from decoding users and roles.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("not a state of users and roles: {0}")]
pub struct UsersDecodeError(&'static str);

impl UsersDecodeError {
    /// The data has a format version that this release does not support.
    pub(crate) const UNKNOWN_VERSION: Self = Self("an unknown version");
}

#[derive(Clone, PartialEq, prost::Message)]
struct UsersSection {
    #[prost(bool, tag = "1")]
    enabled: bool,
    #[prost(uint64, tag = "2")]
    revision: u64,
    #[prost(message, repeated, tag = "3")]
    users: Vec<UserRecord>,
    #[prost(message, repeated, tag = "4")]
    roles: Vec<RoleRecord>,
    #[prost(message, repeated, tag = "5")]
    sessions: Vec<SessionRecord>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct UserRecord {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    password: String,
    #[prost(string, repeated, tag = "3")]
    roles: Vec<String>,
    #[prost(message, optional, tag = "4")]
    options: Option<UserAddOptions>,
    /// Not in etcd's record.
    #[prost(uint64, tag = "100")]
    password_revision: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct RoleRecord {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(message, repeated, tag = "2")]
    permissions: Vec<Permission>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct SessionRecord {
    #[prost(string, tag = "1")]
    token: String,
    #[prost(string, tag = "2")]
    user: String,
    #[prost(uint64, tag = "3")]
    auth_revision: u64,
    /// In Unix nanoseconds.
    #[prost(sint64, tag = "4")]
    renewed: i64,
}

impl UserRecord {
    fn of(name: &str, user: &UserEntry) -> Self {
        let password_revision = user.password_revision;
        plant!(LosePasswordRevision, let password_revision = 0);
        Self {
            name: name.into(),
            password: user.password.clone(),
            roles: user.roles.iter().cloned().collect(),
            options: Some(UserAddOptions { no_password: user.no_password }),
            password_revision,
        }
    }
}

impl RoleRecord {
    fn of(name: &str, role: &RoleEntry) -> Self {
        Self { name: name.into(), permissions: role.to_vec() }
    }

    fn redacted(mut self, redact: &dyn Redact) -> Self {
        let is_normalized = RoleEntry::new(self.permissions.clone()).to_vec() == self.permissions;
        for Permission { key, range_end, .. } in &mut self.permissions {
            *range_end = redact.range_end(key, range_end).into_owned().into();
            *key = redact.key(key).into_owned().into();
        }
        // Redaction changes the order of the keys, so sort again.
        let sorted = if is_normalized { RoleEntry::new } else { RoleEntry::in_etcd_order };
        Self { permissions: sorted(self.permissions).to_vec(), ..self }
    }
}

impl UsersImage {
    /// Encodes the state for a snapshot.
    pub fn encode(&self) -> Vec<u8> {
        self.encode_with(None)
    }

    /// Encodes the state, optionally with redacted keys and tokens.
    pub(crate) fn encode_with(&self, redact: Option<&dyn Redact>) -> Vec<u8> {
        let UsersState { enabled, revision, users, roles, sessions, holders: _, merged_roles: _ } =
            self.state();
        let users = users.iter().map(|(name, user)| UserRecord::of(name, user));
        let roles = roles.iter().map(|(name, role)| match redact {
            Some(redact) => RoleRecord::of(name, role).redacted(redact),
            None => RoleRecord::of(name, role),
        });
        let sessions = sessions.iter().map(|session| SessionRecord {
            token: redacted_token(&session.token, redact),
            user: session.user.clone(),
            auth_revision: session.auth_revision,
            renewed: session.renewed.unix_nanos(),
        });
        let section = UsersSection {
            enabled: *enabled,
            revision: *revision,
            users: users.collect(),
            roles: roles.collect(),
            sessions: sessions.collect(),
        };
        let mut out = Vec::with_capacity(1 + section.encoded_len());
        out.push(USERS_VERSION);
        section.encode_raw(&mut out);
        out
    }

    /// Returns the name and record of each user, as etcd stores them.
    pub fn user_records(&self) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
        self.state().users.iter().map(|(name, user)| {
            let record = UserRecord { password_revision: 0, ..UserRecord::of(name, user) };
            (name.clone().into(), record.encode_to_vec())
        })
    }

    /// Returns the name and record of each role, as etcd stores them.
    pub fn role_records(&self) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
        let roles = self.state().roles.iter();
        roles.map(|(name, role)| (name.clone().into(), RoleRecord::of(name, role).encode_to_vec()))
    }

    /// Builds the state from the records in etcd's database, which contains no sessions.
    ///
    /// # Errors
    /// A record is malformed.
    pub(crate) fn from_etcd_records<'a>(
        enabled: bool,
        revision: u64,
        users: impl IntoIterator<Item = &'a [u8]>,
        roles: impl IntoIterator<Item = &'a [u8]>,
    ) -> Result<Self, UsersDecodeError> {
        let malformed = |_| UsersDecodeError("malformed records");
        let mut section = UsersSection { enabled, revision, ..UsersSection::default() };
        for user in users {
            let user = UserRecord::decode(user).map_err(malformed)?;
            // etcd does not record when a password was set, so all older credentials are invalid.
            section.users.push(UserRecord { password_revision: revision, ..user });
        }
        for role in roles {
            section.roles.push(RoleRecord::decode(role).map_err(malformed)?);
        }
        section.into_state().map(Self::new)
    }

    /// Decodes the output of [`encode`](Self::encode).
    ///
    /// # Errors
    /// The version is unknown, or the data is malformed or not canonical.
    pub fn decode(section: &[u8]) -> Result<Self, UsersDecodeError> {
        let Some((&USERS_VERSION, message)) = section.split_first() else {
            return Err(UsersDecodeError::UNKNOWN_VERSION);
        };
        let message =
            UsersSection::decode(message).map_err(|_| UsersDecodeError("malformed records"))?;
        let image = Self::new(message.into_state()?);
        // Re-encoding detects duplicate, unsorted and unknown records.
        (image.encode() == section).then_some(image).ok_or(UsersDecodeError("records out of order"))
    }
}

/// Redacts the secret part of a token: the letters before the dot.
fn redacted_token(token: &str, redact: Option<&dyn Redact>) -> String {
    let Some((letters, index)) = token.split_once('.') else { return token.into() };
    let letters = redact.map_or_else(|| letters.into(), |redact| redact.secret(letters));
    alloc::format!("{letters}.{index}")
}

impl UsersSection {
    fn into_state(self) -> Result<UsersState, UsersDecodeError> {
        let mut state =
            UsersState { enabled: self.enabled, revision: self.revision, ..UsersState::default() };
        for UserRecord { name, password, roles, options, password_revision } in self.users {
            let roles = roles.into_iter().collect();
            let no_password = options.is_some_and(|options| options.no_password);
            let hash_since = HashRevision(password_revision);
            let user = UserEntry { password, no_password, password_revision, hash_since, roles };
            for role in &user.roles {
                state.holders.insert_mut((role.clone(), name.clone()));
            }
            state.users.insert_mut(name, user);
        }
        for RoleRecord { name, permissions } in self.roles {
            state.roles.insert_mut(name, RoleEntry::in_etcd_order(permissions));
        }
        for SessionRecord { token, user, auth_revision, renewed } in self.sessions {
            let index = login_index(&token).ok_or(UsersDecodeError("a malformed token"))?;
            let renewed = WallTime::from_unix_nanos(renewed);
            state.sessions.insert(index, Session { token, user, auth_revision, renewed });
        }
        Ok(state)
    }
}
