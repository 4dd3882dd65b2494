//! Sessions: logins with a token.
//!
//! They are replicated, so they survive restarts and elections. A session ends when nobody has used
//! it for its time to live. No entry is written for each use: the member that sees one proposes to
//! renew the session only if the last renewal is some time ago ([`UsersImage::renewal`]). So an unused
//! session lives up to a tenth longer than it must.
//!
//! All times are those of the leader's clock for times to live.

use alloc::borrow::ToOwned as _;
use alloc::format;
use alloc::string::String;

use archery::ArcTK;
use rpds::{RedBlackTreeMap, RedBlackTreeSet};

use super::{AuthError, Users, UsersImage, UsersState};
use crate::base::time::{Duration, WallTime};
use crate::proto::auth::AuthenticateResponse;
use crate::proto::log::{LoginRequest, RequestHeader};

/// How many sessions are kept. One more ends the one that has not been renewed for the longest time.
pub const MAX_SESSIONS: usize = 1 << 16;

/// From this many sessions on, the logins of one user share a token. So a flood of
/// logins does not reach [`MAX_SESSIONS`], where it would end the sessions of other users.
const TOKEN_SHARING_THRESHOLD: usize = MAX_SESSIONS / 4;

/// How often a session in use is renewed during its time to live.
const RENEWALS_PER_TTL: u32 = 10;

const TOKEN_ALPHABET: &[u8; 52] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";

/// Draws the letters of a new token, for [`LoginRequest::simple_token`].
pub fn generate_token(random: [u8; 32]) -> String {
    let (pairs, _) = random.as_chunks::<2>();
    let letter = |pair: &[u8; 2]| {
        let index = (usize::from(u16::from_le_bytes(*pair)) * TOKEN_ALPHABET.len()) >> 16;
        char::from(TOKEN_ALPHABET[index])
    };
    pairs.iter().map(letter).collect()
}

/// The index of the log entry that a token comes from. A member that has not applied that entry yet
/// cannot know the token. `None` if it is no token of a session.
pub fn login_index(token: &str) -> Option<u64> {
    let (_, index) = token.split_once('.')?;
    index.parse().ok()
}

/// A login with a token.
#[derive(Clone)]
pub(super) struct Session {
    pub(super) token: String,
    pub(super) user: String,
    /// The auth revision at the login.
    pub(super) auth_revision: u64,
    pub(super) renewed: WallTime,
}

/// All sessions.
#[derive(Clone)]
pub(super) struct Sessions {
    /// By the index of the login.
    by_index: RedBlackTreeMap<u64, Session, ArcTK>,
    /// The same by their last renewal.
    by_renewal: RedBlackTreeSet<(WallTime, u64), ArcTK>,
    /// The index of each user's last login, while its session is kept.
    latest: RedBlackTreeMap<String, u64, ArcTK>,
}

impl Default for Sessions {
    fn default() -> Self {
        Self {
            by_index: RedBlackTreeMap::new_with_ptr_kind(),
            by_renewal: RedBlackTreeSet::new_with_ptr_kind(),
            latest: RedBlackTreeMap::new_with_ptr_kind(),
        }
    }
}

impl Sessions {
    pub(super) fn iter(&self) -> impl Iterator<Item = &Session> {
        self.by_index.values()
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

/// When a session ends that is not renewed again.
fn expires_at(renewed: WallTime, ttl: Duration) -> WallTime {
    add_duration(renewed, ttl.saturating_add(ttl / RENEWALS_PER_TTL))
}

fn add_duration(time: WallTime, elapsed: Duration) -> WallTime {
    let nanos = i64::try_from(elapsed.as_nanos()).unwrap_or(i64::MAX);
    WallTime::from_unix_nanos(time.unix_nanos().saturating_add(nanos))
}

impl UsersImage {
    /// The session of a token. `None` if there is none, or if it has ended.
    pub(super) fn session(&self, token: &str, now: WallTime, ttl: Duration) -> Option<&Session> {
        let session = self.state().sessions.by_index.get(&login_index(token)?)?;
        let user = self.state().users.get(&session.user)?;
        let is_live = now < expires_at(session.renewed, ttl);
        let valid = is_live && session.auth_revision >= user.password_revision;
        (valid && constant_time_eq(&session.token, token)).then_some(session)
    }

    /// The same users and roles, without any login.
    pub(crate) fn without_sessions(&self) -> Self {
        Self::new(UsersState { sessions: Sessions::default(), ..self.state().clone() })
    }

    /// Checks that a user still has the password that was right at an auth revision.
    ///
    /// # Errors
    /// - Authentication is off.
    /// - There is no such user, or it has no password.
    /// - The user has got another password since the check. The caller checks again.
    pub fn confirm(&self, name: &str, checked: u64) -> Result<(), AuthError> {
        self.password_hash(name)?;
        let password_revision = self.state().user(name)?.password_revision;
        // etcd leaves the revision out, and repeats logins by itself.
        if checked != 0 && checked < password_revision {
            return Err(AuthError::OldAuthRevision);
        }
        Ok(())
    }

    /// The session to renew because its token is used at `now`, by the index of its login. `None` if
    /// it was renewed recently. One proposal is enough for all uses until it is applied. `ttl` is how long a session lives after its last use.
    pub fn renewal(&self, token: &str, now: WallTime, ttl: Duration) -> Option<u64> {
        let session = self.session(token, now, ttl)?;
        (now >= add_duration(session.renewed, ttl / RENEWALS_PER_TTL))
            .then(|| login_index(token))?
    }

    /// The token to give to a user who has just shown its password, instead of a new one. There is one if
    /// sessions are scarce, and that of the user's last login has a whole `ttl` left.
    pub(crate) fn shared_token(&self, user: &str, now: WallTime, ttl: Duration) -> Option<&str> {
        let Sessions { by_index, latest, .. } = &self.state().sessions;
        let index = latest.get(user).filter(|_| by_index.size() >= TOKEN_SHARING_THRESHOLD)?;
        let token = &self.session(&by_index.get(index)?.token, now, ttl)?.token;
        self.renewal(token, now, ttl).is_none().then_some(token)
    }

    /// When the first session ends, if none is renewed until then.
    pub fn first_session_end(&self, ttl: Duration) -> Option<WallTime> {
        let (renewed, _) = self.state().sessions.by_renewal.first()?;
        Some(expires_at(*renewed, ttl))
    }
}

impl Users {
    /// Begins a session after a login. The caller has checked the password against the
    /// [hash](UsersImage::password_hash), and has set the auth revision of that moment in `header`.
    /// `index` is that of the log entry.
    ///
    /// A request without letters for a token begins no session, and the answer has no token. That is
    /// for logins with signed tokens.
    ///
    /// # Errors
    /// - Authentication is off.
    /// - There is no such user, or it has no password.
    /// - The user has got another password since the check. The caller checks again.
    pub fn log_in(
        &mut self,
        request: &LoginRequest,
        header: &RequestHeader,
        index: u64,
        now: WallTime,
    ) -> Result<AuthenticateResponse, AuthError> {
        self.as_image().confirm(&request.name, header.auth_revision)?;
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

    /// Renews [sessions](UsersImage::renewal), by the indexes of their logins. Those that have ended are
    /// passed over.
    pub fn renew_sessions(&mut self, logins: impl IntoIterator<Item = u64>, now: WallTime) {
        let sessions = &mut self.state_mut().sessions;
        for index in logins {
            let session = sessions.by_index.get(&index).filter(|session| session.renewed < now);
            if let Some(session) = session.cloned() {
                sessions.insert(index, Session { renewed: now, ..session });
            }
        }
    }

    /// Forgets the sessions that have ended by `now`. All members must do so at the same entry, with
    /// the same times.
    pub fn end_sessions(&mut self, now: WallTime, ttl: Duration) {
        let sessions = &mut self.state_mut().sessions;
        while let Some(&(renewed, index)) = sessions.by_renewal.first()
            && expires_at(renewed, ttl) <= now
        {
            sessions.remove(index);
        }
    }
}

/// Compares every byte, so that the time does not show where the first difference is.
fn constant_time_eq(one: &str, other: &str) -> bool {
    let differences = one.bytes().zip(other.bytes()).map(|(one, other)| one ^ other);
    one.len() == other.len() && differences.fold(0, |all, difference| all | difference) == 0
}
