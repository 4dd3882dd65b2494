//! Tests imports of etcd members with both v2 and v3 data. Quorate must give the same responses as
//! etcd does after a restart on the same data.

use std::path::Path;

use serde_json::{Value, json};

use crate::migration::import::{import_ok, start_on_dir};
use crate::storage::backup::restore_ok;
use crate::support::cluster::{Cluster, clean_command};
use crate::support::etcd;

/// The v3 requests that populate etcd. Keys and values are in base64.
const WRITES: &[(&str, &str)] = &[
    ("lease/grant", r#"{"ID":77,"TTL":3000}"#),
    ("lease/grant", r#"{"ID":78,"TTL":4000}"#),
    ("kv/put", r#"{"key":"bGVhc2Vk","value":"dg==","lease":77}"#),
    ("kv/put", r#"{"key":"YTA=","value":"dg==","lease":78}"#),
    ("kv/deleterange", r#"{"key":"YTE=","range_end":"YTM="}"#),
    ("kv/put", r#"{"key":"YTE=","value":"YWdhaW4="}"#),
    (
        "kv/txn",
        r#"{"success":[{"request_put":{"key":"eA==","value":"dg=="}},
            {"request_delete_range":{"key":"YTQ="}},{"request_put":{"key":"eQ=="}}]}"#,
    ),
    ("kv/compaction", r#"{"revision":35}"#),
    ("kv/put", r#"{"key":"eA==","value":"bGFzdA=="}"#),
    ("auth/role/add", r#"{"name":"r"}"#),
    (
        "auth/role/grant",
        r#"{"name":"r","perm":{"permType":"READWRITE","key":"YQ==","range_end":"Yg=="}}"#,
    ),
    ("auth/user/add", r#"{"name":"ann","password":"secret"}"#),
    ("auth/user/grant", r#"{"user":"ann","role":"r"}"#),
    ("auth/user/add", r#"{"name":"root","password":"pw"}"#),
    ("auth/user/grant", r#"{"user":"root","role":"root"}"#),
];

/// The last requests before the shutdown. etcd commits its database a little later than its WAL.
const LATE_WRITES: &[(&str, &str)] = &[
    ("lease/grant", r#"{"ID":79,"TTL":5000}"#),
    ("kv/put", r#"{"key":"bGF0ZQ==","value":"dg==","lease":79}"#),
    ("kv/deleterange", r#"{"key":"YTU="}"#),
    ("auth/user/add", r#"{"name":"late","password":"later"}"#),
];

const READS: &[(&str, &str)] = &[
    ("kv/range", r#"{"key":"AA==","range_end":"AA=="}"#),
    ("kv/range", r#"{"key":"AA==","range_end":"AA==","revision":35}"#),
    ("kv/range", r#"{"key":"AA==","range_end":"AA==","revision":36}"#),
    ("lease/leases", "{}"),
    ("lease/timetolive", r#"{"ID":77,"keys":true}"#),
    ("lease/timetolive", r#"{"ID":78,"keys":true}"#),
    ("auth/user/list", "{}"),
    ("auth/user/get", r#"{"name":"ann"}"#),
    ("auth/role/get", r#"{"role":"r"}"#),
];

fn post(cluster: &Cluster, member: usize, (path, body): (&str, &str)) -> Value {
    let url = cluster.url(member, &format!("/v3/{path}"));
    let response = cluster.client.post_json(&url, body).expect("the server responds");
    assert_eq!(response.status, 200, "{path} {body}: {}", response.body);
    response.json()
}

/// Collects the responses and checksums of all members, without the remaining TTLs of leases.
fn read_state(cluster: &Cluster, client: &Path) -> Vec<Value> {
    let mut all = Vec::new();
    for member in 0..cluster.size() {
        for read in READS {
            let mut response = post(cluster, member, *read);
            response["header"] = response["header"]["revision"].take();
            if let Some(ttl) = response.as_object_mut().and_then(|response| response.remove("TTL"))
            {
                let ttl: i64 = ttl.as_str().expect("a number").parse().expect("a number");
                assert!(ttl > 2900, "{read:?}: {ttl} seconds are left");
            }
            if let Some(leases) = response.get_mut("leases").and_then(Value::as_array_mut) {
                // etcd sorts leases by remaining TTL.
                leases.sort_by_key(|lease| lease["ID"].to_string());
            }
            all.push(response);
        }
        all.push(cluster.tree(member));
    }
    let mut command = clean_command(client);
    command.env("ETCDCTL_API", "3").args(["--endpoints", &cluster.client_urls().join(",")]);
    let output =
        command.args(["endpoint", "hashkv", "-w", "json"]).output().expect("the command runs");
    let hashes: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    for hash in hashes.as_array().expect("a list") {
        let hash = &hash["HashKV"];
        all.push(json!([hash["hash"], hash["compact_revision"], hash["header"]["revision"]]));
    }
    all
}

/// How the etcd members stop before the import.
#[derive(Clone, Copy, PartialEq)]
enum Shutdown {
    Graceful,
    Killed,
}

fn check_v3_import(members: usize, shutdown: Shutdown) {
    let server = etcd::server();
    let client = etcd::client();
    let all: Vec<usize> = (0..members).collect();
    let mut cluster = Cluster::new(members).with_etcd(&server, &all).launch();
    for key in 0..40 {
        let key = ["YTA=", "YTE=", "YTI=", "YTM=", "YTQ=", "YTU="][key % 6];
        post(&cluster, 0, ("kv/put", &format!(r#"{{"key":"{key}","value":"dg=="}}"#)));
    }
    cluster.put(0, "/two", "2");
    for write in WRITES {
        post(&cluster, 0, *write);
    }
    // On a busy machine, a follower could otherwise be killed before it has any v3 data.
    cluster.await_ready();
    for write in LATE_WRITES {
        post(&cluster, 0, *write);
    }
    if shutdown == Shutdown::Killed {
        cluster.kill_all();
    } else {
        for member in &all {
            cluster.terminate(*member);
        }
    }
    let dirs = |member: &usize| cluster.dir().join(format!("quorate{member}"));
    let dirs: Vec<_> = all.iter().map(dirs).collect();
    for (member, to) in all.iter().zip(&dirs) {
        let stdout = import_ok(&cluster.data_dir(*member), to);
        assert!(stdout.contains("for the v3 API, it has"), "{stdout}");
    }

    cluster.start_and_await_all();
    let expected = read_state(&cluster, &client);
    cluster.kill_all();

    for (member, to) in all.iter().zip(&dirs) {
        start_on_dir(&mut cluster, *member, to);
    }
    cluster.await_ready();
    let actual = read_state(&cluster, &client);
    for (actual, expected) in actual.iter().zip(&expected) {
        assert_eq!(actual, expected);
    }
    assert_eq!(actual.len(), expected.len());

    let before = expected[0]["header"].as_str().and_then(|revision| revision.parse::<i64>().ok());
    let written = post(&cluster, 0, ("kv/put", r#"{"key":"bmV4dA=="}"#));
    let revision = written["header"]["revision"].as_str().and_then(|text| text.parse().ok());
    assert_eq!(revision, before.map(|before| before + 1));
    post(&cluster, 0, ("auth/enable", "{}"));
    for login in [r#"{"name":"ann","password":"secret"}"#, r#"{"name":"late","password":"later"}"#]
    {
        assert!(post(&cluster, 0, ("auth/authenticate", login))["token"].is_string());
    }
}

#[test]
#[ignore = "needs etcd 3.4"]
fn import_of_a_stopped_member_matches_the_v3_state_of_etcd() {
    check_v3_import(1, Shutdown::Graceful);
}

#[test]
#[ignore = "needs etcd 3.4"]
fn import_of_killed_members_matches_the_v3_state_of_etcd() {
    check_v3_import(3, Shutdown::Killed);
}

#[test]
#[ignore = "needs etcd 3.4"]
fn etcd_snapshot_is_restored_with_higher_revisions() {
    let server = etcd::server();
    let client = etcd::client();
    let theirs = Cluster::new(1).with_etcd(&server, &[0]).launch();
    for _ in 0..40 {
        post(&theirs, 0, ("kv/put", r#"{"key":"YTA=","value":"dg=="}"#));
    }
    for write in WRITES {
        post(&theirs, 0, *write);
    }
    let mut ours = Cluster::new(3);
    let file = ours.dir().join("snapshot");
    let mut command = clean_command(client);
    command.env("ETCDCTL_API", "3").args(["--endpoints", &theirs.url(0, ""), "snapshot", "save"]);
    assert!(command.arg(&file).output().expect("the command runs").status.success());
    let expected = post(&theirs, 0, READS[0]);

    for member in 0..3 {
        let stdout = restore_ok(&ours, member, &file);
        assert!(stdout.contains("of etcd: log index"), "{stdout}");
    }
    ours.start_and_await_all();
    for member in 0..3 {
        let actual = post(&ours, member, READS[0]);
        assert_eq!(actual["kvs"], expected["kvs"]);
        let revision = actual["header"]["revision"].as_str().expect("a number");
        assert!(revision.parse::<u64>().is_ok_and(|it| it > 1 << 32), "{revision}");
    }
    let url = ours.url(0, "/v3/kv/range");
    let old = ours
        .client
        .post_json(&url, r#"{"key":"eA==","revision":40}"#)
        .expect("the server responds");
    assert!(old.body.contains("has been compacted"), "{}", old.body);
}
