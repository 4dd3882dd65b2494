//! Questions that a member asks another one, and that the other answers through its loop.

use quorate_core::api::peer::leases::{self, is_lease_path};
use quorate_core::base::http::{Call, RequestHead};
use quorate_core::base::id::CallId;

use crate::lockstep::event::Process;

/// A question that waits for its answer.
#[derive(Clone, Copy, Debug)]
pub(in crate::lockstep) struct PeerCall {
    /// Who asks.
    pub(in crate::lockstep) from: Process,
    pub(in crate::lockstep) call: CallId,
    /// What it asks, if it is about a lease. Otherwise it is about the members.
    pub(in crate::lockstep) lease: Option<leases::LeaseQuery>,
}

/// The question about a lease that a call asks.
pub(in crate::lockstep) fn lease_query(call: &Call) -> Option<leases::LeaseQuery> {
    let (_, path) = call.url.split_once("://")?.1.split_once('/')?;
    let (path, query, headers) = (format!("/{path}"), String::new(), call.headers.clone());
    let head = RequestHead { method: call.method, path, query, headers };
    if is_lease_path(&head.path) { leases::LeaseQuery::read(&head, &call.body).ok() } else { None }
}
