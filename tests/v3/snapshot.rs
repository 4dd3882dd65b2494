//! Tests that etcd 3.4 can restore the snapshots that `etcdctl snapshot save` takes from Quorate.

use std::fs;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::security::v3_users::log_in;
use crate::support::cluster::{Cluster, name};
use crate::support::etcd::{self, etcdctl};
use crate::support::v3_client::base64;
use crate::support::wait::wait_until;

const KEYS: usize = 3000;
const LEASE: i64 = 77;

fn key(number: usize) -> String {
    base64(&format!("key{number:05}"))
}

fn await_v3(cluster: &Cluster) {
    wait_until("the cluster serves the v3 API", || {
        cluster.post_v3(0, "kv/put", &json!({"key": base64("first")})).status == 200
    });
}

/// Writes keys with several versions, a lease, users and roles, and compacts in between. Returns
/// the revision of the compaction.
fn fill(cluster: &Cluster) -> i64 {
    await_v3(cluster);
    let write = |path: &str, body: Value| cluster.post_v3(0, path, &body).ok().json();
    write("lease/grant", json!({"ID": LEASE, "TTL": 100_000}));
    let mut compacted = 0;
    for round in 1..=3 {
        for first in (0..KEYS).step_by(100) {
            let written = (first..first + 100).filter(|number| number % round == 0);
            let puts = written.map(|number| {
                let value = base64(&"v".repeat(number % 90 + round));
                let lease = if number % 100 == 0 { LEASE } else { 0 };
                json!({"request_put": {"key": key(number), "value": value, "lease": lease}})
            });
            let deletions = (first..first + 100).skip(round).step_by(20).map(
                |number| json!({"request_delete_range": {"key": base64(&format!("key{number:05}x"))}}),
            );
            write("kv/txn", json!({"success": puts.chain(deletions).collect::<Value>()}));
        }
        let from = key(round * 500);
        let to = key(round * 500 + 50);
        let deleted = write("kv/deleterange", json!({"key": from, "range_end": to}));
        assert!(deleted["deleted"].is_string(), "{deleted}");
        if round == 2 {
            let revision = deleted["header"]["revision"].as_str().expect("a revision");
            compacted = revision.parse::<i64>().expect("a number") - 10;
            write("kv/compaction", json!({"revision": compacted}));
        }
    }
    for len in [5000, 100_000, 1_000_000] {
        let key = base64(&format!("long{len}"));
        let value = base64(&"x".repeat(len));
        write("kv/put", json!({"key": key, "value": value}));
    }
    write("auth/role/add", json!({"name": "r"}));
    let perm = json!({"permType": "READWRITE", "key": key(1)});
    write("auth/role/grant", json!({"name": "r", "perm": perm}));
    for (user, role) in [("u", "r"), ("root", "root")] {
        write("auth/user/add", json!({"name": user, "password": user}));
        write("auth/user/grant", json!({"user": user, "role": role}));
    }
    write("auth/user/add", json!({"name": "n", "options": {"no_password": true}}));
    write("auth/enable", json!({}));
    compacted
}

/// What a command prints in JSON.
fn etcdctl_json(program: &Path, cluster: &Cluster, line: &[&str]) -> Value {
    let output = etcdctl(program, cluster, "root:root", &[line, &["-w", "json"]].concat());
    assert!(output.status.success(), "{output:?}");
    serde_json::from_slice(&output.stdout).expect("JSON")
}

#[test]
#[ignore = "needs etcd 3.4"]
fn etcd_restores_a_quorate_snapshot_with_the_same_state() {
    let server = etcd::server();
    let program = etcd::client();
    let ours = Cluster::started(1);
    let compacted = fill(&ours);
    let path = |name: &str| ours.dir().join(name).display().to_string();
    let file = path("snapshot");
    let second = path("second");

    let refused = etcdctl(&program, &ours, "u:u", &["snapshot", "save", &file]);
    let stderr = String::from_utf8_lossy(&refused.stderr);
    assert!(!refused.status.success() && stderr.contains("permission denied"), "{stderr}");
    let saved = etcdctl(&program, &ours, "root:root", &["snapshot", "save", &file]);
    assert!(saved.status.success(), "{saved:?}");

    let hash =
        |cluster: &Cluster| etcdctl_json(&program, cluster, &["endpoint", "hashkv"])[0].take();
    let our_hash = hash(&ours)["HashKV"].take();
    let status = etcdctl_json(&program, &ours, &["snapshot", "status", &file]);
    assert_eq!(status["revision"], our_hash["header"]["revision"], "{status}");
    assert!(status["totalKey"].as_u64() > Some(KEYS as u64), "{status}");

    let mut theirs = Cluster::new(1);
    let data_dir = theirs.data_dir(0).display().to_string();
    let list = theirs.initial_cluster();
    let peer = theirs.peer_url(0);
    let line = ["snapshot", "restore", &file, "--data-dir", &data_dir, "--name", &name(0)];
    let bootstrap = ["--initial-cluster", &list, "--initial-advertise-peer-urls", &peer];
    let restored = etcdctl(&program, &theirs, "", &[&line[..], &bootstrap].concat());
    assert!(restored.status.success(), "{restored:?}");
    let mut command = theirs.command_for(&server, 0);
    command.args(etcd::v2_flags(&server));
    theirs.start_with(0, command);
    theirs.await_ready();

    let their_hash = hash(&theirs)["HashKV"].take();
    for field in ["hash", "compact_revision"] {
        assert_eq!(their_hash[field], our_hash[field], "{field}");
    }
    assert_eq!(their_hash["header"]["revision"], our_hash["header"]["revision"]);
    let tokens = [&ours, &theirs].map(|cluster| log_in(cluster, 0, "root"));
    let assert_same = |path: &str, body: Value| {
        let [our, their] = [(&ours, &tokens[0]), (&theirs, &tokens[1])].map(|(cluster, token)| {
            let mut response = cluster.post_v3_as(0, token, path, &body).ok().json();
            let fields = response.as_object_mut().expect("an object");
            fields.retain(|name, _| name != "header" && name != "TTL");
            // etcd shows the keys of a lease in any order.
            if let Some(keys) = fields.get_mut("keys").and_then(Value::as_array_mut) {
                keys.sort_by_key(Value::to_string);
            }
            response
        });
        assert!(our == their, "{path} {body}");
        their
    };
    for revision in [0, compacted, compacted + 5, compacted + 20] {
        let all = json!({"key": "AA==", "range_end": "AA==", "revision": revision});
        assert!(assert_same("kv/range", all)["count"].is_string());
    }
    assert_same("lease/leases", json!({}));
    let lease = assert_same("lease/timetolive", json!({"ID": LEASE, "keys": true}));
    assert!(lease["keys"].as_array().is_some_and(|keys| !keys.is_empty()), "{lease}");
    assert_same("auth/user/list", json!({}));
    for user in ["u", "n", "root"] {
        assert_same("auth/user/get", json!({"name": user}));
    }
    assert_same("auth/role/get", json!({"role": "r"}));
    let user = log_in(&theirs, 0, "u");
    theirs.post_v3_as(0, &user, "kv/put", &json!({"key": key(1)})).ok();
    assert_eq!(theirs.post_v3_as(0, &user, "kv/put", &json!({"key": key(2)})).status, 403);

    // The gateway sends the same snapshot. `etcdctl` checks the SHA-256 at the end.
    let lines = ours.post_v3_as(0, &tokens[0], "maintenance/snapshot", &json!({})).ok().body;
    let blobs = lines.lines().map(|line| {
        let line: Value = serde_json::from_str(line).expect("JSON");
        STANDARD.decode(line["result"]["blob"].as_str().expect("a blob")).expect("base64")
    });
    fs::write(&second, blobs.collect::<Vec<_>>().concat()).expect("a file is written");
    let line = ["snapshot", "restore", &second, "--data-dir", &path("third")];
    let restored = etcdctl(&program, &ours, "", &line);
    assert!(restored.status.success(), "{restored:?}");
}

#[test]
#[ignore = "needs etcd 3.4"]
fn snapshot_save_works_without_a_quorum() {
    let program = etcd::client();
    let mut cluster = Cluster::started(3);
    await_v3(&cluster);
    cluster.kill(1);
    cluster.kill(2);
    let file = cluster.dir().join("snapshot").display().to_string();
    let saved = etcdctl(&program, &cluster, "", &["snapshot", "save", &file]);
    assert!(saved.status.success(), "{saved:?}");
    let status = etcdctl(&program, &cluster, "", &["snapshot", "status", &file]);
    assert!(status.status.success(), "{status:?}");
}
