//! Plain reads of `/v2/keys`, which are answered from the published view.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::error::{Code, Error};
use crate::base::http::Reply;
use crate::interface::response::failure_text;
use crate::interface::{Failure, Response, View};

/// How many members a reply names. The log names all.
const NAMED: usize = 5;

/// A read that does not go through the log, and may be stale. It has no `sorted`, because children
/// are always listed in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Read {
    /// The full store path.
    pub path: String,
    /// Whether everything below the path is listed.
    pub recursive: bool,
}

impl Read {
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
    let late = failure_text(&Failure::TimedOut);
    let Some(view) = view.filter(|view| !view.ready) else {
        return Error::new(Code::RaftInternal, late).reply(view.and_then(|view| view.cluster_id));
    };
    let others = view.cluster.members.values().filter(|member| Some(member.id) != view.member);
    let others: Vec<&str> =
        others.map(|member| &*member.name).filter(|name| !name.is_empty()).take(NAMED).collect();
    let whom = match &*others.join(", ") {
        "" => String::new(),
        names => format!(" with {names}"),
    };
    let why = if view.formed {
        "this member has restarted and has not yet reached a quorum"
    } else {
        "this member is still waiting to form a cluster"
    };
    let cause = format!("{late}: {why}{whom}; see its log for what is missing");
    Error::new(Code::RaftInternal, cause).reply(view.cluster_id)
}

#[cfg(test)]
mod tests {
    use alloc::borrow::ToOwned as _;
    use alloc::sync::Arc;

    use super::*;
    use crate::api::v2::fixture::{text, view, with_cluster};
    use crate::base::id::MemberId;

    #[test]
    fn a_member_that_is_not_ready_says_what_it_waits_for() {
        let mut view = with_cluster(&view(), |cluster| {
            let mut other = cluster.members.values().next().expect("there is one").clone();
            (other.id, other.name) = (MemberId(1), "n2".into());
            cluster.members.insert(other.id, other);
        });
        view.ready = false;
        let told = |view: &View| text(&not_ready(Some(view))).to_owned();
        assert!(
            told(&view).contains("has not yet reached a quorum with n2; see its log"),
            "{}",
            told(&view)
        );
        view.formed = false;
        assert!(
            told(&view).contains("still waiting to form a cluster with n2; see its log"),
            "{}",
            told(&view)
        );
        view.cluster = Arc::default();
        assert!(told(&view).contains("waiting to form a cluster; see its log"), "{}", told(&view));
        view.ready = true;
        assert!(told(&view).contains(r#""cause":"etcdserver: request timed out","#));
    }
}
