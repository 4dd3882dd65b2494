//! Asks a running cluster for a place (`-auto-join`).
//!
//! The search runs beside the other stages of a first start, so a founder forms the cluster or joins
//! it, whichever becomes possible. It polls the founders, the members that they list, and this
//! member's own URLs, at which its old process may still run. It ignores a cluster that the
//! flags may name only by mistake. The leader decides the rest.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::forming::caller_timeout;
use super::join::JoinInfo;
use super::members_response::{ClusterInfo, ConfirmedBy, MembersResponse};
use super::peer_poll::PeerPoll;
use crate::base::error::Refusal;
use crate::base::http::{Call, CallResponse, Method};
use crate::base::id::{CallId, ClusterId, LogOwner, MemberId};
use crate::base::member::Member;
use crate::base::note::Note;
use crate::base::time::{Duration, Instant};
use crate::base::tls::TlsRole;
use crate::base::url::Url;
use crate::config::flags::DEFAULT_CLUSTER_TOKEN;
use crate::config::{Config, RejoinCause};
use crate::internal::Effects;
use crate::peer::join::{
    JOIN_PATH, JoinRequest, OTHER_TOKEN_HEADER, STANDBY_HEADER, STATUS_OWN_REQUEST, process_id,
};
use crate::peer::members::CONFIRM_QUERY;
use crate::state::cluster::identity::Nonce;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const POLL_TIMEOUT: Duration = Duration::from_secs(5);

/// Short, because DNS may still have the address of a machine that is gone.
const OWN_URL_TIMEOUT: Duration = Duration::from_secs(1);

/// Covers two membership changes.
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(15);

/// How long a founder that has never started tries to do so under its first ID.
const LATE_START_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a removed or damaged member asks in vain. Its removal may have been reported falsely, or
/// an intact file misread. The quorum may then need its files, which only a new start reads.
const REJOIN_TIMEOUT: Duration = Duration::from_secs(10);

/// Limits the calls that unknown senders can cause.
const MAX_CALLERS: usize = 16;

/// Only a restart forgets a caller with data.
const DISCARD_REMEDY: &str = "It has dialled this address, and has shown data, so no new cluster forms. To \
    form one nevertheless, stop that member or end its dials, and then restart all founders";

const FIRST_REPORT_DELAY: Duration = Duration::from_secs(1);
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) struct PlaceSearch {
    request: JoinRequest,
    /// `None` for a removed member without `-auto-join`, which only asks whether it was added again.
    token: Option<String>,
    rejoin: Option<RejoinCause>,
    /// The ID of a removed member, if its files name it.
    pub(super) old_id: Option<MemberId>,
    /// The peer URLs of each member in the list or in the SRV records.
    founders: Vec<Vec<Url>>,
    /// The URLs that are known only because a member has dialled this process.
    callers: BTreeMap<Url, Caller>,
    /// Whether this member is a founder that has listened for dials, and all others have just said
    /// that they are empty.
    pub(super) are_founders_empty: bool,
    started: Instant,
    /// See [`Config::peer_slack`].
    slack: Duration,
    poll: PeerPoll<Url, PolledPeer>,
    /// For each own URL at which a call has ended: whether the last response came from a member with
    /// data. A failed call changes nothing, because that member may only be out of reach.
    has_data_at: BTreeMap<Url, bool>,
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
    /// What its last response says about this member, if that had a member list.
    listing: Option<Listing>,
    /// The cluster whose member list has named it last, unless it is a founder.
    named_by: Option<(ClusterId, Option<Nonce>)>,
}

#[derive(Debug)]
struct Caller {
    id: MemberId,
    last_dial: Instant,
    /// Whether its last response has said that it has another token.
    is_stranger: bool,
    /// Whether any of its responses has listed this member or a founder.
    was_related: bool,
}

/// How the member list of a peer shows a member that believes that it was removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Listing {
    /// Its old ID is still a member.
    OldId(MemberId),
    /// Its peer URL was added again.
    NewPlace,
    Absent,
}

#[derive(Debug)]
pub(super) enum SearchResult {
    Join(JoinInfo),
    /// A quorum has a place for this member, so its old files are not needed.
    SetAside,
    StayOut,
    /// The peers list the member that was reported as removed.
    StillMember(MemberId),
}

impl PlaceSearch {
    pub(super) fn new(config: &Config, rejoin: Option<RejoinCause>, now: Instant) -> Self {
        let (name, process) = (config.name.clone(), process_id(&config.entropy));
        Self {
            request: JoinRequest { name, process, ..JoinRequest::default() },
            token: config.auto_join_token(),
            rejoin,
            old_id: None,
            founders: Vec::new(),
            callers: BTreeMap::new(),
            are_founders_empty: false,
            started: now,
            slack: config.peer_slack(),
            poll: PeerPoll::new(POLL_INTERVAL, []),
            has_data_at: BTreeMap::new(),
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

    /// Sets the list that names the cluster: the peer URLs of each of its members.
    pub(super) fn set_founders<'a>(
        &mut self,
        now: Instant,
        founders: impl IntoIterator<Item = &'a [Url]>,
    ) {
        let founders: Vec<Vec<Url>> = founders.into_iter().map(<[Url]>::to_vec).collect();
        self.add_peers(now, founders.iter().flatten());
        self.founders = founders;
    }

    /// Asks a member that has dialled this process too, because all founders may be down.
    pub(super) fn add_caller(&mut self, now: Instant, id: MemberId, urls: &[Url]) {
        for url in urls {
            if let Some(caller) = self.callers.get_mut(url) {
                (caller.id, caller.last_dial) = (id, now);
            } else if self.callers.len() < MAX_CALLERS && !self.poll.peers().contains_key(url) {
                let caller = Caller { id, last_dial: now, is_stranger: false, was_related: false };
                self.callers.insert(url.clone(), caller);
                self.add_peers(now, [url]);
            }
        }
    }

    /// Whether the caller at `urls` has said that it has another token.
    pub(super) fn is_stranger(&self, urls: &[Url]) -> bool {
        urls.iter().filter_map(|url| self.callers.get(url)).any(|caller| caller.is_stranger)
    }

    /// The callers that have shown data. They still have it if they fall silent.
    pub(super) fn callers_with_data(&self) -> impl Iterator<Item = MemberId> {
        let has_data = |url| self.poll.peers().get(url).is_some_and(|peer| peer.is_running);
        self.callers.iter().filter(move |(url, _)| has_data(*url)).map(|(_, caller)| caller.id)
    }

    fn add_members(&mut self, now: Instant, info: &ClusterInfo) {
        for url in info.members.iter().flat_map(|member| &member.peer_urls) {
            self.add_peers(now, [url]);
            let is_founder =
                self.founders.iter().flatten().any(|it| it.canonical() == url.canonical());
            if let Some(peer) = self.poll.peer_mut(url).filter(|_| !is_founder) {
                peer.named_by = Some((info.cluster, info.nonce));
            }
        }
    }

    fn add_peers<'a>(&mut self, now: Instant, urls: impl IntoIterator<Item = &'a Url>) {
        // Each request names this member's URLs, so no peer can be asked before they are known.
        if self.request.urls.is_empty() {
            return;
        }
        for url in urls {
            let is_own = self.request.has_url(url);
            if !is_own || self.token.is_some() {
                let peer =
                    PolledPeer { is_running: is_own, cause: None, listing: None, named_by: None };
                self.poll.add_due(url.clone(), peer, now);
            }
        }
    }

    /// Whether another member is known to have data, so that no new cluster may form.
    pub(super) fn has_found_cluster(&self) -> bool {
        let mut peers = self.poll.peers().iter();
        peers.any(|(url, peer)| peer.is_running && !self.request.has_url(url))
            || self.has_data_at.values().any(|has_data| *has_data)
    }

    /// Whether a member with data may run at an own URL. It may be the only one on the list that has
    /// data, and the other founders cannot object for it.
    pub(super) fn may_be_duplicate(&self) -> bool {
        self.request.urls.iter().any(|url| self.has_data_at.get(url) != Some(&false))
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
            let known = self.has_data_at.entry(url).or_default();
            *known = result.as_ref().map_or(*known, has_data) && !planted!(FormBesideOriginal);
            return None;
        }
        if let Ok(response) = result {
            let had_data = core::mem::replace(&mut peer.is_running, has_data(response));
            if let Some(caller) = self.callers.get_mut(&url) {
                caller.is_stranger = response.header(OTHER_TOKEN_HEADER).is_some();
                // A caller that restarts responds like an empty process, and may have other flags.
                peer.is_running = had_data || peer.is_running && !caller.is_stranger;
            }
            self.request.is_standby |= response.header(STANDBY_HEADER).is_some();
        }
        let info = match result.as_ref().map_err(String::clone).and_then(MembersResponse::parse) {
            Ok(MembersResponse::Running(info)) if self.callers.contains_key(&url) => {
                self.check_caller(now, &url, &info).map(|()| info)
            }
            Ok(MembersResponse::Running(info)) => self
                .check_named(&url, &info)
                .and_then(|()| self.check_cluster(&info))
                .map(|()| info),
            Ok(MembersResponse::Empty { .. }) => Err("it has no data".into()),
            Err(cause) => Err(cause),
        };
        let listing = info.as_ref().ok().map(|info| self.listing(info));
        let peer = self.poll.peer_mut(&url)?;
        peer.listing = listing;
        match info {
            Ok(info) => {
                peer.cause = match &info.confirmed_by {
                    ConfirmedBy::Quorum => None,
                    ConfirmedBy::Mixed => Some("it has etcd members: use 'quorate join'".into()),
                    ConfirmedBy::Responder(cause) => Some(cause.clone()),
                };
                self.add_members(now, &info);
                if info.confirmed_by == ConfirmedBy::Quorum
                    || planted!(JoinAfterRefusal) && self.admission == Some(call)
                {
                    return self.handle_consent(now, call, url, info, fx);
                }
            }
            Err(cause) if peer.is_running && self.callers.contains_key(&url) => {
                peer.cause = Some(format!("{cause}. {DISCARD_REMEDY}"));
            }
            Err(cause) => peer.cause = Some(cause),
        }
        let has_asked_all = !self.poll.is_waiting() && self.deadline().is_none();
        self.give_up(now).or_else(|| has_asked_all.then_some(SearchResult::StayOut))
    }

    fn has_default_token(&self) -> bool {
        self.token.as_deref() == Some(DEFAULT_CLUSTER_TOKEN)
    }

    /// The ID of the cluster that the founders form.
    fn listed_cluster_id(&self) -> ClusterId {
        let token = self.token.as_deref().unwrap_or(DEFAULT_CLUSTER_TOKEN);
        ClusterId::derive(self.founders.iter().map(|urls| MemberId::derive(urls, token)))
    }

    /// Checks that the flags mean this cluster.
    ///
    /// A token of its own identifies a cluster, and the leader checks it. All other clusters share
    /// the default token, and one address in the list may have passed to any of them. So that
    /// cluster must have been founded from the list, have most of it, or list this member already.
    fn check_cluster(&self, info: &ClusterInfo) -> Result<(), String> {
        if !self.has_default_token() || planted!(JoinAnyCluster) {
            return Ok(());
        }
        let own = self.listed_cluster_id();
        let shared = self.founders.iter().filter(|urls| has_member_at(info, *urls)).count();
        let listed = self.founders.len();
        // A list may have grown by this member. The cluster then has no member outside it.
        let has_only_listed = shared == info.members.len();
        let others = self.founders.iter().filter(|urls| !self.request.has_exactly(urls)).count();
        let has_most = shared * 2 > if has_only_listed { others } else { listed };
        if info.cluster == own || has_most || has_member_at(info, &self.request.urls) {
            return Ok(());
        }
        Err(format!(
            "it may belong to another cluster: its cluster ID is {}, not {own}, and it has only \
             {shared} of the {listed} listed members. Correct the list. If that cluster is the \
             right one, add this member with 'quorate member add'",
            info.cluster
        ))
    }

    /// A member that is down stays listed, and a restored copy with the same token may run at its URL.
    fn check_named(&self, url: &Url, info: &ClusterInfo) -> Result<(), String> {
        let named_by = self.poll.peers().get(url).and_then(|peer| peer.named_by);
        let Some((cluster, nonce)) = named_by else { return Ok(()) };
        if cluster == info.cluster && nonce.zip(info.nonce).is_none_or(|(old, new)| old == new) {
            return Ok(());
        }
        Err(format!(
            "cluster {cluster} lists this URL, but another cluster runs there. If that one is right, \
             add this member with 'quorate join'"
        ))
    }

    /// Like [`Self::check_cluster`], for a member that no list names. Any cluster may dial an address
    /// that it once had. So with the default token, it must have another member of the list, or
    /// have been founded from the list.
    fn check_caller(&mut self, now: Instant, url: &Url, info: &ClusterInfo) -> Result<(), String> {
        let others = self.founders.iter().flatten().filter(|it| !self.request.has_url(it));
        let has_founder = has_member_at(info, others);
        if self.has_default_token() && !has_founder && info.cluster != self.listed_cluster_id() {
            return Err(
                "its cluster has no other listed member, and the token is the default. If \
                        that cluster is the right one, add this member with 'quorate join'"
                    .into(),
            );
        }
        if !has_founder && !has_member_at(info, &self.request.urls) {
            self.check_successor(now, url, info).map_err(|cause| {
                format!(
                    "its cluster has no founder, and may be a copy: {cause}. If it has the data that \
                     you want to keep, add the founders to it with 'quorate join'"
                )
            })?;
        } else if let Some(caller) = self.callers.get_mut(url) {
            caller.was_related = true;
        }
        self.check_cluster(info)
    }

    /// Checks that a cluster without any founder is the successor of the listed one.
    ///
    /// It may instead be a restored or forced copy, beside members that are only unreachable. A founder
    /// that joined it would serve old data for good. So all founders must be empty, as for forming.
    /// That suffices for a caller that had the founders a moment ago, because an operator has forced it
    /// while they waited. Any other must have the listed ID, which a restore changes, and must be the
    /// only cluster that has shown data.
    fn check_successor(&self, now: Instant, url: &Url, info: &ClusterInfo) -> Result<(), String> {
        let caller = self.callers.get(url).ok_or("it has not dialled")?;
        let mut with_data = self.poll.peers().iter().filter(|(_, peer)| peer.is_running);
        let rival =
            with_data.find(|(url, _)| !self.request.has_url(url) && !has_member_at(info, [*url]));
        if !caller.was_related {
            if info.cluster != self.listed_cluster_id() {
                return Err("it was restored, or founded from another list".into());
            }
            if let Some((url, _)) = rival {
                return Err(format!("{url} has had the data of another cluster"));
            }
            if now >= caller.last_dial + caller_timeout(self.slack) {
                return Err("it has stopped dialling".into());
            }
        }
        if !self.are_founders_empty {
            return Err(
                "only founders join it by themselves, once all of them run empty, without \
                        -initial-cluster-state existing"
                    .into(),
            );
        }
        Ok(())
    }

    fn listing(&self, info: &ClusterInfo) -> Listing {
        if let Some(old) = info.members.iter().find(|it| Some(it.id) == self.old_id) {
            return Listing::OldId(old.id);
        }
        // A member that has started could be the old one, unless that has a known ID.
        let may_replace = self.token.is_some() && self.old_id.is_some();
        let is_unstarted =
            |it: &Member| it.client_urls.is_empty() && info.incarnation_of(it.id).is_none();
        match info.members.iter().find(|it| self.request.shares_url_with(it)) {
            Some(listed) if may_replace || is_unstarted(listed) => Listing::NewPlace,
            _ => Listing::Absent,
        }
    }

    /// Ends the search of a member with files once its time is over, unless it was added again.
    fn give_up(&self, now: Instant) -> Option<SearchResult> {
        let cause = self.rejoin.filter(|_| now >= self.started + REJOIN_TIMEOUT + self.slack)?;
        if cause == RejoinCause::Damaged {
            return (!planted!(LatchDamage)).then_some(SearchResult::StayOut);
        }
        let listings: Vec<_> = self.poll.peers().values().filter_map(|it| it.listing).collect();
        match listings.first() {
            _ if listings.contains(&Listing::NewPlace) => None,
            // One peer without the old ID outweighs the others, which may lag.
            Some(Listing::OldId(id)) if !listings.contains(&Listing::Absent) => {
                Some(SearchResult::StillMember(*id))
            }
            _ => Some(SearchResult::StayOut),
        }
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
        if self.rejoin == Some(RejoinCause::Removed) {
            match self.listing(&info) {
                Listing::OldId(id) => return Some(SearchResult::StillMember(id)),
                Listing::Absent => return Some(SearchResult::StayOut),
                Listing::NewPlace => {}
            }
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
        if is_late
            && now < *self.late_start_until.get_or_insert(now + LATE_START_TIMEOUT + self.slack)
        {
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

/// Whether the response to an [`inquiry`] comes from a member with data. Any other responds with 503.
fn has_data(response: &CallResponse) -> bool {
    [200, 403].contains(&response.status)
}

/// Whether a member of the cluster has one of these peer URLs.
fn has_member_at<'a>(info: &ClusterInfo, urls: impl IntoIterator<Item = &'a Url>) -> bool {
    let known = || info.members.iter().flat_map(|member| &member.peer_urls);
    urls.into_iter().any(|url| known().any(|it| it.canonical() == url.canonical()))
}

/// The exit of a member that has stopped as a removed one, although its peers list it.
pub(super) fn still_member(id: MemberId) -> Refusal {
    Refusal::new(format!("member {id} was told that it is removed, but its peers still list it"))
        .hint("a proxy may have responded in place of a peer, or the peers lag")
        .hint("start it again, and keep its data directory; nothing was changed")
}

/// Asks the member at `url` whether its cluster has a place. As a `POST`, this applies for it.
fn inquiry(url: &Url, request: &JoinRequest, token: Option<&str>, timeout: Duration) -> Call {
    let target = match token {
        Some(token) => format!("{url}{JOIN_PATH}?{}", request.encode(token)),
        None => format!("{url}/members?{CONFIRM_QUERY}"),
    };
    Call::get(target, TlsRole::Peer, timeout)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Settings;
    use crate::state::cluster::list::InitialCluster;

    const LIST: &str = "a=http://a:1,b=http://b:1,c=http://c:1";

    fn list(text: &str) -> InitialCluster {
        InitialCluster::parse(text).unwrap()
    }

    /// The search of the member `c` of [`LIST`].
    fn search(token: &str, rejoin: Option<RejoinCause>) -> PlaceSearch {
        let settings =
            Settings::new().flag("auto-join", "true").flag("initial-cluster-token", token);
        let (config, now) = (Config::validate(settings, [0; 32]).unwrap(), Instant::default());
        let (mut search, list) = (PlaceSearch::new(&config, rejoin, now), list(LIST));
        search.set_own_urls(now, list.urls("c").unwrap());
        search.set_founders(now, list.iter().map(|(_, urls)| urls));
        search
    }

    /// A cluster that was founded from one list, and now has the started members of another.
    fn cluster(founders: &str, members: &str) -> ClusterInfo {
        let start = |member| Member { client_urls: ["http://x:2".into()].into(), ..member };
        ClusterInfo {
            responder: None,
            cluster: list(founders).cluster_id(DEFAULT_CLUSTER_TOKEN),
            nonce: None,
            members: list(members).members(DEFAULT_CLUSTER_TOKEN).into_iter().map(start).collect(),
            confirmed_by: ConfirmedBy::Quorum,
            can_vote: true,
            revision: None,
            incarnations_header: String::new(),
        }
    }

    #[test]
    fn default_token_needs_a_cluster_that_matches_the_list() {
        let other = "a=http://a:1,x=http://x:1,y=http://y:1";
        for (token, founders, members, is_accepted) in [
            (DEFAULT_CLUSTER_TOKEN, other, other, false),
            (DEFAULT_CLUSTER_TOKEN, "a=http://a:1", "a=http://a:1", false),
            (DEFAULT_CLUSTER_TOKEN, LIST, other, true),
            (DEFAULT_CLUSTER_TOKEN, other, "a=http://a:1,b=http://B:1", true),
            (DEFAULT_CLUSTER_TOKEN, other, "x=http://x:1,c=http://c:1", true),
            ("own", other, other, true),
        ] {
            let checked = search(token, None).check_cluster(&cluster(founders, members));
            assert_eq!(checked.is_ok(), is_accepted, "{token} {founders} {members}");
        }
    }

    #[test]
    fn default_token_needs_more_than_one_address_or_a_call() {
        let (mut search, now) = (search(DEFAULT_CLUSTER_TOKEN, None), Instant::default());
        let two = list("a=http://a:1,c=http://c:1");
        search.set_founders(now, two.iter().map(|(_, urls)| urls));
        let founded = |members| cluster(members, members);
        assert!(search.check_cluster(&founded("a=http://a:1")).is_ok());
        assert!(search.check_cluster(&founded("a=http://a:1,x=http://x:1")).is_err());

        let caller = Url::parse_list("http://x:1").unwrap();
        search.add_caller(now, MemberId(7), &caller);
        assert!(
            search.check_caller(now, &caller[0], &founded("c=http://c:1,x=http://x:1")).is_err()
        );
        assert!(
            search.check_caller(now, &caller[0], &founded("a=http://a:1,c=http://c:1")).is_ok()
        );
    }

    #[test]
    fn caller_without_a_founder_is_joined_only_as_the_successor() {
        let (urls, now) = (Url::parse_list("http://x:1,http://y:1").unwrap(), Instant::default());
        let (forced, restored) =
            (cluster(LIST, "x=http://x:1"), cluster("x=http://x:1", "x=http://x:1"));
        let dialled = |token| {
            let mut search = PlaceSearch { are_founders_empty: true, ..search(token, None) };
            search.add_caller(now, MemberId(7), &urls);
            search
        };
        let joins =
            |search: &mut PlaceSearch, now, info| search.check_caller(now, &urls[0], info).is_ok();

        let mut search = dialled(DEFAULT_CLUSTER_TOKEN);
        assert!(joins(&mut search, now, &forced));
        let later = now + caller_timeout(Duration::ZERO);
        assert!(!joins(&mut search, later, &forced), "its list was corrected");
        search.slack = Duration::from_secs(3);
        assert!(joins(&mut search, later, &forced), "a distant member may have lost one dial");
        search.poll.peer_mut(&urls[1]).unwrap().is_running = true;
        assert!(!joins(&mut search, now, &forced), "another member has data");

        let mut search = dialled("own");
        search.poll.peer_mut(&urls[1]).unwrap().is_running = true;
        assert!(!joins(&mut search, now, &restored));
        let before = cluster("x=http://x:1", "a=http://a:1,x=http://x:1,y=http://y:1");
        assert!(joins(&mut search, now, &before));
        assert!(joins(&mut search, now, &restored), "it was forced while the founders waited");
        search.are_founders_empty = false;
        assert!(!joins(&mut search, now, &restored));
    }

    #[test]
    fn named_member_counts_only_for_the_cluster_that_has_named_it() {
        let (mut search, now) = (search("own", None), Instant::default());
        let (url, members) = (Url::parse("http://x:1").unwrap(), "a=http://a:1,x=http://x:1");
        search.add_members(now, &cluster(LIST, members));
        assert!(search.check_named(&url, &cluster(LIST, members)).is_ok());
        assert!(search.check_named(&url, &cluster("x=http://x:1", "x=http://x:1")).is_err());
    }

    #[test]
    fn removed_member_has_a_place_only_if_its_old_id_is_gone() {
        let id = list(LIST).member_id("c", DEFAULT_CLUSTER_TOKEN).unwrap();
        for (old_id, members, expected) in [
            (Some(id), LIST, Listing::OldId(id)),
            (Some(MemberId(7)), LIST, Listing::NewPlace),
            (Some(id), "a=http://a:1", Listing::Absent),
            (None, LIST, Listing::Absent),
        ] {
            let search = PlaceSearch { old_id, ..search("own", Some(RejoinCause::Removed)) };
            assert_eq!(search.listing(&cluster(LIST, members)), expected, "{old_id:?} {members}");
        }
    }

    #[test]
    fn removed_member_gives_up_unless_a_peer_has_a_place() {
        let (old, end) = (Some(Listing::OldId(MemberId(7))), Instant::default() + REJOIN_TIMEOUT);
        for (listings, expected) in [
            ([None, None], "Some(StayOut)"),
            ([None, old], "Some(StillMember"),
            ([old, Some(Listing::Absent)], "Some(StayOut)"),
            ([old, Some(Listing::NewPlace)], "None"),
        ] {
            let mut search = search("own", Some(RejoinCause::Removed));
            for ((_, peer), listing) in search.poll.peers_mut().zip(listings) {
                peer.listing = listing;
            }
            assert!(search.give_up(Instant::default()).is_none());
            assert!(format!("{:?}", search.give_up(end)).starts_with(expected), "{listings:?}");
        }
        assert!(search("own", None).give_up(end).is_none());
    }
}
