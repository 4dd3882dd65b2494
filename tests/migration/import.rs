//! Tests that `quorate import` preserves the members, keys and indexes of a stopped etcd.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use crate::support::QUORATE;
use crate::support::client::TestResponse;
use crate::support::cluster::{Cluster, clean_command, dir_contents};
use crate::support::etcd;
use crate::support::interrupt::kill_while_staging;
use crate::support::refusal::assert_refused;
use crate::support::wait::wait_until;

/// Keys that are written to real etcd members; enough for several snapshots.
const KEYS: usize = 300;

fn import_command(from: &Path, to: &Path, flags: &[&str]) -> Command {
    let mut command = clean_command(QUORATE);
    command.arg("import").arg("-from").arg(from).arg("-data-dir").arg(to).args(flags);
    command
}

fn import(from: &Path, to: &Path, flags: &[&str]) -> Output {
    import_command(from, to, flags).output().expect("the command runs")
}

pub(crate) fn import_ok(from: &Path, to: &Path) -> String {
    let output = import(from, to, &[]);
    assert!(output.status.success(), "{output:?}");
    let checked = import(from, to, &["-check"]);
    assert!(checked.status.success(), "{checked:?}");
    String::from_utf8(output.stdout).expect("text")
}

fn import_refused(from: &Path, to: &Path, flags: &[&str], message: &str) {
    assert_refused(&import(from, to, flags), message);
}

/// Copies the recorded data of an etcd member into `dir`, in the layout of its release.
fn copy_fixture(name: &str, dir: &Path, layout: [&str; 2]) -> PathBuf {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../core/tests/data").join(name);
    for folder in layout {
        fs::create_dir_all(dir.join(folder)).expect("a directory is created");
    }
    for (path, content) in dir_contents(&source) {
        let file = path.file_name().expect("a file has a name");
        match path.extension().and_then(|extension| extension.to_str()) {
            Some("wal") => fs::write(dir.join(layout[0]).join(file), content),
            Some("snap") => fs::write(dir.join(layout[1]).join(file), content),
            _ => Ok(()),
        }
        .expect("a file can be written");
    }
    dir.to_owned()
}

/// Starts a member of Quorate on a directory.
pub(crate) fn start_on_dir(cluster: &mut Cluster, member: usize, dir: &Path) {
    let mut command = cluster.command(member);
    command.arg("-data-dir").arg(dir);
    cluster.start_with(member, command);
}

#[test]
#[ignore = "slow"]
fn imported_fixture_resumes_at_the_last_etcd_index() {
    let new = "26a80a9d98cd784b of cluster e267452e28e7a40e";
    let old = "667880157b8812c8 of cluster dc50b8daae93b3e0";
    let nested = ["member/wal", "member/snap"];
    let flat = ["wal", "snap"];
    // etcd 2.0 stored no version of the cluster, so all indexes are one lower. Its in-order keys
    // had no leading zeros. Like 2.3, Quorate adds them when it applies the entries of a log.
    for (name, layout, owner, last, queued) in [
        ("etcd-3.4.23/plain", nested, new, 22, "00000000000000000007"),
        ("etcd-3.4.23/snapped", nested, new, 22, "00000000000000000007"),
        ("etcd-2.3.8/plain", nested, old, 22, "00000000000000000007"),
        ("etcd-2.3.8/snapped", nested, old, 22, "00000000000000000007"),
        ("etcd-2.0.0/plain", flat, old, 21, "00000000000000000006"),
        ("etcd-2.0.0/snapped", flat, old, 21, "6"),
    ] {
        let mut cluster = Cluster::new(1);
        let from = copy_fixture(name, &cluster.dir().join("etcd"), layout);
        let before = dir_contents(&from);
        let to = cluster.dir().join("quorate");
        let stdout = import_ok(&from, &to);
        assert!(stdout.contains(&format!("member {owner}")), "{stdout}");
        assert_eq!(dir_contents(&from), before, "the import does not change etcd's files");

        start_on_dir(&mut cluster, 0, &to);
        cluster.await_ready();
        let counter = cluster.get_quorum(0, "/count");
        assert_eq!(counter.at("/node/value"), "12");
        assert_eq!(counter.at("/node/modifiedIndex"), last);
        let queued = format!("/queue/{queued}");
        assert_eq!(cluster.get_quorum(0, &queued).at("/node/value"), "first");
        assert_eq!(cluster.get_quorum(0, "/plain1").status, 404);
        wait_until("the cluster has a version", || {
            let response = cluster.client.get(&format!("{}/version", cluster.peer_url(0)));
            response.is_ok_and(|response| response.body.contains(r#""etcdcluster":"3.4.0""#))
        });
        // One recorded key has a TTL. Its expiry takes an index too.
        let ttl_key = || cluster.get_local(0, "/ttl");
        wait_until("expired keys are deleted", || {
            let ttl_key = ttl_key();
            ttl_key.status == 404 || ttl_key.at("/node/ttl").as_i64().is_some_and(|ttl| ttl > 60)
        });
        let expired = u64::from(ttl_key().status == 404);
        // The indexes continue after etcd's. Publishing the member's name and URLs takes one, and
        // so does a change of the cluster version.
        let written = cluster.put(0, "/after", "x");
        let between = expired + if name.contains("3.4") { 1 } else { 2 };
        assert_eq!(written.at("/node/createdIndex"), last + between + 1);
        // Watchers find the events from before the import.
        let deleted = last - 12;
        let event = cluster.get_local(0, &format!("/plain1?wait=true&waitIndex={deleted}"));
        assert_eq!(
            (event.at("/action"), event.at("/node/modifiedIndex")),
            ("delete".into(), deleted.into())
        );

        cluster.terminate(0);
        // `-check` still passes, and reports that the member has appended entries after the import.
        let checked = import(&from, &to, &["-check"]);
        let stdout = String::from_utf8_lossy(&checked.stdout).into_owned();
        assert!(stdout.contains("its member has run since"), "{checked:?}");
        import_refused(&from, &to, &[], "is not empty");
    }
}

#[test]
fn refused_import_leaves_no_files() {
    let dir = tempfile::tempdir().expect("a directory for the test");
    let from = dir.path().join("etcd");
    let to = dir.path().join("quorate");
    import_refused(&from, &to, &[], "there is no directory");
    fs::create_dir(&from).expect("a directory is created");
    import_refused(&from, &to, &[], "the directory has no etcd log");
    copy_fixture("etcd-3.4.23/snapped", &from, ["member/wal", "member/snap"]);
    import_refused(&from, &to, &["-check"], "there is no directory");

    let segment = from.join("member/wal/0000000000000000-0000000000000000.wal");
    let intact = fs::read(&segment).expect("a file can be read");
    let mut damaged = intact.clone();
    damaged[700] ^= 1;
    fs::write(&segment, damaged).expect("a file can be written");
    import_refused(
        &from,
        &to,
        &[],
        "etcd's log is damaged: 0000000000000000-0000000000000000.wal at",
    );
    fs::write(&segment, intact).expect("a file can be written");

    // etcd 2 locks its segments like this.
    let locked = fs::File::open(&segment).expect("a file can be opened");
    locked.lock().expect("a file can be locked");
    import_refused(&from, &to, &[], "etcd is still running on");
    drop(locked);
    assert!(!to.exists());

    // An earlier import was interrupted.
    fs::create_dir(dir.path().join("quorate.importing")).expect("a directory is created");
    import_refused(&from, &to, &[], "already");
    fs::remove_dir(dir.path().join("quorate.importing")).expect("a directory can be removed");
    import_ok(&from, &to);

    let other = dir.path().join("other");
    import_ok(
        &copy_fixture("etcd-3.4.23/plain", &dir.path().join("plain"), ["wal", "snap"]),
        &other,
    );
    import_refused(&from, &other, &["-check"], "differs from");
    let syntax = Command::new(QUORATE).arg("import").output().expect("the command runs");
    assert_eq!(syntax.status.code(), Some(2));
}

#[test]
#[ignore = "needs etcd 3.4"]
fn killed_etcd_3_4_cluster_resumes_as_quorate_after_import() {
    let etcd = etcd::server();
    check_cluster_import(&etcd);
}

#[test]
#[ignore = "needs etcd 2.3"]
fn killed_etcd_2_3_cluster_resumes_as_quorate_after_import() {
    let etcd = etcd::server_2_3();
    check_cluster_import(&etcd);
}

fn check_cluster_import(etcd: &Path) {
    let mut cluster = Cluster::new(3)
        .with_etcd(etcd, &[0, 1, 2])
        .with_flags(&["-snapshot-count", "100"])
        .launch();
    let mut last: Option<TestResponse> = None;
    for key in 0..KEYS {
        last = Some(cluster.put(key % 3, &format!("/dir{}/key{key}", key % 7), "value"));
    }
    let url = cluster.url(0, "/v2/keys/expires");
    cluster.client.put(&url, "value=late&ttl=80000").expect("the server responds");
    let before = cluster.await_converged("/");
    let index = before.index();
    let expected = cluster.tree(0);
    assert!(last.is_some_and(|response| response.status == 201));
    let running = cluster.data_dir(0);
    import_refused(&running, &cluster.dir().join("none"), &[], "etcd is still running on");
    cluster.kill_all();

    for member in 0..3 {
        let to = cluster.dir().join(format!("quorate{member}"));
        let stdout = import_ok(&cluster.data_dir(member), &to);
        assert!(stdout.contains("its snapshot ends with entry"), "{stdout}");
        start_on_dir(&mut cluster, member, &to);
    }
    cluster.await_ready();
    for member in 0..3 {
        assert_eq!(cluster.tree(member), expected, "member {member}");
    }
    let next = cluster.put(1, "/after", "x");
    let created = next.at("/node/createdIndex").as_u64();
    assert!(created > Some(index), "{created:?} is not after {index:?}");
}

/// An interrupted import leaves no data directory from which a member could start.
#[test]
#[ignore = "slow"]
fn killed_import_can_be_retried() {
    let dir = tempfile::tempdir().expect("a directory for the test");
    let from = copy_fixture("etcd-3.4.23/snapped", &dir.path().join("etcd"), ["wal", "snap"]);
    let to = dir.path().join("quorate");
    let staging = dir.path().join("quorate.importing");
    let command = || import_command(&from, &to, &[]);
    kill_while_staging(command, &staging, &to, |retry| assert_refused(retry, "already"));
    import_ok(&from, &to);
}
