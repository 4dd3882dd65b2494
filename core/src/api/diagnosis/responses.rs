//! The parsed responses of one surveyed endpoint.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use serde::Deserialize;

use super::metrics::ScrapedMetrics;
use crate::api::capacity::Capacity;
use crate::api::corruption::CorruptionReport;
use crate::api::health::{HealthProblem, HealthReport, HealthVerdict};
use crate::api::migration::MigrationReport;
use crate::api::progress;
use crate::api::status::LogReport;
use crate::api::usage::{self, Usage};
use crate::base::http::CallResponse;
use crate::base::http::call_error::{CallError, CallErrorKind};
use crate::base::http::gate::is_host_refusal;
use crate::base::id::{ClusterId, MemberId};
use crate::base::log_summary::LogSummary;
use crate::base::status::WaitReport;
use crate::base::time::WallTime;
use crate::base::transfer::TransferStatus;
use crate::interface::condition::{LeaderLoss, MemberCondition, OpenAccess};
use crate::proto::cluster::MembersResponse;

/// Without the query, a founder that waits would withhold its list. etcd ignores the query.
const MEMBERS_PATH: &str = "/v2/members?provisional=true";

/// The paths to request from each URL, in this order. A path may have a query.
pub const SURVEY_PATHS: [&str; 6] =
    [MEMBERS_PATH, "/debug/vars", "/metrics", "/health", "/version", "/quorate/members"];

/// The [`SURVEY_PATHS`], and then the one that a `ClusterStatus` needs for its usage.
pub const STATUS_PATHS: [&str; 7] = {
    let [members, vars, metrics, health, version, progress] = SURVEY_PATHS;
    [members, vars, metrics, health, version, progress, usage::PATH]
};

/// How `/debug/vars` prints an absent member ID.
pub(super) const NO_MEMBER: &str = "0";

/// Reasons in `/health`. etcd defines these texts, so they are protocol.
const ALARM_CORRUPT: &str = "ALARM CORRUPT";
const ALARM_NOSPACE: &str = "ALARM NOSPACE";
const RAFT_NO_LEADER: &str = "RAFT NO LEADER";

/// The outcome of querying one URL.
#[derive(Clone, Debug)]
pub(super) struct EndpointResult {
    pub(super) url: String,
    /// Whether a member has relayed the responses. `url` is then a peer URL.
    pub(super) is_relayed: bool,
    pub(super) outcome: Result<Responses, CallError>,
}

/// The responses of one URL. Resources that the member does not serve keep their default.
#[derive(Clone, Debug, Default)]
pub(super) struct Responses {
    pub(super) cluster_id: String,
    pub(super) members: Vec<ListedMember>,
    pub(super) vars: DebugVars,
    pub(super) metrics: ScrapedMetrics,
    pub(super) health: HealthBody,
    /// Why `/health` has failed, or has not responded.
    pub(super) health_failure: Option<String>,
    pub(super) version: VersionBody,
    /// Served only by the leader.
    pub(super) progress: Option<ProgressBody>,
    /// Whether the server knows that resource, as every release of Quorate does.
    pub(super) is_quorate: bool,
    pub(super) usage: Option<Usage>,
    /// Whether the member reports its usage only to root.
    pub(super) withholds_usage: bool,
    /// Whether the port has no `/health`, which every client port serves.
    pub(super) lacks_health: bool,
    /// Why the members could not be listed by the v3 API; empty if that was not tried.
    pub(super) list_error: String,
}

/// A member in `/v2/members`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ListedMember {
    pub(super) id: String,
    pub(super) name: String,
    #[serde(rename = "peerURLs")]
    pub(super) peer_urls: Vec<String>,
    #[serde(rename = "clientURLs")]
    pub(super) client_urls: Vec<String>,
    /// Only the v3 API says this.
    pub(super) is_learner: bool,
}

/// `/debug/vars`
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct DebugVars {
    #[serde(rename = "raft.status")]
    pub(super) raft: RaftStatus,
    /// Absent on etcd, and on the first release of Quorate.
    pub(super) quorate: Option<MemberCondition>,
    #[serde(rename = "quorate.openings")]
    pub(super) open_access: Vec<OpenAccess>,
    #[serde(rename = "quorate.capacity")]
    pub(super) capacity: Option<Capacity>,
    #[serde(rename = "quorate.health")]
    pub(super) health: HealthReport,
    #[serde(rename = "quorate.leaderLosses")]
    pub(super) leader_losses: Vec<LeaderLoss>,
    #[serde(rename = "quorate.log")]
    pub(super) log: Option<LogReport>,
    #[serde(rename = "quorate.corruption")]
    pub(super) corruption: CorruptionReport,
    #[serde(rename = "quorate.migration")]
    pub(super) migration: Option<MigrationReport>,
    #[serde(rename = "quorate.wait")]
    pub(super) wait: WaitReport,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct RaftStatus {
    pub(super) id: String,
    pub(super) term: u64,
    pub(super) commit: u64,
    pub(super) lead: String,
    pub(super) applied: u64,
}

impl RaftStatus {
    pub(super) fn knows_leader(&self) -> bool {
        !matches!(self.lead.as_str(), "" | NO_MEMBER)
    }

    pub(super) fn is_leader(&self) -> bool {
        self.knows_leader() && self.lead == self.id
    }
}

/// `/health`
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct HealthBody {
    /// A string, as in etcd.
    health: String,
    pub(super) reason: String,
}

/// `/version`
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct VersionBody {
    pub(super) etcdserver: String,
    pub(super) etcdcluster: String,
}

/// `/quorate/members`
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ProgressBody {
    pub(super) committed: u64,
    /// For how long the leader has committed none of its entries, if that is unusually long.
    pub(super) stalled_seconds: Option<u64>,
    pub(super) members: Vec<FollowerStatus>,
}

/// A member, as the leader sees it.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct FollowerStatus {
    pub(super) id: String,
    pub(super) role: String,
    /// The release of Quorate with which the member last connected.
    pub(super) version: String,
    #[serde(rename = "match")]
    pub(super) matched: Option<u64>,
    behind: Option<u64>,
    /// How the leader replicates to the member: `log`, `probe` or `snapshot`.
    fed: String,
    pub(super) healthy: bool,
    pub(super) waits_for: String,
    pub(super) transfer: Option<TransferStatus>,
}

impl FollowerStatus {
    /// The lag in entries, if the leader knows it. A new leader assumes that a member has nothing,
    /// until the member responds.
    pub(super) fn lag(&self) -> Option<u64> {
        self.behind.filter(|_| self.matched != Some(0))
    }

    /// Whether the member gets neither the leader's entries, nor a checkpoint.
    pub(super) fn is_stalled(&self) -> bool {
        let is_fetching =
            self.transfer.as_ref().is_some_and(|it| it.index > 0 && it.failure.is_none());
        matches!(self.fed.as_str(), "probe" | "snapshot") && !is_fetching
    }

    pub(super) fn has_failing_transfer(&self) -> bool {
        self.transfer.as_ref().is_some_and(|it| it.failure.is_some())
    }
}

impl Responses {
    /// Parses the results for [`SURVEY_PATHS`] or [`STATUS_PATHS`]. One response of a member is enough.
    pub(super) fn parse(replies: Vec<Result<CallResponse, CallError>>) -> Result<Self, CallError> {
        let mut responses: Option<Self> = None;
        let mut first_error = None;
        let mismatch = port_mismatch(&replies);
        for (path, reply) in STATUS_PATHS.iter().zip(replies) {
            if let ("/health", Err(error), Some(responses)) = (*path, &reply, &mut responses) {
                responses.health_failure = Some(error.message.clone());
            }
            match reply {
                Ok(response) => responses.get_or_insert_default().record(path, &response),
                Err(error) if first_error.is_none() => first_error = Some(error),
                Err(_) => {}
            }
        }
        match (responses, mismatch.or(first_error)) {
            (Some(responses), _) if responses.is_from_member() => Ok(responses),
            (_, Some(error)) => Err(error),
            (Some(_), None) => Err("something other than a member responds there".into()),
            (None, None) => Err("no response".into()),
        }
    }

    /// Whether a response identifies etcd or Quorate. A proxy responds in a stopped member's place.
    fn is_from_member(&self) -> bool {
        let Self { cluster_id, version, vars, .. } = self;
        vars.quorate.is_some()
            || [cluster_id, &version.etcdserver, &vars.raft.id].iter().any(|it| !it.is_empty())
    }

    pub(super) fn member_id(&self) -> Option<&str> {
        Some(self.vars.raft.id.as_str()).filter(|id| !matches!(*id, "" | NO_MEMBER))
    }

    /// The cluster's nonce; empty if the member reports none.
    pub(super) fn nonce(&self) -> &str {
        self.vars.log.as_ref().map_or("", |log| &log.nonce)
    }

    /// Whether the cluster IDs or the nonces prove that.
    pub(super) fn is_in_other_cluster_than(&self, other: &Self) -> bool {
        let differ = |one: &str, other: &str| one != other && !one.is_empty() && !other.is_empty();
        differ(&self.cluster_id, &other.cluster_id) || differ(self.nonce(), other.nonce())
    }

    /// `None` for etcd, for earlier releases, and for a member without a log.
    pub(super) fn log_summary(&self) -> Option<&LogSummary> {
        self.vars.log.as_ref()?.summary.as_ref()
    }

    /// The member's verdict. etcd and earlier releases serve none, but show some problems elsewhere.
    pub(super) fn verdict(&self) -> HealthVerdict {
        let DebugVars { health, raft, quorate, corruption, .. } = &self.vars;
        let condition = quorate.as_ref();
        // A member that votes for the newest log still names the cause of its loss.
        let has_lost_data =
            self.log_summary().is_none() && condition.is_some_and(|it| !it.lost_data.is_empty());
        health
            .problems
            .with(HealthProblem::OutOfService, !corruption.out_of_service.is_empty())
            .with(HealthProblem::DiskFull, condition.is_some_and(|it| !it.disk_full.is_empty()))
            .with(HealthProblem::AlarmCorrupt, self.health.reason == ALARM_CORRUPT)
            .with(HealthProblem::AlarmNospace, self.has_nospace_alarm())
            .with(HealthProblem::NoLeader, raft.lead == NO_MEMBER || self.has_lost_leader())
            .with(HealthProblem::DataLost, has_lost_data)
    }

    /// Whether the member is in contact with a leader. A member that may not campaign, such as a
    /// learner, keeps naming a leader that has long been silent.
    pub(super) fn has_leader(&self) -> bool {
        self.vars.raft.knows_leader() && !self.verdict().has(HealthProblem::NoLeader)
    }

    /// The health check waits for a quorum, so its response may be seconds newer than the others.
    fn has_lost_leader(&self) -> bool {
        self.health.reason == RAFT_NO_LEADER
    }

    /// Whether the member has loaded a log. An empty member, and one that waits for a repair, has not.
    pub(super) const fn has_log(&self) -> bool {
        self.vars.raft.term > 0
    }

    /// Whether the process has found its directory empty. Until then, it reports no ID without a log,
    /// unless it waits for a repair.
    pub(super) fn is_empty(&self) -> bool {
        !self.has_log()
            && self.member_id().is_some()
            && !self.verdict().has(HealthProblem::DamagedFiles)
    }

    /// The last committed index that the member has on disk, as far as it reports that.
    pub(super) fn durable_commit(&self) -> u64 {
        let RaftStatus { commit, applied, .. } = self.vars.raft;
        match &self.vars.log {
            Some(log) => commit.min(log.last.index),
            None if self.verdict().disk_fault().is_some() => applied,
            None => commit,
        }
    }

    /// What the process waits for, if it has not become a member yet.
    pub(super) fn boot_wait(&self) -> Option<String> {
        let waits_for = &self.vars.quorate.as_ref()?.waits_for;
        (self.vars.raft.term == 0 && !waits_for.is_empty()).then(|| waits_for.join("; "))
    }

    /// Whether the member reports that it takes no part in elections and commits.
    pub(super) fn cannot_vote(&self) -> bool {
        let verdict = self.verdict();
        self.vars.quorate.is_some()
            && (!self.has_log()
                || verdict.has(HealthProblem::DataLost)
                || verdict.has(HealthProblem::DirectoryLost))
    }

    /// Whether the peer `id` refuses this member, because it knows it with another data directory.
    pub(super) fn is_rejected_by(&self, id: &str) -> bool {
        self.vars.health.rejected_by.iter().any(|peer| peer == id)
    }

    pub(super) fn has_expired_peer_certificate(&self, now: WallTime) -> bool {
        let mut certificates = self.vars.quorate.iter().flat_map(|it| &it.certificates);
        certificates
            .any(|it| it.flag.starts_with("peer-") && matches!(it.days_left(now), Some(..0)))
    }

    pub(super) fn passes_health_check(&self) -> bool {
        self.health.health == "true"
    }

    /// Whether the server is etcd: it shows no sign of any release of Quorate.
    pub(super) const fn is_etcd(&self) -> bool {
        self.vars.quorate.is_none() && !self.is_quorate
    }

    pub(super) fn has_nospace_alarm(&self) -> bool {
        self.health.reason == ALARM_NOSPACE
    }

    /// The capacity of the member's store. For etcd and earlier releases, it comes from the metrics.
    pub(super) fn capacity(&self) -> Option<Capacity> {
        self.vars.capacity.clone().or_else(|| {
            let quota = self.metrics.count("etcd_server_quota_backend_bytes");
            Some(Capacity {
                bytes: self.metrics.count("etcd_mvcc_db_total_size_in_bytes")?,
                quota: quota.filter(|quota| *quota > 0),
                full: self.has_nospace_alarm(),
                ..Capacity::default()
            })
        })
    }

    /// Stores the members that the v3 API has listed.
    pub(super) fn record_members(&mut self, list: MembersResponse) {
        if let Some(header) = list.header {
            self.cluster_id = ClusterId(header.cluster_id).to_string();
        }
        self.members = Vec::from_iter(list.members.into_iter().map(|member| ListedMember {
            id: MemberId(member.id).to_string(),
            name: member.name,
            peer_urls: member.peer_ur_ls,
            client_urls: member.client_ur_ls,
            is_learner: member.is_learner,
        }));
    }

    /// Returns the leader's view of member `id`, if these are the leader's responses.
    pub(super) fn follower(&self, id: &str) -> Option<&FollowerStatus> {
        self.progress.as_ref()?.members.iter().find(|member| member.id == id)
    }

    /// Parses and stores the response for `path`.
    pub(super) fn record(&mut self, path: &str, response: &CallResponse) {
        if let Some(id) = response.header("x-etcd-cluster-id") {
            self.cluster_id = id.to_string();
        }
        self.is_quorate |= path == progress::PATH && matches!(response.status, 200 | 403);
        match path {
            "/health" => {
                self.lacks_health = response.status == 404;
                self.health = parse_or_default(response);
                self.health_failure = match (response.status, self.health.reason.as_str()) {
                    (..500, _) => None,
                    (status, "") => Some(format!("status {status}")),
                    (_, reason) => Some(reason.into()),
                };
            }
            usage::PATH if response.status == 401 => self.withholds_usage = true,
            _ if response.status != 200 => {}
            usage::PATH => self.usage = serde_json::from_slice(&response.body).ok(),
            MEMBERS_PATH => self.members = parse_or_default::<MemberListBody>(response).members,
            "/debug/vars" => self.vars = parse_or_default(response),
            "/metrics" => {
                self.metrics = ScrapedMetrics::parse(&String::from_utf8_lossy(&response.body));
            }
            "/version" => self.version = parse_or_default(response),
            _ => self.progress = Some(parse_or_default(response)),
        }
    }
}

/// What the statuses say about a port at which no member has identified itself.
fn port_mismatch(replies: &[Result<CallResponse, CallError>]) -> Option<CallError> {
    let mut statuses = replies.iter().flatten().map(|response| response.status);
    let first = statuses.next()?;
    let (kind, cause) = match (first, statuses.all(|status| status == first)) {
        // The requests are well-formed, so this is how a TLS port rejects plain HTTP.
        (400, true) => (
            CallErrorKind::WrongScheme,
            "it responds with status 400, as a TLS port does to plain HTTP",
        ),
        (421, true) if replies.iter().flatten().all(is_host_refusal) => {
            (CallErrorKind::Other, "it runs, but its -host-whitelist lacks the host of this URL")
        }
        (421, true) => (CallErrorKind::GrpcOnly, "this port serves only gRPC"),
        // A metrics port serves some of the paths. A failed call may hide a member's `/version`.
        (404, _) if replies.iter().all(Result::is_ok) => {
            (CallErrorKind::WrongPort, "a server responds there, but this is not a client port")
        }
        _ => return None,
    };
    Some(CallError::new(kind, cause))
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct MemberListBody {
    members: Vec<ListedMember>,
}

/// A body that does not parse, such as that of an unrelated server, counts as empty.
fn parse_or_default<'a, T: Deserialize<'a> + Default>(response: &'a CallResponse) -> T {
    serde_json::from_slice(&response.body).unwrap_or_default()
}
