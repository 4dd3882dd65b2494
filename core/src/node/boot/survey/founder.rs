//! A founder's reading of the observations.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

use super::listing::{JoinInfo, listed_in, listing};
use super::observations::{BootQuery, Observations, Target};
use crate::base::id::{ClusterId, LogOwner, MemberId};
use crate::base::member::Member;
use crate::base::time::{Duration, Instant};
use crate::base::url::Url;
use crate::node::boot::decision::evidence::trusted_directory;
use crate::node::boot::decision::facts::{Caller, Founding, Peer, PeerState, Place};
use crate::node::boot::sources::srv;
use crate::peer::members::report::{ClusterInfo, MembersReport};
use crate::state::cluster::identity::Incarnation;
use crate::state::cluster::list::InitialCluster;

/// The least time that a founder listens for callers. They dial as soon as it is reachable.
const MIN_LISTEN_TIME: Duration = Duration::from_millis(300);

/// The most that distant peers add to that time: four round trips around the world.
const MAX_DIAL_TIME: Duration = Duration::from_millis(1600);

/// How much longer a sole founder with `-auto-join` listens. Its orchestrator may have replaced a
/// machine that has lost power, and the peers dial again only after their default read timeout.
const REDIAL_TIME: Duration = Duration::from_secs(5);

/// An empty member in the list of a new cluster.
#[derive(Debug)]
pub(crate) struct Founder {
    pub(crate) local: Member,
    /// All founders, including this one.
    pub(crate) members: Vec<Member>,
    pub(crate) cluster: ClusterId,
    pub(crate) incarnation: Incarnation,
    /// Whether the state is `auto`, so that this member may have been added to a running cluster.
    pub(crate) may_join: bool,
    /// The cluster token, if the list comes from DNS.
    pub(crate) srv_token: Option<String>,
    pub(crate) listens_until: Instant,
}

/// A list that has this founder, but is not its own.
pub(crate) enum OtherList {
    /// The SRV records from which the cluster was formed.
    Earlier(InitialCluster),
    /// The members of a cluster to which it was added.
    Current(JoinInfo),
}

impl Founder {
    /// How long a founder listens. `slack` is [`Config::peer_slack`](crate::Config::peer_slack).
    ///
    /// With `-auto-join`, no operator has declared the cluster new, so each dial must have time to arrive.
    /// An earlier one may have gone to this machine while it was down, and must time out first.
    pub(crate) fn listen_time(founders: usize, slack: Duration, auto_joins: bool) -> Duration {
        let redial = match (auto_joins, founders) {
            (false, _) => Duration::ZERO,
            (true, 1) => slack + REDIAL_TIME,
            (true, _) => slack + MAX_DIAL_TIME,
        };
        MIN_LISTEN_TIME + (slack / 2).min(MAX_DIAL_TIME) + redial
    }

    pub(crate) const fn owner(&self) -> LogOwner {
        LogOwner { member: self.local.id, cluster: self.cluster }
    }

    pub(super) fn listed_urls(&self) -> Vec<Url> {
        self.members.iter().flat_map(|member| member.peer_urls.clone()).collect()
    }

    pub(super) fn others(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.id != self.local.id)
    }

    /// The lists of the running peers that expect this founder.
    fn lists<'a>(&'a self, seen: &'a Observations) -> impl Iterator<Item = &'a ClusterInfo> {
        let running = seen.running(BootQuery::Members).map(|(_, info)| info);
        running.filter(|info| self.place(info).is_free())
    }

    /// The other founders, and the voters in those lists, which may have moved or been added.
    pub(super) fn voters<'a>(&'a self, seen: &'a Observations) -> impl Iterator<Item = &'a Member> {
        let listed = self.lists(seen).flat_map(|info| &info.members);
        self.others().chain(listed.filter(|it| !it.learner && it.id != self.local.id))
    }

    /// The voters that run etcd, each with the URLs at which it has responded.
    pub(super) fn etcd_voters(&self, seen: &Observations) -> Vec<Member> {
        let runs_etcd = |url: &Url| {
            seen.running(BootQuery::Members).any(|(it, info)| it == url && !info.runs_quorate)
        };
        let mut voters = BTreeMap::new();
        for mut voter in self.voters(seen).cloned() {
            voter.peer_urls.retain(runs_etcd);
            if !voter.peer_urls.is_empty() {
                voters.insert(voter.id, voter);
            }
        }
        voters.into_values().collect()
    }

    pub(super) fn targets(&self, seen: &Observations) -> Vec<Target> {
        let mut urls: Vec<&Url> = self.voters(seen).flat_map(|voter| &voter.peer_urls).collect();
        // A caller may be the only way to the cluster, if all other founders are gone.
        let is_founder = |id| self.others().any(|founder| Some(founder.id) == id);
        if !self.lists(seen).any(|info| is_founder(info.responder)) {
            let dials = seen.unlisted.iter().filter_map(|id| seen.dials.get(id));
            urls.extend(dials.flat_map(|dial| &dial.urls));
        }
        urls.into_iter().map(|url| (BootQuery::Members, url.clone())).collect()
    }

    pub(super) fn facts(
        &self,
        now: Instant,
        seen: &Observations,
        callers: Vec<Caller>,
    ) -> Founding {
        let peers = seen.rows(BootQuery::Members).map(|(url, report)| self.peer(seen, url, report));
        Founding {
            others: self.others().map(|member| member.id).collect(),
            peers: peers.collect(),
            callers,
            has_listened: now >= self.listens_until,
        }
    }

    fn peer(&self, seen: &Observations, url: &Url, report: Option<&MembersReport>) -> Peer {
        let (responder, mut state) = match report {
            None => (None, PeerState::Unheard),
            Some(MembersReport::Empty(peer)) if self.has_id(peer.cluster) => {
                let (is_listening, is_dialled) = (peer.is_listening, peer.callers.is_some());
                match peer.founders.is_empty() {
                    true => (peer.responder, PeerState::Joining),
                    false => (peer.responder, PeerState::Empty { is_listening, is_dialled }),
                }
            }
            Some(MembersReport::Running(info)) => {
                let listing = listing(info, Some(self.local.id), self.place(info));
                (info.responder, PeerState::Running(listing))
            }
            Some(_) => (None, PeerState::Unusable),
        };
        plant!(
            IgnoreContactedPeers if matches!(state, PeerState::Empty { is_dialled: true, .. }),
            state = PeerState::Unusable
        );
        // A process at another member's URL does not speak for its own. etcd sends no ID.
        let listed = self.voters(seen).filter(|it| it.peer_urls.contains(url)).map(|it| it.id);
        Peer { id: listed.filter(|id| responder.is_none_or(|it| it == *id)).last(), state }
    }

    pub(super) fn has_id(&self, cluster: ClusterId) -> bool {
        plant!(IgnoreOtherList, return true);
        cluster == self.cluster
    }

    fn place(&self, info: &ClusterInfo) -> Place {
        match self.find_in(info) {
            None if self.has_id(info.cluster) => Place::Absent,
            None => Place::OtherCluster,
            Some((entry, other_list)) => match listed_in(info, entry).place(Some(self.incarnation))
            {
                place if place.is_free() && other_list.is_some() => Place::InOtherList,
                place => place,
            },
        }
    }

    /// This member's entry in a running cluster, and the list that has led to it, unless that is the own.
    pub(super) fn find_in<'a>(
        &self,
        info: &'a ClusterInfo,
    ) -> Option<(&'a Member, Option<OtherList>)> {
        let own = info.member(self.local.id);
        if let Some(own) = own
            && self.has_id(info.cluster)
        {
            return Some((own, None));
        }
        if self.may_join
            && let Some(added) = self.entry_at_own_urls(info)
        {
            return Some((added, Some(OtherList::Current(JoinInfo::new(info, added.id)))));
        }
        Some((own?, Some(OtherList::Earlier(self.earlier_list(info)?))))
    }

    pub(super) fn entry_at_own_urls<'a>(&self, info: &'a ClusterInfo) -> Option<&'a Member> {
        let urls = |it: &Member| BTreeSet::from_iter(it.peer_urls.iter().map(Url::canonical));
        let own = urls(&self.local);
        info.members.iter().find(|member| urls(member) == own)
    }

    pub(super) fn earlier_list(&self, info: &ClusterInfo) -> Option<InitialCluster> {
        srv::earlier_list(info.cluster, &info.members, self.srv_token.as_ref()?)
    }

    /// The incarnations of the peers that accept this founder. From now on, a process with the same
    /// flags but another directory does not pass for such a peer.
    pub(super) fn incarnations(&self, seen: &Observations) -> BTreeMap<MemberId, Incarnation> {
        plant!(ForgetFoundingPeers, return BTreeMap::new());
        let incarnation = |(url, report): (&Url, Option<&MembersReport>)| {
            let id = self.peer(seen, url, report).id?;
            let claimed = match report? {
                MembersReport::Empty(peer) if self.has_id(peer.cluster) => peer.incarnation?,
                MembersReport::Running(info) if self.place(info).is_free() => info.incarnation?,
                _ => return None,
            };
            let known: Vec<_> = self.lists(seen).filter_map(|it| it.incarnation_of(id)).collect();
            Some((id, trusted_directory(claimed, &known)))
        };
        seen.rows(BootQuery::Members).filter_map(incarnation).collect()
    }
}
