//! Non-quorum reads of `/v2/keys`, which are served from the published view.

use alloc::format;
use alloc::string::String;

use super::error::{V2Code, V2Error};
use crate::api::corruption::out_of_service;
use crate::api::not_serving::not_serving_cause;
use crate::base::http::Reply;
use crate::interface::response::failure_message;
use crate::interface::{RequestFailure, Response, View};
use crate::state::v2::store::Watch;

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

/// Returns the head and the event of a watch that `view` completes. Such a watch is only a read, like each
/// poll of a client that catches up. Any other must go to the node.
pub fn past_event(view: &View, watch: &Watch) -> Option<(Response, Response)> {
    if watch.stream || !admit(view) || view.phase().is_starting() {
        return None;
    }
    let event = watch.find_in(view.store.history()).ok()??;
    Some((Response::Watching { stamp: view.stamp }, Response::Event((*event).clone())))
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
    use crate::state::v2::store::{Command, Store, Verb};

    #[test]
    fn only_a_single_event_from_the_history_is_served_from_the_view() {
        let mut store = Store::new();
        for path in ["/1/a", "/1/b", "/1/a"] {
            let _ = store.apply(&Command::new(Verb::Put, path));
        }
        let view = View { store: store.image(), ..view() };
        let last = view.store.history().last();
        let index = |view: &View, since, stream| {
            let watch = Watch { path: "/1//a".into(), recursive: false, stream, since };
            match past_event(view, &watch)? {
                (Response::Watching { .. }, Response::Event(event)) => Some(event.index),
                other => panic!("{other:?}"),
            }
        };
        assert_eq!(index(&view, last - 2, false), Some(last - 2));
        assert_eq!(index(&view, last - 1, false), Some(last));
        assert_eq!([0, last + 1].map(|since| index(&view, since, false)), [None; 2]);
        assert_eq!(index(&view, last, true), None);
        assert_eq!(index(&View { ready: false, ..view }, last, false), None);
    }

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
