//! Blocks cluster formation after a contact from an *unlisted* member: one that is not in the
//! initial cluster (the list).
//!
//! The cluster ID is derived from the list. So an unlisted member with this cluster ID was added
//! after the cluster had formed. It may be the last member that has the data.
//!
//! A restore changes the cluster ID, and so does a change to the list. So a founder with `-auto-join`
//! also waits while a member of another cluster dials it, unless that caller has another token. A sole
//! founder has no peer that could object, so it waits for any caller.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::{ClusterFormation, FormingPeer, PeerState};
use crate::base::http::CallResponse;
use crate::base::id::MemberId;
use crate::base::member::Member;
use crate::base::time::{Duration, Instant};
use crate::base::url::Url;
use crate::peer::members::UNLISTED_HEADER;

/// The maximum number of unlisted members to remember. One is enough to block formation.
const MAX_UNLISTED: usize = 16;

/// How long a founder waits after a call from another cluster. That covers a dial that times out, and a
/// slow one after it. `slack` is [`Config::peer_slack`](crate::Config::peer_slack).
pub(in crate::node::boot) fn caller_timeout(slack: Duration) -> Duration {
    Duration::from_secs(3) + slack * 2
}

/// Why this response blocks formation, if it does. It never blocks a member that starts after its
/// peers have formed the cluster.
pub(super) fn unlisted_cause(response: &CallResponse) -> Option<String> {
    let members = response.header(UNLISTED_HEADER).filter(|members| !members.is_empty())?;
    Some(format!("{members} contacted it without being on the list"))
}

/// The cause and the remedies, if an unlisted member has contacted this member itself.
const LOCAL_CONTACT_CAUSE: &str = "it contacted this member for the same cluster, but is not on \
    the list: it was added after that cluster had formed, and may be the last member with its \
    data. To join that cluster, start this member with -initial-cluster-state existing. If that \
    cluster has no quorum, start the other member with -force-new-cluster. To discard its data, \
    stop the other member and start this one again";

/// The same, for a member with another cluster ID.
const FOREIGN_CALL_CAUSE: &str = "dials this address for a cluster with another ID, as after a \
    restore. If this member was in that cluster and has lost its data, start it with 'quorate join \
    -replace'. If that cluster has an outdated address, remove that member from it, or from the \
    caller's -initial-cluster. If it has no quorum, first start the caller with \
    -force-new-cluster, or stop it to discard its data";

impl ClusterFormation {
    /// Records that a member with the same cluster ID has contacted this member.
    pub fn record_contact(&mut self, from: MemberId) {
        let listed = from == self.local.member.id || self.poll.peers().contains_key(&from);
        if !listed && self.unlisted.len() < MAX_UNLISTED {
            self.unlisted.insert(from);
        }
    }

    /// Like [`Self::record_contact`]. Also polls an unlisted member, if its `peer_urls` are known.
    pub(crate) fn record_contact_at(&mut self, now: Instant, id: MemberId, peer_urls: Vec<Url>) {
        self.record_contact(id);
        if self.unlisted.contains(&id) && !peer_urls.is_empty() && !self.is_late() {
            let (name, client_urls) = Default::default();
            let member = Member { id, name, peer_urls, client_urls, learner: false };
            self.poll.add_due(id, FormingPeer::added(member), now);
        }
    }

    /// Records a call from a member of another cluster. `may_share_token` is false if the caller has
    /// stated another one, and without `-auto-join`, which alone can ask it.
    pub(in crate::node::boot) fn record_foreign_call(
        &mut self,
        now: Instant,
        from: MemberId,
        urls: &[Url],
        may_share_token: bool,
    ) {
        if !(may_share_token || self.is_sole_founder()) || planted!(IgnoreForeignCall) {
            if self.callers.remove(&from).is_some() && self.callers.is_empty() {
                self.callers_until = now;
            }
            return;
        }
        self.callers_until = now + caller_timeout(self.slack);
        if self.callers.len() < MAX_UNLISTED {
            self.callers.insert(from, Vec::from_iter(urls.iter().map(Url::to_string)).join(","));
        }
    }

    fn is_sole_founder(&self) -> bool {
        self.poll.peers().values().all(|peer| peer.added)
    }

    /// The members whose contacts or calls block formation. The other founders must wait for them too.
    pub(in crate::node::boot) fn obstacles(&self) -> BTreeSet<MemberId> {
        self.unlisted.iter().chain(self.callers.keys()).copied().collect()
    }

    /// The members that have contacted this member, but are not on the list.
    pub const fn unlisted(&self) -> &BTreeSet<MemberId> {
        &self.unlisted
    }

    /// Whether the listen time is over, and no unlisted member has contacted any listed member.
    pub(super) fn may_form(&self, now: Instant) -> bool {
        let reported = || self.poll.peers().values().any(|peer| peer.unlisted_cause.is_some());
        if planted!(FormAloneAtOnce) && self.poll.peers().is_empty() {
            return true;
        }
        let is_contacted = !self.unlisted.is_empty() || now < self.callers_until || reported();
        self.have_all_listened(now) && !is_contacted
    }

    /// Whether the report names a contact from an unlisted member, which shows that a cluster exists.
    pub(in crate::node::boot) fn is_blocked_by_unlisted(&self) -> bool {
        !self.blockers().is_empty()
    }

    /// Whether a caller blocks this member whatever its token, which a search cannot explain.
    pub(in crate::node::boot) fn is_blocked_by_any_caller(&self) -> bool {
        self.is_sole_founder() && !self.callers.is_empty()
    }

    /// The unlisted contacts that block formation, for a report. Empty for a late member.
    pub(super) fn blockers(&self) -> Vec<(String, String)> {
        if self.is_late() {
            return Vec::new();
        }
        let local = self.unlisted.iter().map(|id| (id.to_string(), LOCAL_CONTACT_CAUSE.into()));
        let ready = self.poll.peers().values().filter(|peer| peer.state == PeerState::Ready);
        let remote =
            ready.filter_map(|peer| Some((peer.name.clone(), peer.unlisted_cause.clone()?)));
        let callers = self.callers.iter().map(|(id, urls)| {
            (id.to_string(), format!("it is at {urls}, and {FOREIGN_CALL_CAUSE}"))
        });
        remote.chain(local).chain(callers).collect()
    }
}
