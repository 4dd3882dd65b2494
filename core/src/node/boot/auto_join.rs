//! Asks a running cluster for a place (`-auto-join`).
//!
//! The search runs beside the other stages of a first start, so a founder forms the cluster or joins
//! it, whichever becomes possible. It polls the founders, the members that they list, and this
//! member's own URLs, at which its old process may still run. The leader decides the rest.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::join::JoinInfo;
use super::members_response::{ClusterInfo, ConfirmedBy, MembersResponse};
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
    peers: BTreeMap<Url, PolledPeer>,
    calls: BTreeMap<CallId, Url>,
    /// The latest request for admission.
    admission: Option<CallId>,
    late_start_until: Option<Instant>,
    report_due: Instant,
    reported: Vec<(String, String)>,
}

#[derive(Debug)]
struct PolledPeer {
    /// `None` while a call is in flight, and if the peer is not asked again.
    due: Option<Instant>,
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
            peers: BTreeMap::new(),
            calls: BTreeMap::new(),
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
        for url in urls.into_iter().filter(|_| !self.request.urls.is_empty()) {
            let is_own = self.request.has_url(url);
            if !is_own || self.token.is_some() {
                let peer = PolledPeer { due: Some(now), is_running: is_own, cause: None };
                self.peers.entry(url.clone()).or_insert(peer);
            }
        }
    }

    /// Whether another member is known to have data, so that no new cluster may form.
    pub(super) fn has_found_cluster(&self) -> bool {
        self.peers.iter().any(|(url, peer)| peer.is_running && !self.request.has_url(url))
    }

    /// Whether the leader may be removing this member's old ID.
    pub(super) const fn has_applied(&self) -> bool {
        self.admission.is_some()
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.peers.values().filter_map(|peer| peer.due).min()
    }

    pub(super) fn wake(&mut self, now: Instant, fx: &mut Effects<'_>) {
        let is_due = |peer: &PolledPeer| peer.due.is_some_and(|due| due <= now);
        let due = self.peers.iter().filter(|(_, peer)| is_due(peer));
        for url in due.map(|(url, _)| url.clone()).collect::<Vec<_>>() {
            let timeout = if self.request.has_url(&url) { OWN_URL_TIMEOUT } else { POLL_TIMEOUT };
            self.send(url, Method::Get, timeout, fx);
        }
    }

    fn send(
        &mut self,
        url: Url,
        method: Method,
        timeout: Duration,
        fx: &mut Effects<'_>,
    ) -> CallId {
        let target = match &self.token {
            Some(token) => format!("{url}{JOIN_PATH}?{}", self.request.encode(token)),
            None => format!("{url}/members?{CONFIRM_QUERY}"),
        };
        let call = fx.http(Call { method, ..Call::get(target, TlsRole::Peer, timeout) });
        self.peers.entry(url.clone()).and_modify(|peer| peer.due = None);
        self.calls.insert(call, url);
        call
    }

    /// Returns a log event with the cause at each peer, if one is due and has changed.
    pub(super) fn report(&mut self, now: Instant) -> Option<Note> {
        if now < self.report_due {
            return None;
        }
        self.report_due = now + REPORT_INTERVAL;
        let causes = self.peers.iter();
        let causes = causes.filter_map(|(url, peer)| Some((url.to_string(), peer.cause.clone()?)));
        let missing: Vec<_> = causes.collect();
        let is_new = core::mem::replace(&mut self.reported, missing.clone()) != missing;
        (is_new && !missing.is_empty()).then_some(Note::WaitingToJoin { missing })
    }

    /// Asks a peer again, because its response has come while the member was busy with its disk.
    pub(super) fn discard_response(&mut self, now: Instant, call: CallId) {
        if let Some(peer) = self.calls.remove(&call).and_then(|url| self.peers.get_mut(&url)) {
            peer.due = Some(now);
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
        let url = self.calls.remove(&call)?;
        let peer = self.peers.get_mut(&url)?;
        peer.due = self.token.is_some().then_some(now + POLL_INTERVAL);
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
                if info.confirmed_by == ConfirmedBy::Quorum {
                    return self.handle_consent(now, call, url, info, fx);
                }
            }
            Ok(MembersResponse::Empty { .. }) => peer.cause = Some("it has no data".into()),
            Err(cause) => peer.cause = Some(cause),
        }
        (self.calls.is_empty() && self.deadline().is_none()).then_some(SearchResult::StayOut)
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
            self.peers.iter().any(|(url, it)| it.is_running && self.request.has_url(url));
        if has_rival || self.admission.is_some_and(|call| self.calls.contains_key(&call)) {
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
        self.admission = Some(self.send(leader, Method::Post, ADMISSION_TIMEOUT, fx));
        None
    }
}
