//! Requests that go through the log.

use alloc::boxed::Box;

use prost::Message as _;

use super::access::authorize;
use super::{Awaiting, CallContext, CallStep, ask_node, unexpected};
use crate::api::v3::{GrpcCode, RpcResponse, Status, check};
use crate::interface::v3::{NodeRequest, WriteOutcome, WriteRequest};
use crate::proto::ResponseHeader;
use crate::proto::kv::{CompactionResponse, DeleteRangeResponse, PutResponse, TxnResponse};
use crate::proto::lease::{LeaseGrantResponse, LeaseRevokeResponse};
use crate::proto::log::{Proposal, RequestHeader};
use crate::proto::maintenance::{AlarmResponse, HeaderResponse};

/// Bytes that a log entry has besides the proposal, if no user is named.
const HEADER_BYTES: usize = 13;

/// What a write is answered with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WriteKind {
    /// What came of it.
    Outcome,
    Compaction,
    Revocation,
    /// Only a header.
    Header,
    /// Only a header, if the conditions of the transaction held. Otherwise the client does not lead.
    HeaderIfLeader,
}

/// Has a request carried out through the log, if the client may do that.
pub(super) fn write(
    proposal: Proposal,
    awaiting: Awaiting,
    context: CallContext<'_>,
) -> Result<CallStep, Status> {
    let caller = context.caller.header(&context.view.users)?;
    let size = proposal.encoded_len() + HEADER_BYTES + caller.encoded_len();
    check::entry_size(size, &context.settings.limits)?;
    match authorize(&proposal, context) {
        // This member may not know yet that the permission was given.
        Err(error) if error.is_denial() => {
            Ok(ask_node(NodeRequest::Latest, Awaiting::Write(Box::new((proposal, awaiting)))))
        }
        authorized => Ok(propose(proposal, awaiting, authorized?)),
    }
}

/// Goes on with a write that an older view has refused.
pub(super) fn retry_write(
    proposal: Proposal,
    awaiting: Awaiting,
    context: CallContext<'_>,
) -> Result<CallStep, Status> {
    let caller = authorize(&proposal, context)?;
    Ok(propose(proposal, awaiting, caller))
}

fn propose(proposal: Proposal, awaiting: Awaiting, caller: &RequestHeader) -> CallStep {
    let RequestHeader { username, auth_revision, .. } = caller;
    let (user, auth_revision) = (username.clone(), *auth_revision);
    ask_node(NodeRequest::Write(WriteRequest { proposal, user, auth_revision }), awaiting)
}

impl WriteKind {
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
            (Self::Outcome, WriteOutcome::Put(response)) => {
                PutResponse { header, ..response }.into()
            }
            (Self::Outcome, WriteOutcome::DeleteRange(response)) => {
                DeleteRangeResponse { header, ..response }.into()
            }
            (Self::Outcome, WriteOutcome::Txn(response)) => {
                TxnResponse { header, ..response }.into()
            }
            (Self::Outcome, WriteOutcome::LeaseGrant(response)) => {
                LeaseGrantResponse { header, ..response }.into()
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
