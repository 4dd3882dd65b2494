//! Logins and new passwords.

use quorate_core::api::v3::call::{CallStep, Continuation, PasswordClaim};
use quorate_core::api::v3::{RpcError, Status};

use super::CallMetadata;
use crate::client::port::ClientPort;
use crate::platform::Platform;

impl<P: Platform> ClientPort<P> {
    /// Compares a password with its hash.
    pub(super) async fn verify_claim(
        &self,
        claim: PasswordClaim,
        next: Continuation,
        metadata: &CallMetadata,
    ) -> Result<CallStep, Status> {
        // No user of the v2 API has such a name.
        let claim = PasswordClaim { user: ["v3/", &claim.user].concat(), ..claim };
        let is_match = self
            .password_matches(metadata.address, claim)
            .await
            .map_err(|_| RpcError::TooManyRequests)?;
        let (entropy, now) = (self.platform.entropy(), self.platform.now());
        self.with_context(metadata, |context| next.verified(is_match, entropy, now, context))
    }

    /// Hashes a new password.
    pub(super) async fn hash_password(
        &self,
        password: String,
        next: Continuation,
        metadata: &CallMetadata,
    ) -> Result<CallStep, Status> {
        let hash = self
            .hash_new_password(metadata.address, password)
            .await
            .map_err(|_| RpcError::TooManyRequests)?;
        self.with_context(metadata, |context| next.hashed(&hash, context))
    }
}
