//! Replays the key scenarios of the transcripts recorded from etcd, with a simulated clock.
//!
//! Requests go through the real router, parser, store and renderer, but commands are applied at
//! once, without a log. `tests/v2/transcripts.rs` replays all scenarios against a real process.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use bytes::Bytes;
use serde::Deserialize;

use super::{fixture, keys};
use crate::api::{KeyAction, KeyTarget, RenderContext, Rendered, Route, render, route};
use crate::base::http::{Method, Reply, RequestHead};
use crate::base::time::WallTime;
use crate::interface::{IndexStamp, Response, View};
use crate::state::v2::store::{self, Command, Store, StoreEvent, Watch, WatchHub, WatchStart};

const TRANSCRIPTS: &str = include_str!("../../../../tests/data/v2-transcripts.jsonl");
/// The scenarios that need more than the store.
const PROCESS_SCENARIOS: [&str; 6] = [
    "auth-enforcement",
    "auth-management",
    "member-add-no-quorum",
    "members",
    "methods-and-cors",
    "stats-and-misc",
];
/// How many characters `{long}` stands for.
const LONG_LEN: usize = 3000;
const START_NANOS: i64 = 1_700_000_000_250_000_000;
const NANOS_PER_MS: i64 = 1_000_000;

#[derive(Deserialize)]
struct TranscriptStep {
    scenario: String,
    step: u32,
    #[serde(default)]
    op: String,
    /// The name of the watch that the step is about.
    #[serde(default)]
    id: String,
    /// The events that the watch must receive.
    #[serde(default)]
    lines: Vec<String>,
    /// How long to sleep.
    #[serde(default)]
    ms: i64,
    /// How often to repeat the request, with `{i}` counting from 1. The last reply is compared.
    #[serde(default)]
    count: u32,
    /// The status to wait for.
    #[serde(default)]
    until: u16,
    #[serde(default)]
    method: String,
    #[serde(default)]
    path: String,
    /// The headers that were sent.
    #[serde(default)]
    sent: BTreeMap<String, String>,
    #[serde(default)]
    body: String,
    #[serde(default)]
    status: u16,
    /// `None` if the header must be absent.
    #[serde(default)]
    headers: BTreeMap<String, Option<String>>,
    #[serde(default)]
    text: Option<String>,
}

/// A server without a log.
#[derive(Default)]
struct TestServer {
    store: Store,
    hub: WatchHub<usize>,
    /// The events not compared yet, indexed by watch in order of creation.
    events: Vec<VecDeque<Bytes>>,
    /// The watches that are open.
    open: BTreeMap<String, usize>,
    now: i64,
}

impl TestServer {
    /// Starts with the three writes by which a new member registers itself.
    fn new() -> Self {
        let mut server = Self { now: START_NANOS, ..Self::default() };
        for path in ["/0/members/1/raftAttributes", "/0/members/1/attributes", "/0/version"] {
            let result = server.apply(&Command::new(store::Verb::Put, path));
            assert!(matches!(result, Some(Ok(_))));
        }
        server
    }

    fn apply(&mut self, command: &Command) -> Option<Result<StoreEvent, store::StoreError>> {
        let applied = self.store.apply(command);
        let context = self.context(false);
        for change in &applied.changes {
            self.hub.notify(change, |watch, event, _| {
                let rendered = render(&Response::Event(event.clone()), context);
                let Rendered::Part(line) = rendered else {
                    unreachable!("events render as chunks")
                };
                self.events[watch].push_back(line);
            });
        }
        applied.result
    }

    const fn context(&self, no_value_on_success: bool) -> RenderContext {
        let now = WallTime::from_unix_nanos(self.now);
        RenderContext { cluster: Some(fixture::CLUSTER), now, no_value_on_success }
    }

    fn view(&self) -> View {
        View { store: self.store.image(), ..fixture::view() }
    }

    fn sleep(&mut self, ms: i64) {
        self.now += ms * NANOS_PER_MS;
        let mut sync = Command::new(store::Verb::Sync, "");
        sync.time = self.now;
        self.apply(&sync);
    }

    fn handle(&mut self, step: &TranscriptStep, round: u32) -> Reply {
        let expand = |text: &str| text.replace("{i}", &round.to_string());
        let path = expand(&step.path);
        let body = expand(&step.body);
        let mut head = fixture::head(method(&step.method), &path);
        let sent = step.sent.iter();
        head.headers.extend(sent.map(|(name, value)| (name.to_lowercase(), value.clone())));
        match route(&head) {
            Route::Reply(reply) => reply,
            Route::Resource(resource) => resource.reply(&self.view()),
            Route::Keys(target) => self.keys(&head, &target, &body),
            other => panic!("{other:?} needs more than the store"),
        }
    }

    fn keys(&mut self, head: &RequestHead, target: &KeyTarget, body: &str) -> Reply {
        let body = if target.reads_body { body } else { "" };
        let parsed = keys::parse(head, target, body.as_bytes(), Some(fixture::CLUSTER));
        let stamp =
            IndexStamp { store_index: self.store.as_image().index(), ..IndexStamp::default() };
        let mut no_value_on_success = false;
        let response = match parsed {
            Err(reply) => return reply,
            Ok(KeyAction::Read(read)) => read.execute(&self.view()),
            Ok(KeyAction::Watch(watch)) => return self.watch(&watch, stamp),
            Ok(KeyAction::Command { command, no_value_on_success: no_value }) => {
                no_value_on_success = no_value;
                let result = self.apply(&Command { time: self.now, ..command }).unwrap();
                Response::Keys { result, stamp }
            }
        };
        into_reply(render(&response, self.context(no_value_on_success)))
    }

    /// Starts a watch and returns the reply's head. An event from the history becomes the body.
    fn watch(&mut self, watch: &Watch, stamp: IndexStamp) -> Reply {
        let context = self.context(false);
        let history = self.store.as_image().history();
        let begun = match self.hub.register(self.events.len(), watch, history) {
            Ok(begun) => begun,
            Err(error) => return into_reply(render(&Response::WatchRefused(error), context)),
        };
        self.events.push(VecDeque::new());
        let mut reply = into_reply(render(&Response::Watching { stamp }, context));
        if let WatchStart::Found(event) = begun {
            let event = Response::Event(StoreEvent::clone(&event));
            let Rendered::Part(line) = render(&event, context) else {
                unreachable!("events render as chunks")
            };
            self.events.last_mut().unwrap().push_back(line.clone());
            reply.body = line;
        }
        reply
    }

    /// Advances the clock until the watch has an event, and returns it.
    fn event(&mut self, watch: usize) -> Option<String> {
        for _ in 0..100 {
            if let Some(line) = self.events[watch].pop_front() {
                return Some(str::from_utf8(&line).unwrap().to_string());
            }
            self.sleep(100);
        }
        None
    }
}

fn into_reply(rendered: Rendered) -> Reply {
    match rendered {
        Rendered::Whole(reply) | Rendered::Head(reply) => reply,
        other => panic!("no head: {other:?}"),
    }
}

fn method(name: &str) -> Method {
    match name {
        "GET" => Method::Get,
        "HEAD" => Method::Head,
        "PUT" => Method::Put,
        "POST" => Method::Post,
        "DELETE" => Method::Delete,
        "OPTIONS" => Method::Options,
        _ => Method::Other,
    }
}

/// Replaces every expiration time with a placeholder.
fn masked(text: &str) -> String {
    const FIELD: &str = "\"expiration\":\"";
    let mut parts = text.split(FIELD);
    let mut masked = parts.next().unwrap().to_string();
    for part in parts {
        let (_, rest) = part.split_once('"').unwrap();
        masked.push_str(&format!("{FIELD}<expiration>\"{rest}"));
    }
    masked
}

fn differences(step: &TranscriptStep, reply: &Reply) -> Vec<String> {
    let mut found = Vec::new();
    if reply.status != step.status {
        found.push(format!("status: want {}, got {}", step.status, reply.status));
    }
    for (name, expected) in &step.headers {
        let actual = fixture::header(reply, name);
        let is_match = match (expected.as_deref(), actual) {
            (Some("<uint>"), Some(actual)) => actual.parse::<u64>().is_ok(),
            (Some("<hex>"), Some(actual)) => u64::from_str_radix(actual, 16).is_ok(),
            (expected, actual) => expected == actual,
        };
        if !is_match {
            found.push(format!("{name}: want {expected:?}, got {actual:?}"));
        }
    }
    let body = if step.method == "HEAD" { "" } else { fixture::text(reply) };
    if let Some(expected) = step.text.as_ref().filter(|expected| **expected != masked(body)) {
        found.push(format!("body: want {expected}      got  {body}"));
    }
    found
}

/// Runs a step, and returns the differences from the recorded reply.
fn replay(server: &mut TestServer, step: &TranscriptStep) -> Vec<String> {
    let reply = match step.op.as_str() {
        "" => server.handle(step, 0),
        "start" => {
            let reply = server.handle(step, 0);
            server.open.insert(step.id.clone(), server.events.len() - 1);
            reply
        }
        "repeat" => (1..=step.count).map(|i| server.handle(step, i)).last().unwrap(),
        "poll" => {
            let mut reply = server.handle(step, 0);
            for _ in 0..100 {
                if reply.status == step.until {
                    break;
                }
                server.sleep(100);
                reply = server.handle(step, 0);
            }
            reply
        }
        "sleep" => {
            server.sleep(step.ms);
            return Vec::new();
        }
        "await" => {
            let watch = server.open[&step.id];
            let events = step.lines.iter().map(|line| (line, server.event(watch)));
            let wrong =
                events.filter(|(line, event)| event.as_deref().map(masked).as_ref() != Some(line));
            return wrong.map(|(line, event)| format!("want {line}, got {event:?}")).collect();
        }
        "silent" => {
            server.sleep(step.ms);
            let unexpected = server.events[server.open[&step.id]].iter();
            return unexpected.map(|event| format!("got {event:?}")).collect();
        }
        "close" => {
            server.hub.cancel(server.open[&step.id]);
            return Vec::new();
        }
        other => panic!("unknown step {other}"),
    };
    if step.status == 0 { Vec::new() } else { differences(step, &reply) }
}

#[test]
fn responses_match_etcd_transcripts() {
    let mut server = TestServer::new();
    let mut scenario = String::new();
    let mut steps = 0;
    let mut failures = Vec::new();
    for line in TRANSCRIPTS.lines() {
        let line = line.replace("{long}", &"x".repeat(LONG_LEN));
        let step: TranscriptStep = serde_json::from_str(&line).unwrap();
        if PROCESS_SCENARIOS.contains(&&*step.scenario) {
            continue;
        }
        if step.scenario != scenario {
            server = TestServer::new();
            scenario.clone_from(&step.scenario);
        }
        steps += 1;
        let found = replay(&mut server, &step);
        if !found.is_empty() {
            let location = format!("{} #{} {} {}", scenario, step.step, step.method, step.path);
            failures.push(format!("{location}\n    {}", found.join("\n    ")));
        }
    }
    assert!(steps > 450, "only {steps} steps were replayed");
    assert!(failures.is_empty(), "{} of {steps}:\n{}", failures.len(), failures.join("\n"));
}
