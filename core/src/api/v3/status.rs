//! The outcome of a request that has failed, in the forms of gRPC and of the gateway.

use alloc::borrow::Cow;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec;
use alloc::vec::Vec;

use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};

use super::error::RpcError;
use super::method::RpcMethod;
pub use crate::compat::api::v3::status::*;

/// What gRPC escapes in a message, besides all that is not ASCII.
const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');

/// The codes of gRPC that this API uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[repr(u8)]
pub enum GrpcCode {
    /// The client has given up, or a watch was ended.
    Canceled = 1,
    /// Any other error.
    Unknown = 2,
    /// The request can never succeed.
    InvalidArgument = 3,
    /// The client's timeout has passed.
    DeadlineExceeded = 4,
    /// Something that the request names does not exist.
    NotFound = 5,
    /// The user may not do that.
    PermissionDenied = 7,
    /// A limit is reached.
    ResourceExhausted = 8,
    /// The state does not allow it.
    FailedPrecondition = 9,
    /// A revision or a number is beyond what is possible.
    OutOfRange = 11,
    /// There is no such method.
    Unimplemented = 12,
    /// The request breaks the protocol.
    Internal = 13,
    /// The client should try again, maybe elsewhere.
    Unavailable = 14,
    /// Data is damaged.
    DataLoss = 15,
    /// The token is not valid.
    Unauthenticated = 16,
}

impl GrpcCode {
    /// Its name in Go, and the status that the gateway sends for it.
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

    /// Its name in Go.
    pub const fn name(self) -> &'static str {
        self.info().0
    }

    /// The status that the gateway sends.
    pub const fn http(self) -> u16 {
        self.info().1
    }
}

/// Why a request has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Status {
    /// The code.
    pub code: GrpcCode,
    /// The text.
    pub message: Cow<'static, str>,
}

impl Status {
    /// The election has no leader.
    pub const NO_ELECTED_LEADER: Self = Self::from_static("election: no leader");
    /// The client does not lead the election any more.
    pub const NOT_ELECTED: Self = Self::from_static("election: not leader");
    /// The key of a lock is gone.
    pub const LOST_LOCK: Self = Self::from_static("mutex: session is expired");
    /// The request lacks the key that proves leadership.
    pub const NO_LEADER_KEY: Self = Self::from_static("\"leader\" field must be provided");

    const fn from_static(message: &'static str) -> Self {
        Self { code: GrpcCode::Unknown, message: Cow::Borrowed(message) }
    }

    /// A failure with a text of its own.
    pub fn new(code: GrpcCode, message: impl Into<Cow<'static, str>>) -> Self {
        Self { code, message: message.into() }
    }

    /// A message has `len` bytes, of which `limit` are allowed.
    pub fn message_too_large(len: usize, limit: usize) -> Self {
        let text = format!("grpc: received message larger than max ({len} vs. {limit})");
        Self::new(GrpcCode::ResourceExhausted, text)
    }

    /// The failure as etcd 3.4 sends it once it has tried to serve this method.
    ///
    /// etcd forgets to translate some errors. Clients then get code 2, and some texts have another
    /// prefix. Only in maintenance is an invalid token translated nevertheless, because clients
    /// then log in again.
    #[must_use]
    pub fn sent_by(self, method: RpcMethod) -> Self {
        const UNTRANSLATED: [&str; 2] =
            [RpcError::NotEnoughStarted.text(), RpcError::TooManyRequests.text()];
        const QUORATE_ONLY: [&str; 2] = [RpcError::DeniedByV2.text(), RpcError::NeedsV2Root.text()];
        match method {
            // etcd has no such errors, so no client relies on another code.
            _ if QUORATE_ONLY.contains(&&*self.message) => self,
            RpcMethod::Lock
            | RpcMethod::Unlock
            | RpcMethod::Campaign
            | RpcMethod::Proclaim
            | RpcMethod::Leader
            | RpcMethod::Observe
            | RpcMethod::Resign => Self { code: GrpcCode::Unknown, ..self },
            RpcMethod::Defragment | RpcMethod::Hash | RpcMethod::HashKv | RpcMethod::Snapshot => {
                if self.message == RpcError::EmptyUserName.text() {
                    Self::from_static("auth: user name is empty")
                } else if self.message == RpcError::PermissionDenied.text() {
                    Self::from_static("auth: permission denied")
                } else {
                    self
                }
            }
            _ if UNTRANSLATED.contains(&&*self.message) => Self { code: GrpcCode::Unknown, ..self },
            _ => self,
        }
    }

    /// The text of the error in Go. A refused watch has it as the reason of its end.
    pub fn in_go(&self) -> String {
        format!("rpc error: code = {} desc = {}", self.code.name(), self.message)
    }
}

impl From<RpcError> for Status {
    fn from(error: RpcError) -> Self {
        Self::new(error.code(), error.text())
    }
}

/// The trailers that end the answer to a gRPC request.
pub fn trailers(outcome: &Result<(), Status>) -> Vec<(&'static str, String)> {
    match outcome {
        Ok(()) => vec![("grpc-status", "0".into())],
        Err(status) => vec![
            ("grpc-status", (status.code as u8).to_string()),
            ("grpc-message", utf8_percent_encode(&status.message, ESCAPED).to_string()),
        ],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
            let status = Status::from(error).sent_by(method);
            (status.code, status.message)
        };
        let denied = RpcError::PermissionDenied;
        let unchanged = (GrpcCode::PermissionDenied, denied.text().into());
        assert_eq!(sent(denied, RpcMethod::Put), unchanged);
        assert_eq!(sent(denied, RpcMethod::Lock), (GrpcCode::Unknown, denied.text().into()));
        assert_eq!(
            sent(denied, RpcMethod::Hash),
            (GrpcCode::Unknown, "auth: permission denied".into())
        );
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
        assert_eq!(Status::from(RpcError::PermissionDenied).in_go(), text);
    }
}
