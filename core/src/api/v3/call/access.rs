//! Which calls a client may make.
//!
//! The rules are those of etcd's current releases. A write is checked before it is proposed, and once
//! more when it is applied. A read is checked by the view that answers it. Everything else is checked
//! at the beginning.
//!
//! While the users of the v2 API decide ([`Caller::rights`](crate::api::v3::Caller)), a write is checked
//! only before it is proposed, as in the v2 API.

use alloc::vec::Vec;

use super::read::Read;
use super::{Scene, all_of};
use crate::api::v3::Request;
use crate::interface::View;
use crate::keyspace::Lease;
use crate::messages::kv::RangeRequest;
use crate::messages::lease::{LeaseStatus, LeaseTimeToLiveRequest};
use crate::messages::log::{Proposal, RequestHeader};
use crate::users::{Error, Rights};

impl<'a> Scene<'a> {
    /// What the caller may do.
    fn rights(&self) -> Result<Rights<'a>, Error> {
        self.caller.rights(self.view)
    }
}

/// Checks what no later step checks.
pub(super) fn check(request: &Request, scene: Scene<'_>) -> Result<(), Error> {
    match request {
        // Any user may see that, and the v2 API shows the same to everybody.
        Request::Status(_) => scene.rights().map(drop),
        // To keep a lease alive keeps its keys.
        Request::LeaseKeepAlive(request) => {
            let rights = scene.rights()?;
            rights.may_lease()?;
            rights.may_write_each(keys_of(request.id, scene.view))
        }
        Request::MemberAdd(_)
        | Request::MemberUpdate(_)
        | Request::MemberRemove(_)
        | Request::MemberPromote(_)
        | Request::MoveLeader(_) => scene.caller.rights_to_cluster(scene.view)?.may_administer(),
        Request::Defragment(_)
        | Request::Hash(_)
        | Request::HashKv(_)
        | Request::Snapshot(_)
        | Request::Downgrade(_) => scene.rights()?.may_administer(),
        // To hash a password takes long, so only administrators may cause it.
        Request::UserAdd(_) | Request::UserChangePassword(_) => scene.rights()?.may_administer(),
        Request::Lock(request) => may_contest(&request.name, scene),
        Request::Campaign(request) => may_contest(&request.name, scene),
        _ => Ok(()),
    }
}

/// A client that waits for a lock learns the keys of the other contenders.
fn may_contest(name: &[u8], scene: Scene<'_>) -> Result<(), Error> {
    let all = all_of(name);
    scene.rights()?.may_read(&all.key, &all.range_end)
}

/// Checks a read by the view that answers it.
pub(super) fn check_read(read: &Read, scene: Scene<'_>) -> Result<(), Error> {
    match read {
        Read::Range(request) | Read::Parts(request) => check_range(request, scene),
        Read::Txn(request) => scene.rights()?.may_txn(request, |_| [b""; 0]),
        Read::Leases => scene.rights()?.may_list(),
        Read::Leader(name) => may_contest(name, scene),
        Read::Users(question) => authorize(question, scene).map(drop),
        // Clients look for other members before they log in, and the v2 API shows the members to
        // everybody, too. Clients that sign their own tokens need the revision of users for that.
        Read::Members | Read::AuthStatus => Ok(()),
    }
}

/// Checks whether the client may read a range of keys.
pub(super) fn check_range(request: &RangeRequest, scene: Scene<'_>) -> Result<(), Error> {
    scene.rights()?.may_read(&request.key, &request.range_end)
}

/// Checks whether the client may have the answer about a lease. Any user may know how long it lives,
/// but its keys must be readable.
pub(super) fn check_lease(request: &LeaseTimeToLiveRequest, scene: Scene<'_>) -> Result<(), Error> {
    let rights = scene.rights()?;
    rights.may_list()?;
    let keys = request.keys.then(|| keys_of(request.id, scene.view));
    rights.may_read_each(keys.into_iter().flatten())
}

/// The leases that the client may see: those whose keys it may read.
pub(super) fn leases_for(scene: Scene<'_>) -> Result<Vec<LeaseStatus>, Error> {
    let rights = scene.rights()?;
    let seen =
        scene.view.keys.leases().filter(|lease| rights.may_read_each(lease.raw_keys()).is_ok());
    Ok(seen.map(|lease| LeaseStatus { id: lease.id() }).collect())
}

fn keys_of(lease: i64, view: &View) -> impl Iterator<Item = &[u8]> {
    view.keys.lease(lease).into_iter().flat_map(Lease::raw_keys)
}

/// Checks a request by the rules for log entries. Returns the caller as the entry names it.
pub(super) fn authorize<'a>(
    proposal: &Proposal,
    scene: Scene<'a>,
) -> Result<&'a RequestHeader, Error> {
    let Scene { view, caller, .. } = scene;
    scene.rights()?.may_propose(proposal, |id| keys_of(id, view))?;
    caller.header(&view.users)
}

#[cfg(test)]
mod tests;
