//! Decodes and re-encodes the requests and responses recorded from etcd 3.4.23.
//!
//! The recording is that of the gateway of a real server. `text:foo` stands for the base64 of
//! `foo`, `filler:N` for that of `N` bytes, `{name}` for something that differs between runs, and
//! `<…>` for any value of a kind.

mod proto_files;
mod schema;

use alloc::borrow::ToOwned as _;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::{Bytes, BytesMut};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::json::Splitter;
use super::method::Streaming;
use super::{RpcError, RpcMethod, RpcRequest, RpcResponse, Status, check, frame, gateway};
use crate::base::http::{self, Reply};

const TRANSCRIPTS: &str = include_str!("../../../../tests/data/v3-transcripts.jsonl");
const PLACEHOLDERS: [(&str, &str); 8] = [
    ("cluster_id", "14841639068965178418"),
    ("member_id", "10276657743932975437"),
    ("lease", "7587848390000000001"),
    ("learner", "77"),
    ("client_url", "http://127.0.0.1:2379"),
    ("peer_url", "http://127.0.0.1:2380"),
    ("key", "am9i"),
    ("rev", "9"),
];

#[derive(Deserialize)]
struct TranscriptStep {
    scenario: String,
    step: u32,
    /// Which stream the step is about.
    #[serde(default)]
    id: String,
    method: Option<String>,
    path: Option<String>,
    /// Whether the request went to the peer port.
    #[serde(default)]
    peer: bool,
    json: Option<Value>,
    stream: Option<Vec<Value>>,
    body: Option<String>,
    #[serde(default)]
    expect: Expected,
}

#[derive(Default, Deserialize)]
struct Expected {
    #[serde(default)]
    status: u16,
    json: Option<Value>,
    text: Option<String>,
    #[serde(default)]
    messages: Vec<Value>,
    #[serde(default)]
    events: Vec<Value>,
}

/// The text that an abbreviation stands for.
fn text(short: &str) -> String {
    let filled = PLACEHOLDERS
        .iter()
        .fold(short.to_owned(), |text, (name, value)| text.replace(&format!("{{{name}}}"), value));
    if let Some(plain) = filled.strip_prefix("text:") {
        return STANDARD.encode(plain);
    }
    if let Some(len) = filled.strip_prefix("filler:") {
        return STANDARD.encode("x".repeat(len.parse().unwrap()));
    }
    match filled.strip_prefix("<near:").and_then(|rest| rest.strip_suffix('>')) {
        Some(number) => number.to_owned(),
        None if filled == "<uint>" => "7".to_owned(),
        None if filled == "<string>" => "c29tZQ==".to_owned(),
        None => filled,
    }
}

/// The value without abbreviations.
fn expand(value: &Value) -> Value {
    match value {
        Value::String(short) if short == "<number>" => json!(7),
        Value::String(short) => text(short).into(),
        Value::Array(items) => items.iter().flat_map(repeated).collect(),
        Value::Object(fields) => {
            let optional = |value: &Value| *value == "<maybe>" || *value == "<any>";
            let fields = fields.iter().filter(|(_, value)| !optional(value));
            Value::Object(fields.map(|(name, value)| (name.clone(), expand(value))).collect())
        }
        other => other.clone(),
    }
}

/// `{"repeat": N, "item": X}` stands for `N` items, in which `{i}` counts from 1.
fn repeated(item: &Value) -> Vec<Value> {
    let Some(count) = item.get("repeat").and_then(Value::as_u64) else {
        return [expand(item)].into();
    };
    let template = item["item"].to_string();
    let numbered = |i: u64| serde_json::from_str(&template.replace("{i}", &i.to_string())).unwrap();
    (1..=count).map(|i| expand(&numbered(i))).collect()
}

fn parsed(text: &[u8]) -> Value {
    serde_json::from_slice(text).unwrap()
}

/// Asserts that a request round-trips through protobuf and JSON.
fn assert_round_trip(request: &RpcRequest) {
    let method = request.method();
    let binary = RpcRequest::decode(method, request.encode().into());
    assert_eq!(binary.as_ref(), Ok(request));
    assert_eq!(RpcRequest::from_json(method, &request.to_json()).as_ref(), Ok(request));
}

/// Parses a recorded response, and asserts that it round-trips through JSON and protobuf.
fn check_response(method: RpcMethod, text: &Value) -> RpcResponse {
    let response = RpcResponse::from_json(method, text.to_string().as_bytes()).unwrap();
    assert_eq!(parsed(&response.to_json()), *text);
    let mut framed = BytesMut::new();
    response.write_frame(&mut framed).unwrap();
    let message = frame::FrameReader::new(usize::MAX).read(&mut framed.freeze()).unwrap().unwrap();
    assert_eq!(RpcResponse::decode(method, message).as_ref(), Ok(&response));
    response
}

/// The requests in a body.
fn requests(method: RpcMethod, body: String) -> Result<Vec<RpcRequest>, Status> {
    let mut body = Bytes::from(body);
    let mut splitter = Splitter::new(body.len());
    let texts = core::iter::from_fn(|| splitter.read(&mut body).transpose());
    texts.map(|text| RpcRequest::from_json(method, &text?)).collect()
}

/// Returns the status of a failed request: a validation error, or else the error with `message`.
fn failure(method: RpcMethod, request: &Result<RpcRequest, Status>, message: &str) -> Status {
    let limits = check::RequestLimits::default();
    let checked = request.clone().and_then(|request| {
        check::size(&request, &limits)?;
        check::fields(&request, &limits)
    });
    let known = |error: &&RpcError| error.text() == message;
    match checked {
        Err(status) => status.for_method(method),
        Ok(()) => {
            let error = RpcError::ALL.iter().find(known).unwrap_or_else(|| panic!("{message}"));
            Status::from(*error).for_method(method)
        }
    }
}

fn assert_reply(expected: &Expected, mut reply: Reply) {
    assert_eq!(reply.status, expected.status);
    if let Some(text) = &expected.text {
        assert_eq!(reply.body, text);
    }
    if let Some(json) = &expected.json {
        let mut body = parsed(&reply.body);
        if json["message"] == "<string>" {
            // The recorded message comes from Go's JSON parser, so any text is accepted.
            let any: Map<String, Value> = ["error", "message"]
                .map(|name| (name.to_owned(), "c29tZQ==".into()))
                .into_iter()
                .collect();
            body.as_object_mut().unwrap().extend(any);
        }
        assert_eq!(body, expand(json));
    }
    reply.headers.retain(|(name, _)| *name == "Content-Type");
    assert_eq!(reply.headers.len(), 1);
}

/// Replays a step, and returns whether it applies to this test.
fn replay(step: &TranscriptStep, streams: &mut BTreeMap<String, RpcMethod>) -> bool {
    let expected = &step.expect;
    let Some(path) = step.path.as_ref().filter(|_| !step.peer) else {
        for message in &expected.messages {
            let method = streams[&step.id];
            let message = expand(message);
            let line = gateway::line(&check_response(method, &message["result"]));
            assert_eq!(parsed(&line), message);
        }
        for event in &expected.events {
            let mut event = expand(event);
            event.as_object_mut().unwrap().remove("watch_id");
            check_response(streams[&step.id], &json!({ "events": [event] }));
        }
        return !expected.messages.is_empty() || !expected.events.is_empty();
    };
    let (path, _) = path.split_once('?').unwrap_or((path, ""));
    let method = match step.method.as_deref() {
        None => http::Method::Post,
        Some("GET") => http::Method::Get,
        Some("PUT") => http::Method::Put,
        Some(other) => panic!("{other}"),
    };
    let method = match gateway::route(method, path.as_bytes()) {
        None => return false,
        Some(Err(reply)) => {
            assert_reply(expected, reply);
            return true;
        }
        Some(Ok(method)) => method,
    };
    if let Some(stream) = &step.stream {
        let texts: Vec<String> = stream.iter().map(|message| expand(message).to_string()).collect();
        let read = requests(method, texts.join("\n")).unwrap();
        assert_eq!(read.len(), texts.len());
        for request in &read {
            assert_round_trip(request);
        }
        streams.insert(step.id.clone(), method);
        return true;
    }
    let body = step.json.as_ref().map(|json| expand(json).to_string());
    let body = body.or_else(|| step.body.clone()).unwrap_or_default();
    let request = RpcRequest::from_json(method, body.as_bytes());
    if let Ok(request) = &request {
        assert_round_trip(request);
    }
    let Some(json) = &expected.json else { return true };
    if expected.status == 200 {
        let request = request.unwrap();
        check::fields(&request, &check::RequestLimits::default()).unwrap();
        let json = expand(json);
        let reply = match method.streams() {
            Streaming::None => gateway::reply(&check_response(method, &json)),
            Streaming::Answers | Streaming::Both => {
                let body = gateway::line(&check_response(method, &json["result"]));
                Reply { body, ..gateway::stream() }
            }
        };
        assert_reply(expected, reply);
    } else {
        let message = json["message"].as_str().unwrap();
        assert_reply(expected, gateway::refusal(&failure(method, &request, message)));
    }
    true
}

#[test]
fn messages_match_etcd_transcripts() {
    let mut streams = BTreeMap::new();
    let mut replayed = 0;
    for line in TRANSCRIPTS.lines() {
        let step: TranscriptStep = serde_json::from_str(line).unwrap();
        std::println!("{} #{}", step.scenario, step.step);
        replayed += usize::from(replay(&step, &mut streams));
    }
    assert!(replayed > 420, "only {replayed} steps were replayed");
}
