//! Tests v2 watches and reads at members that were paused or restarted.

use std::thread;
use std::time::Duration;

use crate::support::client::{Client, TestResponse, TransportError, WatchStream};
use crate::support::cluster::Cluster;
use crate::support::lag::fill_log;
use crate::support::process::Signal;
use crate::support::wait::{wait_for, wait_until};
use serde_json::Value;

/// The member that is paused or restarted.
const LAGGING: usize = 2;

/// Pauses the member, and restarts the others. That closes the old connections, whose messages
/// would be delivered later.
fn pause(cluster: &mut Cluster) {
    cluster.process(LAGGING).signal(Signal::STOP);
    for member in [0, 1] {
        cluster.kill(member);
    }
    for member in [0, 1] {
        cluster.start(member);
    }
    for member in [0, 1] {
        cluster.await_member(member);
    }
}

/// Lets the member run again, and waits until it has installed a snapshot.
fn resume(cluster: &mut Cluster) {
    let installed = |cluster: &mut Cluster| {
        cluster.process(LAGGING).log().matches("installed a snapshot").count()
    };
    let before = installed(cluster);
    cluster.process(LAGGING).signal(Signal::CONT);
    wait_until("the snapshot is installed", || installed(cluster) > before);
}

fn watch(cluster: &Cluster, path: &str) -> WatchStream {
    let watch =
        cluster.client.watch(&cluster.url(LAGGING, path)).expect("the headers arrive immediately");
    assert_eq!(watch.head.status, 200);
    watch
}

/// The next line that a watcher gets.
fn next_event(watch: &mut WatchStream) -> Value {
    let line = watch.lines.next().expect("another line").expect("the response continues");
    serde_json::from_str(&line).expect("the line is JSON")
}

/// Updates a key that does not exist, which appends a log entry but causes no event.
fn failing_write(
    client: &Client,
    url: &str,
    _: usize,
    _: usize,
) -> Result<TestResponse, TransportError> {
    client.put(&format!("{url}/v2/keys/none?prevExist=true"), "value=x")
}

fn write(
    client: &Client,
    url: &str,
    number: usize,
    round: usize,
) -> Result<TestResponse, TransportError> {
    client.put(&format!("{url}/v2/keys/many{number}"), &format!("value={round}"))
}

/// In etcd, watchers wait forever for events that arrived in a snapshot.
#[test]
#[ignore = "slow"]
fn watchers_get_events_or_an_error_after_a_snapshot_install() {
    let mut cluster = Cluster::new(3).with_flags(&["-snapshot-count", "100"]).launch();
    let last = cluster.put(0, "/told/first", "0").index();
    wait_until("the member has the key", || {
        cluster.get_local(LAGGING, "/told/first").index() >= last
    });
    let mut stream = watch(&cluster, "/v2/keys/told?wait=true&recursive=true&stream=true");
    let mut poll = watch(&cluster, "/v2/keys/told/b?wait=true");
    let future = last + 5_800;
    let mut late =
        watch(&cluster, &format!("/v2/keys/told?wait=true&recursive=true&waitIndex={future}"));
    pause(&mut cluster);
    fill_log(&cluster, [0, 1], failing_write);
    for key in ["a", "b", "c"] {
        cluster.put(0, &format!("/told/{key}"), "1");
    }
    resume(&mut cluster);
    for key in ["/told/a", "/told/b", "/told/c"] {
        assert_eq!(next_event(&mut stream)["node"]["key"], key);
    }
    assert_eq!(next_event(&mut poll)["node"]["key"], "/told/b");
    assert!(poll.lines.next().is_none(), "a poll ends with its event");

    // Now the member misses far more events than the v2 event history retains.
    pause(&mut cluster);
    fill_log(&cluster, [0, 1], write);
    resume(&mut cluster);
    let error = next_event(&mut stream);
    assert_eq!(error["errorCode"], 401, "{error}");
    assert!(stream.lines.next().is_none(), "the stream ends after the error");

    // A watch for a future index has missed nothing.
    let late = thread::spawn(move || next_event(&mut late));
    wait_until("the event arrives", || {
        cluster.put(0, "/told/late", "1");
        late.is_finished()
    });
    let event = late.join().expect("the watcher gets an event");
    assert_eq!(event["node"]["key"], "/told/late");
    assert!(event["node"]["modifiedIndex"].as_u64() >= Some(future), "{event}");
}

/// A restarted member does not know what was committed while it was down. Until it does, it serves
/// no reads, not even of keys that it served before.
#[test]
fn restarted_member_serves_no_reads_older_than_before() {
    let mut cluster = Cluster::started(3);
    let index = cluster.put(LAGGING, "/shown", "1").index();
    assert_eq!(cluster.get_local(LAGGING, "/shown").index(), index);
    cluster.kill_all();
    cluster.start(LAGGING);
    let short_timeout = Client::with_timeout(Duration::from_millis(200));
    let url = cluster.url(LAGGING, "/v2/keys/shown");
    // Retry until the member accepts connections, and a few times more.
    let mut attempts = 0;
    wait_until("the member gets reads without a quorum", || {
        let is_listening = cluster.client.get(&cluster.url(LAGGING, "/nothing")).is_ok();
        attempts += usize::from(is_listening);
        assert!(
            short_timeout.get(&url).map_or(true, |response| response.status >= 500),
            "a read was served without a quorum"
        );
        attempts > 5
    });
    cluster.start(0);
    let response = wait_for("the member responds", || {
        cluster.client.get(&url).ok().filter(|response| response.status < 500)
    });
    assert_eq!((response.status, response.at("/node/value")), (200, "1".into()));
    assert!(response.index() >= index, "{response:?}");
}
