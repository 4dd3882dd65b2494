//! Replays v2 requests recorded on etcd 3.4.23, and compares the responses.
//!
//! Each line of the recording is a request in its log form, or a step of a watch, with the body and
//! the store index of etcd's response.

use alloc::collections::BTreeMap;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use bytes::Bytes;
use serde_json::{Map, Value, json};

use super::*;

const RECORDED: &str = include_str!("etcd-3.4.23.jsonl");

#[test]
fn responses_match_etcd_transcript() {
    let mut player = Replayer::new();
    let mut scenario = String::new();
    let mut steps = 0;
    for line in RECORDED.lines() {
        let step: Value = serde_json::from_str(line).expect("a recorded step");
        if text(&step, "scenario") != scenario {
            scenario = text(&step, "scenario").into();
            player = Replayer::new();
        }
        player.play(&step);
        steps += 1;
    }
    assert!(steps > 400, "{steps} steps");
}

struct Replayer {
    store: Store,
    hub: WatchHub<u64>,
    watchers: BTreeMap<String, u64>,
    /// The events of each watcher that the recording has not accounted for yet, and whether the
    /// watcher has ended.
    received: BTreeMap<u64, (Vec<Value>, bool)>,
}

impl Replayer {
    /// Creates the store of a new single-member cluster, with the member's records and the version.
    fn new() -> Self {
        let mut store = Store::new();
        let attributes = Some(&b"{}"[..]);
        store.create("/0/members/1/raftAttributes", attributes, None).expect("the member");
        store.set("/0/members/1/attributes", attributes, Ttl::default()).expect("its attributes");
        store.set("/0/version", Some(b"3.4.0"), Ttl::default()).expect("the version");
        Self { store, hub: WatchHub::new(), watchers: BTreeMap::new(), received: BTreeMap::new() }
    }

    fn play(&mut self, step: &Value) {
        match text(step, "op") {
            "watch" => self.watch(step),
            "await" => {
                let (lines, ended) = self.take_events(step);
                assert_eq!(Value::Array(lines), step["lines"], "{step}");
                assert_eq!(json!(ended), step["ends"], "{step}");
            }
            "silent" => assert_eq!(self.take_events(step), (Vec::new(), false), "{step}"),
            "close" => self.hub.cancel(self.watchers[text(step, "id")]),
            "SYNC" => {
                let time = BASE_TIME + 3 * SECOND;
                self.apply(&Command { time, ..Command::new(Verb::Sync, "/") });
            }
            _ => self.request(step),
        }
    }

    fn request(&mut self, step: &Value) {
        let mut command = command(step);
        let mut result = None;
        let times = step["repeat"].as_u64().unwrap_or(1);
        for time in 1..=times {
            if times > 1 {
                command.value = time.to_string().into();
            }
            result = self.apply(&command);
        }
        let response = response_json(&result.expect("a response"));
        if let Some(body) = step.get("expect") {
            assert_eq!(response, with_sorted_nodes(body.clone()), "{step}");
        }
        assert_eq!(json!(self.store.as_image().index()), step["index"], "{step}");
    }

    fn apply(&mut self, command: &Command) -> Option<Result<StoreEvent, StoreError>> {
        let applied = self.store.apply(command);
        for change in &applied.changes {
            self.hub.notify(change, |id, event, last| {
                let received = self.received.entry(id).or_default();
                assert!(!received.1, "nothing follows the last event");
                received.0.push(event_json(event));
                received.1 = last;
            });
        }
        applied.result
    }

    fn watch(&mut self, step: &Value) {
        let id = self.watchers.len() as u64;
        self.watchers.insert(text(step, "id").into(), id);
        let watch = Watch {
            path: text(step, "path").into(),
            recursive: flag(step, "recursive"),
            stream: flag(step, "stream"),
            since: step["since"].as_u64().unwrap_or(0),
        };
        assert_eq!(json!(self.store.as_image().index()), step["index"], "{step}");
        match self.hub.register(id, &watch, self.store.as_image().history()) {
            Ok(WatchStart::Waiting) => assert!(step.get("expect").is_none(), "{step}"),
            Ok(WatchStart::Found(event)) if step.get("expect").is_none() => {
                self.received.insert(id, ([event_json(&event)].into(), !watch.stream));
            }
            Ok(WatchStart::Found(event)) => {
                assert_eq!(event_json(&event), step["expect"], "{step}");
            }
            Err(error) => assert_eq!(response_json(&Err(error)), step["expect"], "{step}"),
        }
    }

    fn take_events(&mut self, step: &Value) -> (Vec<Value>, bool) {
        let received = self.received.entry(self.watchers[text(step, "id")]).or_default();
        (core::mem::take(&mut received.0), received.1)
    }
}

fn text<'a>(step: &'a Value, name: &str) -> &'a str {
    step[name].as_str().unwrap_or_default()
}

fn flag(step: &Value, name: &str) -> bool {
    step[name].as_bool().unwrap_or_default()
}

fn bytes_of(step: &Value, name: &str) -> Bytes {
    match step.get(format!("{name}Hex")).and_then(Value::as_str) {
        Some(hex) => {
            let pairs = hex.as_bytes().chunks(2);
            let pairs = pairs.map(|pair| core::str::from_utf8(pair).expect("text"));
            pairs.map(|pair| u8::from_str_radix(pair, 16).expect("hexadecimal")).collect()
        }
        None => text(step, name).to_string().into(),
    }
}

fn command(step: &Value) -> Command {
    let method = match text(step, "op") {
        "PUT" => Verb::Put,
        "POST" => Verb::Post,
        "DELETE" => Verb::Delete,
        "QGET" => Verb::Get,
        other => panic!("unknown op {other}"),
    };
    let ttl = step["ttl"].as_i64();
    Command {
        value: bytes_of(step, "value"),
        dir: flag(step, "dir"),
        prev_value: bytes_of(step, "prevValue"),
        prev_index: step["prevIndex"].as_u64().unwrap_or(0),
        prev_exist: step["prevExist"].as_bool(),
        expiry: Expiry::at(ttl.map_or(0, |ttl| BASE_TIME.wrapping_add(ttl.wrapping_mul(SECOND)))),
        recursive: flag(step, "recursive"),
        refresh: step["refresh"].as_bool(),
        ..Command::new(method, text(step, "path"))
    }
}

/// Builds the body of the v2 API's response.
fn response_json(result: &Result<StoreEvent, StoreError>) -> Value {
    let error = match result {
        Ok(event) => return event_json(event),
        Err(error) => error,
    };
    let (code, message) = match error.code {
        StoreErrorCode::KeyNotFound => (100, "Key not found"),
        StoreErrorCode::CompareFailed => (101, "Compare failed"),
        StoreErrorCode::NotAFile => (102, "Not a file"),
        StoreErrorCode::NotADirectory => (104, "Not a directory"),
        StoreErrorCode::KeyExists => (105, "Key already exists"),
        StoreErrorCode::RootReadOnly => (107, "Root is read only"),
        StoreErrorCode::DirectoryNotEmpty => (108, "Directory not empty"),
        StoreErrorCode::EventIndexCleared => {
            (401, "The event in requested index is outdated and cleared")
        }
    };
    let mut body = json!({ "errorCode": code, "message": message, "index": error.index });
    let cause = error.cause.strip_prefix("/1").unwrap_or(&error.cause);
    if !cause.is_empty() {
        body["cause"] = cause.into();
    }
    body
}

fn event_json(event: &StoreEvent) -> Value {
    let ttl = event.action != Action::Expire;
    let mut body = json!({ "action": event.action.name(), "node": node(&event.node, ttl) });
    if let Some(prev) = &event.prev {
        body["prevNode"] = node(prev, ttl);
    }
    body
}

fn node(view: &NodeView, ttl: bool) -> Value {
    let mut node = Map::new();
    let key = view.path.strip_prefix("/1").unwrap_or(&view.path);
    if !key.is_empty() {
        node.insert("key".into(), key.into());
    }
    if let Some(value) = &view.value {
        // Like Go, replaces each byte that is not UTF-8.
        let mut lossy = String::new();
        for chunk in value.utf8_chunks() {
            lossy.push_str(chunk.valid());
            lossy.extend(chunk.invalid().iter().map(|_| '\u{fffd}'));
        }
        node.insert("value".into(), lossy.into());
    }
    if view.dir {
        node.insert("dir".into(), true.into());
    }
    if let Some(time) = view.expiration {
        node.insert("expiration".into(), "<expiration>".into());
        let seconds = (time - BASE_TIME) / SECOND;
        if ttl && seconds != 0 {
            node.insert("ttl".into(), seconds.into());
        }
    }
    if !view.nodes.is_empty() {
        let nodes = view.nodes.iter().map(|view| self::node(view, ttl)).collect::<Vec<_>>();
        node.insert("nodes".into(), nodes.into());
    }
    for (name, index) in
        [("modifiedIndex", view.modified_index), ("createdIndex", view.created_index)]
    {
        if index != 0 {
            node.insert(name.into(), index.into());
        }
    }
    node.into()
}

/// Sorts all children by key, because the recording has some in random order.
fn with_sorted_nodes(mut body: Value) -> Value {
    fn sort(node: &mut Value) {
        if let Some(nodes) = node.get_mut("nodes").and_then(Value::as_array_mut) {
            nodes.sort_by_key(|node| text(node, "key").to_string());
            for node in nodes {
                sort(node);
            }
        }
    }
    if let Some(node) = body.get_mut("node") {
        sort(node);
    }
    body
}
