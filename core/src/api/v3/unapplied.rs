//! How a member refuses a v3 call because of its phase, and how a proxy recognizes that.
//!
//! Such a call has had no effect, so another member can take it.

use super::code::GrpcCode;
use super::error::RpcError;
use super::status::{Status, StatusKind, decode_message};
use crate::api::not_serving::{PREFIX, not_serving_cause, with_headers};
use crate::base::http::Reply;
use crate::interface::View;

/// The refusal of a v3 call.
pub(crate) fn status(view: &View) -> Status {
    let message = [PREFIX, &not_serving_cause(view)].concat();
    Status { kind: StatusKind::NotServing, ..Status::new(GrpcCode::Unavailable, message) }
}

/// Marks the JSON reply for `status`, if that is such a refusal.
pub fn mark_unapplied(status: &Status, reply: Reply) -> Reply {
    if status.is_not_serving() { with_headers(reply) } else { reply }
}

/// Whether a member that has responded with this `grpc-message` has refused the call unapplied.
pub fn is_unapplied_call(message: &[u8]) -> bool {
    let kind = StatusKind::decode(&decode_message(message));
    matches!(kind, StatusKind::NotServing | StatusKind::Known(RpcError::NotForLearners))
}
