//! The v3 reads that are served from a view.

use alloc::boxed::Box;

use bytes::Bytes;

use super::access::{authorize, lease_keys, may_contend};
use super::{
    Awaiting, CallContext, CallStep, ask_node, cluster, done, header, leader_range, unexpected,
};
use crate::api::v3::pull::SlicedRead;
use crate::api::v3::{RpcResponse, Status};
use crate::interface::v3::NodeRequest;
use crate::proto::auth::{
    AuthStatusResponse, RoleGetResponse, RoleListResponse, UserGetResponse, UserListResponse,
};
use crate::proto::kv::{
    Operation, RangeRequest, RangeResponse, RangeStreamResponse, TxnRequest, TxnResponse,
};
use crate::proto::lease::{LeaseLeasesResponse, LeaseStatus};
use crate::proto::lock::LeaderResponse;
use crate::proto::log::Proposal;
use crate::state::v3::auth::{AuthError, KeyAccess};
use crate::state::v3::keyspace::scan::SHARED_LEN;
use crate::state::v3::keyspace::{Keyspace, KeyspaceImage, WorkLimit};

/// The most memory that a key takes in a response which waits for its reader.
const BUILT_KEY_BYTES: usize = 2 * SHARED_LEN;

#[derive(Debug)]
pub(super) enum ViewRead {
    Range(RangeRequest),
    /// Only authorizes the call; the driver then reads a [`RangeStream`](super::RangeStream).
    RangeStream(RangeRequest),
    /// A read-only transaction.
    Txn(TxnRequest),
    Leases,
    Members,
    /// The leader of the election with this name.
    Leader(Bytes),
    AuthStatus,
    /// A query of users or roles.
    Users(Proposal),
}

impl ViewRead {
    /// Serves the read if it is brief, and otherwise leaves it to the driver's scans.
    pub(super) fn step(self, context: CallContext<'_>) -> Result<CallStep, Status> {
        let keys = &context.view.keys;
        let is_brief = WorkLimit::allows_client(keys, context.caller.prefetch, |limit| {
            limit.restrict(context.caller.allowance() / BUILT_KEY_BYTES);
            match &self {
                Self::Range(request) => limit.allows_range(keys, request, true),
                Self::Txn(request) => limit.allows_txn(keys, request, true),
                Self::Leader(name) => limit.allows_range(keys, &leader_range(name, 0), true),
                Self::Leases => limit.allows_keys(keys.lease_count()),
                _ => true,
            }
        });
        if is_brief {
            self.serve(keys, context)
        } else if matches!(self, Self::Leases) {
            Ok(ask_node(NodeRequest::Latest, Awaiting::Scan(Box::new(self))))
        } else {
            Ok(CallStep::List(Box::new(self.into_slices(context)?)))
        }
    }

    fn into_slices(self, context: CallContext<'_>) -> Result<SlicedRead, Status> {
        self.authorize(context)?;
        let keys = context.view.keys.with_prefetch(Some(context.caller.prefetch));
        let header = Some(header(context.view, keys.revision()));
        let (head, range) = match self {
            Self::Txn(request) => return Ok(SlicedRead::of_txn(header, request, keys)),
            Self::Range(range) => (RangeResponse { header, ..Default::default() }.into(), range),
            Self::Leader(name) => {
                (LeaderResponse { header, kv: None }.into(), leader_range(&name, 0))
            }
            _ => return Err(unexpected()),
        };
        Ok(SlicedRead::of_range(head, range, keys)?)
    }

    /// Builds the whole response from the view's `keys`.
    pub(super) fn serve(
        self,
        keys: &KeyspaceImage,
        context: CallContext<'_>,
    ) -> Result<CallStep, Status> {
        self.authorize(context)?;
        self.build(keys, context).map(done)
    }

    fn authorize(&self, context: CallContext<'_>) -> Result<(), AuthError> {
        match self {
            Self::Range(range) | Self::RangeStream(range) => {
                context.permissions()?.may_read(&range.key, &range.range_end)
            }
            Self::Txn(request) => context.permissions()?.may_txn(request, |_| [b""; 0]),
            Self::Leases => {
                let permissions = context.permissions()?;
                permissions.may_list()?;
                let keys_of = |id| lease_keys(id, &permissions, KeyAccess::Read, context.view);
                permissions
                    .may_read_each(context.view.keys.leases().flat_map(|it| keys_of(it.id())))
            }
            Self::Leader(name) => may_contend(name, context),
            Self::Users(query) => authorize(query, context).map(drop),
            // Clients list the members before they log in, and the v2 API shows them to all.
            // Clients that sign their own tokens need the auth revision to do so.
            Self::Members | Self::AuthStatus => Ok(()),
        }
    }

    fn build(self, keys: &KeyspaceImage, context: CallContext<'_>) -> Result<RpcResponse, Status> {
        let view = context.view;
        let users = &view.users;
        let header = Some(header(view, keys.revision()));
        Ok(match self {
            Self::Range(request) => RangeResponse { header, ..keys.range(&request)? }.into(),
            Self::RangeStream(_) => RangeStreamResponse::default().into(),
            Self::Txn(request) => {
                let written = Keyspace::from_image(keys.clone()).txn(&request)?;
                TxnResponse { header, ..written.response }.into()
            }
            Self::Leases => {
                let leases = keys.leases().map(|lease| LeaseStatus { id: lease.id() }).collect();
                LeaseLeasesResponse { header, leases }.into()
            }
            Self::Members => cluster::members(view).into(),
            Self::Leader(name) => {
                let found = keys.range(&leader_range(&name, 0))?;
                let kv = found.kvs.into_iter().next().ok_or(Status::NO_ELECTED_LEADER)?;
                LeaderResponse { header, kv: Some(kv) }.into()
            }
            Self::AuthStatus => AuthStatusResponse { header, ..users.status() }.into(),
            Self::Users(query) => match &query {
                Proposal::UserGet(get) => UserGetResponse { header, ..users.user(get)? }.into(),
                Proposal::UserList(_) => UserListResponse { header, ..users.users() }.into(),
                Proposal::RoleGet(get) => RoleGetResponse { header, ..users.role(get)? }.into(),
                Proposal::RoleList(_) => RoleListResponse { header, ..users.roles() }.into(),
                _ => return Err(unexpected()),
            },
        })
    }
}

/// Returns whether a read-only transaction is serializable, or `None` if it must go through the
/// log. As in etcd, that includes any transaction with a nested one.
pub(super) fn serializable_if_read_only(request: &TxnRequest) -> Option<bool> {
    let mut serializable = !request.success.is_empty() || !request.failure.is_empty();
    for operation in request.success.iter().chain(&request.failure) {
        let Some(Operation::Range(range)) = &operation.request else { return None };
        serializable &= range.serializable;
    }
    Some(serializable)
}
