//! Tests the NOSPACE alarm: a store at its quota accepts requests that free space, then recovers.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::support::client::TestResponse;
use crate::support::cluster::Cluster;
use crate::support::v3_client::{base64, number};
use crate::support::wait::{wait_for, wait_until};

const QUOTA: &[&str] = &["-quota-backend-bytes", "1000000"];

fn put(cluster: &Cluster, member: usize, key: &str, lease: &str) -> TestResponse {
    let value = base64(&"x".repeat(50_000));
    cluster.post_v3(member, "kv/put", &json!({"key": base64(key), "value": value, "lease": lease}))
}

/// Writes keys until there is no room for more. Returns the last revision.
fn fill(cluster: &Cluster, member: usize) -> String {
    let first = wait_for("the cluster serves the v3 API", || {
        let response = put(cluster, member, "/big/first", "0");
        (response.status == 200).then_some(response)
    });
    let mut last = first;
    for key in 0.. {
        let response = put(cluster, member, &format!("/big/{key}"), "0");
        if response.status != 200 {
            assert_eq!(response.status, 429, "{response:?}");
            assert_eq!(response.at("/error"), "etcdserver: mvcc: database space exceeded");
            assert!((12..20).contains(&key), "{key}");
            break;
        }
        last = response;
    }
    last.at("/header/revision").as_str().expect("a revision").to_owned()
}

fn alarms(cluster: &Cluster, member: usize) -> Value {
    cluster.post_v3(member, "maintenance/alarm", &json!({"action": "GET"})).ok().at("/alarms")
}

/// Deletes the keys, and the history that still has them.
fn free_space(cluster: &Cluster, member: usize) {
    let keys = json!({"key": base64("/big/"), "range_end": base64("/big0")});
    let revision = cluster.post_v3(member, "kv/deleterange", &keys).ok().at("/header/revision");
    cluster.post_v3(member, "kv/compaction", &json!({"revision": revision})).ok();
}

#[test]
#[ignore = "slow"]
fn nospace_alarm_clears_after_delete_and_compaction() {
    let mut cluster = Cluster::new(1).with_flags(QUOTA).launch();
    let lease = wait_for("the cluster serves the v3 API", || {
        let response = cluster.post_v3(0, "lease/grant", &json!({"TTL": 600}));
        (response.status == 200).then(|| response.at("/ID").as_str().expect("an ID").to_owned())
    });
    put(&cluster, 0, "/small/leased", &lease).ok();
    let revision = fill(&cluster, 0);
    wait_until("there is an alarm", || alarms(&cluster, 0).as_array().is_some());
    assert_eq!(cluster.get(0, "/health").status, 503);
    wait_until("the log names what takes the memory", || {
        let log = cluster.process(0).log();
        log.contains("of its limit, -quota-backend-bytes; most space is taken by /big/ (")
    });

    // The alarm survives a restart, and so does the fact that no client raised it.
    cluster.kill(0);
    cluster.start(0);
    cluster.await_ready();
    assert_eq!(put(&cluster, 0, "/big/more", "0").status, 429);
    cluster.post_v3(0, "lease/revoke", &json!({"ID": lease})).ok();
    cluster.post_v3(0, "kv/compaction", &json!({"revision": revision})).ok();
    // The API servers of Kubernetes write this key before each compaction.
    let key = json!({"key": base64("compact_rev_key"), "value": base64("17")});
    cluster.post_v3(0, "kv/txn", &json!({"success": [{"request_put": key}]})).ok();
    free_space(&cluster, 0);
    wait_until("writes are accepted again", || put(&cluster, 0, "/big/again", "0").status == 200);
    assert_eq!(alarms(&cluster, 0), Value::Null);
    cluster.get(0, "/health").ok();
}

/// The delay is a lower bound, so a slow machine cannot fail this test.
#[test]
#[ignore = "slow"]
fn nospace_alarm_stays_long_enough_for_an_operator_to_disarm_it() {
    let cluster = Cluster::new(1).with_flags(QUOTA).launch();
    fill(&cluster, 0);
    wait_until("there is an alarm", || alarms(&cluster, 0).as_array().is_some());
    let full_at = Instant::now();
    free_space(&cluster, 0);
    wait_until("the alarm clears", || alarms(&cluster, 0) == Value::Null);
    assert!(full_at.elapsed() >= Duration::from_secs(3));
}

#[test]
#[ignore = "slow"]
fn nospace_alarm_of_a_down_member_clears_too() {
    let mut cluster = Cluster::new(3).with_flags(QUOTA).launch();
    let leader = cluster.leader();
    let full = (leader + 1) % 3;
    fill(&cluster, full);
    wait_until("there is an alarm", || alarms(&cluster, leader).as_array().is_some());
    cluster.kill(full);
    free_space(&cluster, leader);
    wait_until("writes are accepted again", || put(&cluster, leader, "/a", "0").status == 200);
}

#[test]
fn alarm_raised_by_a_client_stays_until_deactivated() {
    let cluster = Cluster::started(1);
    wait_until("the cluster serves the v3 API", || put(&cluster, 0, "/a", "0").status == 200);
    let id = cluster.post_v3(0, "maintenance/status", &json!({})).ok().at("/header/member_id");
    let change = |action: &str| {
        let request = json!({"action": action, "memberID": id, "alarm": "NOSPACE"});
        cluster.post_v3(0, "maintenance/alarm", &request).ok();
    };
    change("ACTIVATE");
    for _ in 0..20 {
        assert_eq!(put(&cluster, 0, "/a", "0").status, 429);
    }
    change("DEACTIVATE");
    put(&cluster, 0, "/a", "0").ok();
}

#[test]
fn write_larger_than_the_quota_is_refused_by_an_empty_store() {
    let cluster = Cluster::new(1).with_flags(&["-quota-backend-bytes", "40000"]).launch();
    assert_eq!(put(&cluster, 0, "/big/a", "0").status, 429);
    cluster.post_v3(0, "kv/put", &json!({"key": base64("/small")})).ok();
    assert_eq!(alarms(&cluster, 0), Value::Null);
}

#[test]
#[ignore = "slow"]
fn member_with_a_lower_quota_raises_the_alarm_for_writes_through_another() {
    let mut cluster = Cluster::new(2);
    cluster.start(0);
    cluster.start_with_args(
        1,
        &["-initial-cluster", &cluster.initial_cluster(), "-quota-backend-bytes", "40000"],
    );
    cluster.await_ready();
    put(&cluster, 0, "/big/a", "0").ok();
    wait_until("there is an alarm", || alarms(&cluster, 0).as_array().is_some());
    assert_eq!(put(&cluster, 0, "/big/b", "0").status, 429);
    free_space(&cluster, 0);
    wait_until("writes are accepted again", || put(&cluster, 0, "/a", "0").status == 200);
}

#[test]
fn reported_size_falls_after_one_deletion_and_one_compaction() {
    let cluster = Cluster::new(1).with_flags(QUOTA).launch();
    fill(&cluster, 0);
    free_space(&cluster, 0);
    let size = cluster.post_v3(0, "maintenance/status", &json!({})).ok().at("/dbSize");
    let size: u64 = size.as_str().expect("a size").parse().expect("a number");
    assert!(size < 50_000, "{size}");
}

#[test]
fn compaction_after_a_cleanup_does_not_fill_the_store_again() {
    let cluster = Cluster::new(1).with_flags(QUOTA).launch();
    fill(&cluster, 0);
    free_space(&cluster, 0);
    wait_until("the alarm is disarmed", || put(&cluster, 0, "/small", "0").status == 200);
    let revision = put(&cluster, 0, "/small", "0").ok().at("/header/revision");
    cluster.post_v3(0, "kv/compaction", &json!({"revision": revision})).ok();
    put(&cluster, 0, "/small", "0").ok();
}

#[test]
fn physical_compaction_responds_once_the_history_is_freed() {
    let cluster = Cluster::started(3);
    wait_until("the cluster serves the v3 API", || put(&cluster, 0, "/big", "0").status == 200);
    for member in 0..3 {
        let revisions =
            (0..10).map(|_| put(&cluster, member, "/big", "0").ok().at("/header/revision"));
        let request = json!({"revision": Vec::from_iter(revisions).last(), "physical": true});
        cluster.post_v3(member, "kv/compaction", &request).ok();
        let size =
            cluster.post_v3(member, "maintenance/status", &json!({})).ok().at("/dbSizeInUse");
        assert!(number(&size) < 150_000, "{size}");
    }
}
