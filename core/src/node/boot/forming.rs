//! Queries the peers before a new cluster is formed, so that it is never formed twice.
//!
//! A member with an empty data directory polls all peers on its *list*, the initial cluster. It
//! forms the cluster only when every peer has reported that it is also empty and has the same list.
//! So no second cluster forms while one reachable member still has its data. All members poll
//! concurrently, and respond while they poll.
//!
//! A *late* member starts after its peers have formed the cluster. It also waits for responses from
//! all of them, and from the voters added since: any of them may know that the member has run
//! before.
//!
//! A member that was added at run time is on no list, but it keeps contacting its peers. Such a
//! contact shows that the cluster was formed before, so the contacted member does not form it again,
//! and polls the sender too. It reports the contact in its responses, which stops the other members.
//!
//! A contact takes time to arrive, so each member listens for a while, and says so in its responses.
//! The cluster forms only once all members have listened, also the one that has started last.
//!
//! The responses also carry each member's incarnation (the random ID of its data directory). From
//! then on, a process with the same flags but another directory is not accepted as that member.

mod evaluate;
mod unlisted;

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::join::JoinInfo;
use super::name_or_id;
use super::peer_poll::PeerPoll;
use crate::base::error::Refusal;
use crate::base::http::{Call, CallResponse};
use crate::base::id::{CallId, ClusterId, LogOwner, MemberId};
use crate::base::member::Member;
use crate::base::note::Note;
use crate::base::time::{Duration, Instant};
use crate::base::tls::TlsRole;
use crate::base::url::Url;
use crate::peer::members::LISTENING_HEADER;
use crate::state::cluster::identity::{Incarnation, Introduction};
use crate::state::cluster::list::InitialCluster;
pub(super) use unlisted::caller_timeout;

/// The timeout of a request to a peer. It leaves time for one lost SYN.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The delay before a peer is polled again. Short, because all members wait for the last one.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The shortest time between two reports of missing members.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// The minimum time that a member listens before it forms the cluster. Unlisted members contact it
/// as soon as it is reachable.
const MIN_LISTEN_TIME: Duration = Duration::from_millis(300);

/// The most that distant peers add to that time: four round trips around the world.
const MAX_DIAL_TIME: Duration = Duration::from_millis(1600);

/// How much longer a sole founder with `-auto-join` listens. Its orchestrator may have replaced a
/// machine that has lost power, and the peers dial again only after their default read timeout.
const REDIAL_TIME: Duration = Duration::from_secs(5);

/// Polls the peers, and decides when this member may form the cluster.
#[derive(Debug)]
pub struct ClusterFormation {
    local: Box<LocalMember>,
    poll: PeerPoll<MemberId, FormingPeer>,
    /// When this member has listened long enough to form.
    listen_until: Instant,
    /// Whether that time had not come at the last wake.
    is_listening: bool,
    /// Members with this cluster ID that have contacted this member, but are not on the list.
    unlisted: BTreeSet<MemberId>,
    /// The members of other clusters whose dials block formation, and their URLs.
    callers: BTreeMap<MemberId, String>,
    /// When they are forgotten, unless one of them dials again.
    callers_until: Instant,
    /// See [`Config::peer_slack`](crate::Config::peer_slack).
    slack: Duration,
    /// Whether a running cluster is a reason to wait for a place in it, and not to refuse.
    auto_joins: bool,
    report_due: Instant,
    reported: Option<Note>,
}

#[derive(Debug)]
struct LocalMember {
    member: Member,
    cluster: ClusterId,
    /// The peer URLs of all listed members.
    listed_urls: Vec<Url>,
    data_dir: String,
    incarnation: Incarnation,
    /// Whether this member may join a running cluster instead of forming one.
    may_join: bool,
    /// The cluster token, if the list comes from DNS.
    srv_token: Option<String>,
}

#[derive(Debug)]
struct FormingPeer {
    name: String,
    urls: Vec<Url>,
    /// Selects the URL for the next request.
    url_index: usize,
    state: PeerState,
    /// Set if the peer runs Quorate, and is ready or running.
    incarnation: Option<Incarnation>,
    /// The voters in the peer's last response, if the peer is running.
    voters: Vec<Member>,
    /// Whether the peer was added after the cluster had formed, and so is not on the list.
    added: bool,
    /// Why the peer's last response blocks forming: members that are not on the list contacted it.
    unlisted_cause: Option<String>,
    /// Whether its last response says that it has not listened long enough to rule that out.
    is_listening: bool,
}

impl FormingPeer {
    fn new(member: Member) -> Self {
        Self {
            name: name_or_id(&member),
            urls: member.peer_urls,
            url_index: 0,
            state: PeerState::Missing("no response yet".into()),
            incarnation: None,
            voters: Vec::new(),
            added: false,
            unlisted_cause: None,
            is_listening: false,
        }
    }

    fn added(member: Member) -> Self {
        Self { added: true, ..Self::new(member) }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum PeerState {
    /// The peer gave no usable response, for this reason.
    Missing(String),
    /// The peer is empty and has a different list, as this message describes.
    Differs(String),
    /// The peer is empty and has the same list.
    Ready,
    /// The peer has formed the cluster, and lists this member as never started.
    Formed,
    /// The cluster has removed the peer, so its response is not needed.
    Removed,
}

/// The next step after a response from a peer.
#[derive(Debug, PartialEq, Eq)]
pub enum FormDecision {
    /// Keep polling.
    Wait,
    /// Form the cluster: all peers are ready.
    Form,
    /// The peers have already formed the cluster, and wait for this member.
    Late,
    /// Like `Late`, but the SRV records have changed since the peers formed the cluster. Holds the
    /// member list that they used.
    Earlier(InitialCluster),
    /// A cluster with another ID runs at the listed URLs, and this member was added to it.
    Join(JoinInfo),
    /// Do not start.
    Refuse(Refusal),
}

impl ClusterFormation {
    /// Prepares to poll all `members` except `own`, which is this member. `directory` is the path
    /// and the incarnation of its data directory.
    pub fn new(
        own: Member,
        members: impl IntoIterator<Item = Member>,
        cluster: ClusterId,
        directory: (String, Incarnation),
        now: Instant,
    ) -> Self {
        let members: Vec<Member> = members.into_iter().collect();
        let listed_urls = members.iter().flat_map(|member| member.peer_urls.clone()).collect();
        let mut poll = PeerPoll::new(RETRY_INTERVAL, []);
        for member in members.into_iter().filter(|member| member.id != own.id) {
            let id = member.id;
            poll.insert(id, FormingPeer::new(member));
            poll.retry_at(id, now);
        }
        let (data_dir, incarnation) = directory;
        let local = LocalMember {
            member: own,
            cluster,
            listed_urls,
            data_dir,
            incarnation,
            may_join: false,
            srv_token: None,
        };
        Self {
            poll,
            local: Box::new(local),
            listen_until: now + MIN_LISTEN_TIME,
            is_listening: true,
            unlisted: BTreeSet::new(),
            callers: BTreeMap::new(),
            callers_until: now,
            slack: Duration::ZERO,
            report_due: now + RETRY_INTERVAL * 5,
            auto_joins: false,
            reported: None,
        }
    }

    /// Lets this member join a running cluster to which it was added.
    #[must_use]
    pub const fn with_may_join(mut self, may_join: bool) -> Self {
        self.local.may_join = may_join;
        self
    }

    /// Listens longer, because the dial of a distant peer takes several round trips.
    pub(super) fn with_peer_slack(mut self, slack: Duration) -> Self {
        self.slack = slack;
        self.listen_until = self.listen_until + (slack / 2).min(MAX_DIAL_TIME);
        self
    }

    /// With `-auto-join`, no operator decides that a cluster is new, so each dial must have time to arrive.
    /// An earlier one may have gone to this machine while it was down, and must time out first. So this
    /// must follow [`Self::with_peer_slack`].
    pub(super) fn with_auto_join(mut self, auto_joins: bool) -> Self {
        self.auto_joins = auto_joins;
        if auto_joins {
            let is_sole = self.poll.peers().is_empty();
            self.listen_until =
                self.listen_until + self.slack + if is_sole { REDIAL_TIME } else { MAX_DIAL_TIME };
        }
        self
    }

    /// Sets the cluster token if the list comes from DNS. The records may have just changed, and
    /// peers may have formed the cluster from the earlier list.
    #[must_use]
    pub fn with_srv_token(mut self, token: Option<String>) -> Self {
        self.local.srv_token = token;
        self
    }

    /// The IDs of this member and its cluster, which the WAL records as its owner.
    pub const fn owner(&self) -> LogOwner {
        LogOwner { member: self.local.member.id, cluster: self.local.cluster }
    }

    /// The incarnations of the other members that are ready or running.
    pub fn incarnations(&self) -> BTreeMap<MemberId, Incarnation> {
        if planted!(ForgetFoundingPeers) {
            return BTreeMap::new();
        }
        self.poll.peers().iter().filter_map(|(id, peer)| Some((*id, peer.incarnation?))).collect()
    }

    /// Returns the requests that are due, each with an ID from `next_call`.
    pub fn due_requests(
        &mut self,
        now: Instant,
        mut next_call: impl FnMut() -> CallId,
    ) -> Vec<(CallId, Call)> {
        self.is_listening = now < self.listen_until;
        if now >= self.callers_until {
            self.callers.clear();
        }
        let mut calls = Vec::new();
        self.poll.ask_due(now, |_, peer| {
            let url = &peer.urls[peer.url_index % peer.urls.len()];
            let call = next_call();
            calls.push((call, Call::get(format!("{url}/members"), TlsRole::Peer, TIMEOUT)));
            call
        });
        calls
    }

    /// When [`ClusterFormation::due_requests`] must be called next. Without peers: when the
    /// decision or a report is due.
    pub fn deadline(&self) -> Option<Instant> {
        if self.poll.peers().is_empty() {
            return Some(match (self.unlisted.is_empty(), self.callers.is_empty()) {
                (true, true) => self.listen_until,
                (true, false) => self.callers_until.min(self.report_due),
                (false, _) => self.report_due,
            });
        }
        self.poll.deadline().into_iter().chain(self.is_listening.then_some(self.listen_until)).min()
    }

    /// Whether this member must still tell its peers that a contact may be on its way.
    pub(super) const fn is_listening(&self) -> bool {
        self.is_listening
    }

    /// Whether this member and its peers have listened long enough for contacts.
    fn have_all_listened(&self, now: Instant) -> bool {
        now >= self.listen_until && !self.poll.peers().values().any(|peer| peer.is_listening)
    }

    /// Returns a log event with the missing peers and the causes, if one is due and has changed.
    pub fn report(&mut self, now: Instant) -> Option<Note> {
        if now < self.report_due {
            return None;
        }
        self.report_due = now + REPORT_INTERVAL;
        let missing: Vec<(String, String)> = self
            .poll
            .peers()
            .values()
            .filter_map(|peer| match &peer.state {
                PeerState::Missing(cause) | PeerState::Differs(cause) => {
                    Some((peer.name.clone(), cause.clone()))
                }
                PeerState::Ready | PeerState::Formed | PeerState::Removed => None,
            })
            .chain(self.blockers())
            .collect();
        if missing.is_empty() {
            return None;
        }
        let note = if self.is_late() {
            // The cluster already runs. Every voter must confirm that this member never ran.
            Note::WaitingToComeLate { missing }
        } else {
            Note::WaitingToForm { missing }
        };
        (self.reported.as_ref() != Some(&note)).then(|| self.reported.insert(note).clone())
    }

    /// Whether the listen time is over, and the last response of every other founder says that it is
    /// empty, with the same list.
    pub(super) fn are_founders_empty(&self, now: Instant) -> bool {
        self.have_all_listened(now) && self.are_founders_ready()
    }

    /// The same, whether or not they have listened.
    pub(super) fn are_founders_ready(&self) -> bool {
        self.poll.peers().values().all(|peer| peer.added || peer.state == PeerState::Ready)
    }

    /// Whether peers have already formed the cluster.
    pub(super) fn is_late(&self) -> bool {
        self.poll.peers().values().any(|peer| peer.state == PeerState::Formed)
    }

    /// One message for each peer that has a different list.
    pub fn differences(&self) -> Vec<String> {
        let differs = self.poll.peers().values().filter_map(|peer| match &peer.state {
            PeerState::Differs(cause) => Some(format!("{}: {cause}", peer.name)),
            _ => None,
        });
        differs.collect()
    }

    /// Handles the result of an HTTP call.
    pub fn handle_response(
        &mut self,
        now: Instant,
        call: CallId,
        result: Result<CallResponse, String>,
    ) -> FormDecision {
        let Some((id, ())) = self.poll.finish(call) else { return FormDecision::Wait };
        self.poll.retry(id, now);
        let Some(peer) = self.poll.peer_mut(&id) else { return FormDecision::Wait };
        peer.unlisted_cause = result.as_ref().ok().and_then(unlisted::unlisted_cause);
        peer.is_listening = result.as_ref().is_ok_and(|it| it.header(LISTENING_HEADER).is_some());
        let missing = |cause: String| ResponseOutcome::State(PeerState::Missing(cause));
        let (outcome, incarnation) = match result {
            Err(cause) => (missing(cause), None),
            Ok(response) => (
                self.local.evaluate_from(id, &response).unwrap_or_else(missing),
                Introduction::read(|name| response.header(name)).incarnation,
            ),
        };
        let outcome = match outcome {
            ResponseOutcome::Final(FormDecision::Refuse(_) | FormDecision::Join(_))
                if self.auto_joins =>
            {
                missing("it runs in a cluster, which must admit this member".into())
            }
            outcome => outcome,
        };
        match outcome {
            _ if planted!(IgnoreContactedPeers) && peer.unlisted_cause.is_some() => {
                FormDecision::Wait
            }
            ResponseOutcome::State(state) => {
                if state == PeerState::Ready {
                    peer.incarnation = incarnation;
                } else {
                    peer.url_index += 1;
                }
                peer.state = state;
                // Otherwise a removed voter would be awaited forever, because it listed itself.
                peer.voters.clear();
                self.decision(now)
            }
            ResponseOutcome::Late(members) => {
                peer.state = PeerState::Formed;
                peer.incarnation = incarnation;
                peer.voters = members.iter().filter(|member| !member.learner).cloned().collect();
                self.update_peers(&members, now);
                self.decision(now)
            }
            ResponseOutcome::Final(decision) => decision,
        }
    }

    /// Updates the set of peers that must respond, given the `members` of the running cluster.
    /// Removed members need not respond. Added voters must, because they may know that this member
    /// has run before. A lagging peer may have missed an addition or a removal, so an added voter
    /// is required as long as any response lists it.
    fn update_peers(&mut self, members: &[Member], now: Instant) {
        for (id, peer) in self.poll.peers_mut() {
            let current = members.iter().find(|member| member.id == *id);
            if !peer.added && current.is_none() {
                peer.state = PeerState::Removed;
            }
            // The peer may have moved. Its other URLs stay, because the responder may lag.
            for url in current.iter().flat_map(|member| &member.peer_urls) {
                if !peer.urls.contains(url) {
                    peer.urls.push(url.clone());
                }
            }
        }
        let local_id = self.local.member.id;
        let voters = self.poll.peers().values().flat_map(|peer| peer.voters.clone());
        let voters: Vec<Member> = voters.filter(|voter| !voter.peer_urls.is_empty()).collect();
        self.poll.retain(|id, peer| !peer.added || voters.iter().any(|voter| voter.id == *id));
        for voter in voters.into_iter().filter(|voter| voter.id != local_id) {
            self.poll.add_due(voter.id, FormingPeer::added(voter), now);
        }
    }

    /// Decides from the responses so far. For a late member, one running peer is not enough: the
    /// member may have lost its data, and any peer may be the one that remembers it.
    pub fn decision(&self, now: Instant) -> FormDecision {
        let count = |state: &PeerState| {
            self.poll.peers().values().filter(|peer| peer.state == *state).count()
        };
        let ready = count(&PeerState::Ready);
        let formed = count(&PeerState::Formed);
        let mut complete = ready + formed + count(&PeerState::Removed) == self.poll.peers().len();
        if planted!(LateByOne) && formed > 0 {
            // Bug: accept one peer's claim that the cluster has formed.
            complete = true;
        }
        if planted!(FormWithMajority)
            && formed == 0
            && ready + 1 > self.poll.peers().len().div_ceil(2)
        {
            complete = true;
        }
        match formed {
            1.. if complete => FormDecision::Late,
            0 if complete && self.may_form(now) => FormDecision::Form,
            _ => FormDecision::Wait,
        }
    }
}

enum ResponseOutcome {
    State(PeerState),
    /// A running cluster of these members waits for this member.
    Late(Vec<Member>),
    Final(FormDecision),
}

#[cfg(test)]
mod tests;
