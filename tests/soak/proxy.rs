//! Soak test that kills members one after another behind a proxy.
//!
//! `QUORATE_SOAK_REQUESTS` sets how many requests go through the proxy. A twentieth as many long
//! polls run beside them. `QUORATE_SOAK_SEED` reproduces a run.
//!
//! While all members run, every request gets a member's response, and no connection is aborted.
//! During an outage, two more statuses are allowed, as recorded with etcd. 502 means that the
//! member did not respond; it may have applied the request. 500 means that the cluster had no
//! leader for too long. A long poll returns its event, or is aborted if its member dies, as without
//! a proxy. A client that retries from the same index misses no event.

use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::{self, ScopedJoinHandle};
use std::time::{Duration, Instant};

use crate::support::client::{Client, TestResponse, TransportError, WATCH_TIMEOUT, value};
use crate::support::cluster::Cluster;
use crate::support::proxy::Proxy;
use crate::support::rng::{SplitMix64, env_number};
use crate::support::wait::WAIT_TIMEOUT;

const DEFAULT_REQUESTS: u64 = 1000;
/// How many members are killed at least.
const MIN_KILLS: u64 = 3;
const WRITERS: u64 = 8;

/// The shared state of a run.
struct Soak {
    proxy: Proxy,
    /// Odd from just before a member is killed until all members are healthy again.
    epoch: AtomicU64,
    served: AtomicU64,
    failed: AtomicU64,
}

/// The epoch when a request began. It shows whether a member was dead during the request.
struct EpochMark<'a> {
    current: &'a AtomicU64,
    at_start: u64,
}

impl Soak {
    fn mark(&self) -> EpochMark<'_> {
        EpochMark { current: &self.epoch, at_start: self.epoch.load(Ordering::SeqCst) }
    }
}

impl EpochMark<'_> {
    fn overlaps_outage(&self) -> bool {
        self.at_start % 2 == 1 || self.current.load(Ordering::SeqCst) != self.at_start
    }
}

#[test]
#[ignore = "slow"]
fn proxy_gives_no_wrong_response_while_members_are_killed() {
    let mut rng = SplitMix64::from_env("QUORATE_SOAK_SEED");
    let requests = env_number("QUORATE_SOAK_REQUESTS").unwrap_or(DEFAULT_REQUESTS);
    let mut cluster = Cluster::started(3);
    let mut proxy =
        Proxy::started(&["-proxy", "on", "-initial-cluster", &cluster.initial_cluster()]);
    proxy.await_endpoints(3);
    proxy.put("/v2/keys/end", "value=0").ok();
    let zero = || AtomicU64::new(0);
    let epoch = zero();
    let served = zero();
    let failed = zero();
    let soak = Soak { proxy, epoch, served, failed };
    let mut kills = 0;
    thread::scope(|scope| {
        let soak = &soak;
        let spawn = |writer| scope.spawn(move || write(soak, writer, requests / WRITERS));
        let writers: Vec<_> = (0..WRITERS).map(spawn).collect();
        for _ in 0..requests / 20 {
            scope.spawn(|| poll(soak));
        }
        while !writers.iter().all(ScopedJoinHandle::is_finished) {
            let member = kills % 3;
            soak.epoch.fetch_add(1, Ordering::SeqCst);
            cluster.kill(member);
            thread::sleep(Duration::from_millis(200 + rng.below(500) as u64));
            cluster.start(member);
            cluster.await_ready();
            soak.epoch.fetch_add(1, Ordering::SeqCst);
            kills += 1;
            thread::sleep(Duration::from_millis(rng.below(1000) as u64));
        }
        cluster.put(0, "/end", "1");
    });
    let served = soak.served.into_inner();
    let failed = soak.failed.into_inner();
    println!(
        "{kills} members were killed; {served} requests were answered by a member, {failed} were \
         not"
    );
    assert!(served > failed, "most requests failed");
}

/// Writes its own keys, and reads back what was acknowledged.
fn write(soak: &Soak, writer: u64, requests: u64) {
    // Far longer than the proxy needs to connect to three members and hear that there is no leader.
    let client = Client::with_timeout(WAIT_TIMEOUT);
    let enough =
        |number| number >= requests / 2 && soak.epoch.load(Ordering::SeqCst) >= 2 * MIN_KILLS;
    for number in (0..).take_while(|number| !enough(*number)) {
        let url = soak.proxy.url(&format!("/v2/keys/{writer}/{number}"));
        let mark = soak.mark();
        let put = client.put(&url, &format!("value={number}")).expect("the server responds");
        let written = match put.status {
            200 | 201 => true,
            _ => {
                assert_outage_error(&mark, &put);
                false
            }
        };
        let mark = soak.mark();
        let read = client.get(&format!("{url}?quorum=true")).expect("the server responds");
        match read.status {
            200 => assert_eq!(read.at("/node/value"), number.to_string()),
            404 => assert!(!written, "{url} was acknowledged, and is gone"),
            _ => assert_outage_error(&mark, &read),
        }
        for response in [put, read] {
            let count = if response.status < 500 { &soak.served } else { &soak.failed };
            count.fetch_add(1, Ordering::SeqCst);
        }
    }
}

/// Checks an error response that is only allowed during an outage.
fn assert_outage_error(mark: &EpochMark<'_>, response: &TestResponse) {
    assert!(mark.overlaps_outage(), "without an outage: {response:?}");
    match response.status {
        502 => {
            let prefix =
                |tried| format!("{{\"message\":\"proxy: unable to get response from {tried}");
            let known = (1..=3).any(|tried| response.body.starts_with(&prefix(tried)));
            assert!(known, "{response:?}");
        }
        500 => {
            assert_eq!(response.at("/errorCode"), 300, "{response:?}");
            let cause = response.at("/cause");
            let message = cause.as_str().unwrap_or_default();
            assert!(message.starts_with("etcdserver: request timed out"), "{response:?}");
        }
        _ => panic!("{response:?}"),
    }
}

/// Waits for the last write with long polls, over as many connections as necessary.
fn poll(soak: &Soak) {
    let client = Client::with_timeout(WAIT_TIMEOUT);
    let mut since = None;
    loop {
        let Some(index) = since else {
            let mark = soak.mark();
            let url = soak.proxy.url("/v2/keys/end?quorum=true");
            let read = client.get(&url).expect("the server responds");
            if read.status != 200 {
                assert_outage_error(&mark, &read);
            } else if read.at("/node/value") == "1" {
                return;
            } else {
                since = Some(read.index() + 1);
            }
            continue;
        };
        let url = soak.proxy.url(&format!("/v2/keys/end?wait=true&waitIndex={index}"));
        let mark = soak.mark();
        let start = Instant::now();
        let mut watch = match client.watch(&url) {
            Ok(watch) => watch,
            // The member died after the response headers, and before the event.
            Err(error) => {
                let timed_out = matches!(error, TransportError::Timeout(_));
                assert!(!timed_out && mark.overlaps_outage(), "without an outage: {error}");
                continue;
            }
        };
        let event = watch.try_next_event();
        match (watch.head.status, event) {
            (200, Some(event)) => {
                let changed = event["node"]["modifiedIndex"].as_u64();
                assert_eq!((&event["node"]["key"], value(&event)), (&"/end".into(), Some("1")));
                assert!(changed >= Some(index), "{event}");
                return;
            }
            (200, None) => {
                let client_timed_out = start.elapsed() >= WATCH_TIMEOUT;
                assert!(
                    client_timed_out || mark.overlaps_outage(),
                    "the watch was aborted without an outage"
                );
            }
            // The member no longer has events that old, so read the current value again.
            (400, Some(error)) => {
                assert_eq!(error["errorCode"], 401, "{error}");
                since = None;
            }
            (status, body) => {
                assert!(mark.overlaps_outage(), "{status} without an outage: {body:?}");
                assert!(matches!(status, 500 | 502), "{status}: {body:?}");
            }
        }
        thread::sleep(Duration::from_millis(50));
    }
}
