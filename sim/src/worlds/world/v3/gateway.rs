//! Calls through the JSON gateway, over HTTP/1.

use bytes::{Bytes, BytesMut};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, HOST};
use hyper::{Request, Response, StatusCode};
use quorate_core::api::v3::{RpcMethod, RpcRequest, RpcResponse};
use serde_json::Value;

use super::super::http::{Connection, HttpClient};
use super::status::RpcFailure;
use super::{RpcOptions, status};
use crate::environment::members::host_name;

/// A response with one line of JSON for each message.
pub(super) struct JsonStream {
    method: RpcMethod,
    body: Incoming,
    /// Received bytes that do not complete a line yet.
    text: BytesMut,
    _connection: Connection,
}

/// The path of a method after `/v3/`, as etcd documents it. `None` if only gRPC has the method.
pub(super) const fn path(method: RpcMethod) -> Option<&'static str> {
    Some(match method {
        RpcMethod::Range => "kv/range",
        RpcMethod::Put => "kv/put",
        RpcMethod::DeleteRange => "kv/deleterange",
        RpcMethod::Txn => "kv/txn",
        RpcMethod::Compact => "kv/compaction",
        RpcMethod::Watch => "watch",
        RpcMethod::LeaseGrant => "lease/grant",
        RpcMethod::LeaseRevoke => "lease/revoke",
        RpcMethod::LeaseKeepAlive => "lease/keepalive",
        RpcMethod::LeaseTimeToLive => "lease/timetolive",
        RpcMethod::LeaseLeases => "lease/leases",
        RpcMethod::MemberAdd => "cluster/member/add",
        RpcMethod::MemberRemove => "cluster/member/remove",
        RpcMethod::MemberUpdate => "cluster/member/update",
        RpcMethod::MemberList => "cluster/member/list",
        RpcMethod::MemberPromote => "cluster/member/promote",
        RpcMethod::Alarm => "maintenance/alarm",
        RpcMethod::Status => "maintenance/status",
        RpcMethod::Defragment => "maintenance/defragment",
        RpcMethod::Hash => "maintenance/hash",
        RpcMethod::HashKv => "maintenance/hashkv",
        RpcMethod::Snapshot => "maintenance/snapshot",
        RpcMethod::MoveLeader => "maintenance/transfer-leadership",
        RpcMethod::Downgrade => "maintenance/downgrade",
        RpcMethod::AuthEnable => "auth/enable",
        RpcMethod::AuthDisable => "auth/disable",
        RpcMethod::AuthStatus => "auth/status",
        RpcMethod::Authenticate => "auth/authenticate",
        RpcMethod::UserAdd => "auth/user/add",
        RpcMethod::UserGet => "auth/user/get",
        RpcMethod::UserList => "auth/user/list",
        RpcMethod::UserDelete => "auth/user/delete",
        RpcMethod::UserChangePassword => "auth/user/changepw",
        RpcMethod::UserGrantRole => "auth/user/grant",
        RpcMethod::UserRevokeRole => "auth/user/revoke",
        RpcMethod::RoleAdd => "auth/role/add",
        RpcMethod::RoleGet => "auth/role/get",
        RpcMethod::RoleList => "auth/role/list",
        RpcMethod::RoleDelete => "auth/role/delete",
        RpcMethod::RoleGrantPermission => "auth/role/grant",
        RpcMethod::RoleRevokePermission => "auth/role/revoke",
        RpcMethod::Lock => "lock/lock",
        RpcMethod::Unlock => "lock/unlock",
        RpcMethod::Campaign => "election/campaign",
        RpcMethod::Proclaim => "election/proclaim",
        RpcMethod::Leader => "election/leader",
        RpcMethod::Observe => "election/observe",
        RpcMethod::Resign => "election/resign",
        RpcMethod::RangeStream | RpcMethod::HealthCheck => return None,
    })
}

/// Makes a call with a single response.
pub(super) async fn unary(
    http: &mut HttpClient,
    options: &RpcOptions,
    request: &RpcRequest,
) -> Result<RpcResponse, RpcFailure> {
    let method = request.method();
    let (connection, response) = post(http, options, method, request.to_json()).await?;
    let text = read_to_end(response).await?;
    http.keep(options.host, connection);
    parse(method, &text)
}

impl JsonStream {
    /// Starts a call. The gateway reads all requests before it responds.
    pub(super) async fn open(
        http: &mut HttpClient,
        options: &RpcOptions,
        method: RpcMethod,
        requests: &[RpcRequest],
    ) -> Result<Self, RpcFailure> {
        let lines: Vec<Bytes> = requests.iter().map(RpcRequest::to_json).collect();
        let body = lines.join(&b'\n').into();
        let (_connection, response) = post(http, options, method, body).await?;
        Ok(Self { method, body: response.into_body(), text: BytesMut::new(), _connection })
    }

    /// See [`RpcStream::receive`](super::rpc::RpcStream::receive).
    pub(super) async fn receive(&mut self) -> Result<Option<RpcResponse>, RpcFailure> {
        loop {
            if let Some(end) = self.text.iter().position(|byte| *byte == b'\n') {
                return parse_line(self.method, &self.text.split_to(end + 1)).map(Some);
            }
            match self.body.frame().await {
                Some(Ok(frame)) => {
                    self.text.extend_from_slice(&frame.into_data().unwrap_or_default());
                }
                Some(Err(error)) => return Err(transport_failure(&error)),
                None if self.text.is_empty() => return Ok(None),
                None => return Err(malformed("the last line is incomplete", &self.text)),
            }
        }
    }
}

/// Sends a request, and waits for the head of a successful response.
async fn post(
    http: &mut HttpClient,
    options: &RpcOptions,
    method: RpcMethod,
    body: Bytes,
) -> Result<(Connection, Response<Incoming>), RpcFailure> {
    let path = path(method).expect("the gateway has the method");
    let mut head = Request::post(format!("/v3/{path}")).header(HOST, host_name(options.host));
    for (name, value) in options.headers() {
        head = head.header(name, value);
    }
    let request = head.body(Full::new(body)).expect("the path and the headers are valid");
    let mut connection = http.connection(options.host).await.ok_or(RpcFailure::Unsent)?;
    let response = connection.send_request(request).await;
    let response = response.map_err(|error| transport_failure(&error))?;
    let http_status = response.status();
    let is_json = response.headers().get(CONTENT_TYPE).is_some_and(|it| it == "application/json");
    if is_json && http_status == StatusCode::OK {
        return Ok((connection, response));
    }
    let text = read_to_end(response).await?;
    http.keep(options.host, connection);
    Err(match (is_json, http_status) {
        (true, _) => parse_error(method, Some(http_status), &text),
        // A server that is overloaded or shutting down responds in plain text.
        (false, StatusCode::SERVICE_UNAVAILABLE | StatusCode::REQUEST_TIMEOUT) => RpcFailure::Lost,
        (false, _) => malformed(&format!("HTTP {http_status} without JSON"), &text),
    })
}

async fn read_to_end(response: Response<Incoming>) -> Result<Bytes, RpcFailure> {
    let body = response.into_body().collect().await;
    Ok(body.map_err(|error| transport_failure(&error))?.to_bytes())
}

fn parse(method: RpcMethod, text: &[u8]) -> Result<RpcResponse, RpcFailure> {
    RpcResponse::from_json(method, text).map_err(|error| malformed(&error.message, text))
}

/// Parses one line of a stream, which has a message or an error.
fn parse_line(method: RpcMethod, line: &[u8]) -> Result<RpcResponse, RpcFailure> {
    match line.strip_prefix(b"{\"result\":").and_then(|rest| rest.strip_suffix(b"}\n")) {
        Some(message) => parse(method, message),
        None => Err(parse_error(method, None, line)),
    }
}

/// Parses an error. That of a stream is nested, and states the HTTP status itself.
fn parse_error(method: RpcMethod, http_status: Option<StatusCode>, text: &[u8]) -> RpcFailure {
    let body: Value = serde_json::from_slice(text).unwrap_or_default();
    let error = if body["error"].is_object() { &body["error"] } else { &body };
    let (Some(code), Some(message)) = (error["code"].as_u64(), error["message"].as_str()) else {
        return malformed("neither a result nor an error", text);
    };
    let http_status = http_status.map(|status| u64::from(status.as_u16()));
    let http_status = http_status.or_else(|| error["http_code"].as_u64());
    match status::parse(method, code, message) {
        RpcFailure::Status(status) if http_status != Some(status.http_status().into()) => {
            malformed(&format!("the HTTP status is {http_status:?}"), text)
        }
        failure => failure,
    }
}

fn transport_failure(error: &hyper::Error) -> RpcFailure {
    if error.is_parse() { RpcFailure::Malformed(error.to_string()) } else { RpcFailure::Lost }
}

fn malformed(cause: &str, text: &[u8]) -> RpcFailure {
    RpcFailure::Malformed(format!("{cause}: {}", String::from_utf8_lossy(text)))
}

#[cfg(test)]
mod tests {
    use quorate_core::api::v3::gateway::{error_line, refusal};
    use quorate_core::api::v3::{RpcError, Status};

    use super::*;

    #[test]
    fn each_path_leads_to_its_method() {
        for &method in RpcMethod::ALL {
            if let Some(path) = path(method) {
                assert_eq!(RpcMethod::of_gateway(path.as_bytes()), Some(method));
            }
        }
    }

    #[test]
    fn error_needs_a_code_a_message_and_the_matching_http_status() {
        let status = Status::from(RpcError::LeaseNotFound);
        let parse = |http_status, text: &[u8]| parse_error(RpcMethod::Put, http_status, text);
        let expected = RpcFailure::Status(status.clone());
        assert_eq!(parse(None, &error_line(&status)), expected);
        let body = refusal(&status).body;
        assert_eq!(parse(Some(StatusCode::NOT_FOUND), &body), expected);
        assert!(matches!(parse(Some(StatusCode::GONE), &body), RpcFailure::Malformed(_)));
        assert!(matches!(parse(None, b"{\"error\":"), RpcFailure::Malformed(_)));
    }
}
