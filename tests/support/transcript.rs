//! Replays recorded v2 requests against a server, and compares its responses with etcd's.

use std::collections::BTreeMap;
use std::iter;
use std::sync::Mutex;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

use serde::Deserialize;

use super::client::{Client, TestResponse, WatchStream};
use super::template::{Variables, first_mismatch};
use super::wait::WAIT_TIMEOUT;

/// Requests to Debian's etcd 3.4.23 with `--enable-v2`, with its responses, one per line. Each
/// scenario starts on a fresh server named `n1`. The children of directories were sorted, because
/// etcd's order is random without `sorted`.
const TRANSCRIPTS: &str = include_str!("../data/v2-transcripts.jsonl");

/// Responses that override recorded ones, in the same form. Either Quorate differs on purpose, as
/// listed in `docs/generated/differences.md`, or the order depends on random IDs.
const OVERRIDES: &str = include_str!("../data/v2-wanted.jsonl");

/// The v2 role `guest` with all permissions, as etcd creates it.
pub(crate) const OPEN_GUEST: &str =
    r#"{"role":"guest","permissions":{"kv":{"read":["/*"],"write":["/*"]}}}"#;

/// The delay between two requests of a polling step.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// One recorded action and its result.
#[derive(Debug, Deserialize)]
pub(crate) struct V2Step {
    scenario: String,
    step: u32,
    /// The kind of action, if it is not a single request with its response.
    #[serde(default)]
    op: V2StepOp,
    /// The name of the watch that the step refers to.
    #[serde(default)]
    id: String,
    /// How long to sleep, or how long a watch must stay silent.
    #[serde(default)]
    ms: u64,
    /// How often to repeat the request, with `{i}` counting from 1.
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
    body: Option<String>,
    /// Response fields to save as variables for later steps.
    #[serde(default)]
    capture: BTreeMap<String, String>,
    /// Absent if no response is compared.
    status: Option<u16>,
    /// `None` if the header must be absent.
    #[serde(default)]
    headers: BTreeMap<String, Option<String>>,
    /// The whole body.
    text: Option<String>,
    /// Texts that the body must contain.
    #[serde(default)]
    contains: Vec<String>,
    /// The events of a watch.
    #[serde(default)]
    lines: Vec<String>,
    /// What follows the events of a watch.
    then: Option<WatchEnd>,
}

#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum V2StepOp {
    /// Sends a request and compares the response.
    #[default]
    Request,
    /// Sends a request `count` times, and compares the last response.
    Repeat,
    /// Repeats a request until its status is `until`.
    Poll,
    /// Opens a watch, whose headers must arrive at once.
    Start,
    /// Expects these events on a watch.
    Await,
    /// Expects no event on a watch for `ms`.
    Silent,
    /// The client closes a watch.
    Close,
    /// Sleeps for `ms`.
    Sleep,
}

#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
enum WatchEnd {
    /// The server ends the response.
    Eof,
    /// The client closes the connection.
    Close,
}

/// All recorded scenarios by name, in their order.
pub(crate) fn recorded_scenarios() -> Vec<(String, Vec<V2Step>)> {
    let mut scenarios: Vec<(String, Vec<V2Step>)> = Vec::new();
    for step in steps(TRANSCRIPTS) {
        match scenarios.last_mut() {
            Some((name, steps)) if *name == step.scenario => steps.push(step),
            _ => scenarios.push((step.scenario.clone(), vec![step])),
        }
    }
    scenarios
}

/// Returns all recorded scenarios, with the overrides applied.
///
/// # Panics
/// If a replacement belongs to no recorded request, or equals the recorded response.
pub(crate) fn expected() -> Vec<(String, Vec<V2Step>)> {
    let mut scenarios = recorded_scenarios();
    for replacement in steps(OVERRIDES) {
        let all = scenarios.iter_mut().flat_map(|(_, steps)| steps);
        let mut matching = all.filter(|step| {
            (&step.scenario, step.step) == (&replacement.scenario, replacement.step)
        });
        let step =
            matching.next().unwrap_or_else(|| panic!("nothing was recorded for {replacement:?}"));
        assert_eq!(
            (&step.method, &step.path, &step.body),
            (&replacement.method, &replacement.path, &replacement.body)
        );
        assert_ne!(
            (step.status, &step.text),
            (replacement.status, &replacement.text),
            "the override equals etcd's response"
        );
        *step = replacement;
    }
    scenarios
}

fn steps(lines: &str) -> impl Iterator<Item = V2Step> {
    let step = |line| serde_json::from_str(line).unwrap_or_else(|e| panic!("{e}: {line}"));
    lines.lines().map(step)
}

/// A replay against one server.
pub(crate) struct V2Replayer {
    client: Client,
    base_url: String,
    variables: Variables,
    watches: BTreeMap<String, Receiver<Option<String>>>,
}

impl V2Replayer {
    /// `base_url` is the server's URL without a path. `variables` has the values that differ
    /// between servers, by their names in the recording.
    pub(crate) fn new(base_url: String, variables: Variables) -> Self {
        Self { client: Client::new(), base_url, variables, watches: BTreeMap::new() }
    }

    /// Replays a step. If the response differs, the error says how and where.
    pub(crate) fn step(&mut self, step: &V2Step) -> Result<(), String> {
        // This scenario writes as a guest, and etcd's `enable` gives guests all permissions. Creating
        // that role takes the index that `enable` would have used, so all recorded indexes stay valid.
        if (&*step.scenario, step.step) == ("auth-enforcement", 4) {
            let url = format!("{}/v2/auth/roles/guest", self.base_url);
            self.client.put_json(&url, OPEN_GUEST).map_err(|error| error.to_string())?.ok();
        }
        let result = self.execute(step);
        result.map_err(|error| {
            let V2Step { scenario, step: number, op, method, path, .. } = step;
            format!("{scenario} #{number} {op:?} {method} {path}\n    {error}")
        })
    }

    fn execute(&mut self, step: &V2Step) -> Result<(), String> {
        let duration = Duration::from_millis(step.ms);
        let response = match step.op {
            V2StepOp::Request => self.send(step, 0)?,
            V2StepOp::Repeat => {
                (1..step.count).try_for_each(|round| self.send(step, round).map(drop))?;
                self.send(step, step.count)?
            }
            V2StepOp::Poll => self.poll(step)?,
            V2StepOp::Start => {
                let watch = self.client.open_stream(&step.method, &self.url(step, 0), &step.sent);
                let (head, events) = spawn_reader(watch.map_err(|error| error.to_string())?);
                self.watches.insert(step.id.clone(), events);
                head
            }
            V2StepOp::Await => return self.expect_events(step),
            V2StepOp::Silent => {
                return match self.watches[&step.id].recv_timeout(duration) {
                    Err(RecvTimeoutError::Timeout) => Ok(()),
                    other => Err(format!("unexpected message: {other:?}")),
                };
            }
            V2StepOp::Close => {
                self.watches.remove(&step.id);
                return Ok(());
            }
            V2StepOp::Sleep => {
                thread::sleep(duration);
                return Ok(());
            }
        };
        self.compare(step, &response)?;
        for (name, field) in &step.capture {
            let value = response.at(&format!("/{field}"));
            self.variables.set(name, value.as_str().unwrap_or_default());
        }
        Ok(())
    }

    fn url(&self, step: &V2Step, round: u32) -> String {
        let path = step.path.replace("{i}", &round.to_string());
        format!("{}{}", self.base_url, self.variables.fill(&path))
    }

    fn send(&self, step: &V2Step, round: u32) -> Result<TestResponse, String> {
        let body = step.body.as_deref().map(|body| body.replace("{i}", &round.to_string()));
        let body = body.map(|body| self.variables.fill(&body));
        let url = self.url(step, round);
        let response = self.client.request(&step.method, &url, &step.sent, body.as_deref());
        response.map_err(|error| format!("no response: {error}"))
    }

    fn poll(&self, step: &V2Step) -> Result<TestResponse, String> {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        loop {
            let response = self.send(step, 0)?;
            if response.status == step.until || Instant::now() > deadline {
                return Ok(response);
            }
            thread::sleep(POLL_INTERVAL);
        }
    }

    fn expect_events(&mut self, step: &V2Step) -> Result<(), String> {
        let events = &self.watches[&step.id];
        for expected in &step.lines {
            let Ok(Some(event)) = events.recv_timeout(WAIT_TIMEOUT) else {
                return Err(format!("no event arrived, expected {expected}"));
            };
            compare_text("event", &self.variables.fill(expected), &format!("{event}\n"))?;
        }
        if step.then == Some(WatchEnd::Eof) {
            match events.recv_timeout(WAIT_TIMEOUT) {
                Ok(None) => {}
                other => return Err(format!("the response does not end: {other:?}")),
            }
        }
        if step.then.is_some() {
            self.watches.remove(&step.id);
        }
        Ok(())
    }

    fn compare(&self, step: &V2Step, response: &TestResponse) -> Result<(), String> {
        let Some(status) = step.status else { return Ok(()) };
        if response.status != status {
            return Err(format!("status {status} became {}: {}", response.status, response.body));
        }
        for (name, expected) in &step.headers {
            match (expected, response.header(name)) {
                (Some(expected), Some(actual)) => compare_text(name, expected, actual)?,
                (None, None) => {}
                (expected, actual) => {
                    return Err(format!("header {name}: {expected:?} became {actual:?}"));
                }
            }
        }
        if let Some(text) = &step.text {
            compare_text("body", &self.variables.fill(text), &response.body)?;
        }
        let contains: Vec<String> =
            step.contains.iter().map(|part| self.variables.fill(part)).collect();
        match contains.iter().find(|part| !response.body.contains(*part)) {
            Some(part) => Err(format!("the body lacks {part}: {}", response.body)),
            None => Ok(()),
        }
    }
}

fn compare_text(label: &str, expected: &str, actual: &str) -> Result<(), String> {
    match first_mismatch(expected, actual) {
        None => Ok(()),
        Some(at) => Err(format!("{label}, from byte {at} on: want {expected}\n    got {actual}")),
    }
}

/// Reads the events of a watch on another thread. `None` marks the end.
pub(crate) fn spawn_reader(watch: WatchStream) -> (TestResponse, Receiver<Option<String>>) {
    let (sender, events) = channel();
    let WatchStream { head, mut lines } = watch;
    thread::spawn(move || {
        while let Some(Ok(line)) = lines.next() {
            if sender.send(Some(line)).is_err() {
                return;
            }
        }
        // The receiver may have been dropped.
        let _ = sender.send(None);
    });
    (head, events)
}

/// Replays scenarios on several threads, and fails with the differences in all of them.
pub(crate) fn assert_all_replay<Step: Send>(
    scenarios: Vec<(String, Vec<Step>)>,
    threads: usize,
    replay: fn(&[Step]) -> Result<(), String>,
) {
    let scenarios = Mutex::new(scenarios.into_iter());
    let next = || scenarios.lock().expect("the lock is not poisoned").next();
    let work = || iter::from_fn(next).filter_map(|(_, steps)| replay(&steps).err()).collect();
    let failures: Vec<String> = thread::scope(|scope| {
        let workers: Vec<_> = (0..threads).map(|_| scope.spawn::<_, Vec<_>>(work)).collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("a replay panicked")).collect()
    });
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
