//! The errors of both discovery protocols: those of etcd, and those of a load balancer in front of it.

use quorate_core::base::http::{Call, CallResponse};
use quorate_core::proto::ResponseHeader;
use quorate_core::proto::call::{self, GrpcCall, GrpcFailure, encode_result};
use quorate_core::proto::watch::WatchResponse;

use super::reply::{self, text_response};
use super::{has_param, split_url, v3};

/// The responses that a call may get in place of its result, although it has taken effect.
pub fn after_effect(call: &Call) -> Vec<CallResponse> {
    if GrpcCall::from_call(call).is_some() {
        return vec![
            grpc_error(1, "context canceled"),
            grpc_error(2, "context deadline exceeded"),
            grpc_error(4, "context deadline exceeded"),
            grpc_error(13, "stream terminated by RST_STREAM"),
            v3::error(14, "leader changed"),
            v3::error(14, "request timed out"),
            text_response(502, ""),
        ];
    }
    vec![
        reply::error(500, 300, "Raft Internal Error", "etcdserver: request timed out", 0),
        text_response(502, "<html>Bad Gateway</html>"),
        text_response(504, "<html>Gateway Timeout</html>"),
        // A server that stops has already sent the head of a long poll.
        text_response(200, ""),
    ]
}

/// The responses with which a service may turn a call away, although a retry will succeed.
///
/// A client rightly gives up on a server that has never responded like a discovery service. So only
/// the calls that cannot be its first get the responses of a wrongly routed request.
pub fn before_effect(call: &Call) -> Vec<CallResponse> {
    if let Some(call) = GrpcCall::from_call(call) {
        return before_v3_effect(&call);
    }
    let (path, query) = split_url(&call.url);
    let headers = vec![("location".to_owned(), format!("{path}?{query}"))];
    let mut all = vec![
        CallResponse { headers, ..text_response(307, "") },
        text_response(408, "Request Timeout\n"),
        text_response(429, "Too Many Requests\n"),
        reply::error(500, 301, "During Leader Election", "", 0),
    ];
    if !path.ends_with("/size") {
        all.push(text_response(404, "404 page not found\n"));
        all.push(text_response(200, "<html>Down for maintenance</html>"));
    }
    if has_param(query, "wait", "true") {
        // Few calls are watches, but this is the commonest error of a busy service.
        let message = "The event in requested index is outdated and cleared";
        all.extend(vec![reply::error(400, 401, message, "", 2000); all.len()]);
    }
    all
}

fn before_v3_effect(call: &GrpcCall) -> Vec<CallResponse> {
    let mut all = vec![v3::error(8, "too many requests"), v3::error(14, "no leader")];
    if call.token.is_some() {
        all.push(v3::error(3, "revision of auth store is old"));
        all.push(v3::error(3, "user name is empty"));
    }
    if call.method == call::TXN {
        all.push(v3::error(8, "mvcc: database space exceeded"));
        all.push(grpc_error(12, "unknown service etcdserverpb.KV"));
        all.push(v3::error(15, "corrupt cluster"));
    }
    if call.method == call::WATCH {
        let header = Some(ResponseHeader::default());
        all.push(v3::ok(&WatchResponse { header, canceled: true, ..WatchResponse::default() }));
    }
    all
}

/// The responses to a first call that no retry can change, each with the message of the member's exit.
pub fn permanent(is_v3: bool, has_user: bool) -> Vec<(CallResponse, &'static str)> {
    let [denied, bad_endpoint, bad_request] =
        ["has refused access", "discovery: bad discovery endpoint", "has refused the request"];
    if is_v3 {
        let wrong_password = "authentication failed, invalid user ID or password";
        return vec![
            (v3::error(3, if has_user { wrong_password } else { "user name is empty" }), denied),
            (v3::error(7, "permission denied"), denied),
            (grpc_error(12, "unknown service etcdserverpb.KV"), bad_endpoint),
            (v3::error(3, "request is too large"), bad_request),
        ];
    }
    vec![
        (reply::error(401, 110, "The request requires user authentication", "", 0), denied),
        (text_response(403, "Forbidden\n"), denied),
        (text_response(407, "Proxy Authentication Required\n"), denied),
        (text_response(404, "404 page not found\n"), bad_endpoint),
        (reply::error(400, 104, "Not a directory", "/discovery", 1), bad_request),
    ]
}

fn grpc_error(code: u32, text: &str) -> CallResponse {
    encode_result(Err(GrpcFailure::new(code, text)))
}
