//! Users, roles, permissions and logins of the v3 API.
//!
//! [`Users`] is a state machine: the same proposals in the same order make the same state on every
//! member. Readers use an [`UsersImage`], which never changes. The rules are those of etcd's current
//! releases, and the v2 API has users of its own.
//!
//! ```text
//! token or certificate ──identify──▶ header of the entry ──rights──▶ Rights ──▶ allowed or not
//! ```
//!
//! The member that gets a request does both steps, so the log takes no request that is sure to be
//! refused. When the entry is applied, every member [authorizes](UsersImage::authorize) it once more.
//!
//! Each change of a user, a role or a permission takes an *auth revision*. etcd ends all
//! credentials with each of them. Here, credentials end only with the password that they come from:
//! a user remembers the revision at which it was set, and whatever is older counts no longer. That
//! holds for sessions, for entries in the log, and for signed tokens that carry a revision.

mod change;
mod encode;
mod error;
mod identify;
pub mod jwt;
pub mod password;
mod permissions;
mod ranges;
mod read;
mod role;
mod session;

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use archery::ArcTK;
use rpds::RedBlackTreeMap;

pub use encode::UsersDecodeError;
pub use error::AuthError;
pub use identify::internal_header;
pub use permissions::UserPermissions;
pub use session::{MAX_SESSIONS, generate_token, login_index};

use role::RoleEntry;
use session::Sessions;

/// The user that must exist while authentication is on, and the role that permits everything.
pub const ROOT: &str = "root";

/// The users of a member.
#[derive(Clone, Debug)]
pub struct Users {
    image: UsersImage,
}

/// A version of users, roles and logins. It never changes. Cloning is O(1).
#[derive(Clone)]
pub struct UsersImage {
    state: Arc<UsersState>,
    /// Whether the member may still have to learn that authentication is on.
    is_provisional: bool,
}

/// The content of an image.
#[derive(Clone)]
struct UsersState {
    enabled: bool,
    revision: u64,
    users: Map<UserEntry>,
    roles: Map<RoleEntry>,
    sessions: Sessions,
}

type Map<T> = RedBlackTreeMap<String, T, ArcTK>;

#[derive(Clone)]
struct UserEntry {
    /// The hash of the password. Empty if no password fits.
    password: String,
    /// Whether the user can log in only with a certificate.
    no_password: bool,
    /// The auth revision at which the user was added or last got a password.
    password_revision: u64,
    /// In order.
    roles: Vec<String>,
}

impl Users {
    /// The state of a new cluster: no users, authentication off, auth revision 1.
    pub fn new() -> Self {
        Self { image: UsersImage::new(UsersState::default()) }
    }

    /// A state that continues from an image.
    pub fn from_image(image: UsersImage) -> Self {
        Self { image }
    }

    /// The state as it is now. O(1); later changes do not change the image.
    pub fn image(&self) -> UsersImage {
        self.image.clone()
    }

    /// The state as it is now, for reading in place.
    pub fn as_image(&self) -> &UsersImage {
        &self.image
    }

    /// The state, for writing in place. If images share it, it is copied first. That is O(1) too.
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
        Self { state: Arc::new(state), is_provisional: false }
    }

    /// The same users in a view, which is [provisional](crate::interface::View::knows_users) or not.
    pub(crate) fn with_provisional(self, is_provisional: bool) -> Self {
        Self { is_provisional, ..self }
    }

    pub(crate) const fn is_provisional(&self) -> bool {
        self.is_provisional
    }

    fn state(&self) -> &UsersState {
        &self.state
    }

    /// Whether requests are checked at all.
    pub fn enabled(&self) -> bool {
        self.state.enabled
    }

    /// The auth revision.
    pub fn revision(&self) -> u64 {
        self.state.revision
    }

    /// As long as this stays the same, so do the rights of all users. Logins do not change it.
    pub fn version(&self) -> (bool, u64) {
        (self.state.enabled, self.state.revision)
    }
}

impl fmt::Debug for UsersImage {
    /// Leaves out hashes of passwords, and tokens.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let UsersState { enabled, revision, .. } = self.state();
        let mut image = f.debug_struct("Image");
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
            sessions: Sessions::default(),
        }
    }
}

impl UserEntry {
    fn has_role(&self, role: &str) -> bool {
        self.roles.binary_search_by(|name| name.as_str().cmp(role)).is_ok()
    }
}

#[cfg(test)]
mod tests;
