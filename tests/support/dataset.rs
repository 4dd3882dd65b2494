//! A large v3 data set with 4 KiB values, written and read through the JSON gateway.
//!
//! Keys and values are generated directly as base64, and responses are scanned instead of parsed.
//! Otherwise the unoptimized test code would be slower than the server.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::client::{Client, TestResponse};
use super::cluster::Cluster;
use super::wait::{WAIT_TIMEOUT, wait_for};

const VALUE_BYTES: u64 = 4096;
/// The keys of one transaction, and of one read.
const BATCH_KEYS: usize = 50;
const BATCH_BYTES: u64 = BATCH_KEYS as u64 * VALUE_BYTES;

/// Numbered keys in batches, and the values that they must have.
pub(crate) struct Dataset {
    /// Four characters of base64.
    prefix: &'static str,
    /// How often each batch was written. The count is part of the batch's values.
    writes: Vec<u32>,
}

impl Dataset {
    /// Creates a data set with at least `bytes` of values, without writing it.
    pub(crate) fn new(prefix: &'static str, bytes: u64) -> Self {
        Self { prefix, writes: vec![0; bytes.div_ceil(BATCH_BYTES) as usize] }
    }

    pub(crate) fn batches(&self) -> usize {
        self.writes.len()
    }

    /// Writes new values to all keys.
    pub(crate) fn write_all(&mut self, url: &str) {
        for batch in 0..self.batches() {
            self.write_batch(url, batch);
        }
    }

    /// Writes new values to the keys of a batch, and returns the revision.
    pub(crate) fn write_batch(&mut self, url: &str, batch: usize) -> u64 {
        self.writes[batch] += 1;
        revision(&post(url, "kv/txn", &self.transaction(batch)))
    }

    /// Checks that a member serves the last value of every key.
    pub(crate) fn assert_stored(&self, url: &str) {
        for batch in 0..self.batches() {
            let range = json!({"key": self.key(batch, 0), "range_end": self.key(batch + 1, 0)});
            let body = post(url, "kv/range", &range.to_string()).body;
            let mut strings = body.split('"');
            for index in 0..BATCH_KEYS {
                let mut field = |name| strings.find(|it| *it == name).and_then(|_| strings.nth(1));
                let key = self.key(batch, index);
                assert_eq!(field("key"), Some(&*key), "at {url}");
                assert_eq!(field("value"), Some(&*self.value(batch, index)), "{key} at {url}");
            }
        }
    }

    fn transaction(&self, batch: usize) -> String {
        let puts = (0..BATCH_KEYS).map(|index| {
            let key = self.key(batch, index);
            let value = self.value(batch, index);
            format!(r#"{{"request_put":{{"key":"{key}","value":"{value}"}}}}"#)
        });
        format!(r#"{{"success":[{}]}}"#, puts.collect::<Vec<_>>().join(","))
    }

    fn key(&self, batch: usize, index: usize) -> String {
        format!("{}{batch:08}{index:04}", self.prefix)
    }

    /// Returns a value in base64. It decodes to 273 × 15 + 1 = 4096 bytes.
    fn value(&self, batch: usize, index: usize) -> String {
        format!("{}{:04}", self.key(batch, index), self.writes[batch]).repeat(273) + "AA=="
    }
}

/// A client that writes new keys at a fixed rate, to the members in round-robin order.
pub(crate) struct PacedWriter {
    /// Dropping this stops the thread.
    running: Sender<()>,
    acked_bytes: Arc<AtomicU64>,
    thread: JoinHandle<Dataset>,
}

impl PacedWriter {
    /// Starts to write to the members with these client URLs.
    pub(crate) fn start(urls: Vec<String>, bytes_per_second: u64) -> Self {
        let (running, stopped) = mpsc::channel();
        let bytes = Arc::new(AtomicU64::new(0));
        let acknowledged = Arc::clone(&bytes);
        let interval = Duration::from_secs_f64(BATCH_BYTES as f64 / bytes_per_second as f64);
        let thread = thread::spawn(move || {
            let mut data = Dataset::new("pace", 0);
            let mut urls = urls.iter().cycle();
            let mut next_write = Instant::now();
            loop {
                data.writes.push(1);
                let body = data.transaction(data.batches() - 1);
                wait_for("a member takes the write", || try_post(urls.next()?, "kv/txn", &body));
                acknowledged.fetch_add(BATCH_BYTES, Ordering::Relaxed);
                next_write += interval;
                let delay = next_write.saturating_duration_since(Instant::now());
                if stopped.recv_timeout(delay) != Err(RecvTimeoutError::Timeout) {
                    return data;
                }
            }
        });
        Self { running, acked_bytes: bytes, thread }
    }

    /// The bytes of values that were acknowledged so far.
    pub(crate) fn acked_bytes(&self) -> u64 {
        self.acked_bytes.load(Ordering::Relaxed)
    }

    /// Stops the client, and returns the acknowledged data.
    pub(crate) fn stop(self) -> Dataset {
        drop(self.running);
        self.thread.join().expect("every write was acknowledged")
    }
}

/// Compacts the history before a revision.
pub(crate) fn compact(url: &str, revision: u64) {
    post(url, "kv/compaction", &json!({"revision": revision, "physical": true}).to_string());
}

/// A member's hash of the history up to a revision, or of all of it for 0.
pub(crate) fn hash(url: &str, revision: u64) -> Value {
    let hash =
        post(url, "maintenance/hashkv", &json!({"revision": revision}).to_string()).at("/hash");
    assert!(!hash.is_null(), "{url} returns no hash");
    hash
}

/// Checks that all members have the same history.
pub(crate) fn assert_equal_hashes(cluster: &Cluster) {
    let urls = cluster.client_urls();
    // After a linearizable read, each member has at least the revision of the first.
    let read = |url: &String| revision(&post(url, "kv/range", r#"{"key":"AA=="}"#));
    let revision = urls.iter().map(read).min().expect("there are members");
    let hashes: Vec<Value> = urls.iter().map(|url| hash(url, revision)).collect();
    assert!(hashes.iter().all(|hash| *hash == hashes[0]), "the hashes differ: {hashes:?}");
}

fn revision(response: &TestResponse) -> u64 {
    response.at("/header/revision").as_str().and_then(|text| text.parse().ok()).expect("a revision")
}

fn post(url: &str, path: &str, body: &str) -> TestResponse {
    wait_for(&format!("{url} serves {path}"), || try_post(url, path, body))
}

/// `None` if the request may succeed later: there is no leader, or v3 is not enabled yet.
fn try_post(url: &str, path: &str, body: &str) -> Option<TestResponse> {
    let response =
        Client::with_timeout(WAIT_TIMEOUT).post_json(&format!("{url}/v3/{path}"), body).ok()?;
    (response.status < 500).then(|| response.ok())
}
