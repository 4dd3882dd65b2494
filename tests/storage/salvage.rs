//! Tests `quorate verify`, `quorate salvage`, and backups from a restarted member without a quorum.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::backup::{backup, restore_ok};
use crate::support::binary;
use crate::support::cluster::{Cluster, clean_command, dir_contents};
use crate::support::corruption::overwrite;
use crate::support::refusal::{self, assert_refused, is_absent};
use crate::support::v3_client::base64;

/// Runs `quorate COMMAND DIR FLAGS` beside `dir`, and checks its exit status and its output.
#[track_caller]
pub(crate) fn assert_prints(command: &str, dir: &Path, status: i32, texts: &[&str]) {
    let mut words = command.split(' ');
    let mut command = clean_command(binary());
    command.args(words.next()).arg(dir).args(words).current_dir(dir.parent().expect("a parent"));
    let exit = command.output().expect("the command runs");
    let output = String::from_utf8([exit.stdout, exit.stderr].concat()).expect("text");
    assert_eq!(exit.status.code(), Some(status), "{output}");
    for text in texts {
        assert!(output.contains(text), "{text}:\n{output}");
    }
}

/// Damages `text` in the last file with this extension that has it. Returns that file.
fn damage(dir: &Path, extension: &str, text: &str) -> PathBuf {
    let files = dir_contents(dir).into_iter();
    let files = files.filter(|(path, _)| path.extension().is_some_and(|it| it == extension));
    let found = files.filter_map(|(path, content)| {
        Some((path, content.windows(text.len()).position(|bytes| bytes == text.as_bytes())?))
    });
    let (path, at) = found.max().expect("a file has the text");
    overwrite(&path, at, b"#");
    path
}

fn restored(file: &Path) -> Cluster {
    let cluster = Cluster::new(1);
    restore_ok(&cluster, 0, file);
    cluster.launch()
}

fn put(cluster: &Cluster, key: &str, value: &str) {
    cluster.post_v3(0, "kv/put", &json!({"key": base64(key), "value": base64(value)})).ok();
}

fn value(cluster: &Cluster, key: &str) -> Value {
    cluster.post_v3(0, "kv/range", &json!({"key": base64(key)})).ok().json()["kvs"][0]["value"]
        .clone()
}

#[test]
#[ignore = "slow"]
fn damaged_log_in_wal_dir_is_salvaged_up_to_the_damage_or_beyond() {
    let cluster = Cluster::new(1);
    let (dir, log) = (cluster.data_dir(0), cluster.dir().join("log"));
    let mut cluster = cluster.with_flags(&["-wal-dir", &log.display().to_string()]).launch();
    for key in ["before", "broken", "after"] {
        put(&cluster, key, "yes");
    }
    cluster.kill(0);
    assert_prints("verify", &dir, 0, &["is intact", "3 v3 keys"]);
    let file = damage(&log, "wal", "broken");
    let start = refusal::run(cluster.command(0));
    let remedy = format!(": quorate salvage {} -wal-dir {} -to ", dir.display(), log.display());
    assert!(start.output.contains(&remedy), "{start:?}");

    let before = [&dir, &log].map(|dir| dir_contents(dir));
    assert_prints("verify", &dir, 1, &[&format!("damaged: {}", file.display()), "quorate salvage"]);
    assert_prints("salvage", &dir, 3, &["lost: log entries", "outdated: key \"after\""]);
    assert!(before == [&dir, &log].map(|dir| dir_contents(dir)), "files have changed");
    fs::rename(&log, cluster.dir().join("moved")).expect("the log is moved");
    assert_prints("verify", &dir, 1, &["the log is missing"]);
    let command = "salvage -wal-dir moved -keep-unverified -to more";
    assert_prints(command, &dir, 3, &["unverified: key \"after\""]);
    for (file, has_later_key) in [("salvaged.backup", false), ("more", true)] {
        let new = restored(&cluster.dir().join(file));
        let found = ["before", "broken", "after"].map(|key| value(&new, key).is_string());
        assert_eq!(found, [true, false, has_later_key], "{file}");
    }
}

#[test]
#[ignore = "slow"]
fn damaged_value_in_a_segment_costs_one_key() {
    let mut old = Cluster::started(1);
    let large = "intact".repeat(200_000);
    put(&old, "hit", &"broken".repeat(100));
    put(&old, "kept", &large);
    old.kill(0);
    assert_prints("salvage", &old.data_dir(0), 0, &["nothing is lost"]);
    // A restored member moves its values into segments, and has none of them in its log.
    let mut cluster = restored(&old.dir().join("salvaged.backup"));
    cluster.await_log(0, "saved a snapshot");
    put(&cluster, "late", "yes");
    cluster.kill(0);
    let dir = cluster.data_dir(0);
    let snapshot = damage(&dir, "snap", "broken");
    assert_prints("verify", &dir, 3, &[&format!("not needed: {}", snapshot.display())]);

    let segment = damage(&dir, "seg", "broken");
    let start = refusal::run(cluster.command(0));
    assert_eq!(start.output.matches(".snap is missing or damaged").count(), 1, "{start:?}");
    assert_prints("verify", &dir, 1, &[&format!("damaged: {}", segment.display())]);
    assert_prints("salvage", &dir, 3, &["lost: key \"hit\" at revision 2"]);
    let new = restored(&cluster.dir().join("salvaged.backup"));
    assert!(value(&new, "hit").is_null() && value(&new, "kept") == base64(&large));
    assert_eq!(value(&new, "late"), base64("yes"));
}

#[test]
fn running_member_and_wrong_paths_are_refused() {
    let mut cluster = Cluster::started(1);
    let dir = cluster.data_dir(0);
    let [absent, empty] = ["absent", "empty"].map(|name| cluster.dir().join(name));
    fs::create_dir(&empty).expect("a directory is created");
    for command in ["verify", "salvage"] {
        assert_prints(command, &dir, 1, &["a member is running"]);
        assert_prints(command, &absent, 1, &["there is no directory"]);
        assert_prints(command, &empty, 1, &["contains no Quorate data"]);
    }
    cluster.kill(0);
    assert_prints("salvage -wal-dir empty", &dir, 1, &["there is no log in -wal-dir"]);
    assert_prints("salvage -to empty", &dir, 1, &["already exists"]);
    assert_prints(&format!("salvage -to {}/file", dir.display()), &dir, 1, &["is inside"]);
    assert!(is_absent(&absent) && is_absent(&cluster.dir().join("salvaged.backup")));
    assert!(dir_contents(&empty).is_empty());
}

/// Starts two members with auth enabled, and returns a token of root, whose password is `old`.
fn cluster_with_auth() -> (Cluster, String) {
    let cluster = Cluster::new(2).with_flags(&["-bcrypt-cost", "4"]).launch();
    let root = json!({"name": "root", "password": "old"});
    cluster.post_v3(0, "auth/user/add", &root).ok();
    cluster.post_v3(0, "auth/user/grant", &json!({"user": "root", "role": "root"})).ok();
    cluster.post_v3(0, "auth/enable", &json!({})).ok();
    let token = cluster.post_v3(0, "auth/authenticate", &root).ok().at("/token");
    (cluster, token.as_str().expect("a token").to_owned())
}

fn url_of_survivor(cluster: &mut Cluster) -> String {
    cluster.kill_all();
    cluster.start(0);
    cluster.await_log(0, "no quorum: ");
    cluster.url(0, "")
}

#[test]
fn restarted_survivor_gives_a_backup_only_to_root() {
    let (mut cluster, token) = cluster_with_auth();
    let key = json!({"key": base64("key")});
    for _ in 0..2 {
        cluster.post_v3_as(0, &token, "kv/put", &key).ok();
    }
    let url = url_of_survivor(&mut cluster);
    let file = cluster.dir().join("backup");
    assert_refused(&backup(&url, &file, &["-local"]), "no member sent a backup");
    let output = backup(&url.replace("://", "://root:old@"), &file, &["-local"]);
    assert!(output.status.success(), "{output:?}");
    for (token, text) in [("", "user name is empty"), (&token, "blob")] {
        let body = cluster.post_v3_as(0, token, "maintenance/snapshot", &json!({})).body;
        assert!(body.contains(text), "{body:.300}");
    }
}

#[test]
#[ignore = "slow"]
fn restarted_survivor_refuses_a_password_that_its_last_entry_has_changed() {
    let (mut cluster, token) = cluster_with_auth();
    let change = json!({"name": "root", "password": "new"});
    cluster.post_v3_as(0, &token, "auth/user/changepw", &change).ok();
    let url = url_of_survivor(&mut cluster).replace("://", "://root:old@");
    assert_refused(&backup(&url, &cluster.dir().join("backup"), &["-local"]), "no member sent");
}
