//! The result of a survey: the status of a cluster and of its members.

use alloc::string::String;
use alloc::vec::Vec;

use serde::Serialize;

use crate::base::time::WallTime;
use crate::interface::condition::{Election, MemberCondition, RecentSeries};

/// The status of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterReport {
    /// Whether the cluster is healthy: no finding is a warning or an error.
    pub well: bool,
    /// The cluster ID; empty if no member responded.
    pub cluster_id: String,
    /// The version that the members have agreed on.
    pub cluster_version: String,
    /// The ID of the leader; empty if there is none.
    pub leader: String,
    /// The term of the leader.
    pub term: u64,
    /// Whether the cluster has formed. Until then, its members wait for each other.
    pub formed: bool,
    /// The most recent election that any member has seen.
    pub election: Option<Election>,
    /// The members, sorted by name.
    pub members: Vec<MemberReport>,
    /// The URLs that did not respond.
    pub silent: Vec<UnavailableUrl>,
    /// The URLs of processes that have no cluster yet. The cause is what each is waiting for.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub waiting: Vec<UnavailableUrl>,
    /// Problems and advice, the most severe first.
    pub findings: Vec<Finding>,
    /// The distinct cluster IDs in the responses.
    pub clusters: Vec<String>,
}

/// The severity of a [`Finding`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// The cluster does not serve writes.
    Error,
    /// The cluster serves requests, but an operator must act.
    Warning,
    /// The cluster is healthy, but could be improved.
    Advice,
}

impl Severity {
    /// The lower-case name, as in JSON.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Error => "error",
            Self::Warning => "warning",
            Self::Advice => "advice",
        }
    }
}

/// A problem or a possible improvement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// The severity.
    pub severity: Severity,
    /// The problem and its cause.
    pub what: String,
    /// The suggested fix. It may be empty for a waiting member, whose cause then says what to do.
    pub remedy: String,
}

/// A client URL at which no running member responded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct UnavailableUrl {
    /// The URL.
    pub url: String,
    /// The reason.
    pub cause: String,
}

/// The role of a member in its cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum MemberRole {
    /// The Raft leader.
    Leader,
    /// A voting follower.
    Follower,
    /// A follower that has no vote until it has caught up.
    Learner,
    /// A member that was added, but has never run.
    Unstarted,
    /// A member that does not respond.
    #[default]
    Silent,
}

impl MemberRole {
    /// The lower-case name, as in JSON.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Learner => "learner",
            Self::Unstarted => "unstarted",
            Self::Silent => "silent",
        }
    }
}

/// The status of a member. Metrics that the member does not report are `None`.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberReport {
    /// The member ID, in hex.
    pub id: String,
    /// The name; empty before the member's first start.
    pub name: String,
    /// The role.
    pub role: MemberRole,
    /// Whether the member is a voter.
    pub votes: bool,
    /// Whether a leader exists and is in contact with the member.
    pub heard: bool,
    /// The client URL that responded, or else the first advertised one.
    pub url: String,
    /// The advertised client URLs.
    pub client_urls: Vec<String>,
    /// The peer URLs.
    pub peer_urls: Vec<String>,
    /// The release, such as `0.1.0` or `etcd 3.4.23`.
    pub release: String,
    /// The replication lag behind the leader, in log entries.
    pub behind: Option<u64>,
    /// The mean WAL fsync latency, in milliseconds.
    pub disk_ms: Option<f64>,
    /// The p99 WAL fsync latency, in milliseconds.
    pub slow_disk_ms: Option<f64>,
    /// The mean round-trip time of the leader's heartbeats, in milliseconds.
    pub network_ms: Option<f64>,
    /// Resident memory, in bytes.
    pub memory: Option<u64>,
    /// The number of open file descriptors.
    pub open_files: Option<u64>,
    /// The limit on open file descriptors.
    pub open_files_limit: Option<u64>,
    /// The reason that `/health` gives; empty if the member is healthy.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub illness: String,
    /// The leader's reason for not promoting this learner yet.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub hurdle: String,
    /// The member's self-reported condition. etcd members have none.
    pub condition: Option<MemberCondition>,
    /// The metrics of the last minutes, for the charts of the status page.
    #[serde(skip)]
    pub recent: Option<RecentSeries>,
}

impl MemberReport {
    /// Whether one of its certificates has expired by `now`.
    pub(super) fn has_expired_certificate(&self, now: WallTime) -> bool {
        let certificates = self.condition.iter().flat_map(|it| &it.certificates);
        certificates
            .flat_map(|it| it.chain())
            .any(|it| it.days_left(now).is_some_and(|days| days < 0))
    }

    /// Returns whether the member responded. While it fetches its first snapshot, a new member
    /// responds only to the leader.
    pub fn has_responded(&self) -> bool {
        !matches!(self.role, MemberRole::Silent | MemberRole::Unstarted)
    }

    /// Returns whether the member responded to the survey or is in contact with the leader.
    pub fn is_reachable(&self) -> bool {
        self.has_responded() || self.heard
    }

    /// The name, or the ID of a member without one.
    pub fn label(&self) -> &str {
        if self.name.is_empty() { &self.id } else { &self.name }
    }
}
