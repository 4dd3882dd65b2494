//! Formats key responses exactly as `etcdctl` does.

use std::fmt::Write as _;

use quorate_core::base::json::go::write_string;

use super::{KeysResponse, Node};
use crate::settings::Format;

/// Formats the response for one key.
///
/// # Errors
/// The format is unknown. The error is the message for standard error.
pub(crate) fn format_response(response: &KeysResponse, format: &Format) -> Result<Vec<u8>, String> {
    let KeysResponse { action, node, prev_node, index } = response;
    let deleted = action == "delete";
    let previous = prev_node.as_ref().map(|node| &node.value.0);
    let mut text = Vec::new();
    match format {
        Format::Simple if deleted => {
            push_line(&mut text, &[b"PrevNode.Value: ", previous.map_or(&[], Vec::as_slice)]);
        }
        Format::Simple => push_line(&mut text, &[&node.value.0]),
        Format::Extended => {
            let numbers = format!(
                "Created-Index: {}\nModified-Index: {}",
                node.created_index, node.modified_index
            );
            push_line(&mut text, &[b"Key: ", &node.key.0]);
            push_line(&mut text, &[numbers.as_bytes()]);
            if let Some(previous) = previous {
                push_line(&mut text, &[b"PrevNode.Value: ", previous]);
            }
            push_line(&mut text, &[format!("TTL: {}\nIndex: {index}", node.ttl).as_bytes()]);
            if !deleted {
                push_line(&mut text, &[b"\n", &node.value.0]);
            }
        }
        Format::Json => push_line(&mut text, &[json(response).as_bytes()]),
        Format::Unknown(format) => return Err(format!("Unsupported output format: {format}\n")),
    }
    Ok(text)
}

fn push_line(text: &mut Vec<u8>, parts: &[&[u8]]) {
    text.extend(parts.concat());
    text.push(b'\n');
}

/// Lists the keys below a directory, one per line, or the key itself if it is no directory.
pub(crate) fn format_tree(response: &KeysResponse, slashes: bool) -> Vec<u8> {
    let mut text = Vec::new();
    if !response.node.dir {
        push_line(&mut text, &[&response.node.key.0]);
    }
    push_children(&mut text, &response.node, slashes);
    text
}

fn push_children(text: &mut Vec<u8>, node: &Node, slashes: bool) {
    for node in node.nodes.iter().flatten() {
        let end: &[u8] = if node.dir && slashes { b"/" } else { b"" };
        push_line(text, &[&node.key.0, end]);
        push_children(text, node, slashes);
    }
}

/// Encodes a response as Go's JSON encoder does.
pub(super) fn json(response: &KeysResponse) -> String {
    let mut text = String::new();
    // Writing to memory does not fail.
    let _ = write(&mut text, response);
    text
}

fn write(text: &mut String, response: &KeysResponse) -> std::fmt::Result {
    text.write_str("{\"action\":")?;
    write_string(text, response.action.as_bytes())?;
    text.write_str(",\"node\":")?;
    write_node(text, &response.node)?;
    text.write_str(",\"prevNode\":")?;
    match &response.prev_node {
        Some(node) => write_node(text, node)?,
        None => text.write_str("null")?,
    }
    text.write_str("}")
}

fn write_node(text: &mut String, node: &Node) -> std::fmt::Result {
    text.write_str("{\"key\":")?;
    write_string(text, &node.key.0)?;
    text.write_str(if node.dir { ",\"dir\":true,\"value\":" } else { ",\"value\":" })?;
    write_string(text, &node.value.0)?;
    text.write_str(",\"nodes\":")?;
    match &node.nodes {
        None => text.write_str("null")?,
        Some(nodes) => {
            for (at, node) in nodes.iter().enumerate() {
                text.write_str(if at == 0 { "[" } else { "," })?;
                write_node(text, node)?;
            }
            text.write_str(if nodes.is_empty() { "[]" } else { "]" })?;
        }
    }
    let Node { created_index, modified_index, .. } = node;
    write!(text, ",\"createdIndex\":{created_index},\"modifiedIndex\":{modified_index}")?;
    if let Some(expiration) = &node.expiration {
        text.write_str(",\"expiration\":")?;
        write_string(text, expiration.as_bytes())?;
    }
    if node.ttl != 0 {
        write!(text, ",\"ttl\":{}", node.ttl)?;
    }
    text.write_str("}")
}
