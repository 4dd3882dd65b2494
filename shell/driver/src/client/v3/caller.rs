//! Identifies clients.

use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_core::api::budget::Account;
use quorate_core::api::v3::caller::{Credentials, Guard, Identified};
use quorate_core::api::v3::renewals::Renewals;
use quorate_core::api::v3::{Caller, Error, Method, Status};
use quorate_core::base::time::Wall;
use quorate_core::interface::v3::{Ask, Told};
use quorate_core::interface::{Request as Asked, Response, View};
use quorate_core::messages::watch::WatchCreateRequest;

use super::Terms;
use crate::client::port::Port;
use crate::platform::Platform;

/// The pause after a renewal of sessions that has failed.
const PAUSE: Duration = Duration::from_secs(1);

/// The sessions whose users are active.
#[derive(Default)]
pub(in crate::client) struct Sessions(Mutex<Renewals>);

impl Sessions {
    /// No code panics while it holds this lock, so the data is always valid.
    fn lock(&self) -> MutexGuard<'_, Renewals> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<P: Platform> Port<P> {
    /// What is to be known of a client before its requests are carried out. It wants no leader and has no
    /// deadline yet.
    pub(super) async fn terms(
        &self,
        method: Method,
        address: Option<IpAddr>,
        credentials: Credentials<'_>,
        account: Account,
    ) -> Result<Terms, Status> {
        let caller = if credentials.is_empty() {
            Caller::default()
        } else {
            let claims = credentials.token.and_then(|token| self.claims_of(token));
            let credentials = Credentials { signed: claims.as_deref(), ..credentials };
            Box::pin(self.identify(method, address, credentials)).await?
        };
        let is_anonymous =
            self.shared.published.look(|view| caller.is_anonymous(view)) == Some(true);
        let account = if is_anonymous { account.anonymous() } else { account };
        let caller = caller.with_account(account.responses());
        Ok(Terms { needs_leader: false, deadline: None, address, caller, account, is_anonymous })
    }

    async fn identify(
        &self,
        method: Method,
        address: Option<IpAddr>,
        credentials: Credentials<'_>,
    ) -> Result<Caller, Status> {
        self.await_ready(method).await?;
        let mut identified = self.look_up(credentials)?;
        if identified.is_early {
            // The client has logged in through another member.
            match self.ask(Asked::V3(Box::new(Ask::Latest))).await {
                Response::Failed(failure) => return Err(failure.into()),
                Response::V3(Told::Refused(refused)) => return Err(refused.into()),
                _ => identified = self.look_up(credentials)?,
            }
        }
        if let Some(login) = identified.renews {
            self.renew(login);
        }
        let mut wrong = None;
        while let Some(claim) = self.look(|view| credentials.claim(view))?
            && wrong.as_ref() != Some(&claim)
        {
            let fits = self.fits(address, claim.clone()).await;
            if fits.map_err(|_| Error::TooManyRequests)? {
                return Ok(identified.caller.verified(claim));
            }
            // The password may have been changed while this client waited for its turn.
            wrong = Some(claim);
        }
        Ok(identified.caller)
    }

    /// Checks a new watch, which counts as a use of the stream's token.
    pub(super) fn admit_watch(
        &self,
        guard: &Guard,
        request: &WatchCreateRequest,
        view: &View,
    ) -> Result<(), Status> {
        let (now, ttl) = (self.platform.now(), self.shared.options.v3.session_ttl);
        if let Some(login) = guard.check_token(view, now, ttl)? {
            self.renew(login);
        }
        guard.admit(request, view)
    }

    fn look_up(&self, credentials: Credentials<'_>) -> Result<Identified, Status> {
        let (now, ttl) = (self.platform.now(), self.shared.options.v3.session_ttl);
        self.look(|view| credentials.identify(view, now, ttl))
    }

    /// Has a session renewed. The request that uses it does not wait for that.
    fn renew(&self, login: u64) {
        let ttl = self.shared.options.v3.session_ttl;
        let Some(ask) = self.sessions.lock().add(login, self.leader_time(), ttl) else { return };
        let (port, mut next) = (self.clone(), Some(ask));
        self.life.spawn(&self.platform, async move {
            while let Some(ask) = next {
                let answered = port.asker.once(None, Asked::V3(ask)).await;
                if !matches!(answered, Response::V3(Told::Written { .. })) {
                    port.platform.sleep(PAUSE).await;
                }
                next = port.sessions.lock().next(port.leader_time(), ttl);
            }
        });
    }

    /// The time on the leader's clock for times to live, as far as this member knows it.
    fn leader_time(&self) -> Wall {
        let now = self.platform.now();
        self.look(|view: &View| view.clock.read(now)).unwrap_or(now.wall)
    }
}
