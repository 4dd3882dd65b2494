//! Tests where a member stores its data, how much it retains, and that it survives failing log
//! output.

use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use crate::support::QUORATE;
use crate::support::client::TestResponse;
use crate::support::cluster::{Cluster, clear_etcd_env};
use crate::support::layout::member_dir;
use crate::support::refusal::{printed, shell_command};
use crate::support::sandbox;
use crate::support::wait::wait_until;

/// The segments of a log in a directory.
fn count_segments(dir: &Path) -> usize {
    let Ok(entries) = fs::read_dir(dir) else { return 0 };
    let names = entries.map(|entry| entry.expect("an entry").file_name());
    names.filter(|name| name.to_string_lossy().ends_with(".wal")).count()
}

/// Starts a member with its log in `wal_dir`, or in its data directory.
fn start(cluster: &mut Cluster, member: usize, wal_dir: Option<&Path>) {
    let mut command = cluster.command(member);
    command.args(["-initial-cluster", &cluster.initial_cluster()]);
    if let Some(dir) = wal_dir {
        command.arg("-wal-dir").arg(dir);
    }
    cluster.start_with(member, command);
}

/// Checks that a start is refused with `message`. Returns its whole output.
fn start_refused(
    cluster: &mut Cluster,
    member: usize,
    wal_dir: Option<&Path>,
    message: &str,
) -> String {
    start(cluster, member, wal_dir);
    let status = cluster.process(member).wait();
    let output = cluster.process(member).log();
    assert_eq!(status.code(), Some(1), "{output}");
    assert!(output.contains(message) && output.contains("  hint: "), "{message}: {output}");
    cluster.mark_exited(member);
    output
}

fn assert_starts_with(cluster: &mut Cluster, wal_dir: Option<&Path>, value: &str) {
    start(cluster, 0, wal_dir);
    cluster.await_ready();
    assert_eq!(cluster.get_quorum(0, "/kept").at("/node/value"), value);
    cluster.terminate(0);
}

fn move_log(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("a directory is created");
    for entry in fs::read_dir(from).expect("the directory exists") {
        let entry = entry.expect("an entry");
        fs::rename(entry.path(), to.join(entry.file_name())).expect("a file is moved");
    }
}

#[test]
#[ignore = "slow"]
fn wal_dir_can_be_separate_and_moved() {
    let mut cluster = Cluster::new(2).with_initial(&[0]);
    let separate = cluster.dir().join("log");
    let other = cluster.dir().join("other");
    let default = cluster.member_file(0, "wal");
    start(&mut cluster, 0, Some(&separate));
    cluster.await_ready();
    cluster.put(0, "/kept", "yes");
    assert_eq!((count_segments(&separate), count_segments(&default)), (1, 0));
    start_refused(&mut cluster, 1, Some(&separate), "quorate-wal.lock: held by another process");
    cluster.terminate(0);

    let path = separate.display().to_string();
    let output = start_refused(&mut cluster, 0, None, "there is no log in");
    assert!(output.contains(&format!("start with -wal-dir {path}")), "{output}");
    let output = start_refused(&mut cluster, 0, Some(&other), "there is no log in -wal-dir");
    assert!(output.contains(&format!("it was in {path} before")), "{output}");
    start_refused(&mut cluster, 1, Some(&separate), "holds no member");
    assert_starts_with(&mut cluster, Some(&separate), "yes");

    // The disk of the log is not mounted.
    let aside = cluster.dir().join("aside");
    fs::rename(&separate, &aside).expect("the WAL is moved");
    start_refused(&mut cluster, 0, Some(&separate), "the log of this member is missing");
    fs::rename(&aside, &separate).expect("the WAL is moved back");

    move_log(&separate, &default);
    assert_starts_with(&mut cluster, None, "yes");
    let output = start_refused(&mut cluster, 0, Some(&separate), "there is no log in -wal-dir");
    let moved = shell_command(printed(&output, "to move it: mkdir -p")).status();
    assert!(moved.is_ok_and(|status| status.success()), "{output}");
    assert_starts_with(&mut cluster, Some(&separate), "yes");

    let copy = Command::new("cp").arg("-a").arg(&separate).arg(&default).status();
    assert!(copy.is_ok_and(|status| status.success()));
    if count_segments(&default) == 0 {
        move_log(&default.join("log"), &default);
    }
    start_refused(&mut cluster, 0, Some(&separate), "there are two logs");
}

/// A member keeps as many files as configured, and still reads what it needs at a start.
#[test]
#[ignore = "slow"]
fn max_snapshots_zero_retains_all_snapshots() {
    let flags = ["-snapshot-count", "20", "-max-snapshots", "0", "-max-wals", "5"];
    let mut cluster = Cluster::new(1).with_flags(&flags);
    cluster.start(0);
    cluster.await_ready();
    for key in 0..200 {
        cluster.put(0, &format!("/{}", key % 10), "x");
    }
    let dir = cluster.member_file(0, "snapshots");
    let snapshots = || fs::read_dir(&dir).map_or(0, Iterator::count);
    wait_until("all snapshots are there", || snapshots() > 5);
    let before = snapshots();
    cluster.terminate(0);
    cluster.start(0);
    cluster.await_ready();
    assert!(snapshots() >= before, "a restart removes no snapshot");
}

fn run(args: &[&str], paths: &[(&str, &Path)]) -> Output {
    let mut command = Command::new(QUORATE);
    command.args(args);
    for (flag, path) in paths {
        command.arg(flag).arg(path);
    }
    clear_etcd_env(&mut command);
    command.output().expect("the command runs")
}

fn assert_success(output: &Output) {
    assert!(output.status.success(), "{output:?}");
}

fn etcd_fixture() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../core/tests/data/etcd-3.4.23/plain")
}

/// The recorded data of a member of etcd, with its log in a separate directory.
fn etcd_with_wal_dir(dir: &Path) -> (PathBuf, PathBuf) {
    let data = dir.join("etcd");
    let log = dir.join("etcd-wal");
    fs::create_dir_all(data.join("member/snap")).expect("a directory is created");
    fs::create_dir_all(&log).expect("a directory is created");
    for entry in walk(&etcd_fixture()) {
        if entry.extension().is_some_and(|extension| extension == "wal") {
            fs::copy(&entry, log.join(entry.file_name().expect("a name"))).expect("it is copied");
        }
    }
    (data, log)
}

fn walk(dir: &Path) -> Vec<PathBuf> {
    let entries =
        fs::read_dir(dir).expect("it exists").map(|entry| entry.expect("a directory entry").path());
    entries.flat_map(|path| if path.is_dir() { walk(&path) } else { vec![path] }).collect()
}

#[test]
fn import_reads_and_writes_separate_wal_dirs() {
    let mut cluster = Cluster::new(1);
    let (from, from_log) = etcd_with_wal_dir(cluster.dir());
    let to = cluster.data_dir(0);
    let log = cluster.dir().join("log");
    let without = run(&["import"], &[("-from", &from), ("-data-dir", &to)]);
    assert!(String::from_utf8_lossy(&without.stderr).contains("-from-wal-dir"), "{without:?}");
    let paths: [(&str, &Path); 4] =
        [("-from", &from), ("-from-wal-dir", &from_log), ("-data-dir", &to), ("-wal-dir", &log)];
    assert_success(&run(&["import"], &paths));
    assert_success(&run(&["import", "-check"], &paths));
    assert_eq!(count_segments(&log), 1);
    start_refused(&mut cluster, 0, None, "there is no log in");
    start(&mut cluster, 0, Some(&log));
    cluster.await_ready();
    assert_eq!(cluster.get_quorum(0, "/count").at("/node/value"), "12");
}

/// The data directory must remain a symbolic link, or a volume with `lost+found`.
#[test]
#[ignore = "needs root"]
fn import_and_restore_accept_a_symlinked_or_mounted_data_dir() {
    if !sandbox::enter(&["--mount"], &["mount"]) {
        return;
    }
    let mut cluster = Cluster::new(1);
    let (from, from_log) = etcd_with_wal_dir(cluster.dir());
    let volume = cluster.dir().join("volume");
    fs::create_dir(&volume).expect("a directory is created");
    let mounted = Command::new("mount").args(["-t", "tmpfs", "none"]).arg(&volume).status();
    assert!(mounted.is_ok_and(|status| status.success()));
    fs::create_dir(volume.join("lost+found")).expect("a directory is created");
    let link = cluster.data_dir(0);
    symlink(&volume, &link).expect("a link is made");

    let import = |to: &Path| {
        run(&["import"], &[("-from", &from), ("-from-wal-dir", &from_log), ("-data-dir", to)])
    };
    assert_success(&import(&link));
    assert!(link.is_symlink() && !volume.join("quorate.importing").exists());
    start(&mut cluster, 0, None);
    cluster.await_ready();
    assert_eq!(cluster.get_quorum(0, "/count").at("/node/value"), "12");
    let file = cluster.dir().join("file");
    let url = cluster.url(0, "");
    assert_success(&run(&["backup", "-endpoints", &url], &[("-to", &file)]));
    cluster.terminate(0);
    let occupied = import(&volume);
    assert!(String::from_utf8_lossy(&occupied.stderr).contains("is not empty"), "{occupied:?}");

    for entry in fs::read_dir(&volume)
        .expect("it exists")
        .map(|entry| entry.expect("a directory entry").path())
    {
        match entry.is_dir() {
            true if entry.ends_with("lost+found") => {}
            true => fs::remove_dir_all(entry).expect("it is removed"),
            false => fs::remove_file(entry).expect("it is removed"),
        }
    }
    let list = cluster.initial_cluster();
    let peer = cluster.peer_url(0);
    let member = ["-initial-cluster", &list, "-initial-advertise-peer-urls", &peer];
    let args = [&["restore", "-name", "infra0"], &member[..]].concat();
    assert_success(&run(&args, &[("-from", &file), ("-data-dir", &volume)]));
    start(&mut cluster, 0, None);
    cluster.await_ready();
    assert_eq!(cluster.get_quorum(0, "/count").at("/node/value"), "12");
}

fn form(len: usize) -> String {
    format!("value={}", "x".repeat(len))
}

fn write(cluster: &Cluster, key: &str, len: usize) -> TestResponse {
    cluster
        .client
        .put(&cluster.url(0, &format!("/v2/keys{key}")), &form(len))
        .expect("the server responds")
}

#[test]
fn full_v2_store_refuses_growth_and_recovers_after_deletes() {
    let mut cluster = Cluster::new(1).with_flags(&["-quota-backend-bytes", "1000000"]);
    cluster.start(0);
    cluster.await_ready();
    let accepted =
        (0..).take_while(|key| write(&cluster, &format!("/{key}"), 100_000).status == 201);
    let accepted = accepted.count();
    assert!((5..10).contains(&accepted), "{accepted}");
    let refused = write(&cluster, "/more", 100_000);
    assert_eq!(refused.status, 500);
    assert!(refused.body.contains("no space, the store has reached"), "{refused:?}");
    cluster.await_log(0, "and the limit is 1000000");
    assert_eq!(cluster.get_quorum(0, "/0").status, 200);
    assert_eq!(write(&cluster, "/0", 100_000).status, 200, "a same-size overwrite is accepted");

    // Entries in the log are applied, even if they exceed the current limit.
    cluster.kill(0);
    cluster.start(0);
    cluster.await_ready();
    assert_eq!(write(&cluster, "/more", 100_000).status, 500);
    for key in 0..2 {
        let url = cluster.url(0, &format!("/v2/keys/{key}"));
        assert_eq!(cluster.client.delete(&url).expect("the server responds").status, 200);
    }
    assert_eq!(write(&cluster, "/more", 100_000).status, 201);
    cluster.await_log(0, "has room again");
}

/// This happens if a terminal is closed, the disk for the log output is full, or the journal is
/// gone.
#[test]
fn member_keeps_running_when_log_output_fails() {
    let mut cluster = Cluster::new(1);
    let full = || File::options().write(true).open("/dev/full").expect("/dev/full exists");
    let mut process = {
        let mut command = cluster.command(0);
        command.args(["-initial-cluster", &cluster.initial_cluster(), "-debug"]);
        command.stdin(Stdio::null()).stdout(full()).stderr(full());
        command.spawn().expect("the command runs")
    };
    wait_until("the member accepts a write", || {
        assert!(
            process.try_wait().expect("the process can be polled").is_none(),
            "the process exited"
        );
        let url = cluster.url(0, "/v2/keys/a");
        cluster.client.put(&url, "value=1").is_ok_and(|response| response.status < 300)
    });
    process.kill().expect("the member is killed");
    process.wait().expect("the member exits");

    // The reader of the output goes away.
    let mut command = cluster.command(0);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut process = command.spawn().expect("the command runs");
    drop((process.stdout.take(), process.stderr.take()));
    wait_until("the member accepts a write", || {
        assert!(
            process.try_wait().expect("the process can be polled").is_none(),
            "the process exited"
        );
        let url = cluster.url(0, "/v2/keys/a");
        cluster.client.put(&url, "value=1").is_ok_and(|response| response.status < 300)
    });
    process.kill().expect("the member is killed");
    process.wait().expect("the member exits");

    let version_status = |out: Stdio| {
        let mut command = Command::new(QUORATE);
        command.arg("-version").stdout(out).stderr(full());
        command.status().expect("the command runs").code()
    };
    assert_eq!(version_status(full().into()), Some(1), "-version fails if it cannot print");
    cluster.start(0);
    cluster.await_ready();
}

/// A handled signal interrupts the system call that reserves space.
#[test]
#[ignore = "slow"]
fn signals_do_not_fail_wal_preallocation() {
    // Reserving space can be interrupted on a tmpfs.
    let dir =
        tempfile::tempdir_in("/dev/shm").expect("this test needs /dev/shm: mount a tmpfs there");
    let mut cluster = Cluster::new(1);
    symlink(dir.path(), cluster.data_dir(0)).expect("a link is made");
    cluster.start(0);
    cluster.await_ready();
    let url = cluster.url(0, "/v2/keys/big");
    // SIGXFSZ, which a member handles and ignores.
    let mut signals = Command::new("sh")
        .args(["-c", "while kill -25 $0; do :; done"])
        .arg(cluster.process(0).id().to_string())
        .spawn()
        .expect("there is a shell");
    for _ in 0..100 {
        let response = cluster.client.put(&url, &form(1 << 20)).expect("the server responds");
        assert!(response.status < 300, "{response:?}");
    }
    signals.kill().expect("the shell is killed");
    signals.wait().expect("the shell exits");
    assert!(
        count_segments(&member_dir(dir.path()).join("wal")) > 1,
        "space was reserved meanwhile"
    );
}

#[test]
fn memory_mlock_locks_the_segments() {
    let mut cluster = Cluster::new(1).with_flags(&["-memory-mlock", "-snapshot-count=2"]).launch();
    let status = format!("/proc/{}/status", cluster.process(0).id());
    let put = format!(r#"{{"key":"aw==","value":"{}"}}"#, "eHh4".repeat(100_000));
    wait_until("the process has locked memory", || {
        let _ = cluster.client.post_json(&cluster.url(0, "/v3/kv/put"), &put);
        let status = fs::read_to_string(&status).expect("the process has a status");
        status.lines().any(|line| line.starts_with("VmLck:") && !line.ends_with(" 0 kB"))
    });
}
