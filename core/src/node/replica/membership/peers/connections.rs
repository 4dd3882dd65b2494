//! Tells the transport which peers to keep connections to: the members, and those that are leaving.
//!
//! A member learns of its removal later than the leader, and has accepted calls meanwhile. So the
//! leader keeps replicating to it while it drains, as to a learner. It counts in no quorum. Its peers
//! refuse it any new connection, so only the process that was running at the removal is served.

use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::id::MemberId;
use crate::base::time::Instant;
use crate::interface::Peer;
use crate::node::replica::context::Context;
use crate::raft::{MemberChange, ReplicationMode};
use crate::state::cluster::Cluster;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Connections {
    peers: Vec<Peer>,
    /// The membership from which `peers` was derived.
    cluster: Option<Arc<Cluster>>,
    /// The removed members that this leader still serves, each with the end of its drain.
    leaving: Vec<(Peer, Instant)>,
    /// Whether one of them has left since the last update.
    has_dismissed: bool,
}

impl Connections {
    /// Whether no update has happened since the start or the last reconnect.
    pub(crate) const fn are_closed(&self) -> bool {
        self.cluster.is_none()
    }

    /// Records that all connections are being closed. The next update opens them again.
    pub(crate) fn close(&mut self, cx: &mut Context) {
        self.dismiss(cx, |_, _, _| true);
        *self = Self::default();
    }

    /// Returns the peers if they have changed.
    pub(crate) fn update(&mut self, cx: &Context) -> Option<Vec<Peer>> {
        let cluster = cx.members();
        let is_same = self.cluster.as_ref().is_some_and(|known| Arc::ptr_eq(known, cluster));
        if !core::mem::take(&mut self.has_dismissed) && is_same {
            return None;
        }
        let others = cluster.iter().filter(|member| member.id != cx.owner.member);
        let others = others.map(|m| Peer { id: m.id, urls: m.peer_urls.clone() });
        let peers = Vec::from_iter(others.chain(self.leaving.iter().map(|(peer, _)| peer.clone())));
        self.cluster = Some(cluster.clone());
        (peers != self.peers).then(|| {
            self.peers.clone_from(&peers);
            peers
        })
    }

    /// Puts a change of the members into effect in Raft.
    pub(crate) fn apply_change(&mut self, cx: &mut Context, change: MemberChange) {
        plant!(DropRemovedAtOnce, return cx.raft.change_conf(change));
        if let MemberChange::Remove(id) = change
            && cx.mode().is_pure()
            && cx.links.has_stream(id)
            && is_following(cx, id)
            && let Some(peer) = self.peers.iter().find(|peer| peer.id == id)
        {
            self.leaving.push((peer.clone(), cx.now + cx.config.election_timeout));
            cx.raft.remove_but_replicate(id);
        } else {
            cx.raft.change_conf(change);
        }
    }

    /// Whether a removed member is still served.
    pub(crate) fn is_leaving(&self, id: MemberId) -> bool {
        self.leaving.iter().any(|(peer, _)| peer.id == id)
    }

    /// Stops serving the removed members whose time is up. Heartbeats wake the leader for that.
    pub(crate) fn dismiss_overdue(&mut self, cx: &mut Context) {
        self.dismiss(cx, |cx, id, until| cx.now >= until || !is_following(cx, id));
    }

    /// Stops serving a removed member that has closed a stream. Its successor may get its address.
    pub(crate) fn handle_closed_stream(&mut self, cx: &mut Context, peer: MemberId) {
        self.dismiss(cx, |_, id, _| id == peer);
    }

    fn dismiss(&mut self, cx: &mut Context, is_due: impl Fn(&Context, MemberId, Instant) -> bool) {
        while let Some(at) = self.leaving.iter().position(|(it, until)| is_due(cx, it.id, *until)) {
            let (peer, _) = self.leaving.remove(at);
            cx.raft.change_conf(MemberChange::Remove(peer.id));
            self.has_dismissed = true;
        }
    }
}

/// Whether this member leads, and the peer needs no snapshot. It need not have responded yet: a leader
/// hands over for its own removal, which its successor may commit before it has heard from all peers.
fn is_following(cx: &Context, peer: MemberId) -> bool {
    cx.raft.follower_status(peer).is_some_and(|it| it.feed != ReplicationMode::Snapshot)
}
