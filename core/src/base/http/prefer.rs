//! The header with which a client asks a starting member not to hold its request (RFC 7240, 4.3).

use super::Call;

/// The name and the value of the header. A client that fails over after a refusal sends it.
pub const PREFER_NO_WAIT: (&str, &str) = ("prefer", "wait=0");

impl Call {
    /// Adds [`PREFER_NO_WAIT`].
    pub(crate) fn without_wait(mut self) -> Self {
        self.headers.push((PREFER_NO_WAIT.0.into(), PREFER_NO_WAIT.1.into()));
        self
    }
}
