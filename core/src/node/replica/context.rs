//! The context that all parts of a replica borrow: Raft, the replicated state, and pending output.

pub(super) mod attempt;
pub(super) mod background_apply;
mod contacts;
mod damage;
#[cfg(test)]
pub(crate) mod fixture;
mod gate;
mod leadership;
mod links;
mod migration;
mod raise;

use alloc::boxed::Box;
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;
use prost::Message as _;
use serde::{Deserialize, Serialize};

use crate::base::activity::Activity;
use crate::base::disk::DiskError;
use crate::base::error::Refusal;
use crate::base::fitness::{Fitness, Impairment};
use crate::base::id::{ClientId, LogOwner};
use crate::base::member::Member;
use crate::base::peer_secret::SecretRecord;
use crate::base::thresholds::Thresholds;
use crate::base::time::{Duration, Instant, Now};
use crate::base::url::Url;
use crate::config::Config;
use crate::interface::{Exit, IndexStamp, Output, RequestFailure, Response};
use crate::peer::members::report::ClusterKey;
use crate::proto::log::{LeaseCheckpointRequest, Proposal, RaftRequest, RequestHeader};
use crate::proto::maintenance::AlarmRequest;
use crate::raft::{EntryKind, ProposeResult, Raft};
use crate::state::cluster::Cluster;
use crate::state::cluster::entry::ClusterEntry;
use crate::state::cluster::record::MEMBERS_DIR;
use crate::state::cluster::version::{Version, VersionProfile};
use crate::state::machine::State;
use crate::state::v2::store::{Command, Store, Verb};
use crate::state::v3::auth::{Users, internal_header};
use crate::state::v3::keyspace::Keyspace;
use crate::storage::dump::{StateSnapshot, V3State};
use crate::storage::origin::ClusterOrigin;
use leadership::Leadership;
use migration::MigrationContext;

/// How much later than its work a timer fires, if that work is not urgent. The first wake after the
/// work is due does it, and a member rarely sleeps this long. So the timer costs no wake of its own.
pub(super) const TIMER_SLACK: Duration = Duration::from_secs(2);

/// The state that the parts of a replica share. A part that only reads it takes `&Context`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Context {
    pub(crate) config: Arc<Config>,
    pub(crate) owner: LogOwner,
    pub(super) origin: ClusterOrigin,
    /// The time of the input that is being handled.
    pub(super) now: Instant,
    pub(crate) raft: Raft,
    pub(crate) state: State,
    #[serde(skip)]
    pub(super) background_apply: Option<background_apply::BackgroundApply>,
    pub(super) leadership: Leadership,
    pub(super) contacts: contacts::Contacts,
    pub(super) links: links::Links,
    /// The membership that this member received when it joined.
    join_members: Arc<Cluster>,
    migration: MigrationContext,
    pub(super) raise: raise::RaiseTracker,
    /// Whether this member has applied everything that clients may have read before its restart.
    pub(crate) ready: bool,
    last_request_id: u64,
    /// The term in which this member has logged that the cluster may have successors.
    pub(super) prepared_successors_in: u64,
    /// How many snapshots from a leader this process has installed.
    pub(super) installed_snapshots: u64,
    /// The latest verdict on this member. Only `Replica` sets it.
    pub(super) fitness: Fitness,
    /// The verdict as readers see it: at the end of the last wake.
    pub(super) visible_fitness: Fitness,
    /// For metrics only. The parts add to its counters, and its flags are derived for each view.
    pub(super) activity: Activity,
    pub(super) damage: damage::DamagedFiles,
    /// Whether the leader is restoring a discarded log, whose membership is outdated until then.
    pub(super) is_restoring: bool,
    /// The index that the roster's list of members is from, while it is in use.
    pub(super) roster_index: u64,
    /// The activity in the last view.
    published_activity: Activity,
    /// Whether readers need a new view.
    pub(super) view_dirty: bool,
    /// Responses that are sent after the next view.
    #[serde(skip)]
    pub(super) replies: Vec<Output>,
    #[serde(skip)]
    pub(crate) exit: Option<Exit>,
}

/// Whether a replica has just created its data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Start {
    First,
    Restart,
}

/// A v2 or v3 request that a member proposes on its own behalf.
pub(super) trait InternalRequest {
    fn into_entry(self, id: u64) -> Bytes;
}

impl InternalRequest for Command {
    fn into_entry(self, id: u64) -> Bytes {
        Self { id, ..self }.encode()
    }
}

impl InternalRequest for Proposal {
    fn into_entry(self, id: u64) -> Bytes {
        let header = Some(RequestHeader { id, ..internal_header() });
        RaftRequest { id: 0, proposal: Some(self), header }.encode_to_vec().into()
    }
}

impl InternalRequest for ClusterEntry {
    fn into_entry(self, id: u64) -> Bytes {
        self.encode(id)
    }
}

impl Context {
    /// What identifies this member's cluster.
    pub(crate) fn cluster_key(&self) -> ClusterKey {
        ClusterKey { id: self.owner.cluster, nonce: self.state.cluster.nonce }
    }

    pub(super) fn new(
        config: Arc<Config>,
        owner: LogOwner,
        now: Now,
        raft: Raft,
        mut state: State,
        join_members: Cluster,
        join_version: Option<Version>,
    ) -> Self {
        let start_millis = now.wall.unix_nanos().unsigned_abs() / 1_000_000;
        plant!(ReuseRequestIds, let start_millis = 0);
        state.keys.set_thresholds(&config.thresholds);
        state.store.limit_history(config.host.v2_history_bytes());
        Self {
            migration: MigrationContext::new(join_version, config.exposure.v2_keys),
            raise: Default::default(),
            config,
            owner,
            origin: ClusterOrigin::default(),
            now: now.mono,
            raft,
            state,
            background_apply: None,
            leadership: Leadership::new(now.mono),
            contacts: Default::default(),
            links: links::Links::new(now.mono),
            join_members: Arc::new(join_members),
            ready: false,
            prepared_successors_in: 0,
            installed_snapshots: 0,
            last_request_id: owner.member.0 << 48 | (start_millis & 0xff_ffff_ffff) << 8,
            fitness: Fitness::default(),
            visible_fitness: Fitness::default(),
            activity: Activity::default(),
            published_activity: Activity::default(),
            damage: Default::default(),
            is_restoring: false,
            roster_index: 0,
            view_dirty: true,
            replies: Vec::new(),
            exit: None,
        }
    }

    /// Counts the heartbeats that are overdue by more than an interval, because this process or its
    /// machine was stalled. Call it before Raft sends them.
    pub(super) fn count_late_heartbeats(&mut self) {
        let is_late = |(due, _)| self.now > due + self.config.heartbeat_interval;
        if self.raft.leads() && self.raft.deadline().is_some_and(is_late) {
            self.activity.late_heartbeats += self.other_members().count() as u64;
        }
    }

    /// Derives the flags of the activity. Requests a new view if it or the verdict has changed.
    pub(super) fn update_status(&mut self, is_rewriting_segments: bool) {
        let fitness = self.fitness.visible();
        self.activity = Activity {
            is_installing_snapshot: self.raft.is_installing(),
            is_rewriting_segments,
            is_disk_stalled: fitness.has(Impairment::DiskStalled),
            is_directory_lost: fitness.has(Impairment::DirectoryLost),
            is_disk_full: fitness.has(Impairment::DiskFull),
            has_lost_data: fitness.has(Impairment::DataLost),
            is_leader_silent: fitness.has(Impairment::LeaderSilent),
            has_damaged_files: fitness.has(Impairment::DamagedFiles),
            ..self.activity
        };
        if (fitness, self.activity) != (self.visible_fitness, self.published_activity) {
            (self.visible_fitness, self.published_activity) = (fitness, self.activity);
            self.view_dirty = true;
        }
    }

    pub(super) fn thresholds(&self) -> &Thresholds {
        &self.config.thresholds
    }

    /// Replaces the state by that of a snapshot, whose last entry has the `term`.
    pub(super) fn load_state(&mut self, snapshot: StateSnapshot, term: u64) {
        self.state = snapshot.into_state(term);
        self.state.keys.set_thresholds(&self.config.thresholds);
        self.state.store.limit_history(self.config.host.v2_history_bytes());
    }

    pub(super) fn request_timeout(&self) -> Duration {
        super::request_timeout(&self.config)
    }

    /// The index of an entry after which the members were [`Self::members`].
    pub(super) fn members_index(&self) -> u64 {
        if self.is_restoring { self.roster_index } else { self.raft.applied_index() }
    }

    /// The applied membership, or the one received at joining until this member's addition applies.
    pub(super) fn members(&self) -> &Arc<Cluster> {
        let cluster = &self.state.cluster;
        let is_listed = cluster.members.contains_key(&self.owner.member) || self.is_removed();
        if is_listed && !self.is_restoring || self.join_members.members.is_empty() {
            cluster
        } else {
            &self.join_members
        }
    }

    pub(super) fn other_members(&self) -> impl Iterator<Item = &Member> {
        self.state.cluster.iter().filter(|member| member.id != self.owner.member)
    }

    /// Whether auth is on in either API.
    pub(super) fn has_auth(&self) -> bool {
        self.state.auth.enabled || self.state.users.as_image().enabled()
    }

    /// Whether the client port requires a login or a certificate that a caller of the peer port may
    /// lack. Only the peer secret then keeps such a caller from the keys.
    pub(super) fn restricts_clients(&self) -> bool {
        self.has_auth() || self.config.has_stricter_client_port()
    }

    pub(super) fn secret_record(&self) -> Option<SecretRecord> {
        self.state.store.as_image().safeguards().peer_secret
    }

    /// The peer URLs to which this member's flags have changed, unless the cluster lists them.
    pub(super) fn unlisted_peer_urls(&self) -> Option<&[Url]> {
        let flag = self.origin.peer_url_flag.as_ref().filter(|flag| flag.is_pending)?;
        let listed = self.members().members.get(&self.owner.member)?;
        (!listed.has_exactly_peer_urls(&flag.urls)).then_some(&flag.urls)
    }

    pub(super) fn is_removed(&self) -> bool {
        self.state.cluster.removed.contains(&self.owner.member)
    }

    pub(super) fn is_only_voter(&self) -> bool {
        !self.is_restoring && self.raft.conf().voters.iter().eq([&self.owner.member])
    }

    /// Whether this member leads, and has applied all entries of earlier terms.
    pub(super) fn is_established_leader(&self) -> bool {
        self.raft.leads() && self.raft.term() == self.state.term
    }

    /// Whether this member leads, or follows a leader that is not silent.
    pub(super) fn has_leader(&self) -> bool {
        self.raft.leader().is_some() && self.raft.leader_silent_at().is_none_or(|at| self.now < at)
    }

    /// Whether this member has led so briefly that a running follower may not have responded yet.
    pub(super) fn is_new_leader(&self) -> bool {
        self.raft.leads() && self.now.since(self.leadership.since()) < self.config.election_timeout
    }

    /// Returns an ID that is unique in the cluster. As in etcd, it begins with 16 bits of the
    /// member ID and 40 bits of the start time in milliseconds.
    pub(super) const fn next_request_id(&mut self) -> u64 {
        self.last_request_id = self.last_request_id.wrapping_add(1);
        self.last_request_id
    }

    /// Proposes a request that no client waits for. Returns its ID, unless it was dropped.
    pub(super) fn propose(&mut self, request: impl InternalRequest) -> Option<u64> {
        let id = self.next_request_id();
        let proposed = self.propose_entry(EntryKind::Normal, request.into_entry(id))?;
        matches!(proposed, ProposeResult::Appended | ProposeResult::Forwarded).then_some(id)
    }

    /// Like [`propose`](Self::propose), for a record about the cluster, in the form that the
    /// cluster's etcd release writes.
    pub(super) fn propose_record(&mut self, record: ClusterEntry) -> Option<u64> {
        // etcd 3.7 exits at the v2 form, even before the cluster has its version.
        if self.migration_version() >= Some(VersionProfile::V3_6.cluster)
            || self.is_migrating() && self.has_etcd_since(VersionProfile::V3_7.cluster)
        {
            return self.propose(record);
        }
        self.propose(record.into_command(0)?)
    }

    /// Proposes an entry that changes nothing.
    pub(super) fn propose_no_op(&mut self) {
        if !self.state.mode().has_v3() {
            self.propose(Command::new(Verb::Get, MEMBERS_DIR));
            return;
        }
        self.propose(if self.is_migrating() {
            // This lists the alarms.
            Proposal::Alarm(AlarmRequest::default())
        } else {
            Proposal::LeaseCheckpoint(LeaseCheckpointRequest::default())
        });
    }

    /// The indexes in the headers of a v2 response.
    pub(super) fn index_stamp(&self) -> IndexStamp {
        IndexStamp {
            store_index: self.state.store.as_image().index(),
            raft_index: self.raft.commit(),
            raft_term: self.state.term,
        }
    }

    /// Queues the final response to a client.
    pub(super) fn reply(&mut self, id: ClientId, response: Response) {
        self.replies.push(Output::Reply { id, response: Box::new(response), last: true });
    }

    pub(super) fn fail(&mut self, client: ClientId, failure: RequestFailure) {
        self.reply(client, Response::Failed(failure));
    }

    /// Fails a request that arrived at `since` and has timed out, with the probable cause.
    pub(super) fn time_out(&mut self, client: ClientId, since: Instant) {
        self.fail(client, self.leadership.timeout_error(since, self.config.election_timeout));
    }

    /// Exits the process, because the content of a disk that has failed is unknown.
    pub(super) fn exit_on_disk_error(&mut self, context: &str, error: &DiskError) {
        let refusal = Refusal::new(format!("{context}: {}", error.message))
            .hint("only durable writes were acknowledged; check the disk, then start again");
        self.exit = Some(Exit::Fault(refusal));
    }
}

impl StateSnapshot {
    /// Captures a state in O(1).
    pub(crate) fn of(state: &State) -> Self {
        let v3 = state.mode().has_v3().then(|| V3State {
            keys: state.keys.image(),
            users: state.users.image(),
            alarms: (*state.alarms).clone(),
        });
        Self { store: state.store.image(), v3 }
    }

    /// Restores the state. `term` is the term of the snapshot's last entry.
    pub(crate) fn into_state(self, term: u64) -> State {
        let mut state = State::new(Store::from_image(self.store), term);
        if let Some(V3State { keys, users, alarms }) = self.v3 {
            state.keys = Keyspace::from_image(keys);
            state.users = Users::from_image(users);
            state.alarms = Arc::new(alarms);
            state.enable_v3();
        }
        state
    }
}
