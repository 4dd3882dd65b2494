//! Identifies the client of a v3 request, and determines its permissions.
//!
//! The v2 and the v3 API have separate users. While only v2 auth is enabled, the v2 users and roles
//! also govern the v3 API. Otherwise an upgrade from a release without v3 would open the cluster.

use alloc::borrow::ToOwned as _;
use alloc::string::String;
use alloc::sync::Arc;

use super::status::Status;
use crate::api::budget::Account;
use crate::base::secret::Secret;
use crate::base::time::{Duration, Now};
use crate::interface::View;
use crate::interface::request::ClientToken;
use crate::proto::log::RequestHeader;
use crate::proto::watch::WatchCreateRequest;
use crate::state::v2::auth::{Auth, PasswordClaim, V2Credentials, V2Identity};
use crate::state::v3::auth::jwt::Claims;
use crate::state::v3::auth::{self, AuthError, UserPermissions, login_index};
use crate::state::v3::keyspace::Prefetch;
use crate::state::v3::keyspace::watch::WatchStream;

static ANONYMOUS: RequestHeader = RequestHeader::ANONYMOUS;

/// The credentials that a client presents with a request.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Credentials<'a> {
    /// The token from the client's login.
    pub token: Option<&'a str>,
    /// The token's claims, if it is a JWT whose signature was verified.
    pub signed: Option<&'a Claims>,
    /// The common name of a required client certificate. It is used only without a token.
    pub common_name: Option<&'a str>,
    /// The credentials for the v2 API.
    pub v2: V2Credentials<'a>,
}

/// The identity of a client. Open streams outlast its token, but not its password.
#[derive(Clone, Debug)]
pub struct Caller {
    user: Result<RequestHeader, AuthError>,
    v2_identity: V2Identity,
    token: Option<CallerToken>,
    /// The account for responses; `None` if the driver has no memory budget.
    account: Option<Account>,
    /// Tells whether a value is in memory. By default, all values are.
    pub(super) prefetch: Prefetch,
    /// Whether the caller [continues a stream](Self::continue_stream).
    is_streaming: bool,
}

#[derive(Clone, Debug)]
enum CallerToken {
    Session(Secret),
    Signed(Claims, Secret),
}

/// The result of identifying a client against a view.
#[derive(Clone, Debug)]
pub struct Identification {
    /// The client. A [password](Credentials::claim) that it presented is not verified yet.
    pub caller: Caller,
    /// Whether the login may be newer than the view. If so, retry with an up-to-date view.
    pub is_early: bool,
    /// The login index of a session that is due for renewal.
    pub renews: Option<u64>,
}

/// Returns the token in an authorization header, without the optional `Bearer` prefix.
pub fn strip_bearer(header: &str) -> &str {
    match header.split_at_checked(7) {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case("Bearer ") => token.trim_start(),
        _ => header,
    }
}

impl Credentials<'_> {
    /// Returns whether the client has presented no credentials.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the v2 password that must be [verified](Caller::verified), if there is one.
    pub fn claim(self, view: &View) -> Option<PasswordClaim> {
        self.v2.claim(&view.auth)
    }

    /// Identifies the client. `ttl` is how long a session stays valid after its last use.
    pub fn identify(self, view: &View, now: Now, ttl: Duration) -> Identification {
        let identified = |user| {
            let text = self.token.map(|token| Secret::new(token.into()));
            let token = match self.signed {
                Some(claims) => {
                    let text = text.unwrap_or_else(|| Secret::new(String::new()));
                    Some(CallerToken::Signed(claims.clone(), text))
                }
                None => text.map(CallerToken::Session),
            };
            let caller = Caller {
                user,
                v2_identity: self.v2.identity(),
                token,
                account: None,
                prefetch: |_| true,
                is_streaming: false,
            };
            Identification { caller, is_early: false, renews: None }
        };
        let Some(token) = self.token else {
            // A password change does not invalidate a certificate.
            let username = self.common_name.unwrap_or_default().to_owned();
            return identified(Ok(RequestHeader { id: 0, username, auth_revision: u64::MAX }));
        };
        // A token proves that auth was enabled, even if this view does not show it yet.
        let is_early = match self.signed {
            Some(claims) => claims.revision > view.users.revision(),
            // Among etcd, the number in a token is the index before its login.
            None if view.mode().is_migrating() => login_index(token) >= Some(view.applied),
            None => login_index(token) > Some(view.applied),
        };
        if !view.users.enabled() {
            return Identification { is_early, ..identified(Ok(RequestHeader::ANONYMOUS)) };
        }
        if let Some(claims) = self.signed {
            let user = view.users.identify_jwt(claims, now.wall);
            return Identification { is_early, ..identified(user) };
        }
        let now = view.users.session_time(token, view.clock, now);
        let found = view.users.identify(Some(token), None, now, ttl);
        let renews = view.users.renewal(token, now, ttl);
        Identification { is_early, renews, ..identified(found) }
    }
}

impl Caller {
    /// Marks the client's v2 password as verified.
    #[must_use]
    pub fn verified(self, claim: PasswordClaim) -> Self {
        let claim = PasswordClaim { password: String::new(), ..claim };
        Self { v2_identity: V2Identity::Verified(claim), ..self }
    }

    /// Charges the client's responses to `account`.
    #[must_use]
    pub fn with_account(self, account: Account) -> Self {
        Self { account: Some(account), ..self }
    }

    /// Lets the caller's reads request mapped values. A read whose values are on the disk is not
    /// brief, so it becomes a [list](super::call::CallStep::List).
    #[must_use]
    pub fn with_prefetch(self, prefetch: Prefetch) -> Self {
        Self { prefetch, ..self }
    }

    /// Lets the caller outlast a password that is set again to the same value, as provisioning jobs
    /// do. Call this before each check of an open stream.
    pub fn continue_stream(&mut self, view: &View) {
        self.is_streaming = true;
        // After a snapshot, the member knows only that the hash is as old as the last change.
        if let Ok(header) = &mut self.user
            && view.users.has_same_hash(header)
        {
            header.auth_revision = header.auth_revision.max(view.users.revision());
        }
    }

    /// The memory that a response may hold now.
    pub(super) fn allowance(&self) -> usize {
        self.account.as_ref().map_or(usize::MAX, Account::allowance)
    }

    /// Returns whether the client's rights end at some keys. Authorizing it to use a lease then
    /// takes a check of each range in which that has keys.
    pub fn is_limited(&self, view: &View) -> bool {
        self.permissions(view).is_ok_and(|permissions| permissions.may_administer().is_err())
    }

    /// Returns whether auth is enabled and the client is a user of neither API.
    pub fn is_anonymous(&self, view: &View) -> bool {
        let is_named = self.user.as_ref().is_ok_and(|user| !user.username.is_empty());
        let is_v3_user = view.users.enabled() && is_named;
        let is_v2_user =
            matches!(self.v2_identity, V2Identity::Certified(_) | V2Identity::Verified(_));
        (view.users.enabled() || view.auth.enabled) && !is_v3_user && !is_v2_user
    }

    /// Returns the name of the authenticated user of either API, or "" if there is none.
    pub fn name(&self) -> &str {
        match (&self.v2_identity, &self.user) {
            (V2Identity::Verified(claim), _) => &claim.user,
            (_, Ok(header)) => &header.username,
            (_, Err(_)) => "",
        }
    }

    /// Returns the client's token, for a request that the leader authorizes again.
    pub(super) fn token(&self) -> Option<ClientToken> {
        let (CallerToken::Session(text) | CallerToken::Signed(_, text)) = self.token.as_ref()?;
        Some(ClientToken::new(text.expose().into()))
    }

    /// Checks that the client is root by the v3 users, which are all that etcd's peers know.
    pub(crate) fn may_administer_v3(&self, view: &View) -> Result<(), AuthError> {
        view.users.permissions_of(self.header(&view.users)?)?.may_administer()
    }

    /// Returns the header that names the caller in log entries.
    ///
    /// # Errors
    /// Auth is enabled, and the client has no valid credentials.
    pub(super) fn header(&self, users: &auth::UsersImage) -> Result<&RequestHeader, AuthError> {
        match &self.user {
            // Name the user even while auth is off: it may be on when the entry is applied.
            Ok(header) => Ok(header),
            Err(_) if !users.enabled() => Ok(&ANONYMOUS),
            Err(error) => Err(*error),
        }
    }

    /// Returns the caller's permissions.
    ///
    /// # Errors
    /// The credentials are invalid or have been revoked.
    pub(super) fn permissions<'a>(
        &'a self,
        view: &'a View,
    ) -> Result<UserPermissions<'a>, AuthError> {
        let is_by_v2 = view.auth.enabled && !view.users.enabled();
        match (is_by_v2, self.is_streaming) {
            (true, _) => self.v2_identity.v3_permissions(&view.auth),
            (false, false) => view.users.permissions_of(self.header(&view.users)?),
            (false, true) => view.users.stream_permissions_of(self.header(&view.users)?),
        }
    }

    /// Returns the caller's permissions for membership and leadership, which both APIs share. While
    /// v2 auth is on, v3 users do not count: any client may have created them before auth was on.
    ///
    /// # Errors
    /// The credentials are invalid or have been revoked.
    pub(super) fn cluster_permissions<'a>(
        &'a self,
        view: &'a View,
    ) -> Result<UserPermissions<'a>, AuthError> {
        if view.auth.enabled {
            self.v2_identity.v3_permissions(&view.auth)
        } else {
            self.permissions(view)
        }
    }
}

impl Default for Caller {
    /// A client without credentials.
    fn default() -> Self {
        Self {
            user: Ok(RequestHeader::ANONYMOUS),
            v2_identity: V2Identity::Guest,
            token: None,
            account: None,
            prefetch: |_| true,
            is_streaming: false,
        }
    }
}

/// Identifies the state of the users and roles of both APIs, to detect permission changes.
#[derive(Clone, Debug)]
pub struct AuthVersion {
    v2: Arc<Auth>,
    v3: (bool, u64),
}

impl AuthVersion {
    /// Returns the version in `view`.
    pub fn of(view: &View) -> Self {
        Self { v2: Arc::clone(&view.auth), v3: view.users.version() }
    }

    /// Returns whether `view` still has this version.
    pub fn is_current(&self, view: &View) -> bool {
        self.v3 == view.users.version() && self.v2 == view.auth
    }
}

/// Re-authorizes a streaming client after each change of users, roles or permissions.
#[derive(Clone, Debug)]
pub struct StreamGuard {
    /// Authorizes new watches, which need current credentials.
    caller: Caller,
    /// Authorizes the open watches, from the first check on.
    streaming: Option<Caller>,
    /// The version at the last check.
    checked: Option<AuthVersion>,
}

impl StreamGuard {
    /// Creates a guard that has not checked the caller yet.
    pub const fn new(caller: Caller) -> Self {
        Self { caller, streaming: None, checked: None }
    }

    /// Checks that the stream's token is still valid, as each new watch requires. Returns the
    /// session to renew. `ttl` is how long a session stays valid after its last use.
    ///
    /// # Errors
    /// The token has expired.
    pub fn check_token(&self, view: &View, now: Now, ttl: Duration) -> Result<Option<u64>, Status> {
        let users = &view.users;
        match &self.caller.token {
            None => Ok(None),
            Some(CallerToken::Signed(claims, _)) => {
                Ok(users.identify_jwt(claims, now.wall).map(|_| None)?)
            }
            Some(CallerToken::Session(token)) => {
                let now = users.session_time(token.expose(), view.clock, now);
                users.identify(Some(token.expose()), None, now, ttl)?;
                Ok(users.renewal(token.expose(), now, ttl))
            }
        }
    }

    /// Authorizes a new watch.
    ///
    /// # Errors
    /// The client may not read the range.
    pub fn admit(&self, request: &WatchCreateRequest, view: &View) -> Result<(), Status> {
        Ok(self.caller.permissions(view)?.may_watch(request)?)
    }

    /// Cancels the watches whose ranges the client may no longer read.
    pub fn review(&mut self, stream: &mut WatchStream, view: &View) {
        let Some(permissions) = self.changed_permissions(view) else { return };
        stream.cancel_denied(&view.keys, |key, range_end| {
            let error = match &permissions {
                Ok(permissions) => permissions.may_read(key, range_end).err()?,
                Err(error) => *error,
            };
            Some(Status::from(error).to_go_string())
        });
    }

    /// Returns the caller's permissions, unless auth is unchanged since the last check.
    pub(super) fn changed_permissions<'a>(
        &'a mut self,
        view: &'a View,
    ) -> Option<Result<UserPermissions<'a>, AuthError>> {
        if self.checked.as_ref().is_some_and(|version| version.is_current(view)) {
            return None;
        }
        self.checked = Some(AuthVersion::of(view));
        let caller = self.streaming.get_or_insert_with(|| self.caller.clone());
        caller.continue_stream(view);
        Some(caller.permissions(view))
    }
}
