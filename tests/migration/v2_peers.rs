//! Tests a Quorate member in a mixed cluster with real etcd 3.4 and 2.3 members.

use std::fs;
use std::path::Path;
use std::thread;

use crate::support::client::Client;
use crate::support::cluster::{Cluster, clean_command};
use crate::support::etcd;
use crate::support::membership::learner_count;
use crate::support::wait::{wait_for, wait_until};

/// The member that runs Quorate. The others run etcd.
const QUORATE_MEMBER: usize = 2;

/// Starts two etcd members and one Quorate member, and waits for a leader.
fn mixed_cluster(etcd: &Path, flags: &[&str]) -> Cluster {
    Cluster::new(3).with_flags(flags).with_etcd(etcd, &[0, 1]).launch()
}

/// Kills leaders until the Quorate member is elected.
fn elect_quorate(cluster: &mut Cluster) {
    elect(cluster, QUORATE_MEMBER);
}

fn elect(cluster: &mut Cluster, target: usize) {
    for round in 0.. {
        let leader = cluster.leader();
        if leader == target {
            break;
        }
        assert!(round < 30, "member {target} is never elected");
        cluster.kill(leader);
        wait_until("another member leads", || {
            cluster.running().iter().all(|member| {
                let response = cluster.get_quorum(*member, "/");
                response.status == 200
            }) && cluster.leader() != leader
        });
        cluster.start(leader);
        cluster.await_ready();
    }
}

fn assert_follows_and_leads(etcd: &Path, version: &str) {
    let mut cluster = mixed_cluster(etcd, &[]);
    for member in 0..3 {
        cluster.put(member, &format!("/from{member}"), "a");
    }
    cluster.await_converged("/");
    wait_until("the member reports the same cluster version as etcd", || {
        let versions = [0, QUORATE_MEMBER].map(|member| {
            let response = cluster.client.get(&format!("{}/version", cluster.peer_url(member)));
            response.map(|response| response.at("/etcdcluster")).unwrap_or_default()
        });
        versions.iter().all(|reported| reported == version)
    });

    elect_quorate(&mut cluster);
    for member in 0..3 {
        cluster.put(member, &format!("/under{member}"), "b");
    }
    cluster.await_converged("/");

    for leader in [0, 1] {
        elect(&mut cluster, leader);
        let key = format!("/under-etcd{leader}");
        for member in 0..3 {
            cluster.put(member, &key, "b");
        }
        cluster.await_converged("/");
    }

    // The Quorate member restarts and catches up.
    cluster.kill(QUORATE_MEMBER);
    cluster.put(0, "/without", "c");
    cluster.start(QUORATE_MEMBER);
    cluster.await_ready();
    assert_ne!(cluster.leader(), QUORATE_MEMBER);
    let all = cluster.await_converged("/");
    assert_eq!(all.at("/node/nodes").as_array().map(Vec::len), Some(9));
}

#[test]
#[ignore = "needs etcd 3.4"]
fn member_follows_and_leads_etcd_3_4_with_the_same_indexes() {
    let etcd = etcd::server();
    assert_follows_and_leads(&etcd, "3.4.0");
}

#[test]
#[ignore = "needs etcd 2.3"]
fn member_follows_and_leads_etcd_2_3() {
    let etcd = etcd::server_2_3();
    assert_follows_and_leads(&etcd, "2.3.0");
}

/// More entries than a leader keeps for slow followers.
const LAG_ENTRIES: usize = 5500;

/// Writes about [`LAG_ENTRIES`] entries through a member.
fn write_past_retention(cluster: &Cluster, via: usize) {
    let url = cluster.url(via, "/v2/keys");
    thread::scope(|scope| {
        for writer in 0..8 {
            let url = &url;
            let client = Client::pooled();
            scope.spawn(move || {
                for n in 0..LAG_ENTRIES / 8 {
                    let url = format!("{url}/writer{writer}/key{}", n % 40);
                    let response = client.put(&url, "value=some");
                    assert!(response.is_ok_and(|response| response.status < 300));
                }
            });
        }
    });
}

/// Checks in the log of a member that its leader has sent it a snapshot.
fn assert_snapshot_logged(cluster: &Cluster, member: usize, message: &str) {
    let path = cluster.dir().join(format!("infra{member}.log"));
    let log = fs::read_to_string(path).expect("a log");
    let lines: Vec<&str> = log.lines().filter(|line| line.contains("snap")).collect();
    assert!(
        lines.iter().any(|line| line.contains(message)),
        "the member caught up without a snapshot: {lines:#?}"
    );
}

fn assert_sends_snapshot(etcd: &Path) {
    let mut cluster = mixed_cluster(etcd, &["-snapshot-count", "100"]);
    elect_quorate(&mut cluster);
    cluster.kill(0);
    write_past_retention(&cluster, QUORATE_MEMBER);
    for _ in 0..2 {
        cluster.start(0);
        cluster.await_ready();
        cluster.put(0, "/through", "etcd");
        cluster.await_converged("/");
        cluster.terminate(0);
    }
    assert_snapshot_logged(&cluster, 0, "restored snapshot [index");
}

#[test]
#[ignore = "needs etcd 3.4"]
fn lagging_etcd_3_4_member_gets_a_snapshot_and_restarts() {
    let etcd = etcd::server();
    assert_sends_snapshot(&etcd);
}

#[test]
#[ignore = "needs etcd 2.3"]
fn lagging_etcd_2_3_member_gets_a_snapshot_and_restarts() {
    let etcd = etcd::server_2_3();
    assert_sends_snapshot(&etcd);
}

fn assert_installs_snapshot(etcd: &Path) {
    let mut cluster = mixed_cluster(etcd, &["-snapshot-count", "100"]);
    cluster.kill(QUORATE_MEMBER);
    // The killed member may have been the leader.
    cluster.await_ready();
    write_past_retention(&cluster, 0);
    for _ in 0..2 {
        cluster.start(QUORATE_MEMBER);
        cluster.await_ready();
        cluster.put(QUORATE_MEMBER, "/through", "quorate");
        cluster.await_converged("/");
        cluster.terminate(QUORATE_MEMBER);
    }
    assert_snapshot_logged(&cluster, QUORATE_MEMBER, "installed a snapshot from the leader");
}

#[test]
#[ignore = "needs etcd 3.4"]
fn lagging_member_installs_a_snapshot_from_etcd_3_4() {
    let etcd = etcd::server();
    assert_installs_snapshot(&etcd);
}

#[test]
#[ignore = "needs etcd 2.3"]
fn lagging_member_installs_a_snapshot_from_etcd_2_3() {
    let etcd = etcd::server_2_3();
    assert_installs_snapshot(&etcd);
}

/// Runs etcdctl with the v3 API at one member, with a timeout.
fn run_v3(etcdctl: &Path, cluster: &Cluster, member: usize, args: &[&str]) -> (bool, String) {
    let mut command = clean_command(etcdctl);
    command.env("ETCDCTL_API", "3").args(["--command-timeout", "10s", "--endpoints"]);
    command.arg(cluster.url(member, "")).args(args);
    let output = command.output().expect("etcdctl can be started");
    let text = [output.stdout, output.stderr].concat();
    (output.status.success(), String::from_utf8_lossy(&text).into_owned())
}

/// An etcd member sends a ReadIndex request to the leader before it serves a v3 read, and before it
/// reports itself as healthy.
#[test]
#[ignore = "needs etcd 3.4"]
fn leader_serves_read_index_requests_from_etcd() {
    let etcd = etcd::server();
    let etcdctl = etcd::client();
    let mut cluster = mixed_cluster(&etcd, &[]);
    elect_quorate(&mut cluster);
    for member in [0, 1] {
        let (ok, text) = run_v3(&etcdctl, &cluster, member, &["get", "--consistency=l", "nothing"]);
        assert!(ok && text.is_empty(), "{text}");
        let (ok, text) = run_v3(&etcdctl, &cluster, member, &["endpoint", "health"]);
        assert!(ok, "{text}");
        let health = cluster.get(member, "/health");
        assert_eq!((health.status, health.body.contains("true")), (200, true), "{health:?}");
    }
    assert_eq!(cluster.leader(), QUORATE_MEMBER);
    cluster.await_converged("/");
}

/// Starts the Quorate members, 1 and 2, with etcd's rule that a majority forms the cluster.
fn start_with_majority(cluster: &mut Cluster) {
    for member in [1, 2] {
        cluster.start_with_args(
            member,
            &["-initial-cluster", &cluster.initial_cluster(), "-initial-cluster-form", "majority"],
        );
    }
}

#[test]
#[ignore = "needs etcd 3.4"]
fn cluster_formed_by_majority_stays_mixed_if_etcd_runs() {
    let etcd = etcd::server();
    let mut cluster = Cluster::new(3).with_etcd(&etcd, &[0]);
    cluster.start(0);
    start_with_majority(&mut cluster);
    cluster.await_ready();
    elect(&mut cluster, QUORATE_MEMBER);
    let put =
        cluster.client.post_json(&cluster.url(QUORATE_MEMBER, "/v3/kv/put"), r#"{"key":"aw=="}"#);
    assert_eq!(put.expect("the member responds").at("/message"), "etcdserver: not capable");
    cluster.put(0, "/a", "1");
    cluster.await_converged("/");
}

#[test]
#[ignore = "needs etcd 3.4"]
fn etcd_member_absent_at_the_first_election_is_refused() {
    let etcd = etcd::server();
    let mut cluster = Cluster::new(3).with_etcd(&etcd, &[0]);
    start_with_majority(&mut cluster);
    cluster.await_ready();
    cluster.start(0);
    cluster.await_log(QUORATE_MEMBER, "it does not run Quorate");
    cluster.put(QUORATE_MEMBER, "/a", "1");
}

/// The v3 API can add learners. They are in the log like other members.
#[test]
#[ignore = "needs etcd 3.4"]
fn member_tracks_learners_added_and_promoted_by_etcd() {
    let etcd = etcd::server();
    let etcdctl = etcd::client();
    let new = 3;
    let mut cluster =
        Cluster::new(4).with_initial(&[0, 1, QUORATE_MEMBER]).with_etcd(&etcd, &[0, 1, new]);
    for member in [0, 1, QUORATE_MEMBER] {
        cluster.start(member);
    }
    cluster.await_ready();
    // Members of etcd forward a promotion to the leader through an API that only etcd has.
    elect(&mut cluster, 0);
    let urls = format!("--peer-urls={}", cluster.peer_url(new));
    wait_until("the learner is added", || {
        run_v3(&etcdctl, &cluster, 0, &["member", "add", "infra3", "--learner", &urls]).0
    });
    wait_until("the learner is known to Quorate", || learner_count(&cluster, QUORATE_MEMBER) == 1);
    let mut command = cluster.command_for(&etcd, new);
    command.args(["-enable-v2", "-initial-cluster-state", "existing"]);
    command.args(["-initial-cluster", &cluster.peer_list(&[0, 1, QUORATE_MEMBER, new])]);
    cluster.start_with(new, command);
    let id = wait_for("the learner is listed", || {
        let listed =
            cluster.client.get(&cluster.url(QUORATE_MEMBER, "/v2/members")).ok()?.at("/members");
        let url = cluster.peer_url(new);
        let found = listed.as_array()?.iter().find(|other| other["peerURLs"][0] == url.as_str())?;
        Some(found["id"].as_str()?.to_owned())
    });
    wait_until("the learner is promoted", || {
        run_v3(&etcdctl, &cluster, 0, &["member", "promote", &id]).0
    });
    wait_until("the promotion reaches Quorate", || learner_count(&cluster, QUORATE_MEMBER) == 0);
    cluster.await_member(new);
    cluster.put(QUORATE_MEMBER, "/after", "1");
    cluster.await_converged("/");
    cluster.kill(QUORATE_MEMBER);
    cluster.put(new, "/without", "1");
    cluster.start(QUORATE_MEMBER);
    cluster.await_ready();
    cluster.await_converged("/");
    assert_eq!(learner_count(&cluster, QUORATE_MEMBER), 0);
}

#[test]
#[ignore = "needs etcd 3.4"]
fn learner_that_etcd_added_is_not_promoted_after_an_import() {
    let etcd = etcd::server();
    let etcdctl = etcd::client();
    let mut cluster = Cluster::new(2).with_initial(&[0]).with_etcd(&etcd, &[0]);
    cluster.start(0);
    cluster.await_ready();
    let urls = format!("--peer-urls={}", cluster.peer_url(1));
    wait_until("the learner is added", || {
        run_v3(&etcdctl, &cluster, 0, &["member", "add", "infra1", "--learner", &urls]).0
    });
    cluster.terminate(0);
    let dir = cluster.dir().join("imported");
    crate::migration::import::import_ok(&cluster.data_dir(0), &dir);
    crate::migration::import::start_on_dir(&mut cluster, 0, &dir);
    cluster.await_ready();
    crate::support::membership::join(&mut cluster, 1, &[0, 1]);
    crate::membership::learners::await_learner(&cluster, "a client must promote it");
    let id = crate::support::membership::id_of(&cluster, 0, 1);
    wait_until("the learner is promoted", || {
        run_v3(&etcdctl, &cluster, 0, &["member", "promote", &id]).0
    });
}

#[test]
#[ignore = "needs etcd 3.4"]
fn member_exits_when_a_snapshot_of_etcd_has_v3_data() {
    let etcd = etcd::server();
    let etcdctl = etcd::client();
    let mut cluster = mixed_cluster(&etcd, &["-snapshot-count", "100"]);
    cluster.kill(QUORATE_MEMBER);
    cluster.await_ready();
    let (ok, text) = run_v3(&etcdctl, &cluster, 0, &["put", "key", "value"]);
    assert!(ok, "{text}");
    write_past_retention(&cluster, 0);
    cluster.start(QUORATE_MEMBER);
    let status = cluster.process(QUORATE_MEMBER).wait();
    let log = cluster.process(QUORATE_MEMBER).log();
    assert_eq!(status.code(), Some(70), "{log}");
    assert!(log.contains("the etcd cluster has v3 data"), "{log}");
    assert!(!log.contains("installed a snapshot"), "{log}");
}

#[test]
#[ignore = "needs etcd 3.4"]
fn member_exits_with_a_hint_on_a_v3_write_in_a_mixed_cluster() {
    let etcd = etcd::server();
    let etcdctl = etcd::client();
    let mut cluster = mixed_cluster(&etcd, &[]);
    cluster.put(QUORATE_MEMBER, "/before", "1");
    cluster.await_converged("/");
    let (_, text) = run_v3(&etcdctl, &cluster, 0, &["put", "key", "value"]);
    for _ in 0..2 {
        let status = cluster.process(QUORATE_MEMBER).wait();
        let log = cluster.process(QUORATE_MEMBER).log();
        assert_eq!(status.code(), Some(70), "{text} {log}");
        for message in [
            "the log holds a request of the v3 API",
            "it runs etcd 3.4.",
            "Upgrade it to etcd 3.5 first",
        ] {
            assert!(log.contains(message), "{message}: {log}");
        }
        // Every restart fails the same way, because the entry is in the member's log.
        cluster.mark_exited(QUORATE_MEMBER);
        cluster.start(QUORATE_MEMBER);
    }
    cluster.kill(QUORATE_MEMBER);
    // The etcd members keep serving, and have the earlier write.
    cluster.put(0, "/after", "1");
    assert_eq!(cluster.get_quorum(1, "/before").at("/node/value"), "1");
}
