//! Tests that a member whose state differs from the majority's goes out of service, and that no
//! other member does.

use std::fs;
use std::path::{Path, PathBuf};

use quorate_core::tools::backup::{BackupReader, BackupWriter};
use serde_json::json;

use crate::membership::join::join_command;
use crate::storage::backup::{backup, restore_ok};
use crate::support::binary;
use crate::support::cluster::{Cluster, clean_command, dir_contents, name};
use crate::support::wait::wait_until;

/// The v3 key `k`, and two values of the same length.
const KEY: &str = "aw==";
const VALUE: (&str, &str) = ("intact", "aW50YWN0");
const DAMAGED_VALUE: &[u8] = b"broken";

const CAUSE: &str = "its keys differ from those of the majority at log index";

/// A backup, and a copy of it with another value and valid checksums.
fn differing_backups(source: &Cluster) -> [PathBuf; 2] {
    source.post_v3(0, "kv/put", &json!({"key": KEY, "value": VALUE.1})).ok();
    let [intact, damaged] = ["intact", "damaged"].map(|name| source.dir().join(name));
    assert!(backup(&source.url(0, ""), &intact, &[]).status.success());
    let mut reader = BackupReader::keeping();
    reader.push(&fs::read(&intact).expect("the backup is read")).expect("it is intact");
    let (header, state) = reader.finish().expect("it is complete");
    let mut state = state.to_vec();
    let at = state.windows(VALUE.0.len()).position(|bytes| bytes == VALUE.0.as_bytes());
    state[at.expect("it has the value")..][..VALUE.0.len()].copy_from_slice(DAMAGED_VALUE);
    let chunks: Vec<_> = BackupWriter::new(header, state.into()).collect();
    fs::write(&damaged, chunks.concat()).expect("the copy is written");
    [intact, damaged]
}

fn restored(files: &[&Path]) -> Cluster {
    let cluster = Cluster::new(files.len());
    for (member, file) in files.iter().enumerate() {
        restore_ok(&cluster, member, file);
    }
    cluster
}

/// The status and body of a GET, or 0 if the member does not respond.
fn get(cluster: &Cluster, member: usize, path: &str) -> (u16, String) {
    let response = cluster.client.get(&cluster.url(member, path));
    response.map(|response| (response.status, response.body)).unwrap_or_default()
}

fn await_gauge(cluster: &Cluster, member: usize, name: &str, is_expected: fn(u64) -> bool) {
    wait_until(&format!("member {member} has the expected {name}"), || {
        let (_, metrics) = get(cluster, member, "/metrics");
        let value = metrics.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok());
        value.is_some_and(is_expected)
    });
}

fn await_out_of_service(cluster: &Cluster, member: usize) {
    wait_until("the member is out of service", || {
        let (status, body) = get(cluster, member, "/health");
        status == 503 && body.contains(CAUSE)
    });
}

fn diagnosis(cluster: &Cluster) -> String {
    let mut command = clean_command(binary());
    command.args(["ctl", "--endpoints", &cluster.url(0, ""), "status"]);
    let output = command.output().expect("the command runs");
    // The findings are wrapped.
    String::from_utf8_lossy(&output.stdout).split_whitespace().collect::<Vec<_>>().join(" ")
}

fn assert_refuses_clients(cluster: &Cluster, member: usize) {
    for path in ["/v2/keys/", "/v2/keys/?quorum=true", "/v2/keys/a?wait=true", "/quorate/backup"] {
        let (status, body) = get(cluster, member, path);
        assert!(status == 500 && body.contains(CAUSE), "{path}: {status} {body}");
    }
    let request = json!({"key": KEY, "serializable": true});
    for path in ["kv/range", "kv/put", "lease/leases", "maintenance/snapshot"] {
        let response = cluster.post_v3(member, path, &request);
        assert!(response.body.contains(CAUSE), "{path}: {}", response.body);
    }
    assert_eq!(cluster.post_v3(member, "kv/range", &request).status, 503);
    let status = cluster.post_v3(member, "maintenance/status", &json!({})).ok();
    assert!(status.at("/errors").to_string().contains(CAUSE), "{}", status.body);
    let (status, body) = get(cluster, member, "/readyz/data_corruption");
    assert!(status == 503 && body.contains(CAUSE), "{status} {body}");
    assert_eq!(get(cluster, member, "/livez").0, 200);
}

#[test]
#[ignore = "slow"]
fn differing_member_is_out_of_service_until_it_is_replaced() {
    let source = Cluster::started(1);
    let [intact, damaged] = differing_backups(&source);
    let mut cluster = restored(&[&intact, &damaged, &intact]);
    // After an earlier divergence, a member does not repair itself.
    fs::create_dir(cluster.member_file(1, "diverged")).expect("the directory is created");

    // Two of three members differ, so there is no majority: both report it, and both serve.
    for member in [0, 1] {
        cluster.start(member);
    }
    for member in [0, 1] {
        await_gauge(&cluster, member, "quorate_hash_mismatch", |value| value == 1);
        cluster.await_member(member);
    }
    let report = diagnosis(&cluster);
    assert!(report.contains("no majority shows which are right"), "{report}");
    let id = cluster.post_v3(1, "maintenance/status", &json!({})).at("/header/member_id");
    wait_until("the damaged member leads", || {
        let body = json!({"targetID": id});
        cluster.post_v3(cluster.leader(), "maintenance/transfer-leadership", &body);
        cluster.leader() == 1
    });
    let create = json!({"create_request": {"key": KEY}}).to_string();
    let watch = cluster.client.post_watch(&cluster.url(1, "/v3/watch"), &create);
    let mut watch = watch.expect("the watch begins");
    watch.next_event().expect("the watch is created");

    // The check after the start of the third member decides.
    cluster.start(2);
    await_out_of_service(&cluster, 1);
    let end = watch.next_event().expect("the watch ends with an error").to_string();
    assert!(end.contains(CAUSE), "{end}");
    assert_refuses_clients(&cluster, 1);
    wait_until("another member leads", || cluster.leader() != 1);
    for member in [0, 2] {
        cluster.put(member, "/during", "1");
        assert_eq!(get(&cluster, member, "/readyz").0, 200, "no alarm is raised");
        await_gauge(&cluster, member, "quorate_hash_mismatch", |value| value == 1);
        let accused = format!("the keys of member {} (", name(1));
        cluster.await_log(member, &accused);
    }
    let report = diagnosis(&cluster);
    assert!(report.contains(&format!("{} is out of service: {CAUSE}", name(1))), "{report}");

    // The member is still out after a restart, although no check can run without its peers.
    let marker = cluster.member_file(1, "out-of-service");
    wait_until("the cause is on disk", || marker.exists());
    cluster.kill_all();
    cluster.start(1);
    await_out_of_service(&cluster, 1);
    assert_refuses_clients(&cluster, 1);

    // The remedy of docs/runbooks/data-mismatch.md.
    for member in [0, 2] {
        cluster.start(member);
    }
    assert_eq!(cluster.terminate(1).code(), Some(0));
    cluster.await_member(0);
    fs::rename(cluster.data_dir(1), cluster.dir().join("corrupt")).expect("the directory moves");
    let mut replace = join_command(&cluster, 1, &cluster.url(0, ""));
    replace.arg("-replace");
    cluster.start_with(1, replace);
    await_gauge(&cluster, 1, "quorate_hash_check_timestamp_seconds", |value| value > 0);
    for member in 0..3 {
        await_gauge(&cluster, member, "quorate_hash_mismatch", |value| value == 0);
    }
    let request = json!({"key": KEY, "serializable": true});
    assert_eq!(cluster.post_v3(1, "kv/range", &request).ok().at("/kvs/0/value"), VALUE.1);
}

#[test]
#[ignore = "slow"]
fn operator_can_override_the_verdict() {
    let source = Cluster::started(1);
    let [intact, damaged] = differing_backups(&source);
    let mut cluster = restored(&[&damaged, &intact, &intact]);
    cluster.start_all();
    let marker = cluster.member_file(0, "out-of-service");
    wait_until("the member is out of service", || marker.exists());
    for flag in ["-corrupt-check=false", "-force-new-cluster"] {
        if flag == "-force-new-cluster" {
            cluster.kill_all();
        } else {
            cluster.kill(0);
        }
        let mut command = cluster.command(0);
        command.arg(flag);
        cluster.start_with(0, command);
        cluster.await_member(0);
    }
    wait_until("the only voter forgets the verdict", || !marker.exists());
}

#[test]
#[ignore = "slow"]
fn differing_member_keeps_the_evidence_and_takes_the_state_of_the_majority() {
    let source = Cluster::started(1);
    let [intact, damaged] = differing_backups(&source);
    let mut cluster = restored(&[&intact, &damaged, &intact]);
    cluster.start_all();
    cluster.await_log(1, "back in service");
    assert_eq!(cluster.post_v3(1, "kv/range", &json!({"key": KEY})).at("/kvs/0/value"), VALUE.1);
    let evidence = dir_contents(&cluster.member_file(1, "diverged"));
    let mut snapshots =
        evidence.iter().filter(|it| it.0.extension().is_some_and(|it| it == "snap"));
    assert!(snapshots.any(|it| it.1.windows(DAMAGED_VALUE.len()).any(|it| it == DAMAGED_VALUE)));
    let report = diagnosis(&cluster);
    assert!(report.contains(&format!("{} has repaired damaged files", name(1))), "{report}");
}
