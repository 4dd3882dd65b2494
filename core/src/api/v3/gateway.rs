//! The JSON gateway, which serves the v3 API to clients without gRPC.
//!
//! A unary method responds with [`reply()`] or [`refusal`]. A streamed response begins with
//! [`stream`], and each message is a [`line()`]. Each line must be flushed as one HTTP chunk,
//! because some clients parse chunk by chunk.

use alloc::vec::Vec;

use bytes::Bytes;

use super::json::Splitter;
use super::method::{RpcMethod, Streaming};
use super::request::RpcRequest;
use super::response::RpcResponse;
use super::status::Status;
use super::unapplied::mark_unapplied;
use crate::base::http::{self, Reply, RequestHead, reply, websocket};
use crate::base::json::JsonWriter;

/// The gateway's path prefixes; the second is that of etcd 3.3.
const PATH_PREFIXES: [&[u8]; 2] = [b"/v3/", b"/v3beta/"];

/// The text around each message of a streamed reply.
pub(super) const LINE_START: &[u8] = b"{\"result\":";
pub(super) const LINE_END: &[u8] = b"}\n";

/// Returns the method at a decoded path, or `None` if the path is not the gateway's.
///
/// # Errors
/// The reply to a request that calls no method.
pub fn route(method: http::Method, path: &[u8]) -> Option<Result<RpcMethod, Reply>> {
    let path = PATH_PREFIXES.iter().find_map(|root| path.strip_prefix(*root))?;
    Some(match (method, RpcMethod::of_gateway(path)) {
        (http::Method::Options, _) => {
            Err(Reply { status: 200, headers: Vec::new(), body: Bytes::new() })
        }
        (_, None) => Err(reply::text_error(404, "Not Found\n")),
        (http::Method::Post, Some(method)) => Ok(method),
        _ => Err(reply::method_not_allowed(&[http::Method::Post])),
    })
}

/// Returns the streaming method for which a request opens a WebSocket, if any. Each WebSocket
/// message is then one request or one [`line()`].
pub(crate) fn route_websocket(head: &RequestHead, path: &[u8]) -> Option<RpcMethod> {
    let method = websocket::is_upgrade(head).then(|| route(http::Method::Post, path))??.ok()?;
    Some(method).filter(|method| method.streams() != Streaming::None)
}

/// Returns the maximum body size for messages of `limit` bytes, allowing for base64. A longer body
/// is refused with [`Status::message_too_large`].
pub const fn body_limit(limit: usize) -> usize {
    limit.saturating_mul(2)
}

/// Parses the body of a call with streamed responses. If the method takes a single request, an
/// empty body is an empty request.
///
/// # Errors
/// The first request is malformed or too long. A later one only ends the list.
pub fn requests(
    method: RpcMethod,
    mut body: Bytes,
    limit: usize,
) -> Result<Vec<RpcRequest>, Status> {
    if method.streams() != Streaming::Both {
        return RpcRequest::from_json(method, &body).map(|request| Vec::from([request]));
    }
    let mut splitter = Splitter::new(body_limit(limit));
    let mut requests = Vec::new();
    loop {
        let next = splitter.read(&mut body).and_then(|text| match text {
            Some(text) => RpcRequest::from_json(method, &text).map(Some),
            None => splitter.finish().map(|()| None),
        });
        match next {
            Ok(Some(request)) => requests.push(request),
            Err(status) if requests.is_empty() => return Err(status),
            Ok(None) | Err(_) => return Ok(requests),
        }
    }
}

/// The reply to a successful unary call.
pub fn reply(response: &RpcResponse) -> Reply {
    reply::json(200, response.to_json())
}

/// The reply to a failed call.
pub fn refusal(status: &Status) -> Reply {
    let mut body = JsonWriter::default();
    body.object(|fields| {
        // Older gateways send `error`, newer ones `message`.
        fields.string("error", status.message.as_bytes());
        fields.string("message", status.message.as_bytes());
        fields.uint("code", status.code as u64);
    });
    mark_unapplied(status, reply::json(status.http_status(), body.finish()))
}

/// The head of a streamed reply.
pub fn stream() -> Reply {
    reply::json(200, Bytes::new())
}

/// Renders one message of a streamed reply.
pub fn line(response: &RpcResponse) -> Bytes {
    [LINE_START, &response.to_json(), LINE_END].concat().into()
}

/// Renders the last line of a failed stream. If it is also the first, the reply can carry the
/// matching [HTTP status](Status::http_status).
pub fn error_line(status: &Status) -> Bytes {
    let http = status.http_status();
    let mut line = JsonWriter::default();
    line.object(|fields| {
        fields.value("error", |writer| {
            writer.object(|fields| {
                fields.uint("grpc_code", status.code as u64);
                fields.uint("http_code", http.into());
                fields.string("message", status.message.as_bytes());
                fields.string("http_status", status_name(http).as_bytes());
                // Newer gateways send only `code` and `message`.
                fields.uint("code", status.code as u64);
            });
        });
    });
    line.finish_line()
}

/// Returns the reason phrase of an HTTP status that a [`GrpcCode`](super::GrpcCode) maps to.
const fn status_name(status: u16) -> &'static str {
    match status {
        400 => "Bad Request",
        401 => "Unauthorized",
        403 => "Forbidden",
        404 => "Not Found",
        408 => "Request Timeout",
        412 => "Precondition Failed",
        429 => "Too Many Requests",
        501 => "Not Implemented",
        503 => "Service Unavailable",
        504 => "Gateway Timeout",
        _ => "Internal Server Error",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::v3::{GrpcCode, RpcError};
    use crate::proto::lease::LeaseKeepAliveResponse;

    #[test]
    fn stream_messages_are_json_lines() {
        let response = RpcResponse::from(LeaseKeepAliveResponse { ttl: 5, ..Default::default() });
        assert_eq!(line(&response), "{\"result\":{\"TTL\":\"5\"}}\n");
        let expected = "{\"error\":{\"grpc_code\":7,\"http_code\":403,\"message\":\"etcdserver: \
                        permission denied\",\"http_status\":\"Forbidden\",\"code\":7}}\n";
        assert_eq!(error_line(&RpcError::PermissionDenied.into()), expected);
    }

    #[test]
    fn malformed_request_is_refused_only_if_it_is_the_first() {
        let read = |method, body: &'static str| requests(method, body.into(), 100);
        let count = |method, body| read(method, body).map(|requests| requests.len());
        assert_eq!(count(RpcMethod::Watch, "{} {\"cancel_request\":{}}\n{}"), Ok(3));
        assert_eq!(count(RpcMethod::Watch, "{} {\"cancel_request\":5} {}"), Ok(1));
        assert_eq!(count(RpcMethod::Watch, "{} {"), Ok(1));
        assert_eq!(count(RpcMethod::Watch, ""), Ok(0));
        assert_eq!(count(RpcMethod::Observe, ""), Ok(1));
        assert_eq!(
            read(RpcMethod::Watch, "{").map_err(|status| status.code),
            Err(GrpcCode::Unknown)
        );
        assert_eq!(
            read(RpcMethod::Watch, "5").map_err(|status| status.code),
            Err(GrpcCode::Unknown)
        );
        let wrong = read(RpcMethod::Observe, "[]").map_err(|status| status.code);
        assert_eq!(wrong, Err(GrpcCode::InvalidArgument));
    }

    #[test]
    fn only_gateway_paths_are_routed() {
        let route = |path: &str| route(http::Method::Post, path.as_bytes());
        assert_eq!(route("/v3/watch"), Some(Ok(RpcMethod::Watch)));
        assert_eq!(route("/v3beta/watch"), Some(Ok(RpcMethod::Watch)));
        assert_eq!(route("/v3alpha/watch"), None);
        assert_eq!(route("/v3"), None);
        assert!(matches!(route("/v3/"), Some(Err(Reply { status: 404, .. }))));
    }
}
