//! Asks a running cluster for a place (`-auto-join`).
//!
//! The search runs beside the other stages of a first start, so a founder forms the cluster or joins
//! it, whichever becomes possible. It polls the founders, the members that they list, and this
//! member's own URLs, at which its old process may still run. The leader decides the rest.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::join::JoinInfo;
use super::members_response::{ClusterInfo, ConfirmedBy, MembersResponse};
use super::peer_poll::PeerPoll;
use crate::base::http::{Call, CallResponse, Method};
use crate::base::id::{CallId, LogOwner};
use crate::base::note::Note;
use crate::base::time::{Duration, Instant};
use crate::base::tls::TlsRole;
use crate::base::url::Url;
use crate::config::{Config, RejoinCause};
use crate::internal::Effects;
use crate::peer::join::{JOIN_PATH, JoinRequest, STATUS_OWN_REQUEST, process_id};
use crate::peer::members::CONFIRM_QUERY;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const POLL_TIMEOUT: Duration = Duration::from_secs(5);

/// Short, because DNS may still have the address of a machine that is gone.
const OWN_URL_TIMEOUT: Duration = Duration::from_secs(1);

/// Covers two membership changes.
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(15);

/// How long a founder that has never started tries to do so under its first ID.
const LATE_START_TIMEOUT: Duration = Duration::from_secs(3);

const FIRST_REPORT_DELAY: Duration = Duration::from_secs(1);
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) struct PlaceSearch {
    request: JoinRequest,
    /// `None` for a removed member without `-auto-join`, which only asks whether it was added again.
    token: Option<String>,
    rejoin: Option<RejoinCause>,
    poll: PeerPoll<Url, PolledPeer>,
    /// The latest request for admission.
    admission: Option<CallId>,
    late_start_until: Option<Instant>,
    report_due: Instant,
    reported: Vec<(String, String)>,
}

#[derive(Debug)]
struct PolledPeer {
    /// Whether its last response came from a member with data. At an own URL: whether another
    /// process has responded to the last call, or none has ended yet.
    is_running: bool,
    cause: Option<String>,
}

#[derive(Debug)]
pub(super) enum SearchResult {
    Join(JoinInfo),
    /// A quorum has a place for this member, so its old files are not needed.
    SetAside,
    StayOut,
}

impl PlaceSearch {
    pub(super) fn new(config: &Config, rejoin: Option<RejoinCause>, now: Instant) -> Self {
        let (name, process) = (config.name.clone(), process_id(&config.entropy));
        Self {
            request: JoinRequest { name, process, ..JoinRequest::default() },
            token: config.auto_join_token(),
            rejoin,
            poll: PeerPoll::new(POLL_INTERVAL, []),
            admission: None,
            late_start_until: None,
            report_due: now + FIRST_REPORT_DELAY,
            reported: Vec::new(),
        }
    }

    /// Sets the peer URLs of this member. Only the first call counts.
    pub(super) fn set_own_urls(&mut self, now: Instant, urls: &[Url]) {
        if self.request.urls.is_empty() {
            self.request.urls = urls.to_vec();
            self.add_peers(now, urls);
        }
    }

    pub(super) fn add_peers<'a>(&mut self, now: Instant, urls: impl IntoIterator<Item = &'a Url>) {
        // Each request names this member's URLs, so no peer can be asked before they are known.
        if self.request.urls.is_empty() {
            return;
        }
        for url in urls {
            let is_own = self.request.has_url(url);
            if !is_own || self.token.is_some() {
                self.poll.add_due(url.clone(), PolledPeer { is_running: is_own, cause: None }, now);
            }
        }
    }

    /// Whether another member is known to have data, so that no new cluster may form.
    pub(super) fn has_found_cluster(&self) -> bool {
        self.poll.peers().iter().any(|(url, peer)| peer.is_running && !self.request.has_url(url))
    }

    /// Whether the leader may be removing this member's old ID.
    pub(super) const fn has_applied(&self) -> bool {
        self.admission.is_some()
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.poll.deadline()
    }

    pub(super) fn wake(&mut self, now: Instant, fx: &mut Effects<'_>) {
        let (request, token) = (&self.request, self.token.as_deref());
        self.poll.ask_due(now, |url, _| {
            let timeout = if request.has_url(url) { OWN_URL_TIMEOUT } else { POLL_TIMEOUT };
            fx.http(inquiry(url, request, token, timeout))
        });
    }

    /// Returns a log event with the cause at each peer, if one is due and has changed.
    pub(super) fn report(&mut self, now: Instant) -> Option<Note> {
        if now < self.report_due {
            return None;
        }
        self.report_due = now + REPORT_INTERVAL;
        let causes = self.poll.peers().iter();
        let causes = causes.filter_map(|(url, peer)| Some((url.to_string(), peer.cause.clone()?)));
        let missing: Vec<_> = causes.collect();
        let is_new = core::mem::replace(&mut self.reported, missing.clone()) != missing;
        (is_new && !missing.is_empty()).then_some(Note::WaitingToJoin { missing })
    }

    /// Asks a peer again, because its response has come while the member was busy with its disk.
    pub(super) fn discard_response(&mut self, now: Instant, call: CallId) {
        if let Some((url, ())) = self.poll.finish(call) {
            self.poll.retry_at(url, now);
        }
    }

    /// Handles the result of any HTTP call.
    pub(super) fn handle_response(
        &mut self,
        now: Instant,
        call: CallId,
        result: &Result<CallResponse, String>,
        fx: &mut Effects<'_>,
    ) -> Option<SearchResult> {
        let (url, ()) = self.poll.finish(call)?;
        // Without `-auto-join`, a removed member must exit soon, so it asks each peer only once.
        if self.token.is_some() {
            self.poll.retry(url.clone(), now);
        }
        let peer = self.poll.peer_mut(&url)?;
        if self.request.has_url(&url) {
            // A proxy in front of a closed port responds with 502 or 504.
            let is_other = |it: &CallResponse| ![STATUS_OWN_REQUEST, 502, 504].contains(&it.status);
            peer.is_running = result.as_ref().is_ok_and(is_other);
            peer.cause = peer.is_running.then(|| "another process responds at this URL".into());
            return None;
        }
        if let Ok(response) = result {
            peer.is_running = [200, 403].contains(&response.status);
        }
        match result.as_ref().map_err(String::clone).and_then(MembersResponse::parse) {
            Ok(MembersResponse::Running(info)) => {
                peer.cause = match &info.confirmed_by {
                    ConfirmedBy::Quorum => None,
                    ConfirmedBy::Mixed => Some("it has etcd members: use 'quorate join'".into()),
                    ConfirmedBy::Responder(cause) => Some(cause.clone()),
                };
                self.add_peers(now, info.members.iter().flat_map(|member| &member.peer_urls));
                if info.confirmed_by == ConfirmedBy::Quorum
                    || planted!(JoinAfterRefusal) && self.admission == Some(call)
                {
                    return self.handle_consent(now, call, url, info, fx);
                }
            }
            Ok(MembersResponse::Empty { .. }) => peer.cause = Some("it has no data".into()),
            Err(cause) => peer.cause = Some(cause),
        }
        let has_asked_all = !self.poll.is_waiting() && self.deadline().is_none();
        has_asked_all.then_some(SearchResult::StayOut)
    }

    fn handle_consent(
        &mut self,
        now: Instant,
        call: CallId,
        leader: Url,
        info: ClusterInfo,
        fx: &mut Effects<'_>,
    ) -> Option<SearchResult> {
        let listed = info.members.iter().find(|member| self.request.shares_url_with(member));
        if self.admission == Some(call) {
            let owner = LogOwner { member: listed?.id, cluster: info.cluster };
            let joined = JoinInfo { owner, members: info.members, known: Vec::new() };
            return Some(SearchResult::Join(joined));
        }
        let unstarted =
            listed.filter(|it| it.client_urls.is_empty() && info.incarnation_of(it.id).is_none());
        let place = if self.token.is_some() { listed } else { unstarted };
        if self.rejoin == Some(RejoinCause::Removed) && place.is_none() {
            return Some(SearchResult::StayOut);
        }
        let has_rival =
            self.poll.peers().iter().any(|(url, it)| it.is_running && self.request.has_url(url));
        if has_rival || self.admission.is_some_and(|call| self.poll.is_in_flight(call)) {
            return None;
        }
        if self.rejoin.is_some() {
            return Some(SearchResult::SetAside);
        }
        let is_late = listed.is_some_and(|it| !it.learner && it.client_urls.is_empty());
        if is_late && now < *self.late_start_until.get_or_insert(now + LATE_START_TIMEOUT) {
            return None;
        }
        let replaces = listed.map(|member| member.id);
        if core::mem::replace(&mut self.request.replaces, replaces) != replaces
            || !self.has_applied()
        {
            let place = replaces.map(|old| format!(", in place of member {old}"));
            let cause = format!(
                "it is the leader, and agrees to add a learner{}",
                place.unwrap_or_default()
            );
            fx.log(Note::WaitingToJoin { missing: Vec::from([(leader.to_string(), cause)]) });
        }
        let request = inquiry(&leader, &self.request, self.token.as_deref(), ADMISSION_TIMEOUT);
        let admission = fx.http(Call { method: Method::Post, ..request });
        self.poll.track(admission, leader, ());
        self.admission = Some(admission);
        None
    }
}

/// Asks the member at `url` whether its cluster has a place. As a `POST`, this applies for it.
fn inquiry(url: &Url, request: &JoinRequest, token: Option<&str>, timeout: Duration) -> Call {
    let target = match token {
        Some(token) => format!("{url}{JOIN_PATH}?{}", request.encode(token)),
        None => format!("{url}/members?{CONFIRM_QUERY}"),
    };
    Call::get(target, TlsRole::Peer, timeout)
}
