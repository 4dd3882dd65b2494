//! Tests the mistakes that could split a cluster which has grown from one member: a wiped founder,
//! and a needless `-force-new-cluster`.

use std::fs;

use crate::support::cluster::Cluster;
use crate::support::membership::{add, join, learner_count, list_members};
use crate::support::refusal::run_explain;
use crate::support::wait::wait_until;
use crate::support::{etcd, raw};

const SECOND_CLUSTER: &str = "has formed a second cluster";

fn start_founder() -> Cluster {
    let mut cluster = Cluster::new(3).with_initial(&[0]);
    cluster.start(0);
    cluster.await_member(0);
    cluster
}

fn grow(mut cluster: Cluster) -> Cluster {
    for member in [1, 2] {
        add(&cluster, 0, member);
        join(&mut cluster, member, &[0, 1, 2][..=member]);
        cluster.await_member(member);
        wait_until("the learner is promoted", || learner_count(&cluster, member) == 0);
    }
    cluster.put(0, "/kept", "yes");
    cluster
}

fn wipe_founder(cluster: &Cluster) {
    fs::remove_dir_all(cluster.data_dir(0)).expect("the directory is removed");
}

fn force_founder(cluster: &mut Cluster) {
    let mut command = cluster.command(0);
    command.arg("-force-new-cluster");
    cluster.start_with(0, command);
}

/// Waits until the founder is refused, and returns the message with its hints.
fn await_refusal(cluster: &mut Cluster) -> String {
    assert_eq!(cluster.process(0).wait().code(), Some(1));
    let log = cluster.process(0).log();
    cluster.mark_exited(0);
    log.rsplit("quorate: ").next().unwrap_or_default().to_owned()
}

/// Starts the added members beside the founder, which must keep serving alone.
fn assert_founder_survives_contact(cluster: &mut Cluster) {
    cluster.await_member(0);
    cluster.start_all();
    wait_until("the founder refuses a peer", || {
        cluster.process(0).log().contains("it belongs to another cluster with the same list")
    });
    cluster.put(1, "/earlier", "yes");
    assert_eq!(cluster.get_quorum(0, "/earlier").status, 404);
}

#[test]
fn wiped_founder_is_refused_beside_running_members() {
    let mut cluster = grow(start_founder());
    cluster.kill(0);
    wipe_founder(&cluster);
    cluster.start(0);
    let refusal = await_refusal(&mut cluster);
    // On a busy machine, the peers may dial too late to prevent the second cluster.
    assert!(
        refusal.contains("has already been bootstrapped") || refusal.contains(SECOND_CLUSTER),
        "{refusal}"
    );
    assert_eq!(cluster.get_quorum(1, "/kept").at("/node/value"), "yes");
}

#[test]
#[ignore = "slow"]
fn wiped_founder_stops_when_the_earlier_cluster_returns() {
    let mut cluster = grow(start_founder());
    cluster.kill_all();
    wipe_founder(&cluster);
    cluster.start(0);
    cluster.await_member(0);
    cluster.put(0, "/kept", "second");
    // One forgotten machine is no majority.
    cluster.start(1);
    cluster.await_log(0, "two clusters have the ID");
    cluster.put(0, "/still", "serving");
    cluster.start(2);
    let refusal = await_refusal(&mut cluster);
    for text in [SECOND_CLUSTER, &cluster.peer_list(&[1]), "member/origin"] {
        assert!(refusal.contains(text), "{text}: {refusal}");
    }
    cluster.kill(1);
    cluster.kill(2);
    cluster.start(0);
    assert_eq!(await_refusal(&mut cluster), refusal, "a restart serves nothing");

    force_founder(&mut cluster);
    assert_founder_survives_contact(&mut cluster);
    assert_eq!(cluster.get_quorum(0, "/kept").at("/node/value"), "second");
}

#[test]
#[ignore = "slow"]
fn restarted_founder_names_both_clusters_and_keeps_its_data() {
    let mut cluster = grow(start_founder());
    cluster.kill_all();
    wipe_founder(&cluster);
    cluster.start(0);
    cluster.await_member(0);
    cluster.put(0, "/kept", "maybe the real data");
    cluster.terminate(0);
    cluster.start(0);
    cluster.await_member(0);
    cluster.start(1);
    cluster.start(2);
    cluster.await_member(1);
    let line = cluster.await_log(0, "two clusters have the ID");
    assert!(line.contains(&cluster.peer_list(&[1])), "{line}");
    assert_eq!(cluster.get_quorum(0, "/kept").at("/node/value"), "maybe the real data");
}

/// Both founders have lost their data, and the first waits for the second. Member 2 has data, but is down.
fn wait_beside_a_stopped_survivor() -> Cluster {
    let mut cluster = Cluster::new(3).with_initial(&[0, 1]);
    cluster.start(0);
    cluster.start(1);
    cluster.await_member(0);
    add(&cluster, 0, 2);
    join(&mut cluster, 2, &[0, 1, 2]);
    cluster.await_member(2);
    cluster.put(2, "/kept", "yes");
    cluster.kill_all();
    for founder in [0, 1] {
        fs::remove_dir_all(cluster.data_dir(founder)).expect("the directory is removed");
    }
    // The second founder stays down, so that the outcome depends on no race.
    cluster.start(0);
    let members = format!("{}/members", cluster.peer_url(0));
    wait_until("the founder waits", || {
        cluster.client.get(&members).is_ok_and(|it| it.status == 200)
    });
    cluster
}

#[test]
fn wiped_founder_learns_of_a_survivor_that_is_being_forced() {
    let mut cluster = wait_beside_a_stopped_survivor();
    cluster.start_with_args(2, &["-force-new-cluster"]);
    cluster.await_member(2);
    // Only the dials of the forced start can have led the founder to this cluster.
    assert!(await_refusal(&mut cluster).contains("is no longer in cluster"));
    assert_eq!(cluster.get_quorum(2, "/kept").at("/node/value"), "yes");
}

#[test]
fn explain_of_a_forced_start_does_not_stop_a_founder() {
    let mut cluster = wait_beside_a_stopped_survivor();
    let report = run_explain(cluster.command(2).arg("-force-new-cluster")).expect("a report");
    assert_eq!(report["decision"], "force", "{report:#}");
    cluster.start(1);
    cluster.await_member(0);
}

#[test]
fn founder_is_not_stopped_by_a_stranger_that_claims_its_cluster_id() {
    let cluster = start_founder();
    let stranger = Cluster::started(1);
    let response = cluster.put(0, "/kept", "yes");
    let request = format!(
        "GET /raft/stream/message/d HTTP/1.1\r\nHost: h\r\nConnection: close\r\nX-Server-From: d\r\n\
         X-Server-Version: 3.4.0\r\nX-Etcd-Cluster-ID: {}\r\nX-PeerURLs: {}\r\n\r\n",
        response.header("x-etcd-cluster-id").expect("a cluster ID"),
        stranger.peer_url(0)
    );
    for _ in 0..20 {
        assert_eq!(raw::status(&raw::send(&cluster.peer_url(0), request.as_bytes())), Some(404));
        cluster.put(0, "/kept", "yes");
    }
}

#[test]
#[ignore = "needs etcd 3.4"]
fn wiped_founder_stops_when_etcd_members_return() {
    let etcd = etcd::server();
    let mut cluster = Cluster::new(3).with_initial(&[0]).with_etcd(&etcd, &[0, 1, 2]);
    cluster.start(0);
    cluster.await_member(0);
    for member in [1, 2] {
        add(&cluster, 0, member);
        let mut command = cluster.command_for(&etcd, member);
        command.args(etcd::v2_flags(&etcd));
        command.args(["-initial-cluster", &cluster.peer_list(&[0, 1, 2][..=member])]);
        command.args(["-initial-cluster-state", "existing"]);
        cluster.start_with(member, command);
        cluster.await_member(member);
    }
    cluster.put(1, "/kept", "yes");
    cluster.kill_all();
    wipe_founder(&cluster);
    cluster.start_with_args(0, &["-initial-cluster", &cluster.initial_cluster()]);
    cluster.await_member(0);
    cluster.start(1);
    cluster.start(2);
    assert!(await_refusal(&mut cluster).contains(SECOND_CLUSTER));
}

#[test]
#[ignore = "needs etcd 3.4"]
fn forced_start_is_refused_while_etcd_members_have_a_quorum() {
    let etcd = etcd::server();
    let mut cluster = Cluster::new(3).with_etcd(&etcd, &[1, 2]).launch();
    cluster.kill(0);
    force_founder(&mut cluster);
    assert!(await_refusal(&mut cluster).contains("has a quorum without member"));
}

#[test]
#[ignore = "slow"]
fn forced_start_removes_members_only_with_a_new_flag_and_without_a_quorum() {
    let mut cluster = start_founder();
    cluster.kill(0);
    force_founder(&mut cluster);
    cluster.await_member(0);
    let mut cluster = grow(cluster);
    cluster.kill_all();
    force_founder(&mut cluster);
    wait_until("the flag is ignored", || {
        cluster.process(0).log().contains("-force-new-cluster is ignored")
    });
    cluster.start_and_await_all();

    cluster.kill(0);
    cluster.start(0);
    cluster.await_member(0);
    cluster.terminate(0);
    force_founder(&mut cluster);
    cluster.await_log(0, "has a quorum without member");
    cluster.await_member(0);
    assert_eq!(list_members(&cluster, 0).len(), 3);

    cluster.terminate(0);
    cluster.start(0);
    cluster.await_member(0);
    cluster.terminate(0);
    cluster.kill(1);
    force_founder(&mut cluster);
    cluster.await_member(0);
    assert_eq!(list_members(&cluster, 0).len(), 1);
}

#[test]
#[ignore = "slow"]
fn waiting_founder_names_the_majority_flag_and_its_risk() {
    let mut cluster = Cluster::new(3);
    // A member alone would gain nothing from the flag.
    cluster.start(0);
    cluster.start(1);
    let has_remedy = |text: &str| {
        text.contains("-initial-cluster-form majority") && text.contains("a second cluster")
    };
    wait_until("the log has the remedy", || has_remedy(&cluster.process(0).log()));
    let v2 = cluster.client.get(&cluster.url(0, "/v2/keys/x"));
    let v3 = cluster.client.post_json(&cluster.url(0, "/v3/kv/range"), r#"{"key":"eA=="}"#);
    for response in [v2, v3] {
        let body = response.expect("the server responds").body;
        assert!(has_remedy(&body), "{body}");
    }
}
