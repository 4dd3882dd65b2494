//! Tests that a small member never holds its store twice: for a snapshot, a backup or a response.

use std::io::Write as _;
use std::thread;
use std::time::Duration;

use crate::support::cluster::{Cluster, with_ulimits};
use crate::support::raw;
use crate::support::restart::assert_restart_keeps_data;
use crate::support::wait::wait_until;

const MB: usize = 1_000_000;
const DROPPED: &str = "whose client reads too slowly";

/// A member checks a stalled reader once a second.
const BUDGET_CHECKS: Duration = Duration::from_secs(2);

fn charged(cluster: &Cluster) -> usize {
    cluster.metric(0, "quorate_client_memory_bytes").expect("the metric exists") as usize
}

/// Of 256 MiB, a member uses 170. So clients get 53 MiB, and a store of 17 MiB has no room for another.
fn start_small(cluster: &mut Cluster, member: usize) {
    let mut command = with_ulimits(&cluster.command(member), &[format!("-d {}", 256 << 10)]);
    command.args(["-initial-cluster", &cluster.initial_cluster()]);
    cluster.start_with(member, command);
}

fn small_cluster(size: usize) -> Cluster {
    let mut cluster = Cluster::new(size).with_long_timeouts();
    (0..size).for_each(|member| start_small(&mut cluster, member));
    cluster.await_ready();
    cluster
}

fn put_megabytes(cluster: &Cluster, member: usize, keys: usize, letter: &str) {
    for key in 0..keys {
        cluster.put(member, &format!("/dir/{key}?noValueOnSuccess=true"), &letter.repeat(MB)).ok();
    }
}

#[test]
#[ignore = "slow"]
fn follower_without_room_for_two_stores_restarts_to_load_a_snapshot() {
    let mut cluster = small_cluster(3);
    let leader = cluster.leader();
    let follower = (leader + 1) % 3;
    put_megabytes(&cluster, leader, 20, "x");
    cluster.get_quorum(follower, "/dir/19").ok();
    cluster.terminate(follower);
    put_megabytes(&cluster, leader, 20, "y");

    start_small(&mut cluster, follower);
    cluster.await_log(follower, "restarting to load it");
    cluster.await_member(follower);
    for key in ["/dir/0", "/dir/19"] {
        assert!(cluster.get_quorum(follower, key).at("/node/value") == "y".repeat(MB), "{key}");
    }
    assert_restart_keeps_data(&mut cluster);
}

#[test]
#[ignore = "slow"]
fn stalled_backup_is_dropped_once_the_v2_keys_that_it_holds_are_replaced() {
    let mut cluster = small_cluster(1);
    put_megabytes(&cluster, 0, 40, "x");
    let mut stalled = raw::connect(&cluster.url(0, ""));
    stalled.write_all(b"GET /quorate/backup HTTP/1.1\r\nHost: a\r\n\r\n").unwrap();
    stalled.peek(&mut [0]).expect("the backup begins");

    // Each key counts once, however often it is replaced.
    for _ in 0..8 {
        put_megabytes(&cluster, 0, 5, "y");
    }
    wait_until("the backup is charged", || charged(&cluster) > 5 * MB);
    thread::sleep(BUDGET_CHECKS);
    assert!(!cluster.process(0).log().contains(DROPPED));
    put_megabytes(&cluster, 0, 40, "z");
    cluster.await_log(0, DROPPED);
}

#[test]
fn response_to_a_write_is_escaped_while_it_is_read() {
    let cluster = small_cluster(1);
    let document = "<é>\u{2028}".repeat(MB / 10);
    let stored = cluster.put(0, "/doc", &document);
    assert!(stored.at("/node/value") == document);

    let request = b"DELETE /v2/keys/doc HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
    let response = raw::send(&cluster.url(0, ""), request).to_lowercase();
    let (head, body) = response.split_once("\r\n\r\n").expect("the response has a body");
    assert!(head.contains("transfer-encoding: chunked"), "{head}");
    assert_eq!(body.matches(r"\u2028").count(), MB / 10);
}
