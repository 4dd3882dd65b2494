//! The responses of the simulated discovery service, in the JSON of the v2 API.

use bytes::Bytes;
use quorate_core::base::http::CallResponse;
use serde_json::{Value, json};

fn json_response(status: u16, index: u64, body: &Value) -> CallResponse {
    let headers = vec![
        ("content-type".to_owned(), "application/json".to_owned()),
        ("x-etcd-index".to_owned(), index.to_string()),
    ];
    CallResponse { status, headers, body: Bytes::from(format!("{body}\n")) }
}

pub(super) fn text_response(status: u16, text: &'static str) -> CallResponse {
    CallResponse { status, headers: Vec::new(), body: Bytes::from_static(text.as_bytes()) }
}

pub(super) fn unavailable() -> CallResponse {
    text_response(503, "Service Unavailable\n")
}

pub(super) fn method_not_allowed() -> CallResponse {
    text_response(405, "Method Not Allowed\n")
}

pub(super) fn error(
    status: u16,
    code: u16,
    message: &str,
    cause: &str,
    index: u64,
) -> CallResponse {
    let body = json!({ "errorCode": code, "message": message, "cause": cause, "index": index });
    json_response(status, index, &body)
}

pub(super) fn not_found(path: &str, index: u64) -> CallResponse {
    error(404, 100, "Key not found", path, index)
}

pub(super) fn already_exists(path: &str, index: u64) -> CallResponse {
    error(412, 105, "Key already exists", path, index)
}

fn leaf(path: &str, value: &str, created: u64) -> Value {
    json!({ "key": path, "value": value, "modifiedIndex": created, "createdIndex": created })
}

/// A response with one key, created at the index `created`.
pub(super) fn node(
    status: u16,
    action: &str,
    path: &str,
    value: &str,
    created: u64,
    index: u64,
) -> CallResponse {
    json_response(status, index, &json!({ "action": action, "node": leaf(path, value, created) }))
}

/// A directory listing. Each node is a path, a value and a creation index.
pub(super) fn directory(path: &str, nodes: &[(String, String, u64)], index: u64) -> CallResponse {
    let nodes: Vec<Value> = nodes.iter().map(|(key, v, at)| leaf(key, v, *at)).collect();
    let mut node = json!({ "key": path, "dir": true, "modifiedIndex": 1, "createdIndex": 1 });
    if !nodes.is_empty() {
        node["nodes"] = Value::Array(nodes);
    }
    json_response(200, index, &json!({ "action": "get", "node": node }))
}
