//! gRPC status codes and trailers, and their HTTP equivalents at the gateway.

use alloc::borrow::Cow;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec;
use alloc::vec::Vec;

pub use crate::compat::api::v3::status::*;
use percent_encoding::{AsciiSet, CONTROLS, percent_decode, utf8_percent_encode};

/// The characters that gRPC percent-encodes in a message, besides non-ASCII ones.
const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');

/// The gRPC status codes that this API uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[repr(u8)]
pub enum GrpcCode {
    /// The client has canceled the call, or a watch was canceled.
    Canceled = 1,
    /// Any other error.
    Unknown = 2,
    /// The request can never succeed.
    InvalidArgument = 3,
    /// The client's timeout has passed.
    DeadlineExceeded = 4,
    /// Something that the request names does not exist.
    NotFound = 5,
    /// The user lacks a permission.
    PermissionDenied = 7,
    /// A limit is reached.
    ResourceExhausted = 8,
    /// The current state does not allow the request.
    FailedPrecondition = 9,
    /// A revision or a number is out of range.
    OutOfRange = 11,
    /// There is no such method.
    Unimplemented = 12,
    /// The request violates the protocol.
    Internal = 13,
    /// The client should retry, possibly at another member.
    Unavailable = 14,
    /// Data is corrupt.
    DataLoss = 15,
    /// The token is not valid.
    Unauthenticated = 16,
}

impl GrpcCode {
    const fn info(self) -> (&'static str, u16) {
        match self {
            Self::Canceled => ("Canceled", 408),
            Self::Unknown => ("Unknown", 500),
            Self::InvalidArgument => ("InvalidArgument", 400),
            Self::DeadlineExceeded => ("DeadlineExceeded", 504),
            Self::NotFound => ("NotFound", 404),
            Self::PermissionDenied => ("PermissionDenied", 403),
            Self::ResourceExhausted => ("ResourceExhausted", 429),
            Self::FailedPrecondition => ("FailedPrecondition", 412),
            Self::OutOfRange => ("OutOfRange", 400),
            Self::Unimplemented => ("Unimplemented", 501),
            Self::Internal => ("Internal", 500),
            Self::Unavailable => ("Unavailable", 503),
            Self::DataLoss => ("DataLoss", 500),
            Self::Unauthenticated => ("Unauthenticated", 401),
        }
    }

    /// Returns the code's name in grpc-go.
    pub const fn name(self) -> &'static str {
        self.info().0
    }

    /// Returns the HTTP status that the gateway sends.
    pub const fn http(self) -> u16 {
        self.info().1
    }
}

/// The gRPC status of a failed call.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Status {
    /// The code.
    pub code: GrpcCode,
    /// The message for the client.
    pub message: Cow<'static, str>,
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
        Self { code: GrpcCode::Unknown, message: Cow::Borrowed(message) }
    }

    /// Creates a status with a custom message.
    pub fn new(code: GrpcCode, message: impl Into<Cow<'static, str>>) -> Self {
        Self { code, message: message.into() }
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
    use crate::api::v3::{RpcError, RpcMethod};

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
