//! Tests lease TTLs and renewals, mostly across leader changes.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::cluster::Cluster;
use crate::support::process::Signal;
use crate::support::wait::{WAIT_TIMEOUT, wait_for, wait_until, wait_within};

/// A cluster of three members with the lease 1.
fn cluster_with_lease(ttl: u64) -> Cluster {
    with_lease(Cluster::started(3), ttl)
}

fn with_lease(cluster: Cluster, ttl: u64) -> Cluster {
    wait_until("the lease is granted", || {
        cluster.post_v3(0, "lease/grant", &json!({"ID": 1, "TTL": ttl})).status == 200
    });
    cluster
}

fn remaining_ttl(cluster: &Cluster, member: usize) -> i64 {
    let response = wait_for("the TTL is known", || {
        let response = cluster.post_v3(member, "lease/timetolive", &json!({"ID": 1}));
        (response.status == 200).then_some(response)
    });
    response.at("/TTL").as_str().map_or(0, |ttl| ttl.parse().expect("a number"))
}

fn raft_index(cluster: &Cluster) -> u64 {
    let index = cluster.post_v3(0, "maintenance/status", &json!({})).at("/raftIndex");
    index.as_str().and_then(|index| index.parse().ok()).expect("a number")
}

fn transfer_leadership(cluster: &Cluster) {
    wait_until("another member leads", || {
        let leader = cluster.leader();
        let status = cluster.post_v3((leader + 1) % 3, "maintenance/status", &json!({}));
        let request = json!({"targetID": status.at("/header/member_id")});
        cluster.post_v3(leader, "maintenance/transfer-leadership", &request).status == 200
    });
}

#[test]
#[ignore = "slow"]
fn lease_keeps_its_remaining_ttl_when_leaders_change_and_members_restart() {
    let mut cluster = cluster_with_lease(660);
    wait_until("the lease ages", || remaining_ttl(&cluster, 0) < 650);
    transfer_leadership(&cluster);
    assert!(remaining_ttl(&cluster, 0) < 656);
    cluster.kill_all();
    cluster.start_and_await_all();
    assert!(remaining_ttl(&cluster, 0) < 656);
}

#[test]
#[ignore = "slow"]
fn new_leader_counts_the_time_in_which_the_log_was_idle() {
    let cluster = cluster_with_lease(660);
    let (mut index, mut logged_ttl) = (0, 0);
    wait_within(WAIT_TIMEOUT * 4, "the lease ages without a log entry", || {
        let (ttl, last) = (remaining_ttl(&cluster, 0), raft_index(&cluster));
        if last != index {
            (index, logged_ttl) = (last, ttl);
        }
        (ttl <= logged_ttl - 9).then_some(())
    });
    transfer_leadership(&cluster);
    assert!(remaining_ttl(&cluster, 0) < logged_ttl);
}

#[test]
#[ignore = "slow"]
fn renewals_succeed_during_leadership_transfers() {
    let cluster = cluster_with_lease(600);
    let done = AtomicBool::new(false);
    let renewed = AtomicUsize::new(0);
    let renew = |member| {
        while !done.load(Ordering::Relaxed) {
            let response = cluster.post_v3(member, "lease/keepalive", &json!({"ID": 1}));
            if response.at("/result/TTL") != json!("600") {
                return Some(response.body);
            }
            renewed.fetch_add(1, Ordering::Relaxed);
        }
        None
    };
    let failures = thread::scope(|scope| {
        let clients = [0, 1, 2].map(|member| scope.spawn(move || renew(member)));
        for _ in 0..20 {
            transfer_leadership(&cluster);
        }
        done.store(true, Ordering::Relaxed);
        clients.map(|client| client.join().expect("the client does not panic"))
    });
    assert_eq!(failures, [None, None, None]);
    assert!(renewed.into_inner() > 0);
}

#[test]
fn renewal_goes_to_the_new_leader_while_the_old_one_hangs() {
    let mut cluster = cluster_with_lease(600);
    let leader = cluster.leader();
    cluster.process(leader).signal(Signal::STOP);
    let response = cluster.post_v3((leader + 1) % 3, "lease/keepalive", &json!({"ID": 1}));
    assert_eq!(response.at("/result/TTL"), json!("600"), "{}", response.body);
}

#[test]
#[ignore = "slow"]
fn renewals_of_one_stream_share_log_entries_and_keep_their_order() {
    const LEASES: u64 = 200;
    let cluster = Cluster::started(1);
    for id in 1..=LEASES {
        let grant = json!({"ID": id, "TTL": 600 + id});
        wait_until("the lease is granted", || {
            cluster.post_v3(0, "lease/grant", &grant).status == 200
        });
    }
    // After 7 idle seconds, each lease has a checkpoint of its remaining TTL in the Raft log. A
    // renewal must clear that checkpoint, which takes a log entry.
    let granted = remaining_ttl(&cluster, 0);
    wait_until("the leases are idle", || remaining_ttl(&cluster, 0) < granted - 7);
    let before = raft_index(&cluster);
    let requests = (1..=LEASES).map(|id| json!({"ID": id}).to_string()).collect::<Vec<_>>();
    let url = cluster.url(0, "/v3/lease/keepalive");
    let responses =
        cluster.client.post_json(&url, &requests.concat()).expect("the member responds").body;
    let ttl = |line| serde_json::from_str::<Value>(line).expect("JSON")["result"]["TTL"].clone();
    let expected = (1..=LEASES).map(|id| json!((600 + id).to_string()));
    assert!(responses.lines().map(ttl).eq(expected), "{responses}");
    assert!((1..LEASES / 2).contains(&(raft_index(&cluster) - before)));
}

#[test]
fn follower_returns_the_ttl_of_each_lease_in_a_batch() {
    let cluster = Cluster::started(3);
    let follower = (cluster.leader() + 1) % 3;
    // Most IDs have no lease, and there are more than one batch holds.
    let ttl_of = |id: u64| id.is_multiple_of(25).then_some(600 + id);
    let ids = 1..=250;
    for (id, ttl) in ids.clone().filter_map(|id| Some((id, ttl_of(id)?))) {
        wait_until("the lease is granted", || {
            cluster.post_v3(follower, "lease/grant", &json!({"ID": id, "TTL": ttl})).status == 200
        });
    }
    let requests: String = ids.clone().map(|id| json!({"ID": id}).to_string()).collect();
    let url = cluster.url(follower, "/v3/lease/keepalive");
    let responses = cluster.client.post_json(&url, &requests).expect("the member responds").body;
    let ttl = |line| serde_json::from_str::<Value>(line).expect("JSON")["result"]["TTL"].clone();
    let expected = ids.map(|id| json!(ttl_of(id).map(|ttl| ttl.to_string())));
    assert!(responses.lines().map(ttl).eq(expected), "{responses}");
}

#[test]
#[ignore = "slow"]
fn leader_renews_no_lease_without_a_quorum() {
    let cluster = Cluster::new(2).with_flags(&["-election-timeout", "2000"]).launch();
    let mut cluster = with_lease(cluster, 600);
    // By then the leader has polled its peer, and has recent heartbeats. That must not be enough.
    wait_until("the lease ages", || remaining_ttl(&cluster, 0) < 595);
    // An overdue renewal would wait for the log.
    cluster.post_v3(0, "lease/keepalive", &json!({"ID": 1})).ok();
    let leader = cluster.leader();
    cluster.kill(1 - leader);
    let client = cluster.client.with_other_timeout(Duration::from_millis(500));
    let response = client.post_json(&cluster.url(leader, "/v3/lease/keepalive"), r#"{"ID": 1}"#);
    assert!(!response.is_ok_and(|response| response.body.contains("TTL")));
}

#[test]
fn member_does_not_invite_an_older_leader_to_renew_alone() {
    let cluster = Cluster::started(1);
    let url = format!("{}/version", cluster.peer_url(0));
    let response = cluster.client.get(&url).expect("a response");
    assert!(response.header("x-quorate-priority").is_some());
    assert_eq!(response.header("x-quorate-election-timeout"), None);
}
