//! Tests that random v2 requests get the same responses from Quorate as from etcd 3.4.

use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

use crate::support::client::{Client, TestResponse, WatchStream};
use crate::support::cluster::Cluster;
use crate::support::etcd;
use crate::support::wait::{WAIT_TIMEOUT, wait_until};
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{Config, TestCaseError, TestRunner};
use serde_json::Value;

/// The variable with the number of requests. A soak makes 100,000.
const COUNT_VAR: &str = "QUORATE_DIFFERENTIAL";
const DEFAULT_COUNT: u32 = 1500;
/// The most requests of one sequence.
const MAX_SEQUENCE_LEN: usize = 30;
/// A watch counts as silent if neither server sends anything for this long.
const IDLE_TIMEOUT: Duration = Duration::from_millis(100);

/// One request.
#[derive(Clone, Debug)]
struct V2Request {
    method: &'static str,
    /// The path below `/v2/keys` and the directory of the sequence. After a `=`, the whole path.
    path: String,
    /// Parameters of the query.
    query: Vec<(&'static str, String)>,
    /// Parameters of the body.
    form: Vec<(&'static str, String)>,
    content_type: &'static str,
}

const FORM: &str = "application/x-www-form-urlencoded";

fn value() -> impl Strategy<Value = String> {
    select(vec!["1", "2", "", "x+y", "%3Cb%3E%26%22", "%C3%A9", "%FF", "a%00b", "%E2%80%A8"])
        .prop_map(str::to_owned)
}

fn boolean() -> impl Strategy<Value = String> {
    select(vec!["true", "false", "1", "F", "T", "0", "", "yes"]).prop_map(str::to_owned)
}

/// Indexes near those of the keys are written `+N`: relative to the index at the start of the
/// sequence.
fn index() -> impl Strategy<Value = String> {
    prop_oneof![
        6 => (0..40u32).prop_map(|number| format!("+{number}")),
        1 => select(vec!["0", "1", "18446744073709551615", "-1", "x", "", "1_0"])
            .prop_map(str::to_owned),
    ]
}

/// Generates TTLs that outlast a soak, because the moment of an expiry is not deterministic.
fn ttl() -> impl Strategy<Value = String> {
    select(vec!["90000", "500000", "", "-1", "x", "1e3"]).prop_map(str::to_owned)
}

fn parameter() -> impl Strategy<Value = (&'static str, String)> {
    prop_oneof![
        8 => value().prop_map(|value| ("value", value)),
        3 => boolean().prop_map(|value| ("dir", value)),
        3 => value().prop_map(|value| ("prevValue", value)),
        3 => index().prop_map(|value| ("prevIndex", value)),
        4 => boolean().prop_map(|value| ("prevExist", value)),
        3 => ttl().prop_map(|value| ("ttl", value)),
        2 => boolean().prop_map(|value| ("refresh", value)),
        4 => boolean().prop_map(|value| ("recursive", value)),
        2 => boolean().prop_map(|value| ("sorted", value)),
        1 => boolean().prop_map(|value| ("quorum", value)),
        1 => boolean().prop_map(|value| ("noValueOnSuccess", value)),
        1 => boolean().prop_map(|value| ("stream", value)),
        1 => index().prop_map(|value| ("waitIndex", value)),
        1 => Just(("wait", "true".to_owned())),
        1 => Just(("unknown", "%zz".to_owned())),
        1 => Just(("unknown", "a;b".to_owned())),
    ]
}

fn key() -> impl Strategy<Value = String> {
    let name = prop_oneof![
        12 => select(vec!["a", "b", "c", "_h"]),
        2 => select(vec!["d%20e", "%C3%A9", "A", "%3C&", "+", "x%2Fy", "0", "a.b", "..."]),
        1 => select(vec!["", ".", ".."]),
    ];
    (prop::collection::vec(name, 0..4), prop::bool::weighted(0.1)).prop_map(|(names, slash)| {
        let path: String = names.iter().map(|name| format!("/{name}")).collect();
        if slash { path + "/" } else { path }
    })
}

fn key_request() -> impl Strategy<Value = V2Request> {
    let method = prop_oneof![
        6 => Just("PUT"), 5 => Just("GET"), 3 => Just("DELETE"), 3 => Just("POST"),
        1 => Just("HEAD"), 1 => select(vec!["OPTIONS", "PATCH"]),
    ];
    let content_type = prop_oneof![
        12 => Just(FORM),
        1 => select(vec!["text/plain", "", "application/x-www-form-urlencoded; charset=utf-8",
            "application/x-www-form-urlencoded;", "a b", "multipart/form-data; boundary=x"]),
    ];
    let parameters = || prop::collection::vec(parameter(), 0..3);
    (method, key(), parameters(), parameters(), content_type).prop_map(
        |(method, path, query, form, content_type)| V2Request {
            method,
            path,
            query,
            form,
            content_type,
        },
    )
}

fn other_request() -> impl Strategy<Value = V2Request> {
    let path = select(vec![
        "=/v2/keys",
        "=/v2/keys/",
        "=/v2/keysx",
        "=/v2",
        "=/version",
        "=/version/",
        "=/v2/members/x",
        "=/v2/stats/self/",
        "=/v2/auth/roles",
        "=/v2/auth/roles/root",
        "=/v2/auth/roles/nobody",
        "=/v2/auth/users/a/b",
        "=/v2/auth/enable",
        "=/v2//keys/./a",
        "=/v2/machines/",
        "=/nothing",
        "=/v2/auth/users/nobody",
        "=/config/local/log",
        "=/v2/stats/",
        "=/v2/auth",
        "=/V2/keys",
    ]);
    let method = select(vec!["GET", "HEAD", "OPTIONS", "PATCH", "GET"]);
    (method, path).prop_map(|(method, path)| {
        let query = Vec::new();
        let form = Vec::new();
        V2Request { method, path: path.to_owned(), query, form, content_type: "" }
    })
}

fn sequence() -> impl Strategy<Value = Vec<V2Request>> {
    prop::collection::vec(
        prop_oneof![12 => key_request(), 1 => other_request()],
        1..MAX_SEQUENCE_LEN,
    )
}

/// Both servers, and clients that keep their connections.
struct ServerPair {
    clusters: [Cluster; 2],
    client: Client,
    sequences: u32,
    requests: u32,
}

impl ServerPair {
    /// Starts both servers without data.
    fn start() -> Self {
        let clusters = etcd::side_by_side(&[], &["-cors", "*"]);
        for cluster in &clusters {
            // A new cluster makes three writes by itself. The last one sets the cluster version.
            wait_until("the version of the cluster is decided", || store_index(cluster) == 3);
        }
        let client = Client::pooled();
        Self { clusters, client, sequences: 0, requests: 0 }
    }

    /// Makes the requests of a sequence, in a directory of its own. If an earlier difference has
    /// left the servers with different indexes, both are replaced first.
    fn run(&mut self, requests: &[V2Request]) -> Result<(), TestCaseError> {
        let [theirs, ours] = self.clusters.each_ref().map(store_index);
        if theirs != ours {
            let sequences = self.sequences;
            *self = Self { requests: self.requests, ..Self::start() };
            self.sequences = sequences;
        }
        self.sequences += 1;
        let base = store_index(&self.clusters[0]);
        for (number, request) in requests.iter().enumerate() {
            self.requests += 1;
            let request = request.resolve(self.sequences, base);
            let difference =
                if request.is_watch() { self.watch(&request) } else { self.compare(&request) };
            if let Err(difference) = difference {
                let text = format!("request {number}: {request:#?}\n{difference}");
                return Err(TestCaseError::fail(text));
            }
        }
        Ok(())
    }

    fn compare(&self, request: &V2Request) -> Result<(), String> {
        let [theirs, ours] = self.clusters.each_ref().map(|cluster| {
            let headers =
                BTreeMap::from([("Content-Type".to_owned(), request.content_type.to_owned())]);
            let headers = if request.content_type.is_empty() { BTreeMap::new() } else { headers };
            let body = request.body();
            self.client.request(
                request.method,
                &cluster.url(0, &request.target()),
                &headers,
                body.as_deref(),
            )
        });
        match (theirs, ours) {
            (Ok(theirs), Ok(ours)) => {
                check_equal(&format_response(&theirs), &format_response(&ours))
            }
            (Err(_), Err(_)) => Ok(()),
            (theirs, ours) => Err(format!("etcd: {theirs:?}\nQuorate: {ours:?}")),
        }
    }

    /// Starts a watch, and compares the first event if one has already happened.
    fn watch(&self, request: &V2Request) -> Result<(), String> {
        let watches = self.clusters.each_ref().map(|cluster| {
            let url = cluster.url(0, &request.target());
            self.client
                .open_stream(request.method, &url, &BTreeMap::new())
                .expect("the server responds")
        });
        let [(their_head, theirs), (our_head, ours)] = watches.map(first_line);
        check_equal(&format_head(&their_head), &format_head(&our_head))?;
        let (theirs, ours) = match theirs.recv_timeout(IDLE_TIMEOUT) {
            Ok(line) => (line, ours.recv_timeout(WAIT_TIMEOUT).ok()),
            Err(_) => match ours.recv_timeout(IDLE_TIMEOUT) {
                Err(RecvTimeoutError::Timeout) => return Ok(()),
                line => match theirs.recv_timeout(WAIT_TIMEOUT) {
                    Ok(theirs) => (theirs, line.ok()),
                    Err(_) => return Err(format!("etcd is silent\nQuorate: {line:?}")),
                },
            },
        };
        let read = |line: &Option<String>| line.as_deref().map(normalize);
        match ours {
            None => Err(format!("etcd: {theirs:?}\nQuorate is silent")),
            Some(ours) if read(&theirs) == read(&ours) => Ok(()),
            Some(ours) => Err(format!("etcd: {theirs:?}\nQuorate: {ours:?}")),
        }
    }
}

fn store_index(cluster: &Cluster) -> u64 {
    cluster.get(0, "/v2/keys/").index()
}

impl V2Request {
    fn resolve(&self, sequence: u32, base: u64) -> Self {
        let rebase = |parameters: &[(&'static str, String)]| {
            let mut resolved = parameters.to_vec();
            for (_, value) in &mut resolved {
                if let Some(number) = value.strip_prefix('+') {
                    let number: u64 = number.parse().expect("a number");
                    *value = (base + number).to_string();
                }
            }
            resolved
        };
        let path = match self.path.strip_prefix('=') {
            Some(path) => path.to_owned(),
            None => format!("/v2/keys/s{sequence}{}", self.path),
        };
        Self { path, query: rebase(&self.query), form: rebase(&self.form), ..self.clone() }
    }

    fn target(&self) -> String {
        let query = pairs(&self.query);
        if query.is_empty() { self.path.clone() } else { format!("{}?{query}", self.path) }
    }

    fn body(&self) -> Option<String> {
        let has_body = ["PUT", "POST", "PATCH"].contains(&self.method) || !self.form.is_empty();
        (has_body && !["GET", "HEAD", "OPTIONS"].contains(&self.method)).then(|| pairs(&self.form))
    }

    fn is_watch(&self) -> bool {
        self.method == "GET" && self.query.iter().any(|(name, _)| *name == "wait")
    }
}

fn pairs(parameters: &[(&str, String)]) -> String {
    let pairs: Vec<_> = parameters.iter().map(|(name, value)| format!("{name}={value}")).collect();
    pairs.join("&")
}

/// The compared headers: those with a value to compare, and those that only have to be present.
const COMPARED_HEADERS: [&str; 5] =
    ["Content-Type", "X-Etcd-Index", "Allow", "Location", "Access-Control-Allow-Origin"];
const PRESENCE_HEADERS: [&str; 3] = ["X-Raft-Index", "X-Raft-Term", "X-Etcd-Cluster-ID"];

fn format_head(response: &TestResponse) -> String {
    let mut text = format!("{}\n", response.status);
    for name in COMPARED_HEADERS {
        text += &format!("{name}: {:?}\n", response.header(name));
    }
    for name in PRESENCE_HEADERS {
        text += &format!("{name}: {}\n", response.header(name).is_some());
    }
    text
}

fn format_response(response: &TestResponse) -> String {
    format!("{}{}", format_head(response), normalize(&response.body))
}

fn check_equal(theirs: &str, ours: &str) -> Result<(), String> {
    if theirs == ours { Ok(()) } else { Err(format!("etcd: {theirs}\nQuorate: {ours}")) }
}

/// A body without what is random: the order of children without `sorted`, and the exact times of
/// keys that expire. Text that is not JSON stays as it is.
fn normalize(body: &str) -> String {
    match serde_json::from_str::<Value>(body) {
        Ok(mut value) => {
            normalize_json(&mut value);
            value.to_string()
        }
        Err(_) => body.to_owned(),
    }
}

fn normalize_json(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            // The two servers may round to different seconds, and report different releases.
            if fields.contains_key("etcdserver") {
                fields.remove("storage");
            }
            for name in ["expiration", "ttl", "etcdserver", "etcdcluster"] {
                if let Some(field) = fields.get_mut(name) {
                    *field = Value::Bool(true);
                }
            }
            for field in fields.values_mut() {
                normalize_json(field);
            }
        }
        Value::Array(items) => {
            for item in &mut *items {
                normalize_json(item);
            }
            items.sort_by_key(|item| item["key"].as_str().unwrap_or_default().to_owned());
        }
        _ => {}
    }
}

/// Reads the first line of a watch on another thread. `None` marks the end.
fn first_line(watch: WatchStream) -> (TestResponse, Receiver<Option<String>>) {
    let (sender, events) = channel();
    let WatchStream { head, mut lines } = watch;
    thread::spawn(move || {
        let next = lines.next().and_then(Result::ok);
        // The test may have ended, and no longer listen.
        let _ = sender.send(next);
    });
    (head, events)
}

#[test]
#[ignore = "needs etcd 3.4"]
fn random_v2_requests_get_the_same_responses_as_from_etcd() {
    let pair = std::cell::RefCell::new(ServerPair::start());
    let count =
        std::env::var(COUNT_VAR).map_or(DEFAULT_COUNT, |text| text.parse().expect("a number"));
    let average = u32::try_from(MAX_SEQUENCE_LEN / 2).expect("the length fits in u32");
    let config = Config {
        cases: count / average,
        failure_persistence: None,
        max_shrink_iters: 2000,
        ..Config::default()
    };
    let result =
        TestRunner::new(config).run(&sequence(), |requests| pair.borrow_mut().run(&requests));
    if let Err(difference) = result {
        panic!("{difference}");
    }
    println!("{} requests without a difference", pair.borrow().requests);
}
