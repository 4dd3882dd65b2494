//! Non-quorum reads of `/v2/keys`, which are served from the published view.

use alloc::format;
use alloc::string::String;

use super::error::{V2Code, V2Error};
use crate::api::corruption::out_of_service;
use crate::api::not_serving::not_serving_cause;
use crate::base::http::Reply;
use crate::interface::response::failure_message;
use crate::interface::{RequestFailure, Response, View};

/// A possibly stale read that bypasses the log. Children are always listed in sorted order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalRead {
    /// The full store path.
    pub path: String,
    /// Whether everything below the path is listed.
    pub recursive: bool,
}

impl LocalRead {
    /// Returns the response's cost in the [budget](crate::api::budget), counted up to `limit`.
    pub fn cost(&self, view: &View, limit: usize) -> usize {
        view.store.listing_cost(&self.path, self.recursive, limit)
    }

    /// Executes the read. The response carries the indexes of the same view.
    pub fn execute(&self, view: &View) -> Response {
        let result = view.store.read(&self.path, self.recursive);
        Response::Keys { result, stamp: view.stamp }
    }

    /// Passes the [cost](Self::cost) to `reserve`, then executes the read. The key is looked up once.
    ///
    /// # Errors
    /// That of `reserve`. No response is built then.
    pub fn execute_reserved<E>(
        &self,
        view: &View,
        limit: usize,
        reserve: impl FnOnce(usize) -> Result<(), E>,
    ) -> Result<Response, E> {
        let result = view.store.read_reserved(&self.path, self.recursive, limit, reserve)?;
        Ok(Response::Keys { result, stamp: view.stamp })
    }
}

/// Returns whether non-quorum reads are served yet. They wait until the member is ready, so that a
/// restarted member never returns older data than it returned before the restart.
pub const fn admit(view: &View) -> bool {
    view.ready
}

/// The reply when this member did not become ready in time, saying what it is waiting for, or
/// why it is out of service.
pub fn not_ready(view: Option<&View>) -> Reply {
    if let Some(cause) = view.and_then(out_of_service) {
        return V2Error::new(V2Code::RaftInternal, cause).reply(view.and_then(|it| it.cluster_id));
    }
    let timeout = failure_message(&RequestFailure::TimedOut);
    let Some(view) = view.filter(|view| !view.ready) else {
        return V2Error::new(V2Code::RaftInternal, timeout)
            .reply(view.and_then(|view| view.cluster_id));
    };
    let cause = format!("{timeout}: {}", not_serving_cause(view));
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
            let mut other = cluster.members.values().next().expect("a member").clone();
            other.id = MemberId(1);
            other.name = "n2".into();
            cluster.members.insert(other.id, other);
        });
        (view.ready, view.leader) = (false, None);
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
        view.status.boot_wait.get_or_insert_default().is_joining = true;
        assert!(message(&view).contains("waiting to join a cluster"), "{}", message(&view));
        view.status.boot_wait = None;
        view.ready = true;
        assert!(message(&view).contains(r#""cause":"etcdserver: request timed out","#));
    }
}
