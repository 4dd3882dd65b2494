//! A member works as learner, follower and leader beside real etcd with v3 data, and keeps the way
//! back open until the operator finishes the migration.
//!
//! The tests pass too if `QUORATE_ETCD_3_5` names etcd 3.6.

use std::collections::BTreeMap;
use std::fs;

use serde_json::{Value, json};

use crate::releases::upgrade::previous_binary;
use crate::support::etcd;
use crate::support::layout::make_legacy;
use crate::support::mixed::{Kind, MixedCluster};
use crate::support::v3_client::{base64, number};

/// Otherwise etcd refuses to add a member until all have been connected for five seconds.
const FLAGS: [&str; 1] = ["--strict-reconfig-check=false"];

fn start(size: usize) -> MixedCluster {
    MixedCluster::start(&etcd::server_3(5), size, &FLAGS)
}

/// `/version` on the peer port of a member.
fn versions(mixed: &MixedCluster, slot: usize) -> Result<Value, String> {
    let url = format!("{}/version", mixed.cluster.peer_url(slot));
    let response = mixed.cluster.client.get(&url).map_err(|error| error.to_string())?;
    serde_json::from_str(&response.body).map_err(|error| error.to_string())
}

fn await_cluster_version(mixed: &mut MixedCluster, slot: usize, wanted: &[&str]) -> String {
    mixed.wait_for("the cluster has its version", |mixed| {
        let versions = versions(mixed, slot)?;
        let version = versions["etcdcluster"].as_str().filter(|version| wanted.contains(version));
        version.map(str::to_owned).ok_or_else(|| versions.to_string())
    })
}

fn put(mixed: &mut MixedCluster, slot: usize, key: &str) {
    mixed.call(slot, "kv/put", &json!({"key": base64(key), "value": base64("v")}));
}

fn finish(mixed: &MixedCluster, slot: usize) -> Result<(), String> {
    let url = mixed.cluster.url(slot, "/quorate/migration/finish");
    let response = mixed
        .cluster
        .client
        .post_json(&url, r#"{"confirm":true}"#)
        .map_err(|error| error.to_string())?;
    if response.status == 200 { Ok(()) } else { Err(response.body) }
}

/// Promotes a learner through the member in `via`.
fn promote(mixed: &mut MixedCluster, learner: usize, via: usize) {
    let request = json!({"ID": mixed.id(learner)});
    let response = mixed.call(via, "cluster/member/promote", &request);
    let members = response["members"].as_array().expect("the response lists the members");
    assert!(members.iter().all(|member| member["isLearner"] != true), "{response}");
    mixed.await_member(learner);
}

#[test]
#[ignore = "needs etcd 3.5"]
fn followers_serve_leases_and_reads_under_either_kind_of_leader() {
    let mut mixed = start(1);
    let quorate = mixed.add(Kind::Quorate);
    for (id, leader, follower) in [(1, 0, quorate), (2, quorate, 0)] {
        mixed.move_leader(leader);
        let key = base64(&format!("key{id}"));
        mixed.call(follower, "lease/grant", &json!({"ID": id, "TTL": 600}));
        mixed.call(leader, "kv/put", &json!({"key": key, "lease": id}));
        assert_eq!(mixed.call(follower, "kv/range", &json!({"key": key}))["count"], "1");
        let renewed = mixed.call(follower, "lease/keepalive", &json!({"ID": id}));
        assert_eq!(number(&renewed["result"]["TTL"]), 600, "{renewed}");
        let lease = mixed.call(follower, "lease/timetolive", &json!({"ID": id, "keys": true}));
        assert_eq!((number(&lease["grantedTTL"]), &lease["keys"]), (600, &json!([key])), "{lease}");
        assert_eq!(mixed.call(follower, "lease/timetolive", &json!({"ID": 99}))["TTL"], "-1");

        mixed.call(follower, "lease/grant", &json!({"ID": 50 + id, "TTL": 1}));
        mixed.wait_for("the short lease expires", |mixed| {
            let leases = mixed.try_call(follower, "lease/leases", &json!({}))?;
            let count = leases["leases"].as_array().map_or(0, Vec::len);
            if count == id { Ok(()) } else { Err(leases.to_string()) }
        });
    }
    mixed.assert_equal();
}

#[test]
#[ignore = "needs etcd 3.5"]
fn follower_forwards_promotion_with_token_to_the_other_kind_of_leader() {
    let mut mixed = start(2);
    let quorate = mixed.add(Kind::Quorate);
    mixed.enable_auth();
    mixed.remove(1);
    for (leader, follower, kind) in [(quorate, 0, Kind::Etcd), (0, quorate, Kind::Quorate)] {
        mixed.move_leader(leader);
        let learner = mixed.add_learner(kind);
        let id = mixed.id(learner);
        let second = json!({"peerURLs": [mixed.url(0)], "isLearner": true});
        let refusal = mixed.try_call(quorate, "cluster/member/add", &second).unwrap_err();
        assert!(refusal.contains("too many learner"), "{refusal}");
        if leader == quorate {
            let id = id.as_str().unwrap_or_default();
            let url = format!("{}/members/promote/{id}", mixed.cluster.peer_url(quorate));
            let anonymous = mixed.cluster.client.post_bytes(&url, &BTreeMap::new(), b"").unwrap();
            assert_eq!(anonymous.status, 401, "{anonymous:?}");
        }
        promote(&mut mixed, learner, follower);
        let again = mixed.try_call(follower, "cluster/member/promote", &json!({"ID": id}));
        assert!(again.unwrap_err().contains("can only promote a learner member"));
        mixed.assert_equal();
        mixed.remove(learner);
    }
}

#[test]
#[ignore = "needs etcd 3.5"]
fn etcd_can_return_until_the_migration_is_finished() {
    let mut mixed = start(2);
    let version = await_cluster_version(&mut mixed, 0, &["3.5.0", "3.6.0"]);
    put(&mut mixed, 0, "before");
    let first = mixed.add_voter(Kind::Quorate);
    // etcd's leader polls the versions when it is elected.
    mixed.cluster.kill(first);
    mixed.restart(first);
    for leader in [0, 1, first] {
        mixed.move_leader(leader);
    }
    let refusal = finish(&mixed, first).unwrap_err();
    assert_eq!(refusal.matches("runs etcd 3.").count(), 2, "{refusal}");
    let v2 = mixed.cluster.client.put(&mixed.cluster.url(first, "/v2/keys/a"), "value=1").unwrap();
    assert!(v2.status == 404 && v2.body.contains("the v2 API is off"), "{v2:?}");

    mixed.remove(1);
    let second = mixed.add(Kind::Quorate);
    mixed.remove(0);
    mixed.cluster.kill_all();
    for slot in [first, second] {
        mixed.restart(slot);
    }
    put(&mut mixed, second, "without etcd");
    let etcd = mixed.add(Kind::Etcd);
    mixed.move_leader(etcd);
    put(&mut mixed, first, "with etcd again");
    mixed.assert_equal();
    for slot in mixed.slots() {
        assert_eq!(versions(&mixed, slot).unwrap()["etcdcluster"], version.as_str());
    }
    for slot in [first, second] {
        let log = mixed.cluster.process(slot).log();
        assert!(!log.contains("3.4.0"), "the cluster version was lowered: {log}");
    }

    mixed.remove(etcd);
    mixed.move_leader(first);
    mixed.wait_for("a follower finishes the migration", |mixed| finish(mixed, second));
    for slot in [first, second] {
        mixed.try_call(slot, "kv/put", &json!({"key": base64("after")})).unwrap();
        await_cluster_version(&mut mixed, slot, &["3.4.0"]);
        mixed.cluster.put(slot, "/a", "1");
    }
    mixed.assert_equal();

    // Releases without migrations would replay the log by other rules. They refuse format 3.
    for _ in 0..2 {
        mixed.cluster.terminate(second);
        let identity = fs::read(mixed.cluster.member_file(second, "identity")).unwrap();
        assert!(identity.starts_with(b"QUORIDNT\x03\0\0\0"), "{identity:?}");
        mixed.restart(second);
        put(&mut mixed, second, "restarted");
    }
}

#[test]
#[ignore = "needs etcd 3.5, etcd 3.6"]
fn cluster_version_rises_once_etcd_is_upgraded() {
    upgrade_etcd(5, "3.5.33");
}

#[test]
#[ignore = "needs etcd 3.6, etcd 3.7"]
fn cluster_version_rises_once_etcd_is_upgraded_to_3_7() {
    upgrade_etcd(6, "3.6.14");
}

fn upgrade_etcd(minor: u16, reported: &str) {
    let newer = etcd::server_3(minor + 1);
    let mut mixed = MixedCluster::start(&etcd::server_3(minor), 2, &FLAGS);
    await_cluster_version(&mut mixed, 0, &[&format!("3.{minor}.0")]);
    let quorate = mixed.add(Kind::Quorate);
    mixed.move_leader(quorate);
    for slot in [0, 1] {
        assert_eq!(versions(&mixed, quorate).expect("it succeeds")["etcdserver"], reported);
        mixed.cluster.terminate(slot);
        let command = mixed.cluster.command_for(&newer, slot);
        mixed.cluster.start_with(slot, command);
        put(&mut mixed, slot, "key");
    }
    await_cluster_version(&mut mixed, 0, &[&format!("3.{}.0", minor + 1)]);
    mixed.cluster.kill(quorate);
    mixed.restart(quorate);
    put(&mut mixed, quorate, "key");
    mixed.assert_equal();
}

#[test]
#[ignore = "needs etcd 3.5, an earlier release"]
fn earlier_release_neither_joins_nor_resumes_a_migration() {
    let earlier = previous_binary();
    let mut mixed = start(1);
    await_cluster_version(&mut mixed, 0, &["3.5.0", "3.6.0"]);
    let slot = mixed.add_learner(Kind::Quorate);
    let refusal = |mixed: &mut MixedCluster, slot| {
        let mut command = mixed.cluster.command_for(&earlier, slot);
        let list = mixed.cluster.peer_list(&[0, slot]);
        command.args(["-initial-cluster", &list, "-initial-cluster-state", "existing"]);
        let output = command.output().unwrap();
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        String::from_utf8_lossy(&output.stderr).into_owned()
    };
    mixed.promote(slot);
    mixed.cluster.kill(slot);
    make_legacy(&mixed.cluster.data_dir(slot));
    assert!(refusal(&mut mixed, slot).contains("has format 3"));

    mixed.restart(slot);
    mixed.remove(slot);
    let learner = json!({"peerURLs": [mixed.cluster.peer_url(slot)], "isLearner": true});
    mixed.call(0, "cluster/member/add", &learner);
    assert!(refusal(&mut mixed, slot).contains("incompatible with current running cluster"));
}
