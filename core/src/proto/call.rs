//! gRPC calls from the core to another server, expressed as HTTP [`Call`]s.
//!
//! A driver recognizes such a call with [`GrpcCall::from_call`], and makes it over HTTP/2. Bodies
//! hold one message each, without gRPC's length prefix.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use bytes::Bytes;
use prost::Message as _;

use super::watch::WatchResponse;
use crate::base::http::{Call, CallResponse, Method};
use crate::base::time::Duration;
use crate::base::tls::TlsRole;

/// The path of `KV.Range`.
pub const RANGE: &str = "/etcdserverpb.KV/Range";
/// The path of `KV.Txn`.
pub const TXN: &str = "/etcdserverpb.KV/Txn";
/// The path of `Watch.Watch`.
pub const WATCH: &str = "/etcdserverpb.Watch/Watch";
/// The path of `Auth.Authenticate`.
pub const AUTHENTICATE: &str = "/etcdserverpb.Auth/Authenticate";
pub(crate) const MEMBER_LIST: &str = "/etcdserverpb.Cluster/MemberList";
pub(crate) const MEMBER_ADD: &str = "/etcdserverpb.Cluster/MemberAdd";
pub(crate) const MEMBER_REMOVE: &str = "/etcdserverpb.Cluster/MemberRemove";

const CONTENT_TYPE: &str = "application/grpc";

/// A gRPC call with one request, over a connection of its own.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct GrpcCall {
    /// The server: `SCHEME://HOST:PORT`.
    pub server: String,
    /// The path of the method.
    pub method: &'static str,
    /// The auth token, if any.
    pub token: Option<String>,
    /// The encoded request.
    pub message: Bytes,
    /// The timeout for connecting, the TLS handshake included.
    pub dial_timeout: Duration,
    /// The timeout for the response, once connected. Its resolution is a millisecond.
    pub timeout: Duration,
}

/// The status with which a server has failed a call.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct GrpcFailure {
    /// The gRPC status code, which is not 0.
    pub code: u32,
    /// The message, without percent-encoding.
    pub message: String,
}

impl GrpcCall {
    /// Returns the gRPC call that `call` expresses, or `None` for a plain HTTP call.
    pub fn from_call(call: &Call) -> Option<Self> {
        let header = |name| call.headers.iter().find(|(n, _)| n == name).map(|(_, value)| value);
        header("content-type").filter(|value| *value == CONTENT_TYPE)?;
        let (server, method) =
            [RANGE, TXN, WATCH, AUTHENTICATE, MEMBER_LIST, MEMBER_ADD, MEMBER_REMOVE]
                .into_iter()
                .find_map(|method| Some((call.url.strip_suffix(method)?, method)))?;
        let millis = header("grpc-timeout")?.strip_suffix('m')?.parse().ok()?;
        let timeout = Duration::from_millis(millis);
        Some(Self {
            server: server.into(),
            method,
            token: header("token").cloned(),
            message: call.body.clone(),
            dial_timeout: call.timeout.saturating_sub(timeout),
            timeout,
        })
    }

    pub(crate) fn into_call(self, role: TlsRole) -> Call {
        let mut headers = Vec::from([
            ("content-type".into(), CONTENT_TYPE.into()),
            ("grpc-timeout".into(), format!("{}m", self.timeout.as_millis())),
        ]);
        headers.extend(self.token.map(|token| ("token".into(), token)));
        let url = self.server + self.method;
        let call = Call::get(url, role, self.dial_timeout + self.timeout);
        Call { method: Method::Post, headers, body: self.message, ..call }
    }

    /// Whether the call changes keys or members.
    pub(crate) fn is_write(&self) -> bool {
        [TXN, MEMBER_ADD, MEMBER_REMOVE].contains(&self.method)
    }

    /// Whether the driver must keep its side of the call open after the request.
    pub fn is_stream(&self) -> bool {
        self.method == WATCH
    }

    /// Whether `message` is the response of this call. A watch acts as a long poll: it skips
    /// messages until it has events or is canceled.
    pub fn is_response(&self, message: &Bytes) -> bool {
        let is_idle = |response: WatchResponse| response.events.is_empty() && !response.canceled;
        !self.is_stream() || !WatchResponse::decode(message.clone()).is_ok_and(is_idle)
    }
}

impl core::fmt::Debug for GrpcCall {
    /// Omits the token and the message, which may hold a password.
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "GrpcCall({}{})", self.server, self.method)
    }
}

impl GrpcFailure {
    /// Creates a failure with a gRPC status code other than 0.
    pub fn new(code: u32, message: impl Into<String>) -> Self {
        Self { code, message: message.into() }
    }
}

/// Expresses the response message of a [`GrpcCall`], or its status, as the response to its [`Call`].
pub fn encode_result(result: Result<Bytes, GrpcFailure>) -> CallResponse {
    let (body, GrpcFailure { code, message }) = match result {
        Ok(message) => (message, GrpcFailure::new(0, "")),
        Err(failure) => (Bytes::new(), failure),
    };
    let headers = [("grpc-status".into(), code.to_string()), ("grpc-message".into(), message)];
    CallResponse { status: 200, headers: headers.into(), body }
}

/// The inverse of [`encode_result`]. Returns `None` if the response is not one of gRPC.
pub(crate) fn decode_result(response: &CallResponse) -> Option<Result<Bytes, GrpcFailure>> {
    Some(match response.header("grpc-status")?.parse().ok()? {
        0 => Ok(response.body.clone()),
        code => Err(GrpcFailure::new(code, response.header("grpc-message").unwrap_or_default())),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::proto::kv::Event;

    fn call(method: &'static str) -> GrpcCall {
        GrpcCall {
            server: "https://h:1".into(),
            method,
            token: Some("t".into()),
            message: "m".into(),
            dial_timeout: Duration::from_secs(2),
            timeout: Duration::from_millis(1500),
        }
    }

    #[test]
    fn calls_and_results_round_trip() {
        let http = call(TXN).into_call(TlsRole::Public);
        assert_eq!(GrpcCall::from_call(&http), Some(call(TXN)));
        assert_eq!(GrpcCall::from_call(&Call { headers: Vec::new(), ..http }), None);
        for result in [Ok("m".into()), Err(GrpcFailure::new(14, "no leader"))] {
            assert_eq!(decode_result(&encode_result(result.clone())), Some(result));
        }
    }

    #[test]
    fn watch_waits_for_events_or_cancellation() {
        let created = WatchResponse { created: true, ..WatchResponse::default() };
        let canceled = WatchResponse { canceled: true, ..created.clone() };
        let changed = WatchResponse { events: [Event::default()].into(), ..created.clone() };
        for (response, expected) in [(created, false), (canceled, true), (changed, true)] {
            let message = response.encode_to_vec().into();
            assert_eq!(call(WATCH).is_response(&message), expected, "{response:?}");
            assert!(call(RANGE).is_response(&message));
        }
    }
}
