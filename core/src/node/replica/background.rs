//! What a member does without a request: it publishes its name and client URLs. As the leader it
//! also removes expired keys, keeps the version of the cluster, and promotes learners.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Replica, request_timeout};
use crate::base::http::{Call, CallResponse};
use crate::base::id::{CallId, MemberId};
use crate::base::time::{Duration, Instant, Now};
use crate::base::timer::Timer;
use crate::base::tls::TlsRole;
use crate::interface::{Effects, Output};
use crate::raft::Integrity;
use crate::state::cluster::json::Attributes;
use crate::state::cluster::record::{VERSION_KEY, attributes_path};
use crate::state::cluster::version::{Version, VersionProfile};
use crate::state::v2::store::{Command, Verb};

/// How often the leader asks the others for their version.
const POLL_INTERVAL: Duration = Duration::from_secs(4);

/// How often it asks while the cluster has no version.
const FAST_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// How long the leader waits for all answers before it decides for the lowest possible version.
const DECISION_TIMEOUT: Duration = Duration::from_secs(4);

/// The timeout of a request for a member's version.
const VERSION_TIMEOUT: Duration = Duration::from_secs(1);

/// What a member must do, and when.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct BackgroundWork {
    /// The request that published this member, and the term in which it was proposed.
    publication: Option<(u64, u64)>,
    publish_due: Option<Instant>,
    poll_due: Instant,
    /// Since when this member leads without a version of the cluster.
    undecided_since: Option<Instant>,
    poll: VersionPoll,
}

/// A round of requests for the versions of the others.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct VersionPoll {
    calls: BTreeMap<CallId, MemberId>,
    lowest: Option<Version>,
    failed: bool,
}

impl BackgroundWork {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            publication: None,
            publish_due: Some(now),
            poll_due: now,
            undecided_since: None,
            poll: VersionPoll::default(),
        }
    }

    /// Publishes again after a snapshot has replaced the state. The entry that published this
    /// member may be part of the snapshot, and would then not come back.
    pub(super) fn retry_publish(&mut self, now: Instant) {
        if self.publish_due.is_some() {
            self.publish_due = Some(now);
        }
    }

    /// Publishes with a new request. Earlier ones do not count any more.
    pub(super) const fn restart_publish(&mut self, now: Instant) {
        self.publication = None;
        self.publish_due = Some(now);
    }

    /// Handles an applied entry that published this member. Returns whether it is the one that this
    /// process proposed last.
    pub(super) fn confirm_publication(&mut self, id: u64) -> bool {
        let is_match = |published| published == id || planted!(CountOldPublication);
        let is_latest = self.publication.is_some_and(|(published, _)| is_match(published));
        if is_latest {
            self.publish_due = None;
        }
        is_latest
    }
}

impl Replica {
    /// Does what is due.
    pub(super) fn run_background(&mut self, now: Now, fx: &mut Effects<'_>) {
        self.publish_attributes(now.mono);
        if planted!(ExpireByOwnClock) && !self.raft.leads() {
            self.state.store.expire(now.wall.unix_nanos());
        }
        if self.raft.leads() && self.raft.term() == self.state.term {
            self.expire_keys(now);
            self.monitor_version(now.mono, fx);
            self.propose_nonce();
            self.promote_learner();
        } else {
            self.background.undecided_since = None;
        }
    }

    /// When something is due next, and why.
    pub(super) fn background_deadline(&self) -> Option<(Instant, Timer)> {
        let is_leader = self.raft.leads() && self.raft.term() == self.state.term;
        let expire = self.expiry_deadline().filter(|_| is_leader);
        let publish = self.background.publish_due.filter(|_| self.may_publish_attributes());
        let candidates = [
            publish.map(|at| (at, Timer::Publish)),
            expire.map(|at| (at, Timer::Expire)),
            is_leader.then_some((self.background.poll_due, Timer::Version)),
        ];
        candidates.into_iter().flatten().min_by_key(|(at, _)| *at)
    }

    /// Publishes this member's name and client URLs through the log. Once that entry comes back,
    /// this member has seen everything that was committed before its start.
    fn publish_attributes(&mut self, now: Instant) {
        let Some(due) = self.background.publish_due else { return };
        let term = self.raft.term();
        let lost = self.background.publication.is_some_and(|(_, proposed)| proposed != term);
        if !self.may_publish_attributes() || now < due && !lost {
            return;
        }
        self.refuse_swapped_directory();
        if self.exit.is_some() {
            return;
        }
        let attributes = Attributes {
            name: self.config.name.clone(),
            client_urls: self
                .config
                .advertise_client_urls
                .iter()
                .map(|url| url.as_str().into())
                .collect(),
        };
        let path = attributes_path(self.owner.member);
        let value = Bytes::from(attributes.encode());
        if let Some(id) = self.propose_internal(Command { value, ..Command::new(Verb::Put, path) })
        {
            self.background.publication = Some((id, term));
            self.background.publish_due = Some(now + self.publish_timeout());
        } else {
            self.background.publish_due = Some(now + self.config.heartbeat_interval);
        }
    }

    /// Whether there is a leader, and this member is in the cluster and has made its start durable.
    /// That must come first, because the entry tells the others that this member has data.
    fn may_publish_attributes(&self) -> bool {
        self.raft.leader().is_some()
            && self.may_send()
            && self.state.cluster.members.contains_key(&self.owner.member)
    }

    /// How long to wait for the published entry to come back. A member that is behind waits less:
    /// it needs that entry to count again, and others may ignore it at first.
    fn publish_timeout(&self) -> Duration {
        match self.raft.integrity() {
            Integrity::Behind => self.config.election_timeout * 2,
            Integrity::Sound | Integrity::Unsure => request_timeout(&self.config),
        }
    }

    fn monitor_version(&mut self, now: Instant, fx: &mut Effects<'_>) {
        if self.state.cluster.version.is_none() && self.background.undecided_since.is_none() {
            self.background.undecided_since = Some(now);
            self.background.poll_due = now;
        }
        if now < self.background.poll_due {
            return;
        }
        let undecided = self.state.cluster.version.is_none();
        self.background.poll_due = now + if undecided { FAST_POLL_INTERVAL } else { POLL_INTERVAL };
        let local = VersionProfile::among(self.release()).server;
        self.lower_version();
        self.background.poll = VersionPoll { lowest: Some(local), ..VersionPoll::default() };
        for member in self.state.cluster.iter().filter(|member| member.id != self.owner.member) {
            let Some(url) = member.peer_urls.first() else { continue };
            let call = fx.next_call();
            let request = Call::get(format!("{url}/version"), TlsRole::Peer, VERSION_TIMEOUT);
            self.background.poll.calls.insert(call, member.id);
            fx.out.push(Output::Http { call, request });
        }
        self.decide_version(now);
    }

    /// Lowers a cluster version that is above this member's own, as after an import from etcd 3.5.
    /// The versions of the others cannot raise the minimum, so this works while some are down.
    fn lower_version(&mut self) {
        let local = VersionProfile::among(self.release()).cluster;
        let current = self.state.cluster.version.as_deref().and_then(Version::parse);
        if current.is_some_and(|current| current > local) && !planted!(KeepImportedVersion) {
            self.propose_version(local);
        }
    }

    fn propose_version(&mut self, version: Version) {
        let value = Bytes::from(format!("{version}"));
        self.propose_internal(Command { value, ..Command::new(Verb::Put, VERSION_KEY) });
    }

    /// Handles the answer to a call to another member.
    pub(crate) fn handle_http(
        &mut self,
        now: Instant,
        call: CallId,
        result: Result<CallResponse, String>,
        fx: &mut Effects<'_>,
    ) {
        self.handle_transfer_response(now, call, &result, fx);
        if !self.handle_lease_response(now, call, &result) {
            self.handle_version(now, call, result);
        }
    }

    /// Handles the answer to a request for a member's version.
    fn handle_version(&mut self, now: Instant, call: CallId, result: Result<CallResponse, String>) {
        if self.background.poll.calls.remove(&call).is_none() {
            return;
        }
        let response = result.ok().filter(|response| response.status == 200);
        match response.and_then(|response| parse_version(&response.body)) {
            Some(version) => {
                let lowest =
                    self.background.poll.lowest.map_or(version, |lowest| lowest.min(version));
                self.background.poll.lowest = Some(lowest);
            }
            None => self.background.poll.failed = true,
        }
        self.decide_version(now);
    }

    /// Proposes the lowest version of any member as the version of the cluster, once all have
    /// answered, if that raises it.
    fn decide_version(&mut self, now: Instant) {
        let VersionPoll { calls, lowest, failed } = &self.background.poll;
        if !calls.is_empty() || !self.raft.leads() {
            return;
        }
        let timed_out = self
            .background
            .undecided_since
            .is_some_and(|since| now.since(since) >= DECISION_TIMEOUT);
        let wanted = match (lowest, failed) {
            (Some(lowest), false) => lowest.without_patch(),
            (_, true) if timed_out => VersionProfile::among(self.release()).min_cluster,
            _ => return,
        };
        let current = self.state.cluster.version.as_deref().and_then(Version::parse);
        if current.is_none_or(|current| current < wanted) {
            self.propose_version(wanted);
        }
    }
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
