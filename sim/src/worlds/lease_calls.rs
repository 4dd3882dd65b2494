//! Parses the calls in which a member forwards lease requests to its leader.

use quorate_core::api::peer::leases;
use quorate_core::base::http::{Call, RequestHead};
use quorate_core::peer::leases::RENEWAL_BATCH_PATH;

/// The head of a call's request, if its path `matches`.
fn head_if(call: &Call, matches: impl Fn(&str) -> bool) -> Option<RequestHead> {
    let (_, path) = call.url.split_once("://")?.1.split_once('/')?;
    let path = Some(format!("/{path}")).filter(|path| matches(path))?;
    Some(RequestHead {
        method: call.method,
        path,
        query: String::new(),
        headers: call.headers.clone(),
    })
}

/// The lease query in a call, if it is one.
pub(crate) fn lease_query(call: &Call) -> Option<leases::LeaseQuery> {
    leases::LeaseQuery::read(&head_if(call, leases::is_lease_path)?, &call.body).ok()
}

/// The leases in a call, if it is a batch of renewals.
pub(crate) fn renewal_batch(call: &Call) -> Option<Vec<i64>> {
    leases::read_batch(&head_if(call, |path| path == RENEWAL_BATCH_PATH)?, &call.body).ok()
}

/// The leases in a call, if it renews any.
pub(crate) fn renewed_leases(call: &Call) -> Option<Vec<i64>> {
    match lease_query(call) {
        Some(leases::LeaseQuery::KeepAlive(lease)) => Some(vec![lease]),
        _ => renewal_batch(call),
    }
}
