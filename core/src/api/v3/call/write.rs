//! Proposes v3 writes to the log, and builds their responses.

use alloc::boxed::Box;

use prost::Message as _;

use super::access::authorize;
use super::migration::{self, ViewAge};
use super::{Awaiting, CallContext, CallStep, ask_node, unexpected};
use crate::api::v3::write_reads::WriteReads;
use crate::api::v3::{GrpcCode, RpcResponse, Status, check};
use crate::interface::v3::{NodeRequest, WriteOutcome, WriteRequest};
use crate::proto::ResponseHeader;
use crate::proto::kv::{CompactionResponse, DeleteRangeResponse, PutResponse, TxnResponse};
use crate::proto::lease::{LeaseGrantResponse, LeaseRevokeResponse};
use crate::proto::log::{Proposal, RequestHeader};
use crate::proto::maintenance::{AlarmResponse, HeaderResponse};

/// The size of a log entry besides the proposal and the user.
const HEADER_BYTES: usize = 13;

/// The kind of response that a write gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WriteResponseKind {
    /// The response that applying the write has produced.
    Outcome,
    Compaction,
    Revocation,
    /// Only a header.
    Header,
    /// Only a header if the transaction succeeded; otherwise the client is not the leader.
    HeaderIfLeader,
}

/// Checks a proposal's size and permissions, and proposes it.
pub(super) fn write(
    proposal: Proposal,
    awaiting: Awaiting,
    context: CallContext<'_>,
) -> Result<CallStep, Status> {
    let caller = context.caller.header(&context.view.users)?;
    let size = proposal.encoded_len() + HEADER_BYTES + caller.encoded_len();
    check::entry_size(size, &context.settings.limits)?;
    match authorize(&proposal, context) {
        // This member may not have applied the grant of the permission yet.
        Err(error) if error.is_denial() => Ok(ask_node(
            NodeRequest::Latest,
            Awaiting::ViewForWrite(Box::new((proposal, awaiting))),
        )),
        authorized => propose(proposal, awaiting, authorized?, ViewAge::Unknown, context),
    }
}

/// Authorizes a write again with an up-to-date view, and proposes it.
pub(super) fn retry_write(
    proposal: Proposal,
    awaiting: Awaiting,
    context: CallContext<'_>,
) -> Result<CallStep, Status> {
    let caller = authorize(&proposal, context)?;
    propose(proposal, awaiting, caller, ViewAge::Latest, context)
}

fn propose(
    mut proposal: Proposal,
    mut awaiting: Awaiting,
    caller: &RequestHeader,
    age: ViewAge,
    context: CallContext<'_>,
) -> Result<CallStep, Status> {
    // Auth may be on by the time that the entry is applied. An entry without a user then fails.
    let has_auth = context.view.users.enabled() || !caller.username.is_empty();
    if matches!(awaiting, Awaiting::Written(WriteResponseKind::Outcome))
        && let Some(reads) = WriteReads::take(&mut proposal, has_auth)
    {
        awaiting = Awaiting::WrittenWithoutReads(Box::new(reads));
    }
    if context.view.mode().is_migrating() {
        return migration::propose(proposal, awaiting, caller, age, context);
    }
    let write = WriteRequest {
        proposal,
        user: caller.username.clone(),
        auth_revision: caller.auth_revision,
    };
    Ok(ask_node(NodeRequest::Write(write), awaiting))
}

impl WriteResponseKind {
    pub(super) fn response(
        self,
        outcome: WriteOutcome,
        header: ResponseHeader,
    ) -> Result<RpcResponse, Status> {
        let header = Some(header);
        Ok(match (self, outcome) {
            (Self::Compaction, WriteOutcome::Done) => CompactionResponse { header }.into(),
            (Self::Revocation, WriteOutcome::Done) => LeaseRevokeResponse { header }.into(),
            (Self::Header, _) => HeaderResponse { header }.into(),
            (Self::HeaderIfLeader, WriteOutcome::Txn(response)) if response.succeeded => {
                HeaderResponse { header }.into()
            }
            (Self::HeaderIfLeader, WriteOutcome::Txn(_)) => return Err(Status::NOT_ELECTED),
            (Self::Outcome, WriteOutcome::Put(put)) => PutResponse { header, ..put }.into(),
            (Self::Outcome, WriteOutcome::DeleteRange(deleted)) => {
                DeleteRangeResponse { header, ..deleted }.into()
            }
            (Self::Outcome, WriteOutcome::Txn(txn)) => TxnResponse { header, ..txn }.into(),
            (Self::Outcome, WriteOutcome::LeaseGrant(grant)) => {
                LeaseGrantResponse { header, ..grant }.into()
            }
            (Self::Outcome, WriteOutcome::Alarm(alarms)) => AlarmResponse { header, alarms }.into(),
            (Self::Outcome, WriteOutcome::Done) => {
                let text = "etcdserver: the write was applied, but its response is too large for \
                            -max-client-memory-bytes";
                return Err(Status::new(GrpcCode::ResourceExhausted, text));
            }
            _ => return Err(unexpected()),
        })
    }
}
