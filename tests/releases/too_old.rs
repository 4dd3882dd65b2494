//! Members report their version, and refuse a member whose release is too old.

use serde_json::{Value, json};

use super::upgrade::{accepts_v3, previous_binary, replace, start, started};
use crate::support::cluster::{Cluster, clean_command};
use crate::support::layout::make_legacy;
use crate::support::mixed::{Kind, MixedCluster};
use crate::support::wait::{wait_for, wait_until};
use crate::support::writer::{ACKED_DIR, BackgroundWriter};
use crate::support::{binary, etcd, membership, raw};

const VERSION: &str = env!("CARGO_PKG_VERSION");
const REFUSAL: &str =
    "and this release needs 0.7.0 or later beside it. Upgrade all members to 0.9.6";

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
fn peer_before_the_oldest_release_is_refused_with_the_remedy() {
    let (mut cluster, id) = v3_cluster_with_a_new_member();
    let members = cluster.get(0, "/v2/members");
    // The first release sends an incarnation, but no version.
    for (release, headers) in
        [("0.1.0", ""), ("0.6.2", "X-Quorate-API: 3\r\nX-Quorate-Version: 0.6.2\r\n")]
    {
        let request = format!(
            "GET /raft/stream/message/{id} HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\
             X-Server-From: {id}\r\nX-Raft-To: {}\r\nX-Server-Version: 3.4.23\r\n{headers}\
             X-Etcd-Cluster-ID: {}\r\nX-Quorate-Incarnation: {:032}\r\n\r\n",
            membership::id_of(&cluster, 0, 0),
            members.header("x-etcd-cluster-id").expect("a cluster ID"),
            1
        );
        let refusal = format!("member {id} runs Quorate {release}, {REFUSAL}");
        wait_until("the stream is refused", || {
            let response = raw::send_and_shutdown(&cluster.peer_url(0), request.as_bytes());
            raw::status(&response) == Some(412) && response.contains(&refusal)
        });
        cluster.await_log(0, &refusal);
        let status = await_version(&cluster, &id, release);
        assert!(status.contains(&format!("runs Quorate {release}")), "{status}");
    }
    assert_admitted_after_upgrade(&mut cluster);
}

#[test]
#[ignore = "needs an earlier release"]
fn old_members_keep_serving_and_the_upgraded_one_rolls_back_in_place() {
    let earlier = previous_binary();
    let mut cluster = started(3, &earlier);
    let writer = BackgroundWriter::start(&[cluster.url(1, ""), cluster.url(2, "")]);
    let mut explain = clean_command(binary());
    explain.arg("explain").args(cluster.command(0).get_args());
    let explained = explain.output().expect("the command runs");
    assert!(String::from_utf8_lossy(&explained.stdout).contains(REFUSAL), "{explained:?}");
    assert_eq!(cluster.terminate(0).code(), Some(0));
    start(&mut cluster, 0, &binary());
    for member in 0..3 {
        cluster.await_log(member, REFUSAL);
    }
    cluster.put(1, "/beside", "yes");
    replace(&mut cluster, 0, &earlier);
    let acknowledged = writer.stop();
    let assert_complete = |cluster: &Cluster| {
        for member in 0..3 {
            let all = format!("{ACKED_DIR}?recursive=true&quorum=true");
            acknowledged.assert_stored(&cluster.get_local(member, &all));
            assert_eq!(cluster.get_quorum(member, "/beside").at("/node/value"), "yes");
        }
    };
    assert_complete(&cluster);

    // The other way that the refusal names.
    for member in 0..3 {
        assert_eq!(cluster.terminate(member).code(), Some(0));
    }
    (0..3).for_each(|member| start(&mut cluster, member, &binary()));
    cluster.await_ready();
    assert_complete(&cluster);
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
#[ignore = "needs etcd 3.5, an earlier release"]
fn earlier_release_does_not_open_the_data_of_a_migrated_cluster() {
    let (mut mixed, slot) = migrated_cluster();
    let cluster = &mut mixed.cluster;
    let refusal = |cluster: &mut Cluster, member, cause| {
        // The first release does not know the flags for v3.
        let mut command = clean_command(previous_binary());
        command.args(cluster.command(member).get_args().filter(|arg| *arg != "--bcrypt-cost=4"));
        cluster.start_with(member, command);
        assert_eq!(cluster.process(member).wait().code(), Some(1));
        assert!(cluster.process(member).log().contains(cause));
    };
    cluster.kill(slot);
    refusal(cluster, slot, "was written by etcd");
    cluster.mark_exited(slot);
    make_legacy(&cluster.data_dir(slot));
    refusal(cluster, slot, "has format 3");
}
