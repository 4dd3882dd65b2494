//! Tests clusters imported from etcd 3.5, whose stored cluster version is 3.5.0.

use std::fs;
use std::path::Path;

use quorate_core::state::cluster::record::VERSION_KEY;
use quorate_core::state::v2::store::{Store, Ttl};
use quorate_core::storage::dump::StateSnapshot;
use quorate_core::tools::backup::{self, BackupReader, BackupWriter};

use crate::releases::upgrade::previous_binary;
use crate::storage::backup::{backup, restore_ok};
use crate::support::binary;
use crate::support::cluster::{Cluster, clean_command};
use crate::support::etcd;
use crate::support::membership::{add, id_of, join, learner_count, remove};
use crate::support::wait::wait_until;

const INITIAL_MEMBERS: [usize; 3] = [0, 1, 2];

fn has_version(cluster: &Cluster, member: usize, version: &str) -> bool {
    let reported = cluster.client.get(&format!("{}/version", cluster.peer_url(member)));
    reported.is_ok_and(|reported| reported.status == 200 && reported.at("/etcdcluster") == version)
}

/// Member 2 is down. Replaces it by member 3.
fn replace_lost_member(cluster: &mut Cluster) {
    wait_until("the cluster has the version of its members", || has_version(cluster, 0, "3.4.0"));
    assert_eq!(remove(cluster, 0, &id_of(cluster, 0, 2)).status, 204);
    add(cluster, 0, 3);
    join(cluster, 3, &[0, 1, 3]);
    cluster.await_member(3);
    wait_until("the new member has a vote", || learner_count(cluster, 3) == 0);
    let read = cluster.client.post_json(&cluster.url(3, "/v3/kv/range"), r#"{"key":"aw=="}"#);
    assert_eq!(read.expect("the member responds").ok().at("/kvs/0/value"), "dg==");
}

fn put(cluster: &Cluster) {
    let url = cluster.url(0, "/v3/kv/put");
    let written = cluster.client.post_json(&url, r#"{"key":"aw==","value":"dg=="}"#);
    written.expect("the member responds").ok();
}

/// Sets the cluster version in a backup, as an import from etcd 3.5 leaves it.
fn set_version(file: &Path) {
    let mut reader = BackupReader::keeping();
    reader.push(&fs::read(file).expect("the backup is read")).expect("the backup is intact");
    let (head, dump) = reader.finish().expect("the backup is complete");
    let StateSnapshot { store, v3 } = backup::decode(&head, &dump).expect("the state decodes");
    let mut store = Store::from_image(store);
    store.set(VERSION_KEY, Some(b"3.5.0"), Ttl::default()).expect("the version is written");
    let head = backup::BackupHeader { store_index: store.as_image().index(), ..head };
    let chunks: Vec<_> =
        BackupWriter::new(head, StateSnapshot { store: store.image(), v3 }.encode()).collect();
    fs::write(file, chunks.concat()).expect("the backup is written");
}

#[test]
#[ignore = "slow"]
fn cluster_with_stored_version_3_5_replaces_a_lost_member() {
    let source = Cluster::started(1);
    put(&source);
    let file = source.dir().join("backup");
    assert!(backup(&source.url(0, ""), &file, &[]).status.success());
    set_version(&file);
    let mut cluster = Cluster::new(4).with_initial(&INITIAL_MEMBERS);
    for member in [0, 1] {
        restore_ok(&cluster, member, &file);
        cluster.start(member);
    }
    cluster.await_ready();
    replace_lost_member(&mut cluster);
}

/// A stopped cluster of etcd 3.5 whose directories `program` has imported.
fn import_from_3_5(program: &Path) -> Cluster {
    let etcd = etcd::server_3(5);
    let mut cluster = Cluster::new(4).with_initial(&INITIAL_MEMBERS);
    for member in INITIAL_MEMBERS {
        let mut command = cluster.command_for(&etcd, member);
        command.args(["-enable-v2", "-initial-cluster", &cluster.initial_cluster()]);
        cluster.start_with(member, command);
    }
    cluster.await_ready();
    wait_until("etcd decides its version", || has_version(&cluster, 0, "3.5.0"));
    put(&cluster);
    cluster.kill_all();
    for member in INITIAL_MEMBERS {
        let from = cluster.dir().join(format!("etcd{member}"));
        let to = cluster.data_dir(member);
        fs::rename(&to, &from).expect("the directory is moved");
        let mut command = clean_command(program);
        let output = command.args(["import", "-from"]).arg(from).arg("-data-dir").arg(to).output();
        assert!(output.as_ref().is_ok_and(|output| output.status.success()), "{output:?}");
    }
    cluster
}

#[test]
#[ignore = "needs etcd 3.5"]
fn cluster_imported_from_etcd_3_5_replaces_a_lost_member() {
    let mut cluster = import_from_3_5(&binary());
    for member in [0, 1] {
        cluster.start(member);
    }
    cluster.await_ready();
    replace_lost_member(&mut cluster);
}

#[test]
#[ignore = "needs etcd 3.5, an earlier release"]
fn upgrade_repairs_a_cluster_that_an_earlier_release_imported_from_3_5() {
    let earlier = previous_binary();
    let mut cluster = import_from_3_5(&earlier);
    for member in INITIAL_MEMBERS {
        cluster.start_with(member, cluster.command_for(&earlier, member));
    }
    cluster.await_ready();
    for member in [0, 1] {
        assert_eq!(cluster.terminate(member).code(), Some(0));
    }
    cluster.kill(2);
    [0, 1].into_iter().for_each(|member| cluster.start(member));
    [0, 1].into_iter().for_each(|member| cluster.await_member(member));
    replace_lost_member(&mut cluster);
}
