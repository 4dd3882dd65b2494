//! Serves `GET /members/hashkv`, by which members compare their keys.
//!
//! A wrong hash makes etcd exit at its start, or raise an alarm that stops all writes. etcd passes
//! over a member that responds with an error. So a migrating member responds only for revisions
//! that its own comparison has confirmed. To etcd, it is a member that lags.

use alloc::format;
use alloc::string::ToString as _;

use crate::api::v3;
use crate::base::http::{Method, Reply, RequestHead, reply};
use crate::base::json::JsonWriter;
use crate::interface::{Task, TaskResult, View};
use crate::peer::hash::{PATH, UNCONFIRMED_HEADER};
use crate::state::cluster::version::Version;
use crate::state::v3::keyspace::KeyspaceError;

/// The path of the checksum of the v3 keyspace, by which members compare their keys.
pub const HASH_PATH: &str = PATH;

/// The first release of etcd whose response has `hash_revision`.
const HASH_REVISION_SINCE: Version = Version::new(3, 6, 0);

/// A request to [`HASH_PATH`] that gets a hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HashQuery {
    revision: i64,
    /// The revision that the reply reports as this member's.
    current: i64,
}

impl HashQuery {
    /// Parses a request, and decides whether the member that has published `view` responds to it.
    ///
    /// # Errors
    /// The reply to a request that gets no hash.
    pub fn read(head: &RequestHead, body: &[u8], view: &View) -> Result<Self, Reply> {
        let query = parse_hash_request(head, body)
            .map(|revision| Self { revision, current: view.keys.revision() });
        if !view.mode().is_migrating() || head.method != Method::Get {
            return query;
        }
        let own_cluster = view.cluster_id.map(|id| id.to_string());
        let cluster = head.header("x-etcd-cluster-id").filter(|id| !id.is_empty());
        if cluster.is_some() && cluster != own_cluster.as_deref() {
            return Err(reply::text_error(412, "cluster ID mismatch\n"));
        }
        match head.header(UNCONFIRMED_HEADER) {
            Some(_) => query,
            None => query?.confirmed(view),
        }
    }

    /// Limits the query to the revisions that a comparison has confirmed.
    fn confirmed(self, view: &View) -> Result<Self, Reply> {
        let Some(current) = view.status.corruption.confirmed_revision else {
            return Err(reply::text_error(503, "no comparison has confirmed this member's hash\n"));
        };
        let revision = if self.revision == 0 { current } else { self.revision };
        if revision > current {
            return Err(error_reply(&KeyspaceError::FutureRevision));
        }
        if revision > 0 && !view.keys.has_reliable_hash(revision) {
            return Err(error_reply(&KeyspaceError::Compacted));
        }
        Ok(Self { revision, current })
    }

    /// The task that computes the hash.
    pub fn task(self, view: &View) -> Task {
        Task::HashKeys { keys: view.keys.clone(), revision: self.revision }
    }

    /// The reply with the result of the [task](Self::task).
    pub fn reply(self, view: &View, hashed: &TaskResult) -> Reply {
        let hash = match hashed {
            TaskResult::HashedKeys(Ok(hash)) => hash,
            TaskResult::HashedKeys(Err(error)) => return error_reply(error),
            _ => return reply::text_error(500, "internal error: unexpected result\n"),
        };
        let mut body = JsonWriter::default();
        body.object(|fields| {
            fields.value("header", |writer| {
                writer.object(|fields| fields.int("revision", self.current));
            });
            if hash.hash != 0 {
                fields.uint("hash", hash.hash.into());
            }
            if hash.compacted != 0 {
                fields.int("compact_revision", hash.compacted);
            }
            if view.personality.server >= HASH_REVISION_SINCE {
                fields.int("hash_revision", hash.revision);
            }
        });
        reply::with_cluster(reply::json(200, body.finish()), view.cluster_id)
    }

    /// The reply while the driver computes as many hashes as it allows.
    pub fn busy_reply() -> Reply {
        reply::text_error(503, "this member is busy with other hashes\n")
    }

    /// The reply if the task has met a damaged value, and no repair has come in time.
    pub fn failed_reply() -> Reply {
        reply::text_error(503, "this member cannot read all of its values\n")
    }
}

fn error_reply(error: &KeyspaceError) -> Reply {
    reply::text_error(400, format!("{error}\n"))
}

/// Parses a checksum request, and returns the revision up to which to hash. A driver should use
/// [`HashQuery::read`] instead, which protects the members of etcd in a migrating cluster.
///
/// # Errors
/// The reply to a malformed request.
pub(crate) fn parse_hash_request(head: &RequestHead, body: &[u8]) -> Result<i64, Reply> {
    if head.method != Method::Get {
        return Err(reply::method_not_allowed(&[Method::Get]));
    }
    match v3::RpcRequest::from_json(v3::RpcMethod::HashKv, body) {
        Ok(v3::RpcRequest::HashKv(request)) => Ok(request.revision),
        _ => Err(reply::text_error(400, "error unmarshalling request\n")),
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::String;
    use alloc::sync::Arc;
    use alloc::vec::Vec;

    use super::*;
    use crate::base::corruption::CorruptionStatus;
    use crate::base::id::ClusterId;
    use crate::proto::kv::{CompactionRequest, DeleteRangeRequest, PutRequest};
    use crate::state::v2::store::Store;
    use crate::state::v3::keyspace::Keyspace;

    /// A migrating member that is compacted to revision 2, has no key at 4, and is at 6.
    fn view(confirmed_revision: Option<i64>) -> View {
        let mut keys = Keyspace::new();
        let put = PutRequest { key: "a".into(), ..PutRequest::default() };
        for revision in 2..=6 {
            if revision == 4 {
                keys.delete_range(&DeleteRangeRequest { key: "a".into(), ..Default::default() });
            } else {
                keys.put(&put).unwrap();
            }
        }
        keys.compact(&CompactionRequest { revision: 2, physical: false }).unwrap();
        let mut store = Store::new();
        store.begin_migration();
        let status = CorruptionStatus { confirmed_revision, ..CorruptionStatus::default() };
        let mut view = View { keys: keys.image(), store: store.image(), ..View::new([]) };
        view.cluster_id = Some(ClusterId(0xc1));
        view.status.corruption = Arc::new(status);
        view
    }

    fn ask(view: &View, revision: i64, headers: &[(&str, &str)]) -> (u16, String) {
        let headers: Vec<_> = headers.iter().map(|&(name, it)| (name.into(), it.into())).collect();
        let head =
            RequestHead { method: Method::Get, path: PATH.into(), query: String::new(), headers };
        let query = HashQuery::read(&head, format!("{{\"revision\":{revision}}}").as_bytes(), view);
        let (Ok(reply) | Err(reply)) =
            query.map(|query| query.reply(view, &query.task(view).run()));
        (reply.status, String::from_utf8_lossy(&reply.body).into())
    }

    #[test]
    fn etcd_gets_only_hashes_that_a_comparison_has_confirmed() {
        assert_eq!(ask(&view(None), 3, &[]).0, 503);
        let mut view = view(Some(5));
        let hash = view.keys.hash_kv(5).unwrap().hash;
        let body = format!(r#"{{"header":{{"revision":5}},"hash":{hash},"compact_revision":2"#);
        for revision in [0, 5] {
            assert_eq!(ask(&view, revision, &[]), (200, format!("{body}}}")));
        }
        let future = "mvcc: required revision is a future revision\n";
        assert_eq!(ask(&view, 6, &[]), (400, future.into()));
        for revision in [1, 4] {
            let compacted = "mvcc: required revision has been compacted\n";
            assert_eq!(ask(&view, revision, &[]), (400, compacted.into()));
        }
        view.personality.server = HASH_REVISION_SINCE;
        assert_eq!(ask(&view, 5, &[]), (200, format!(r#"{body},"hash_revision":5}}"#)));
    }

    #[test]
    fn quorate_peer_gets_an_unconfirmed_hash_unless_its_cluster_differs() {
        let ask = |id| ask(&view(None), 6, &[(UNCONFIRMED_HEADER, "1"), ("x-etcd-cluster-id", id)]);
        assert_eq!(ask("c1").0, 200);
        assert_eq!(ask("c2"), (412, "cluster ID mismatch\n".into()));
    }
}
