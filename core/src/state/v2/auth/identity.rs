//! Authorizes v3 clients by v2 users and roles, while auth is enabled only for the v2 API.
//!
//! As for [v2 requests](super::authorize), a password takes precedence over a certificate, and all
//! other clients are guests. The APIs have separate keys, so only a role that covers all keys
//! counts.

use alloc::borrow::ToOwned as _;
use alloc::string::String;

use super::http_auth::{basic_payload, parse_basic_auth};
use super::{Access, Auth, GUEST};
use crate::state::v3::auth::{AuthError, UserPermissions};

/// The path that stands for all keys.
const ALL_KEYS: &str = "/";

/// The credentials that a client presents for the v2 API.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct V2Credentials<'a> {
    /// The `Authorization` header. It counts only with the scheme `Basic`, because any other value
    /// may be a v3 token.
    pub authorization: Option<&'a str>,
    /// The common name of a required client certificate. It is used only without a password.
    pub common_name: Option<&'a str>,
}

/// A password that must be verified against a hash.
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
        f.debug_struct("PasswordClaim").field("user", &self.user).finish_non_exhaustive()
    }
}

/// The identity of a client in the v2 API.
#[derive(Clone, Debug, Default)]
pub enum V2Identity {
    /// The client presented no credentials.
    #[default]
    Guest,
    /// The client's certificate names this user. If no such user exists, the client is a guest.
    Certified(String),
    /// The password was verified and discarded. The identity is valid until the password changes.
    Verified(PasswordClaim),
    /// The password is wrong, or has not been verified.
    Unknown,
}

impl V2Credentials<'_> {
    /// Returns the identity of the client before any password is verified.
    pub fn identity(self) -> V2Identity {
        match (self.authorization.and_then(basic_payload), self.common_name) {
            (Some(_), _) => V2Identity::Unknown,
            (None, Some(name)) => V2Identity::Certified(name.to_owned()),
            (None, None) => V2Identity::Guest,
        }
    }

    /// Returns the password to verify, if auth is enabled and the client sent one for a known user.
    pub fn claim(self, auth: &Auth) -> Option<PasswordClaim> {
        let header = self.authorization.filter(|_| auth.enabled)?;
        let (user, password) = parse_basic_auth(header)?;
        let hash = auth.user(&user)?.password.clone();
        Some(PasswordClaim { user, password, hash })
    }
}

impl V2Identity {
    /// Returns the v3 permissions that follow from the client's v2 roles.
    ///
    /// # Errors
    /// The password is wrong, or has changed since it was verified.
    pub(crate) fn v3_permissions(
        &self,
        auth: &Auth,
    ) -> Result<UserPermissions<'static>, AuthError> {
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
        let guest = auth.permissions(GUEST);
        let [read, write] = [false, true].map(|write| match user {
            Some(user) => auth.allows(user, Access::Keys { key: ALL_KEYS, recursive: true, write }),
            None => guest.is_some_and(|guest| guest.allows(ALL_KEYS, true, write)),
        });
        Ok(UserPermissions::by_v2(
            read,
            write,
            user.is_some_and(|it| auth.allows(it, Access::Backup)),
        ))
    }
}
