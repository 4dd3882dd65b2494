//! Recognizes the errors of v3 calls by their code and text, as etcd's clients do.

use quorate_core::api::v3::pull::lost_response;
use quorate_core::api::v3::unapplied::is_unapplied_call;
use quorate_core::api::v3::{GrpcCode, RpcError, RpcMethod, Status, timeout};
use quorate_core::interface::RequestFailure;
use quorate_core::interface::v3::NodeError;
use quorate_core::state::v3::keyspace::KeyspaceError;

use super::super::routines::Unserved;
use crate::workloads::v3::{Outcome, V3Op};

/// The error of a read that has met a damaged value.
const DAMAGED_VALUE: &str =
    "etcdserver: a value is damaged on this member; retry, or use another member";

/// The start of the error of a member that is starting or draining. The cause follows.
const NOT_SERVING: &str = "etcdserver: not serving: ";

/// The errors of a member that cannot write to its disk.
fn disk_errors() -> [Status; 2] {
    [RequestFailure::NoSpace, RequestFailure::NoFiles].map(Status::from)
}

/// Parses the error of a call. It is malformed unless both its text and its code are known.
pub(super) fn parse(method: RpcMethod, code: u64, message: &str) -> RpcFailure {
    if code == GrpcCode::Unavailable as u64 && message.starts_with(NOT_SERVING) {
        return RpcFailure::Status(Status::decode(GrpcCode::Unavailable, message.to_owned()));
    }
    let at_follower = |status| Status { code: GrpcCode::Unavailable, ..status };
    let others =
        [Status::NO_ELECTED_LEADER, Status::NOT_ELECTED, Status::LOST_LOCK, Status::NO_LEADER_KEY];
    let others = others
        .into_iter()
        .chain([Status::new(GrpcCode::Unavailable, DAMAGED_VALUE), lost_response()]);
    let known = RpcError::ALL.iter().map(|error| Status::from(*error)).chain(others);
    let known = known.chain(disk_errors()).chain(disk_errors().map(at_follower));
    let known = known.filter(|status| status.message == message);
    // A transient error can also come from the check of a token, before any method runs.
    let is_transient = |status: &Status| {
        matches!(status.code, GrpcCode::Unavailable | GrpcCode::ResourceExhausted)
    };
    let known = known.flat_map(|status| {
        [Some(status.clone()).filter(is_transient), Some(status.for_method(method))]
    });
    let mut known = known.flatten().chain([timeout::exceeded(), RpcError::NotForLearners.into()]);
    match known.find(|status| status.code as u64 == code && status.message == message) {
        Some(status) => RpcFailure::Status(status),
        None => RpcFailure::Malformed(format!("the unknown error {code} {message:?}")),
    }
}

/// The outcome of a request that has failed with `status`.
pub(super) fn outcome(op: &V3Op, status: Status) -> Outcome {
    let error = RpcError::ALL.iter().copied().find(|error| error.text() == status.message);
    let disk_error = disk_errors().into_iter().find(|error| error.message == status.message);
    match (op, error, disk_error) {
        _ if status.code == GrpcCode::DeadlineExceeded => Outcome::Unknown,
        // Clients and proxies repeat such a call, so the histories must show that it had no effect.
        _ if is_unapplied_call(status.message.as_bytes()) => Outcome::Refused(None),
        // Some methods send all errors with the same code, so the text decides.
        (V3Op::Call(_) | V3Op::CallAs(..), Some(error), _) => Outcome::of_call(Err(error.into())),
        // The code of a follower's error is `Unavailable`, unless the method has replaced it.
        (V3Op::Call(_) | V3Op::CallAs(..), _, Some(_)) => Outcome::Unknown,
        (V3Op::Call(_) | V3Op::CallAs(..), ..) => Outcome::of_call(Err(status)),
        (_, Some(error), _) => refusal(error),
        (_, _, Some(_)) => Outcome::Refused(None),
        _ => Outcome::Unknown,
    }
}

/// What a failure means for the client. `None` if it is the result of the request.
pub(super) fn unserved(op: &V3Op, failure: &RpcFailure, outcome: &Outcome) -> Option<Unserved> {
    match (failure, op, outcome) {
        (.., Outcome::Refused(Some(NodeError::Keys(_)))) => None,
        // A drain ends the stream of renewals, and the client resumes it at another member.
        (RpcFailure::Status(status), V3Op::KeepAlive(_), _)
            if status.message == RpcError::Stopped.text() =>
        {
            None
        }
        (RpcFailure::Status(status), ..) if is_unapplied_call(status.message.as_bytes()) => {
            Some(Unserved::Refused)
        }
        (RpcFailure::Unsent | RpcFailure::SentAway, ..) => Some(Unserved::Refused),
        _ => Some(Unserved::Failed),
    }
}

/// The outcome of a request of one step, with the node's error from which `error` was made.
fn refusal(error: RpcError) -> Outcome {
    Outcome::Refused(Some(match error {
        RpcError::Compacted => KeyspaceError::Compacted.into(),
        RpcError::FutureRevision => KeyspaceError::FutureRevision.into(),
        RpcError::KeyNotFound => KeyspaceError::KeyNotFound.into(),
        RpcError::LeaseNotFound => KeyspaceError::LeaseNotFound.into(),
        RpcError::LeaseExists => KeyspaceError::LeaseExists.into(),
        RpcError::LeaseTtlTooLarge => KeyspaceError::LeaseTtlTooLarge.into(),
        RpcError::NoSpace => NodeError::NoSpace,
        RpcError::Corrupt => NodeError::Corrupt,
        RpcError::NoLeader => NodeError::NoLeader,
        RpcError::NotLeader => NodeError::NotLeader,
        RpcError::NotCapable => NodeError::NotCapable,
        _ if error.code() == GrpcCode::Unavailable => return Outcome::Unknown,
        _ => return Outcome::Refused(None),
    }))
}

/// Why a call has no response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum RpcFailure {
    /// The member has not seen the call.
    Unsent,
    /// The member has excluded the call with a GOAWAY, so it must never take effect.
    SentAway,
    /// The connection broke, or the client gave up. The call may have taken effect.
    Lost,
    /// The member ended the call with a known error.
    Status(Status),
    /// The member sent something that no client understands.
    Malformed(String),
}

#[cfg(test)]
mod tests {
    use quorate_core::api::v3::RpcRequest;
    use quorate_core::proto::lock::LockRequest;

    use super::*;

    #[test]
    fn unknown_text_or_wrong_code_is_malformed() {
        let text = "etcdserver: requested lease not found";
        let is_known =
            |method, code, text| matches!(parse(method, code, text), RpcFailure::Status(_));
        assert!(is_known(RpcMethod::Put, 5, text) && is_known(RpcMethod::Lock, 2, text));
        assert!(!is_known(RpcMethod::Put, 2, text));
        assert!(!is_known(RpcMethod::Put, 5, "lease not found"));
    }

    #[test]
    fn only_errors_without_an_effect_are_refusals() {
        let op = V3Op::KeepAlive(1);
        let of = |failure| outcome(&op, Status::from(failure));
        assert!(matches!(of(RequestFailure::TooManyRequests), Outcome::Refused(None)));
        assert!(matches!(of(RequestFailure::NoFiles), Outcome::Refused(None)));
        assert!(matches!(of(RequestFailure::TimedOut), Outcome::Unknown));
        assert!(matches!(of(RequestFailure::Stopping), Outcome::Unknown));
        assert!(matches!(outcome(&op, timeout::exceeded()), Outcome::Unknown));
        let lock = V3Op::Call(RpcRequest::Lock(LockRequest::default()));
        let timed_out = Status::from(RpcError::TimedOut).for_method(RpcMethod::Lock);
        assert!(matches!(outcome(&lock, timed_out), Outcome::Unknown));
    }
}
