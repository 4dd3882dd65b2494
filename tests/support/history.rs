//! Records each member's events and the clients' requests, to explain a difference between members.
//!
//! Compactions soon erase the history from the members, so it is watched as it happens. The watches
//! have gaps around faults, so they explain a failure, but never cause one.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use super::background::{Background, StopSignal};
use super::cluster::name;
use super::v3_client::{V3Client, number};

const RECONNECT_INTERVAL: Duration = Duration::from_millis(100);

/// How much later than the response to a write its event may arrive.
const EVENT_DELAY: Duration = Duration::from_millis(100);

/// The records of the current and the previous round. If the test fails, dropping this prints the
/// first difference.
pub(crate) struct History {
    records: Arc<Mutex<Records>>,
    round_start: Instant,
    _watchers: Vec<Background<()>>,
}

/// Adds requests to a [`History`].
pub(crate) struct RequestLog(Arc<Mutex<Records>>);

#[derive(Default)]
struct Records {
    revisions: BTreeMap<u64, Revision>,
    requests: Vec<Request>,
}

struct Revision {
    first_seen: Instant,
    /// The events, by the slot of the member that has reported them.
    events: BTreeMap<usize, Vec<String>>,
}

struct Request {
    sent: Instant,
    finished: Instant,
    /// The request and its outcome.
    text: String,
}

impl History {
    /// Watches the members at `urls`, which are indexed by slot, whenever they run.
    pub(crate) fn start(client: &V3Client, urls: &[String]) -> Self {
        let records = Arc::default();
        let start = |(slot, url): (usize, &String)| {
            let (client, url, records) = (client.clone(), url.clone(), Arc::clone(&records));
            Background::start(move |stop| watch(&client, &url, slot, &records, stop))
        };
        let watchers = urls.iter().enumerate().map(start).collect();
        Self { records, round_start: Instant::now(), _watchers: watchers }
    }

    pub(crate) fn request_log(&self) -> RequestLog {
        RequestLog(Arc::clone(&self.records))
    }

    /// Forgets what happened before the round that now ends.
    pub(crate) fn begin_round(&mut self) {
        let since = mem::replace(&mut self.round_start, Instant::now());
        let mut records = lock(&self.records);
        records.revisions.retain(|_, revision| revision.first_seen >= since);
        records.requests.retain(|request| request.finished >= since);
    }
}

impl Drop for History {
    fn drop(&mut self) {
        if thread::panicking() {
            let report = lock(&self.records).first_difference();
            eprintln!("---- {}", report.as_deref().unwrap_or("no watched events differ"));
        }
    }
}

impl RequestLog {
    /// Calls `send`, and records its outcome with the text of the request.
    pub(crate) fn record(
        &self,
        request: String,
        send: impl FnOnce() -> Result<Value, String>,
    ) -> Result<Value, String> {
        let sent = Instant::now();
        let result = send();
        let outcome = match &result {
            Ok(response) => format!("revision {}", number(&response["header"]["revision"])),
            Err(error) => error.trim().to_owned(),
        };
        let text = request + "\n      -> " + &outcome;
        lock(&self.0).requests.push(Request { sent, finished: Instant::now(), text });
        result
    }
}

impl Records {
    fn first_difference(&self) -> Option<String> {
        let differs = |it: &Revision| it.events.values().collect::<BTreeSet<_>>().len() > 1;
        let (number, revision) = self.revisions.iter().find(|(_, revision)| differs(revision))?;
        let mut lines = vec![format!("the members first differ at revision {number}")];
        for (number, revision) in self.revisions.range(number - 1..=number + 1) {
            let line = |(slot, events): (&usize, &Vec<String>)| {
                format!("  {number} at {}: {}", name(*slot), events.join("; "))
            };
            lines.extend(revision.events.iter().map(line));
        }
        lines.push("the requests in flight when its first event arrived:".to_owned());
        let seen = revision.first_seen;
        let is_in_flight = |it: &&Request| it.sent <= seen && seen <= it.finished + EVENT_DELAY;
        lines.extend(self.requests.iter().filter(is_in_flight).map(|it| format!("  {}", it.text)));
        Some(lines.join("\n"))
    }
}

fn watch(client: &V3Client, url: &str, slot: usize, records: &Mutex<Records>, stop: &StopSignal) {
    while stop.pause(RECONNECT_INTERVAL) {
        let Ok(stream) = client.watch_all(url) else { continue };
        let responses = stream.lines.map_while(|line| serde_json::from_str(&line.ok()?).ok());
        for response in responses.take_while(|it: &Value| it["result"]["canceled"] != true) {
            let events = response["result"]["events"].as_array().map_or(&[][..], Vec::as_slice);
            let revision_of = |event: &Value| number(&event["kv"]["mod_revision"]);
            for events in events.chunk_by(|one, other| revision_of(one) == revision_of(other)) {
                let new = || Revision { first_seen: Instant::now(), events: BTreeMap::new() };
                let mut records = lock(records);
                let revision = records.revisions.entry(revision_of(&events[0])).or_insert_with(new);
                revision.events.insert(slot, events.iter().map(describe).collect());
            }
        }
    }
}

fn describe(event: &Value) -> String {
    let kv = &event["kv"];
    let [key, value] = ["key", "value"].map(|field| {
        let bytes = STANDARD.decode(kv[field].as_str().unwrap_or_default()).unwrap_or_default();
        bytes.escape_ascii().to_string()
    });
    if event["type"] == "DELETE" {
        return format!("delete {key}");
    }
    let (version, lease) = (number(&kv["version"]), kv["lease"].as_str().unwrap_or("0"));
    format!("put {key} = {value} (version {version}, lease {lease})")
}

fn lock(records: &Mutex<Records>) -> MutexGuard<'_, Records> {
    records.lock().unwrap_or_else(PoisonError::into_inner)
}
