//! Plain reads of `/v2/keys`, which are answered from the published view.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::error::{V2Code, V2Error};
use crate::base::http::Reply;
pub use crate::compat::api::v2::read::*;
use crate::interface::response::failure_message;
use crate::interface::{RequestFailure, Response, View};

/// How many members a reply names. The log names all.
const MAX_NAMED_MEMBERS: usize = 5;

/// A read that does not go through the log, and may be stale. It has no `sorted`, because children
/// are always listed in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalRead {
    /// The full store path.
    pub path: String,
    /// Whether everything below the path is listed.
    pub recursive: bool,
}

impl LocalRead {
    /// Bytes of the [budget](crate::api::budget) for the response. Counting stops above `limit`.
    pub fn cost(&self, view: &View, limit: usize) -> usize {
        view.store.listing_cost(&self.path, self.recursive, limit)
    }

    /// Reads the store of the view. The response has the stamp of the same view.
    pub fn answer(&self, view: &View) -> Response {
        let result = view.store.read(&self.path, self.recursive);
        Response::Keys { result, stamp: view.stamp }
    }
}

/// Whether plain reads are answered. Until then they wait, because a restarted member must not show
/// less than it has shown before.
pub const fn admit(view: &View) -> bool {
    view.ready
}

/// The reply when this member was not ready in time. It tells what the member waits for.
pub fn not_ready(view: Option<&View>) -> Reply {
    let timeout = failure_message(&RequestFailure::TimedOut);
    let Some(view) = view.filter(|view| !view.ready) else {
        return V2Error::new(V2Code::RaftInternal, timeout)
            .reply(view.and_then(|view| view.cluster_id));
    };
    let others = view.cluster.members.values().filter(|member| Some(member.id) != view.member);
    let others: Vec<&str> = others
        .map(|member| &*member.name)
        .filter(|name| !name.is_empty())
        .take(MAX_NAMED_MEMBERS)
        .collect();
    let peers = match &*others.join(", ") {
        "" => String::new(),
        names => format!(" with {names}"),
    };
    let reason = if view.formed {
        "this member has restarted and has not yet reached a quorum"
    } else {
        "this member is still waiting to form a cluster"
    };
    let cause = format!("{timeout}: {reason}{peers}; see its log for what is missing");
    V2Error::new(V2Code::RaftInternal, cause).reply(view.cluster_id)
}

#[cfg(test)]
mod tests {
    use alloc::borrow::ToOwned as _;
    use alloc::sync::Arc;

    use super::*;
    use crate::api::v2::fixture::{text, view, with_cluster};
    use crate::base::id::MemberId;

    #[test]
    fn unready_member_reports_what_it_waits_for() {
        let mut view = with_cluster(&view(), |cluster| {
            let mut other = cluster.members.values().next().expect("there is one").clone();
            (other.id, other.name) = (MemberId(1), "n2".into());
            cluster.members.insert(other.id, other);
        });
        view.ready = false;
        let message = |view: &View| text(&not_ready(Some(view))).to_owned();
        assert!(
            message(&view).contains("has not yet reached a quorum with n2; see its log"),
            "{}",
            message(&view)
        );
        view.formed = false;
        assert!(
            message(&view).contains("still waiting to form a cluster with n2; see its log"),
            "{}",
            message(&view)
        );
        view.cluster = Arc::default();
        assert!(
            message(&view).contains("waiting to form a cluster; see its log"),
            "{}",
            message(&view)
        );
        view.ready = true;
        assert!(message(&view).contains(r#""cause":"etcdserver: request timed out","#));
    }
}
