//! Tests that `member/` holds all of a new data directory, that etcd cannot start on it, and that a
//! legacy directory stays as it is.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::migration::restores::{etcd_restore, save};
use crate::support::cluster::{Cluster, clean_command, copy_dir, dir_contents, with_ulimits};
use crate::support::layout::make_legacy;
use crate::support::mixed::MixedCluster;
use crate::support::refusal::run;
use crate::support::{binary, etcd};

fn names(dir: &Path) -> Vec<String> {
    let entries = fs::read_dir(dir).expect("the directory exists").flatten();
    let mut names: Vec<_> = entries.map(|entry| entry.file_name().display().to_string()).collect();
    names.sort();
    names
}

fn stopped_member() -> Cluster {
    let mut cluster = Cluster::started(1);
    cluster.put(0, "/kept", "yes");
    cluster.terminate(0);
    cluster
}

fn assert_serves_key(cluster: &mut Cluster) {
    cluster.await_ready();
    assert_eq!(cluster.get_quorum(0, "/kept").at("/node/value"), "yes");
}

/// The command of the first member, with the default data directory in the cluster's directory.
fn without_data_dir(cluster: &Cluster) -> Command {
    let mut command = clean_command(binary());
    command.args(["-name", "infra0"]).args(cluster.command(0).get_args().skip(4));
    command.current_dir(cluster.dir());
    command
}

fn assert_etcd_exits(cluster: &Cluster, server: &Path, flags: &[&str], cause: &str) {
    let before = dir_contents(&cluster.data_dir(0));
    let mut command = cluster.command_for(server, 0);
    command.args(["-initial-cluster", &cluster.peer_list(&[0])]).args(flags);
    let exit = run(command);
    assert!(exit.status != Some(0) && exit.output.contains(cause), "{exit:?}");
    assert!(dir_contents(&cluster.data_dir(0)) == before, "etcd has changed the files");
}

#[test]
fn new_directory_has_only_member_and_regains_a_deleted_guard() {
    let mut cluster = stopped_member();
    assert_eq!(names(&cluster.data_dir(0)), ["member"]);
    fs::remove_file(cluster.member_file(0, "snap")).expect("there is a guard");
    cluster.start(0);
    assert_serves_key(&mut cluster);
    assert!(cluster.member_file(0, "snap").is_file());
}

#[test]
fn legacy_directory_keeps_its_layout_and_is_refused_beside_a_new_one() {
    let mut cluster = stopped_member();
    let (dir, copy) = (cluster.data_dir(0), cluster.dir().join("copy"));
    copy_dir(&dir.join("member"), &copy);
    make_legacy(&dir);
    cluster.start(0);
    assert_serves_key(&mut cluster);
    cluster.terminate(0);
    assert_eq!(names(&dir), ["quorate", "quorate.lock"]);

    fs::rename(copy, dir.join("member")).expect("the copy is moved");
    let exit = run(cluster.command(0));
    assert!(exit.status == Some(1) && exit.output.contains("both in member and"), "{exit:?}");
    fs::remove_dir_all(dir.join("quorate")).expect("the legacy data is deleted");
    cluster.start(0);
    assert_serves_key(&mut cluster);
}

#[test]
fn empty_default_directory_of_etcd_is_used_unless_quorate_has_its_own() {
    for (dirs, used) in [(&["infra0.etcd"][..], 0), (&["infra0.etcd", "infra0.quorate"], 1)] {
        let mut cluster = Cluster::new(1);
        for dir in dirs {
            fs::create_dir_all(cluster.dir().join(dir).join("lost+found")).expect("it is created");
        }
        cluster.start_with(0, without_data_dir(&cluster));
        cluster.await_ready();
        cluster.put(0, "/kept", "yes");
        cluster.kill(0);
        cluster.start_with(0, without_data_dir(&cluster));
        assert_serves_key(&mut cluster);
        assert_eq!(names(&cluster.dir().join(dirs[used])), ["lost+found", "member"]);
    }
}

#[test]
#[ignore = "needs etcd 3.4, etcd 3.5"]
fn etcd_cannot_start_on_a_new_directory() {
    let cluster = stopped_member();
    let wal_dir = format!("-wal-dir={}", cluster.dir().join("log").display());
    for server in [4, 5].map(etcd::server_3) {
        for flags in [&[][..], &[&*wal_dir]] {
            assert_etcd_exits(&cluster, &server, flags, "not a directory");
        }
    }
}

#[test]
#[ignore = "needs etcd 3.5"]
fn etcdutl_restores_repeatedly_after_member_is_deleted() {
    let tools = etcd::server_3(5);
    let mut cluster = Cluster::started(1);
    let file = save(&tools.with_file_name("etcdctl"), &cluster, "");
    for _ in 0..2 {
        assert_eq!(cluster.put(0, "/later", "yes").status, 201, "the key is new");
        cluster.terminate(0);
        fs::remove_dir_all(cluster.data_dir(0).join("member")).expect("the member is deleted");
        etcd_restore(&tools.with_file_name("etcdutl"), &cluster, 0, &file, &[]);
        cluster.start_and_await_all();
    }
}

#[test]
#[ignore = "needs etcd 3.5"]
fn interrupted_takeover_of_the_default_directory_keeps_etcd_out_and_resumes() {
    let server = etcd::server_3(5);
    let mut mixed = MixedCluster::start(&server, 1, &[]);
    let id = mixed.id(0);
    let cluster = &mut mixed.cluster;
    cluster.terminate(0);
    let mut command = cluster.command(0);
    command.arg("-migrate-from-etcd");
    let exit = run(with_ulimits(&command, &["-f 100".into()]));
    assert!(exit.output.contains("intact in member.importing"), "{exit:?}");
    // As after a crash right after the first rename.
    fs::remove_dir_all(cluster.data_dir(0).join("member")).expect("the new files are deleted");
    assert_etcd_exits(cluster, &server, &[], ".touch: is a directory");

    let dir = cluster.dir().join("infra0.etcd");
    fs::rename(cluster.data_dir(0), &dir).expect("the directory is moved");
    let mut command = without_data_dir(cluster);
    command.arg("-migrate-from-etcd");
    cluster.start_with(0, command);
    mixed.await_all();
    assert_eq!((mixed.id(0), names(&dir)), (id, vec!["member".to_owned()]));
}
