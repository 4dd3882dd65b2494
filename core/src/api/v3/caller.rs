//! The client of a request, and what it may do.
//!
//! The v2 and the v3 API have users of their own. While only the v2 API has authentication on, its
//! users and roles decide about the v3 API too. Otherwise an upgrade would open a protected cluster:
//! earlier releases have no v3 API.

use alloc::borrow::ToOwned as _;
use alloc::string::String;
use alloc::sync::Arc;

use super::method::RpcMethod;
use super::observe::ElectionObserver;
use super::status::Status;
use crate::api::budget::{Account, BudgetExhausted, Reservation};
use crate::base::secret::Secret;
use crate::base::time::{Duration, Now};
pub use crate::compat::api::v3::caller::*;
use crate::interface::View;
use crate::proto::log::RequestHeader;
use crate::proto::watch::WatchCreateRequest;
use crate::state::v2::auth::{Auth, PasswordClaim, V2Credentials, V2Identity};
use crate::state::v3::auth::jwt::Claims;
use crate::state::v3::auth::{self, AuthError, UserPermissions, login_index};
use crate::state::v3::keyspace::watch::WatchStream;

/// Any client while authentication is off.
static ANONYMOUS: RequestHeader = RequestHeader::ANONYMOUS;

/// What a client shows with its request.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Credentials<'a> {
    /// The token that it got when it logged in.
    pub token: Option<&'a str>,
    /// What the token says, if it is a signed one and its signature was verified.
    pub signed: Option<&'a Claims>,
    /// The common name of its certificate, if one was demanded. It counts only without a token.
    pub common_name: Option<&'a str>,
    /// What it shows to be a user of the v2 API.
    pub v2: V2Credentials<'a>,
}

/// The client of a request. What a stream has begun continues even if the token expires. Only a change of
/// the password makes it void.
#[derive(Clone, Debug)]
pub struct Caller {
    user: Result<RequestHeader, AuthError>,
    /// Who it is in the v2 API.
    visitor: V2Identity,
    token: Option<CallerToken>,
    /// Where its responses are reserved. `None` if the driver keeps no budget.
    account: Option<Account>,
}

/// The token that a client has shown.
#[derive(Clone, Debug)]
enum CallerToken {
    Session(Secret),
    Signed(Claims),
}

/// What a view knows of a client.
#[derive(Clone, Debug)]
pub struct Identification {
    /// The client. If it shows a [password](Credentials::claim), that is not verified yet.
    pub caller: Caller,
    /// Whether the login may be too new for this view. Have the node show the latest one, and look
    /// once more.
    pub is_early: bool,
    /// The session that must be renewed, because it is in use.
    pub renews: Option<u64>,
}

/// The token in a header. Many programs write `Bearer` before it.
pub fn strip_bearer(header: &str) -> &str {
    match header.split_at_checked(7) {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case("Bearer ") => token.trim_start(),
        _ => header,
    }
}

impl Credentials<'_> {
    /// Whether the client shows nothing.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The password of a user of the v2 API that must be [verified](Caller::verified).
    pub fn claim(self, view: &View) -> Option<PasswordClaim> {
        self.v2.claim(&view.auth)
    }

    /// Identifies the client. `ttl` is how long a session lives after its last use.
    pub fn identify(self, view: &View, now: Now, ttl: Duration) -> Identification {
        let identified = |user| {
            let token = match self.signed {
                Some(claims) => Some(CallerToken::Signed(claims.clone())),
                None => self.token.map(|token| CallerToken::Session(Secret::new(token.into()))),
            };
            let caller = Caller { user, visitor: self.v2.identity(), token, account: None };
            Identification { caller, is_early: false, renews: None }
        };
        let Some(token) = self.token else {
            // No change of a password makes a certificate void.
            let username = self.common_name.unwrap_or_default().to_owned();
            return identified(Ok(RequestHeader { id: 0, username, auth_revision: u64::MAX }));
        };
        // A client with a token has seen that authentication is on.
        let is_early = match self.signed {
            Some(claims) => claims.revision > view.users.revision(),
            None => login_index(token) > Some(view.applied),
        };
        if !view.users.enabled() {
            return Identification { is_early, ..identified(Ok(RequestHeader::ANONYMOUS)) };
        }
        let now = view.clock.read(now);
        if let Some(claims) = self.signed {
            return Identification {
                is_early,
                ..identified(view.users.identify_signed(claims, now))
            };
        }
        let found = view.users.identify(Some(token), None, now, ttl);
        let renews = view.users.renewal(token, now, ttl);
        Identification { is_early, renews, ..identified(found) }
    }
}

impl Caller {
    /// The same client, after its password for the v2 API was verified.
    #[must_use]
    pub fn verified(self, claim: PasswordClaim) -> Self {
        let claim = PasswordClaim { password: String::new(), ..claim };
        Self { visitor: V2Identity::Verified(claim), ..self }
    }

    /// The same client, whose responses must fit `account`.
    #[must_use]
    pub fn with_account(self, account: Account) -> Self {
        Self { account: Some(account), ..self }
    }

    /// Whether authentication is on, and the client is a user of neither API.
    pub fn is_anonymous(&self, view: &View) -> bool {
        let is_named = self.user.as_ref().is_ok_and(|user| !user.username.is_empty());
        let is_v3_user = view.users.enabled() && is_named;
        let is_v2_user = matches!(self.visitor, V2Identity::Certified(_) | V2Identity::Verified(_));
        (view.users.enabled() || view.auth.enabled) && !is_v3_user && !is_v2_user
    }

    /// Whether a response of `bytes` fits now.
    pub(super) fn can_reserve(&self, bytes: usize) -> bool {
        self.account.as_ref().is_none_or(|account| account.fits(bytes))
    }

    /// Reserves memory for a response. `cost` may stop counting above its argument.
    ///
    /// # Errors
    /// It does not fit.
    pub(super) fn reserve(
        &self,
        cost: impl FnOnce(usize) -> usize,
    ) -> Result<Option<Reservation>, BudgetExhausted> {
        self.account.as_ref().map(|account| account.reserve(cost(account.share()))).transpose()
    }

    /// The caller as log entries name it.
    ///
    /// # Errors
    /// Authentication is on, and the client has shown no valid credentials.
    pub(super) fn header(&self, users: &auth::UsersImage) -> Result<&RequestHeader, AuthError> {
        match &self.user {
            // A user is named even while authentication is off: it may be on when the entry is applied.
            Ok(header) => Ok(header),
            Err(_) if !users.enabled() => Ok(&ANONYMOUS),
            Err(error) => Err(*error),
        }
    }

    /// What the caller may do.
    ///
    /// # Errors
    /// Its credentials are not valid, or not any more.
    pub(super) fn permissions<'a>(
        &'a self,
        view: &'a View,
    ) -> Result<UserPermissions<'a>, AuthError> {
        if view.auth.enabled && !view.users.enabled() {
            return self.visitor.rights(&view.auth);
        }
        view.users.rights(self.header(&view.users)?)
    }

    /// What the caller may do with what both APIs share: the members, and who leads them. While the v2
    /// API has authentication on, users of the v3 API do not count for that, as in the v2 API. They may
    /// be older than its users, and made by anybody.
    ///
    /// # Errors
    /// Its credentials are not valid, or not any more.
    pub(super) fn cluster_permissions<'a>(
        &'a self,
        view: &'a View,
    ) -> Result<UserPermissions<'a>, AuthError> {
        if view.auth.enabled { self.visitor.rights(&view.auth) } else { self.permissions(view) }
    }
}

impl Default for Caller {
    /// A client without credentials.
    fn default() -> Self {
        Self {
            user: Ok(RequestHeader::ANONYMOUS),
            visitor: V2Identity::Guest,
            token: None,
            account: None,
        }
    }
}

/// The users and roles of both APIs. As long as they stay the same, so do the rights of all clients.
#[derive(Clone, Debug)]
pub struct AuthVersion {
    v2: Arc<Auth>,
    v3: (bool, u64),
}

impl AuthVersion {
    /// The rules in a view.
    pub fn of(view: &View) -> Self {
        Self { v2: Arc::clone(&view.auth), v3: view.users.version() }
    }

    /// Whether a view has the same rules.
    pub fn is_current(&self, view: &View) -> bool {
        self.v3 == view.users.version() && self.v2 == view.auth
    }
}

/// The rights of a client with a stream. They are checked again after each change of users, roles or
/// permissions.
#[derive(Clone, Debug)]
pub struct StreamGuard {
    caller: Caller,
    /// The rules of the last check.
    checked: Option<AuthVersion>,
}

impl StreamGuard {
    /// Nothing is checked yet.
    pub const fn new(caller: Caller) -> Self {
        Self { caller, checked: None }
    }

    /// Checks that the token of the stream is still valid, as each new watch must. Returns the session to
    /// renew, as [`Identification::renews`]. `ttl` is how long a session lives after its last use.
    ///
    /// # Errors
    /// The token has expired.
    pub fn check_token(&self, view: &View, now: Now, ttl: Duration) -> Result<Option<u64>, Status> {
        let (users, now) = (&view.users, view.clock.read(now));
        match &self.caller.token {
            None => Ok(None),
            Some(CallerToken::Signed(claims)) => {
                Ok(users.identify_signed(claims, now).map(|_| None)?)
            }
            Some(CallerToken::Session(token)) => {
                users.identify(Some(token.expose()), None, now, ttl)?;
                Ok(users.renewal(token.expose(), now, ttl))
            }
        }
    }

    /// Checks whether the client may begin to watch.
    ///
    /// # Errors
    /// It may not.
    pub fn admit(&self, request: &WatchCreateRequest, view: &View) -> Result<(), Status> {
        Ok(self.caller.permissions(view)?.may_watch(request)?)
    }

    /// Ends the watches of a stream that the client may not have any more.
    pub fn review(&mut self, stream: &mut WatchStream, view: &View) {
        let Some(permissions) = self.changed_permissions(view) else { return };
        let refused = |key: &[u8], range_end: &[u8]| -> Option<Status> {
            let permissions = permissions.as_ref().map_err(|error| *error);
            Some(
                permissions
                    .and_then(|permissions| permissions.may_read(key, range_end))
                    .err()?
                    .into(),
            )
        };
        stream.end_refused(&view.keys, |key, range_end| Some(refused(key, range_end)?.in_go()));
    }

    /// Checks whether the client may follow an election.
    ///
    /// # Errors
    /// It may not, or not any more.
    pub fn review_observer(
        &mut self,
        observer: &ElectionObserver,
        view: &View,
    ) -> Result<(), Status> {
        let Some(permissions) = self.changed_permissions(view) else { return Ok(()) };
        let allowed =
            permissions.and_then(|permissions| permissions.may_watch(&observer.watched()));
        allowed.map_err(|error| Status::from(error).sent_by(RpcMethod::Observe))
    }

    /// The rights, unless they are the same as before.
    fn changed_permissions<'a>(
        &'a mut self,
        view: &'a View,
    ) -> Option<Result<UserPermissions<'a>, AuthError>> {
        if self.checked.as_ref().is_some_and(|version| version.is_current(view)) {
            return None;
        }
        self.checked = Some(AuthVersion::of(view));
        Some(self.caller.permissions(view))
    }
}
