//! Stops a founder whose cluster duplicates an earlier one, and keeps the origin file current.
//!
//! Founders that have all lost their data form their cluster again, unless a member that was added
//! later reaches them in time. That member keeps dialling them. Its request proves nothing, so a
//! founder asks for its member list, which shows whether it is in another cluster.
//!
//! Which of the two is the earlier one? A cluster forms only with a response from each founder's
//! address. So the process that has formed this one, and has had that address ever since, knows that
//! the other is older. It exits if a majority of the other runs, because both could then commit writes.
//! One forgotten machine stops nothing. Any later process may have the real data, on a volume that was
//! mounted late. In both cases, the founder only names the two clusters.
//!
//! A restore or a forced start replaces a cluster on purpose, so such a directory never asks.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::cmp::Ordering;

use serde::{Deserialize, Serialize};

use crate::base::disk::{DiskOps, OpResult};
use crate::base::failure::FailureKind;
use crate::base::http::call_error::CallError;
use crate::base::http::{Call, CallResponse};
use crate::base::id::{CallId, MemberId};
use crate::base::owner::Owner;
use crate::base::retry::Retry;
use crate::base::time::{Duration, Instant};
use crate::base::tls::TlsRole;
use crate::base::url::Url;
use crate::interface::{Effects, Exit};
use crate::node::boot::refusals;
use crate::node::replica::context::{Context, Start};
use crate::node::replica::durable_file::{DurableFile, DurableFileKind, WriteEvent};
use crate::peer::members::CONFIRM_QUERY;
use crate::peer::members::report::{
    ClusterInfo, ClusterKey, ClusterMatch, ConfirmedBy, MembersReport,
};
use crate::state::cluster::Cluster;
use crate::state::cluster::identity::Nonce;
use crate::state::cluster::list::describe_members;
use crate::storage::origin::{ClusterOrigin, DuplicateCluster, OriginKind};

const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a member of another cluster counts as running after a response. It keeps dialling.
const RIVAL_TIMEOUT: Duration = Duration::from_secs(10);

/// Limits the calls that unknown senders can cause.
const MAX_CALLS: usize = 16;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct OriginCheck {
    /// The recent calls: the sender, and for a finished call, when that sender may be asked again.
    calls: BTreeMap<CallId, (MemberId, Retry)>,
    /// The members of another cluster that have responded recently: when, and with which voters.
    rivals: BTreeMap<MemberId, (Instant, Vec<MemberId>)>,
    file: DurableFile,
    /// Whether this process has created the log.
    is_first_process: bool,
}

impl Default for OriginCheck {
    fn default() -> Self {
        let file = DurableFile::new(DurableFileKind::Origin, Retry::default());
        Self { calls: BTreeMap::new(), rivals: BTreeMap::new(), file, is_first_process: false }
    }
}

impl OriginCheck {
    /// Adopts the `stored` origin, and records whether this start has `-force-new-cluster`.
    pub(crate) fn load(&mut self, cx: &mut Context, stored: ClusterOrigin, start: Start) {
        self.is_first_process = start == Start::First;
        cx.origin = stored;
        let is_flag_left = cx.config.role.force_new_cluster;
        if is_flag_left || matches!(cx.origin.kind, OriginKind::Forced { .. }) {
            self.set_kind(cx, OriginKind::Forced { is_flag_left });
        }
    }

    fn set_kind(&mut self, cx: &mut Context, kind: OriginKind) {
        if cx.origin.kind != kind {
            cx.origin.kind = kind;
            self.file.mark_dirty();
        }
    }

    /// Requests the member list of an unknown sender that has this cluster's ID.
    pub(crate) fn handle_contact(
        &mut self,
        cx: &Context,
        from: MemberId,
        urls: &[Url],
        fx: &mut Effects<'_>,
    ) {
        self.calls.retain(|_, (_, retry)| !retry.is_due(cx.now));
        let is_founder = matches!(cx.origin.kind, OriginKind::Formed { .. });
        let was_asked = self.calls.values().any(|(sender, _)| *sender == from);
        plant!(IgnoreEarlierCluster, return);
        if !is_founder || was_asked || !cx.mode().is_pure() {
            return;
        }
        // A confirmed list shows a majority that cannot reach this founder. Without a leader, only the
        // plain one comes in time.
        let both = |url| [format!("{url}/members"), format!("{url}/members?{CONFIRM_QUERY}")];
        for url in urls.iter().flat_map(both).take(MAX_CALLS - self.calls.len()) {
            let call = fx.http_for(Owner::Origin, Call::get(url, TlsRole::Peer, CALL_TIMEOUT));
            self.calls.insert(call, (from, Retry::default()));
        }
    }

    /// Returns the sender and a warning, if it is in another cluster to which this one does not yield.
    pub(crate) fn handle_response(
        &mut self,
        cx: &mut Context,
        call: CallId,
        result: &Result<CallResponse, CallError>,
    ) -> Option<(MemberId, String)> {
        let (sender, retry) = self.calls.get_mut(&call)?;
        retry.schedule(cx.now);
        let sender = *sender;
        let OriginKind::Formed { .. } = cx.origin.kind else { return None };
        let report = MembersReport::of(result);
        let remote = report.running().filter(|remote| remote.cluster == cx.owner.cluster)?;
        let local = &cx.state.cluster;
        let rival = find_rival(local, sender, remote)?;
        let has_majority = self.record_rival(cx.now, cx.config.peer_slack(), rival, remote);
        let other_members = describe_members(&remote.members);
        let local_members = describe_members(&local.iter().cloned().collect::<Vec<_>>());
        let is_later = self.is_first_process;
        plant!(YieldAfterRestart, let is_later = true);
        if is_later && has_majority {
            let id = cx.owner.cluster.to_string();
            let clusters = DuplicateCluster { id, earlier_members: other_members, local_members };
            self.set_kind(cx, OriginKind::Duplicate(clusters));
            return None;
        }
        // The text must not change with each write, because each new text is logged.
        let local_revision = cx.state.keys.as_image().revision();
        let revisions = match remote.revision.map(|it| it.cmp(&local_revision)) {
            Some(Ordering::Less) => ", and a lower revision",
            Some(Ordering::Greater) => ", and a higher revision",
            Some(Ordering::Equal) | None => "",
        };
        let cause = format!(
            "two clusters have the ID {}. This one{} has the members {local_members}; the other{} has \
             {other_members}{revisions}. Compare their data, and stop the members of one of them",
            cx.owner.cluster,
            Nonce::describe_age(local.nonce),
            Nonce::describe_age(remote.nonce)
        );
        Some((sender, cause))
    }

    /// Returns whether a majority of the `remote` cluster now runs.
    fn record_rival(
        &mut self,
        now: Instant,
        slack: Duration,
        id: MemberId,
        remote: &ClusterInfo,
    ) -> bool {
        self.rivals.retain(|_, (at, _)| now.since(*at) < RIVAL_TIMEOUT + slack * 2);
        let voters = remote.members.iter().filter(|it| !it.learner).map(|it| it.id);
        self.rivals.insert(id, (now, voters.collect()));
        // A removed member may still list itself, so all lists must agree.
        let has_majority = self.rivals.values().all(|(_, voters)| {
            voters.iter().filter(|id| self.rivals.contains_key(id)).count() * 2 > voters.len()
        });
        has_majority || remote.confirmed_by == ConfirmedBy::Quorum
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.file.deadline()
    }

    /// Writes the file again, because it is damaged or outdated.
    pub(crate) fn rewrite(&mut self) {
        self.file.mark_dirty();
    }

    pub(crate) fn write_if_due(&mut self, cx: &Context, ops: &mut DiskOps) {
        if self.file.is_due(cx.now) {
            self.file.begin(ops, |ops| cx.origin.write(ops));
        }
    }

    /// A duplicate exits only at the end of a write, so that no restart serves it. It exits after a
    /// failed write too, because it must not serve in the meantime either.
    pub(crate) fn handle_disk(&mut self, cx: &mut Context, done: &OpResult, ops: &mut DiskOps) {
        if self.file.handle_disk(cx, done, ops) != WriteEvent::Progress
            && let OriginKind::Duplicate(clusters) = &cx.origin.kind
        {
            let refusal = refusals::duplicate_cluster(clusters, &cx.config);
            cx.exit = Some(Exit::refused_as(refusal, FailureKind::SecondCluster));
        }
    }
}

/// The member that has sent a response, if that shows another cluster with the ID of the `local` one.
fn find_rival(local: &Cluster, sender: MemberId, remote: &ClusterInfo) -> Option<MemberId> {
    let sender = remote.member(remote.responder.unwrap_or(sender))?;
    let is_known = local.members.contains_key(&sender.id) || local.removed.contains(&sender.id);
    let is_other_cluster =
        match remote.compare(ClusterKey { id: remote.cluster, nonce: local.nonce }) {
            ClusterMatch::Same => false,
            ClusterMatch::Other => true,
            // A new member of the local cluster applies the nonce before its own client URLs.
            ClusterMatch::Unproven => sender.has_started(),
        };
    (is_other_cluster && !is_known).then_some(sender.id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::member::Member;
    use crate::state::cluster::json;

    fn member(id: u64, has_started: bool) -> Member {
        let (name, peer_urls) = Default::default();
        let client_urls = Vec::from_iter(has_started.then(|| "http://h:1".into()));
        Member { id: MemberId(id), name, peer_urls, client_urls, learner: false }
    }

    /// The response of a cluster with the members 1 to `size`.
    fn remote(size: u64, nonce: Option<u8>, has_started: bool) -> ClusterInfo {
        let members = Vec::from_iter((1..=size).map(|id| member(id, has_started)));
        let headers = [("x-etcd-cluster-id".into(), "1".into())].into();
        let response =
            CallResponse { status: 200, headers, body: json::encode_members(&members).into() };
        let mut info = MembersReport::parse(&response).running().unwrap().clone();
        info.nonce = nonce.map(|byte| Nonce::new(&[byte; 32]));
        info
    }

    #[test]
    fn sole_founder_recognizes_only_another_cluster() {
        let local = Cluster {
            nonce: Some(Nonce::new(&[1; 32])),
            ..[member(1, true)].into_iter().collect()
        };
        let is_rival = |size, nonce, has_started| {
            find_rival(&local, MemberId(size), &remote(size, nonce, has_started)).is_some()
        };
        assert!(is_rival(2, Some(2), true));
        assert!(is_rival(2, None, true), "the sender runs etcd");
        assert!(!is_rival(2, Some(1), true), "the founder lags");
        assert!(!is_rival(2, None, false), "the sender has just joined");
        assert!(!is_rival(1, Some(2), true), "the sender is a copy of the founder");
    }

    #[test]
    fn founder_yields_only_to_a_majority_that_runs_at_one_time() {
        let (mut check, remote) = (OriginCheck::default(), remote(3, Some(2), true));
        for (second, id, yields) in [(0, 2, false), (1, 2, false), (60, 3, false), (61, 2, true)] {
            let now = Instant::default() + Duration::from_secs(second);
            assert_eq!(check.record_rival(now, Duration::ZERO, MemberId(id), &remote), yields);
        }
    }
}
