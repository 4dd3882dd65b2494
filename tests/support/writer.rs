//! Background clients that write continuously, to check later that no acknowledged write was lost.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use serde_json::Value;

use super::client::{Client, TestResponse};

/// The timeout of a write. A write that takes longer may or may not have happened.
const WRITE_TIMEOUT: Duration = Duration::from_secs(3);
/// The delay before a client tries the next member after a failure.
const RETRY_DELAY: Duration = Duration::from_millis(20);
/// How many clients write at the same time.
const CLIENTS: usize = 4;

/// The directory that is written to.
pub(crate) const ACKED_DIR: &str = "/acked";

/// Clients that write sequentially numbered keys below [`ACKED_DIR`], to the members in round-robin
/// order. Each client also overwrites one key of its own (its register) with every number.
pub(crate) struct BackgroundWriter {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<AckedWrites>>,
}

/// The writes that the cluster acknowledged.
#[derive(Debug, Default)]
pub(crate) struct AckedWrites {
    /// Keys that were written once: the value, and the `modifiedIndex` in the response.
    keys: BTreeMap<String, (String, u64)>,
    /// Keys that were overwritten repeatedly.
    registers: BTreeMap<String, RegisterValues>,
}

/// The possible values of a key that one client overwrites.
#[derive(Debug, Default)]
struct RegisterValues {
    /// The last acknowledged value.
    last_acked: Option<String>,
    /// Values that were sent but not acknowledged. Each may be written late, or never.
    unacked: BTreeSet<String>,
}

impl BackgroundWriter {
    /// Starts to write to the members with these client URLs.
    pub(crate) fn start(urls: &[String]) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let threads = (0..CLIENTS)
            .map(|client| {
                let stop = Arc::clone(&stop);
                let mut urls = urls.to_vec();
                let first = client % urls.len();
                urls.rotate_left(first);
                thread::spawn(move || write(client, &urls, &stop))
            })
            .collect();
        Self { stop, threads }
    }

    /// Stops the clients, and returns the acknowledged writes.
    pub(crate) fn stop(self) -> AckedWrites {
        self.stop.store(true, Ordering::Relaxed);
        let mut all = AckedWrites::default();
        for thread in self.threads {
            let one = thread.join().expect("a client got an unexpected response");
            all.keys.extend(one.keys);
            all.registers.extend(one.registers);
        }
        all
    }
}

fn write(client: usize, urls: &[String], stop: &AtomicBool) -> AckedWrites {
    let http = Client::with_timeout(WRITE_TIMEOUT);
    let put = |url: &str, key: &str, value: &str| {
        let response = http.put(&format!("{url}/v2/keys{key}"), &format!("value={value}")).ok()?;
        is_acknowledged(&response).then_some(response)
    };
    let mut keys = BTreeMap::new();
    let mut register = RegisterValues::default();
    let register_key = format!("{ACKED_DIR}/last{client}");
    for (number, url) in (1..).zip(urls.iter().cycle()) {
        if stop.load(Ordering::Relaxed) {
            break;
        }
        let value = format!("{client}-{number:08}");
        let key = format!("{ACKED_DIR}/{value}");
        let Some(response) = put(url, &key, &value) else {
            thread::sleep(RETRY_DELAY);
            continue;
        };
        let index = response.at("/node/modifiedIndex").as_u64().expect("a write has an index");
        keys.insert(key, (value.clone(), index));
        if put(url, &register_key, &value).is_some() {
            register.last_acked = Some(value);
        } else {
            register.unacked.insert(value);
        }
    }
    AckedWrites { keys, registers: BTreeMap::from([(register_key, register)]) }
}

/// Whether the write has certainly happened. The requests are valid, so the only expected failures
/// are those of a cluster without a quorum.
fn is_acknowledged(response: &TestResponse) -> bool {
    assert!(matches!(response.status, 200 | 201 | 500 | 503), "unexpected response: {response:?}");
    response.status < 500
}

impl AckedWrites {
    /// How many keys were acknowledged.
    pub(crate) fn len(&self) -> usize {
        self.keys.len()
    }

    /// Checks that a recursive listing of [`ACKED_DIR`] contains every acknowledged write.
    ///
    /// # Panics
    /// If a write was lost, or its index differs from the acknowledged one.
    pub(crate) fn assert_stored(&self, listing: &TestResponse) {
        let nodes = listing.at("/node/nodes");
        let nodes: BTreeMap<&str, &Value> = nodes
            .as_array()
            .expect("a directory")
            .iter()
            .filter_map(|node| Some((node["key"].as_str()?, node)))
            .collect();
        for (key, (value, index)) in &self.keys {
            let node = nodes.get(key.as_str());
            let node = node.unwrap_or_else(|| panic!("{key} was acknowledged and is lost"));
            assert_eq!(node["modifiedIndex"].as_u64(), Some(*index), "the index of {key}");
            assert_eq!(node["value"], *value, "the value of {key}");
        }
        for (key, register) in &self.registers {
            let value = nodes.get(key.as_str()).and_then(|node| node["value"].as_str());
            let is_possible = value == register.last_acked.as_deref()
                || value.is_some_and(|value| register.unacked.contains(value));
            assert!(is_possible, "{key} is {value:?}, but must be one of {register:?}");
        }
    }
}
