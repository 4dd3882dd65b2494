//! Tests handovers and `-leader-priority`.

use std::time::Duration;

use serde_json::json;

use crate::support::background::Background;
use crate::support::cluster::{Cluster, clean_command};
use crate::support::wait::wait_until;

fn move_leader(cluster: &Cluster, to: usize) {
    let id = cluster.post_v3(to, "maintenance/status", &json!({})).ok().at("/header/member_id");
    wait_until("the leader has moved", || {
        let body = json!({"targetID": id});
        cluster.post_v3(cluster.leader(), "maintenance/transfer-leadership", &body).status == 200
    });
}

fn start_with_priority(cluster: &mut Cluster, member: usize) {
    let (list, priority) = (cluster.initial_cluster(), member.to_string());
    cluster.start_with_args(member, &["-initial-cluster", &list, "-leader-priority", &priority]);
}

#[test]
#[ignore = "slow"]
fn handovers_under_load_apply_each_write_once() {
    let cluster = Cluster::started(3);
    let key = json!({"key": "aw=="});
    cluster.post_v3(0, "kv/put", &key).ok();
    let writers = [0, 1, 2, 0, 1, 2].map(|member| {
        let (client, url, key) =
            (cluster.client.clone(), cluster.url(member, "/v3/kv/put"), key.to_string());
        Background::start(move |signal| {
            let mut writes = 0;
            while signal.pause(Duration::from_millis(1)) {
                client.post_json(&url, &key).expect("a response").ok();
                writes += 1;
            }
            writes
        })
    });
    for handover in 0..100 {
        move_leader(&cluster, handover % 3);
        cluster.post_v3(handover % 2, "kv/range", &key).ok();
    }
    let writes: u64 = writers.map(Background::stop).iter().sum();
    let version = cluster.post_v3(0, "kv/range", &key).ok().at("/kvs/0/version");
    assert_eq!(version, (writes + 1).to_string());
}

#[test]
#[ignore = "slow"]
fn running_member_with_the_highest_priority_leads() {
    let mut cluster = Cluster::new(3);
    (0..3).for_each(|member| start_with_priority(&mut cluster, member));
    cluster.await_ready();
    wait_until("the highest priority leads", || cluster.leader() == 2);
    let mut status = clean_command(env!("CARGO_BIN_EXE_quorate"));
    let status =
        status.args(["status", "--endpoints", &cluster.url(0, "")]).output().expect("it runs");
    let status = String::from_utf8_lossy(&status.stdout);
    assert!(status.contains("PRIORITY  ROUND TRIPS"), "{status}");

    cluster.kill(2);
    wait_until("the next priority leads", || cluster.leader() == 1);
    // Only the member with priority 0 will have this write, so only it can be elected.
    cluster.put(0, "/key", "value");
    cluster.kill(1);
    start_with_priority(&mut cluster, 2);
    wait_until("priority 0 has handed over", || cluster.leader() == 2);
    assert_eq!(cluster.get_quorum(2, "/key").at("/node/value"), "value");
}

#[test]
#[ignore = "slow"]
fn chosen_leader_ignores_priorities() {
    let mut cluster = Cluster::new(3);
    (0..3).for_each(|member| start_with_priority(&mut cluster, member));
    cluster.await_ready();
    wait_until("the highest priority leads", || cluster.leader() == 2);
    move_leader(&cluster, 0);
    std::thread::sleep(Duration::from_secs(10));
    assert_eq!(cluster.leader(), 0);
}
