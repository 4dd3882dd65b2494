//! Tests that a running member serves no wrong value when a memory-mapped file changes.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::json;

use crate::support::cluster::Cluster;
use crate::support::corruption::overwrite;
use crate::support::faulty_disk::forbid_mincore;
use crate::support::v3_client::base64;
use crate::support::wait::wait_until;

/// Two values of this length are stored in a segment, not in the snapshot file.
const LARGE_LEN: usize = 200_000;

/// A member that has loaded the keys `a` and `b` from a snapshot. Each value repeats its key.
fn member_with_mapped_values() -> Cluster {
    let mut cluster = Cluster::new(1).with_flags(&["-snapshot-count", "40"]).launch();
    for key in ["a", "b"] {
        let put = json!({"key": base64(key), "value": base64(&key.repeat(LARGE_LEN))});
        wait_until("the key is written", || cluster.post_v3(0, "kv/put", &put).status == 200);
    }
    for _ in 0..40 {
        cluster.put(0, "/filler", "x");
    }
    cluster.await_log(0, "saved a snapshot");
    cluster.terminate(0);
    cluster.start_and_await_all();
    cluster
}

/// The segments that hold the value of `a`, and its offset in each.
fn find_value(dir: &Path) -> Vec<(PathBuf, usize)> {
    let mut found = Vec::new();
    for path in fs::read_dir(dir).expect("a directory").flatten().map(|entry| entry.path()) {
        if path.is_dir() {
            found.extend(find_value(&path));
        } else if path.extension().is_some_and(|it| it == "seg") {
            let bytes = fs::read(&path).unwrap_or_default();
            found.extend(bytes.windows(100).position(|it| it == [b'a'; 100]).map(|at| (path, at)));
        }
    }
    found
}

fn assert_damage_is_detected(cluster: &mut Cluster) {
    let range = json!({"key": base64("a")}).to_string();
    let response = cluster.client.post_json(&cluster.url(0, "/v3/kv/range"), &range);
    assert_eq!(response.expect("the member responds").status, 503);
    cluster.await_log(0, r#"has an intact value of "a""#);
    assert_eq!(cluster.post_v3(0, "kv/range", &json!({"key": base64("b")})).status, 200);
}

#[test]
fn value_is_not_served_from_the_place_of_another() {
    let mut cluster = member_with_mapped_values();
    let (segment, at) = find_value(&cluster.data_dir(0)).remove(0);
    let with_crc = LARGE_LEN + 4;
    let bytes = fs::read(&segment).expect("the segment is read");
    overwrite(&segment, at, &bytes[at + with_crc..][..with_crc]);
    assert_damage_is_detected(&mut cluster);
}

#[test]
fn damaged_value_is_not_served_after_a_put_with_ignore_value() {
    let mut cluster = member_with_mapped_values();
    let put = json!({"key": base64("a"), "ignore_value": true});
    assert_eq!(cluster.post_v3(0, "kv/put", &put).status, 200);
    let (segment, at) = find_value(&cluster.data_dir(0)).remove(0);
    overwrite(&segment, at, b"x");
    assert_damage_is_detected(&mut cluster);
}

#[test]
fn forbidden_system_call_is_logged_once() {
    let mut cluster = member_with_mapped_values();
    cluster.kill(0);
    let mut command = cluster.command(0);
    forbid_mincore(&mut command, cluster.dir());
    cluster.start_with(0, command);
    cluster.await_ready();
    for key in ["a", "b"] {
        cluster.post_v3(0, "kv/range", &json!({"key": base64(key)})).ok();
    }
    let line = "the system call mincore failed";
    cluster.await_log(0, line);
    assert_eq!(cluster.process(0).log().matches(line).count(), 1);
}
