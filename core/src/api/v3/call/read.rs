//! What a view answers.

use alloc::boxed::Box;
use alloc::vec::Vec;

use bytes::Bytes;

use super::access::{check_read, leases_for};
use super::{Scene, Step, auth, cluster, done, elected, header};
use crate::api::v3::listing::{Listing, in_order};
use crate::api::v3::{Answer, Status};
use crate::keyspace::Keyspace;
use crate::messages::kv::{
    Operation, RangeRequest, RangeResponse, RangeStreamResponse, TxnRequest, TxnResponse,
};
use crate::messages::lease::LeaseLeasesResponse;
use crate::messages::lock::LeaderResponse;
use crate::messages::log::Proposal;

/// A range that takes more memory is read as the client takes it, in bytes. That reads it twice, so a page
/// of a Kubernetes list stays below.
const WHOLE_RANGE_BYTES: usize = 8 << 20;

/// A question to the view.
#[derive(Debug)]
pub(super) enum Read {
    Range(RangeRequest),
    /// Whether a range can be sent in [parts](super::RangeStream).
    Parts(RangeRequest),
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

impl Read {
    /// The response as a step. It is built at once only if the client's budget has room for it.
    pub(super) fn step(self, scene: Scene<'_>) -> Result<Step, Status> {
        check_read(&self, scene)?;
        let keys = &scene.view.keys;
        let _reservation = match &self {
            Self::Range(request) if in_order(request) => {
                let header = header(scene.view, keys.revision());
                if let Some(listing) = Listing::begin(request, header, keys)? {
                    return Ok(Step::List(Box::new(listing)));
                }
                let cost = keys.range_cost(request, WHOLE_RANGE_BYTES);
                if cost > WHOLE_RANGE_BYTES || cost > 0 && !scene.caller.has_room_for(cost) {
                    return Ok(Step::List(Box::new(Listing::new(request, header, keys)?)));
                }
                None
            }
            Self::Range(request) if !request.range_end.is_empty() => {
                scene.caller.reserve(|limit| keys.range_cost(request, limit))?
            }
            Self::Txn(request) => scene.caller.reserve(|limit| keys.txn_cost(request, limit))?,
            _ => None,
        };
        self.build(scene).map(done)
    }

    fn build(self, scene: Scene<'_>) -> Result<Answer, Status> {
        let view = scene.view;
        let keys = &view.keys;
        let header = Some(header(view, keys.revision()));
        Ok(match self {
            Self::Range(request) => RangeResponse { header, ..keys.range(&request)? }.into(),
            Self::Parts(_) => RangeStreamResponse::default().into(),
            Self::Txn(request) => {
                let written = Keyspace::from_image(keys.clone()).txn(&request)?;
                TxnResponse { header, ..written.response }.into()
            }
            Self::Leases => LeaseLeasesResponse { header, leases: leases_for(scene)? }.into(),
            Self::Members => cluster::members(view).into(),
            Self::Leader(name) => {
                let found = keys.range(&elected(&name, 0))?;
                let kv = found.kvs.into_iter().next().ok_or(Status::NO_ELECTED_LEADER)?;
                LeaderResponse { header, kv: Some(kv) }.into()
            }
            Self::AuthStatus => auth::status(view).into(),
            Self::Users(question) => auth::answer(&question, view)?,
        })
    }
}

/// If a transaction only reads, returns whether what it reads may be old. Transactions within it
/// always go through the log, as in etcd.
pub(super) fn only_reads(request: &TxnRequest) -> Option<bool> {
    let operations = request.success.iter().chain(&request.failure);
    let reads: Option<Vec<bool>> = operations
        .map(|operation| match &operation.request {
            Some(Operation::Range(range)) => Some(range.serializable),
            _ => None,
        })
        .collect();
    let reads = reads?;
    Some(!reads.is_empty() && reads.into_iter().all(|may_be_old| may_be_old))
}
