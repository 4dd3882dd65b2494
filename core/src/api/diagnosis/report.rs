//! The facts about a cluster, put together from all answers.

use alloc::string::String;
use alloc::vec::Vec;

use serde::Serialize;

use super::checks::{self, Finding, Severity};
use super::member::member_report;
use super::responses::Responses;
use super::survey::EndpointResult;
use crate::base::time::WallTime;
use crate::interface::condition::{Election, MemberCondition, RecentSeries};

/// The ID that stands for no member.
pub(super) const NO_MEMBER: &str = "0";

/// The condition of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterReport {
    /// Whether nothing has to be done.
    pub well: bool,
    /// The ID of the cluster; empty if no member has answered.
    pub cluster_id: String,
    /// The version that the members have agreed on.
    pub cluster_version: String,
    /// The ID of the leader; empty if there is none.
    pub leader: String,
    /// The term of the leader.
    pub term: u64,
    /// Whether the cluster has formed. Before, its members wait for each other.
    pub formed: bool,
    /// The last election that a member has seen.
    pub election: Option<Election>,
    /// The members, in the order of their names.
    pub members: Vec<MemberReport>,
    /// URLs that did not answer, and why.
    pub silent: Vec<UnavailableUrl>,
    /// URLs of processes that know no cluster yet, and what each waits for.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub waiting: Vec<UnavailableUrl>,
    /// What is wrong or could be better, the worst first.
    pub findings: Vec<Finding>,
    /// The IDs of all clusters that have answered.
    pub clusters: Vec<String>,
}

/// A URL that did not answer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct UnavailableUrl {
    /// The URL.
    pub url: String,
    /// Why.
    pub cause: String,
}

/// What a member does in its cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum MemberRole {
    /// It leads.
    Leader,
    /// It follows the leader, and votes.
    Follower,
    /// It follows the leader without a vote, until it has caught up.
    Learner,
    /// It was added, but has never run.
    Unstarted,
    /// It does not answer.
    #[default]
    Silent,
}

impl MemberRole {
    /// The role in a word.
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

/// The condition of a member. Numbers that it does not report are `None`.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberReport {
    /// Its ID.
    pub id: String,
    /// Its name; empty before its first start.
    pub name: String,
    /// What it does.
    pub role: MemberRole,
    /// Whether it has a vote.
    pub votes: bool,
    /// Whether the leader hears from it, if there is one.
    pub heard: bool,
    /// The client URL that has answered, or its first one.
    pub url: String,
    /// The client URLs that it advertises.
    pub client_urls: Vec<String>,
    /// The peer URLs.
    pub peer_urls: Vec<String>,
    /// Its release, such as `0.1.0` or `etcd 3.4.23`.
    pub release: String,
    /// Entries of the log that the leader has and the member lacks.
    pub behind: Option<u64>,
    /// How long a write to its disk takes, in milliseconds: the mean.
    pub disk_ms: Option<f64>,
    /// The same for the slowest in a hundred.
    pub slow_disk_ms: Option<f64>,
    /// How long a heartbeat of the leader and its answer take, in milliseconds: the mean.
    pub network_ms: Option<f64>,
    /// Its memory, in bytes.
    pub memory: Option<u64>,
    /// Its open files.
    pub open_files: Option<u64>,
    /// How many files it may open.
    pub open_files_limit: Option<u64>,
    /// Why it says that it is not healthy.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub illness: String,
    /// What a learner waits for, as the leader sees it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub hurdle: String,
    /// What it says about itself. Members of etcd say nothing.
    pub condition: Option<MemberCondition>,
    /// Its last minutes. They are for drawings, and no part of the report as JSON.
    #[serde(skip)]
    pub recent: Option<RecentSeries>,
}

impl MemberReport {
    /// Whether it has answered. A new member that fetches a snapshot answers only the leader.
    pub fn answers(&self) -> bool {
        !matches!(self.role, MemberRole::Silent | MemberRole::Unstarted)
    }

    /// Whether it takes part in the cluster, as far as anyone knows.
    pub fn is_there(&self) -> bool {
        self.answers() || self.heard
    }

    /// The name, or the ID of a member without one.
    pub fn label(&self) -> &str {
        if self.name.is_empty() { &self.id } else { &self.name }
    }
}

pub(super) fn build(visits: &[EndpointResult], now: WallTime) -> ClusterReport {
    let responded =
        || visits.iter().filter_map(|visit| Some((visit, visit.outcome.as_ref().ok()?)));
    let knows_leader = |state: &Responses| !matches!(state.vars.raft.lead.as_str(), "" | NO_MEMBER);
    // A member without a leader may know an old list of the members.
    let listing = responded().filter(|(_, state)| !state.members.is_empty());
    let best = listing.max_by_key(|(_, state)| (knows_leader(state), state.vars.raft.term));
    let newest = responded()
        .filter(|(_, state)| knows_leader(state))
        .max_by_key(|(_, state)| state.vars.raft.term);
    let mut clusters: Vec<String> = Vec::new();
    for (_, state) in responded().filter(|(_, state)| !state.cluster_id.is_empty()) {
        if !clusters.contains(&state.cluster_id) {
            clusters.push(state.cluster_id.clone());
        }
    }
    let mut report = ClusterReport {
        cluster_id: best.map(|(_, state)| state.cluster_id.clone()).unwrap_or_default(),
        cluster_version: best
            .map(|(_, state)| state.version.etcdcluster.clone())
            .unwrap_or_default(),
        leader: newest.map(|(_, state)| state.vars.raft.lead.clone()).unwrap_or_default(),
        term: newest.map_or(0, |(_, state)| state.vars.raft.term),
        formed: responded().any(|(_, state)| state.vars.raft.term > 0),
        clusters,
        ..ClusterReport::default()
    };
    let leader = responded()
        .find(|(_, state)| !report.leader.is_empty() && state.vars.raft.id == report.leader);
    let leader = leader.map(|(_, state)| state);
    let listed = best.map_or(&[][..], |(_, state)| &state.members);
    let mut members: Vec<MemberReport> =
        listed.iter().map(|listed| member_report(listed, visits, leader)).collect();
    members.sort_by(|one, other| (&one.name, &one.id).cmp(&(&other.name, &other.id)));
    report.members = members;
    report.election = last_election(&report);
    report.silent = visits
        .iter()
        .filter_map(|visit| {
            Some(UnavailableUrl {
                url: visit.url.clone(),
                cause: visit.outcome.as_ref().err()?.clone(),
            })
        })
        .collect();
    if report.members.is_empty() {
        report.waiting = responded().filter_map(|(visit, state)| waiting(visit, state)).collect();
    }
    report.findings = checks::findings(&report, leader, visits, now);
    report.well = report.findings.iter().all(|finding| finding.severity == Severity::Advice);
    report
}

/// What a process waits for before it knows its cluster.
fn waiting(visit: &EndpointResult, state: &Responses) -> Option<UnavailableUrl> {
    let waits_for = &state.vars.quorate.as_ref()?.waits_for;
    let cause = waits_for.join("; ");
    (!waits_for.is_empty()).then(|| UnavailableUrl { url: visit.url.clone(), cause })
}

/// The election with the highest term. The member that won it knows best why there was one.
fn last_election(report: &ClusterReport) -> Option<Election> {
    let seen = report.members.iter().flat_map(|member| {
        let elections = member.condition.iter().flat_map(|condition| &condition.elections);
        elections.map(move |election| (election, election.leader == member.id))
    });
    let best = seen.max_by_key(|(election, is_winner)| {
        (election.term, !election.reason.is_empty(), *is_winner)
    });
    best.map(|(election, _)| election.clone())
}
