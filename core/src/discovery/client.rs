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

use super::answer::{ServiceAnswer, ServiceFailure};
use super::registered::{Own, judge};
use super::{Listing, Registration, Token, Verdict, refusals};
use crate::base::error::Refusal;
use crate::base::http::{Answer, Call, Method, Via};
use crate::base::id::CallId;
use crate::base::note::Note;
use crate::base::place::Place;
use crate::base::rng::Rng;
use crate::base::secret::redact;
use crate::base::time::{Duration, Instant};
use crate::base::tls::Role;
use crate::cluster::list::InitialCluster;

/// How long an answer may take, except for a watch.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How long one watch lasts. A connection that has died silently is noticed when it ends.
const WATCH: Duration = Duration::from_secs(20);
/// The pause after a failure, and after a watch without an event.
const PAUSE: Duration = Duration::from_secs(1);
/// How many times the pause is doubled, once for each further failure in a row.
const DOUBLINGS: u32 = 5;
/// Redirections that are followed for one request.
const REDIRECTIONS: u32 = 10;

/// The v2 API's error code for a missing key.
const KEY_NOT_FOUND: u64 = 100;
/// Its error code for a key that was to be created and exists.
const NODE_EXIST: u64 = 105;
/// Its error code for a watch from an index whose events are forgotten.
const EVENT_INDEX_CLEARED: u64 = 401;

/// What to ask for next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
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
pub struct Client {
    token: Token,
    via: Option<Via>,
    own: Option<Own>,
    data_dir: String,
    rng: Rng,
    step: Step,
    /// When the next call is due; absent while one is running.
    due: Option<Instant>,
    call: Option<CallId>,
    redirected: Option<(String, u32)>,
    /// Failures in a row.
    failures: u32,
    /// Whether the server has proved to be a discovery service.
    proved: bool,
    /// Whether the registration is recorded.
    recorded: bool,
    /// Whether the caller has allowed the registration.
    allowed: bool,
    /// Whether the service has confirmed the registration, and has not listed the members since.
    created: bool,
    news: Vec<Note>,
    told: Option<Note>,
}

impl Client {
    /// Looks for the members of `token`, through an HTTP proxy if there is one, from now on.
    /// `data_dir` is for messages, `rng` for the lengths of pauses.
    pub fn new(token: Token, via: Option<Via>, data_dir: String, rng: Rng, now: Instant) -> Self {
        Self {
            token,
            via,
            own: None,
            data_dir,
            rng,
            step: Step::Size,
            due: Some(now),
            call: None,
            redirected: None,
            failures: 0,
            proved: false,
            recorded: false,
            allowed: false,
            created: false,
            news: Vec::new(),
            told: None,
        }
    }

    /// The same, to become one of the members. `own` lists this member alone. `recorded` is the
    /// registration that the data directory has recorded before.
    ///
    /// # Errors
    /// `own` is invalid, or others could not read its registration.
    pub fn member(
        mut self,
        own: &InitialCluster,
        recorded: Option<Registration>,
    ) -> Result<Self, Refusal> {
        let name = own.iter().next().map(|(name, _)| name.to_string()).unwrap_or_default();
        own.check(&name, self.token.as_str())?;
        let registration = Registration::new(&self.token, own);
        if InitialCluster::parse(&registration.value).as_ref() != Ok(own) {
            return Err(Refusal::new(format!("the name {name:?} cannot be registered"))
                .hint(
                    "a registration has the form NAME=URL,…, so a name must not contain a comma or \
                     \"=\"",
                )
                .hint("give this member another -name"));
        }
        let may_be_there = recorded.as_ref() == Some(&registration);
        self.own = Some(Own { name, registration, recorded, may_be_there });
        self.recorded = may_be_there;
        Ok(self)
    }

    /// The token.
    pub const fn token(&self) -> &Token {
        &self.token
    }

    /// The registration to record before [`Client::register`], unless it is recorded already.
    pub fn to_record(&self) -> Option<&Registration> {
        self.own.as_ref().filter(|_| !self.recorded).map(|own| &own.registration)
    }

    /// Registers this member. Its registration is recorded by now.
    pub fn register(&mut self, now: Instant) {
        self.recorded = true;
        self.allowed = true;
        if self.step == Step::Hold {
            self.next(Step::Create, now);
        }
    }

    /// Whether the record is wrong, because the key has turned out to be another member's. The
    /// record must then be removed, or the next start would take the key for its own.
    pub fn record_is_wrong(&self) -> bool {
        self.allowed && self.own.as_ref().is_some_and(|own| !own.may_be_there)
    }

    /// When [`Client::ask`] is due.
    pub const fn deadline(&self) -> Option<Instant> {
        self.due
    }

    /// The call that is due now, with an ID from `fresh`.
    pub fn ask(&mut self, now: Instant, fresh: impl FnOnce() -> CallId) -> Option<(CallId, Call)> {
        let due = self.due.is_some_and(|due| due <= now);
        let request = self.request().filter(|_| due)?;
        let call = fresh();
        self.due = None;
        self.call = Some(call);
        Some((call, request))
    }

    /// The notes since the last time.
    pub fn news(&mut self) -> Vec<Note> {
        core::mem::take(&mut self.news)
    }

    /// An HTTP call has ended.
    ///
    /// # Errors
    /// This member cannot get into the cluster.
    pub fn answered(
        &mut self,
        now: Instant,
        call: CallId,
        result: Result<Answer, String>,
    ) -> Result<Verdict, Refusal> {
        if self.call != Some(call) {
            return Ok(Verdict::Wait);
        }
        self.call = None;
        let verdict = self.take(now, result);
        if matches!(verdict, Err(_) | Ok(Verdict::Complete(_) | Verdict::Full(..))) {
            self.step = Step::Done;
        }
        verdict
    }

    fn next(&mut self, step: Step, at: Instant) {
        self.step = step;
        self.redirected = None;
        self.due = Some(at);
    }

    fn request(&self) -> Option<Call> {
        let mut call = match self.step {
            Step::Size => self.get("_config/size?quorum=true", TIMEOUT),
            // The quorum must confirm the listing: a server that lags would hide an earlier
            // registration.
            Step::List { .. } => self.get("?quorum=true&recursive=false&sorted=true", TIMEOUT),
            Step::Create => self.create()?,
            Step::Watch { since } => {
                self.get(&format!("?recursive=true&wait=true&waitIndex={since}"), WATCH)
            }
            Step::Hold | Step::Done => return None,
        };
        if let Some((url, _)) = &self.redirected {
            call.url.clone_from(url);
        }
        // Only the service itself gets the credentials, wherever a redirection leads.
        let place = self.token.place();
        let theirs = Place::parse(&call.url).is_ok_and(|(other, _)| other.is_at(place));
        let credentials = place.credentials.iter().filter(|_| theirs);
        call.headers.extend(credentials.map(|value| ("Authorization".into(), value.clone())));
        call.via.clone_from(&self.via);
        Some(call)
    }

    fn get(&self, rest: &str, timeout: Duration) -> Call {
        let url = match rest.strip_prefix('?') {
            Some(query) => format!("{}?{query}", self.token.url("")),
            None => self.token.url(rest),
        };
        Call::get(url, Role::Public, timeout)
    }

    fn create(&self) -> Option<Call> {
        let Registration { key, value, .. } = &self.own.as_ref()?.registration;
        let form =
            form_urlencoded::Serializer::new(String::new()).append_pair("value", value).finish();
        Some(Call {
            method: Method::Put,
            headers: [("Content-Type".into(), "application/x-www-form-urlencoded".into())].into(),
            body: Bytes::from(form),
            ..self.get(&format!("{key}?prevExist=false"), TIMEOUT)
        })
    }

    fn take(&mut self, now: Instant, result: Result<Answer, String>) -> Result<Verdict, Refusal> {
        let answer = match result {
            Ok(answer) => answer,
            Err(cause) => return Ok(self.failed(now, cause)),
        };
        if self.redirect(now, &answer) {
            return Ok(Verdict::Wait);
        }
        let said = match ServiceAnswer::read(&answer) {
            Ok(said) => said,
            Err(ServiceFailure::Passing(cause)) => return Ok(self.failed(now, cause)),
            // It was a discovery service before, so something else is answering in its place for
            // now.
            Err(ServiceFailure::NotTheService(cause)) if self.proved => {
                return Ok(self.failed(now, cause));
            }
            Err(ServiceFailure::NotTheService(cause)) => {
                let url = self.request().map(|call| call.url).unwrap_or_default();
                return Err(refusals::not_the_service(&self.token, &url, &cause));
            }
            Err(ServiceFailure::Refused(cause)) => {
                return Err(refusals::denied(&self.token, &cause));
            }
        };
        self.proved = true;
        match (self.step, said) {
            (Step::Size, ServiceAnswer::Node { entry, .. }) => {
                let size = size(&entry.value)
                    .ok_or_else(|| refusals::bad_size(&self.token, &entry.value))?;
                self.next(Step::List { size }, now);
                Ok(Verdict::Wait)
            }
            (
                Step::Size | Step::List { .. },
                ServiceAnswer::Error { code: KEY_NOT_FOUND, cause, .. },
            ) => Err(refusals::no_size(&self.token, &cause)),
            (Step::List { size }, ServiceAnswer::Node { below, index, .. }) => {
                self.listed(now, &Listing::new(below, index), size)
            }
            (Step::Create, ServiceAnswer::Node { .. }) => {
                self.created = true;
                self.may_be_there();
                self.next(Step::Size, now);
                Ok(Verdict::Wait)
            }
            (Step::Create, ServiceAnswer::Error { code: NODE_EXIST, .. }) => {
                self.next(Step::Size, now);
                Ok(Verdict::Wait)
            }
            (Step::Watch { .. }, ServiceAnswer::Node { .. }) => {
                self.next(Step::Size, now);
                Ok(Verdict::Wait)
            }
            (Step::Watch { .. }, ServiceAnswer::Error { code: EVENT_INDEX_CLEARED, .. }) => {
                self.next(Step::Size, now + PAUSE);
                Ok(Verdict::Wait)
            }
            (_, ServiceAnswer::Error { code, message, cause }) => {
                let url = self.request().map(|call| call.url).unwrap_or_default();
                let words = format!("error {code}: {message} ({cause})");
                Err(refusals::misunderstood(&url, &words))
            }
            (Step::Hold | Step::Done, ServiceAnswer::Node { .. }) => Ok(Verdict::Wait),
        }
    }

    /// Follows a redirection. Returns false if the answer is none, or one too many.
    fn redirect(&mut self, now: Instant, answer: &Answer) -> bool {
        let Some(location) = answer.header("location").filter(|_| answer.status / 100 == 3) else {
            return false;
        };
        let times = self.redirected.as_ref().map_or(0, |(_, times)| *times) + 1;
        let here = self.redirected.as_ref().map_or(self.token.as_str(), |(url, _)| url);
        let url = match Place::parse(here) {
            Ok((place, _)) if location.starts_with('/') => format!("{place}{location}"),
            _ => location.to_string(),
        };
        if times <= REDIRECTIONS {
            self.redirected = Some((url, times));
            self.due = Some(now);
        }
        times <= REDIRECTIONS
    }

    /// From now on, a registration like this member's may be its own.
    const fn may_be_there(&mut self) {
        if let Some(own) = &mut self.own {
            own.may_be_there = true;
        }
    }

    /// The call has failed, so the service is asked again after a pause.
    fn failed(&mut self, now: Instant, cause: String) -> Verdict {
        let mut pause = PAUSE;
        // A watch may end without an event, and a proxy on the way may cut it off. So this is no
        // failure: the next request shows whether the service is down.
        let watched = matches!(self.step, Step::Watch { .. });
        if !watched {
            // A proxy does not back off: it has nothing else to do, and its clients wait for it.
            let doublings = if self.own.is_some() { DOUBLINGS } else { 0 };
            pause = PAUSE.saturating_mul(1 << self.failures.min(doublings));
            self.failures += 1;
        }
        // Members that were started together must not retry together.
        let millis = u64::try_from(pause.as_millis()).unwrap_or_default();
        pause += Duration::from_millis(self.rng.below(millis / 2 + 1));
        if !watched {
            let service = self.token.place().to_string();
            self.news.push(Note::DiscoveryFailed { service, cause, pause });
        }
        if self.step == Step::Create {
            self.may_be_there();
            if planted!(RegisterTwice)
                && let Some(own) = &mut self.own
            {
                own.registration.key = own.registration.key.chars().rev().collect();
            }
        }
        let step = if self.step == Step::Create { Step::Create } else { Step::Size };
        self.next(step, now + pause);
        Verdict::Wait
    }

    fn listed(&mut self, now: Instant, listing: &Listing, size: usize) -> Result<Verdict, Refusal> {
        let own = self.own.as_ref();
        let verdict = judge(&self.token, own, &self.data_dir, listing, size)?;
        self.tell(listing, size);
        let forgotten = core::mem::take(&mut self.created);
        let is_member = self.own.is_some();
        match verdict {
            Verdict::Complete(_) | Verdict::Full(..) => return Ok(verdict),
            _ if is_member && !self.allowed => {
                self.step = Step::Hold;
                return Ok(Verdict::Register);
            }
            Verdict::Register if forgotten => {
                self.step = Step::Create;
                return Ok(self.failed(now, "it does not list what it has accepted".to_string()));
            }
            Verdict::Register => self.next(Step::Create, now),
            Verdict::Wait => self.next(Step::Watch { since: listing.index + 1 }, now),
        }
        self.failures = 0;
        Ok(Verdict::Wait)
    }

    fn tell(&mut self, listing: &Listing, size: usize) {
        let registered: Vec<String> = listing
            .entries
            .iter()
            .take(size)
            .map(|entry| redact(&entry.value).into_owned())
            .collect();
        let missing = size - registered.len();
        let note = Note::Discovered { registered, missing };
        if self.told.as_ref() != Some(&note) {
            self.news.push(note.clone());
            self.told = Some(note);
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
