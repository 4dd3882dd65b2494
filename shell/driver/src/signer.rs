//! Signs and verifies the tokens of the v3 API.

use std::fmt::Debug;

use quorate_core::state::v3::auth::jwt::JwtOptions;

/// The keys for signed tokens.
pub trait Signer: Debug + Send + Sync {
    /// How this member makes tokens.
    fn terms(&self) -> JwtOptions;

    /// The signature of a text. `None` if this member has no key for that.
    fn sign(&self, text: &[u8]) -> Option<Vec<u8>>;

    /// Whether a signature belongs to a text.
    fn verifies(&self, text: &[u8], signature: &[u8]) -> bool;
}
