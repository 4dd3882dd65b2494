//! Key operations over the JSON gateway of the v3 API, with responses in the form of the v2 API.
//!
//! This serves the v2 syntax with `--api 3`. It uses HTTP/1 as the v2 commands do, so it passes the
//! same proxies.
//!
//! The v3 API has no directories. A name that starts with a slash stands for that path and
//! everything below it. Any other name stands for all keys with that prefix, except in a deletion.

mod events;
mod messages;
mod range;

pub(crate) use events::parse_events;

use std::collections::btree_map::{BTreeMap, Entry};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_core::base::http::CallResponse;
use quorate_shell::Platform;
use serde_json::{Value, json};

use super::{ByteString, KeyAction, KeysResponse, Node, Precondition, WatchOptions};
use crate::failure::{KEY_EXISTS, KEY_NOT_FOUND, RequestError};
use crate::net::{ClusterClient, Request, decode};
use messages::{GatewayResponse, JsonInt, KeyValue, ResponseOp};
use range::KeyRange;

/// A client of the v3 API, with the user's auth token.
pub(crate) struct V3Client<'a, P> {
    pub(crate) cluster: &'a ClusterClient<P>,
    token: Option<String>,
}

impl<'a, P: Platform> V3Client<'a, P> {
    /// Logs in if there is a user.
    pub(crate) async fn new(
        cluster: &'a ClusterClient<P>,
        user: Option<(&str, &str)>,
    ) -> Result<Self, RequestError> {
        let mut keys = Self { cluster, token: None };
        if let Some((name, password)) = user {
            let login = json!({ "name": name, "password": password });
            keys.token = Some(keys.call("auth/authenticate", &login).await?.token);
        }
        Ok(keys)
    }

    fn request(&self, path: &str, body: &Value) -> Request {
        let request = Request::json("POST", format!("/v3/{path}"), body.to_string());
        Request { token: self.token.clone(), ..request }
    }

    async fn call(&self, path: &str, body: &Value) -> Result<GatewayResponse, RequestError> {
        let mutates = matches!(path, "kv/put" | "kv/txn" | "lease/grant");
        let request =
            Request { retryable: !mutates, needs_leader: true, ..self.request(path, body) };
        parse_response(&self.cluster.send(&request).await?)
    }

    /// Executes an action.
    pub(crate) async fn execute(&self, action: &KeyAction) -> Result<KeysResponse, RequestError> {
        match action {
            KeyAction::Get { key, .. } => {
                let response = self.call("kv/range", &KeyRange::single(key).json()).await?;
                let revision = response.header.revision.0.cast_unsigned();
                let Some(kv) = response.kvs.first() else {
                    return Err(RequestError::of_keys_api(
                        KEY_NOT_FOUND,
                        "Key not found",
                        key,
                        revision,
                    ));
                };
                let mut node = kv.to_node();
                node.ttl = self.ttl(kv.lease).await?;
                Ok(KeysResponse { action: "get".into(), node, prev_node: None, index: revision })
            }
            KeyAction::List { directory, .. } => self.list(directory).await,
            KeyAction::Set { key, value, ttl, exist, previous } => {
                let Some(value) = value else { return Err(no_directories()) };
                self.set(key, value, *ttl, *exist, previous).await
            }
            KeyAction::CreateInOrder { .. } => Err(no_directories()),
            KeyAction::Delete { key, recursive, previous, .. } => {
                self.delete(key, *recursive, previous).await
            }
        }
    }

    /// Returns the remaining TTL of a lease in seconds.
    async fn ttl(&self, lease: JsonInt) -> Result<i64, RequestError> {
        if lease == JsonInt(0) {
            return Ok(0);
        }
        let response = self.call("lease/timetolive", &json!({ "ID": lease.0.to_string() })).await?;
        Ok(response.ttl.0.max(0))
    }

    async fn list(&self, directory: &str) -> Result<KeysResponse, RequestError> {
        let range = KeyRange::directory(directory);
        let response = self.call("kv/range", &range.json()).await?;
        let mut ttls = BTreeMap::new();
        let mut nodes = Vec::new();
        for kv in &response.kvs {
            let mut node = kv.to_node();
            if !range.contains(&node.key.0) {
                continue;
            }
            node.ttl = match ttls.entry(kv.lease.0) {
                Entry::Occupied(entry) => *entry.get(),
                Entry::Vacant(entry) => *entry.insert(self.ttl(kv.lease).await?),
            };
            nodes.push(node);
        }
        let node = Node { key: directory.into(), dir: true, nodes: Some(nodes), ..Node::default() };
        let index = response.header.revision.0.cast_unsigned();
        Ok(KeysResponse { action: "get".into(), node, prev_node: None, index })
    }

    async fn set(
        &self,
        key: &str,
        value: &[u8],
        ttl: u64,
        exist: Option<bool>,
        previous: &Precondition,
    ) -> Result<KeysResponse, RequestError> {
        let encoded = STANDARD.encode(key);
        let mut put = json!({ "key": encoded, "value": STANDARD.encode(value), "prev_kv": true });
        if ttl > 0 {
            let lease = self.call("lease/grant", &json!({ "TTL": ttl.to_string() })).await?;
            put["lease"] = lease.id.0.to_string().into();
        }
        let mut conditions = conditions(&encoded, previous);
        let mut action = if conditions.is_empty() { "set" } else { "compareAndSwap" };
        if let Some(exist) = exist {
            action = if exist { "update" } else { "create" };
            let result = if exist { "GREATER" } else { "EQUAL" };
            conditions.push(
                json!({ "key": encoded, "target": "VERSION", "result": result, "version": "0" }),
            );
        }
        let (prev_kv, revision) = if conditions.is_empty() {
            let response = self.call("kv/put", &put).await?;
            (response.prev_kv, response.header.revision)
        } else {
            let operation = json!({ "request_put": put });
            let (mut ops, revision) =
                self.change_if(key, previous, &conditions, &[operation]).await?;
            (ops.pop().and_then(|op| (*op.response_put)?.prev_kv), revision)
        };
        let revision = revision.0.cast_unsigned();
        let prev_node = prev_kv.map(|kv| kv.to_node());
        let node = Node {
            key: key.into(),
            value: ByteString(value.to_vec()),
            created_index: prev_node.as_ref().map_or(revision, |node| node.created_index),
            modified_index: revision,
            ttl: i64::try_from(ttl).unwrap_or(i64::MAX),
            ..Node::default()
        };
        Ok(KeysResponse { action: action.into(), node, prev_node, index: revision })
    }

    async fn delete(
        &self,
        key: &str,
        recursive: bool,
        previous: &Precondition,
    ) -> Result<KeysResponse, RequestError> {
        let operations = Vec::from_iter(KeyRange::deleted(key, recursive).iter().map(|range| {
            let mut range = range.json();
            range["prev_kv"] = true.into();
            json!({ "request_delete_range": range })
        }));
        let conditions = conditions(&STANDARD.encode(key), previous);
        let (ops, revision) = self.change_if(key, previous, &conditions, &operations).await?;
        let ops = ops.into_iter().filter_map(|op| *op.response_delete_range);
        let deleted: Vec<_> = ops.flat_map(|op| op.prev_kvs).collect();
        let revision = revision.0.cast_unsigned();
        let Some(kv) = deleted.first() else {
            return Err(RequestError::of_keys_api(KEY_NOT_FOUND, "Key not found", key, revision));
        };
        let prev_node = kv.to_node();
        let node = Node {
            key: key.into(),
            dir: recursive,
            created_index: prev_node.created_index,
            modified_index: revision,
            ..Node::default()
        };
        let action = if conditions.is_empty() { "delete" } else { "compareAndDelete" };
        Ok(KeysResponse {
            action: action.into(),
            node,
            prev_node: Some(prev_node),
            index: revision,
        })
    }

    /// Changes a key if all conditions hold. Otherwise, the error says which one does not.
    async fn change_if(
        &self,
        key: &str,
        previous: &Precondition,
        conditions: &[Value],
        operations: &[Value],
    ) -> Result<(Vec<ResponseOp>, JsonInt), RequestError> {
        let read = json!({ "request_range": KeyRange::single(key).json() });
        let txn = json!({ "compare": conditions, "success": operations, "failure": [read] });
        let mut response = self.call("kv/txn", &txn).await?;
        let revision = response.header.revision;
        if response.succeeded {
            return Ok((response.responses, revision));
        }
        let op = response.responses.pop().unwrap_or_default();
        let index = revision.0.cast_unsigned();
        let found = op.response_range.unwrap_or_default().kvs.first().map(KeyValue::to_node);
        Err(match found {
            None => RequestError::of_keys_api(KEY_NOT_FOUND, "Key not found", key, index),
            Some(node) => match compare_failure(&node, previous) {
                Some(cause) => RequestError::of_keys_api(101, "Compare failed", &cause, index),
                None => RequestError::of_keys_api(KEY_EXISTS, "Key already exists", key, index),
            },
        })
    }

    /// Builds the request that streams all events from `options.since` on.
    pub(crate) fn watch_request(&self, options: &WatchOptions) -> (Request, KeyRange) {
        let range = if options.recursive {
            KeyRange::directory(&options.key)
        } else {
            KeyRange::single(&options.key)
        };
        let mut create = range.json();
        create["start_revision"] = options.since.to_string().into();
        create["prev_kv"] = true.into();
        let request = self.request("watch", &json!({ "create_request": create }));
        (Request { long_poll: true, ..request }, range)
    }
}

fn no_directories() -> RequestError {
    RequestError::new("the v3 API has no directories: set the key itself, or omit --api 3")
}

fn conditions(key: &str, previous: &Precondition) -> Vec<Value> {
    let mut conditions = Vec::new();
    if !previous.value.is_empty() {
        let value = STANDARD.encode(&previous.value);
        conditions
            .push(json!({ "key": key, "target": "VALUE", "result": "EQUAL", "value": value }));
    }
    if previous.index != 0 {
        let index = previous.index.to_string();
        let compare =
            json!({ "key": key, "target": "MOD", "result": "EQUAL", "mod_revision": index });
        conditions.push(compare);
    }
    conditions
}

/// Describes the failed conditions as the v2 API does.
fn compare_failure(node: &Node, previous: &Precondition) -> Option<String> {
    let value = String::from_utf8_lossy(&node.value.0);
    let Precondition { value: expected, index } = previous;
    let values =
        (!expected.is_empty() && *expected != value).then(|| format!("[{expected} != {value}]"));
    let modified = node.modified_index;
    let indexes = (*index != 0 && *index != modified).then(|| format!("[{index} != {modified}]"));
    let both: Vec<String> = values.into_iter().chain(indexes).collect();
    (!both.is_empty()).then(|| both.join(" "))
}

fn parse_response(response: &CallResponse) -> Result<GatewayResponse, RequestError> {
    if response.status == 200 {
        return decode(&response.body);
    }
    let body: Value = serde_json::from_slice(&response.body).unwrap_or_default();
    let message = ["message", "error"].iter().find_map(|name| body[*name].as_str());
    Err(RequestError::new(match message {
        Some(message) => message.to_owned(),
        None => format!("{}: the endpoint does not serve the v3 API", response.summary()),
    }))
}
