//! Requests that go through the log.

use alloc::boxed::Box;

use prost::Message as _;

use super::access::authorize;
use super::{After, Scene, Step, ask, unexpected};
use crate::api::v3::{Answer, Code, Status, check};
use crate::interface::v3::{Ask, Outcome, Write};
use crate::messages::ResponseHeader;
use crate::messages::kv::{CompactionResponse, DeleteRangeResponse, PutResponse, TxnResponse};
use crate::messages::lease::{LeaseGrantResponse, LeaseRevokeResponse};
use crate::messages::log::{Proposal, RequestHeader};
use crate::messages::maintenance::{AlarmResponse, HeaderResponse};

/// Bytes that a log entry has besides the proposal, if no user is named.
const HEADER_BYTES: usize = 13;

/// What a write is answered with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Written {
    /// What came of it.
    Outcome,
    Compaction,
    Revocation,
    /// Only a header.
    Header,
    /// Only a header, if the conditions of the transaction held. Otherwise the client does not lead.
    HeaderOfLeader,
}

/// Has a request carried out through the log, if the client may do that.
pub(super) fn write(proposal: Proposal, after: After, scene: Scene<'_>) -> Result<Step, Status> {
    let caller = scene.caller.header(&scene.view.users)?;
    let size = proposal.encoded_len() + HEADER_BYTES + caller.encoded_len();
    check::entry_size(size, &scene.settings.limits)?;
    match authorize(&proposal, scene) {
        // This member may not know yet that the permission was given.
        Err(error) if error.is_denial() => {
            Ok(ask(Ask::Latest, After::Write(Box::new((proposal, after)))))
        }
        authorized => Ok(propose(proposal, after, authorized?)),
    }
}

/// Goes on with a write that an older view has refused.
pub(super) fn write_by_latest(
    proposal: Proposal,
    after: After,
    scene: Scene<'_>,
) -> Result<Step, Status> {
    let caller = authorize(&proposal, scene)?;
    Ok(propose(proposal, after, caller))
}

fn propose(proposal: Proposal, after: After, caller: &RequestHeader) -> Step {
    let RequestHeader { username, auth_revision, .. } = caller;
    let (user, auth_revision) = (username.clone(), *auth_revision);
    ask(Ask::Write(Write { proposal, user, auth_revision }), after)
}

impl Written {
    pub(super) fn answer(self, outcome: Outcome, header: ResponseHeader) -> Result<Answer, Status> {
        let header = Some(header);
        Ok(match (self, outcome) {
            (Self::Compaction, Outcome::Done) => CompactionResponse { header }.into(),
            (Self::Revocation, Outcome::Done) => LeaseRevokeResponse { header }.into(),
            (Self::Header, _) => HeaderResponse { header }.into(),
            (Self::HeaderOfLeader, Outcome::Txn(response)) if response.succeeded => {
                HeaderResponse { header }.into()
            }
            (Self::HeaderOfLeader, Outcome::Txn(_)) => return Err(Status::NOT_ELECTED),
            (Self::Outcome, Outcome::Put(response)) => PutResponse { header, ..response }.into(),
            (Self::Outcome, Outcome::DeleteRange(response)) => {
                DeleteRangeResponse { header, ..response }.into()
            }
            (Self::Outcome, Outcome::Txn(response)) => TxnResponse { header, ..response }.into(),
            (Self::Outcome, Outcome::LeaseGrant(response)) => {
                LeaseGrantResponse { header, ..response }.into()
            }
            (Self::Outcome, Outcome::Alarm(alarms)) => AlarmResponse { header, alarms }.into(),
            (Self::Outcome, Outcome::Done) => {
                let text = "etcdserver: the write was applied, but its response is too large for \
                            -max-client-memory-bytes";
                return Err(Status::new(Code::ResourceExhausted, text));
            }
            _ => return Err(unexpected()),
        })
    }
}
