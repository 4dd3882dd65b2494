//! Tests the exchange of data with today's etcd: restores in both directions, and imports.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::migration::import::import_ok;
use crate::security::v3_users::log_in;
use crate::storage::backup::restore_ok;
use crate::support::cluster::{Cluster, clean_command, name};
use crate::support::etcd::{self, etcdctl};
use crate::support::layout::make_legacy;
use crate::support::refusal::{run, run_explain};
use crate::support::wait::{wait_for, wait_until};

const ROOT: &str = "root:root";

/// Runs `snapshot restore` of etcdctl 3.4 or etcdutl for a member.
pub(crate) fn etcd_restore(
    tool: &Path,
    cluster: &Cluster,
    member: usize,
    file: &Path,
    flags: &[&str],
) {
    let mut command = clean_command(tool);
    command.env("ETCDCTL_API", "3").args(["snapshot", "restore"]).arg(file);
    command.args(["--name", &name(member), "--initial-cluster", &cluster.initial_cluster()]);
    command.args(["--initial-advertise-peer-urls", &cluster.peer_url(member)]);
    let output = command.arg("--data-dir").arg(cluster.data_dir(member)).args(flags).output();
    assert!(output.as_ref().is_ok_and(|output| output.status.success()), "{output:?}");
}

fn ctl(client: &Path, cluster: &Cluster, user: &str, line: &str) {
    let output = etcdctl(client, cluster, user, &line.split(' ').collect::<Vec<_>>());
    assert!(output.status.success(), "{line}: {output:?}");
}

pub(crate) fn save(client: &Path, cluster: &Cluster, user: &str) -> PathBuf {
    let file = cluster.dir().join("snapshot.db");
    ctl(client, cluster, user, &format!("snapshot save {}", file.display()));
    file
}

/// The revision and all keys at a member, once it serves.
fn keys(cluster: &Cluster, member: usize, token: &str) -> (i64, Value) {
    let all = json!({"key": "AA==", "range_end": "AA=="});
    let mut response = cluster.post_v3_as(member, token, "kv/range", &all).ok().json();
    let revision = response["header"]["revision"].as_str().and_then(|text| text.parse().ok());
    (revision.expect("a revision"), response["kvs"].take())
}

/// Asserts that a restored member has the keys of the backup, at a raised revision.
#[track_caller]
fn assert_restored((revision, keys): (i64, Value), backup: &(i64, Value)) {
    assert_eq!(keys, backup.1);
    assert!(revision > backup.0 + 1_000_000_000, "{revision}");
}

/// Waits for the health that etcd 3.5 and 3.6 report: they serve no v2 keys.
fn await_health(cluster: &Cluster) {
    for member in cluster.running() {
        wait_until("the member is healthy", || {
            cluster.client.get(&cluster.url(member, "/health")).is_ok_and(|got| got.status == 200)
        });
    }
}

fn start_etcd(server: &Path, cluster: &mut Cluster, members: &[usize]) {
    for member in members {
        let mut command = cluster.command_for(server, *member);
        command.args(["-initial-cluster", &cluster.initial_cluster(), "-snapshot-count", "10"]);
        command.args(["-strict-reconfig-check=false", "-bcrypt-cost", "4"]);
        cluster.start_with(*member, command);
    }
    await_health(cluster);
}

#[test]
fn foreign_files_are_left_alone_and_wal_dir_may_be_among_them() {
    for wal_dir in ["wal", "member/wal", ""] {
        let cluster = Cluster::new(1);
        let dir = cluster.data_dir(0);
        let mut cluster = cluster.with_flags(&["-wal-dir", &dir.join(wal_dir).to_string_lossy()]);
        fs::create_dir_all(dir.join("member/wal")).expect("a directory is created");
        let files = ["log", "snap", "start.sh"].map(|name| dir.join(name));
        for file in &files {
            fs::write(file, "mine").expect("a file is written");
        }
        cluster.start(0);
        cluster.await_ready();
        cluster.put(0, "/kept", "yes");
        cluster.kill(0);
        cluster.start(0);
        cluster.await_ready();
        assert_eq!(cluster.get_quorum(0, "/kept").at("/node/value"), "yes");
        assert!(files.iter().all(|file| fs::read(file).is_ok_and(|text| text == b"mine")));
    }
}

#[test]
#[ignore = "needs etcd 3.4"]
fn start_takes_over_a_restore_and_refuses_it_beside_its_own_data() {
    let client = etcd::client();
    let mut cluster = Cluster::started(1);
    ctl(&client, &cluster, "", "put state good");
    let (file, good) = (save(&client, &cluster, ""), keys(&cluster, 0, ""));
    ctl(&client, &cluster, "", "put state broken");
    cluster.terminate(0);
    let dir = cluster.data_dir(0);
    let old = cluster.dir().join("old");
    fs::rename(&dir, &old).expect("the directory is moved");
    etcd_restore(&client, &cluster, 0, &file, &[]);

    make_legacy(&old);
    fs::rename(old.join("quorate"), dir.join("quorate")).expect("the old member is put back");
    let message = "has data of Quorate, and of etcd in member";
    run(cluster.command(0))
        .assert_refused(1, &format!("the data directory {} {message}", dir.display()));
    fs::remove_dir_all(dir.join("quorate")).expect("the old member is deleted");

    let explained = run_explain(&cluster.command(0)).expect("the flags are valid");
    assert!(explained["reason"].to_string().contains("fresh from a restore"), "{explained}");
    assert!(dir.join("member/snap/db").exists() && !cluster.member_file(0, "identity").exists());
    cluster.start(0);
    cluster.await_ready();
    assert_restored(keys(&cluster, 0, ""), &good);
    let members = cluster.get(0, "/v2/members");
    assert_eq!(members.header("x-etcd-cluster-id"), explained["cluster"].as_str());
    assert!(dir.join("member/imported/snap/db").exists() && !dir.join("member/snap/db").exists());

    // etcd's tool writes the log into `-wal-dir`, wherever that is.
    for wal_dir in [cluster.dir().join("log"), dir.join("wal"), dir.join("member/wal")] {
        cluster.kill(0);
        fs::remove_dir_all(&dir).expect("the directory is deleted");
        let flags = ["--wal-dir", wal_dir.to_str().expect("a path in UTF-8")];
        etcd_restore(&client, &cluster, 0, &file, &flags);
        for is_restart in [false, true] {
            if is_restart {
                cluster.kill(0);
            }
            let mut command = cluster.command(0);
            command.args(flags);
            cluster.start_with(0, command);
            cluster.await_ready();
            assert_restored(keys(&cluster, 0, ""), &good);
        }
    }
}

/// The log of an empty member equals that of a restored one, so it would never get the keys.
#[test]
#[ignore = "needs etcd 3.4"]
fn restored_members_form_a_cluster_and_refuse_an_empty_one() {
    let client = etcd::client();
    let source = Cluster::started(1);
    ctl(&client, &source, "", "put state good");
    // This must not be taken for the mark of a bump.
    ctl(&client, &source, "", "compact 2");
    let file = save(&client, &source, "");
    let mut cluster = Cluster::new(3);
    for member in [0, 1] {
        etcd_restore(&client, &cluster, member, &file, &[]);
        cluster.start(member);
    }
    cluster.await_ready();
    let mut empty = cluster.command(2);
    empty.args(["-initial-cluster", &cluster.initial_cluster()]);
    let exit = run(empty);
    assert!(exit.output.contains("quorate: conflicting cluster ID"), "{exit:?}");

    fs::remove_dir_all(cluster.data_dir(2)).expect("the directory is deleted");
    etcd_restore(&client, &cluster, 2, &file, &[]);
    cluster.start(2);
    cluster.await_ready();
    assert_restored(keys(&cluster, 0, ""), &keys(&source, 0, ""));
    for member in 1..3 {
        assert_eq!(keys(&cluster, member, ""), keys(&cluster, 0, ""));
    }
}

/// Moves the data of `server` to Quorate in all three ways, and back. `tools` is etcd 3.5's folder.
fn check_exchange(server: &Path, tools: &Path) {
    let [client, etcdutl] = ["etcdctl", "etcdutl"].map(|tool| tools.join(tool));
    let voters = [0, 1, 2];
    let mut cluster = Cluster::new(4).with_initial(&voters);
    start_etcd(server, &mut cluster, &voters);
    cluster.post_v3(0, "lease/grant", &json!({"ID": 7, "TTL": 9000})).ok();
    let add_learner = format!("member add l --learner --peer-urls {}", cluster.peer_url(3));
    for line in ["put a 1", "put a 2", "put b 1", "del b", "compact 3", "put c 1 --lease 7"]
        .into_iter()
        .chain([&*add_learner, "user add root:root", "user grant-role root root", "auth enable"])
    {
        ctl(&client, &cluster, "", line);
    }
    // Restarts one member, so that the logs have its attributes, and the databases end elsewhere.
    cluster.terminate(2);
    start_etcd(server, &mut cluster, &[2]);
    for line in ["auth status", "put late 1"] {
        ctl(&client, &cluster, ROOT, line);
    }
    let root_keys =
        |cluster: &Cluster, member| keys(cluster, member, &log_in(cluster, member, "root"));
    let expected = root_keys(&cluster, 0);
    let file = save(&client, &cluster, ROOT);
    ctl(&client, &cluster, ROOT, "auth status");
    cluster.kill_all();

    for member in voters {
        let (to, from) = (cluster.data_dir(member), cluster.dir().join(format!("etcd{member}")));
        let message = format!("the data directory {} was written by etcd", to.display());
        run(cluster.command(member)).assert_refused(1, &message);
        fs::rename(&to, &from).expect("the directory is moved");
        import_ok(&from, &to);
        let mut command = cluster.command(member);
        command.arg("-enable-v2");
        cluster.start_with(member, command);
    }
    cluster.await_ready();
    for member in voters {
        assert_eq!(root_keys(&cluster, member), expected);
    }
    let list =
        cluster.post_v3_as(0, &log_in(&cluster, 0, "root"), "cluster/member/list", &json!({}));
    assert_eq!(list.ok().body.matches("\"isLearner\":true").count(), 1);
    wait_until("all members have the same v2 index", || {
        let indexes = voters.map(|member| cluster.get_local(member, "/").index());
        indexes == [indexes[0]; 3]
    });

    let mut restored = Cluster::new(1);
    restore_ok(&restored, 0, &file);
    restored.start(0);
    restored.await_ready();
    assert_restored(root_keys(&restored, 0), &expected);

    let mut taken_over = Cluster::new(1);
    etcd_restore(&etcdutl, &taken_over, 0, &file, &["--bump-revision=500", "--mark-compacted"]);
    taken_over.start(0);
    taken_over.await_ready();
    assert_eq!(root_keys(&taken_over, 0), (expected.0 + 500, expected.1.clone()));

    let mut back = Cluster::new(1);
    etcd_restore(&etcdutl, &back, 0, &save(&client, &cluster, ROOT), &[]);
    start_etcd(server, &mut back, &[0]);
    let version = |cluster: &Cluster| cluster.client.get(&cluster.url(0, "/version")).ok();
    wait_for("etcd raises the cluster version to its own", || {
        let version = version(&back)?.json();
        let minor = |key: &str| Some(version[key].as_str()?.get(..3)?.to_owned());
        (minor("etcdserver") == minor("etcdcluster")).then_some(())
    });
    back.terminate(0);
    start_etcd(server, &mut back, &[0]);
    assert_eq!(root_keys(&back, 0), expected);
}

#[test]
#[ignore = "needs etcd 3.5"]
fn data_moves_between_etcd_3_5_and_quorate() {
    let server = etcd::server_3(5);
    check_exchange(&server, server.parent().expect("it is in a directory"));
}

#[test]
#[ignore = "needs etcd 3.5, etcd 3.6"]
fn data_moves_between_etcd_3_6_and_quorate() {
    let server = etcd::server_3(6);
    let etcd_3_5 = etcd::server_3(5);
    check_exchange(&server, etcd_3_5.parent().expect("it is in a directory"));
}
