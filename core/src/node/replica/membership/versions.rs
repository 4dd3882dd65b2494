//! Tracks the versions of the members. The leader polls them, and raises the cluster version.

mod release;
mod upgrade;

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;

use serde::{Deserialize, Serialize};

use crate::base::http::{Call, CallResponse};
use crate::base::id::{CallId, MemberId};
use crate::base::owner::Owner;
use crate::base::time::{Duration, Instant};
use crate::base::tls::TlsRole;
use crate::interface::Effects;
use crate::node::replica::context::Context;
use crate::peer::hash::HASH_MATCHED_HEADER;
use crate::state::cluster::Cluster;
use crate::state::cluster::entry::ClusterEntry;
use crate::state::cluster::identity::Introduction;
use crate::state::cluster::version::{Version, VersionProfile};

/// How often the leader polls the versions of its peers.
const POLL_INTERVAL: Duration = Duration::from_secs(4);

/// The poll interval while the cluster has no version.
const FAST_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// How long the leader waits for all responses before it chooses the lowest possible version.
const DECISION_TIMEOUT: Duration = Duration::from_secs(4);

const VERSION_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Versions {
    /// Whether a peer has reported an etcd version before 3.0.
    has_v2_peer: bool,
    poll_due: Instant,
    poll: VersionPoll,
    /// Since when this member has led a cluster without a version.
    undecided_since: Option<Instant>,
    /// The terms in which this member last proposed each of the two upgrades.
    nonce_term: Option<u64>,
    enable_v3_term: Option<u64>,
}

/// One round of `GET /version` requests to all peers.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct VersionPoll {
    calls: BTreeMap<CallId, MemberId>,
    lowest: Option<Version>,
    failed: bool,
}

impl Versions {
    pub(crate) fn new(poll_due: Instant) -> Self {
        Self { poll_due, ..Self::default() }
    }

    /// Records the version that a peer has announced.
    pub(crate) fn record_peer(&mut self, cx: &mut Context, intro: Introduction) {
        if !self.has_v2_peer && intro.server.is_some_and(release::is_v2) {
            self.has_v2_peer = true;
            cx.view_dirty = true;
        }
    }

    pub(crate) const fn next_poll(&self) -> Instant {
        self.poll_due
    }

    pub(crate) const fn stop_monitoring(&mut self) {
        self.undecided_since = None;
    }

    /// Polls the versions of the peers, if that is due. Only the leader calls this. The
    /// responses also tell whether the peers can lead, which `is_urgent` if one of them should.
    pub(crate) fn monitor(&mut self, cx: &mut Context, is_urgent: bool, fx: &mut Effects<'_>) {
        if cx.state.cluster.version.is_none() && self.undecided_since.is_none() {
            self.undecided_since = Some(cx.now);
            self.poll_due = cx.now;
        }
        let timeout = VERSION_TIMEOUT + cx.config.peer_slack();
        if is_urgent {
            self.poll_due = self.poll_due.min(cx.now + timeout);
        }
        if cx.now < self.poll_due {
            return;
        }
        let undecided = cx.state.cluster.version.is_none();
        if undecided {
            self.end_poll(cx);
        }
        let interval = if undecided {
            FAST_POLL_INTERVAL + cx.config.peer_slack() / 2
        } else {
            POLL_INTERVAL.max(timeout)
        };
        self.poll_due = cx.now + interval;
        if cx.other_members().any(|member| cx.awaits_hash_match(member)) {
            self.poll_due = self.poll_due.min(cx.now + timeout);
        }
        let local = self.profile(cx).server;
        self.lower_version(cx);
        self.poll = VersionPoll { lowest: Some(local), ..VersionPoll::default() };
        for member in cx.other_members() {
            let Some(url) = cx.current_url(member.id) else { continue };
            let request = Call::get(format!("{url}/version"), TlsRole::Peer, VERSION_TIMEOUT);
            self.poll.calls.insert(fx.http_for(Owner::Versions, request), member.id);
        }
        self.decide_version(cx);
    }

    /// Counts the pending calls as failed. The fast interval is shorter than their timeout, so a
    /// silent peer would otherwise prevent every decision.
    fn end_poll(&mut self, cx: &mut Context) {
        while let Some(&call) = self.poll.calls.keys().next() {
            self.handle_response(cx, call, None);
        }
    }

    /// Lowers a cluster version that is above this member's own, as after an import or a migration.
    /// The peers' versions cannot raise the minimum, so this works while some of them are down.
    fn lower_version(&self, cx: &mut Context) {
        plant!(KeepImportedVersion, return);
        let local = self.profile(cx).cluster;
        if !cx.is_migrating() && cx.cluster_version().is_some_and(|current| current > local) {
            propose_version(cx, local);
        }
    }

    /// Handles the result of a poll: its successful response, if any. Returns the peer, unless the
    /// call was abandoned.
    pub(crate) fn handle_response(
        &mut self,
        cx: &mut Context,
        call: CallId,
        response: Option<&CallResponse>,
    ) -> Option<MemberId> {
        let peer = self.poll.calls.remove(&call)?;
        let confirmation = response.and_then(|response| response.header(HASH_MATCHED_HEADER));
        cx.record_confirmation(peer, confirmation.is_some());
        match response.and_then(|response| parse_version(&response.body)) {
            Some(version) => {
                let lowest = Some(self.poll.lowest.map_or(version, |lowest| lowest.min(version)));
                plant!(IgnorePeerVersions, let lowest = self.poll.lowest);
                self.poll.lowest = lowest;
            }
            None => self.poll.failed = true,
        }
        self.decide_version(cx);
        Some(peer)
    }

    /// Once all peers have responded, raises the cluster version to the lowest member version.
    fn decide_version(&self, cx: &mut Context) {
        let VersionPoll { calls, lowest, failed } = &self.poll;
        if !calls.is_empty() || !cx.raft.leads() {
            return;
        }
        let timed_out = self
            .undecided_since
            .is_some_and(|since| cx.now.since(since) >= DECISION_TIMEOUT + cx.config.peer_slack());
        let wanted = match (lowest, failed) {
            // The migration may have finished since the poll began.
            (Some(lowest), false) => lowest.without_patch().min(self.profile(cx).cluster),
            (_, true) if timed_out => VersionProfile::among(self.etcd_release(cx)).min_cluster,
            _ => return,
        };
        if cx.cluster_version().is_none_or(|current| current < wanted) {
            propose_version(cx, wanted);
        }
    }
}

fn cluster_version(cluster: &Cluster) -> Option<Version> {
    cluster.version.as_deref().and_then(Version::parse)
}

fn propose_version(cx: &mut Context, version: Version) {
    cx.propose_record(ClusterEntry::Version(format!("{version}")));
}

/// The server's version in the body of `GET /version`.
fn parse_version(body: &[u8]) -> Option<Version> {
    #[derive(Deserialize)]
    struct Body {
        etcdserver: String,
    }
    let body: Body = serde_json::from_slice(body).ok()?;
    Version::parse(&body.etcdserver)
}
