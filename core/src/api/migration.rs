//! The migration from etcd on the client port: a member's report, and the request that finishes it.

mod steps;

use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::http::{Method, Reply, RequestHead, reply};
use crate::base::id::MemberId;
use crate::base::text;
use crate::base::time::rfc3339::Rfc3339;
use crate::interface::migration::{FinishError, Implementation, finish_request, finish_result};
use crate::interface::{Request, Response, View};
pub(crate) use steps::Stage;
pub use steps::{MigratingMember, NextStep, ReportedMatch, Software};

/// The path to which root posts `{"confirm":true}` to close the way back to etcd.
pub const FINISH_PATH: &str = "/quorate/migration/finish";
/// The maximum size of that request's body, in bytes.
pub const BODY_LIMIT: usize = 1 << 10;
/// The name of [`MigrationReport`] in `/debug/vars`.
pub(super) const VARIABLE: &str = "quorate.migration";

/// What a member knows about the migration. Only a member that is migrating reports it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[non_exhaustive]
pub struct MigrationReport {
    /// All members, including the reporting one.
    pub members: Vec<KnownMember>,
    /// The last match of the reporting member's hash.
    pub hash_match: Option<ReportedMatch>,
    /// The quota that etcd would have with the member's settings, if that is etcd's default.
    pub etcd_quota: Option<u64>,
}

/// A member, as the reporting member knows it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct KnownMember {
    /// The member ID, in hex.
    pub id: String,
    /// The name, for messages.
    pub name: String,
    /// The server that it runs.
    pub software: Software,
    /// The release of an etcd member; otherwise empty.
    pub version: String,
}

impl MigrationReport {
    /// Returns `None` unless the cluster is migrating.
    pub(super) fn of(view: &View) -> Option<Self> {
        let status = view.migration()?;
        let describe = |(&id, runs): (&MemberId, &Implementation)| {
            let (software, version) = match runs {
                Implementation::Quorate => (Software::Quorate, String::new()),
                Implementation::Etcd(version) => (Software::Etcd, version.to_string()),
                Implementation::Unknown => (Software::Unknown, String::new()),
            };
            let name = view.cluster.display_name(id);
            KnownMember { id: id.to_string(), name, software, version }
        };
        let hash_match = status.last_match.map(|last| ReportedMatch {
            at: Rfc3339(last.at.unix_nanos()).to_string(),
            revision: last.revision,
            peer: last.member.to_string(),
        });
        Some(Self {
            members: status.members.iter().map(describe).collect(),
            hash_match,
            etcd_quota: status.etcd_quota,
        })
    }

    /// What the member with this ID runs, and its version, according to its peers.
    pub(crate) fn software_of(reports: &[&Self], id: &str) -> (Software, String) {
        let mut known = reports.iter().flat_map(|report| &report.members);
        let found = known.find(|member| member.id == id && member.software != Software::Unknown);
        found.map(|member| (member.software, member.version.clone())).unwrap_or_default()
    }
}

/// Returns whether a request is for [`FINISH_PATH`].
pub fn is_finish_request(head: &RequestHead) -> bool {
    head.path == FINISH_PATH && head.method != Method::Options
}

/// Checks the head of a request for [`FINISH_PATH`].
///
/// A browser sends its user's certificate or password with the requests of any page. It names the
/// page's origin in each `POST`, so no page can finish a migration, not even one that `-cors` admits.
///
/// # Errors
/// The reply that refuses the request.
pub fn admit_finish(head: &RequestHead) -> Result<(), Reply> {
    if head.method != Method::Post {
        return Err(reply::method_not_allowed(&[Method::Post]));
    }
    if head.header("origin").is_some() {
        let cause = "a web page cannot finish the migration: run quorate migrate finish";
        return Err(reply::message(403, cause));
    }
    Ok(())
}

/// The reply to a client that is not root.
pub fn unauthorized() -> Reply {
    reply::message(401, "only root can finish the migration")
}

#[derive(Deserialize)]
struct FinishBody {
    confirm: bool,
}

/// Returns the request for the node. Without a confirmation, a client only learns whether the way
/// back is closed.
///
/// # Errors
/// The reply, if the node has nothing to do.
pub fn parse_finish(body: &[u8], view: &View) -> Result<Request, Reply> {
    match serde_json::from_str(&text::decode(body).unwrap_or_default()) {
        Ok(FinishBody { confirm: true }) => Ok(finish_request()),
        Ok(_) if view.mode().is_pure() => Err(finished()),
        Ok(_) if view.migration().is_none() => {
            Err(reply::message(409, &FinishError::NotMigrating.to_string()))
        }
        _ => Err(reply::message(
            400,
            r#"closing the way back to etcd needs the body {"confirm":true}"#,
        )),
    }
}

/// Renders the node's response. `view` must be read after it.
pub fn finish_reply(response: &Response, view: &View) -> Reply {
    match finish_result(response, view) {
        Ok(()) => finished(),
        Err(error @ FinishError::Failed(_)) => reply::message(503, &error.to_string()),
        Err(error) => reply::message(409, &error.to_string()),
    }
}

fn finished() -> Reply {
    reply::message(200, "the way back to etcd is closed")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::v2::fixture::{head, view, with_cluster};
    use crate::state::cluster::identity::Nonce;

    #[test]
    fn only_a_post_without_an_origin_may_finish() {
        let status = |head: &RequestHead| admit_finish(head).err().map(|reply| reply.status);
        let mut post = head(Method::Post, FINISH_PATH);
        assert_eq!((status(&post), status(&head(Method::Get, FINISH_PATH))), (None, Some(405)));
        post.headers.push(("origin".into(), "null".into()));
        assert_eq!(status(&post), Some(403));
    }

    #[test]
    fn only_a_confirmed_request_reaches_the_node() {
        let pure = with_cluster(&view(), |cluster| cluster.nonce = Some(Nonce::new(&[1; 32])));
        let status =
            |body: &str, view| parse_finish(body.as_bytes(), view).err().map(|it| it.status);
        assert_eq!(status(r#"{"confirm":true}"#, &pure), None);
        assert_eq!(status(r#"{"confirm":false}"#, &pure), Some(200));
        assert_eq!(status("", &pure), Some(400));
        assert_eq!(status(r#"{"confirm":false}"#, &view()), Some(409));
    }
}
