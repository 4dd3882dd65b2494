//! Members that contact this one before it forms, and are not on its list.
//!
//! The cluster ID is derived from the list. So a member that has this cluster ID, but is not on the
//! list, was added after the cluster had formed. Perhaps no other member still has the data.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::{ClusterFormation, PeerState};
use crate::base::http::CallResponse;
use crate::base::id::MemberId;
use crate::base::time::Instant;
use crate::peer::members::UNLISTED_HEADER;

/// How many such members are remembered at most. One is enough to wait.
const MAX_UNLISTED: usize = 16;

/// Why this answer blocks forming, if it does. It does not block a late start, after others have
/// formed the cluster.
pub(super) fn unlisted_cause(response: &CallResponse) -> Option<String> {
    let members = response.header(UNLISTED_HEADER).filter(|members| !members.is_empty())?;
    Some(format!("{members} contacted it without being on the list"))
}

/// The same for a contact with this member, and what to do.
fn local_contact_cause() -> String {
    "it contacted this member for the same cluster, but is not on the list: it was added after \
     that cluster had formed, and may be the last member with its data. To join that cluster, \
     start this member with -initial-cluster-state existing. If that cluster has no quorum, start \
     the other member with -force-new-cluster. To give up its data, stop the other member and \
     start this one again"
        .into()
}

impl ClusterFormation {
    /// A member of the same cluster has contacted this one.
    pub fn record_contact(&mut self, from: MemberId) {
        let listed = from == self.local.member.id || self.peers.contains_key(&from);
        if !listed && self.unlisted.len() < MAX_UNLISTED {
            self.unlisted.insert(from);
        }
    }

    /// The members that have done so and are not on the list.
    pub const fn unlisted(&self) -> &BTreeSet<MemberId> {
        &self.unlisted
    }

    /// Whether this member has listened long enough, and no unlisted member has contacted it or the
    /// others.
    pub(super) fn may_form(&self, now: Instant) -> bool {
        let reported = || self.peers.values().any(|peer| peer.unlisted.is_some());
        self.peers.is_empty() || self.unlisted.is_empty() && !reported() && now >= self.listen_until
    }

    /// The unlisted members that block forming, for a report; none once others have formed the
    /// cluster.
    pub(super) fn blockers(&self) -> Vec<(String, String)> {
        if self.is_late() {
            return Vec::new();
        }
        let local = self.unlisted.iter().map(|id| (id.to_string(), local_contact_cause()));
        let ready = self.peers.values().filter(|peer| peer.state == PeerState::Ready);
        let remote = ready.filter_map(|peer| Some((peer.name.clone(), peer.unlisted.clone()?)));
        remote.chain(local).collect()
    }
}
