//! Checks that no lease expires early, while members fail and change.
//!
//! The check needs no fast machine: a TTL counts from before the request that began it, and a lease
//! counts as expired only after the response that shows it. A slow machine can only hide a fault.

use std::cell::Cell;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::background::{Background, StopSignal};
use super::v3_client::{V3Client, base64, number};

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The TTL of each probing thread's leases, and the pauses before its renewals, in seconds. After a
/// long pause, a Quorate leader would normally log the remaining TTL, which etcd would never reset.
const PATTERNS: [(u64, &[u64]); 3] = [(3, &[1; 6]), (5, &[]), (12, &[8])];

/// Threads that grant leases, renew them, and watch them expire.
pub(crate) struct LeaseProbes(Vec<Background<u64>>);

impl LeaseProbes {
    /// Starts the threads. They send their requests to the `urls` in turn.
    pub(crate) fn start(client: &V3Client, urls: &[String]) -> Self {
        let start = |(ttl, pauses): (u64, &'static [u64])| {
            let probe = Probe { client: client.clone(), urls: urls.to_vec(), next: Cell::new(0) };
            Background::start(move |stop| {
                let mut expired = 0;
                while probe.follow_lease(ttl, pauses, stop).is_some() {
                    expired += 1;
                }
                expired
            })
        };
        Self(PATTERNS.map(start).into())
    }

    /// Returns how many leases were seen to expire.
    ///
    /// # Panics
    /// If one has expired early.
    pub(crate) fn stop(self) -> u64 {
        self.0.into_iter().map(Background::stop).sum()
    }
}

struct Probe {
    client: V3Client,
    urls: Vec<String>,
    next: Cell<usize>,
}

impl Probe {
    /// Follows one lease until it expires. Returns `None` if the thread is stopped first.
    fn follow_lease(&self, ttl: u64, pauses: &[u64], stop: &StopSignal) -> Option<()> {
        let (mut began, grant) = self.retry("lease/grant", &json!({"TTL": ttl}), stop)?;
        let id = &grant["ID"];
        // The key sorts before all keys that random requests delete.
        let key = base64(&format!("0lease/{}", number(id)));
        if self.call("kv/put", &json!({"key": key, "lease": id})).is_err() {
            return self.follow_lease(ttl, pauses, stop);
        }
        let mut pauses = pauses.iter().map(|seconds| Duration::from_secs(*seconds)).peekable();
        while number(&self.retry("kv/range", &json!({"key": key}), stop)?.1["count"]) == 1 {
            if pauses.peek().is_some_and(|pause| began.elapsed() >= *pause) {
                let (sent, renewal) = self.retry("lease/keepalive", &json!({"ID": id}), stop)?;
                if number(&renewal["result"]["TTL"]) > 0 {
                    began = sent;
                }
                pauses.next();
            }
        }
        let age = began.elapsed();
        assert!(age.as_secs() >= ttl, "lease {id} with a TTL of {ttl} s expired within {age:?}");
        Some(())
    }

    /// Returns the first successful response, and when its request was sent.
    fn retry(&self, path: &str, body: &Value, stop: &StopSignal) -> Option<(Instant, Value)> {
        while stop.pause(POLL_INTERVAL) {
            let sent = Instant::now();
            if let Ok(response) = self.call(path, body) {
                return Some((sent, response));
            }
        }
        None
    }

    /// Sends a request to the next member, or after an error to the one after it.
    fn call(&self, path: &str, body: &Value) -> Result<Value, String> {
        let mut result = Err(String::new());
        for _ in &self.urls {
            self.next.set((self.next.get() + 1) % self.urls.len());
            result = self.client.call(&self.urls[self.next.get()], path, &body.to_string());
            if result.is_ok() {
                break;
            }
        }
        result
    }
}
