//! Leases.

use bytes::Bytes;

use super::{After, Scene, Step, access, done, header, write};
use crate::api::v3::Status;
use crate::interface::v3::Remaining;
use crate::messages::ResponseHeader;
use crate::messages::lease::{
    LeaseGrantRequest, LeaseKeepAliveResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
};
use crate::messages::log::Proposal;

/// Grants a lease. The ID is drawn here if the client leaves that to the server.
pub(super) fn grant(
    request: LeaseGrantRequest,
    after: After,
    scene: Scene<'_>,
) -> Result<Step, Status> {
    let id = match request.id {
        0 => i64::try_from(scene.chance >> 1).unwrap_or(i64::MAX).max(1),
        id => id,
    };
    let ttl = request.ttl.max(scene.settings.least_ttl);
    write(Proposal::LeaseGrant(LeaseGrantRequest { ttl, id }), after, scene)
}

/// A lease that does not exist has no time to live. That is no error.
pub(super) fn kept_alive(
    id: i64,
    lease: Option<Remaining>,
    header: ResponseHeader,
) -> LeaseKeepAliveResponse {
    let ttl = lease.map_or(0, |lease| lease.granted);
    LeaseKeepAliveResponse { header: Some(header), id, ttl }
}

pub(super) fn time_to_live(
    request: LeaseTimeToLiveRequest,
    lease: Option<Remaining>,
    scene: Scene<'_>,
) -> Result<Step, Status> {
    access::check_lease(&request, scene)?;
    let view = scene.view;
    let keys = view.keys.lease(request.id).filter(|_| request.keys && lease.is_some());
    Ok(done(LeaseTimeToLiveResponse {
        header: Some(header(view, view.keys.revision())),
        id: request.id,
        ttl: lease.map_or(-1, |lease| lease.left),
        granted_ttl: lease.map_or(0, |lease| lease.granted),
        keys: keys
            .into_iter()
            .flat_map(|lease| lease.raw_keys())
            .map(Bytes::copy_from_slice)
            .collect(),
    }))
}
