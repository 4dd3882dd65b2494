//! Tests that a member catches up from a snapshot with v3 data, whichever of etcd and Quorate sends
//! or receives it. A member that cannot hold the snapshot fails as a learner.

use std::fs;

use serde_json::json;

use crate::support::dataset::Dataset;
use crate::support::etcd;
use crate::support::mixed::{FREQUENT_SNAPSHOTS, Kind, MixedCluster};
use crate::support::v3_client::{base64, number};

#[test]
#[ignore = "needs etcd 3.5"]
fn snapshots_carry_v3_data_to_and_from_3_5() {
    send_in_all_directions(5);
}

#[test]
#[ignore = "needs etcd 3.6"]
fn snapshots_carry_v3_data_to_and_from_3_6() {
    send_in_all_directions(6);
}

#[test]
#[ignore = "needs etcd 3.7"]
fn snapshots_carry_v3_data_to_and_from_3_7() {
    send_in_all_directions(7);
}

#[test]
#[ignore = "needs etcd 3.5"]
fn learner_exits_if_the_snapshot_exceeds_its_quota() {
    let etcd = etcd::server_3(5);
    let mut mixed = MixedCluster::start(&etcd, 1, &FREQUENT_SNAPSHOTS);
    fill(&mut mixed);
    mixed.joining_flags = vec!["--quota-backend-bytes=1000000".to_owned()];
    let learner = mixed.add_learner(Kind::Quorate);
    let status = mixed.cluster.process(learner).wait();
    let log = mixed.cluster.process(learner).log();
    assert_eq!(status.code(), Some(1), "{log}");
    assert!(log.contains("but -quota-backend-bytes allows"), "{log}");
    assert_eq!(snapshot_files(&mixed, learner), [""; 0]);
    mixed.cluster.mark_exited(learner);
    mixed.call(0, "kv/put", &json!({"key": base64("after")}));
    mixed.assert_equal();
}

/// etcd → Quorate → Quorate → etcd, with one or two members at a time.
fn send_in_all_directions(minor: u16) {
    let etcd = etcd::server_3(minor);
    let mut mixed = MixedCluster::start(&etcd, 1, &FREQUENT_SNAPSHOTS);
    let data = fill(&mut mixed);
    let mut leader = 0;
    for kind in [Kind::Quorate, Kind::Quorate, Kind::Etcd] {
        compact_at_deletion(&mut mixed, leader);
        let follower = mixed.add(kind);
        let log = mixed.cluster.process(follower).log();
        let installed =
            if kind == Kind::Etcd { "applied snapshot" } else { "installed a snapshot" };
        assert!(log.contains(installed), "{log}");
        // For the compacted revision itself, etcd reports the hash from before the compaction.
        mixed.call(leader, "kv/put", &json!({"key": base64("after")}));
        mixed.assert_equal();
        if kind == Kind::Quorate {
            let files = snapshot_files(&mixed, follower);
            assert!(files.iter().all(|name| !name.starts_with("etcd")), "{files:?}");
        }

        mixed.cluster.kill(follower);
        mixed.restart(follower);
        mixed.await_all();
        mixed.assert_equal();
        data.assert_stored(&mixed.url(follower));
        mixed.remove(leader);
        leader = follower;
    }
}

/// Writes more than one chunk of data, a lease, a user, and enough entries to truncate the log.
fn fill(mixed: &mut MixedCluster) -> Dataset {
    let mut data = Dataset::new("data", 6 << 20);
    data.write_all(&mixed.url(0));
    mixed.call(0, "lease/grant", &json!({"ID": 7, "TTL": 3600}));
    mixed.call(0, "auth/role/add", &json!({"name": "reader"}));
    mixed.call(0, "auth/user/add", &json!({"name": "alice", "password": "secret"}));
    mixed.call(0, "auth/user/grant", &json!({"user": "alice", "role": "reader"}));
    for number in 0..260 {
        let key = base64(&format!("key{}", number % 20));
        mixed.call(0, "kv/put", &json!({"key": key, "lease": 7}));
    }
    data
}

fn compact_at_deletion(mixed: &mut MixedCluster, slot: usize) {
    let key = json!({"key": base64("deleted")});
    mixed.call(slot, "kv/put", &key);
    let revision = number(&mixed.call(slot, "kv/deleterange", &key)["header"]["revision"]);
    mixed.call(slot, "kv/compaction", &json!({"revision": revision}));
}

fn snapshot_files(mixed: &MixedCluster, slot: usize) -> Vec<String> {
    let files = fs::read_dir(mixed.cluster.member_file(slot, "snapshots"));
    let files = files.expect("the member has snapshots").flatten();
    files.map(|file| file.file_name().to_string_lossy().into_owned()).collect()
}
