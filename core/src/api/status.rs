//! The status resources `/version` and `/debug/vars`.

use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::capacity::Capacity;
use super::corruption::{self, CorruptionReport};
use super::health::HealthReport;
use super::migration::{self, MigrationReport};
use super::not_serving::boot_wait;
use super::versions::ClientVersions;
use crate::base::http::{Reply, reply};
use crate::base::id::LogId;
use crate::base::json::JsonWriter;
use crate::base::log_summary::LogSummary;
use crate::interface::View;
use crate::interface::condition::{LeaderLoss, MemberCondition, OpenAccess};
use crate::state::cluster::version::NOT_DECIDED;

/// `/version` on the client port. Clients infer the server's capabilities from it.
pub(crate) fn version(view: &View) -> Reply {
    let ClientVersions { server, cluster, storage } = ClientVersions::of(view);
    let mut body = JsonWriter::default();
    body.object(|fields| {
        fields.plain_string("etcdserver", server);
        match cluster {
            Some(cluster) => fields.plain_string("etcdcluster", cluster),
            None => fields.plain_string("etcdcluster", NOT_DECIDED),
        }
        if let Some(storage) = storage {
            fields.plain_string("storage", storage);
        }
    });
    reply::json(200, body.finish())
}

/// Process details for `/debug/vars`.
#[derive(Clone, Copy, Debug)]
pub struct ProcessInfo<'a> {
    /// The command line, without secrets.
    pub command_line: &'a [String],
    /// The memory obtained from the operating system, in bytes.
    pub memory: u64,
    /// The limit on open file descriptors.
    pub descriptors: u64,
}

/// Renders `/debug/vars`: the process and the Raft status, in the format of Go's `expvar`.
pub fn variables(view: &View, process: ProcessInfo<'_>) -> Reply {
    all_variables(view, process, None)
}

/// Like [`variables`], with this member's condition in the variable `quorate`.
pub(crate) fn all_variables(
    view: &View,
    process: ProcessInfo<'_>,
    condition: Option<&MemberCondition>,
) -> Reply {
    variables_with_openings(view, process, condition, &[])
}

/// Like [`all_variables`], with any [unprotected access](OpenAccess).
pub(crate) fn variables_with_openings(
    view: &View,
    process: ProcessInfo<'_>,
    condition: Option<&MemberCondition>,
    openings: &[OpenAccess],
) -> Reply {
    member_variables(view, process, MemberVariables { condition, openings, ..Default::default() })
}

/// The variables that Quorate adds to `/debug/vars`. Empty ones are omitted.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct MemberVariables<'a> {
    /// `quorate`
    pub condition: Option<&'a MemberCondition>,
    /// `quorate.capacity`
    pub capacity: Option<&'a Capacity>,
    /// `quorate.health`
    pub health: Option<&'a HealthReport>,
    /// `quorate.leaderLosses`
    pub leader_losses: &'a [LeaderLoss],
    /// `quorate.openings`
    pub openings: &'a [OpenAccess],
}

/// The variable `quorate.log`: what a diagnosis cannot ask a leader for, if there is none.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct LogReport {
    /// The end of the member's log on disk.
    pub(crate) last: LogId,
    /// The IDs of the learners. `/v2/members` does not tell them from voters.
    pub(crate) learners: Vec<String>,
    /// The IDs of the voters, as of the last applied entry. Releases before 0.10 report none.
    pub(crate) voters: Vec<String>,
    /// The cluster's nonce, in hex; empty if it has none.
    pub(crate) nonce: String,
    /// The v3 revision that the member has applied.
    pub(crate) revision: i64,
    pub(crate) summary: Option<LogSummary>,
    #[serde(rename = "hasForceFlag")]
    pub(crate) has_force_flag: bool,
    /// Whether the log does not list its own member, which therefore refuses a forced start.
    #[serde(rename = "lacksOwnAddition", skip_serializing_if = "core::ops::Not::not")]
    pub(crate) lacks_own_addition: bool,
}

impl LogReport {
    /// `None` while the member has no log.
    fn of(view: &View) -> Option<Self> {
        let last = view.status.last_entry?;
        let ids = |is_learner| {
            let members = view.cluster.iter().filter(|member| member.learner == is_learner);
            members.map(|member| member.id.to_string()).collect()
        };
        Some(Self {
            last,
            learners: ids(true),
            voters: ids(false),
            nonce: view.said.nonce.map(|nonce| nonce.to_string()).unwrap_or_default(),
            revision: view.keys.revision(),
            summary: view.log_summary().cloned(),
            has_force_flag: view.status.has_force_flag,
            lacks_own_addition: view.status.lacks_own_addition,
        })
    }
}

/// Like [`variables`], with all that the cluster diagnosis reads.
pub fn member_variables(
    view: &View,
    process: ProcessInfo<'_>,
    variables: MemberVariables<'_>,
) -> Reply {
    let MemberVariables { condition, capacity, health, leader_losses, openings } = variables;
    let mut body = JsonWriter::default();
    body.expvar_object(|lines| {
        let arguments = process.command_line.iter().map(String::as_str);
        lines.value("cmdline", |w| w.array(arguments, |w, text| w.string(text.as_bytes())));
        lines.value("file_descriptor_limit", |w| w.uint(process.descriptors));
        lines.value("memstats", |w| w.object(|fields| fields.uint("Sys", process.memory)));
        if let Some(condition) = condition {
            lines.value("quorate", |w| w.serialize(condition));
        }
        if let Some(capacity) = capacity {
            lines.value("quorate.capacity", |w| w.serialize(capacity));
        }
        if let Some(health) = health {
            lines.value("quorate.health", |w| w.serialize(health));
        }
        if !leader_losses.is_empty() {
            lines.value("quorate.leaderLosses", |w| w.serialize(&leader_losses));
        }
        if let Some(report) = LogReport::of(view) {
            lines.value("quorate.log", |w| w.serialize(&report));
        }
        if let Some(report) = CorruptionReport::of(view) {
            lines.value(corruption::VARIABLE, |w| w.serialize(&report));
        }
        if let Some(report) = MigrationReport::of(view) {
            lines.value(migration::VARIABLE, |w| w.serialize(&report));
        }
        if !openings.is_empty() {
            lines.value("quorate.openings", |w| w.serialize(&openings));
        }
        if let Some(wait) = boot_wait(view) {
            lines.value("quorate.wait", |w| w.serialize(wait));
        }
        lines.value("raft.status", |w| write_raft_status(w, view));
    });
    let headers = alloc::vec![(reply::CONTENT_TYPE, "application/json; charset=utf-8".into())];
    Reply { status: 200, headers, body: body.finish_line() }
}

fn write_raft_status(writer: &mut JsonWriter, view: &View) {
    writer.object(|fields| {
        fields.plain_string("id", view.member.unwrap_or_default());
        fields.uint("term", view.term);
        fields.uint("commit", view.stamp.raft_index);
        fields.plain_string("lead", view.leader.unwrap_or_default());
        fields.plain_string("raftState", raft_state(view));
        fields.uint("applied", view.applied);
    });
}

/// Returns etcd's name for this member's Raft role.
pub(super) fn raft_state(view: &View) -> &'static str {
    if view.leader.is_some() && view.leader == view.member {
        "StateLeader"
    } else {
        "StateFollower"
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::api::v2::fixture::{header, text, view};

    #[test]
    fn debug_vars_are_json_with_one_variable_per_line() {
        let command_line = vec!["quorate".to_string(), "-name=<n1>".to_string()];
        let process = ProcessInfo { command_line: &command_line, memory: 4096, descriptors: 1024 };
        let response = variables(&view(), process);
        assert_eq!(header(&response, "Content-Type"), Some("application/json; charset=utf-8"));
        let body: serde_json::Value = serde_json::from_str(text(&response)).unwrap();
        assert_eq!(body["cmdline"][1], "-name=<n1>");
        assert_eq!(body["raft.status"]["raftState"], "StateLeader");
        assert!(text(&response).starts_with("{\n\"cmdline\": ["), "{}", text(&response));
        assert!(text(&response).ends_with("}\n}\n"), "{}", text(&response));
    }
}
