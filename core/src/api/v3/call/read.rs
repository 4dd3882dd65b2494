//! What a view answers.

use alloc::boxed::Box;
use alloc::vec::Vec;

use bytes::Bytes;

use super::access::{check_read, leases_for};
use super::{Scene, Step, auth, cluster, done, elected, header};
use crate::api::v3::listing::Listing;
use crate::api::v3::{Answer, Status};
use crate::keyspace::Keyspace;
use crate::messages::kv::{
    Operation, RangeRequest, RangeResponse, RangeStreamResponse, TxnRequest, TxnResponse,
};
use crate::messages::lease::LeaseLeasesResponse;
use crate::messages::lock::LeaderResponse;
use crate::messages::log::Proposal;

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
    /// The answer as a step. One with very many keys is read as the client takes it.
    pub(super) fn step(self, scene: Scene<'_>) -> Result<Step, Status> {
        if let Self::Range(request) = &self
            && Listing::suits(request)
        {
            check_read(&self, scene)?;
            let keys = &scene.view.keys;
            let header = header(scene.view, keys.revision());
            if let Some(listing) = Listing::begin(request, header, keys)? {
                return Ok(Step::List(Box::new(listing)));
            }
        }
        self.answer(scene).map(done)
    }

    /// The answer, if the client may have it.
    pub(super) fn answer(self, scene: Scene<'_>) -> Result<Answer, Status> {
        check_read(&self, scene)?;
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
