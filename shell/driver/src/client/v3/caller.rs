//! Identifies v3 clients by token, certificate or password, and renews their sessions.

use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_core::api::budget::Account;
use quorate_core::api::readiness::{CallNeeds, Patience};
use quorate_core::api::v3::caller::{Credentials, Identification, StreamGuard};
use quorate_core::api::v3::renewals::SessionRenewals;
use quorate_core::api::v3::{Caller, RpcError, RpcMethod, Status};
use quorate_core::base::time::Instant;
use quorate_core::interface::v3::{NodeRequest, NodeResponse};
use quorate_core::interface::{Request, Response, View};
use quorate_core::proto::watch::WatchCreateRequest;
use quorate_core::state::v3::auth::jwt::{Claims, JwtCache, UnverifiedJwt};

use super::CallMetadata;
use crate::client::ClientPort;
use crate::concurrency::sync::lock;
use crate::platform::Platform;

/// Delay after a failed session renewal.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The sessions that are in use and due for renewal.
#[derive(Default)]
pub(in crate::client) struct ActiveSessions(Mutex<SessionRenewals>);

/// Caches verified JWTs, because a client sends the same token with every request.
#[derive(Default)]
pub(in crate::client) struct TokenCache(Mutex<JwtCache>);

impl<P: Platform> ClientPort<P> {
    /// Identifies the client of a call. `needs_leader` and `stream` are left unset.
    pub(super) async fn call_metadata(
        &self,
        method: RpcMethod,
        address: Option<IpAddr>,
        credentials: Credentials<'_>,
        account: Account,
        patience: Patience,
        deadline: Option<Instant>,
    ) -> Result<CallMetadata, Status> {
        let caller = if credentials.is_empty() {
            Caller::default()
        } else {
            let claims = credentials.token.and_then(|token| self.verify_token(token));
            let credentials = Credentials { signed: claims.as_deref(), ..credentials };
            self.await_v3(CallNeeds::v3(method, true, false), patience, deadline).await?;
            Box::pin(self.identify(address, credentials)).await?
        };
        let rights = |view: &View| {
            (
                caller.is_anonymous(view),
                caller.is_limited(view),
                view.users.enabled() || view.auth.enabled,
            )
        };
        let (is_anonymous, is_limited, has_auth) =
            self.shared.published.with_view(rights).unwrap_or_default();
        let account = match method {
            _ if !is_anonymous => account,
            RpcMethod::Authenticate => account.for_login(),
            _ => account.anonymous(),
        };
        let client = if has_auth && !is_anonymous {
            account.client_key().for_user(caller.name())
        } else {
            account.client_key()
        };
        let caller = caller.with_account(account.responses()).with_prefetch(P::prefetch);
        Ok(CallMetadata {
            needs_leader: false,
            deadline,
            patience,
            stream: None,
            address,
            caller,
            account,
            client,
            is_anonymous,
            is_limited,
            lease_seed: self.rng.next_id(),
        })
    }

    async fn identify(
        &self,
        address: Option<IpAddr>,
        credentials: Credentials<'_>,
    ) -> Result<Caller, Status> {
        let mut identified = self.lookup_caller(credentials)?;
        if identified.is_early {
            // The login may be newer than the view, if it went through another member. Catch up.
            match self.send_to_node(Request::V3(Box::new(NodeRequest::Latest))).await {
                Response::Failed(failure) => return Err(failure.into()),
                Response::V3(NodeResponse::Refused(refused)) => return Err(refused.into()),
                _ => identified = self.lookup_caller(credentials)?,
            }
        }
        if let Some(login) = identified.renews {
            self.renew_session(login);
        }
        let mut rejected = None;
        while let Some(claim) = self.with_view(|view| credentials.claim(view))?
            && rejected.as_ref() != Some(&claim)
        {
            let is_match = self.password_matches(address, claim.clone()).await;
            if is_match.map_err(|_| RpcError::TooManyRequests)? {
                return Ok(identified.caller.verified(claim));
            }
            // The password may have changed while this client was queued.
            rejected = Some(claim);
        }
        Ok(identified.caller)
    }

    /// Authorizes a new watch, which counts as a use of the stream's token.
    pub(super) fn admit_watch(
        &self,
        guard: &StreamGuard,
        request: &WatchCreateRequest,
        view: &View,
    ) -> Result<(), Status> {
        let ttl = self.shared.options.v3.session_ttl;
        if let Some(login) = guard.check_token(view, self.platform.now(), ttl)? {
            self.renew_session(login);
        }
        guard.admit(request, view)
    }

    /// Returns the claims of a JWT, or `None` if `token` is not a JWT with a valid signature.
    fn verify_token(&self, token: &str) -> Option<Arc<Claims>> {
        let signer = self.shared.options.signer.as_ref()?;
        if let Some(claims) = lock(&self.signed_tokens.0).get(token) {
            return Some(claims);
        }
        let parsed = UnverifiedJwt::read(token, signer.terms().algorithm)?;
        if !signer.verifies(parsed.signed.as_bytes(), &parsed.signature) {
            return None;
        }
        let claims = Arc::new(parsed.claims()?);
        lock(&self.signed_tokens.0).add(token, &claims);
        Some(claims)
    }

    fn lookup_caller(&self, credentials: Credentials<'_>) -> Result<Identification, Status> {
        let now = self.platform.now();
        self.with_view(|view| credentials.identify(view, now, self.shared.options.v3.session_ttl))
    }

    /// Renews a session in the background. The current request does not wait for the renewal.
    fn renew_session(&self, login: u64) {
        let ttl = self.shared.options.v3.session_ttl;
        let Some(request) = lock(&self.sessions.0).add(login, self.cluster_time(), ttl) else {
            return;
        };
        let port = self.clone();
        let mut next = Some(request);
        self.tasks.spawn(&self.platform, async move {
            while let Some(request) = next {
                let response = port.node.request(None, Request::V3(request)).await;
                if !matches!(response, Response::V3(NodeResponse::Written { .. })) {
                    port.platform.sleep(RETRY_INTERVAL).await;
                }
                next = lock(&port.sessions.0).next(port.cluster_time(), ttl);
            }
        });
    }
}
