//! Tests members that repair damaged files, alone and from their peers.

use std::fs;

use serde_json::json;

use crate::support::cluster::Cluster;
use crate::support::corruption::{assert_verified, await_repaired, files_in, overwrite};
use crate::support::refusal::run;
use crate::support::v3_client::base64;
use crate::support::wait::wait_until;

const KEYS: [&str; 3] = ["a", "b", "c"];

/// Values of this length go into a segment.
const VALUE_LEN: usize = 100_000;

/// A stopped cluster, in which only segments have the values. Each value repeats its key.
fn stopped_cluster(size: usize, flags: &[&str]) -> Cluster {
    let flags = [&["-snapshot-count", "40"], flags].concat();
    let mut cluster = Cluster::new(size).with_flags(&flags).launch();
    for key in KEYS {
        let put = json!({"key": base64(key), "value": base64(&key.repeat(VALUE_LEN))});
        wait_until("the key is written", || cluster.post_v3(0, "kv/put", &put).status == 200);
    }
    for _ in 0..40 {
        cluster.put(0, "/filler", "x");
    }
    for member in 0..size {
        cluster.await_log(member, "saved a snapshot");
    }
    cluster.kill_all();
    for member in 0..size {
        damage(&cluster, member, "wal", "c", 1);
    }
    cluster
}

/// Zeroes `len` bytes from the start of a key's value, in each file that has it.
fn damage(cluster: &Cluster, member: usize, dir: &str, key: &str, len: usize) {
    let start = key.repeat(20);
    let hits = files_in(cluster, member, dir).into_iter().filter_map(|file| {
        let at = fs::read(&file).ok()?.windows(20).position(|it| it == start.as_bytes())?;
        overwrite(&file, at, &vec![0; len]);
        Some(())
    });
    assert!(hits.count() > 0, "no file in {dir} has the value of {key}");
}

/// Waits for the right values. A member may fail a read meanwhile, but only as unavailable.
fn assert_values(cluster: &Cluster, keys: &[&str]) {
    for (member, key) in
        cluster.running().into_iter().flat_map(|m| keys.iter().map(move |k| (m, k)))
    {
        wait_until("the value is served", || {
            let response = cluster.post_v3(member, "kv/range", &json!({"key": base64(key)}));
            let is_right = response.at("/kvs/0/value") == base64(&key.repeat(VALUE_LEN));
            assert!(is_right || response.status == 503, "{key}: status {}", response.status);
            is_right
        });
    }
}

fn start_and_repair(cluster: &mut Cluster) {
    cluster.start_and_await_all();
    await_repaired(cluster);
}

fn assert_repaired(mut cluster: Cluster, keys: &[&str]) {
    assert_values(&cluster, keys);
    await_repaired(&cluster);
    assert_verified(&mut cluster);
}

#[test]
#[ignore = "slow"]
fn three_members_that_cannot_start_repair_each_other() {
    // The longer damage reaches the checksum too.
    for len in [1, VALUE_LEN + 2] {
        let mut cluster = stopped_cluster(3, &[]);
        for (member, key) in KEYS.iter().enumerate() {
            damage(&cluster, member, "segments", key, len);
        }
        start_and_repair(&mut cluster);
        for member in 0..3 {
            cluster.await_log(member, "repair: fetched");
            assert!(cluster.metric(member, "quorate_repairs_total") >= Some(1.0));
        }
        assert_repaired(cluster, &KEYS);
    }
}

#[test]
#[ignore = "slow"]
fn running_members_repair_the_values_that_clients_read() {
    let mut cluster = stopped_cluster(3, &["-corrupt-check=false"]);
    start_and_repair(&mut cluster);
    for (member, key) in KEYS.iter().enumerate() {
        damage(&cluster, member, "segments", key, 1);
    }
    assert_values(&cluster, &KEYS);
    assert!((0..3).all(|member| !cluster.process(member).log().contains("for a repair")));
    assert_repaired(cluster, &KEYS);
}

#[test]
#[ignore = "slow"]
fn entry_and_failed_page_fault_are_repaired_without_a_restart() {
    let mut cluster = stopped_cluster(3, &["-corrupt-check=false"]);
    start_and_repair(&mut cluster);
    let leader = cluster.leader();
    let follower = (leader + 1) % 3;
    damage(&cluster, follower, "segments", "a", 1);
    let value = base64(&"a".repeat(VALUE_LEN));
    let txn = json!({
        "compare": [{"key": base64("a"), "target": "VALUE", "value": value}],
        "failure": [{"request_delete_range": {"key": base64("b")}}],
    });
    assert_eq!(cluster.post_v3(leader, "kv/txn", &txn).at("/succeeded"), true);
    cluster.await_log(follower, "repair: fetched");
    wait_until("the follower has applied the transaction", || {
        cluster.post_v3(follower, "kv/range", &json!({"key": base64("b")})).status == 200
    });
    await_repaired(&cluster);
    assert!(!cluster.process(follower).log().contains("restarting for a repair"));

    for segment in files_in(&cluster, follower, "segments") {
        fs::write(segment, "").expect("the segment is truncated");
    }
    let range = json!({"key": base64("a")}).to_string();
    let response = cluster.client.post_json(&cluster.url(follower, "/v3/kv/range"), &range);
    assert!(!response.is_ok_and(|it| it.status == 200));
    await_repaired(&cluster);
    assert!(!cluster.process(follower).log().contains("restarting for a repair"));
    assert_repaired(cluster, &KEYS);
}

#[test]
#[ignore = "slow"]
fn single_member_writes_lost_and_damaged_files_again() {
    let mut cluster = stopped_cluster(1, &["-corrupt-check-time", "1s"]);
    start_and_repair(&mut cluster);
    for dir in ["segments", "snapshots"] {
        let before = cluster.metric(0, "quorate_repairs_total");
        fs::remove_dir_all(cluster.member_file(0, dir)).expect("the directory is removed");
        wait_until("a repair", || cluster.metric(0, "quorate_repairs_total") > before);
        await_repaired(&cluster);
    }
    overwrite(&cluster.member_file(0, "identity"), 20, b"damaged");
    cluster.await_log(0, "repaired member/identity");
    cluster.put(0, "/after", "the repair");
    assert_repaired(cluster, &KEYS);
}

#[test]
#[ignore = "slow"]
fn single_member_names_a_lost_key_and_recovers_once_it_is_compacted() {
    let mut cluster = stopped_cluster(1, &[]);
    start_and_repair(&mut cluster);
    damage(&cluster, 0, "segments", "a", 1);
    assert_eq!(cluster.post_v3(0, "kv/range", &json!({"key": base64("a")})).status, 503);
    cluster.await_log(0, r#"has an intact value of "a""#);
    cluster.post_v3(0, "kv/deleterange", &json!({"key": base64("a")})).ok();
    let revision = cluster.post_v3(0, "kv/put", &json!({"key": "eA=="})).at("/header/revision");
    cluster.post_v3(0, "kv/compaction", &json!({"revision": revision})).ok();
    assert_repaired(cluster, &KEYS[1..]);
}

#[test]
#[ignore = "slow"]
fn single_member_reads_its_values_again_after_failed_page_faults() {
    let mut cluster = stopped_cluster(1, &[]);
    start_and_repair(&mut cluster);
    let read = |path| (fs::read(&path).expect("the segment is read"), path);
    let segments: Vec<_> = files_in(&cluster, 0, "segments").into_iter().map(read).collect();
    for (_, path) in &segments {
        fs::write(path, "").expect("the segment is truncated");
    }
    assert_eq!(cluster.post_v3(0, "kv/range", &json!({"key": base64("a")})).status, 503);
    cluster.put(0, "/other", "keys are served");
    for (content, path) in &segments {
        fs::write(path, content).expect("the segment is restored");
    }
    assert_repaired(cluster, &KEYS);
}

#[test]
#[ignore = "slow"]
fn start_without_an_intact_copy_is_refused_with_the_key() {
    let cluster = stopped_cluster(1, &[]);
    damage(&cluster, 0, "segments", "b", 1);
    let exit = run(cluster.command(0));
    assert_eq!(exit.status, Some(1), "{exit:?}");
    for text in [r#"the damaged value of "b""#, "quorate salvage"] {
        assert!(exit.output.contains(text), "{text}: {exit:?}");
    }
}
