//! Replays recorded v3 requests against a server, and compares its responses with etcd's.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde_json::{Value, json};

use super::client::{Client, TestResponse};
use super::transcript::spawn_reader;
use super::wait::WAIT_TIMEOUT;

/// Requests to the gateway of etcd 3.4.23 with its responses, one per line. Each scenario starts on
/// a fresh server named `n1`.
const TRANSCRIPTS: &str = include_str!("../data/v3-transcripts.jsonl");

/// Steps of the transcripts with the responses of etcd 3.6, where it differs from 3.4.
const OVERRIDES: &str = include_str!("../data/v3-wanted.jsonl");

/// Lists that are unordered, or ordered by random IDs.
const UNORDERED_FIELDS: [&str; 3] = ["keys", "leases", "members"];

/// One recorded action and its result.
#[derive(Debug, Deserialize)]
pub(crate) struct V3Step {
    pub(crate) scenario: String,
    pub(crate) step: u32,
    #[serde(default)]
    pub(crate) op: V3StepOp,
    /// The name of the stream that the step refers to.
    #[serde(default)]
    id: String,
    /// How long to sleep, or how long a stream must stay silent.
    #[serde(default)]
    ms: u64,
    /// How many messages or events are awaited.
    #[serde(default)]
    count: usize,
    method: Option<String>,
    #[serde(default)]
    path: String,
    /// Whether the request goes to the peer port.
    #[serde(default)]
    peer: bool,
    #[serde(default)]
    headers: BTreeMap<String, String>,
    json: Option<Value>,
    /// Several messages in one body.
    stream: Option<Vec<Value>>,
    body: Option<String>,
    /// Response fields to save as variables for later steps.
    #[serde(default)]
    capture: BTreeMap<String, String>,
    #[serde(default)]
    expect: V3Expectation,
}

#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub(crate) enum V3StepOp {
    /// Sends a request and compares the response.
    #[default]
    Request,
    /// Opens a stream.
    Start,
    /// Expects these messages on a stream.
    Await,
    /// Like `Await`, for one message that was recorded as one HTTP chunk. Chunking is not checked.
    Chunk,
    /// Expects these events on a stream, in any number of messages.
    Events,
    /// Expects no message on a stream for `ms`.
    Silent,
    /// The client closes a stream.
    Close,
    /// The server is killed and started again.
    Restart,
    /// Sleeps for `ms`.
    Sleep,
}

/// The expected response. Absent fields are not compared.
#[derive(Debug, Default, Deserialize)]
struct V3Expectation {
    status: Option<u16>,
    r#type: Option<String>,
    json: Option<Value>,
    text: Option<String>,
    messages: Option<Vec<Value>>,
    events: Option<Vec<Value>>,
}

/// All recorded scenarios by name, in their order, with the responses that Quorate must give.
pub(crate) fn recorded_scenarios() -> Vec<(String, Vec<V3Step>)> {
    let mut scenarios: Vec<(String, Vec<V3Step>)> = Vec::new();
    let parse = |line: &str| -> V3Step {
        serde_json::from_str(line).unwrap_or_else(|e| panic!("{e}: {line}"))
    };
    let mut overrides: Vec<V3Step> = OVERRIDES.lines().map(parse).collect();
    for mut step in TRANSCRIPTS.lines().map(parse) {
        let replaces = |new: &mut V3Step| (&new.scenario, new.step) == (&step.scenario, step.step);
        let replacement = overrides.extract_if(.., replaces).next();
        if let Some(replacement) = replacement {
            assert_ne!(step.expect.json, replacement.expect.json, "the override changes nothing");
            step.expect = replacement.expect;
        }
        match scenarios.last_mut() {
            Some((name, steps)) if *name == step.scenario => steps.push(step),
            _ => scenarios.push((step.scenario.clone(), vec![step])),
        }
    }
    assert!(overrides.is_empty(), "nothing was recorded for {overrides:?}");
    scenarios
}

/// A replay against one server.
pub(crate) struct V3Replayer {
    client: Client,
    /// Values that differ from server to server, by their names in the recording.
    variables: BTreeMap<String, String>,
    streams: BTreeMap<String, Receiver<Option<String>>>,
}

impl V3Replayer {
    /// Waits until the server is ready. The URLs are those of its ports.
    pub(crate) fn new(client_url: &str, peer_url: &str) -> Self {
        let urls = [("client_url", client_url), ("peer_url", peer_url)];
        let variables = urls.map(|(name, url)| (name.to_owned(), url.to_owned())).into();
        let mut replay = Self { client: Client::new(), variables, streams: BTreeMap::new() };
        let header = replay.await_ready();
        for name in ["member_id", "cluster_id"] {
            let id = header[name].as_str().expect("an ID").to_owned();
            replay.variables.insert(name.to_owned(), id);
        }
        replay
    }

    /// Waits until the server serves a read, and has published its name. Returns the header.
    pub(crate) fn await_ready(&self) -> Value {
        let post = |path: &str, body: &str| {
            let url = format!("{}{path}", self.variables["client_url"]);
            let response = self.client.post_json(&url, body).ok()?;
            (response.status == 200).then(|| response.json())
        };
        super::wait::wait_for("the server is ready", || {
            let members = post("/v3/cluster/member/list", "{}")?;
            members.pointer("/members/0/name")?;
            Some(post("/v3/kv/range", r#"{"key":"AA=="}"#)?["header"].clone())
        })
    }

    /// Replays a step. If the response differs, the error says how and where.
    pub(crate) fn step(&mut self, step: &V3Step) -> Result<(), String> {
        let result = self.execute(step);
        result.map_err(|error| {
            let V3Step { scenario, step: number, op, path, .. } = step;
            format!("{scenario} #{number} {op:?} {path}\n    {error}")
        })
    }

    fn execute(&mut self, step: &V3Step) -> Result<(), String> {
        let duration = Duration::from_millis(step.ms);
        match step.op {
            V3StepOp::Request => {
                let response = self.send(step)?;
                for (name, path) in &step.capture {
                    let value = response.at(&format!("/{}", path.replace('.', "/")));
                    let value = value.as_str().unwrap_or("missing").to_owned();
                    self.variables.insert(name.clone(), value);
                }
                return self.compare(&step.expect, &response);
            }
            V3StepOp::Start => {
                let watch = self.client.post_watch_with(
                    &self.url(step),
                    &self.headers(step),
                    &self.body(step),
                );
                let (head, messages) = spawn_reader(watch.map_err(|error| error.to_string())?);
                self.streams.insert(step.id.clone(), messages);
                return self.compare(&step.expect, &head);
            }
            V3StepOp::Await | V3StepOp::Chunk => {
                let expected = step.expect.messages.as_deref().unwrap_or_default();
                for expected in expected {
                    let actual = self.message(step)?;
                    compare_json(&self.expand(expected), &actual, "message")?;
                }
            }
            V3StepOp::Events => {
                let mut events = Vec::new();
                while events.len() < step.count {
                    let message = self.message(step)?;
                    let watch = message.pointer("/result/watch_id").cloned();
                    let watch = watch.unwrap_or_else(|| json!("0"));
                    let new = message.pointer("/result/events").and_then(Value::as_array);
                    for event in new.into_iter().flatten() {
                        let mut event = event.clone();
                        event["watch_id"] = watch.clone();
                        events.push(event);
                    }
                }
                // Only the events of one watch have an order.
                events.sort_by_key(|event| event["watch_id"].to_string());
                let expected = json!(step.expect.events);
                compare_json(&self.expand(&expected), &events.into(), "events")?;
            }
            V3StepOp::Silent => match self.streams[&step.id].recv_timeout(duration) {
                Err(RecvTimeoutError::Timeout) => {}
                other => return Err(format!("unexpected message: {other:?}")),
            },
            V3StepOp::Close => drop(self.streams.remove(&step.id)),
            V3StepOp::Sleep => thread::sleep(duration),
            // The caller restarts the server.
            V3StepOp::Restart => {}
        }
        Ok(())
    }

    fn message(&self, step: &V3Step) -> Result<Value, String> {
        match self.streams[&step.id].recv_timeout(WAIT_TIMEOUT) {
            Ok(Some(line)) => serde_json::from_str(&line).map_err(|error| error.to_string()),
            other => Err(format!("no message: {other:?}")),
        }
    }

    fn url(&self, step: &V3Step) -> String {
        let port = if step.peer { "peer_url" } else { "client_url" };
        format!("{}{}", self.variables[port], step.path)
    }

    fn headers(&self, step: &V3Step) -> BTreeMap<String, String> {
        let headers = step.headers.iter();
        headers.map(|(name, value)| (name.clone(), self.substitute(value))).collect()
    }

    fn body(&self, step: &V3Step) -> String {
        let json = step.json.as_slice().iter().chain(step.stream.iter().flatten());
        let texts: Vec<String> = json.map(|message| self.expand(message).to_string()).collect();
        step.body.clone().unwrap_or_else(|| texts.join("\n"))
    }

    fn send(&self, step: &V3Step) -> Result<TestResponse, String> {
        let method = step.method.as_deref().unwrap_or("POST");
        let url = self.url(step);
        let response = match method {
            "GET" if step.peer => self.client.get_with_body(&url, &self.body(step)),
            "GET" => self.client.get(&url),
            _ => self.client.request(method, &url, &self.headers(step), Some(&self.body(step))),
        };
        response.map_err(|error| format!("no response: {error}"))
    }

    /// Replaces each `{name}` with the variable's value.
    fn substitute(&self, text: &str) -> String {
        let fill = |text: String, (name, value): (&String, &String)| {
            text.replace(&format!("{{{name}}}"), value)
        };
        self.variables.iter().fold(text.to_owned(), fill)
    }

    /// Expands abbreviations: `text:foo` stands for the base64 of `foo`, `filler:N` for that of `N`
    /// bytes, `{name}` for a variable, and `{"repeat": N, "item": X}` for `N` items.
    fn expand(&self, value: &Value) -> Value {
        match value {
            Value::String(short) => {
                let text = self.substitute(short);
                let filler = text.strip_prefix("filler:").and_then(|length| length.parse().ok());
                match (text.strip_prefix("text:"), filler) {
                    (Some(plain), _) => STANDARD.encode(plain).into(),
                    (_, Some(length)) => STANDARD.encode("x".repeat(length)).into(),
                    _ => text.into(),
                }
            }
            Value::Array(items) => items.iter().flat_map(|item| self.expand_repeat(item)).collect(),
            Value::Object(fields) => {
                fields.iter().map(|(name, value)| (name.clone(), self.expand(value))).collect()
            }
            other => other.clone(),
        }
    }

    fn expand_repeat(&self, item: &Value) -> Vec<Value> {
        let Some(count) = item.get("repeat").and_then(Value::as_u64) else {
            return vec![self.expand(item)];
        };
        let template = item["item"].to_string();
        let numbered = |i: u64| template.replace("{i}", &i.to_string());
        let read = |text: String| serde_json::from_str(&text).expect("a repeated item is JSON");
        (1..=count).map(|i| self.expand(&read(numbered(i)))).collect()
    }

    fn compare(&self, expected: &V3Expectation, response: &TestResponse) -> Result<(), String> {
        if expected.status.is_some_and(|status| status != response.status) {
            return Err(format!(
                "{:?} became {}: {}",
                expected.status, response.status, response.body
            ));
        }
        if expected.r#type.is_some()
            && expected.r#type.as_deref() != response.header("content-type")
        {
            return Err(format!("the type became {:?}", response.header("content-type")));
        }
        if expected.text.as_ref().is_some_and(|text| *text != response.body) {
            return Err(format!("the body became {:?}", response.body));
        }
        match &expected.json {
            Some(json) => compare_json(&self.expand(json), &response.json(), "body"),
            None => Ok(()),
        }
    }
}

/// Compares two values, ignoring parts that vary between runs. `at` is the JSON path, for errors.
pub(crate) fn compare_json(expected: &Value, actual: &Value, at: &str) -> Result<(), String> {
    let is_match = match (expected, actual) {
        (Value::String(text), _) if text.starts_with('<') => matches_placeholder(text, actual),
        (Value::Object(expected), Value::Object(actual)) => {
            let names: BTreeSet<&String> = expected.keys().chain(actual.keys()).collect();
            return names.into_iter().try_for_each(|name| {
                let at = format!("{at}.{name}");
                match (expected.get(name), actual.get(name)) {
                    (Some(expected), Some(actual)) => compare_json(expected, actual, &at),
                    (Some(expected), None) if expected == "<maybe>" => Ok(()),
                    (expected, actual) => Err(format!("{at}: {expected:?} became {actual:?}")),
                }
            });
        }
        (Value::Array(expected), Value::Array(actual)) if expected.len() == actual.len() => {
            let (mut expected, mut actual) = (expected.clone(), actual.clone());
            if UNORDERED_FIELDS.iter().any(|name| at.ends_with(name)) {
                expected.sort_by_key(Value::to_string);
                actual.sort_by_key(Value::to_string);
            }
            let mut pairs = expected.iter().zip(&actual);
            return pairs.try_for_each(|(expected, actual)| compare_json(expected, actual, at));
        }
        _ => expected == actual,
    };
    if is_match { Ok(()) } else { Err(format!("{at}: {expected} became {actual}")) }
}

/// Whether a value is one of the kind that a placeholder stands for.
fn matches_placeholder(placeholder: &str, actual: &Value) -> bool {
    let number = actual.as_str().and_then(|text| text.parse::<i64>().ok());
    match placeholder {
        "<any>" | "<maybe>" => true,
        "<number>" => actual.is_i64() || actual.is_u64(),
        "<string>" => actual.as_str().is_some_and(|text| !text.is_empty()),
        // 64-bit numbers are strings.
        "<uint>" => actual.as_str().is_some_and(|text| text.parse::<u64>().is_ok()),
        _ => {
            let near = placeholder.strip_prefix("<near:").and_then(|rest| rest.strip_suffix('>'));
            let near = near.and_then(|near| near.parse::<i64>().ok());
            near.zip(number).is_some_and(|(near, number)| near.abs_diff(number) <= 5)
        }
    }
}
