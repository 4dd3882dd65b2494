//! The client of a discovery service: from the URL of a token to the list of members.
//!
//! ```text
//!   size ─▶ listing ─┬─▶ Register: the caller records the registration ─▶ create ─┐
//!     ▲              ├─▶ Complete, Full, or refused                               │
//!     │              └─▶ watch ── something has changed ─┐                        │
//!     └──────────────────────────────────────────────────┴────────────────────────┘
//! ```
//!
//! There is one call at a time, and whatever its result is, the next listing decides. So a lost
//! answer, or a service that was down, only costs time.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use bytes::Bytes;

use super::registered::{Registrant, evaluate};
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

/// How long an answer may take, except for a watch.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long one watch lasts. A connection that has died silently is noticed when it ends.
const WATCH_TIMEOUT: Duration = Duration::from_secs(20);
/// The pause after a failure, and after a watch without an event.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// How many times the pause is doubled, once for each further failure in a row.
const MAX_DOUBLINGS: u32 = 5;
/// Redirections that are followed for one request.
const MAX_REDIRECTS: u32 = 10;

/// The v2 API's error code for a missing key.
const KEY_NOT_FOUND: u64 = 100;
/// Its error code for a key that was to be created and exists.
const NODE_EXIST: u64 = 105;
/// Its error code for a watch from an index whose events are forgotten.
const EVENT_INDEX_CLEARED: u64 = 401;

/// What to ask for next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum NextCall {
    /// The size of the cluster.
    Size,
    /// The registrations.
    List {
        /// The size of the cluster.
        size: usize,
    },
    /// Nothing, until the registration is recorded.
    Hold,
    /// The registration of this member.
    Create,
    /// The next registration, with a watch.
    Watch {
        /// The index from which the watch begins.
        since: u64,
    },
    /// Nothing more.
    Done,
}

/// A member that looks for its new cluster, or a proxy that looks for one.
#[derive(Debug)]
pub struct DiscoveryClient {
    token: DiscoveryToken,
    via: Option<HttpProxy>,
    local: Option<Registrant>,
    data_dir: String,
    rng: Rng,
    step: NextCall,
    /// When the next call is due; absent while one is running.
    due: Option<Instant>,
    call: Option<CallId>,
    redirected: Option<(String, u32)>,
    /// Failures in a row.
    failures: u32,
    /// Whether the server has proved to be a discovery service.
    verified: bool,
    /// Whether the registration is recorded.
    recorded: bool,
    /// Whether the caller has allowed the registration.
    allowed: bool,
    /// Whether the service has confirmed the registration, and has not listed the members since.
    created: bool,
    notes: Vec<Note>,
    last_note: Option<Note>,
}

impl DiscoveryClient {
    /// Looks for the members of `token`, through an HTTP proxy if there is one, from now on.
    /// `data_dir` is for messages, `rng` for the lengths of pauses.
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
            recorded: false,
            allowed: false,
            created: false,
            notes: Vec::new(),
            last_note: None,
        }
    }

    /// The same, to become one of the members. `local` lists this member alone. `recorded` is the
    /// registration that the data directory has recorded before.
    ///
    /// # Errors
    /// `local` is invalid, or others could not read its registration.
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
        let maybe_registered = recorded.as_ref() == Some(&registration);
        self.local = Some(Registrant { name, registration, recorded, maybe_registered });
        self.recorded = maybe_registered;
        Ok(self)
    }

    /// The token.
    pub const fn token(&self) -> &DiscoveryToken {
        &self.token
    }

    /// The registration to record before [`DiscoveryClient::register`], unless it is recorded already.
    pub fn to_record(&self) -> Option<&Registration> {
        self.local.as_ref().filter(|_| !self.recorded).map(|local| &local.registration)
    }

    /// Registers this member. Its registration is recorded by now.
    pub fn register(&mut self, now: Instant) {
        self.recorded = true;
        self.allowed = true;
        if self.step == NextCall::Hold {
            self.schedule(NextCall::Create, now);
        }
    }

    /// Whether the record is wrong, because the key has turned out to be another member's. The
    /// record must then be removed, or the next start would take the key for its own.
    pub fn record_is_wrong(&self) -> bool {
        self.allowed && self.local.as_ref().is_some_and(|local| !local.maybe_registered)
    }

    /// When [`DiscoveryClient::ask`] is due.
    pub const fn deadline(&self) -> Option<Instant> {
        self.due
    }

    /// The call that is due now, with an ID from `next_id`.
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

    /// The notes since the last time.
    pub fn take_notes(&mut self) -> Vec<Note> {
        core::mem::take(&mut self.notes)
    }

    /// An HTTP call has ended.
    ///
    /// # Errors
    /// This member cannot get into the cluster.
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
            // The quorum must confirm the listing: a server that lags would hide an earlier
            // registration.
            NextCall::List { .. } => {
                self.get("?quorum=true&recursive=false&sorted=true", REQUEST_TIMEOUT)
            }
            NextCall::Create => self.create()?,
            NextCall::Watch { since } => {
                self.get(&format!("?recursive=true&wait=true&waitIndex={since}"), WATCH_TIMEOUT)
            }
            NextCall::Hold | NextCall::Done => return None,
        };
        if let Some((url, _)) = &self.redirected {
            call.url.clone_from(url);
        }
        // Only the service itself gets the credentials, wherever a redirection leads.
        let server = self.token.server();
        let is_service =
            ServerUrl::parse(&call.url).is_ok_and(|(other, _)| other.is_same_server(server));
        let credentials = server.credentials.iter().filter(|_| is_service);
        call.headers.extend(credentials.map(|value| ("Authorization".into(), value.clone())));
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
            // It was a discovery service before, so something else is answering in its place for
            // now.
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
                let size = size(&entry.value)
                    .ok_or_else(|| refusals::bad_size(&self.token, &entry.value))?;
                self.schedule(NextCall::List { size }, now);
                Ok(DiscoveryStatus::Wait)
            }
            (
                NextCall::Size | NextCall::List { .. },
                ServiceResponse::Error { code: KEY_NOT_FOUND, cause, .. },
            ) => Err(refusals::no_size(&self.token, &cause)),
            (NextCall::List { size }, ServiceResponse::Node { children, index, .. }) => {
                self.handle_listing(now, &TokenListing::new(children, index), size)
            }
            (NextCall::Create, ServiceResponse::Node { .. }) => {
                self.created = true;
                self.maybe_registered();
                self.schedule(NextCall::Size, now);
                Ok(DiscoveryStatus::Wait)
            }
            (NextCall::Create, ServiceResponse::Error { code: NODE_EXIST, .. }) => {
                self.schedule(NextCall::Size, now);
                Ok(DiscoveryStatus::Wait)
            }
            (NextCall::Watch { .. }, ServiceResponse::Node { .. }) => {
                self.schedule(NextCall::Size, now);
                Ok(DiscoveryStatus::Wait)
            }
            (NextCall::Watch { .. }, ServiceResponse::Error { code: EVENT_INDEX_CLEARED, .. }) => {
                self.schedule(NextCall::Size, now + RETRY_DELAY);
                Ok(DiscoveryStatus::Wait)
            }
            (_, ServiceResponse::Error { code, message, cause }) => {
                let url = self.request().map(|call| call.url).unwrap_or_default();
                let description = format!("error {code}: {message} ({cause})");
                Err(refusals::bad_request(&url, &description))
            }
            (NextCall::Hold | NextCall::Done, ServiceResponse::Node { .. }) => {
                Ok(DiscoveryStatus::Wait)
            }
        }
    }

    /// Follows a redirection. Returns false if the answer is none, or one too many.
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

    /// From now on, a registration like this member's may be its own.
    const fn maybe_registered(&mut self) {
        if let Some(local) = &mut self.local {
            local.maybe_registered = true;
        }
    }

    /// The call has failed, so the service is asked again after a pause.
    fn handle_failure(&mut self, now: Instant, cause: String) -> DiscoveryStatus {
        let mut pause = RETRY_DELAY;
        // A watch may end without an event, and a proxy on the way may cut it off. So this is no
        // failure: the next request shows whether the service is down.
        let is_watch = matches!(self.step, NextCall::Watch { .. });
        if !is_watch {
            // A proxy does not back off: it has nothing else to do, and its clients wait for it.
            let doublings = if self.local.is_some() { MAX_DOUBLINGS } else { 0 };
            pause = RETRY_DELAY.saturating_mul(1 << self.failures.min(doublings));
            self.failures += 1;
        }
        // Members that were started together must not retry together.
        let millis = u64::try_from(pause.as_millis()).unwrap_or_default();
        pause += Duration::from_millis(self.rng.below(millis / 2 + 1));
        if !is_watch {
            let service = self.token.server().to_string();
            self.notes.push(Note::DiscoveryFailed { service, cause, pause });
        }
        if self.step == NextCall::Create {
            self.maybe_registered();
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
        let not_listed = core::mem::take(&mut self.created);
        let is_member = self.local.is_some();
        match status {
            DiscoveryStatus::Complete(_) | DiscoveryStatus::Full(..) => return Ok(status),
            _ if is_member && !self.allowed => {
                self.step = NextCall::Hold;
                return Ok(DiscoveryStatus::Register);
            }
            DiscoveryStatus::Register if not_listed => {
                self.step = NextCall::Create;
                return Ok(
                    self.handle_failure(now, "it does not list what it has accepted".to_string())
                );
            }
            DiscoveryStatus::Register => self.schedule(NextCall::Create, now),
            DiscoveryStatus::Wait => {
                self.schedule(NextCall::Watch { since: listing.index + 1 }, now)
            }
        }
        self.failures = 0;
        Ok(DiscoveryStatus::Wait)
    }

    fn report_progress(&mut self, listing: &TokenListing, size: usize) {
        let registered: Vec<String> = listing
            .entries
            .iter()
            .take(size)
            .map(|entry| redact(&entry.value).into_owned())
            .collect();
        let missing = size - registered.len();
        let note = Note::Discovered { registered, missing };
        if self.last_note.as_ref() != Some(&note) {
            self.notes.push(note.clone());
            self.last_note = Some(note);
        }
    }
}

/// A whole decimal number from 1.
fn size(text: &str) -> Option<usize> {
    let digits = text.bytes().all(|byte| byte.is_ascii_digit());
    text.parse().ok().filter(|size| digits && *size > 0)
}

#[cfg(test)]
mod tests;
