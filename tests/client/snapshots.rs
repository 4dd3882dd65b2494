//! Tests that `snapshot save` saves all data of the cluster, or fails.

use super::v3::{sh, started};
use crate::support::cluster::Cluster;
use crate::support::etcd;

/// Saves a v2 key, a v2 user and a v3 key, and restores them in place with the command `restore`.
fn assert_both_apis_are_restored_by(restore: &str) {
    let mut cluster = started(Cluster::new(1));
    let script = "ctl set /a v2; ctl user add alice:pw; quorate put /a v3
        quorate snapshot save a.db; ctl set /a later";
    sh(&cluster, script);
    cluster.kill(0);
    let (list, peer) = (cluster.initial_cluster(), cluster.peer_url(0));
    let script = format!(
        "rm -r infra0; {restore} a.db --data-dir infra0 --name infra0 --initial-cluster {list} \
         --initial-advertise-peer-urls {peer}"
    );
    sh(&cluster, &script);
    cluster.start_and_await_all();
    let script = "quorate get /a; ctl get /a; ctl user list; ctl member list | wc -l";
    assert_eq!(sh(&cluster, script), "/a\nv3\nv2\nalice\n1\n");
}

#[test]
fn snapshot_has_the_keys_and_users_of_v2() {
    assert_both_apis_are_restored_by("quorate snapshot restore");
}

#[test]
#[ignore = "needs etcd 3.4"]
fn v2_keys_survive_a_restore_by_etcdctl() {
    assert_both_apis_are_restored_by(&format!("{} snapshot restore", etcd::client().display()));
}

#[test]
fn snapshot_needs_root_in_both_apis() {
    let cluster = started(Cluster::new(1).with_flags(&["-bcrypt-cost=4"]));
    let script = "
        as_v2_root=--endpoints=http://root:two@${ETCDCTL_ENDPOINTS#http://}
        { ctl user add root:two; ctl auth enable
          quorate user add root:three $as_v2_root; quorate auth enable $as_v2_root; } &>/dev/null
        quorate snapshot save a.db --user root:three 2>/dev/null || echo refused
        quorate snapshot save a.db --user root:three $as_v2_root";
    assert_eq!(sh(&cluster, script), "refused\nSnapshot saved at a.db\n");
}

#[test]
fn member_without_a_quorum_is_saved_only_on_request() {
    let mut cluster = started(Cluster::new(2));
    cluster.kill(1);
    let save = format!("quorate snapshot save a.db --endpoints {}", cluster.url(0, ""));
    let refusal = sh(&cluster, &format!("{save} --command-timeout 3s || ls"));
    assert!(refusal.contains("--local saves") && !refusal.contains("a.db"), "{refusal}");
    assert_eq!(sh(&cluster, &format!("{save} --local")), "Snapshot saved at a.db\n");
}
