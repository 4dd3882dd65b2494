//! Which calls a client may make.
//!
//! The rules are those of etcd's current releases. A write is checked before it is proposed, and once
//! more when it is applied. A read is checked by the view that answers it. Everything else is checked
//! at the beginning.
//!
//! While the users of the v2 API decide ([`Caller::permissions`](crate::api::v3::Caller)), a write is checked
//! only before it is proposed, as in the v2 API.

use alloc::vec::Vec;

use super::read::ViewRead;
use super::{CallContext, contenders};
use crate::api::v3::RpcRequest;
use crate::interface::View;
use crate::proto::kv::RangeRequest;
use crate::proto::lease::{LeaseStatus, LeaseTimeToLiveRequest};
use crate::proto::log::{Proposal, RequestHeader};
use crate::state::v3::auth::{AuthError, UserPermissions};
use crate::state::v3::keyspace::Lease;

impl<'a> CallContext<'a> {
    /// What the caller may do.
    fn permissions(&self) -> Result<UserPermissions<'a>, AuthError> {
        self.caller.permissions(self.view)
    }
}

/// Checks what no later step checks.
pub(super) fn check(request: &RpcRequest, context: CallContext<'_>) -> Result<(), AuthError> {
    match request {
        // Any user may see that, and the v2 API shows the same to everybody.
        RpcRequest::Status(_) => context.permissions().map(drop),
        // To keep a lease alive keeps its keys.
        RpcRequest::LeaseKeepAlive(request) => {
            let permissions = context.permissions()?;
            permissions.may_lease()?;
            permissions.may_write_each(lease_keys(request.id, context.view))
        }
        RpcRequest::MemberAdd(_)
        | RpcRequest::MemberUpdate(_)
        | RpcRequest::MemberRemove(_)
        | RpcRequest::MemberPromote(_)
        | RpcRequest::MoveLeader(_) => {
            context.caller.cluster_permissions(context.view)?.may_administer()
        }
        RpcRequest::Defragment(_)
        | RpcRequest::Hash(_)
        | RpcRequest::HashKv(_)
        | RpcRequest::Snapshot(_)
        | RpcRequest::Downgrade(_) => context.permissions()?.may_administer(),
        // To hash a password takes long, so only administrators may cause it.
        RpcRequest::UserAdd(_) | RpcRequest::UserChangePassword(_) => {
            context.permissions()?.may_administer()
        }
        RpcRequest::Lock(request) => may_contend(&request.name, context),
        RpcRequest::Campaign(request) => may_contend(&request.name, context),
        _ => Ok(()),
    }
}

/// A client that waits for a lock learns the keys of the other contenders.
fn may_contend(name: &[u8], context: CallContext<'_>) -> Result<(), AuthError> {
    let all = contenders(name);
    context.permissions()?.may_read(&all.key, &all.range_end)
}

/// Checks a read by the view that answers it.
pub(super) fn check_read(read: &ViewRead, context: CallContext<'_>) -> Result<(), AuthError> {
    match read {
        ViewRead::Range(request) | ViewRead::RangeStream(request) => check_range(request, context),
        ViewRead::Txn(request) => context.permissions()?.may_txn(request, |_| [b""; 0]),
        ViewRead::Leases => context.permissions()?.may_list(),
        ViewRead::Leader(name) => may_contend(name, context),
        ViewRead::Users(query) => authorize(query, context).map(drop),
        // Clients look for other members before they log in, and the v2 API shows the members to
        // everybody, too. Clients that sign their own tokens need the revision of users for that.
        ViewRead::Members | ViewRead::AuthStatus => Ok(()),
    }
}

/// Checks whether the client may read a range of keys.
pub(super) fn check_range(
    request: &RangeRequest,
    context: CallContext<'_>,
) -> Result<(), AuthError> {
    context.permissions()?.may_read(&request.key, &request.range_end)
}

/// Checks whether the client may have the answer about a lease. Any user may know how long it lives,
/// but its keys must be readable.
pub(super) fn check_lease(
    request: &LeaseTimeToLiveRequest,
    context: CallContext<'_>,
) -> Result<(), AuthError> {
    let permissions = context.permissions()?;
    permissions.may_list()?;
    let keys = request.keys.then(|| lease_keys(request.id, context.view));
    permissions.may_read_each(keys.into_iter().flatten())
}

/// The leases that the client may see: those whose keys it may read.
pub(super) fn visible_leases(context: CallContext<'_>) -> Result<Vec<LeaseStatus>, AuthError> {
    let permissions = context.permissions()?;
    let visible = context
        .view
        .keys
        .leases()
        .filter(|lease| permissions.may_read_each(lease.raw_keys()).is_ok());
    Ok(visible.map(|lease| LeaseStatus { id: lease.id() }).collect())
}

fn lease_keys(lease: i64, view: &View) -> impl Iterator<Item = &[u8]> {
    view.keys.lease(lease).into_iter().flat_map(Lease::raw_keys)
}

/// Checks a request by the rules for log entries. Returns the caller as the entry names it.
pub(super) fn authorize<'a>(
    proposal: &Proposal,
    context: CallContext<'a>,
) -> Result<&'a RequestHeader, AuthError> {
    let CallContext { view, caller, .. } = context;
    context.permissions()?.may_propose(proposal, |id| lease_keys(id, view))?;
    caller.header(&view.users)
}

#[cfg(test)]
mod tests;
