//! The status of a failed gRPC call, and its trailers.

use alloc::borrow::Cow;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec;
use alloc::vec::Vec;

use percent_encoding::{AsciiSet, CONTROLS, percent_decode, utf8_percent_encode};

use super::code::GrpcCode;
use super::error::RpcError;
use crate::api::not_serving;

/// The characters that gRPC percent-encodes in a message, besides non-ASCII ones.
const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');

/// The gRPC status of a failed call.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Status {
    /// The code.
    pub code: GrpcCode,
    /// The message for the client.
    pub message: Cow<'static, str>,
    /// Which error it is. Many errors share a code, and the code may depend on the method.
    pub kind: StatusKind,
}

/// The statuses that a decision distinguishes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatusKind {
    /// An error that etcd's clients recognize.
    Known(RpcError),
    /// A member has refused the call unapplied, because of its phase.
    NotServing,
    /// Any other error.
    Other,
}

impl StatusKind {
    /// Decodes the kind from a received message. etcd's protocol has no other field for it, so
    /// these texts never change.
    pub fn decode(message: &str) -> Self {
        if message.starts_with(not_serving::PREFIX) {
            return Self::NotServing;
        }
        let known = RpcError::ALL.iter().find(|error| error.text() == message);
        known.map_or(Self::Other, |error| Self::Known(*error))
    }

    /// Whether the call has had no effect, so that a client may repeat it at another member. etcd and
    /// Quorate check for a leader before they propose a request.
    pub const fn is_unapplied(self) -> bool {
        matches!(
            self,
            Self::NotServing | Self::Known(RpcError::NotForLearners | RpcError::NoLeader)
        )
    }
}

impl Status {
    /// The election has no leader.
    pub const NO_ELECTED_LEADER: Self = Self::from_static("election: no leader");
    /// The client is no longer the leader of the election.
    pub const NOT_ELECTED: Self = Self::from_static("election: not leader");
    /// The key of a lock is gone.
    pub const LOST_LOCK: Self = Self::from_static("mutex: session is expired");
    /// The request lacks the key that proves leadership.
    pub const NO_LEADER_KEY: Self = Self::from_static("\"leader\" field must be provided");

    const fn from_static(message: &'static str) -> Self {
        Self { code: GrpcCode::Unknown, message: Cow::Borrowed(message), kind: StatusKind::Other }
    }

    /// Creates a status with a custom message.
    pub fn new(code: GrpcCode, message: impl Into<Cow<'static, str>>) -> Self {
        Self { code, message: message.into(), kind: StatusKind::Other }
    }

    /// Decodes a status as a client receives it.
    pub fn decode(code: GrpcCode, message: impl Into<Cow<'static, str>>) -> Self {
        let message = message.into();
        Self { code, kind: StatusKind::decode(&message), message }
    }

    /// Whether this status is `error`, with whichever code.
    pub(crate) fn is(&self, error: RpcError) -> bool {
        self.kind == StatusKind::Known(error)
    }

    /// Whether a member has refused the call unapplied, because of its phase.
    pub(crate) fn is_not_serving(&self) -> bool {
        self.kind == StatusKind::NotServing
    }

    /// The error for a message of `len` bytes that exceeds `limit`.
    pub fn message_too_large(len: usize, limit: usize) -> Self {
        let text = format!("grpc: received message larger than max ({len} vs. {limit})");
        Self::new(GrpcCode::ResourceExhausted, text)
    }

    /// Formats the error as grpc-go does, which is the cancel reason of a refused watch.
    pub fn to_go_string(&self) -> String {
        format!("rpc error: code = {} desc = {}", self.code.name(), self.message)
    }
}

/// Returns the trailers that end a gRPC response.
pub fn trailers(outcome: &Result<(), Status>) -> Vec<(&'static str, String)> {
    match outcome {
        Ok(()) => vec![("grpc-status", "0".into())],
        Err(status) => vec![
            ("grpc-status", (status.code as u8).to_string()),
            ("grpc-message", utf8_percent_encode(&status.message, ESCAPED).to_string()),
        ],
    }
}

/// Decodes the value of the trailer `grpc-message`. Invalid UTF-8 is replaced.
pub fn decode_message(value: &[u8]) -> String {
    percent_decode(value).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::v3::RpcMethod;

    #[test]
    fn decoded_status_has_the_kind_of_the_sent_one() {
        for sent in RpcError::ALL.iter().copied().map(Status::from) {
            assert_eq!(Status::decode(sent.code, sent.message.clone()), sent);
        }
        assert_eq!(StatusKind::decode("etcdserver: not serving: cause"), StatusKind::NotServing);
        assert_eq!(StatusKind::decode("etcdserver: no leader yet"), StatusKind::Other);
    }

    #[test]
    fn trailers_follow_the_grpc_format() {
        assert_eq!(trailers(&Ok(())), [("grpc-status", "0".to_string())]);
        let status = Status::new(GrpcCode::Unauthenticated, "100 %: naïve\n~");
        let message = "100 %25: na%C3%AFve%0A~".to_string();
        let expected = [("grpc-status", "16".to_string()), ("grpc-message", message)];
        assert_eq!(trailers(&Err(status)), expected);
    }

    #[test]
    fn untranslated_errors_get_code_unknown_as_in_etcd() {
        let sent = |error: RpcError, method| {
            let status = Status::from(error).for_method(method);
            (status.code, status.message)
        };
        let denied = RpcError::PermissionDenied;
        let unchanged = (GrpcCode::PermissionDenied, denied.text().into());
        assert_eq!(sent(denied, RpcMethod::Put), unchanged);
        assert_eq!(sent(denied, RpcMethod::Lock), (GrpcCode::Unknown, denied.text().into()));
        assert_eq!(sent(denied, RpcMethod::Hash), unchanged);
        let quorate_only = RpcError::DeniedByV2;
        assert_eq!(
            sent(quorate_only, RpcMethod::Lock),
            (GrpcCode::PermissionDenied, quorate_only.text().into())
        );
        assert_eq!(sent(RpcError::TooManyRequests, RpcMethod::Put).0, GrpcCode::Unknown);
        assert_eq!(sent(RpcError::InvalidAuthToken, RpcMethod::Hash).0, GrpcCode::Unauthenticated);
    }

    #[test]
    fn watch_cancel_reason_has_go_format() {
        let text = "rpc error: code = PermissionDenied desc = etcdserver: permission denied";
        assert_eq!(Status::from(RpcError::PermissionDenied).to_go_string(), text);
    }
}
