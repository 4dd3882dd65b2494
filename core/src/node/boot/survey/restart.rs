//! The reading of the observations by a member that has data: at a restart, and at a forced start.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::observations::{BootQuery, Observations, Target};
use crate::base::http::Call;
use crate::base::id::{LogOwner, MemberId};
use crate::base::member::Member;
use crate::base::release::THIS_RELEASE;
use crate::base::time::Duration;
use crate::base::tls::TlsRole;
use crate::base::url::Url;
use crate::node::boot::decision::evidence::unproven_survivor;
use crate::node::boot::decision::facts::{Facts, OwnUrl, Survivor};
use crate::peer::headers::{LocalMember, NO_RECEIVER, StreamKind};
use crate::peer::members::report::{
    ClusterInfo, ClusterKey, ClusterMatch, ConfirmedBy, MembersReport,
};
use crate::state::cluster::identity::{Incarnation, Introduction, Nonce};
use crate::state::cluster::version::VersionProfile;
use crate::storage::roster::Roster;

/// A member as its directory records it, beside the flags of this start.
#[derive(Debug)]
pub(crate) struct Restarter {
    cluster: ClusterKey,
    pub(super) recorded: Member,
    peers: Vec<Member>,
    /// `-name`
    pub(super) name: String,
    /// The peer URLs in the flags, if they are new.
    new_urls: Option<Vec<Url>>,
    /// Set with `-auto-join`, with which a copy of this directory may have moved the member meanwhile.
    pub(crate) may_have_moved: bool,
}

impl Restarter {
    /// Returns `None` unless the `roster` has this member and a peer. A copy of a single member disturbs
    /// no cluster. `urls` are the peer URLs in the flags, if they have changed since the first start.
    pub(crate) fn new(roster: &Roster, name: &str, urls: Option<Vec<Url>>) -> Option<Self> {
        plant!(StartClone, return None);
        let mut peers = roster.members();
        let recorded = peers.remove(peers.iter().position(|it| it.id == roster.owner.member)?);
        let new_urls = urls.filter(|urls| !recorded.has_any_peer_url(urls));
        let cluster = ClusterKey { id: roster.owner.cluster, nonce: Some(roster.nonce) };
        (!peers.is_empty()).then(|| Self {
            cluster,
            recorded,
            peers,
            name: name.into(),
            new_urls,
            may_have_moved: false,
        })
    }

    /// Whether the flags have the recorded name, and move the member nowhere else.
    fn is_in_place(&self) -> bool {
        self.name == self.recorded.name && self.new_urls.is_none()
    }

    /// The new URLs, if the name is new too. With a name that is, or may be, a peer's, the directory
    /// was swapped instead, which the replica refuses.
    pub(super) fn moved_to(&self) -> Option<&[Url]> {
        let mut members = self.peers.iter().chain([&self.recorded]);
        let is_renamed = members.all(|it| it.has_started() && it.name != self.name);
        if is_renamed { self.new_urls.as_deref() } else { None }
    }

    pub(super) fn targets(&self, seen: &Observations) -> Vec<Target> {
        let asks_peers = self.may_have_moved || self.moved_to().is_some();
        let peers = self.peers.iter().filter(|_| asks_peers).flat_map(|peer| &peer.peer_urls);
        let mut targets = Vec::from_iter(peers.map(|url| (BootQuery::Members, url.clone())));
        if self.moved_to().is_none() {
            let listed = self.lists(seen).filter_map(|info| info.member(self.recorded.id));
            let own = listed.chain([&self.recorded]).flat_map(|member| &member.peer_urls);
            targets.extend(own.map(|url| (BootQuery::Identity, url.clone())));
        }
        targets
    }

    /// The responses of the peers in this cluster.
    fn lists<'a>(&self, seen: &'a Observations) -> impl Iterator<Item = &'a ClusterInfo> + use<'a> {
        let (cluster, running) =
            (self.cluster, seen.running(BootQuery::Members).map(|(_, info)| info));
        running.filter(move |info| info.compare(cluster) == ClusterMatch::Same)
    }

    pub(super) fn facts(&self, seen: &Observations) -> Facts {
        let has_moved_unannounced = self.moved_to().is_some_and(|urls| {
            // The ID of a removed member is of no use to a clone.
            self.lists(seen).all(|info| {
                info.member(self.recorded.id).is_some_and(|it| !it.has_any_peer_url(urls))
            })
        });
        Facts::Restart { own_url: self.own_url(seen), has_moved_unannounced }
    }

    fn own_url(&self, seen: &Observations) -> OwnUrl {
        let is_unheard = |query| seen.rows(query).any(|(_, report)| report.is_none());
        let awaits_list = self.may_have_moved && self.lists(seen).next().is_none();
        if self.original(seen).is_some() {
            OwnUrl::SameMember
        } else if is_unheard(BootQuery::Identity) || awaits_list && is_unheard(BootQuery::Members) {
            OwnUrl::Unheard
        } else {
            OwnUrl::Silent
        }
    }

    /// The own URL at which this member already runs. This process lists no members yet, so it cannot
    /// take its own response for another's.
    pub(super) fn original<'a>(&self, seen: &'a Observations) -> Option<&'a Url> {
        let is_same = |info: &ClusterInfo| {
            info.responder == Some(self.recorded.id)
                && info.compare(self.cluster) == ClusterMatch::Same
        };
        seen.running(BootQuery::Identity).find(|(_, info)| is_same(info)).map(|(url, _)| url)
    }
}

/// A member with a new `-force-new-cluster`.
#[derive(Debug)]
pub(crate) struct Forcer {
    pub(super) owner: LogOwner,
    cluster: ClusterKey,
    dial_headers: Vec<(String, String)>,
    /// The ordinary start that this one becomes if the peers have a quorum.
    fallback: Option<Restarter>,
    /// The member that was last listed at each URL.
    peers: BTreeMap<Url, MemberId>,
    /// The last response of each peer of this cluster. Later silence does not take it back.
    pub(super) survivors: BTreeMap<MemberId, ClusterInfo>,
    /// A peer that is being forced too.
    pub(super) rival: Option<MemberId>,
}

impl Forcer {
    pub(crate) fn new(
        owner: LogOwner,
        incarnation: Incarnation,
        nonce: Option<Nonce>,
        members: &[Member],
        fallback: Option<Restarter>,
    ) -> Self {
        let cluster = ClusterKey { id: owner.cluster, nonce };
        let fallback = fallback.filter(Restarter::is_in_place);
        let (peers, survivors) = Default::default();
        let local = LocalMember {
            member: owner.member,
            cluster_id: owner.cluster,
            personality: VersionProfile::UNDECIDED,
            cluster: &members.iter().cloned().collect(),
            said: Introduction {
                incarnation: Some(incarnation),
                nonce,
                release: Some(THIS_RELEASE),
                ..Introduction::default()
            },
            peers: &BTreeMap::new(),
        };
        let dial_headers = local.stream_headers(NO_RECEIVER);
        let mut forcer =
            Self { owner, cluster, dial_headers, fallback, peers, survivors, rival: None };
        forcer.add_peers(members);
        forcer
    }

    fn add_peers(&mut self, members: &[Member]) {
        for peer in members.iter().filter(|member| member.id != self.owner.member) {
            self.peers.extend(peer.peer_urls.iter().map(|url| (url.clone(), peer.id)));
        }
    }

    /// The own URLs come first, so that a quorum ends the start at once.
    pub(super) fn targets(&self, seen: &Observations) -> Vec<Target> {
        let mut targets = self
            .fallback
            .as_ref()
            .map(|it| it.targets(&Observations::default()))
            .unwrap_or_default();
        if targets.iter().all(|own| matches!(seen.reports.get(own), Some(Some(_)))) {
            let both = |url: &Url| {
                [BootQuery::Members, BootQuery::Confirmed].map(|query| (query, url.clone()))
            };
            targets.extend(self.peers.keys().flat_map(both));
        }
        // Wiped founders do not ask a member that was added later. They would form an empty cluster
        // unless it dials them, as it does while it runs.
        let may_be_empty = |url: &&Url| seen.running(BootQuery::Members).all(|(it, _)| it != *url);
        targets.extend(
            self.peers.keys().filter(may_be_empty).map(|url| (BootQuery::Dial, url.clone())),
        );
        targets
    }

    /// A request for a stream that every process refuses, but that makes this member known.
    pub(super) fn dial(&self, url: &Url, timeout: Duration) -> Call {
        let target = format!("{url}{}", StreamKind::Message.path(self.owner.member));
        Call { headers: self.dial_headers.clone(), ..Call::get(target, TlsRole::Peer, timeout) }
    }

    /// Whether a peer could prove by a nonce that it is in this cluster, but has not.
    const fn is_unproven(&self, info: &ClusterInfo) -> bool {
        self.cluster.nonce.is_some() && info.runs_quorate && info.nonce.is_none()
    }

    pub(super) fn remember(&mut self, url: &Url, report: &MembersReport) {
        if let MembersReport::Forcing(LogOwner { member, cluster }) = *report
            && cluster == self.owner.cluster
            && member != self.owner.member
        {
            self.rival = Some(member);
        }
        let Some(info) = report.running() else { return };
        let id = info.responder.unwrap_or_else(|| self.peers[url]);
        // A nonce settles the cluster of the peer's earlier response too.
        if info.nonce.is_some() && self.survivors.get(&id).is_some_and(|it| self.is_unproven(it)) {
            self.survivors.remove(&id);
        }
        if info.compare(self.cluster) == ClusterMatch::Other {
            return;
        }
        // Each peer is asked in two ways, and only one of them can be confirmed.
        if self.survivors.get(&id).is_none_or(|last| last.confirmed_by != ConfirmedBy::Quorum) {
            self.survivors.insert(id, info.clone());
        }
        self.add_peers(&info.members);
    }

    pub(super) fn facts(&self, seen: &Observations, has_listened: bool) -> Facts {
        let survivor = |(id, info): (&MemberId, &ClusterInfo)| {
            let claimed = Survivor {
                voter: info.can_vote.then_some(*id),
                voters: info.members.iter().filter(|it| !it.learner).map(|it| it.id).collect(),
                is_confirmed: info.confirmed_by == ConfirmedBy::Quorum,
            };
            if !self.is_unproven(info) {
                return claimed;
            }
            unproven_survivor(claimed, info.member(self.owner.member).is_some(), has_listened)
        };
        Facts::Force {
            own_url: self.fallback.as_ref().map_or(OwnUrl::Silent, |it| it.own_url(seen)),
            may_restart: self.fallback.is_some(),
            survivors: self.survivors.iter().map(survivor).collect(),
            is_peer_forced: self.rival.is_some(),
            has_listened: has_listened || self.peers.is_empty(),
        }
    }
}
