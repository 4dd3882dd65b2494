//! Who asks.

use alloc::borrow::ToOwned as _;

use super::{AuthError, ROOT, UsersImage};
use crate::base::time::{Duration, WallTime};
use crate::proto::log::RequestHeader;

impl UsersImage {
    /// Who a request comes from, as the header of its log entry. The caller adds the ID of the
    /// request. Without authentication, the header is empty.
    ///
    /// `token` is that of a session. `common_name` is that of the client's certificate, if one was
    /// required and verified. It counts only without a token. The user need not exist: then it has
    /// no permissions. `ttl` is how long a session lives after its last use, and `now` is the time
    /// on the leader's clock for times to live.
    ///
    /// A signed token is verified elsewhere. Its header has the user and the auth revision that the
    /// token names.
    ///
    /// # Errors
    /// - The token is invalid. This member may not have applied the login yet; see
    ///   [`login_index`](super::login_index).
    /// - There are no credentials.
    pub fn identify(
        &self,
        token: Option<&str>,
        common_name: Option<&str>,
        now: WallTime,
        ttl: Duration,
    ) -> Result<RequestHeader, AuthError> {
        if !self.enabled() {
            return Ok(RequestHeader::default());
        }
        let name = match token {
            Some(token) => &self.session(token, now, ttl).ok_or(AuthError::InvalidAuthToken)?.user,
            None => common_name.filter(|name| !name.is_empty()).ok_or(AuthError::EmptyUserName)?,
        };
        Ok(RequestHeader { id: 0, username: name.to_owned(), auth_revision: self.revision() })
    }
}

/// The header of what a member proposes by itself: to end leases, to compact, to raise an alarm. No
/// change of users and roles stops that.
pub fn internal_header() -> RequestHeader {
    RequestHeader { id: 0, username: ROOT.to_owned(), auth_revision: u64::MAX }
}
