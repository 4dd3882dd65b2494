//! `/version` and `/debug/vars`.

use alloc::string::{String, ToString as _};

use crate::base::http::Reply;
use crate::base::http::reply;
use crate::base::json::JsonWriter;
pub use crate::compat::api::status::*;
use crate::interface::View;
use crate::interface::condition::{MemberCondition, OpenAccess};
use crate::state::cluster::version::NOT_DECIDED;

/// `/version`, on both ports: the release of etcd that this server behaves like, and the version of
/// the cluster. Peers and clients infer from it what the server can do.
pub(crate) fn version(view: &View) -> Reply {
    let cluster = view.cluster.version.as_deref().unwrap_or(NOT_DECIDED);
    let mut body = JsonWriter::default();
    body.object(|fields| {
        fields.plain_string("etcdserver", view.personality.server);
        fields.string("etcdcluster", cluster.as_bytes());
    });
    reply::json(200, body.finish())
}

/// Facts about the process.
#[derive(Clone, Copy, Debug)]
pub struct ProcessInfo<'a> {
    /// The command line, without secrets.
    pub command_line: &'a [String],
    /// Bytes of memory that the system has given to it.
    pub memory: u64,
    /// How many file descriptors it may have open.
    pub descriptors: u64,
}

/// `/debug/vars`: the process and the state of Raft, in the form of Go's `expvar`.
pub fn variables(view: &View, process: ProcessInfo<'_>) -> Reply {
    all_variables(view, process, None)
}

/// The same with the condition of this member, in the variable `quorate`.
pub fn all_variables(
    view: &View,
    process: ProcessInfo<'_>,
    condition: Option<&MemberCondition>,
) -> Reply {
    variables_with_openings(view, process, condition, &[])
}

/// The same with the [openings](crate::config::Exposure::openings) of this member, if it has any.
pub fn variables_with_openings(
    view: &View,
    process: ProcessInfo<'_>,
    condition: Option<&MemberCondition>,
    openings: &[OpenAccess],
) -> Reply {
    let mut body = JsonWriter::default();
    body.expvar_object(|lines| {
        let arguments = process.command_line.iter().map(String::as_str);
        lines.value("cmdline", |w| w.array(arguments, |w, text| w.string(text.as_bytes())));
        lines.value("file_descriptor_limit", |w| w.uint(process.descriptors));
        lines.value("memstats", |w| w.object(|fields| fields.uint("Sys", process.memory)));
        if let Some(condition) = condition {
            lines.value("quorate", |w| w.serialize(condition));
        }
        if !openings.is_empty() {
            lines.value("quorate.openings", |w| w.serialize(&openings));
        }
        lines.value("raft.status", |w| write_raft_status(w, view));
    });
    let mut response = reply::json(200, body.finish_line());
    for (name, value) in &mut response.headers {
        if *name == "Content-Type" {
            value.push_str("; charset=utf-8");
        }
    }
    response
}

fn write_raft_status(writer: &mut JsonWriter, view: &View) {
    let id = |id: Option<crate::base::id::MemberId>| id.unwrap_or_default().to_string();
    let is_leader = view.leader.is_some() && view.leader == view.member;
    writer.object(|fields| {
        fields.plain_string("id", id(view.member));
        fields.uint("term", view.term);
        fields.uint("commit", view.stamp.raft_index);
        fields.plain_string("lead", id(view.leader));
        fields.plain_string("raftState", if is_leader { "StateLeader" } else { "StateFollower" });
        fields.uint("applied", view.applied);
    });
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
