//! Tests that a member among etcd votes only after its hash has matched, and that a member whose
//! keys differ stops only itself.

use std::fs;
use std::path::Path;

use serde_json::json;

use crate::support::certificates::TestCa;
use crate::support::cluster::Cluster;
use crate::support::etcd;
use crate::support::mixed::{Kind, MixedCluster};
use crate::support::v3_client::base64;

/// All three corruption checks of etcd. Without a snapshot, 3.5 asks no peer at its start.
const ALL_CHECKS: [&str; 5] = [
    "--experimental-initial-corrupt-check=true",
    "--experimental-corrupt-check-time=500ms",
    "--experimental-compact-hash-check-enabled=true",
    "--experimental-compact-hash-check-time=500ms",
    "--snapshot-count=3",
];

const VALUE: &str = "a value that is easy to find";

fn put(mixed: &mut MixedCluster, key: &str) -> serde_json::Value {
    let request = json!({"key": base64(key), "value": base64(VALUE)});
    mixed.call(0, "kv/put", &request)["header"]["revision"].clone()
}

/// Waits until a member's log has `text` once more than it has now, or at all.
fn await_log(mixed: &mut MixedCluster, slot: usize, text: &str, is_new: bool) {
    let file = mixed.cluster.process(slot).log_file();
    let count = || fs::read_to_string(&file).unwrap_or_default().matches(text).count();
    let before = if is_new { count() } else { 0 };
    mixed.wait_for(text, |_| (count() > before).then_some(()).ok_or_else(|| "not logged".into()));
}

/// The status and the body of `/members/hashkv`.
fn peer_hash(mixed: &MixedCluster, slot: usize) -> (u16, String) {
    let url = format!("{}/members/hashkv", mixed.cluster.peer_url(slot));
    let response = mixed.cluster.client.get_with_body(&url, "{}");
    response.map_or_else(|error| (0, error.to_string()), |it| (it.status, it.body))
}

#[test]
#[ignore = "needs etcd 3.5"]
fn all_checks_of_etcd_pass_beside_quorate() {
    assert_all_checks_pass(&etcd::server_3(5));
}

#[test]
#[ignore = "needs etcd 3.6"]
fn all_checks_of_etcd_3_6_pass_beside_quorate() {
    assert_all_checks_pass(&etcd::server_3(6));
}

#[test]
#[ignore = "needs etcd 3.7"]
fn all_checks_of_etcd_3_7_pass_beside_quorate() {
    assert_all_checks_pass(&etcd::server_3(7));
}

fn assert_all_checks_pass(etcd: &Path) {
    let mut mixed = MixedCluster::start(etcd, 3, &ALL_CHECKS);
    put(&mut mixed, "a");
    mixed.take_over(2);
    mixed.await_all();
    mixed.move_leader(0);
    // A key must remain: without any, etcd's periodic check can fail among etcd alone.
    for is_deletion in [false, true] {
        let mut revision = put(&mut mixed, "gone");
        if is_deletion {
            let deleted = mixed.call(0, "kv/deleterange", &json!({"key": base64("gone")}));
            revision = deleted["header"]["revision"].clone();
        }
        mixed.call(0, "kv/compaction", &json!({"revision": revision, "physical": true}));
        for _ in 0..2 {
            await_log(&mut mixed, 0, "finished compaction hash check", true);
        }
    }
    put(&mut mixed, "b");
    mixed.wait_for("Quorate responds as etcd does", |mixed| {
        let [etcd, quorate] = [0, 2].map(|slot| peer_hash(mixed, slot));
        (etcd == quorate && etcd.0 == 200)
            .then_some(())
            .ok_or_else(|| format!("{etcd:?} {quorate:?}"))
    });
    await_log(&mut mixed, 0, r#""number-of-peers-checked":2"#, true);
    mixed.cluster.terminate(1);
    mixed.restart(1);
    mixed.await_all();
    mixed.assert_equal();
}

#[test]
#[ignore = "needs etcd 3.5"]
fn member_with_other_keys_stops_only_itself() {
    assert_corrupt_member_stops(&etcd::server_3(5));
}

#[test]
#[ignore = "needs etcd 3.6"]
fn member_with_other_keys_than_etcd_3_6_stops_only_itself() {
    assert_corrupt_member_stops(&etcd::server_3(6));
}

#[test]
#[ignore = "needs etcd 3.7"]
fn member_with_other_keys_than_etcd_3_7_stops_only_itself() {
    assert_corrupt_member_stops(&etcd::server_3(7));
}

fn assert_corrupt_member_stops(etcd: &Path) {
    let mut mixed = MixedCluster::start(etcd, 3, &ALL_CHECKS);
    put(&mut mixed, "a");
    mixed.await_all();
    mixed.move_leader(0);
    mixed.cluster.terminate(2);
    let path = mixed.cluster.data_dir(2).join("member/snap/db");
    let mut database = fs::read(&path).expect("etcd has a database");
    for at in 0..database.len() {
        if database[at..].starts_with(VALUE.as_bytes()) {
            database[at] = b'A';
        }
    }
    fs::write(&path, database).expect("the database is written");
    let mut unchecked = mixed.command(2, Kind::Quorate);
    unchecked.args(["-migrate-from-etcd", "-strict-reconfig-check=false"]);
    mixed.cluster.start_with(2, unchecked);

    await_log(&mut mixed, 2, "this member is out of service: its keys differ", false);
    let read = mixed.try_call(2, "kv/range", &json!({"key": base64("a")}));
    assert!(read.as_ref().is_err_and(|error| error.contains("out of service")), "{read:?}");
    assert_eq!(peer_hash(&mixed, 2).0, 503);
    for _ in 0..2 {
        await_log(&mut mixed, 0, "finished peer corruption check", true);
    }
    // This member passes its initial check, and Quorate still votes meanwhile.
    mixed.cluster.terminate(1);
    put(&mut mixed, "b");
    mixed.restart(1);
    mixed.await_member(1);
    mixed.cluster.kill(2);
    mixed.assert_equal();
}

#[test]
#[ignore = "needs etcd 3.5"]
fn joining_member_is_promoted_after_its_hash_has_matched() {
    assert_promotion_follows_hash_check(&etcd::server_3(5));
}

#[test]
#[ignore = "needs etcd 3.6"]
fn member_joining_etcd_3_6_is_promoted_after_its_hash_has_matched() {
    assert_promotion_follows_hash_check(&etcd::server_3(6));
}

#[test]
#[ignore = "needs etcd 3.7"]
fn member_joining_etcd_3_7_is_promoted_after_its_hash_has_matched() {
    assert_promotion_follows_hash_check(&etcd::server_3(7));
}

fn assert_promotion_follows_hash_check(etcd: &Path) {
    let ca = TestCa::new("all");
    let cluster = Cluster::new(2).with_tls_by(&ca, "");
    // etcd checks the address that a peer connects from.
    ca.issue(&[cluster.host(), "127.0.0.1"]).write(cluster.dir(), "member");
    let mut mixed = MixedCluster::start_on(cluster, etcd);
    put(&mut mixed, "a");
    mixed.enable_auth();
    ca.issue_for_user("root").write(mixed.cluster.dir(), "root");
    let file = |name: &str| mixed.cluster.dir().join(name).display().to_string();
    let [certificate, key] = ["root.pem", "root.key"].map(file);
    for login in [
        &["-user", "root:root"][..],
        &["-client-cert-file", &certificate, "-client-key-file", &key],
    ] {
        let slot = mixed.join(login);
        let log = mixed.cluster.process(slot).log();
        let [matched, promoted] =
            ["match at revision", "asks for its promotion"].map(|it| log.rfind(it));
        assert!(matched.is_some() && matched < promoted, "{log}");
        assert!(!log.contains("root:root"), "{log}");
        mixed.assert_equal();
        mixed.remove(slot);
    }

    let slot = mixed.add_learner(Kind::Quorate);
    await_log(&mut mixed, slot, "run 'etcdctl member promote", false);
    let status = mixed.call(0, "cluster/member/list", &json!({}));
    assert!(status.to_string().contains(r#""isLearner":true"#), "{status}");
    mixed.promote(slot);
}

#[test]
#[ignore = "needs etcd 3.5"]
fn quorate_leader_promotes_no_learner_whose_hash_has_not_matched() {
    let etcd = etcd::server_3(5);
    let mut mixed = MixedCluster::start(&etcd, 3, &[]);
    put(&mut mixed, "a");
    for slot in [0, 1] {
        mixed.take_over(slot);
        mixed.await_all();
    }
    mixed.cluster.kill(2);
    let slot = mixed.add_learner(Kind::Quorate);
    await_log(&mut mixed, slot, "cannot compare its hash", false);
    let request = json!({"ID": mixed.id(slot)});
    let refused = mixed.try_call(0, "cluster/member/promote", &request);
    assert!(refused.as_ref().is_err_and(|error| error.contains("in sync")), "{refused:?}");
    mixed.restart(2);
    mixed.promote(slot);

    // With no etcd left, Quorate members compare with each other.
    mixed.remove(2);
    mixed.join(&[]);
    mixed.assert_equal();
}
