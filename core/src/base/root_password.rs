//! The configured password of root, as the node gets it.

use alloc::format;
use alloc::string::String;

use serde::{Deserialize, Serialize};

use super::error::Refusal;

/// With this variable, the start script of Bitnami's image enables auth.
pub(crate) const PASSWORD_VARIABLE: &str = "ETCD_ROOT_PASSWORD";

/// The password that the operator has configured for root.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RootPassword {
    /// The hash, which a recording redacts like any other, or why the password is unusable. That
    /// matters only while auth is off: an operator may delete the file after the setup.
    pub(crate) hash: Result<String, String>,
    /// Whether it is from `ETCD_ROOT_PASSWORD`, which may be a leftover from another image.
    pub(crate) is_variable: bool,
}

impl RootPassword {
    /// The name of the setting, for messages.
    pub(crate) const fn setting(&self) -> &'static str {
        if self.is_variable { PASSWORD_VARIABLE } else { "-root-password-file" }
    }

    /// The refusal if auth is off, and the password is unusable for this `cause`.
    pub(crate) fn unusable(&self, cause: &str) -> Refusal {
        Refusal::new(cause)
            .hint("auth is off, so this member needs root's password: one line of at most 72 bytes")
            .hint(format!("to serve clients without auth, remove {}", self.setting()))
    }
}
