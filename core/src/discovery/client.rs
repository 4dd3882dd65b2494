//! The discovery client: turns the URL of a token into the list of initial members.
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

use bytes::Bytes;

use super::registered::evaluate;
use super::registration::Registrant;
use super::response::{ServiceError, ServiceResponse};
use super::{DiscoveryStatus, DiscoveryToken, Registration, TokenListing, refusals};
use crate::base::error::Refusal;
use crate::base::http::{Call, CallResponse, HttpProxy, Method};
use crate::base::id::CallId;
use crate::base::note::Note;
use crate::base::rng::Rng;
use crate::base::secret::redact;
use crate::base::server_url::ServerUrl;
use crate::base::time::{Duration, Instant};
use crate::base::tls::TlsRole;
use crate::state::cluster::list::InitialCluster;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Bounds each watch, so that a silently dead connection is noticed.
const WATCH_TIMEOUT: Duration = Duration::from_secs(20);
/// The delay after a failure, and after a watch without an event.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The backoff doubles with each consecutive failure, at most this many times.
const MAX_DOUBLINGS: u32 = 5;
const MAX_REDIRECTS: u32 = 10;

// Error codes of the v2 API.
const KEY_NOT_FOUND: u64 = 100;
const NODE_EXIST: u64 = 105;
const EVENT_INDEX_CLEARED: u64 = 401;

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

/// The state machine by which a new member, or a proxy, discovers its cluster.
#[derive(Debug)]
pub struct DiscoveryClient {
    token: DiscoveryToken,
    via: Option<HttpProxy>,
    local: Option<Registrant>,
    data_dir: String,
    rng: Rng,
    step: NextCall,
    /// When the next call is due; `None` while a call is in flight.
    due: Option<Instant>,
    call: Option<CallId>,
    /// The target of the last redirect, and the number of redirects for this request.
    redirected: Option<(String, u32)>,
    /// The number of consecutive failures.
    failures: u32,
    /// Whether the server has proved to be a discovery service.
    verified: bool,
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
    /// Creates a client for `token` that connects through the HTTP proxy `via`, if any. `data_dir`
    /// is only used in messages, and `rng` for jitter.
    pub fn new(
        token: DiscoveryToken,
        via: Option<HttpProxy>,
        data_dir: String,
        rng: Rng,
        now: Instant,
    ) -> Self {
        Self {
            token,
            via,
            local: None,
            data_dir,
            rng,
            step: NextCall::Size,
            due: Some(now),
            call: None,
            redirected: None,
            failures: 0,
            verified: false,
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
        local.check(&name, self.token.as_str())?;
        let registration = Registration::new(&self.token, local);
        if InitialCluster::parse(&registration.value).as_ref() != Ok(local) {
            return Err(Refusal::new(format!("the name {name:?} cannot be registered"))
                .hint(
                    "a registration has the form NAME=URL,…, so a name must not contain a comma or \
                     \"=\"",
                )
                .hint("give this member another -name"));
        }
        let may_own_key = recorded.as_ref() == Some(&registration);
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
    pub fn record_is_wrong(&self) -> bool {
        self.may_register && self.local.as_ref().is_some_and(|local| !local.may_own_key)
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
        result: Result<CallResponse, String>,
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
        self.redirected = None;
        self.due = Some(at);
    }

    fn request(&self) -> Option<Call> {
        let mut call = match self.step {
            NextCall::Size => self.get("_config/size?quorum=true", REQUEST_TIMEOUT),
            // A quorum read, because a lagging server could omit an earlier registration.
            NextCall::List { .. } => {
                self.get("?quorum=true&recursive=false&sorted=true", REQUEST_TIMEOUT)
            }
            NextCall::Create => self.create()?,
            NextCall::Watch { since } => {
                self.get(&format!("?recursive=true&wait=true&waitIndex={since}"), WATCH_TIMEOUT)
            }
            NextCall::AwaitPersist | NextCall::Done => return None,
        };
        if let Some((url, _)) = &self.redirected {
            call.url.clone_from(url);
        }
        // Credentials go only to the service itself, never to another redirect target.
        let server = self.token.server();
        let is_service =
            ServerUrl::parse(&call.url).is_ok_and(|(other, _)| other.is_same_server(server));
        if is_service && let Some(credentials) = &server.credentials {
            call.headers.push(("Authorization".into(), credentials.clone()));
        }
        call.via.clone_from(&self.via);
        Some(call)
    }

    fn get(&self, rest: &str, timeout: Duration) -> Call {
        let url = match rest.strip_prefix('?') {
            Some(query) => format!("{}?{query}", self.token.url("")),
            None => self.token.url(rest),
        };
        Call::get(url, TlsRole::Public, timeout)
    }

    fn create(&self) -> Option<Call> {
        let Registration { key, value, .. } = &self.local.as_ref()?.registration;
        let form =
            form_urlencoded::Serializer::new(String::new()).append_pair("value", value).finish();
        Some(Call {
            method: Method::Put,
            headers: [("Content-Type".into(), "application/x-www-form-urlencoded".into())].into(),
            body: Bytes::from(form),
            ..self.get(&format!("{key}?prevExist=false"), REQUEST_TIMEOUT)
        })
    }

    fn handle_response(
        &mut self,
        now: Instant,
        result: Result<CallResponse, String>,
    ) -> Result<DiscoveryStatus, Refusal> {
        let response = match result {
            Ok(response) => response,
            Err(cause) => return Ok(self.handle_failure(now, cause)),
        };
        if self.redirect(now, &response) {
            return Ok(DiscoveryStatus::Wait);
        }
        let parsed = match ServiceResponse::parse(&response) {
            Ok(parsed) => parsed,
            Err(ServiceError::Transient(cause)) => return Ok(self.handle_failure(now, cause)),
            // The server has responded correctly before, so treat this as a temporary outage.
            Err(ServiceError::NotDiscovery(cause)) if self.verified => {
                return Ok(self.handle_failure(now, cause));
            }
            Err(ServiceError::NotDiscovery(cause)) => {
                let url = self.request().map(|call| call.url).unwrap_or_default();
                return Err(refusals::bad_endpoint(&self.token, &url, &cause));
            }
            Err(ServiceError::Denied(cause)) => {
                return Err(refusals::denied(&self.token, &cause));
            }
        };
        self.verified = true;
        match (self.step, parsed) {
            (NextCall::Size, ServiceResponse::Node { entry, .. }) => {
                let size = parse_size(&entry.value)
                    .ok_or_else(|| refusals::bad_size(&self.token, &entry.value))?;
                self.schedule(NextCall::List { size }, now);
            }
            (
                NextCall::Size | NextCall::List { .. },
                ServiceResponse::Error { code: KEY_NOT_FOUND, cause, .. },
            ) => return Err(refusals::no_size(&self.token, &cause)),
            (NextCall::List { size }, ServiceResponse::Node { children, index, .. }) => {
                return self.handle_listing(now, &TokenListing::new(children, index), size);
            }
            (NextCall::Create, ServiceResponse::Node { .. }) => {
                self.just_created = true;
                self.mark_key_possibly_created();
                self.schedule(NextCall::Size, now);
            }
            (NextCall::Create, ServiceResponse::Error { code: NODE_EXIST, .. })
            | (NextCall::Watch { .. }, ServiceResponse::Node { .. }) => {
                self.schedule(NextCall::Size, now);
            }
            (NextCall::Watch { .. }, ServiceResponse::Error { code: EVENT_INDEX_CLEARED, .. }) => {
                self.schedule(NextCall::Size, now + RETRY_DELAY);
            }
            (_, ServiceResponse::Error { code, message, cause }) => {
                let url = self.request().map(|call| call.url).unwrap_or_default();
                let description = format!("error {code}: {message} ({cause})");
                return Err(refusals::bad_request(&url, &description));
            }
            (NextCall::AwaitPersist | NextCall::Done, ServiceResponse::Node { .. }) => {}
        }
        Ok(DiscoveryStatus::Wait)
    }

    /// Follows a redirect. Returns false if the response is not a redirect, or there were too many.
    fn redirect(&mut self, now: Instant, response: &CallResponse) -> bool {
        let Some(location) = response.header("location").filter(|_| response.status / 100 == 3)
        else {
            return false;
        };
        let redirects = self.redirected.as_ref().map_or(0, |(_, redirects)| *redirects) + 1;
        let current = self.redirected.as_ref().map_or(self.token.as_str(), |(url, _)| url);
        let url = match ServerUrl::parse(current) {
            Ok((server, _)) if location.starts_with('/') => format!("{server}{location}"),
            _ => location.to_string(),
        };
        if redirects <= MAX_REDIRECTS {
            self.redirected = Some((url, redirects));
            self.due = Some(now);
        }
        redirects <= MAX_REDIRECTS
    }

    /// Records that the service may now hold a registration from this member.
    const fn mark_key_possibly_created(&mut self) {
        if let Some(local) = &mut self.local {
            local.may_own_key = true;
        }
    }

    /// Schedules a retry with backoff.
    fn handle_failure(&mut self, now: Instant, cause: String) -> DiscoveryStatus {
        let mut pause = RETRY_DELAY;
        // A watch may time out, or be cut off by an HTTP proxy. That is not a failure yet: the
        // next request shows whether the service is down.
        let is_watch = matches!(self.step, NextCall::Watch { .. });
        if !is_watch {
            // In proxy mode there is no backoff: the process has no other work, and clients wait.
            let doublings = if self.local.is_some() { MAX_DOUBLINGS } else { 0 };
            pause = RETRY_DELAY.saturating_mul(1 << self.failures.min(doublings));
            self.failures += 1;
        }
        // Jitter keeps members that started together from retrying together.
        let millis = u64::try_from(pause.as_millis()).unwrap_or_default();
        pause += Duration::from_millis(self.rng.below(millis / 2 + 1));
        if !is_watch {
            let service = self.token.server().to_string();
            self.notes.push(Note::DiscoveryFailed { service, cause, pause });
        }
        if self.step == NextCall::Create {
            self.mark_key_possibly_created();
            if planted!(RegisterTwice)
                && let Some(local) = &mut self.local
            {
                local.registration.key = local.registration.key.chars().rev().collect();
            }
        }
        let step = if self.step == NextCall::Create { NextCall::Create } else { NextCall::Size };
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
                return Ok(
                    self.handle_failure(now, "it does not list what it has accepted".to_string())
                );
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

/// Parses a positive decimal integer without a sign.
fn parse_size(text: &str) -> Option<usize> {
    let digits = text.bytes().all(|byte| byte.is_ascii_digit());
    text.parse().ok().filter(|size| digits && *size > 0)
}

#[cfg(test)]
mod tests;
