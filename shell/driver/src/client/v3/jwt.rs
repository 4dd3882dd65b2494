//! Signed tokens.

use std::sync::{Arc, Mutex, PoisonError};

use quorate_core::api::v3::Status;
use quorate_core::api::v3::call::{CallStep, Continuation};
use quorate_core::state::v3::auth::jwt::{Claims, JwtCache, UnverifiedJwt};

use super::CallMetadata;
use crate::client::port::ClientPort;
use crate::platform::Platform;

/// The tokens whose signatures were verified. Clients send the same one with each request.
#[derive(Default)]
pub(in crate::client) struct TokenCache(Mutex<JwtCache>);

impl<P: Platform> ClientPort<P> {
    /// What a signed token says. `None` if it is none, or if its signature is not right.
    pub(super) fn verify_token(&self, token: &str) -> Option<Arc<Claims>> {
        let signer = self.shared.options.signer.as_ref()?;
        let lock = || self.signed_tokens.0.lock().unwrap_or_else(PoisonError::into_inner);
        let cached = lock().get(token);
        if cached.is_some() {
            return cached;
        }
        let parsed = UnverifiedJwt::read(token, signer.terms().algorithm)?;
        if !signer.verifies(parsed.signed.as_bytes(), &parsed.signature) {
            return None;
        }
        let claims = Arc::new(parsed.claims()?);
        lock().add(token, &claims);
        Some(claims)
    }

    /// Signs a new token.
    pub(super) fn sign_token(
        &self,
        text: &str,
        next: Continuation,
        metadata: &CallMetadata,
    ) -> Result<CallStep, Status> {
        let signer = self.shared.options.signer.as_ref();
        let signature = signer.and_then(|signer| signer.sign(text.as_bytes()));
        self.with_context(metadata, |context| next.signed(signature.as_deref(), context))
    }
}
