//! The data directory, the backup and the discovery store of each release open completely.
//!
//! `tests/data/releases/write` has made each archive, with that release's responses to reads of
//! everything. This release must give the same ones.
//!
//! `cargo test` opens only the newest archive. The tests of the others are marked as slow.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use crate::storage::backup::restore_with_history;
use crate::storage::salvage::assert_prints;
use crate::support::cluster::Cluster;
use crate::support::generated::{read, root};
use crate::support::service::DiscoveryProcess;
use crate::support::v3_client::{authorization, base64};
use crate::support::wait::wait_for;

/// The fields that depend on the time or on the cluster's ID. The archives have none of them.
const VOLATILE_FIELDS: [&str; 5] = ["ttl", "TTL", "cluster_id", "member_id", "raft_term"];

#[test]
#[ignore = "slow"]
fn data_of_44ba139_opens() {
    assert_opens("44ba139");
}

#[test]
#[ignore = "slow"]
fn data_of_997102a_opens() {
    assert_opens("997102a");
}

#[test]
#[ignore = "slow"]
fn data_of_2b0ba7b_opens() {
    assert_opens("2b0ba7b");
}

#[test]
#[ignore = "slow"]
fn data_of_0_2_0_opens() {
    assert_opens("0.2.0");
}

#[test]
#[ignore = "slow"]
fn data_of_0_3_0_opens() {
    assert_opens("0.3.0");
}

#[test]
#[ignore = "slow"]
fn data_of_0_4_0_opens() {
    assert_opens("0.4.0");
}

#[test]
#[ignore = "slow"]
fn data_of_0_5_0_opens() {
    assert_opens("0.5.0");
}

#[test]
#[ignore = "slow"]
fn data_of_0_6_0_opens() {
    assert_opens("0.6.0");
}

#[test]
#[ignore = "slow"]
fn data_of_0_6_1_opens() {
    assert_opens("0.6.1");
}

#[test]
#[ignore = "slow"]
fn data_of_0_6_2_opens() {
    assert_opens("0.6.2");
}

#[test]
#[ignore = "slow"]
fn data_of_0_7_0_opens() {
    assert_opens("0.7.0");
}

#[test]
#[ignore = "slow"]
fn data_of_0_7_1_opens() {
    assert_opens("0.7.1");
}

#[test]
#[ignore = "slow"]
fn data_of_0_7_2_opens() {
    assert_opens("0.7.2");
}

#[test]
#[ignore = "slow"]
fn data_of_0_7_3_opens() {
    assert_opens("0.7.3");
}

#[test]
#[ignore = "slow"]
fn data_of_0_7_4_opens() {
    assert_opens("0.7.4");
}

#[test]
#[ignore = "slow"]
fn data_of_0_7_5_opens() {
    assert_opens("0.7.5");
}

/// The log of this directory has a torn tail, and its marker.
#[test]
#[ignore = "slow"]
fn data_of_1df000a_opens() {
    assert_opens("1df000a");
}

#[test]
fn data_of_0_8_0_opens() {
    assert_opens("0.8.0");
}

#[test]
fn data_of_0_9_0_opens() {
    assert_opens("0.9.0");
}

#[test]
fn data_of_0_9_1_opens() {
    assert_opens("0.9.1");
}

#[test]
fn data_of_0_9_2_opens() {
    assert_opens("0.9.2");
}

#[test]
fn data_of_0_9_3_opens() {
    assert_opens("0.9.3");
}

#[test]
fn data_of_0_9_4_opens() {
    assert_opens("0.9.4");
}

#[test]
fn data_of_0_9_5_opens() {
    assert_opens("0.9.5");
}

#[test]
fn data_of_0_9_6_opens() {
    assert_opens("0.9.6");
}

#[test]
fn data_of_0_10_0_opens() {
    assert_opens("0.10.0");
}

fn assert_opens(release: &str) {
    let mut restarted = Cluster::new(1);
    let files = restarted.dir().to_owned();
    let archive = root().join(format!("tests/data/releases/{release}.tar.gz"));
    let status = Command::new("tar").arg("-xzf").arg(archive).current_dir(&files).status();
    assert!(status.expect("tar runs").success());
    let records = read(files.join("responses.jsonl"));
    let records = records.lines().map(|line| serde_json::from_str(line).expect("a record is JSON"));
    let (of_member, of_service): (Vec<Value>, Vec<Value>) =
        records.partition(|record: &Value| text(&record["path"]).starts_with("/v"));
    assert!(of_member.len() >= 6 && of_service.len() >= 2, "the archive lacks responses");

    fs::rename(files.join("member"), restarted.data_dir(0)).expect("the archive has a member");
    let is_legacy = restarted.data_dir(0).join("quorate").exists();
    assert_prints("verify", &restarted.data_dir(0), 0, &["is intact"]);
    assert_prints("salvage", &restarted.data_dir(0), 0, &["nothing is lost"]);
    restarted.start_and_await_all();
    assert_responses(&restarted, &of_member);
    let members = restarted.get(0, "/v2/members").at("/members");
    let member = json!({
        "id": "8ecd851e434d4cda",
        "name": "infra0",
        "peerURLs": ["http://127.0.58.1:2380"],
        "clientURLs": restarted.client_urls(),
    });
    assert_eq!(members, json!([member]));
    let layouts = ["member", "quorate"].map(|name| restarted.data_dir(0).join(name).exists());
    assert_eq!(layouts, [!is_legacy, is_legacy], "a directory keeps its layout");

    for backup in ["backup", "salvaged.backup"] {
        let mut restored = Cluster::new(1);
        restore_with_history(&restored, 0, &files.join(backup));
        restored.start_and_await_all();
        assert_responses(&restored, &of_member);
    }

    let service = service_on(&files.join("tokens"));
    for record in &of_service {
        assert_response(record, service.get(text(&record["path"])).ok().json());
    }
}

fn assert_responses(cluster: &Cluster, records: &[Value]) {
    let password = format!("Basic {}", base64("root:secret"));
    let mut token = None;
    for record in records {
        let (path, body) = (text(&record["path"]), text(&record["body"]));
        let url = cluster.url(0, path);
        let response = if body.is_empty() {
            cluster.client.request("GET", &url, &authorization(&password), None)
        } else {
            let token = token.get_or_insert_with(|| log_in(cluster));
            cluster.client.request("POST", &url, &authorization(token), Some(body))
        };
        assert_response(record, response.expect("the member responds").ok().json());
    }
}

/// Returns a v3 token. Only root with the stored password gets one, and only while auth is on.
fn log_in(cluster: &Cluster) -> String {
    let root = json!({"name": "root", "password": "secret"});
    wait_for("root can log in", || {
        Some(cluster.post_v3(0, "auth/authenticate", &root).at("/token").as_str()?.to_owned())
    })
}

fn service_on(data_dir: &Path) -> DiscoveryProcess {
    // The last `-data-dir` counts.
    DiscoveryProcess::started(&["-data-dir", data_dir.to_str().expect("a path in UTF-8")])
}

fn assert_response(record: &Value, mut response: Value) {
    remove_volatile_fields(&mut response);
    // Some responses have a megabyte.
    let (found, stored) = (response.to_string(), record["response"].to_string());
    let request = format!("{} {}", record["path"], record["body"]);
    assert!(response == record["response"], "{request}:\n{found:.3000}\nwas\n{stored:.3000}");
}

fn remove_volatile_fields(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|name, _| !VOLATILE_FIELDS.contains(&name.as_str()));
            fields.values_mut().for_each(remove_volatile_fields);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_volatile_fields),
        _ => {}
    }
}

fn text(value: &Value) -> &str {
    value.as_str().expect("the field is a string")
}
