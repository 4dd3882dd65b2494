//! Converts the events of a v3 watch stream into v2 responses.

use serde::Deserialize;
use serde_json::Value;

use super::messages::{JsonInt, KeyValue, ResponseHeader};
use super::range::KeyRange;
use crate::failure::RequestError;
use crate::keys::{KeysResponse, Node};
use crate::net::decode;

/// One line of a watch stream.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct WatchLine {
    result: WatchResponse,
    error: Value,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct WatchResponse {
    header: ResponseHeader,
    canceled: bool,
    cancel_reason: String,
    compact_revision: JsonInt,
    events: Vec<Event>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Event {
    r#type: String,
    kv: KeyValue,
    prev_kv: Option<KeyValue>,
}

/// Parses one line of a watch stream, and returns its events within `range`.
pub(crate) fn parse_events(
    line: &[u8],
    range: &KeyRange,
) -> Result<Vec<KeysResponse>, RequestError> {
    let WatchLine { result, error } = decode(line)?;
    if let Some(message) = error["message"].as_str() {
        return Err(RequestError::new(message));
    }
    if result.canceled {
        let compacted = result.compact_revision.0;
        return Err(RequestError::new(if compacted > 0 {
            format!("the events before revision {compacted} are compacted")
        } else {
            result.cancel_reason
        }));
    }
    let index = result.header.revision.0.cast_unsigned();
    let convert = |event: &Event| {
        let node = event.kv.to_node();
        let prev_node = event.prev_kv.as_ref().map(KeyValue::to_node);
        let action = match event.r#type.as_str() {
            "DELETE" => "delete",
            _ if node.created_index == node.modified_index => "create",
            _ => "set",
        };
        // A deletion may lack the old value, if that is compacted.
        let prev_node = prev_node.or_else(|| (action == "delete").then(Node::default));
        KeysResponse { action: action.into(), node, prev_node, index }
    };
    let all = result.events.iter().map(convert);
    Ok(all.filter(|response| range.contains(&response.node.key.0)).collect())
}
