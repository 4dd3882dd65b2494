//! Tests that the limits follow a small volume, and that clients can empty it.

use std::fs;

use serde_json::json;

use crate::support::client::TestResponse;
use crate::support::cluster::Cluster;
use crate::support::sandbox;
use crate::support::v3_client::base64;
use crate::support::wait::wait_until;

/// A cluster whose members have volumes of these sizes, in MiB.
fn cluster_on(volumes: &[u64], flags: &[&str]) -> Cluster {
    let cluster = Cluster::new(volumes.len()).with_flags(flags);
    for (member, size) in volumes.iter().enumerate() {
        let disk = cluster.data_dir(member);
        fs::create_dir(&disk).expect("a directory is created");
        sandbox::sh(&format!("mount -t tmpfs -o size={size}m,mode=700 none {}", disk.display()));
    }
    cluster
}

/// Writes about 1 MiB.
fn put(cluster: &Cluster, member: usize, key: usize) -> TestResponse {
    let (key, value) = (base64(&format!("k{key:04}")), "AAAA".repeat(350_000));
    let body = format!(r#"{{"key":"{key}","value":"{value}"}}"#);
    let url = cluster.url(member, "/v3/kv/put");
    cluster.client.post_json(&url, &body).expect("every write gets a response")
}

fn reported_quota(cluster: &Cluster) -> u64 {
    let quota = cluster.post_v3(0, "maintenance/status", &json!({})).ok().at("/dbSizeQuota");
    quota.as_str().expect("a quota").parse().expect("a number")
}

#[test]
#[ignore = "needs root"]
fn default_quota_fits_the_volume_but_spares_a_larger_store() {
    if !sandbox::enter(&["--mount"], &["mount"]) {
        return;
    }
    let mut cluster = cluster_on(&[500], &[]).launch();
    assert_eq!(reported_quota(&cluster), 125 << 20);
    cluster.kill(0);
    cluster.start_with_args(0, &["-quota-backend-bytes=6000000000"]);
    cluster.await_ready();
    for key in 0..128 {
        wait_until("a write is accepted", || put(&cluster, 0, key).status == 200);
    }
    assert_eq!(reported_quota(&cluster), 180 << 20, "the disk is nearer than the quota");
    cluster.kill(0);
    cluster.start(0);
    cluster.await_ready();
    put(&cluster, 0, 128).ok();
    assert!((130..=500).contains(&(reported_quota(&cluster) >> 20)));
}

#[test]
#[ignore = "needs root"]
fn member_works_on_128_mib_and_defrag_reports_the_freed_space() {
    if !sandbox::enter(&["--mount"], &["mount"]) {
        return;
    }
    let cluster = cluster_on(&[128], &[]).launch();
    wait_until("a write is accepted", || put(&cluster, 0, 0).status == 200);
    for _ in 0..8 {
        let revisions: Vec<_> =
            (0..20).map(|key| put(&cluster, 0, key % 2).ok().at("/header/revision")).collect();
        cluster.post_v3(0, "kv/compaction", &json!({"revision": revisions.last()})).ok();
        cluster.post_v3(0, "maintenance/defragment", &json!({})).ok();
        let size = cluster.post_v3(0, "maintenance/status", &json!({})).ok().at("/dbSize");
        assert!(
            size.as_str().and_then(|it| it.parse().ok()).is_some_and(|it: u64| it < 3 << 20),
            "{size}"
        );
    }
}

/// Fills the volumes, and restarts all members. Then deleting the older keys must free space.
fn check_recovery(volumes: &[u64]) {
    if !sandbox::enter(&["--mount"], &["mount"]) {
        return;
    }
    let mut cluster = cluster_on(volumes, &["-quota-backend-bytes=-1"]).launch();
    let mut keys = 0;
    let mut write = |cluster: &Cluster| {
        let response = put(cluster, cluster.leader(), keys);
        keys += usize::from(response.status == 200);
        response
    };
    wait_until("a write is accepted", || write(&cluster).status == 200);
    let is_full = |response: TestResponse| response.body.contains("no space");
    assert!((0..1000).any(|_| is_full(write(&cluster))), "the volumes do not fill");
    cluster.kill_all();
    for member in 0..volumes.len() {
        // Another program takes the rest.
        let filler = cluster.data_dir(member).join("filler");
        sandbox::sh(&format!("cat /dev/zero > {} 2> /dev/null || true", filler.display()));
    }
    cluster.start_and_await_all();

    let older = json!({"key": base64("k"), "range_end": base64(&format!("k{:04}", keys - 10))});
    let revision = cluster.post_v3(0, "kv/deleterange", &older).ok().at("/header/revision");
    cluster.post_v3(0, "kv/compaction", &json!({"revision": revision})).ok();
    for member in 0..volumes.len() {
        let maps = format!("/proc/{}/maps", cluster.process(member).id());
        wait_until("the deleted values are unmapped", || {
            let maps = fs::read_to_string(&maps).expect("the member runs");
            maps.matches(".seg").count() <= 4 && !maps.contains(".seg (deleted)")
        });
        wait_until("writes are accepted again", || put(&cluster, member, keys).status == 200);
    }
    let all = json!({"key": base64("k"), "range_end": base64("l"), "count_only": true});
    assert_eq!(cluster.post_v3(0, "kv/range", &all).ok().at("/count"), "11");
}

#[test]
#[ignore = "needs root"]
fn deletion_and_compaction_free_a_full_disk_after_a_restart() {
    check_recovery(&[360]);
}

#[test]
#[ignore = "needs root"]
fn deletion_and_compaction_free_the_full_disks_of_a_cluster() {
    check_recovery(&[360, 400]);
}
