//! Runs `history`, `revert` and continuous backups on a cluster.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use serde_json::{Value, json};

use super::binary;
use super::cluster::{CLIENT_TIMEOUTS, Cluster, clean_command};
use super::process::Process;
use super::progress::without_progress;
use super::v3_client::{base64, number};
use super::wait::{WAIT_TIMEOUT, wait_within};

/// The directory of the continuous backup, in that of the cluster.
pub(crate) fn archive(cluster: &Cluster) -> PathBuf {
    cluster.dir().join("archive")
}

/// A command line that runs in the cluster's directory, with all members as endpoints.
pub(crate) fn command(cluster: &Cluster, line: &str) -> Command {
    let mut command = clean_command(binary());
    command.current_dir(cluster.dir()).envs(CLIENT_TIMEOUTS).args(line.split_whitespace());
    if !line.starts_with("restore") {
        command.args(["--endpoints", &cluster.client_urls().join(",")]);
    }
    command
}

/// Runs a command line that must exit with `status`. Returns its output, and then its errors.
#[track_caller]
pub(crate) fn run(cluster: &Cluster, line: &str, status: i32) -> String {
    let output = command(cluster, line).output().expect("the command runs");
    let text = printed(&output);
    assert_eq!(output.status.code(), Some(status), "{line}\n{text}");
    text
}

/// Like [`run`], for a command that must print `expected`.
#[track_caller]
pub(crate) fn assert_prints(cluster: &Cluster, line: &str, status: i32, expected: &str) {
    let text = run(cluster, line, status);
    assert!(text.contains(expected), "{line} prints\n{text}\nwithout\n{expected}");
}

fn printed(output: &Output) -> String {
    without_progress(&String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()))
}

pub(crate) fn follow(cluster: &Cluster, flags: &str) -> Process {
    let command = command(cluster, &format!("backup -to-dir archive -follow {flags}"));
    Process::start(command, &cluster.dir().join("follower.log"))
}

/// The sorted names in a directory that end with `suffix`.
pub(crate) fn files(dir: &Path, suffix: &str) -> Vec<String> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let names = entries.map(|entry| entry.file_name().display().to_string());
    let mut names: Vec<String> = names.filter(|name| name.ends_with(suffix)).collect();
    names.sort();
    names
}

/// Waits until the backup has a base, and all entries that any member has applied.
pub(crate) fn await_stored(cluster: &Cluster) {
    let applied = |member| cluster.metric(member, "etcd_server_proposals_applied_total");
    let applied = cluster.running().into_iter().filter_map(applied).fold(0.0, f64::max) as u64;
    let dir = archive(cluster);
    wait_within(5 * WAIT_TIMEOUT, "the backup has caught up", || {
        let position = fs::read(dir.join("position")).ok()?;
        let index = u64::from_le_bytes(*position[28..].first_chunk()?);
        (index >= applied && !files(&dir, ".backup").is_empty()).then_some(())
    });
}

pub(crate) fn call(cluster: &Cluster, path: &str, body: &Value) -> Value {
    cluster.post_v3(0, path, body).ok().json()
}

/// Writes a key, and returns the revision.
pub(crate) fn put(cluster: &Cluster, key: &str, value: &str) -> u64 {
    revision(&call(cluster, "kv/put", &json!({"key": base64(key), "value": base64(value)})))
}

/// Writes `count` keys below `/many/`, and returns the last revision.
pub(crate) fn put_many(cluster: &Cluster, count: u64) -> u64 {
    let mut last = 0;
    for first in (0..count).step_by(128) {
        // Digits are valid base64.
        let put =
            |it| format!(r#"{{"request_put":{{"key":"L21hbnkv{it:08}","value":"{it:0128}"}}}}"#);
        let puts: Vec<String> = (first..count.min(first + 128)).map(put).collect();
        let body = format!(r#"{{"success":[{}]}}"#, puts.join(","));
        let response = cluster.client.post_json(&cluster.url(0, "/v3/kv/txn"), &body);
        let response = response.expect("the member responds").ok();
        if first + 128 >= count {
            last = revision(&response.json());
        }
    }
    last
}

pub(crate) fn revision(response: &Value) -> u64 {
    number(&response["header"]["revision"])
}

pub(crate) fn all_keys() -> Value {
    json!({"key": "AA==", "range_end": "AA=="})
}
