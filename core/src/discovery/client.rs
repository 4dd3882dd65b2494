//! The discovery client: turns a token into the list of initial members.
//!
//! ```text
//!   size ─▶ listing ─┬─▶ Register: the caller records the registration ─▶ create ─┐
//!     ▲              ├─▶ Complete, Full, or refused                               │
//!     │              └─▶ watch ── something has changed ─┐                        │
//!     └──────────────────────────────────────────────────┴────────────────────────┘
//! ```
//!
//! Only one call is in flight at a time, and only a listing leads to a decision. So a lost response
//! or an outage of the service costs only time.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::query::{Query, QueryOutcome};
use super::registered::evaluate;
use super::registration::Registrant;
use super::v2::V2Session;
use super::v3::V3Session;
use super::{DiscoveryStatus, DiscoveryToken, Registration, TokenListing};
use crate::base::error::Refusal;
use crate::base::failure::Failure;
use crate::base::http::call_error::CallError;
use crate::base::http::{Call, CallResponse, HttpProxy};
use crate::base::id::CallId;
use crate::base::note::Note;
use crate::base::rng::Rng;
use crate::base::secret::redact;
use crate::base::time::{Duration, Instant};
use crate::state::cluster::list::InitialCluster;

/// The delay after all endpoints have failed, and after a watch without an event.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The delay after a failure, while other endpoints are yet to be tried.
const FAILOVER_DELAY: Duration = Duration::from_millis(100);
/// The backoff doubles each time that all endpoints have failed, at most this many times.
const MAX_DOUBLINGS: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum NextCall {
    /// Read the size of the cluster.
    Size,
    /// List the registrations.
    List { size: usize },
    /// Wait until the caller has persisted the registration.
    AwaitPersist,
    /// Create this member's key.
    Create,
    /// Watch for the next registration, from the index `since`.
    Watch { since: u64 },
    /// Discovery has succeeded or failed for good.
    Done,
}

impl NextCall {
    fn query(self, local: Option<&Registrant>) -> Option<Query<'_>> {
        match self {
            Self::Size => Some(Query::Size),
            Self::List { .. } => Some(Query::List),
            Self::Create => Some(Query::Create(&local?.registration)),
            Self::Watch { since } => Some(Query::Watch { since }),
            Self::AwaitPersist | Self::Done => None,
        }
    }
}

/// The protocol of the service, with its state.
#[derive(Debug)]
enum ServiceProtocol {
    V2(V2Session),
    V3(V3Session),
}

/// The state machine by which a new member, or a proxy, discovers its cluster.
#[derive(Debug)]
pub struct DiscoveryClient {
    token: DiscoveryToken,
    session: ServiceProtocol,
    /// The index of the endpoint in use.
    endpoint: usize,
    local: Option<Registrant>,
    data_dir: String,
    rng: Rng,
    step: NextCall,
    /// When the next call is due; `None` while a call is in flight.
    due: Option<Instant>,
    call: Option<CallId>,
    /// The number of consecutive failures.
    failures: usize,
    /// Whether the registration is persisted in the data directory.
    is_persisted: bool,
    /// Whether the caller has called [`Self::register`].
    may_register: bool,
    /// Whether the service has confirmed the registration, and has not listed the members since.
    just_created: bool,
    notes: Vec<Note>,
    last_note: Option<Note>,
}

impl DiscoveryClient {
    /// Creates a client for `token`. It reaches a v2 service through the HTTP proxy `via`, if any.
    /// `data_dir` is only used in messages, and `rng` for jitter.
    pub fn new(
        token: DiscoveryToken,
        via: Option<HttpProxy>,
        data_dir: String,
        rng: Rng,
        now: Instant,
    ) -> Self {
        let session = match token.v3_options() {
            None => ServiceProtocol::V2(V2Session::new(via)),
            Some(options) => ServiceProtocol::V3(V3Session::new(options.clone())),
        };
        Self {
            token,
            session,
            endpoint: 0,
            local: None,
            data_dir,
            rng,
            step: NextCall::Size,
            due: Some(now),
            call: None,
            failures: 0,
            is_persisted: false,
            may_register: false,
            just_created: false,
            notes: Vec::new(),
            last_note: None,
        }
    }

    /// Makes the client register as a member. `local` lists only this member. `recorded` is the
    /// registration that an earlier process persisted in the data directory.
    ///
    /// # Errors
    /// `local` is invalid, or other members could not parse its registration.
    pub fn member(
        mut self,
        local: &InitialCluster,
        recorded: Option<Registration>,
    ) -> Result<Self, Refusal> {
        let name = local.iter().next().map(|(name, _)| name.to_string()).unwrap_or_default();
        local.check(&name, self.token.as_str()).map_err(Failure::into_refusal)?;
        let registration = Registration::new(&self.token, local);
        if InitialCluster::parse(&registration.value).as_ref() != Ok(local) {
            return Err(Refusal::new(format!("the name {name:?} cannot be registered"))
                .hint(
                    "a registration has the form NAME=URL,…, so a name must not contain a comma or \
                     \"=\"",
                )
                .hint("set a different -name for this member"));
        }
        let may_own_key =
            recorded.as_ref().is_some_and(|it| it.redacted() == registration.redacted());
        self.local = Some(Registrant { name, registration, recorded, may_own_key });
        self.is_persisted = may_own_key;
        Ok(self)
    }

    /// The token.
    pub const fn token(&self) -> &DiscoveryToken {
        &self.token
    }

    /// The registration to persist before [`Self::register`], unless it is already persisted.
    pub fn to_record(&self) -> Option<&Registration> {
        self.local.as_ref().filter(|_| !self.is_persisted).map(|local| &local.registration)
    }

    /// Lets the client register this member. The registration must be durable by now.
    pub fn register(&mut self, now: Instant) {
        self.is_persisted = true;
        self.may_register = true;
        if self.step == NextCall::AwaitPersist {
            self.schedule(NextCall::Create, now);
        }
    }

    /// Whether the persisted registration is wrong, because its key belongs to another member. The
    /// caller must then remove the record, or the next start would claim that key.
    pub(crate) fn record_is_wrong(&self) -> bool {
        self.may_register && self.local.as_ref().is_some_and(|local| !local.may_own_key)
    }

    /// Whether the service has listed fewer members than the cluster needs.
    pub(crate) const fn awaits_registrations(&self) -> bool {
        matches!(self.step, NextCall::Watch { .. })
    }

    /// When [`DiscoveryClient::ask`] is due.
    pub const fn deadline(&self) -> Option<Instant> {
        self.due
    }

    /// Returns the call that is due now, if any, with an ID from `next_id`.
    pub fn ask(
        &mut self,
        now: Instant,
        next_id: impl FnOnce() -> CallId,
    ) -> Option<(CallId, Call)> {
        let due = self.due.is_some_and(|due| due <= now);
        let request = self.request().filter(|_| due)?;
        let call = next_id();
        self.due = None;
        self.call = Some(call);
        Some((call, request))
    }

    /// Takes the events for logs and metrics since the last call.
    pub fn take_notes(&mut self) -> Vec<Note> {
        core::mem::take(&mut self.notes)
    }

    /// Handles the result of an HTTP call.
    ///
    /// # Errors
    /// This member can never join the cluster.
    pub fn answered(
        &mut self,
        now: Instant,
        call: CallId,
        result: Result<CallResponse, CallError>,
    ) -> Result<DiscoveryStatus, Refusal> {
        if self.call != Some(call) {
            return Ok(DiscoveryStatus::Wait);
        }
        self.call = None;
        let status = self.handle_response(now, result);
        if matches!(status, Err(_) | Ok(DiscoveryStatus::Complete(_) | DiscoveryStatus::Full(..))) {
            self.step = NextCall::Done;
        }
        status
    }

    fn schedule(&mut self, step: NextCall, at: Instant) {
        self.step = step;
        self.due = Some(at);
    }

    fn request(&self) -> Option<Call> {
        let query = self.step.query(self.local.as_ref())?;
        let token = &self.token;
        Some(match &self.session {
            ServiceProtocol::V2(session) => session.call(token, query),
            ServiceProtocol::V3(session) => {
                session.call(token, &token.servers()[self.endpoint], query)
            }
        })
    }

    fn handle_response(
        &mut self,
        now: Instant,
        result: Result<CallResponse, CallError>,
    ) -> Result<DiscoveryStatus, Refusal> {
        let Some(query) = self.step.query(self.local.as_ref()) else {
            return Ok(DiscoveryStatus::Wait);
        };
        let token = &self.token;
        let outcome = match &mut self.session {
            ServiceProtocol::V2(session) => session.handle_result(token, query, result)?,
            ServiceProtocol::V3(session) => {
                session.handle_result(token, &token.servers()[self.endpoint], query, result)?
            }
        };
        match (outcome, self.step) {
            (QueryOutcome::Size(size), _) => {
                // The service is up. If it has just lost a registration, the backoff continues.
                if !self.just_created {
                    self.failures = 0;
                }
                self.schedule(NextCall::List { size }, now);
            }
            (QueryOutcome::Listing(listing), NextCall::List { size }) => {
                return self.handle_listing(now, &listing, size);
            }
            (QueryOutcome::Created, _) => {
                self.just_created = true;
                self.mark_key_possibly_created();
                self.schedule(NextCall::Size, now);
            }
            (QueryOutcome::Changed | QueryOutcome::Listing(_), _) => {
                self.schedule(NextCall::Size, now);
            }
            (QueryOutcome::WatchLost, _) => self.schedule(NextCall::Size, now + RETRY_DELAY),
            (QueryOutcome::Repeat, step) => self.schedule(step, now),
            (QueryOutcome::Failed(cause), _) => return Ok(self.handle_failure(now, cause)),
        }
        Ok(DiscoveryStatus::Wait)
    }

    /// Records that the service may now hold a registration from this member.
    const fn mark_key_possibly_created(&mut self) {
        if let Some(local) = &mut self.local {
            local.may_own_key = true;
        }
    }

    /// Counts a failure, and returns the delay before the next attempt.
    fn next_backoff(&mut self) -> Duration {
        let endpoints = self.token.servers().len();
        self.failures += 1;
        if !self.failures.is_multiple_of(endpoints) {
            return FAILOVER_DELAY;
        }
        // In proxy mode there is no backoff: the process has no other work, and clients wait.
        let doublings = if self.local.is_some() { MAX_DOUBLINGS } else { 0 };
        RETRY_DELAY.saturating_mul(1 << (self.failures / endpoints - 1).min(doublings))
    }

    /// Schedules a retry with backoff, at the next endpoint.
    fn handle_failure(&mut self, now: Instant, cause: String) -> DiscoveryStatus {
        // A watch may time out, or be cut off by an HTTP proxy. That is not a failure yet: the
        // next request shows whether the service is down.
        let is_watch = matches!(self.step, NextCall::Watch { .. });
        let mut pause = if is_watch { RETRY_DELAY } else { self.next_backoff() };
        // Jitter keeps members that started together from retrying together.
        let millis = u64::try_from(pause.as_millis()).unwrap_or_default();
        pause += Duration::from_millis(self.rng.below(millis / 2 + 1));
        if !is_watch {
            let servers = self.token.servers();
            let service = servers[self.endpoint].to_string();
            self.notes.push(Note::DiscoveryFailed { service, cause, pause });
            let next = (self.endpoint + 1) % servers.len();
            plant!(NeverFailOver, let next = self.endpoint);
            self.endpoint = next;
        }
        if self.step == NextCall::Create {
            self.mark_key_possibly_created();
            plant!(RegisterTwice, {
                if let Some(local) = &mut self.local {
                    local.registration.key = local.registration.key.chars().rev().collect();
                }
            });
        }
        // Only the failed call is repeated, so progress needs no run of successful calls.
        let step = if is_watch { NextCall::Size } else { self.step };
        self.schedule(step, now + pause);
        DiscoveryStatus::Wait
    }

    fn handle_listing(
        &mut self,
        now: Instant,
        listing: &TokenListing,
        size: usize,
    ) -> Result<DiscoveryStatus, Refusal> {
        let local = self.local.as_ref();
        let status = evaluate(&self.token, local, &self.data_dir, listing, size)?;
        self.report_progress(listing, size);
        let just_created = core::mem::take(&mut self.just_created);
        let is_member = self.local.is_some();
        match status {
            DiscoveryStatus::Complete(_) | DiscoveryStatus::Full(..) => return Ok(status),
            _ if is_member && !self.may_register => {
                self.step = NextCall::AwaitPersist;
                return Ok(DiscoveryStatus::Register);
            }
            DiscoveryStatus::Register if just_created => {
                self.step = NextCall::Create;
                return Ok(self.handle_failure(
                    now,
                    "the service does not list the registration that it accepted".to_string(),
                ));
            }
            DiscoveryStatus::Register => self.schedule(NextCall::Create, now),
            DiscoveryStatus::Wait => {
                self.schedule(NextCall::Watch { since: listing.index + 1 }, now);
            }
        }
        self.failures = 0;
        Ok(DiscoveryStatus::Wait)
    }

    fn report_progress(&mut self, listing: &TokenListing, size: usize) {
        let entries = listing.entries.iter().take(size);
        let registered: Vec<String> = entries.map(|entry| redact(&entry.value).into()).collect();
        let missing = size - registered.len();
        let note = Note::Discovered { registered, missing };
        if self.last_note.as_ref() != Some(&note) {
            self.notes.push(note.clone());
            self.last_note = Some(note);
        }
    }
}

#[cfg(test)]
mod tests;
#[cfg(test)]
mod v3_tests;
