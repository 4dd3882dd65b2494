//! Users, roles, permissions and logins of the v3 API.
//!
//! [`Users`] is a state machine: the same proposals in the same order make the same state on every
//! member. Readers use an [`Image`], which never changes. The rules are those of etcd's current
//! releases, and the v2 API has users of its own.
//!
//! ```text
//! token or certificate ──identify──▶ header of the entry ──rights──▶ Rights ──▶ allowed or not
//! ```
//!
//! The member that gets a request does both steps, so the log takes no request that is sure to be
//! refused. When the entry is applied, every member [authorizes](Image::authorize) it once more.
//!
//! Each change of a user, a role or a permission takes an *auth revision*. etcd ends all
//! credentials with each of them. Here, credentials end only with the password that they come from:
//! a user remembers the revision at which it was set, and whatever is older counts no longer. That
//! holds for sessions, for entries in the log, and for signed tokens that carry a revision.

mod change;
mod encode;
mod error;
mod identify;
pub mod password;
mod ranges;
mod read;
mod rights;
mod role;
mod session;
pub mod signed;

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use archery::ArcTK;
use rpds::RedBlackTreeMap;

pub use encode::Damaged;
pub use error::Error;
pub use identify::header_of_member;
pub use rights::Rights;
pub use session::{SESSIONS, draw_token, login_index};

use role::Role;
use session::Sessions;

/// The user that must exist while authentication is on, and the role that permits everything.
pub const ROOT: &str = "root";

/// The users of a member.
#[derive(Clone, Debug)]
pub struct Users {
    image: Image,
}

/// A version of users, roles and logins. It never changes. Cloning is O(1).
#[derive(Clone)]
pub struct Image {
    state: Arc<State>,
    /// Whether the member may still have to learn that authentication is on.
    is_provisional: bool,
}

/// The content of an image.
#[derive(Clone)]
struct State {
    enabled: bool,
    revision: u64,
    users: Map<User>,
    roles: Map<Role>,
    sessions: Sessions,
}

type Map<T> = RedBlackTreeMap<String, T, ArcTK>;

#[derive(Clone)]
struct User {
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
        Self { image: Image::new(State::default()) }
    }

    /// A state that continues from an image.
    pub fn from_image(image: Image) -> Self {
        Self { image }
    }

    /// The state as it is now. O(1); later changes do not change the image.
    pub fn image(&self) -> Image {
        self.image.clone()
    }

    /// The state as it is now, for reading in place.
    pub fn as_image(&self) -> &Image {
        &self.image
    }

    /// The state, for writing in place. If images share it, it is copied first. That is O(1) too.
    fn state_mut(&mut self) -> &mut State {
        Arc::make_mut(&mut self.image.state)
    }
}

impl Default for Users {
    fn default() -> Self {
        Self::new()
    }
}

impl Image {
    fn new(state: State) -> Self {
        Self { state: Arc::new(state), is_provisional: false }
    }

    /// The same users in a view, which is [provisional](crate::interface::View::knows_users) or not.
    pub(crate) fn provisional(self, is_provisional: bool) -> Self {
        Self { is_provisional, ..self }
    }

    pub(crate) const fn is_provisional(&self) -> bool {
        self.is_provisional
    }

    fn state(&self) -> &State {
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

impl fmt::Debug for Image {
    /// Leaves out hashes of passwords, and tokens.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let State { enabled, revision, .. } = self.state();
        let mut image = f.debug_struct("Image");
        image.field("enabled", enabled).field("revision", revision).finish_non_exhaustive()
    }
}

impl Default for State {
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

impl User {
    fn has(&self, role: &str) -> bool {
        self.roles.binary_search_by(|own| own.as_str().cmp(role)).is_ok()
    }
}

#[cfg(test)]
mod tests;
