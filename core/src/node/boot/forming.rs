//! Asks the other members before it forms a cluster.
//!
//! A member with an empty directory asks all the others on its list whether there is a cluster
//! already. It forms the cluster only when each of them has answered that it is empty too and has
//! the same list. So no second cluster forms while one member still has its data and can be
//! reached. All ask at once, and all answer while they ask.
//!
//! A member that starts late, after the others have formed the cluster, also waits for answers from
//! all of them, and from the voters added since. Any of them may know that it has taken part
//! before.
//!
//! A member that was added at run time is on no list, so nobody asks it. But it contacts the others
//! as long as it runs. A member that it contacts learns from this that the cluster was formed
//! before, and does not form it again. It names the contact in its answers, so the others do not
//! either.
//!
//! The answers also name the data directories of the members. Only these are the members from then
//! on, and not another process with the same flags, or the same process with another directory.

mod evaluate;
mod known_directory;
mod unlisted;

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::join::JoinInfo;
use crate::base::error::Refusal;
use crate::base::http::{Call, CallResponse};
use crate::base::id::{CallId, ClusterId, LogOwner, MemberId};
use crate::base::member::Member;
use crate::base::note::Note;
use crate::base::time::{Duration, Instant};
use crate::base::tls::TlsRole;
use crate::base::url::Url;
use crate::state::cluster::identity::{Incarnation, Introduction};
use crate::state::cluster::list::InitialCluster;

/// How long to wait for an answer before the member is asked again.
const TIMEOUT: Duration = Duration::from_millis(1000);

/// The pause before a member that is not ready is asked again. Short, because all the others wait
/// for the last one to start.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The shortest time between two reports of missing members.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// How long a member listens at least before it forms. Members that are not on its list contact it
/// as soon as it can be reached.
const MIN_LISTEN_TIME: Duration = Duration::from_millis(300);

/// The queries to the other members, before the cluster forms.
#[derive(Debug)]
pub struct ClusterFormation {
    local: Box<LocalMember>,
    peers: BTreeMap<MemberId, FormingPeer>,
    calls: BTreeMap<CallId, MemberId>,
    /// When this member has listened long enough to form.
    listen_until: Instant,
    /// Members of this cluster that have contacted this one, and are not on the list.
    unlisted: BTreeSet<MemberId>,
    report_due: Instant,
    reported: Option<Note>,
}

/// The member that asks.
#[derive(Debug)]
struct LocalMember {
    member: Member,
    cluster: ClusterId,
    /// The URLs on the list.
    listed_urls: Vec<Url>,
    data_dir: String,
    /// The incarnation of its data directory.
    incarnation: Incarnation,
    /// Whether it may join a running cluster instead of forming one.
    may_join: bool,
    /// The token, if the list comes from DNS.
    srv_token: Option<String>,
}

#[derive(Debug)]
struct FormingPeer {
    name: String,
    urls: Vec<Url>,
    /// Selects the URL that is asked next.
    url_index: usize,
    /// When it is asked next; absent while it is being asked.
    due: Option<Instant>,
    state: PeerState,
    /// The incarnation of its data directory, if it is a member of Quorate, and ready or running.
    incarnation: Option<Incarnation>,
    /// The voters in its last answer, if it is running.
    voters: Vec<Member>,
    /// Whether it was added after the cluster had formed, so that it is not on the list.
    added: bool,
    /// The unlisted members that have contacted it, in words, by its last answer.
    unlisted: Option<String>,
}

impl FormingPeer {
    fn new(member: Member, now: Instant) -> Self {
        let Member { id, mut name, peer_urls: urls, .. } = member;
        if name.is_empty() {
            name = id.to_string();
        }
        let state = PeerState::Missing("not asked yet".into());
        let (incarnation, voters, unlisted) = (None, Vec::new(), None);
        let due = Some(now);
        Self { name, urls, url_index: 0, due, state, incarnation, voters, added: false, unlisted }
    }
}

/// What is known of another member.
#[derive(Clone, Debug, PartialEq, Eq)]
enum PeerState {
    /// It did not answer, or its answer was of no use; the cause.
    Missing(String),
    /// It is empty and has another list; the difference in words.
    Differs(String),
    /// It is empty and has the same list.
    Ready,
    /// It has formed the cluster, and knows no more of this member than its place on the list.
    Formed,
    /// The cluster has removed it, so its answer is not needed.
    Removed,
}

/// What to do after an answer.
#[derive(Debug, PartialEq, Eq)]
pub enum FormDecision {
    /// Go on asking.
    Wait,
    /// Form the cluster: everybody is there.
    Form,
    /// The others have formed it already and wait for this member.
    Late,
    /// The same, but they formed it from an earlier list in DNS.
    Earlier(InitialCluster),
    /// Another cluster runs there, and this member was added to it.
    Join(JoinInfo),
    /// Do not start.
    Refuse(Refusal),
}

impl ClusterFormation {
    /// Asks the others among `members` on behalf of `own`.
    pub fn new(
        own: Member,
        members: impl IntoIterator<Item = Member>,
        cluster: ClusterId,
        (data_dir, incarnation): (String, Incarnation),
        now: Instant,
    ) -> Self {
        let members: Vec<Member> = members.into_iter().collect();
        let listed_urls = members.iter().flat_map(|member| member.peer_urls.clone()).collect();
        let peers = members.into_iter().filter(|member| member.id != own.id);
        let peers = peers.map(|member| (member.id, FormingPeer::new(member, now))).collect();
        let (may_join, srv_token) = (false, None);
        let local = LocalMember {
            member: own,
            cluster,
            listed_urls,
            data_dir,
            incarnation,
            may_join,
            srv_token,
        };
        Self {
            peers,
            local: Box::new(local),
            calls: BTreeMap::new(),
            listen_until: now + MIN_LISTEN_TIME,
            unlisted: BTreeSet::new(),
            report_due: now + RETRY_INTERVAL * 5,
            reported: None,
        }
    }

    /// Lets this member join a running cluster to which it was added.
    #[must_use]
    pub const fn or_join(mut self, may_join: bool) -> Self {
        self.local.may_join = may_join;
        self
    }

    /// Sets the token if the list comes from DNS. DNS may have had another list a moment ago, and
    /// others may have formed the cluster from that one.
    #[must_use]
    pub fn with_srv_token(mut self, token: Option<String>) -> Self {
        self.local.srv_token = token;
        self
    }

    /// The IDs of this member and its cluster.
    pub const fn owner(&self) -> LogOwner {
        LogOwner { member: self.local.member.id, cluster: self.local.cluster }
    }

    /// The incarnations of the other members that are ready or running.
    pub fn incarnations(&self) -> BTreeMap<MemberId, Incarnation> {
        self.peers.iter().filter_map(|(id, peer)| Some((*id, peer.incarnation?))).collect()
    }

    /// The calls that are due now, each with an ID from `next_call`.
    pub fn ask(
        &mut self,
        now: Instant,
        mut next_call: impl FnMut() -> CallId,
    ) -> Vec<(CallId, Call)> {
        let mut calls = Vec::new();
        for (id, peer) in &mut self.peers {
            if peer.due.is_none_or(|due| due > now) {
                continue;
            }
            let url = &peer.urls[peer.url_index % peer.urls.len()];
            let request = Call::get(format!("{url}/members"), TlsRole::Peer, TIMEOUT);
            let call = next_call();
            peer.due = None;
            self.calls.insert(call, *id);
            calls.push((call, request));
        }
        calls
    }

    /// When [`ClusterFormation::ask`] is due next.
    pub fn deadline(&self) -> Option<Instant> {
        self.peers.values().filter_map(|peer| peer.due).min()
    }

    /// A note that names the missing members and why, if one is due and says something new.
    pub fn report(&mut self, now: Instant) -> Option<Note> {
        if now < self.report_due {
            return None;
        }
        self.report_due = now + REPORT_INTERVAL;
        let missing: Vec<(String, String)> = self
            .peers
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
            Note::WaitingToComeLate { missing }
        } else {
            Note::WaitingToForm { missing }
        };
        (self.reported.as_ref() != Some(&note)).then(|| self.reported.insert(note).clone())
    }

    /// Whether others have formed the cluster already.
    fn is_late(&self) -> bool {
        self.peers.values().any(|peer| peer.state == PeerState::Formed)
    }

    /// The members that have another list, in words.
    pub fn differences(&self) -> Vec<String> {
        let differs = self.peers.values().filter_map(|peer| match &peer.state {
            PeerState::Differs(cause) => Some(format!("{}: {cause}", peer.name)),
            _ => None,
        });
        differs.collect()
    }

    /// An HTTP call has ended.
    pub fn answered(
        &mut self,
        now: Instant,
        call: CallId,
        result: Result<CallResponse, String>,
    ) -> FormDecision {
        let Some(id) = self.calls.remove(&call) else { return FormDecision::Wait };
        let Some(peer) = self.peers.get_mut(&id) else { return FormDecision::Wait };
        peer.due = Some(now + RETRY_INTERVAL);
        peer.unlisted = result.as_ref().ok().and_then(unlisted::unlisted_cause);
        let missing = |cause: String| ResponseOutcome::State(PeerState::Missing(cause));
        let (outcome, incarnation) = match result {
            Err(cause) => (missing(cause), None),
            Ok(response) => (
                self.local.evaluate_from(id, &response).unwrap_or_else(missing),
                Introduction::read(|name| response.header(name)).incarnation,
            ),
        };
        match outcome {
            ResponseOutcome::State(state) => {
                if state == PeerState::Ready {
                    peer.incarnation = incarnation;
                } else {
                    peer.url_index += 1;
                }
                peer.state = state;
                self.verdict(now)
            }
            ResponseOutcome::Late(members) => {
                (peer.state, peer.incarnation) = (PeerState::Formed, incarnation);
                peer.voters = members.iter().filter(|member| !member.learner).cloned().collect();
                self.update_peers(&members, now);
                self.verdict(now)
            }
            ResponseOutcome::Final(verdict) => verdict,
        }
    }

    /// Updates the members that must answer, from an answer that names the cluster's `members`.
    /// Listed members that the cluster has removed need not answer. Voters that were added must,
    /// because they may know what this member has promised. A member may lag and not know of an
    /// addition or a removal yet, so an added voter must answer as long as any answer names it.
    fn update_peers(&mut self, members: &[Member], now: Instant) {
        for (id, peer) in &mut self.peers {
            if !peer.added && members.iter().all(|member| member.id != *id) {
                peer.state = PeerState::Removed;
            }
        }
        let local_id = self.local.member.id;
        let voters = self.peers.values().flat_map(|peer| peer.voters.clone());
        let voters: Vec<Member> = voters.filter(|voter| !voter.peer_urls.is_empty()).collect();
        self.peers.retain(|id, peer| !peer.added || voters.iter().any(|voter| voter.id == *id));
        for voter in voters.into_iter().filter(|voter| voter.id != local_id) {
            let added = |voter| FormingPeer { added: true, ..FormingPeer::new(voter, now) };
            self.peers.entry(voter.id).or_insert_with(|| added(voter));
        }
    }

    /// Whether all needed answers are there, at `now`. For a late start, one running member is not
    /// enough: this one may have lost its data, and any of the others may know what it had
    /// promised.
    pub fn verdict(&self, now: Instant) -> FormDecision {
        let count =
            |state: &PeerState| self.peers.values().filter(|peer| peer.state == *state).count();
        let (ready, formed) = (count(&PeerState::Ready), count(&PeerState::Formed));
        let all = ready + formed + count(&PeerState::Removed) == self.peers.len();
        let enough = planted!(FormWithMajority) && ready + 1 > self.peers.len().div_ceil(2);
        match formed {
            1.. if all || planted!(LateByOne) => FormDecision::Late,
            0 if (all || enough) && self.may_form(now) => FormDecision::Form,
            _ => FormDecision::Wait,
        }
    }
}

enum ResponseOutcome {
    State(PeerState),
    /// A cluster of these members waits for this one.
    Late(Vec<Member>),
    Final(FormDecision),
}

#[cfg(test)]
mod tests;
