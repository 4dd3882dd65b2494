//! The reading of the observations by a member that an operator has added to a running cluster.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::listing::{JoinInfo, listed_in, listing};
use super::observations::{BootQuery, Observations, Target};
use crate::base::error::Refusal;
use crate::base::http::call_error::CallErrorKind;
use crate::base::id::LogOwner;
use crate::base::member::Member;
use crate::base::url::Url;
use crate::node::boot::decision::facts::{Facts, Peer, PeerState, Place};
use crate::node::boot::{name_or_id, refusals};
use crate::peer::members::report::{ClusterInfo, MembersReport};
use crate::state::cluster::identity::Incarnation;
use crate::state::cluster::list::{InitialCluster, ResolvedHosts};

#[derive(Debug)]
pub(crate) struct Joiner {
    pub(super) name: String,
    pub(crate) locator: Locator,
    /// The addresses of the hosts in the last response at each URL.
    pub(super) resolved: BTreeMap<Url, ResolvedHosts>,
    /// The members in the responses that have listed this one. The list in the flags may lack some.
    members: Vec<Member>,
    /// This member's IDs, once a response has listed it.
    listed_as: Option<LogOwner>,
    /// The incarnations by which the peers have known it.
    known: BTreeSet<Incarnation>,
    /// Its own, once it has written its identity. Until then, a refusal leaves no trace.
    pub(crate) incarnation: Option<Incarnation>,
}

/// How the member finds itself in a member list.
#[derive(Debug)]
pub(crate) enum Locator {
    /// By its name in the initial cluster, whose URLs must all belong to running members.
    Listed(InitialCluster),
    /// By the ID that a running cluster has at its URLs.
    Found(JoinInfo),
}

impl Joiner {
    pub(crate) fn new(name: &str, locator: Locator, incarnation: Option<Incarnation>) -> Self {
        let (listed_as, members) = match &locator {
            Locator::Listed(_) => (None, Vec::new()),
            Locator::Found(found) => (Some(found.owner), found.members.clone()),
        };
        let (resolved, known) = Default::default();
        Self { name: name.into(), locator, resolved, members, listed_as, known, incarnation }
    }

    /// The IDs under which this member says that it has no data. Another joining voter may need that.
    pub(crate) fn announced_ids(&self) -> Option<LogOwner> {
        plant!(HideIdWhileJoining, return None);
        self.incarnation.and(self.listed_as)
    }

    /// The other members, by name, ID or URL: those in the flags, then those in the responses.
    pub(super) fn peers(&self) -> Vec<(String, &[Url])> {
        let local = self.listed_as.map(|owner| owner.member);
        let known = self.members.iter().filter(|member| Some(member.id) != local);
        let known = known.map(|member| (name_or_id(member), &*member.peer_urls));
        let Locator::Listed(list) = &self.locator else { return known.collect() };
        let named = list.iter().filter(|(name, _)| *name != self.name && !name.is_empty());
        // The URLs without a name may belong to several members.
        let unnamed = list.urls("").unwrap_or_default().chunks(1);
        let is_listed = |url: &Url| list.has_url(url, &ResolvedHosts::new());
        (named.map(|(name, urls)| (name.to_string(), urls)))
            .chain(unnamed.map(|urls| (urls[0].to_string(), urls)))
            .chain(known.filter(|(_, urls)| !urls.iter().all(is_listed)))
            .collect()
    }

    pub(super) fn targets(&self) -> Vec<Target> {
        let urls = self.peers().into_iter().flat_map(|(_, urls)| urls);
        urls.map(|url| (BootQuery::Confirmed, url.clone())).collect()
    }

    /// The host names that must be resolved before a report can be compared with the list.
    pub(super) fn hosts_to_resolve(&self, report: &MembersReport) -> BTreeSet<String> {
        match (&self.locator, report.running()) {
            (Locator::Listed(list), Some(info)) => list.hosts_to_compare(&info.members),
            _ => BTreeSet::new(),
        }
    }

    /// Finds this member in the response from `url`.
    ///
    /// # Errors
    /// The cluster lacks this member, or another URL of the list.
    pub(super) fn find_in<'a>(
        &self,
        url: &Url,
        info: &'a ClusterInfo,
    ) -> Result<&'a Member, Refusal> {
        match &self.locator {
            Locator::Listed(list) => {
                let unresolved = ResolvedHosts::new();
                let resolved = self.resolved.get(url).unwrap_or(&unresolved);
                list.match_running(&info.members, &self.name, resolved)
            }
            Locator::Found(JoinInfo { owner, .. }) => match info.member(owner.member) {
                Some(member) if info.cluster == owner.cluster => Ok(member),
                _ => Err(refusals::no_longer_member(*owner, &info.members)
                    .hint("add the member again, then start it")),
            },
        }
    }

    pub(super) fn remember(&mut self, url: &Url, report: &MembersReport) {
        let Some(info) = report.running() else { return };
        let Ok(entry) = self.find_in(url, info) else { return };
        self.listed_as = Some(LogOwner { member: entry.id, cluster: info.cluster });
        self.known.extend(info.incarnation_of(entry.id));
        plant!(KeepFoundPeers, return);
        // A voter must hear from all members. None is dropped, because the responder may lag.
        self.members.retain(|known| info.member(known.id).is_none());
        self.members.extend_from_slice(&info.members);
    }

    pub(super) fn facts(&self, seen: &Observations, may_retry: bool) -> Facts {
        let has_timed_out = seen.rows(BootQuery::Confirmed).any(|(_, report)| {
            matches!(report, Some(MembersReport::Silent(error)) if error.kind == CallErrorKind::TimedOut)
        });
        let peers = seen.rows(BootQuery::Confirmed).map(|(url, report)| self.peer(url, report));
        Facts::Join {
            peers: peers.collect(),
            was_listed: self.listed_as.is_some(),
            may_be_slow: has_timed_out && may_retry,
        }
    }

    fn peer(&self, url: &Url, report: Option<&MembersReport>) -> Peer {
        let unusable = Peer { id: None, state: PeerState::Unusable };
        let cluster = self.listed_as.map(|owner| owner.cluster);
        match report {
            None => Peer { id: None, state: PeerState::Unheard },
            Some(MembersReport::Empty(peer)) if Some(peer.cluster) == cluster => {
                plant!(AwaitEmptyPeers, return unusable);
                Peer { id: peer.responder, state: PeerState::Joining }
            }
            Some(MembersReport::Running(info)) => {
                let entry = self.find_in(url, info).ok();
                let place =
                    entry.map_or(Place::Absent, |it| listed_in(info, it).place(self.incarnation));
                let state = PeerState::Running(listing(info, entry.map(|it| it.id), place));
                let id = info.responder;
                plant!(
                    CountResponseForUrl,
                    let id = info.member_at(core::slice::from_ref(url)).map(|it| it.id)
                );
                Peer { id, state }
            }
            Some(_) => unusable,
        }
    }

    /// What the response in the row that a decision has named says about this member.
    ///
    /// # Errors
    /// It does not list this member.
    pub(super) fn evidence(&self, seen: &Observations, row: usize) -> Result<JoinInfo, Refusal> {
        let info = seen.evidence(BootQuery::Confirmed, row);
        let (url, _) = seen.rows(BootQuery::Confirmed).nth(row).expect("the row has a response");
        let joined = JoinInfo::new(info, self.find_in(url, info)?.id);
        Ok(JoinInfo { known: self.known.iter().copied().collect(), ..joined })
    }
}
