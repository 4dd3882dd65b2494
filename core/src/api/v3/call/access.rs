//! Authorizes v3 calls, by the rules of current etcd releases.
//!
//! A write is checked before it is proposed, and again when it is applied. A read is checked
//! against the view that serves it. All other calls are checked when they begin. While the v2 users
//! apply (see [`caller`](crate::api::v3::caller)), a write is checked only once, as in the v2 API.

use alloc::vec::Vec;

use super::{CallContext, contenders};
use crate::api::v3::RpcRequest;
use crate::interface::View;
use crate::proto::lease::LeaseTimeToLiveRequest;
use crate::proto::log::{Proposal, RequestHeader};
use crate::state::v3::auth::{AuthError, KeyAccess, UserPermissions};

impl<'a> CallContext<'a> {
    pub(super) fn permissions(&self) -> Result<UserPermissions<'a>, AuthError> {
        self.caller.permissions(self.view)
    }
}

/// Authorizes the calls that no later step checks.
pub(super) fn check(request: &RpcRequest, context: CallContext<'_>) -> Result<(), AuthError> {
    match request {
        // Any user may read the status; the v2 API shows the same to all clients.
        RpcRequest::Status(_) => context.permissions().map(drop),
        // Renewing a lease extends the lifetime of its keys.
        RpcRequest::LeaseKeepAlive(request) => {
            let permissions = context.permissions()?;
            permissions.may_lease()?;
            permissions.may_write_each(lease_keys(
                request.id,
                &permissions,
                KeyAccess::Write,
                context.view,
            ))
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
        | RpcRequest::Downgrade(_) => context.permissions()?.may_administer(),
        // A snapshot has the keys and users of both APIs.
        RpcRequest::Snapshot(_) => {
            context.permissions()?.may_back_up()?;
            context.caller.cluster_permissions(context.view)?.may_back_up()
        }
        // Hashing a password is expensive, so only administrators may trigger it.
        RpcRequest::UserAdd(_) | RpcRequest::UserChangePassword(_) => {
            context.permissions()?.may_administer()
        }
        RpcRequest::Lock(request) => may_contend(&request.name, context),
        RpcRequest::Campaign(request) => may_contend(&request.name, context),
        _ => Ok(()),
    }
}

/// A contender learns the keys of the other contenders, so it must be allowed to read them.
pub(super) fn may_contend(name: &[u8], context: CallContext<'_>) -> Result<(), AuthError> {
    let all = contenders(name);
    context.permissions()?.may_read(&all.key, &all.range_end)
}

/// Authorizes `LeaseTimeToLive`. Any user may read the TTL, but listed keys must be readable.
pub(super) fn check_lease(
    request: &LeaseTimeToLiveRequest,
    context: CallContext<'_>,
) -> Result<(), AuthError> {
    let permissions = context.permissions()?;
    permissions.may_list()?;
    let keys =
        request.keys.then(|| lease_keys(request.id, &permissions, KeyAccess::Read, context.view));
    permissions.may_read_each(keys.into_iter().flatten())
}

/// Returns the keys of a lease that decide whether a user has `access` to all of them.
pub(super) fn lease_keys<'a>(
    lease: i64,
    permissions: &UserPermissions<'_>,
    access: KeyAccess,
    view: &'a View,
) -> Vec<&'a [u8]> {
    if permissions.may_administer().is_ok() {
        return Vec::new();
    }
    permissions.deciding_keys(access, |from| view.keys.lease_key_from(lease, from))
}

/// Authorizes a proposal as it will be when applied, and returns the caller's entry header.
pub(super) fn authorize<'a>(
    proposal: &Proposal,
    context: CallContext<'a>,
) -> Result<&'a RequestHeader, AuthError> {
    let CallContext { view, caller, .. } = context;
    let permissions = context.permissions()?;
    permissions.may_propose(proposal, |id| lease_keys(id, &permissions, KeyAccess::Write, view))?;
    caller.header(&view.users)
}

#[cfg(test)]
mod tests;
