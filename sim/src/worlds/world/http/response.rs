//! Parses the responses of the v2 API.

use bytes::Bytes;
use hyper::header::{CONTENT_TYPE, RETRY_AFTER};
use hyper::{HeaderMap, Response};
use quorate_core::api::not_serving::is_unapplied_reply;
use quorate_core::base::time::rfc3339;
use quorate_core::interface::IndexStamp;
use quorate_core::state::v2::store::{Action, NodeView, StoreError, StoreErrorCode, StoreEvent};
use serde_json::Value;

use crate::workloads::Outcome;

/// Causes that prove that the request had no effect.
const REFUSAL_CAUSES: [&str; 4] =
    ["too many requests", "no space", "cannot open more files", "unknown method"];

/// The outcome that a response reports.
///
/// # Errors
/// The response is malformed.
pub(super) fn outcome(response: &Response<Bytes>) -> Result<Outcome, String> {
    // A proxy repeats such a request, so the histories must show that it had no effect.
    if is_unapplied_reply(response.status().as_u16(), response.headers().contains_key(RETRY_AFTER))
    {
        return Ok(Outcome::Refused);
    }
    let json = response.headers().get(CONTENT_TYPE).is_some_and(|v| v == "application/json");
    if !json {
        // A server that is overloaded or shutting down responds in plain text.
        return Ok(Outcome::Unknown);
    }
    let body = parse(response.body())?;
    let stamp = stamp(response.headers());
    if response.status().is_success() {
        let event = read_event(&body, stamp.store_index)?;
        let is_created =
            event.action == Action::Create || event.action == Action::Set && event.prev.is_none();
        if response.status() != if is_created { 201 } else { 200 } {
            return Err(format!("the status {} with {body}", response.status()));
        }
        return Ok(Outcome::Answered { result: Ok(event), stamp });
    }
    let number = body["errorCode"].as_u64().ok_or_else(|| format!("no error code in {body}"))?;
    let cause = body["cause"].as_str().unwrap_or_default();
    if number == 300 {
        let refused = REFUSAL_CAUSES.iter().any(|text| cause.contains(text));
        return Ok(if refused { Outcome::Refused } else { Outcome::Unknown });
    }
    let (code, ..) = store_error(number)
        .filter(|(_, status, message)| response.status() == *status && body["message"] == *message)
        .ok_or_else(|| format!("an unexpected error {} in {body}", response.status()))?;
    let index = body["index"].as_u64().unwrap_or_default();
    let result = Err(StoreError { code, cause: cause.to_owned(), index });
    Ok(Outcome::Answered { result, stamp })
}

/// Parses an event of a watch.
///
/// # Errors
/// The event is malformed.
pub(super) fn event(line: &[u8]) -> Result<StoreEvent, String> {
    let body = parse(line)?;
    let index = body["node"]["modifiedIndex"].as_u64().unwrap_or_default();
    read_event(&body, index)
}

fn parse(text: &[u8]) -> Result<Value, String> {
    let describe = |error| format!("{error}: {}", String::from_utf8_lossy(text));
    serde_json::from_slice(text).map_err(describe)
}

/// The indexes in the headers of a response; 0 for each that is missing.
pub(super) fn stamp(headers: &HeaderMap) -> IndexStamp {
    let number = |name| {
        let value = headers.get(name).and_then(|value| value.to_str().ok());
        value.and_then(|value| value.parse().ok()).unwrap_or_default()
    };
    IndexStamp {
        store_index: number("x-etcd-index"),
        raft_index: number("x-raft-index"),
        raft_term: number("x-raft-term"),
    }
}

/// The store error with this number, and the status and message that etcd sends with it.
const fn store_error(number: u64) -> Option<(StoreErrorCode, u16, &'static str)> {
    Some(match number {
        100 => (StoreErrorCode::KeyNotFound, 404, "Key not found"),
        101 => (StoreErrorCode::CompareFailed, 412, "Compare failed"),
        102 => (StoreErrorCode::NotAFile, 403, "Not a file"),
        104 => (StoreErrorCode::NotADirectory, 400, "Not a directory"),
        105 => (StoreErrorCode::KeyExists, 412, "Key already exists"),
        107 => (StoreErrorCode::RootReadOnly, 400, "Root is read only"),
        108 => (StoreErrorCode::DirectoryNotEmpty, 403, "Directory not empty"),
        401 => (
            StoreErrorCode::EventIndexCleared,
            400,
            "The event in requested index is outdated and cleared",
        ),
        _ => return None,
    })
}

fn read_event(body: &Value, index: u64) -> Result<StoreEvent, String> {
    let name = body["action"].as_str().unwrap_or_default();
    let action = match name {
        "get" => Action::Get,
        "set" => Action::Set,
        "create" => Action::Create,
        "update" => Action::Update,
        "compareAndSwap" => Action::CompareAndSwap,
        "delete" => Action::Delete,
        "compareAndDelete" => Action::CompareAndDelete,
        "expire" => Action::Expire,
        _ => return Err(format!("an unknown action in {body}")),
    };
    let node = read_node(&body["node"]);
    let prev = body.get("prevNode").map(read_node);
    Ok(StoreEvent { action, node, prev, index, refresh: false })
}

fn read_node(node: &Value) -> NodeView {
    let number = |name: &str| node[name].as_u64().unwrap_or_default();
    let nodes = node["nodes"].as_array().map(Vec::as_slice).unwrap_or_default();
    NodeView {
        path: format!("/1{}", node["key"].as_str().unwrap_or_default()),
        value: node["value"].as_str().map(|value| Bytes::copy_from_slice(value.as_bytes())),
        dir: node["dir"].as_bool().unwrap_or_default(),
        expiration: node["expiration"].as_str().and_then(rfc3339::parse),
        nodes: nodes.iter().map(read_node).collect(),
        modified_index: number("modifiedIndex"),
        created_index: number("createdIndex"),
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::api::{RenderContext, Rendered, render};
    use quorate_core::base::time::WallTime;
    use quorate_core::interface::{self, RequestFailure};

    use super::*;

    fn rendered(response: &interface::Response) -> Response<Bytes> {
        let context =
            RenderContext { cluster: None, now: WallTime::default(), no_value_on_success: false };
        let Rendered::Whole(reply) = render(response, context) else { panic!("{response:?}") };
        let mut builder = Response::builder().status(reply.status);
        for (name, value) in reply.headers {
            builder = builder.header(name, value);
        }
        builder.body(reply.body).unwrap()
    }

    fn node(value: &'static str, index: u64) -> NodeView {
        NodeView {
            path: "/1/a <b>".to_owned(),
            value: Some(Bytes::from(value)),
            dir: false,
            expiration: Some(1_577_836_800_000_000_000),
            nodes: Vec::new(),
            modified_index: index,
            created_index: 3,
        }
    }

    fn cas_event() -> StoreEvent {
        let prev = Some(node("old", 8));
        let node = node("new \"&\"", 9);
        StoreEvent { action: Action::CompareAndSwap, node, prev, index: 9, refresh: false }
    }

    #[test]
    fn event_round_trips_through_http() {
        let stamp = IndexStamp { store_index: 9, raft_index: 20, raft_term: 2 };
        let response = interface::Response::Keys { result: Ok(cas_event()), stamp };
        match outcome(&rendered(&response)) {
            Ok(Outcome::Answered { result: Ok(event), stamp: read }) => {
                assert_eq!((event, read), (cas_event(), stamp));
            }
            other => panic!("{other:?}"),
        }
        let context =
            RenderContext { cluster: None, now: WallTime::default(), no_value_on_success: false };
        let Rendered::Part(line) = render(&interface::Response::Event(cas_event()), context) else {
            panic!("an event is a part");
        };
        assert_eq!(event(&line), Ok(cas_event()));
    }

    #[test]
    fn store_error_is_a_definite_outcome() {
        let error =
            StoreError { code: StoreErrorCode::KeyExists, cause: "/1/x".to_owned(), index: 12 };
        let stamp = IndexStamp::default();
        match outcome(&rendered(&interface::Response::Keys { result: Err(error), stamp })) {
            Ok(Outcome::Answered { result: Err(error), .. }) => {
                assert_eq!((error.code, error.index), (StoreErrorCode::KeyExists, 12));
            }
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn failures_map_to_refused_or_unknown() {
        let of = |failure| outcome(&rendered(&interface::Response::Failed(failure)));
        assert!(matches!(of(RequestFailure::TooManyRequests), Ok(Outcome::Refused)));
        assert!(matches!(of(RequestFailure::NoSpace), Ok(Outcome::Refused)));
        assert!(matches!(of(RequestFailure::TimedOut), Ok(Outcome::Unknown)));
        assert!(matches!(of(RequestFailure::Stopping), Ok(Outcome::Unknown)));
    }

    #[test]
    fn malformed_response_is_an_error() {
        let json = |body: &'static str| {
            let builder = Response::builder().header(CONTENT_TYPE, "application/json");
            outcome(&builder.body(Bytes::from(body)).unwrap())
        };
        assert!(json("{\"action\":").is_err());
        assert!(json("{\"action\":\"eat\",\"node\":{}}").is_err());
    }
}
