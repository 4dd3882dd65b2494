//! Clients of the v3 API, as the users and roles of the v2 API see them.
//!
//! The rules are those for requests of the v2 API ([`judge`](super::judge)): a password counts, then
//! the certificate, and any other client has the role `guest`. The v3 API has other keys, so a role
//! must permit all keys to count there.

use alloc::borrow::ToOwned as _;
use alloc::string::String;

use super::http_auth::{basic_payload, parse_basic_auth};
use super::{Access, Auth, GUEST};
use crate::state::v3::auth::{AuthError, UserPermissions};

/// The path that stands for all keys.
const ALL_KEYS: &str = "/";

/// What a client shows to be a user of the v2 API.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct V2Credentials<'a> {
    /// The header `authorization`. It counts only if it is for basic authentication: a client may
    /// send the token of a login to the v3 API there.
    pub authorization: Option<&'a str>,
    /// The common name of its certificate, if one was demanded. It counts only without a password.
    pub common_name: Option<&'a str>,
}

/// A password that must fit a hash.
#[derive(Clone, PartialEq, Eq)]
pub struct PasswordClaim {
    /// The user.
    pub user: String,
    /// The password.
    pub password: String,
    /// The hash that is stored for the user.
    pub hash: String,
}

impl core::fmt::Debug for PasswordClaim {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Claim").field("user", &self.user).finish_non_exhaustive()
    }
}

/// Who a client is in the v2 API.
#[derive(Clone, Debug, Default)]
pub enum V2Identity {
    /// It has shown nothing.
    #[default]
    Guest,
    /// Its certificate names this user. If there is none, the client is a guest.
    Certified(String),
    /// Its password was verified, and is not kept. It counts until the user gets another one.
    Verified(PasswordClaim),
    /// Its password is wrong, or was not verified.
    Unknown,
}

impl V2Credentials<'_> {
    /// Who the client is, as long as no password was verified.
    pub fn identity(self) -> V2Identity {
        match (self.authorization.and_then(basic_payload), self.common_name) {
            (Some(_), _) => V2Identity::Unknown,
            (None, Some(name)) => V2Identity::Certified(name.to_owned()),
            (None, None) => V2Identity::Guest,
        }
    }

    /// The password to verify. `None` if the client shows none, if there is no such user, or if nobody
    /// needs a password.
    pub fn claim(self, auth: &Auth) -> Option<PasswordClaim> {
        let header = self.authorization.filter(|_| auth.enabled)?;
        let (user, password) = parse_basic_auth(header)?;
        let hash = auth.user(&user)?.password.clone();
        Some(PasswordClaim { user, password, hash })
    }
}

impl V2Identity {
    /// What the client may do in the v3 API by the users and roles of the v2 API.
    ///
    /// # Errors
    /// Its password does not fit, or not any more.
    pub fn rights(&self, auth: &Auth) -> Result<UserPermissions<'static>, AuthError> {
        let user = match self {
            Self::Guest => None,
            Self::Certified(name) => auth.user(name),
            Self::Verified(PasswordClaim { user, hash, .. }) => {
                let user = auth.user(user).filter(|user| user.password == *hash);
                Some(user.ok_or(AuthError::AuthenticationFailed)?)
            }
            Self::Unknown => return Err(AuthError::AuthenticationFailed),
        };
        if user.is_some_and(|user| auth.allows(user, Access::Root)) {
            return Ok(UserPermissions::ALL);
        }
        let guest = auth.roles.get(GUEST).map(|role| &role.value.permissions);
        let [read, write] = [false, true].map(|write| match user {
            Some(user) => auth.allows(user, Access::Keys { key: ALL_KEYS, recursive: true, write }),
            None => guest.is_some_and(|guest| guest.allows(ALL_KEYS, true, write)),
        });
        Ok(UserPermissions::by_v2(read, write))
    }
}
