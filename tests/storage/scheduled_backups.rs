//! Tests that `quorate backup -to-dir` keeps the last backups, and never loses one to a failed run.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Output};

use crate::storage::backup::backup;
use crate::support::binary;
use crate::support::cluster::{Cluster, clean_command};
use crate::support::etcd::{self, etcdctl};
use crate::support::refusal::assert_refused;

const LOCK: &str = ".quorate-backup.lock";
const PARTIAL: &str = ".quorate-backup.partial";

fn backup_command(cluster: &Cluster, dir: &Path, keep: &str) -> Command {
    let mut command = clean_command(binary());
    command.args(["backup", "-endpoints", &cluster.url(0, ""), "-keep", keep, "-to-dir"]).arg(dir);
    command
}

fn backup_into(cluster: &Cluster, dir: &Path, keep: &str) -> Output {
    backup_command(cluster, dir, keep).output().expect("the command runs")
}

fn backup_ok(cluster: &Cluster, dir: &Path, keep: &str) -> String {
    let output = backup_into(cluster, dir, keep);
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("text")
}

/// The sorted names in a directory, without the lock file.
fn names(dir: &Path) -> Vec<String> {
    let entries = fs::read_dir(dir).expect("the directory exists");
    let names = entries.map(|entry| entry.expect("an entry").file_name().display().to_string());
    let mut names: Vec<String> = names.filter(|name| name != LOCK).collect();
    names.sort();
    names
}

#[test]
fn directory_keeps_the_last_backups_and_all_other_files() {
    let cluster = Cluster::started(1);
    let dir = cluster.dir().join("backups/daily");
    backup_ok(&Cluster::started(1), &dir, "2");
    backup_ok(&cluster, &dir, "2");
    let [of_other_cluster, first] = names(&dir).try_into().expect("two backups");
    // The clock was far ahead when the first backup was taken, and a run was killed.
    let future = "quorate-000002-22000101T000000Z.backup";
    fs::copy(dir.join(&first), dir.join("monday.backup")).expect("a file is copied");
    fs::rename(dir.join(&first), dir.join(future)).expect("a file is renamed");
    let no_backup = "quorate-000000-20200101T000000Z.backup";
    for file in [no_backup, PARTIAL] {
        fs::write(dir.join(file), "text").expect("a file is written");
    }

    assert!(!backup_ok(&cluster, &dir, "2").contains("was deleted"));
    let printed = backup_ok(&cluster, &dir, "2");
    assert!(printed.contains(&format!("{future} was deleted")), "{printed}");
    assert!(printed.contains("does not count or delete 2 more"), "{printed}");
    let left = names(&dir);
    assert_eq!(left[..3], ["monday.backup", no_backup, &of_other_cluster]);
    let numbers: Vec<&str> = left[3..].iter().map(|name| &name[..15]).collect();
    assert_eq!(numbers, ["quorate-000003-", "quorate-000004-"]);
}

#[test]
fn failed_backup_deletes_nothing() {
    let mut cluster = Cluster::started(1);
    cluster.put(0, "/large", &"x".repeat(100_000));
    let dir = cluster.dir().join("backups");
    for _ in 0..2 {
        backup_ok(&cluster, &dir, "0");
    }
    let before = names(&dir);
    assert_eq!(before.len(), 2);

    let other_run = File::open(dir.join(LOCK)).expect("the lock file exists");
    other_run.try_lock().expect("no run holds the lock");
    assert_refused(&backup_into(&cluster, &dir, "1"), "another backup is being written");
    other_run.unlock().expect("the lock is released");

    // A limit on the file size stands in for a full disk.
    let unlimited = backup_command(&cluster, &dir, "1");
    let mut limited = clean_command("sh");
    limited.args(["-c", "trap '' XFSZ; ulimit -f 8; exec \"$0\" \"$@\""]);
    limited.arg(unlimited.get_program()).args(unlimited.get_args());
    assert_refused(&limited.output().expect("the command runs"), "cannot write");

    for keep in ["-1", "few", "99999999999999999999"] {
        assert_eq!(backup_into(&cluster, &dir, keep).status.code(), Some(2), "{keep}");
    }
    for flags in [["-keep", "1"], ["-to-dir", &dir.to_string_lossy()]] {
        assert_eq!(backup(&cluster.url(0, ""), &dir.join("x"), &flags).status.code(), Some(2));
    }
    cluster.kill(0);
    assert_refused(&backup_into(&cluster, &dir, "1"), "no member sent a backup");
    assert_eq!(names(&dir), before);
}

#[test]
fn gauge_has_the_time_of_the_last_backup() {
    assert_gauge_follows(|cluster| drop(backup_ok(cluster, &cluster.dir().join("backups"), "1")));
}

#[test]
#[ignore = "needs etcd 3.4"]
fn gauge_has_the_time_of_the_last_snapshot() {
    let client = etcd::client();
    assert_gauge_follows(|cluster| {
        let file = cluster.dir().join("snapshot").display().to_string();
        assert!(etcdctl(&client, cluster, "", &["snapshot", "save", &file]).status.success());
    });
}

fn assert_gauge_follows(back_up: impl FnOnce(&Cluster)) {
    let last_backup = |cluster: &Cluster| {
        cluster.metric(0, "quorate_last_backup_timestamp_seconds").expect("a gauge") as u64
    };
    let now = || std::time::UNIX_EPOCH.elapsed().expect("it is after 1970").as_secs();
    let mut cluster = Cluster::started(1);
    let started = now();
    assert_eq!(last_backup(&cluster), 0);
    back_up(&cluster);
    assert!((started..=now()).contains(&last_backup(&cluster)));
    cluster.kill(0);
    cluster.start(0);
    cluster.await_ready();
    assert_eq!(last_backup(&cluster), 0);
}
