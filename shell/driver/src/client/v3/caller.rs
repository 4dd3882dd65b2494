//! Identifies clients.

use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_core::api::budget::Account;
use quorate_core::api::v3::caller::{Credentials, Identification, StreamGuard};
use quorate_core::api::v3::renewals::SessionRenewals;
use quorate_core::api::v3::{Caller, RpcError, RpcMethod, Status};
use quorate_core::base::time::WallTime;
use quorate_core::interface::v3::{NodeRequest, NodeResponse};
use quorate_core::interface::{Request as Asked, Response, View};
use quorate_core::proto::watch::WatchCreateRequest;

use super::CallMetadata;
use crate::client::port::ClientPort;
use crate::platform::Platform;

/// The pause after a renewal of sessions that has failed.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The sessions whose users are active.
#[derive(Default)]
pub(in crate::client) struct ActiveSessions(Mutex<SessionRenewals>);

impl ActiveSessions {
    /// No code panics while it holds this lock, so the data is always valid.
    fn lock(&self) -> MutexGuard<'_, SessionRenewals> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<P: Platform> ClientPort<P> {
    /// What is to be known of a client before its requests are carried out. It wants no leader and has no
    /// deadline yet.
    pub(super) async fn call_metadata(
        &self,
        method: RpcMethod,
        address: Option<IpAddr>,
        credentials: Credentials<'_>,
        account: Account,
    ) -> Result<CallMetadata, Status> {
        let caller = if credentials.is_empty() {
            Caller::default()
        } else {
            let claims = credentials.token.and_then(|token| self.verify_token(token));
            let credentials = Credentials { signed: claims.as_deref(), ..credentials };
            Box::pin(self.identify(method, address, credentials)).await?
        };
        let is_anonymous =
            self.shared.published.with_view(|view| caller.is_anonymous(view)) == Some(true);
        let account = if is_anonymous { account.anonymous() } else { account };
        let caller = caller.with_account(account.responses());
        Ok(CallMetadata {
            needs_leader: false,
            deadline: None,
            address,
            caller,
            account,
            is_anonymous,
        })
    }

    async fn identify(
        &self,
        method: RpcMethod,
        address: Option<IpAddr>,
        credentials: Credentials<'_>,
    ) -> Result<Caller, Status> {
        self.await_ready(method).await?;
        let mut identified = self.lookup_caller(credentials)?;
        if identified.is_early {
            // The client has logged in through another member.
            match self.send_to_node(Asked::V3(Box::new(NodeRequest::Latest))).await {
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
            // The password may have been changed while this client waited for its turn.
            rejected = Some(claim);
        }
        Ok(identified.caller)
    }

    /// Checks a new watch, which counts as a use of the stream's token.
    pub(super) fn admit_watch(
        &self,
        guard: &StreamGuard,
        request: &WatchCreateRequest,
        view: &View,
    ) -> Result<(), Status> {
        let (now, ttl) = (self.platform.now(), self.shared.options.v3.session_ttl);
        if let Some(login) = guard.check_token(view, now, ttl)? {
            self.renew_session(login);
        }
        guard.admit(request, view)
    }

    fn lookup_caller(&self, credentials: Credentials<'_>) -> Result<Identification, Status> {
        let (now, ttl) = (self.platform.now(), self.shared.options.v3.session_ttl);
        self.with_view(|view| credentials.identify(view, now, ttl))
    }

    /// Has a session renewed. The request that uses it does not wait for that.
    fn renew_session(&self, login: u64) {
        let ttl = self.shared.options.v3.session_ttl;
        let Some(request) = self.sessions.lock().add(login, self.leader_time(), ttl) else {
            return;
        };
        let (port, mut next) = (self.clone(), Some(request));
        self.tasks.spawn(&self.platform, async move {
            while let Some(request) = next {
                let response = port.node.request(None, Asked::V3(request)).await;
                if !matches!(response, Response::V3(NodeResponse::Written { .. })) {
                    port.platform.sleep(RETRY_INTERVAL).await;
                }
                next = port.sessions.lock().next(port.leader_time(), ttl);
            }
        });
    }

    /// The time on the leader's clock for times to live, as far as this member knows it.
    fn leader_time(&self) -> WallTime {
        let now = self.platform.now();
        self.with_view(|view: &View| view.clock.read(now)).unwrap_or(now.wall)
    }
}
