//! Re-authorizes an open v2 watch, which may stream events for as long as its connection lasts.

use alloc::string::String;
use alloc::vec::Vec;

use super::v3::caller::AuthVersion;
use crate::base::http::RequestHead;
use crate::config::Exposure;
use crate::interface::View;
use crate::state::v2::auth::{Access, AuthVerdict, authorize_both_apis};

/// The credentials and the key of an open v2 watch.
pub struct WatchGuard {
    /// Has no header but `Authorization`, because a member keeps many watches.
    head: RequestHead,
    certified_user: Option<String>,
    key: String,
    recursive: bool,
    /// The hash against which the client's password was verified.
    verified_hash: Option<String>,
    /// The version at the last successful check.
    checked: Option<AuthVersion>,
}

impl WatchGuard {
    /// Creates the guard of a watch that was granted `access`. `verified_in` is the view in which its
    /// password was verified, if it needed one.
    pub fn new(
        head: &RequestHead,
        common_name: Option<&str>,
        access: Access<'_>,
        exposure: &Exposure,
        verified_in: Option<&View>,
    ) -> Self {
        let (key, recursive) = match access {
            Access::Keys { key, recursive, .. } => (key.into(), recursive),
            Access::Root | Access::Backup => ("/".into(), true),
        };
        let certified_user = head.certified_user(common_name).map(String::from);
        let login = head.header("authorization").map(|it| ("authorization".into(), it.into()));
        let (path, query, headers) = (String::new(), String::new(), Vec::from_iter(login));
        let head = RequestHead { method: head.method, path, query, headers };
        let guard =
            Self { head, certified_user, key, recursive, verified_hash: None, checked: None };
        match verified_in.map(|view| guard.verdict(exposure, view)) {
            Some(AuthVerdict::Password { hash, .. }) => Self { verified_hash: Some(hash), ..guard },
            _ => guard,
        }
    }

    /// Whether the client may still get events. Call this before each one.
    pub fn allows(&mut self, exposure: &Exposure, view: &View) -> bool {
        if self.checked.as_ref().is_some_and(|version| version.is_current(view)) {
            return true;
        }
        let is_allowed = match self.verdict(exposure, view) {
            AuthVerdict::Granted => true,
            AuthVerdict::Refused => false,
            AuthVerdict::Password { hash, granted, .. } => {
                granted && self.verified_hash == Some(hash)
            }
        };
        self.checked = is_allowed.then(|| AuthVersion::of(view));
        is_allowed
    }

    fn verdict(&self, exposure: &Exposure, view: &View) -> AuthVerdict {
        let access = Access::Keys { key: &self.key, recursive: self.recursive, write: false };
        let (access, user) =
            (exposure.required_access(view, access), self.certified_user.as_deref());
        authorize_both_apis(&view.auth, &view.users, &self.head, user, access)
    }
}

/// The head has a password, so it is not printed.
impl core::fmt::Debug for WatchGuard {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("WatchGuard").field("key", &self.key).finish_non_exhaustive()
    }
}
