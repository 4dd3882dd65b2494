//! Tests that a cluster follows its machines with `-auto-join`, and says when a member may stop.

use std::fs;
use std::process::{Command, Output};

use serde_json::{Value, json};

use crate::support::address::unique_address;
use crate::support::binary;
use crate::support::cluster::{Cluster, clean_command, copy_dir, name};
use crate::support::membership::{id_of, list_members};
use crate::support::refusal::run_explain;
use crate::support::wait::wait_until;

const AUTO_JOIN: [&str; 3] =
    ["-auto-join", "-initial-cluster-token=group", "-auto-replace-after=3s"];

/// Starts three founders with one key. Two further machines are left to the test.
fn form(cluster: Cluster, flags: &[&str]) -> Cluster {
    let mut cluster = cluster.with_initial(&[0, 1, 2]).with_flags(flags);
    (0..3).for_each(|member| cluster.start(member));
    cluster.await_ready();
    cluster.put(0, "/key", "kept");
    cluster
}

/// The command of a machine that takes the name of the member `old`, and lists the `others`.
fn in_place_of(cluster: &Cluster, machine: usize, old: usize, others: &[usize]) -> Command {
    let list = format!("{},{}={}", cluster.peer_list(others), name(old), cluster.peer_url(machine));
    let mut command = cluster.command(machine);
    command.args(["-name", &name(old), "-initial-cluster", &list]);
    command
}

/// Waits until exactly these machines are the voters, and checks the key at the last one.
fn await_voters(cluster: &mut Cluster, machines: [usize; 3]) {
    let mut expected = machines.map(|machine| json!([cluster.peer_url(machine)]).to_string());
    expected.sort();
    wait_until("the cluster lists the machines", || {
        let members = list_members(cluster, machines[0]);
        let mut urls = Vec::from_iter(members.iter().map(|it| it["peerURLs"].to_string()));
        urls.sort();
        urls == expected && members.iter().all(|it| it["isLearner"] != true)
    });
    cluster.await_member(machines[2]);
    assert_eq!(cluster.get_quorum(machines[2], "/key").at("/node/value"), "kept");
}

fn client(cluster: &Cluster, args: &[&str]) -> Output {
    let mut command = clean_command(binary());
    command.args(args).args(["--endpoints", &cluster.url(0, ""), "--command-timeout=60s"]);
    command.output().expect("the client runs")
}

fn move_disk(cluster: &mut Cluster, from: usize, to: usize) {
    assert!(cluster.terminate(from).success());
    fs::rename(cluster.data_dir(from), cluster.data_dir(to)).expect("the directory is moved");
}

#[test]
fn successors_with_a_new_and_the_old_name_take_the_places_of_dead_voters() {
    let mut cluster = form(Cluster::new(5), &AUTO_JOIN);
    cluster.kill(2);
    cluster.start_with_args(3, &["-initial-cluster", &cluster.peer_list(&[0, 1, 3])]);
    await_voters(&mut cluster, [0, 1, 3]);
    wait_until("the successor votes", || cluster.get(3, "/health").status == 200);
    cluster.kill(1);
    cluster.start_with(4, in_place_of(&cluster, 4, 1, &[0, 3]));
    await_voters(&mut cluster, [0, 3, 4]);

    cluster.start(2);
    assert!(cluster.process(2).wait().success(), "a replaced member exits");
    cluster.mark_exited(2);
    await_voters(&mut cluster, [0, 3, 4]);
}

#[test]
fn successor_that_has_made_way_for_its_predecessor_succeeds_it_later() {
    let mut cluster = form(Cluster::new(4), &AUTO_JOIN);
    let list = cluster.peer_list(&[0, 1, 3]);
    cluster.kill(2);
    // No peer reaches it, so it stays a learner.
    let elsewhere = format!("http://{}:2380", unique_address());
    cluster.start_with_args(3, &["-initial-cluster", &list, "-listen-peer-urls", &elsewhere]);
    wait_until("it is a learner", || list_members(&cluster, 0).len() == 4);
    cluster.start(2);
    cluster.await_log(3, "has returned");
    await_voters(&mut cluster, [0, 1, 2]);

    cluster.kill(2);
    cluster.kill(3);
    cluster.start_with_args(3, &["-initial-cluster", &list]);
    await_voters(&mut cluster, [0, 1, 3]);
}

#[test]
fn old_copy_of_a_member_that_has_moved_is_refused() {
    let mut cluster = form(Cluster::new(4), &AUTO_JOIN);
    wait_until("it has recorded its peers", || cluster.member_file(2, "roster").exists());
    move_disk(&mut cluster, 2, 3);
    copy_dir(&cluster.data_dir(3), &cluster.data_dir(2));
    cluster.start_with(3, in_place_of(&cluster, 3, 2, &[0, 1]));
    await_voters(&mut cluster, [0, 1, 3]);
    cluster.start(2);
    assert_eq!(cluster.process(2).wait().code(), Some(1));
    assert!(cluster.process(2).log().contains("is already running at"));
    cluster.mark_exited(2);
}

#[test]
fn process_whose_list_names_a_silent_voter_waits_until_that_is_removed() {
    let mut cluster = form(Cluster::new(4), &AUTO_JOIN);
    let silent = id_of(&cluster, 0, 2);
    cluster.kill(2);
    cluster.start(3);
    cluster.await_log(3, &format!("quorate member remove {silent}"));
    assert_eq!(list_members(&cluster, 0).len(), 3);
    wait_until("it is removed", || {
        client(&cluster, &["member", "remove", &name(2)]).status.success()
    });
    await_voters(&mut cluster, [0, 1, 3]);
}

#[test]
fn moved_member_publishes_its_peer_url_with_tls_too() {
    let mut cluster = form(Cluster::new(4).with_tls(), &AUTO_JOIN);
    let id = id_of(&cluster, 0, 2);
    move_disk(&mut cluster, 2, 3);
    let explanation = run_explain(&in_place_of(&cluster, 3, 2, &[0, 1])).unwrap();
    assert!(explanation["hints"].to_string().contains("the leader publishes"), "{explanation}");
    cluster.start_with(3, in_place_of(&cluster, 3, 2, &[0, 1]));
    await_voters(&mut cluster, [0, 1, 3]);
    assert!(list_members(&cluster, 0).iter().any(|member| member["id"] == id));
}

#[test]
fn without_auto_join_a_moved_member_is_unhealthy_and_no_other_may_stop() {
    let mut cluster = form(Cluster::new(4), &[]);
    let can_stop = |cluster: &Cluster, member, wait: &str| {
        let output =
            client(cluster, &["member", "can-stop", &name(member), "--wait", wait, "-w", "json"]);
        let verdict: Value = serde_json::from_slice(&output.stdout).expect("the output is JSON");
        assert_eq!(output.status.code(), Some(if verdict["canStop"] == true { 0 } else { 5 }));
        output.status.success()
    };
    assert!(can_stop(&cluster, 1, "60s"));
    move_disk(&mut cluster, 2, 3);
    assert!(!can_stop(&cluster, 1, "0s"));
    cluster.start_with(3, in_place_of(&cluster, 3, 2, &[0, 1]));
    cluster.await_member(3);
    assert_eq!(cluster.get(3, "/health").status, 503);
    assert!(!can_stop(&cluster, 1, "0s"));
    let series = format!(
        "etcd_network_active_peers{{Local=\"{}\",Remote=\"{}\"}}",
        id_of(&cluster, 0, 0),
        list_members(&cluster, 0).iter().find(|it| it["name"] == name(2)).unwrap()["id"]
            .as_str()
            .unwrap()
    );
    assert_eq!(cluster.metric(0, &series), Some(0.0));
    let losses = series.replace("active_peers", "disconnected_peers_total");
    assert!(cluster.metric(0, &losses) >= Some(1.0));

    let remedy = format!("--peer-urls {}", cluster.peer_url(3));
    wait_until("the status names the remedy", || {
        String::from_utf8_lossy(&client(&cluster, &["status"]).stdout).contains(&remedy)
    });
    assert!(
        client(&cluster, &["member", "update", &name(2), "--peer-urls", &cluster.peer_url(3)])
            .status
            .success()
    );
    assert!(can_stop(&cluster, 1, "60s"));
    assert_eq!(cluster.metric(0, &series), Some(1.0));
}
