//! Sessions (logins with a simple token), and the identification of v3 clients.
//!
//! Sessions are replicated, so they survive restarts and elections. A session expires when it is
//! unused for its TTL. To save log entries, a member proposes a [renewal](UsersImage::renewal) only
//! after a tenth of the TTL, so a session lives up to a tenth longer than its TTL.
//!
//! The timestamps come from the members' TTL clocks. `timers.rs` measures the age of a session.

use alloc::borrow::ToOwned as _;
use alloc::format;
use alloc::string::String;

use archery::ArcTK;
use rpds::{RedBlackTreeMap, RedBlackTreeSet};

use super::{AuthError, ROOT, Users, UsersImage, UsersState};
use crate::base::time::{Duration, ExpiryClock, Now, WallTime};
use crate::proto::auth::AuthenticateResponse;
use crate::proto::log::{LoginRequest, RequestHeader};

/// The maximum number of sessions. Beyond it, the least recently renewed session is evicted.
pub(crate) const MAX_SESSIONS: usize = 1 << 16;

/// Once there are this many sessions, logins of the same user share a token. This keeps a flood of
/// logins from reaching [`MAX_SESSIONS`] and evicting the sessions of other users.
const TOKEN_SHARING_THRESHOLD: usize = MAX_SESSIONS / 4;

const RENEWALS_PER_TTL: u32 = 10;

const TOKEN_ALPHABET: &[u8; 52] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";

/// Generates the random part of a token, for [`LoginRequest::simple_token`].
pub(crate) fn generate_token(random: [u8; 32]) -> String {
    let (pairs, _) = random.as_chunks::<2>();
    let letter = |pair: &[u8; 2]| {
        let index = (usize::from(u16::from_le_bytes(*pair)) * TOKEN_ALPHABET.len()) >> 16;
        char::from(TOKEN_ALPHABET[index])
    };
    pairs.iter().map(letter).collect()
}

/// Returns the log index of the login that issued a token, or `None` if it is not a session token.
/// A member does not know the token until it has applied that entry.
pub fn login_index(token: &str) -> Option<u64> {
    let (_, index) = token.split_once('.')?;
    index.parse().ok()
}

#[derive(Clone, PartialEq, Eq)]
pub(super) struct Session {
    pub(super) token: String,
    pub(super) user: String,
    /// The auth revision at the login.
    pub(super) auth_revision: u64,
    pub(super) renewed: WallTime,
}

#[derive(Clone, Default)]
pub(super) struct Sessions {
    /// Keyed by the log index of the login.
    by_index: RedBlackTreeMap<u64, Session, ArcTK>,
    by_renewal: RedBlackTreeSet<(WallTime, u64), ArcTK>,
    /// The log index of each user's latest login, as long as that session exists.
    latest: RedBlackTreeMap<String, u64, ArcTK>,
}

impl PartialEq for Sessions {
    /// Omits `latest`, which only guides the sharing of tokens and may differ after a restart.
    fn eq(&self, other: &Self) -> bool {
        self.by_index == other.by_index && self.by_renewal == other.by_renewal
    }
}

impl Eq for Sessions {}

impl Sessions {
    pub(super) fn iter(&self) -> impl Iterator<Item = &Session> {
        self.by_index.values()
    }

    pub(super) fn len(&self) -> usize {
        self.by_index.size()
    }

    pub(super) fn renewed(&self, login: u64) -> Option<WallTime> {
        self.by_index.get(&login).map(|session| session.renewed)
    }

    /// The timestamp and the login index of each session, oldest first.
    pub(super) fn renewals(&self) -> impl DoubleEndedIterator<Item = (WallTime, u64)> {
        self.by_renewal.iter().copied()
    }

    /// The first of the renewals. Unlike an iterator, this does not allocate.
    pub(super) fn oldest_renewal(&self) -> Option<(WallTime, u64)> {
        self.by_renewal.first().copied()
    }

    pub(super) fn insert(&mut self, index: u64, session: Session) {
        self.remove(index);
        if self.by_index.size() >= MAX_SESSIONS
            && let Some(&(_, oldest)) = self.by_renewal.first()
        {
            self.remove(oldest);
        }
        if self.latest.get(&session.user).is_none_or(|latest| *latest < index) {
            self.latest.insert_mut(session.user.clone(), index);
        }
        self.by_renewal.insert_mut((session.renewed, index));
        self.by_index.insert_mut(index, session);
    }

    fn remove(&mut self, index: u64) {
        if let Some(session) = self.by_index.get(&index) {
            self.by_renewal.remove_mut(&(session.renewed, index));
            if self.latest.get(&session.user) == Some(&index) {
                self.latest.remove_mut(&session.user);
            }
            self.by_index.remove_mut(&index);
        }
    }
}

fn expires_at(renewed: WallTime, ttl: Duration) -> WallTime {
    add_duration(renewed, ttl.saturating_add(ttl / RENEWALS_PER_TTL))
}

pub(super) fn add_duration(time: WallTime, elapsed: Duration) -> WallTime {
    let nanos = i64::try_from(elapsed.as_nanos()).unwrap_or(i64::MAX);
    WallTime::from_unix_nanos(time.unix_nanos().saturating_add(nanos))
}

/// Returns the header for a member's internal proposals, such as lease expiry, compaction and
/// alarms. It is authorized regardless of changes to users and roles.
pub(crate) fn internal_header() -> RequestHeader {
    RequestHeader { id: 0, username: ROOT.to_owned(), auth_revision: u64::MAX }
}

impl UsersImage {
    /// Identifies the client of a request, and returns the header for its log entry. The caller
    /// adds the request ID. The header is empty if auth is disabled.
    ///
    /// - `token` is a session token. For a JWT, use `identify_jwt`.
    /// - `common_name` comes from a required and verified client certificate, and is used only
    ///   without a token. If no such user exists, the client has no permissions.
    /// - `now` is compared with the session's timestamp, and `ttl` is its idle timeout.
    ///
    /// # Errors
    /// - The token is invalid. This member may not have applied the login yet; see
    ///   [`login_index`].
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

    /// Returns the session of a token, unless it has expired or the password has changed.
    fn session(&self, token: &str, now: WallTime, ttl: Duration) -> Option<&Session> {
        let session = self.state().sessions.by_index.get(&login_index(token)?)?;
        let user = self.state().users.get(&session.user)?;
        let is_live = now < expires_at(session.renewed, ttl);
        let is_current = session.auth_revision >= user.password_revision;
        plant!(KeepSessionOfOldPassword, let is_current = true);
        (is_live && is_current && constant_time_eq(&session.token, token)).then_some(session)
    }

    pub(crate) fn without_sessions(&self) -> Self {
        Self::new(UsersState { sessions: Sessions::default(), ..self.state().clone() })
    }

    /// Checks that a user's password has not changed since the auth revision `checked`.
    ///
    /// # Errors
    /// - Auth is disabled.
    /// - There is no such user, or it has no password.
    /// - The password has changed. The caller should verify it again.
    pub fn check_password_unchanged(&self, name: &str, checked: u64) -> Result<(), AuthError> {
        self.password_hash(name)?;
        let password_revision = self.state().user(name)?.password_revision;
        // Entries from etcd have no revision, because etcd retries such logins itself.
        if checked != 0 && checked < password_revision {
            return Err(AuthError::OldAuthRevision);
        }
        Ok(())
    }

    /// Returns the login index of the session to renew when `token` is used at `now`. Returns
    /// `None` if the session is invalid or was renewed recently. One pending proposal covers all
    /// uses. `ttl` is the idle timeout of a session.
    pub fn renewal(&self, token: &str, now: WallTime, ttl: Duration) -> Option<u64> {
        let session = self.session(token, now, ttl)?;
        login_index(token).filter(|_| now >= add_duration(session.renewed, ttl / RENEWALS_PER_TTL))
    }

    /// Returns an existing token to reuse for a successful login. Tokens are reused only if there
    /// are many sessions, and the user's latest one has a full `ttl` left.
    pub(crate) fn shared_token(
        &self,
        user: &str,
        clock: ExpiryClock,
        now: Now,
        ttl: Duration,
    ) -> Option<&str> {
        let Sessions { by_index, latest, .. } = &self.state().sessions;
        let index = latest.get(user).filter(|_| by_index.size() >= TOKEN_SHARING_THRESHOLD)?;
        let token = &by_index.get(index)?.token;
        let now = self.session_time(token, clock, now);
        self.session(token, now, ttl)?;
        self.renewal(token, now, ttl).is_none().then_some(token)
    }

    /// Returns when the next session expires, unless it is renewed first.
    pub fn next_session_expiry(&self, ttl: Duration) -> Option<WallTime> {
        let (renewed, _) = self.state().sessions.by_renewal.first()?;
        Some(expires_at(*renewed, ttl))
    }
}

impl Users {
    /// Starts a session for the login at log index `index`. The caller must have verified the
    /// password against its hash, at the auth revision in `header`.
    ///
    /// A JWT login has an empty `simple_token`. It starts no session and returns no token.
    ///
    /// # Errors
    /// - Auth is disabled.
    /// - There is no such user, or it has no password.
    /// - The password has changed since it was verified. The caller should verify it again.
    pub fn log_in(
        &mut self,
        request: &LoginRequest,
        header: &RequestHeader,
        index: u64,
        now: WallTime,
    ) -> Result<AuthenticateResponse, AuthError> {
        self.as_image().check_password_unchanged(&request.name, header.auth_revision)?;
        let state = self.state_mut();
        if request.simple_token.is_empty() {
            return Ok(AuthenticateResponse::default());
        }
        let token = format!("{}.{index}", request.simple_token);
        let session = Session {
            token: token.clone(),
            user: request.name.to_owned(),
            auth_revision: state.revision,
            renewed: now,
        };
        state.sessions.insert(index, session);
        Ok(AuthenticateResponse { header: None, token })
    }

    /// [Renews](UsersImage::renewal) sessions by login index. Removed sessions are skipped.
    pub fn renew_sessions(&mut self, logins: impl IntoIterator<Item = u64>, now: WallTime) {
        let sessions = &mut self.state_mut().sessions;
        for index in logins {
            let session = sessions.by_index.get(&index).filter(|session| session.renewed < now);
            if let Some(session) = session.cloned() {
                sessions.insert(index, Session { renewed: now, ..session });
            }
        }
    }

    /// Removes the sessions that have expired by `now`. All members must call this at the same log
    /// entry, with the same arguments.
    pub(crate) fn expire_sessions(&mut self, now: WallTime, ttl: Duration) {
        let sessions = &mut self.state_mut().sessions;
        while let Some(&(renewed, index)) = sessions.by_renewal.first()
            && expires_at(renewed, ttl) <= now
        {
            sessions.remove(index);
        }
    }
}

/// Compares every byte, so that the timing does not reveal the position of the first difference.
fn constant_time_eq(one: &str, other: &str) -> bool {
    let differences = one.bytes().zip(other.bytes()).map(|(one, other)| one ^ other);
    one.len() == other.len() && differences.fold(0, |all, difference| all | difference) == 0
}
