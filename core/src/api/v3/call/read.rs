//! What a view answers.

use alloc::boxed::Box;
use alloc::vec::Vec;

use bytes::Bytes;

use super::access::{check_read, visible_leases};
use super::{CallContext, CallStep, auth, cluster, done, header, leader_range};
use crate::api::v3::large_range::{LargeRange, is_streamable};
use crate::api::v3::{RpcResponse, Status};
use crate::proto::kv::{
    Operation, RangeRequest, RangeResponse, RangeStreamResponse, TxnRequest, TxnResponse,
};
use crate::proto::lease::LeaseLeasesResponse;
use crate::proto::lock::LeaderResponse;
use crate::proto::log::Proposal;
use crate::state::v3::keyspace::Keyspace;

/// A range that takes more memory is read as the client takes it, in bytes. That reads it twice, so a page
/// of a Kubernetes list stays below.
const MAX_BUFFERED_RANGE_BYTES: usize = 8 << 20;

/// A question to the view.
#[derive(Debug)]
pub(super) enum ViewRead {
    Range(RangeRequest),
    /// Whether a range can be sent in [parts](super::RangeStream).
    RangeStream(RangeRequest),
    /// A transaction that only reads.
    Txn(TxnRequest),
    /// All leases.
    Leases,
    /// The members.
    Members,
    /// The leader of an election.
    Leader(Bytes),
    /// Whether authentication is on.
    AuthStatus,
    /// Users or roles.
    Users(Proposal),
}

impl ViewRead {
    /// The response as a step. It is built at once only if the client's budget has room for it.
    pub(super) fn step(self, context: CallContext<'_>) -> Result<CallStep, Status> {
        check_read(&self, context)?;
        let keys = &context.view.keys;
        let _reservation = match &self {
            Self::Range(request) if is_streamable(request) => {
                let header = header(context.view, keys.revision());
                if let Some(listing) = LargeRange::begin(request, header, keys)? {
                    return Ok(CallStep::List(Box::new(listing)));
                }
                let cost = keys.range_cost(request, MAX_BUFFERED_RANGE_BYTES);
                if cost > MAX_BUFFERED_RANGE_BYTES || cost > 0 && !context.caller.can_reserve(cost)
                {
                    return Ok(CallStep::List(Box::new(LargeRange::new(request, header, keys)?)));
                }
                None
            }
            Self::Range(request) if !request.range_end.is_empty() => {
                context.caller.reserve(|limit| keys.range_cost(request, limit))?
            }
            Self::Txn(request) => context.caller.reserve(|limit| keys.txn_cost(request, limit))?,
            _ => None,
        };
        self.build(context).map(done)
    }

    fn build(self, context: CallContext<'_>) -> Result<RpcResponse, Status> {
        let view = context.view;
        let keys = &view.keys;
        let header = Some(header(view, keys.revision()));
        Ok(match self {
            Self::Range(request) => RangeResponse { header, ..keys.range(&request)? }.into(),
            Self::RangeStream(_) => RangeStreamResponse::default().into(),
            Self::Txn(request) => {
                let written = Keyspace::from_image(keys.clone()).txn(&request)?;
                TxnResponse { header, ..written.response }.into()
            }
            Self::Leases => LeaseLeasesResponse { header, leases: visible_leases(context)? }.into(),
            Self::Members => cluster::members(view).into(),
            Self::Leader(name) => {
                let found = keys.range(&leader_range(&name, 0))?;
                let kv = found.kvs.into_iter().next().ok_or(Status::NO_ELECTED_LEADER)?;
                LeaderResponse { header, kv: Some(kv) }.into()
            }
            Self::AuthStatus => auth::status(view).into(),
            Self::Users(query) => auth::respond(&query, view)?,
        })
    }
}

/// If a transaction only reads, returns whether what it reads may be old. Transactions within it
/// always go through the log, as in etcd.
pub(super) fn serializable_if_read_only(request: &TxnRequest) -> Option<bool> {
    let operations = request.success.iter().chain(&request.failure);
    let reads: Option<Vec<bool>> = operations
        .map(|operation| match &operation.request {
            Some(Operation::Range(range)) => Some(range.serializable),
            _ => None,
        })
        .collect();
    let reads = reads?;
    Some(!reads.is_empty() && reads.into_iter().all(|serializable| serializable))
}
