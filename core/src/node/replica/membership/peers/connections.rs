//! Tells the transport which peers to keep connections to.

use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::interface::Peer;
use crate::node::replica::context::Context;
use crate::state::cluster::Cluster;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Connections {
    peers: Vec<Peer>,
    /// The membership from which `peers` was derived.
    cluster: Option<Arc<Cluster>>,
}

impl Connections {
    /// Whether no update has happened since the start or the last reconnect.
    pub(crate) const fn are_closed(&self) -> bool {
        self.cluster.is_none()
    }

    /// Returns the peers if they have changed.
    pub(crate) fn update(&mut self, cx: &Context) -> Option<Vec<Peer>> {
        let cluster = cx.members();
        if self.cluster.as_ref().is_some_and(|known| Arc::ptr_eq(known, cluster)) {
            return None;
        }
        let others = cluster.iter().filter(|member| member.id != cx.owner.member);
        let peers: Vec<Peer> =
            others.map(|m| Peer { id: m.id, urls: m.peer_urls.clone() }).collect();
        self.cluster = Some(cluster.clone());
        (peers != self.peers).then(|| {
            self.peers.clone_from(&peers);
            peers
        })
    }
}
