//! Members report their version, and refuse a member that cannot apply the cluster's log.

use serde_json::{Value, json};

use super::upgrade::{accepts_v3, previous_binary, replace, started};
use crate::support::cluster::{Cluster, clean_command};
use crate::support::layout::make_legacy;
use crate::support::mixed::{Kind, MixedCluster};
use crate::support::wait::{wait_for, wait_until};
use crate::support::{binary, etcd, membership, raw};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// A member with a v3 key, and the ID of a second member that is added but has not started.
fn v3_cluster_with_a_new_member() -> (Cluster, String) {
    let mut cluster = Cluster::new(2).with_initial(&[0]);
    cluster.start(0);
    cluster.await_ready();
    wait_until("v3 is enabled", || accepts_v3(&cluster, 0));
    let id = membership::add(&cluster, 0, 1);
    (cluster, id)
}

/// Waits until the status, as JSON and as text, shows this version for the member with this ID.
fn await_version(cluster: &Cluster, id: &str, version: &str) -> String {
    let status = |flags: &[&str]| {
        let mut command = clean_command(binary());
        command.args(["ctl", "--endpoints", &cluster.url(0, ""), "status"]).args(flags);
        String::from_utf8(command.output().expect("the command runs").stdout).expect("text")
    };
    wait_until("the status shows the version", || {
        let report: Value = serde_json::from_str(&status(&["--json"])).unwrap_or_default();
        let mut members = report["members"].as_array().into_iter().flatten();
        members.any(|member| member["id"] == id && member["release"] == version)
    });
    let text = status(&[]);
    assert!(text.contains(&format!("  {version}  ")), "{text}");
    text
}

/// Starts this release as the second member, and waits until it has the v3 key.
fn assert_admitted_after_upgrade(cluster: &mut Cluster) {
    membership::join(cluster, 1, &[0, 1]);
    cluster.await_member(1);
    // The member refuses this read until the leader has promoted it.
    let response = wait_for("the member is promoted", || {
        let response = cluster.post_v3(1, "kv/range", &json!({"key": "aw=="}));
        (!response.body.contains("not supported for learner")).then_some(response)
    });
    assert_eq!(response.at("/count"), "1", "{}", response.body);
}

#[test]
fn leader_reports_the_version_of_a_stopped_member() {
    let mut cluster = Cluster::started(3);
    let stopped = if cluster.leader() == 1 { 2 } else { 1 };
    let id = membership::id_of(&cluster, 0, stopped);
    cluster.kill(stopped);
    await_version(&cluster, &id, VERSION);
}

#[test]
fn peer_without_v3_is_refused_with_the_remedy() {
    let (mut cluster, id) = v3_cluster_with_a_new_member();
    let members = cluster.get(0, "/v2/members");
    // The handshake of the first release: an incarnation, but neither an API nor a version.
    let request = format!(
        "GET /raft/stream/message/{id} HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\
         X-Server-From: {id}\r\nX-Raft-To: {}\r\nX-Server-Version: 3.4.23\r\n\
         X-Etcd-Cluster-ID: {}\r\nX-Quorate-Incarnation: {:032}\r\n\r\n",
        membership::id_of(&cluster, 0, 0),
        members.header("x-etcd-cluster-id").expect("a cluster ID"),
        1
    );
    let remedy = format!("Upgrade it to Quorate {VERSION}");
    wait_until("the stream is refused", || {
        let response = raw::send_and_shutdown(&cluster.peer_url(0), request.as_bytes());
        raw::status(&response) == Some(412) && response.contains(&remedy)
    });
    assert!(cluster.await_log(0, "is too old").contains(&remedy));
    let status = await_version(&cluster, &id, "0.1.0");
    assert!(status.contains("is too old"), "{status}");
    assert_admitted_after_upgrade(&mut cluster);
}

#[test]
#[ignore = "needs an earlier release"]
fn first_release_is_refused_by_a_v3_cluster_until_it_is_upgraded() {
    let (mut cluster, id) = v3_cluster_with_a_new_member();
    let mut command = cluster.command_for(&previous_binary(), 1);
    command.args(["-initial-cluster", &cluster.peer_list(&[0, 1])]);
    command.args(["-initial-cluster-state", "existing"]);
    cluster.start_with(1, command);
    for member in [0, 1] {
        cluster.await_log(member, "is too old");
    }
    await_version(&cluster, &id, "0.1.0");
    assert_eq!(cluster.terminate(1).code(), Some(0));
    assert_admitted_after_upgrade(&mut cluster);
}

#[test]
#[ignore = "needs an earlier release"]
fn first_release_delays_v3_after_a_rollback() {
    let (earlier, current) = (previous_binary(), binary());
    let mut cluster = started(3, &earlier);
    for member in [0, 1] {
        replace(&mut cluster, member, &current);
    }
    while cluster.leader() == 2 {
        replace(&mut cluster, 2, &earlier);
    }
    // The leader has seen each member with v3, but never all at once.
    let leader = cluster.leader();
    replace(&mut cluster, 1 - leader, &earlier);
    replace(&mut cluster, 2, &current);
    cluster.put(leader, "/later", "yes");
    assert!(!accepts_v3(&cluster, leader));
}

/// A migrated cluster, and the slot of its only member, which has joined after the migration.
fn migrated_cluster() -> (MixedCluster, usize) {
    let mut mixed = MixedCluster::start(&etcd::server_3(5), 1, &["--strict-reconfig-check=false"]);
    let first = mixed.add_voter(Kind::Quorate);
    mixed.remove(0);
    wait_until("the migration is finished", || {
        let mut command = clean_command(binary());
        command.args(["migrate", "finish", "--yes", "--endpoints", &mixed.url(first)]);
        command.output().expect("the command runs").status.success()
    });
    let last = mixed.add_voter(Kind::Quorate);
    mixed.remove(first);
    (mixed, last)
}

#[test]
#[ignore = "needs etcd 3.5"]
fn migrated_cluster_reports_a_version_that_only_later_releases_join() {
    let (mut mixed, slot) = migrated_cluster();
    let request = b"GET /version HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n";
    let response = raw::send(&mixed.cluster.peer_url(slot), request);
    assert!(response.contains(r#"{"etcdserver":"3.4.45","etcdcluster":"3.5.0"}"#), "{response}");
    mixed.add_voter(Kind::Quorate);
}

#[test]
#[ignore = "needs etcd 3.5, an earlier release"]
fn earlier_release_neither_joins_a_migrated_cluster_nor_opens_its_data() {
    let (mut mixed, slot) = migrated_cluster();
    let cluster = &mut mixed.cluster;
    let new = (0..cluster.size()).rfind(|member| !cluster.is_running(*member)).expect("a slot");
    membership::add(cluster, slot, new);
    let list = cluster.peer_list(&[slot, new]);
    let refusal = |cluster: &mut Cluster, member, cause| {
        // The first release does not know the flags for v3.
        let mut command = clean_command(previous_binary());
        command.args(cluster.command(member).get_args().filter(|arg| *arg != "--bcrypt-cost=4"));
        command.args(["-initial-cluster", &list, "-initial-cluster-state", "existing"]);
        cluster.start_with(member, command);
        assert_eq!(cluster.process(member).wait().code(), Some(1));
        assert!(cluster.process(member).log().contains(cause));
    };
    refusal(cluster, new, "incompatible with current running cluster");
    cluster.kill(slot);
    refusal(cluster, slot, "was written by etcd");
    cluster.mark_exited(slot);
    make_legacy(&cluster.data_dir(slot));
    refusal(cluster, slot, "has format 3");
}
