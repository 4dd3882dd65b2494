//! The reading of the observations by a member that has never had a peer, but whose list names others.
//!
//! A package may start each machine before it is configured, and a restore may lack the list. Each
//! machine then has a cluster of its own, while the clients take all of them for one.

use alloc::vec::Vec;

use super::observations::{BootQuery, Observations, Target};
use crate::base::id::{ClusterId, LogOwner};
use crate::base::member::Member;
use crate::base::status::LoneStart;
use crate::base::url::Url;
use crate::config::Config;
use crate::node::boot::decision::facts::{Facts, ListedPeer};
use crate::node::boot::directory::restore::LoadedMember;
use crate::peer::join::process_id;
use crate::peer::members::report::{ClusterInfo, ClusterKey, ClusterMatch, MembersReport};
use crate::raft::EntryKind;
use crate::state::cluster::identity::Nonce;
use crate::state::cluster::list::InitialCluster;
use crate::state::entry::conf_change::ConfChange;
use crate::state::has_keys;
use crate::state::machine::State;

/// Such a member, as of the end of its log.
#[derive(Debug)]
pub(crate) struct LoneMember {
    pub(crate) local: Member,
    pub(crate) cluster: ClusterId,
    pub(crate) nonce: Option<Nonce>,
    pub(crate) start: LoneStart,
    listed: Vec<Url>,
}

impl LoneMember {
    /// Returns `None` if the list names no other member, or if the member has ever had a peer.
    pub(crate) fn of(config: &Config, loaded: &LoadedMember) -> Option<Self> {
        let listed = listed_peer_urls(config);
        if listed.is_empty() {
            return None;
        }
        let state = lone_state(loaded)?;
        Some(Self {
            local: state.cluster.members.get(&loaded.owner.member)?.clone(),
            cluster: loaded.owner.cluster,
            nonce: state.cluster.nonce,
            start: LoneStart {
                process: process_id(&config.entropy),
                has_keys: has_keys(state.keys.as_image(), state.store.as_image()),
            },
            listed,
        })
    }

    pub(crate) const fn owner(&self) -> LogOwner {
        LogOwner { member: self.local.id, cluster: self.cluster }
    }

    pub(super) fn targets(&self) -> Vec<Target> {
        self.listed.iter().map(|url| (BootQuery::Members, url.clone())).collect()
    }

    /// Members that began with the same defaults, backup or machine image have the same IDs, and may have
    /// the same nonce. So a response under this member's ID is another cluster's, unless this very process
    /// has sent it. Under another ID, it may come from a peer that an older copy of this directory lacks.
    fn is_other_cluster(&self, info: &ClusterInfo) -> bool {
        let has_own_id = info.responder == Some(self.local.id);
        let key = ClusterKey { id: self.cluster, nonce: self.nonce };
        info.process.as_ref() != Some(&self.start.process)
            && (has_own_id || info.compare(key) == ClusterMatch::Other)
    }

    pub(super) fn facts(&self, seen: &Observations) -> Facts {
        let peer =
            |(_, report): (_, Option<&MembersReport>)| match report.map(MembersReport::running) {
                None => ListedPeer::Unheard,
                Some(Some(info)) if self.is_other_cluster(info) => {
                    ListedPeer::OtherCluster { may_have_keys: info.may_have_keys }
                }
                Some(_) => ListedPeer::NoOtherCluster,
            };
        let peers = seen.rows(BootQuery::Members).map(peer).collect();
        Facts::Alone { peers, has_keys: self.start.has_keys }
    }
}

/// The URLs in `-initial-cluster`, without this member's. A malformed list has none.
pub(crate) fn listed_peer_urls(config: &Config) -> Vec<Url> {
    let list = config.given_initial_cluster().and_then(|list| InitialCluster::parse(list).ok());
    let own = config.bootstrap().map(|it| it.advertise_peer_urls).unwrap_or_default();
    let others =
        list.iter().flat_map(InitialCluster::iter).filter(|(name, _)| *name != config.name);
    others.flat_map(|(_, urls)| urls).filter(|url| !own.contains(url)).cloned().collect()
}

/// The state at the end of the log, unless that has or had another member. The only voter commits
/// every entry that it has.
fn lone_state(loaded: &LoadedMember) -> Option<State> {
    let LoadedMember { owner, restored, log, join_members, .. } = loaded;
    let entries = || (log.base().index + 1..=log.last().index).filter_map(|index| log.get(index));
    let mut changes = entries().filter(|entry| entry.kind == EntryKind::ConfChange);
    let cluster = &restored.state.cluster;
    // This comes first, so that no other member pays for applying its log twice.
    if !join_members.is_empty()
        || !cluster.removed.is_empty()
        || cluster.iter().any(|member| member.id != owner.member)
        || changes
            .any(|it| ConfChange::decode(it.data.clone()).is_ok_and(|it| it.node != owner.member))
    {
        return None;
    }
    let mut state = restored.state.clone();
    for entry in entries() {
        // The replica fails at the same entry, and names the cause.
        state.apply(entry.clone(), |_, _, _| false).ok()?;
    }
    Some(state)
}
