//! Opens the same watch streams at etcd and Quorate, and compares their events.

use std::collections::BTreeMap;
use std::io;

use serde_json::Value;

use super::server::{Server, mask_variable_fields};
use crate::support::connection::KeepAliveConnection;
use crate::support::recorded_v3::compare_json;

/// The generated values that are neither base64 nor numbers.
pub(super) const MALFORMED: [&str; 3] = ["?", "Y", "x"];

/// The watches of one request.
#[derive(Debug)]
pub(super) struct WatchStreams {
    pub(super) expected: Vec<ExpectedWatch>,
    received: [StreamState; 2],
}

/// A watch that both servers have begun.
#[derive(Debug)]
pub(super) struct ExpectedWatch {
    id: i64,
    pub(super) create: Value,
    /// Whether the client cancels the watch immediately. Its events then depend on timing.
    canceled: bool,
    /// The revision of the last expected event, or 0 if there is none. Later events are ignored.
    pub(super) last_revision: i64,
    /// The compaction revision. Events up to it are ignored, because etcd drops its deletions.
    pub(super) compacted: i64,
}

/// The messages that one server has sent on a stream.
#[derive(Debug)]
struct StreamState {
    stream: KeepAliveConnection,
    /// The beginning of a message whose rest comes in another chunk.
    partial: String,
    /// The responses to create requests.
    created: Vec<Value>,
    events: BTreeMap<i64, Vec<Value>>,
    /// The messages that ended watches.
    canceled: BTreeMap<i64, Value>,
}

/// Parses a 64-bit number of the JSON gateway, which omits the field if it is zero.
pub(super) fn parse_i64(value: &Value) -> i64 {
    let text = value.as_str().and_then(|text| text.parse().ok());
    text.or_else(|| value.as_i64()).unwrap_or(0)
}

impl StreamState {
    fn read(&mut self) -> io::Result<()> {
        self.partial += &self.stream.read_chunk()?.ok_or(io::ErrorKind::UnexpectedEof)?;
        while let Some((line, rest)) = self.partial.split_once('\n') {
            let message: Value = serde_json::from_str(line)?;
            self.partial = rest.to_owned();
            let result = &message["result"];
            let id = parse_i64(&result["watch_id"]);
            if result["created"] == true {
                self.created.push(message);
            } else if result["canceled"] == true {
                self.canceled.insert(id, message);
            } else {
                let events = result["events"].as_array().cloned().unwrap_or_default();
                self.events.entry(id).or_default().extend(events);
            }
        }
        Ok(())
    }

    fn has_all_events(&self, expected: &ExpectedWatch) -> bool {
        let events = self.events.get(&expected.id).and_then(|events| events.last());
        let last = events.map_or(0, |event| parse_i64(&event["kv"]["mod_revision"]));
        self.canceled.contains_key(&expected.id)
            || (!expected.canceled && last >= expected.last_revision)
    }

    /// Returns the events to compare. Clears `prev_kv` if a key changed twice in one revision,
    /// because etcd then reports the value before the revision.
    fn events(&self, expected: &ExpectedWatch) -> Vec<Value> {
        let events = self.events.get(&expected.id).into_iter().flatten();
        let is_compared = |event: &&Value| {
            let revision = parse_i64(&event["kv"]["mod_revision"]);
            expected.compacted < revision && revision <= expected.last_revision
        };
        let mut events: Vec<Value> = events.filter(is_compared).cloned().collect();
        let change = |event: &Value| {
            [&event["kv"]["key"], &event["kv"]["mod_revision"]].map(Value::to_string)
        };
        let changes: Vec<_> = events.iter().map(change).collect();
        for (event, change) in events.iter_mut().zip(&changes) {
            if changes.iter().filter(|other| *other == change).count() > 1 {
                event["prev_kv"] = Value::Null;
            }
        }
        events
    }
}

impl WatchStreams {
    /// Creates the watches in `body` at both servers, and compares the responses. Returns `None` if
    /// the first message is refused.
    pub(super) fn open(
        servers: &[Server; 2],
        user: &str,
        body: &str,
    ) -> Result<Option<Self>, String> {
        let messages: Vec<Value> =
            body.lines().map(|line| serde_json::from_str(line).expect("it is JSON")).collect();
        let creates = messages.iter().filter_map(|message| message.get("create_request"));
        let creates: Vec<Value> = creates.cloned().collect();
        let mut streams = Vec::new();
        for server in servers {
            streams.push(server.open(user, "watch", body).map_err(|error| error.to_string())?);
        }
        let mut received = Vec::new();
        let mut statuses = Vec::new();
        for mut stream in streams {
            let head = stream.read_head().map_err(|error| error.to_string())?;
            statuses.push(head.status);
            let created = Vec::new();
            let events = BTreeMap::new();
            let canceled = BTreeMap::new();
            received.push(StreamState {
                stream,
                partial: String::new(),
                created,
                events,
                canceled,
            });
        }
        if statuses[0] != statuses[1] {
            return Err(format!("the watch begins with {statuses:?}"));
        }
        if statuses[0] != 200 {
            return Ok(None);
        }
        // A server reads no further request on a stream after a malformed one.
        let is_bad = |create: &&Value| {
            let bad = MALFORMED.map(Value::from);
            create.as_object().is_some_and(|fields| fields.values().any(|f| bad.contains(f)))
        };
        let good = creates.iter().position(|create| is_bad(&create)).unwrap_or(creates.len());
        for received in &mut received {
            while received.created.len() < good {
                received.read().map_err(|error| format!("{error}: {received:?}"))?;
            }
        }
        let [theirs, ours]: [StreamState; 2] = received.try_into().expect("two servers");
        for (theirs, ours) in theirs.created.iter().zip(&ours.created) {
            let mut expected = theirs.clone();
            mask_variable_fields(&mut expected);
            compare_json(&expected, ours, "created")
                .map_err(|why| format!("{why}\n  etcd: {theirs}\n  Quorate: {ours}"))?;
        }
        let cancels: Vec<i64> = messages
            .iter()
            .filter_map(|message| message.get("cancel_request"))
            .map(|cancel| parse_i64(&cancel["watch_id"]))
            .collect();
        let started = theirs.created.iter().zip(creates);
        let started = started.filter(|(response, _)| response["result"]["canceled"] != true);
        let expected = started.map(|(response, create)| {
            let id = parse_i64(&response["result"]["watch_id"]);
            ExpectedWatch {
                id,
                create,
                canceled: cancels.contains(&id),
                last_revision: 0,
                compacted: 0,
            }
        });
        Ok(Some(Self { expected: expected.collect(), received: [theirs, ours] }))
    }

    /// Compares all events up to the last ones.
    pub(super) fn compare(mut self) -> Result<(), String> {
        for expected in self.expected.iter().filter(|expected| expected.last_revision > 0) {
            for received in &mut self.received {
                while !received.has_all_events(expected) {
                    received
                        .read()
                        .map_err(|error| format!("{error}: {expected:?} {received:?}"))?;
                }
            }
            if expected.canceled {
                continue;
            }
            let [theirs, ours] = &self.received;
            let mut end = theirs.canceled.get(&expected.id).cloned().unwrap_or_default();
            mask_variable_fields(&mut end);
            let our_end = ours.canceled.get(&expected.id).cloned().unwrap_or_default();
            compare_json(&end, &our_end, "end").map_err(|why| format!("{expected:?}\n{why}"))?;
            let [theirs, ours] = [theirs, ours].map(|received| received.events(expected));
            if theirs != ours {
                let [theirs, ours] = [theirs, ours].map(Value::Array);
                return Err(format!("{expected:?}\n  etcd: {theirs}\n  Quorate: {ours}"));
            }
        }
        Ok(())
    }
}
