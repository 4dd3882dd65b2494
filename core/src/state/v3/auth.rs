//! Users, roles, permissions and logins of the v3 API.
//!
//! [`Users`] is a deterministic state machine, and readers use an immutable [`UsersImage`] of it.
//! The rules are those of etcd's current releases. The v2 API has separate users.
//!
//! ```text
//! token or certificate ──identify──▶ request header ──permissions_of──▶ UserPermissions
//! ```
//!
//! The member that receives a request runs both steps, which keeps unauthorized requests out of the
//! log. Every member [authorizes](UsersImage::authorize) the entry again when it applies it.
//!
//! Each change to a user, role or permission increments the *auth revision*. In etcd, that
//! invalidates all credentials. Here, each user records the revision of its last password change,
//! and only older sessions, log entries and JWTs of that user are invalid.

mod change;
mod digest;
mod encode;
mod error;
mod etcd;
mod inverted_range;
pub mod jwt;
pub mod password;
mod permissions;
mod read;
mod role;
mod session;
mod timers;

use alloc::string::String;
use alloc::sync::Arc;
use core::fmt;

use archery::ArcTK;
use rpds::{RedBlackTreeMap, RedBlackTreeSet};

pub(crate) use encode::USERS_VERSION;
pub use encode::UsersDecodeError;
pub use error::AuthError;
pub use permissions::UserPermissions;
pub(crate) use role::{KeyAccess, covers_keys};
#[cfg(test)]
pub(crate) use session::MAX_SESSIONS;
pub(crate) use session::generate_token;
pub(crate) use session::internal_header;
pub use session::login_index;
pub(crate) use timers::SessionTimers;

use role::RoleEntry;
use session::Sessions;

/// The name of the user that auth requires, and of the role that permits everything.
pub const ROOT: &str = "root";

/// The role, in either API, whose users may take backups and snapshots. It needs no permission.
pub const BACKUP_ROLE: &str = "quorate-backup";

/// The mutable auth state of the v3 API.
#[derive(Clone, Debug)]
pub struct Users {
    image: UsersImage,
}

/// An immutable version of the users, roles and sessions. Cloning is O(1).
#[derive(Clone)]
pub struct UsersImage {
    state: Arc<UsersState>,
    /// Whether the member may not yet have applied the entry that enables auth.
    is_provisional: bool,
    /// Empty except in a view.
    timers: SessionTimers,
}

#[derive(Clone, PartialEq, Eq)]
struct UsersState {
    enabled: bool,
    revision: u64,
    users: Map<UserEntry>,
    roles: Map<RoleEntry>,
    /// Each role with each user who has it, so that deleting a role visits no other user.
    holders: Set<(String, String)>,
    sessions: Sessions,
    merged_roles: role::MergedRoles,
}

type Map<T> = RedBlackTreeMap<String, T, ArcTK>;
type Set<T> = RedBlackTreeSet<T, ArcTK>;

#[derive(Clone, PartialEq, Eq)]
struct UserEntry {
    /// The password hash. If it is empty, no password matches.
    password: String,
    /// Whether the user can log in only with a certificate.
    no_password: bool,
    /// The auth revision at which the user was added or its password last changed.
    password_revision: u64,
    hash_since: HashRevision,
    roles: Set<String>,
}

/// An auth revision since which a user has existed with its current hash. It lets an open stream
/// outlast a password that is set again to the same value.
///
/// It is not stored: a snapshot yields the revision of the password, which errs towards ending a
/// stream. So it differs between members, and takes no part in comparisons.
#[derive(Clone, Copy, Eq)]
struct HashRevision(u64);

impl PartialEq for HashRevision {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Users {
    /// Creates the state of a new cluster: no users, auth disabled, auth revision 1.
    pub fn new() -> Self {
        Self { image: UsersImage::new(UsersState::default()) }
    }

    /// Creates a state that continues from `image`.
    pub fn from_image(image: UsersImage) -> Self {
        Self { image }
    }

    /// Returns an image of the current state in O(1). Later changes do not affect it.
    pub fn image(&self) -> UsersImage {
        self.image.clone()
    }

    /// Borrows the current state.
    pub fn as_image(&self) -> &UsersImage {
        &self.image
    }

    /// Copies the state first if an image shares it, which is O(1).
    fn state_mut(&mut self) -> &mut UsersState {
        Arc::make_mut(&mut self.image.state)
    }
}

impl Default for Users {
    fn default() -> Self {
        Self::new()
    }
}

impl UsersImage {
    fn new(state: UsersState) -> Self {
        Self { state: Arc::new(state), is_provisional: false, timers: SessionTimers::default() }
    }

    /// Sets whether the member may not yet have applied the entry that enables auth. See
    /// [`View::knows_users`](crate::interface::View::knows_users).
    pub(crate) fn with_provisional(self, is_provisional: bool) -> Self {
        Self { is_provisional, ..self }
    }

    pub(crate) const fn is_provisional(&self) -> bool {
        self.is_provisional
    }

    fn state(&self) -> &UsersState {
        &self.state
    }

    /// Whether auth is enabled.
    pub fn enabled(&self) -> bool {
        self.state.enabled
    }

    /// The auth revision.
    pub fn revision(&self) -> u64 {
        self.state.revision
    }

    /// Returns a value that changes whenever a permission may have changed. Logins do not affect
    /// it.
    pub fn version(&self) -> (bool, u64) {
        (self.state.enabled, self.state.revision)
    }
}

impl PartialEq for UsersImage {
    /// Compares the replicated state: the users, roles and sessions.
    fn eq(&self, other: &Self) -> bool {
        self.state == other.state
    }
}

impl Eq for UsersImage {}

impl fmt::Debug for UsersImage {
    /// Omits password hashes and tokens.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let UsersState { enabled, revision, .. } = self.state();
        let mut image = f.debug_struct("UsersImage");
        image.field("enabled", enabled).field("revision", revision).finish_non_exhaustive()
    }
}

impl Default for UsersState {
    fn default() -> Self {
        Self {
            enabled: false,
            revision: 1,
            users: Map::new_with_ptr_kind(),
            roles: Map::new_with_ptr_kind(),
            holders: Set::default(),
            sessions: Sessions::default(),
            merged_roles: role::MergedRoles::default(),
        }
    }
}

impl UserEntry {
    fn has_role(&self, role: &str) -> bool {
        self.roles.contains(role)
    }
}

#[cfg(test)]
mod tests;
