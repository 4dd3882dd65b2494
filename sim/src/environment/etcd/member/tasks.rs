//! The background tasks of an etcd member: joining, publishing, the cluster version, corruption
//! checks and automatic compaction.

use quorate_core::base::http::{CallResponse, Method};
use quorate_core::base::id::MemberId;
use quorate_core::base::member::Member;
use quorate_core::base::time::{Duration, Instant};
use quorate_core::proto::kv::CompactionRequest;
use quorate_core::proto::log::{Proposal, RequestHeader};
use quorate_core::state::cluster::json::{Attributes, decode_members};
use quorate_core::state::cluster::version::{NOT_DECIDED, Version};
use quorate_core::state::v3::keyspace::KvHash;
use serde::Deserialize;
use serde_json::json;

use super::clients::Requester;
use super::{CallParts, CallPurpose, EtcdMember};
use crate::environment::etcd::{Fatal, LoggedRequest, Release};

/// How often the tasks run. etcd looks for expired leases at this interval.
const TICK: Duration = Duration::from_millis(500);

const VERSION_POLL_TICKS: u64 = 2;
const HASH_CHECK_TICKS: u64 = 4;
const COMPACTION_TICKS: u64 = 12;

#[derive(Debug)]
pub(super) struct Tasks {
    pub(super) due: Instant,
    ticks: u64,
    stage: Stage,
    /// The responses that the current poll of versions lacks, and the lowest version so far.
    version_poll: Option<(usize, Version)>,
    /// The revision of the next automatic compaction.
    next_compaction: i64,
}

/// The stages of a start, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// A peer must list this member.
    FindingMembers,
    /// A peer must report a cluster version that this member supports.
    CheckingVersion,
    Publishing,
    Serving,
}

/// The subject of a task's call.
#[derive(Clone, Copy, Debug)]
pub(super) enum TaskCall {
    JoinMembers,
    JoinVersion,
    JoinDowngrade,
    /// The poll that began at this tick.
    Version(u64),
    /// This member's hash, to compare with that of the peer.
    Hash(MemberId, KvHash),
}

#[derive(Deserialize)]
struct VersionBody {
    etcdserver: String,
    etcdcluster: String,
}

#[derive(Deserialize)]
struct HashBody {
    #[serde(default)]
    hash: u32,
    #[serde(default)]
    compact_revision: i64,
    /// etcd reads the revision in it, without checking that it exists.
    header: Option<serde::de::IgnoredAny>,
}

impl Tasks {
    pub(super) const fn new(joins: bool, now: Instant) -> Self {
        let stage = if joins { Stage::FindingMembers } else { Stage::Publishing };
        Self { due: now, ticks: 0, stage, version_poll: None, next_compaction: 0 }
    }

    pub(super) const fn is_joining(&self) -> bool {
        matches!(self.stage, Stage::FindingMembers | Stage::CheckingVersion)
    }

    pub(super) const fn is_published(&self) -> bool {
        matches!(self.stage, Stage::Serving)
    }

    pub(super) const fn set_published(&mut self) {
        self.stage = Stage::Serving;
    }
}

impl EtcdMember {
    pub(super) fn run_tasks(&mut self) {
        if self.now < self.tasks.due {
            return;
        }
        self.tasks.due = self.now + TICK;
        self.tasks.ticks += 1;
        let ticks = self.tasks.ticks;
        match self.tasks.stage {
            Stage::FindingMembers => self.ask_listed("/members", TaskCall::JoinMembers),
            Stage::CheckingVersion => self.ask_versions(),
            Stage::Publishing => self.publish(),
            Stage::Serving => {}
        }
        let leads = self.raft.leads();
        // The initial check, and the periodic one.
        if ticks == 1 || leads && ticks.is_multiple_of(HASH_CHECK_TICKS) {
            self.compare_hashes();
        }
        if leads && ticks.is_multiple_of(VERSION_POLL_TICKS) {
            self.poll_versions();
        }
        if leads && ticks.is_multiple_of(COMPACTION_TICKS) {
            self.compact();
        }
        self.revoke_expired();
        self.commit_database();
    }

    fn ask_listed(&mut self, path: &str, task: TaskCall) {
        for peer in self.settings.peers.clone() {
            self.call(&peer, path, CallPurpose::Task(task), CallParts::new(Method::Get, ""));
        }
    }

    fn ask_versions(&mut self) {
        self.ask_listed("/version", TaskCall::JoinVersion);
        self.ask_listed("/downgrade/enabled", TaskCall::JoinDowngrade);
    }

    fn publish(&mut self) {
        let Member { id, name, client_urls, .. } = self.settings.member.clone();
        let request = LoggedRequest::Publish(id, Attributes { name, client_urls });
        let id = self.propose(RequestHeader::ANONYMOUS, request);
        self.proposals.insert(id, Requester::Publication);
    }

    /// All other members, learners too.
    fn peers(&self) -> Vec<Member> {
        self.state.cluster().iter().filter(|member| member.id != self.raft.id()).cloned().collect()
    }

    fn poll_versions(&mut self) {
        let peers = self.peers();
        self.tasks.version_poll = Some((peers.len(), self.state.release.server()));
        for peer in peers {
            let purpose = CallPurpose::Task(TaskCall::Version(self.tasks.ticks));
            self.call(&peer, "/version", purpose, CallParts::new(Method::Get, ""));
        }
    }

    fn compare_hashes(&mut self) {
        let own = self.state.keys.as_image().hash_kv(0).expect("the current revision exists");
        for peer in self.peers() {
            let mut parts =
                CallParts::new(Method::Get, json!({"revision": own.revision}).to_string());
            parts
                .headers
                .push(("X-Etcd-Cluster-ID".to_owned(), self.settings.cluster_id.to_string()));
            let purpose = CallPurpose::Task(TaskCall::Hash(peer.id, own));
            self.call(&peer, "/members/hashkv", purpose, parts);
        }
    }

    fn compact(&mut self) {
        let current = self.state.keys.as_image().revision();
        let revision = std::mem::replace(&mut self.tasks.next_compaction, current);
        if revision > 0 {
            let compaction = Proposal::Compaction(CompactionRequest { revision, physical: false });
            self.propose(RequestHeader::ANONYMOUS, LoggedRequest::V3(compaction));
        }
    }

    /// etcd skips a peer that gives any response but 200.
    pub(super) fn handle_task_response(
        &mut self,
        task: TaskCall,
        response: Option<CallResponse>,
    ) -> Result<(), Fatal> {
        let Some(CallResponse { status: 200, body, .. }) = response else { return Ok(()) };
        let versions = || serde_json::from_slice::<VersionBody>(&body).map_err(Fatal::new);
        match task {
            TaskCall::JoinMembers if self.tasks.stage == Stage::FindingMembers => {
                let members = decode_members(&body).map_err(Fatal::new)?;
                if members.iter().any(|member| member.id == self.raft.id()) {
                    self.tasks.stage = Stage::CheckingVersion;
                    self.ask_versions();
                }
            }
            TaskCall::JoinVersion => {
                let cluster = versions()?.etcdcluster;
                if cluster != NOT_DECIDED && self.tasks.stage == Stage::CheckingVersion {
                    self.state.release.check_cluster_version(&cluster)?;
                    self.tasks.stage = Stage::Publishing;
                }
            }
            TaskCall::JoinDowngrade if body != "false" => {
                return Err(Fatal(format!("a peer's /downgrade/enabled is {body:?}")));
            }
            TaskCall::Version(began) if self.tasks.ticks < began + VERSION_POLL_TICKS => {
                let server = versions()?.etcdserver;
                let server = Version::parse(&server).ok_or_else(|| Fatal::new("a bad version"))?;
                self.record_version(server);
            }
            TaskCall::Hash(peer, own) => {
                check_hash(peer, own, &serde_json::from_slice(&body).map_err(Fatal::new)?)?;
            }
            TaskCall::JoinMembers | TaskCall::JoinDowngrade | TaskCall::Version(_) => {}
        }
        Ok(())
    }

    /// Once all members have responded, the leader sets the cluster version to the lowest of
    /// theirs. 3.5 even lowers it.
    fn record_version(&mut self, server: Version) {
        let Some((missing, lowest)) = &mut self.tasks.version_poll else { return };
        *missing -= 1;
        *lowest = server.min(*lowest);
        let wanted = lowest.without_patch();
        let current = self.state.cluster().version.as_deref().and_then(Version::parse);
        let changes = current.is_none_or(|current| match self.state.release {
            Release::V3_5 => current != wanted,
            Release::V3_6 | Release::V3_7 => current < wanted,
        });
        if *missing == 0 && changes && self.raft.leads() {
            self.propose(RequestHeader::ANONYMOUS, LoggedRequest::Version(wanted.to_string()));
        }
    }
}

fn check_hash(peer: MemberId, own: KvHash, other: &HashBody) -> Result<(), Fatal> {
    if other.header.is_none() {
        return Err(Fatal(format!("the hash of member {peer} has no header")));
    }
    if other.compact_revision == own.compacted && other.hash != own.hash {
        let revision = own.revision;
        return Err(Fatal(format!("member {peer} has another hash at revision {revision}")));
    }
    Ok(())
}
