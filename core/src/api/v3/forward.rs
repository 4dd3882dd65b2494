//! Decides where a proxy sends the calls of the v3 API, and which of them a read-only proxy allows.
//!
//! A read-only proxy has a list of the methods that only read, and refuses all others, also unknown
//! ones. Two methods may read or write. The proxy decodes their request, and forwards its own
//! encoding of it. So no member can find a write in bytes where the proxy found none.

use alloc::format;
use alloc::vec::Vec;

use prost::Message as _;

use super::method::Streaming;
use super::{GrpcCode, RpcMethod, RpcRequest, Status, gateway};
use crate::base::http::{self, Method, RequestHead, websocket};
use crate::base::url::Url;
use crate::config::{Exposure, ProxyMode};
use crate::interface::{RouteDecision, Routes};
use crate::proto::ResponseHeader;
use crate::proto::cluster::{Member, MembersResponse};
use crate::proto::kv::{Operation, TxnRequest};
use crate::proto::maintenance::AlarmAction;

/// Marks a forwarded call, so that a member does not take the proxy's certificate for the identity
/// of its clients. etcd's members look for this header of their JSON gateway.
pub const PROXY_HEADER: &str = http::PROXY_HEADER;

/// What the calls of a method can do to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Effect {
    Read,
    DependsOnRequest,
    Write,
}

const fn effect(method: RpcMethod) -> Effect {
    use RpcMethod::*;
    match method {
        Range | RangeStream | Watch | LeaseTimeToLive | LeaseLeases | MemberList | Status
        | Hash | HashKv | Snapshot | AuthStatus | UserGet | UserList | RoleGet | RoleList
        | Leader | Observe | HealthCheck => Effect::Read,
        // With auth enabled, a client must log in to read.
        Authenticate => Effect::Read,
        Txn | Alarm => Effect::DependsOnRequest,
        _ => Effect::Write,
    }
}

/// Admits a call. Returns its method if its request must pass [`check_read_only`].
fn admit(routes: &Routes, method: Option<RpcMethod>) -> Result<Option<RpcMethod>, Status> {
    match method.map_or(Effect::Write, effect) {
        _ if routes.proxying.mode != ProxyMode::Readonly => Ok(None),
        Effect::Read => Ok(None),
        Effect::DependsOnRequest => Ok(method),
        Effect::Write => Err(read_only()),
    }
}

/// Admits the gRPC call at `path`. Returns its method if its request must pass [`check_read_only`].
///
/// # Errors
/// The proxy is read-only, and the method is not.
pub fn admit_grpc(routes: &Routes, path: &str) -> Result<Option<RpcMethod>, Status> {
    let path = match path {
        crate::proto::health::WATCH_PATH => RpcMethod::HealthCheck.path(),
        path => path,
    };
    admit(routes, RpcMethod::of_grpc(path).ok())
}

/// The encoded response to the gRPC call at `path`, if the proxy gives that itself. It lists only
/// its advertised address, so that clients which sync their endpoints stay with it.
pub fn own_response(exposure: &Exposure, path: &str) -> Option<Vec<u8>> {
    let address =
        exposure.proxy_address.as_ref().filter(|_| path == RpcMethod::MemberList.path())?;
    // Clients skip a member without a name, because it has not started.
    let name = "grpc-proxy".into();
    let proxy = Member { name, client_ur_ls: [address.clone()].into(), ..Member::default() };
    let header = Some(ResponseHeader::default());
    Some(MembersResponse { header, members: [proxy].into() }.encode_to_vec())
}

/// Checks that a request only reads.
///
/// # Errors
/// It could write.
pub fn check_read_only(request: &RpcRequest) -> Result<(), Status> {
    let is_read = match request {
        RpcRequest::Txn(txn) => only_reads(txn),
        RpcRequest::Alarm(alarm) => alarm.action == AlarmAction::Get as i32,
        other => effect(other.method()) == Effect::Read,
    };
    if is_read { Ok(()) } else { Err(read_only()) }
}

fn only_reads(txn: &TxnRequest) -> bool {
    txn.success.iter().chain(&txn.failure).all(|operation| match &operation.request {
        Some(Operation::Range(_)) => true,
        Some(Operation::Txn(nested)) => only_reads(nested),
        Some(Operation::Put(_) | Operation::DeleteRange(_)) | None => false,
    })
}

/// The code makes the JSON gateway respond with 501, as for a write of the v2 API.
fn read_only() -> Status {
    Status::new(GrpcCode::Unimplemented, "proxy: this proxy is read-only (-proxy readonly)")
}

/// Returns the members to try for a gRPC call, in order. `connected` is the member that got the
/// client's previous call. It comes first unless it has failed, so a client reads its own writes.
///
/// # Errors
/// No member is known.
pub fn grpc_endpoints(routes: &Routes, connected: Option<&Url>) -> Result<Vec<Url>, Status> {
    let mut urls = routes.endpoints().map_err(|text| Status::new(GrpcCode::Unavailable, text))?;
    if let Some(at) = routes.available.iter().position(|url| Some(url) == connected) {
        urls[..=at].rotate_right(1);
    }
    Ok(urls)
}

/// Whether a member that ended a call with this `grpc-status` should be avoided for a while. It may
/// be cut off from its cluster, and the client of a proxy cannot choose another member.
pub fn blames_member(status: &[u8]) -> bool {
    status == b"14"
}

/// The error after `tried` members could not be reached. None of them has seen the call.
pub fn unreachable(routes: &Routes, tried: usize) -> Status {
    Status::new(GrpcCode::Unavailable, routes.no_response(tried))
}

/// The error if a call broke off after it was sent. It may have taken effect, so it is not sent to
/// another member.
pub fn interrupted(member: &Url, cause: &str) -> Status {
    let text =
        format!("proxy: the call to {member} was interrupted, and may have taken effect: {cause}");
    Status::new(GrpcCode::Unavailable, text)
}

/// How a proxy handles an HTTP request.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct HttpPlan {
    /// Where the request goes.
    pub decision: RouteDecision,
    /// Set if the body is a request of this method that must pass [`check_read_only`].
    pub checked: Option<RpcMethod>,
    /// Whether the connection may become a WebSocket.
    pub is_upgrade: bool,
    /// Whether the member may take any time to respond, so that a vanished client must be noticed.
    pub waits: bool,
    /// Whether the response is a stream of JSON messages, one a line. Clients parse each HTTP chunk as
    /// one message, so the proxy must neither split nor join them.
    pub has_json_lines: bool,
}

/// Decides about an HTTP request. `method` is set if the request calls the JSON gateway.
pub fn plan_http(routes: &Routes, head: &RequestHead, method: Option<RpcMethod>) -> HttpPlan {
    let (decision, checked) = match method.map(|method| admit(routes, Some(method))) {
        None => (routes.decide(head), None),
        Some(Ok(checked)) => (routes.forward(), checked),
        Some(Err(status)) => (RouteDecision::Answer(gateway::refusal(&status)), None),
    };
    // etcd runs any method over a WebSocket, also one that the proxy has not recognized.
    let may_upgrade = method.is_some() || routes.proxying.mode != ProxyMode::Readonly;
    let waits = |method: RpcMethod| {
        head.method == Method::Post
            && (method.waits() || matches!(method, RpcMethod::Watch | RpcMethod::Observe))
    };
    HttpPlan {
        decision,
        checked,
        is_upgrade: may_upgrade && websocket::is_upgrade(head),
        waits: method.is_some_and(waits),
        has_json_lines: method.is_some_and(|method| method.streams() != Streaming::None),
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::String;
    use alloc::vec;

    use super::*;
    use crate::api::{Route, route};
    use crate::config::ProxyConfig;

    fn routes(mode: ProxyMode) -> Routes {
        let urls = |text| Url::parse_list(text).unwrap();
        let proxying = ProxyConfig { mode, ..ProxyConfig::default() };
        let (available, down) = (urls("http://a:1,http://b:1,http://c:1"), urls("http://d:1"));
        Routes { proxying, available, down, why: String::new() }
    }

    #[test]
    fn read_only_proxy_admits_no_method_that_writes() {
        let verbs = "Put Delete Compact Grant Revoke KeepAlive Add Remove Update Promote Defragment \
                     Move Downgrade Enable Disable Change Lock Unlock Campaign Proclaim Resign";
        for method in RpcMethod::ALL {
            let name = format!("{method:?}");
            let writes = verbs.split(' ').any(|verb| name.contains(verb));
            let admitted = admit_grpc(&routes(ProxyMode::Readonly), method.path());
            assert_eq!(admitted.is_err(), writes, "{name}");
            assert_eq!(admit_grpc(&routes(ProxyMode::On), method.path()), Ok(None));
        }
        assert!(admit_grpc(&routes(ProxyMode::Readonly), "/etcdserverpb.KV/Merge").is_err());
        assert_eq!(admit_grpc(&routes(ProxyMode::On), "/etcdserverpb.KV/Merge"), Ok(None));
    }

    #[test]
    fn write_is_found_in_any_branch() {
        for (method, json, is_read) in [
            (RpcMethod::Txn, r#"{"success":[{"request_range":{}}]}"#, true),
            (RpcMethod::Txn, r#"{"success":[{"request_txn":{"failure":[]}}]}"#, true),
            (RpcMethod::Txn, r#"{"failure":[{"request_range":{}},{"request_put":{}}]}"#, false),
            (RpcMethod::Txn, r#"{"success":[{"request_merge":{}}]}"#, false),
            (
                RpcMethod::Txn,
                r#"{"success":[{"request_txn":{"failure":[{"request_delete_range":{}}]}}]}"#,
                false,
            ),
            (RpcMethod::Alarm, r#"{"action":"GET"}"#, true),
            (RpcMethod::Alarm, r#"{"action":"DEACTIVATE"}"#, false),
        ] {
            let checked = admit_grpc(&routes(ProxyMode::Readonly), method.path());
            assert_eq!(checked, Ok(Some(method)));
            let request = RpcRequest::from_json(method, json.as_bytes()).unwrap();
            assert_eq!(check_read_only(&request).is_ok(), is_read, "{json}");
        }
    }

    #[test]
    fn read_only_proxy_upgrades_only_streams_that_read() {
        let plan = |mode, method, path: &str| {
            let headers = vec![
                ("sec-websocket-key".into(), "k".into()),
                ("upgrade".into(), "websocket".into()),
            ];
            let head = RequestHead { method, path: path.into(), query: String::new(), headers };
            let called = if let Route::V3(method) = route(&head) { Some(method) } else { None };
            let plan = plan_http(&routes(mode), &head, called);
            matches!(plan.decision, RouteDecision::Forward(_)).then_some(plan.is_upgrade)
        };
        for (method, path, expected) in [
            (Method::Get, "/v3/watch", Some(true)),
            (Method::Get, "/v3/lease/keepalive", None),
            (Method::Get, "/v3beta/lease/keep%61live", None),
            (Method::Get, "/v3/kv/put", Some(false)),
            (Method::Post, "/v3/kv/range", Some(false)),
            (Method::Post, "/v3/kv/put", None),
            (Method::Post, "/v3/kv/range/../put", None),
            (Method::Post, "/etcdserverpb.KV/Put", None),
        ] {
            assert_eq!(plan(ProxyMode::Readonly, method, path), expected, "{path}");
            assert_eq!(plan(ProxyMode::On, method, path), Some(method == Method::Get), "{path}");
        }
    }

    #[test]
    fn client_stays_with_its_member_until_that_fails() {
        let order = |connected: &str| -> String {
            let connected = Url::parse(connected).ok();
            let urls = grpc_endpoints(&routes(ProxyMode::On), connected.as_ref()).unwrap();
            urls.iter().map(Url::host).collect()
        };
        assert_eq!(["", "http://c:1", "http://d:1"].map(order), ["abcd", "cabd", "abcd"]);
    }
}
