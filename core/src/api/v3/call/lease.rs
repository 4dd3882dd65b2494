//! The `LeaseGrant` and `LeaseTimeToLive` calls.

use bytes::Bytes;

use super::{Awaiting, CallContext, CallStep, access, done, header, write};
use crate::api::v3::{RpcError, Status};
use crate::interface::v3::LeaseTtl;
use crate::proto::lease::{LeaseGrantRequest, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse};
use crate::proto::log::Proposal;
use crate::state::v3::keyspace::lease::MAX_TTL;

/// Grants a lease, with a random ID if the client has not chosen one.
pub(super) fn grant(
    request: LeaseGrantRequest,
    awaiting: Awaiting,
    context: CallContext<'_>,
) -> Result<CallStep, Status> {
    if request.ttl > MAX_TTL {
        // As in etcd, a missing login is reported first.
        context.permissions()?;
        return Err(RpcError::LeaseTtlTooLarge.into());
    }
    // `chance` is a random number.
    let id = match request.id {
        0 => i64::try_from(context.chance >> 1).unwrap_or(i64::MAX).max(1),
        id => id,
    };
    let ttl = request.ttl.max(context.settings.least_ttl);
    write(Proposal::LeaseGrant(LeaseGrantRequest { ttl, id }), awaiting, context)
}

pub(super) fn time_to_live(
    request: LeaseTimeToLiveRequest,
    lease: Option<LeaseTtl>,
    context: CallContext<'_>,
) -> Result<CallStep, Status> {
    access::check_lease(&request, context)?;
    let view = context.view;
    let stored = view.keys.lease(request.id).filter(|_| request.keys && lease.is_some());
    let keys = stored.into_iter().flat_map(|lease| lease.raw_keys());
    Ok(done(LeaseTimeToLiveResponse {
        header: Some(header(view, view.keys.revision())),
        id: request.id,
        ttl: lease.map_or(-1, |lease| lease.left),
        granted_ttl: lease.map_or(0, |lease| lease.granted),
        keys: keys.map(Bytes::copy_from_slice).collect(),
    }))
}
