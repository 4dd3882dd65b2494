//! Which peers the transport keeps connections to.

use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::id::MemberId;
use crate::interface::Peer;
use crate::state::cluster::Cluster;

/// The peers that the transport knows.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Connections {
    /// The members, as this one was told when it joined.
    join_members: Arc<Cluster>,
    peers: Vec<Peer>,
    /// The membership from which the peers were taken.
    cluster: Option<Arc<Cluster>>,
}

impl Connections {
    pub(super) fn new(join_members: Cluster) -> Self {
        Self { join_members: Arc::new(join_members), peers: Vec::new(), cluster: None }
    }

    /// The members as far as this one knows. Until its own addition has come through the log, these
    /// are the members that it was told when it joined.
    pub(super) fn members<'a>(
        &'a self,
        cluster: &'a Arc<Cluster>,
        local: MemberId,
    ) -> &'a Arc<Cluster> {
        let is_listed = cluster.members.contains_key(&local) || cluster.removed.contains(&local);
        if is_listed || self.join_members.members.is_empty() { cluster } else { &self.join_members }
    }

    /// The peers, if they have changed.
    pub(super) fn update(&mut self, cluster: &Arc<Cluster>, local: MemberId) -> Option<Vec<Peer>> {
        let cluster = self.members(cluster, local);
        if self.cluster.as_ref().is_some_and(|known| Arc::ptr_eq(known, cluster)) {
            return None;
        }
        let cluster = cluster.clone();
        let others = cluster.iter().filter(|member| member.id != local);
        let peers: Vec<Peer> =
            others.map(|m| Peer { id: m.id, urls: m.peer_urls.clone() }).collect();
        self.cluster = Some(cluster);
        (peers != self.peers).then(|| {
            self.peers.clone_from(&peers);
            peers
        })
    }

    /// Ends all connections. The next update makes them anew.
    pub(super) fn reset(&mut self) -> Vec<Peer> {
        self.cluster = None;
        self.peers.clear();
        Vec::new()
    }
}
