//! Tests joining a running cluster with `-initial-cluster-state existing`.

use std::fs;

use crate::support::cluster::{Cluster, name};
use crate::support::membership::{add, id_of, join, join_command, learner_count, remove};
use crate::support::refusal::{ProcessExit, run};
use crate::support::wait::wait_until;
use serde_json::json;

/// Starts a cluster of `running` members, with addresses reserved for `size`.
fn partial_cluster(running: usize, size: usize) -> Cluster {
    start_first(Cluster::new(size), running)
}

/// Starts the first `running` members of `cluster` as its initial members.
fn start_first(cluster: Cluster, running: usize) -> Cluster {
    let first: Vec<usize> = (0..running).collect();
    let mut cluster = cluster.with_initial(&first);
    for member in &first {
        cluster.start(*member);
    }
    cluster.await_ready();
    cluster
}

fn join_refused(cluster: &Cluster, member: usize, list: &str) -> ProcessExit {
    let exit = run(join_command(cluster, member, list));
    assert!(!cluster.member_file(member, "").exists(), "no files are left: {exit:?}");
    exit
}

#[test]
#[ignore = "slow"]
fn cluster_grows_from_one_to_three() {
    grow_to_three(Cluster::new(3));
}

#[test]
#[ignore = "slow"]
fn tls_cluster_grows_from_one_to_three() {
    grow_to_three(Cluster::new(3).with_tls());
}

fn grow_to_three(cluster: Cluster) {
    let mut cluster = start_first(cluster, 1);
    cluster.put(0, "/before", "1");
    for member in [1, 2] {
        let id = add(&cluster, 0, member);
        join(&mut cluster, member, &(0..=member).collect::<Vec<_>>());
        cluster.await_ready();
        wait_until("the new member is listed by its name", || {
            let listed = cluster.get(member, "/v2/members");
            let listed = listed.at("/members");
            let mut listed = listed.as_array().expect("a list").iter();
            listed.any(|other| other["id"] == id.as_str() && other["name"] == name(member))
        });
    }
    wait_until("all learners are promoted", || learner_count(&cluster, 0) == 0);
    cluster.put(2, "/after", "1");
    assert_eq!(cluster.await_converged("/before").at("/node/value"), "1");
    // The new members vote: they keep the quorum without the first member.
    cluster.kill(0);
    cluster.put(1, "/without", "it");
    // A restart does not depend on how the member joined.
    cluster.kill(2);
    cluster.start(2);
    cluster.await_ready();
    assert_eq!(cluster.get_quorum(2, "/without").at("/node/value"), "it");
}

/// In etcd, adding the second member with a wrong URL costs the quorum at once, and nothing can
/// repair that (etcd's issue 3505).
#[test]
#[ignore = "slow"]
fn member_added_with_a_wrong_url_does_not_cost_the_quorum() {
    let mut cluster = partial_cluster(1, 2);
    let url = cluster.url(0, "/v2/members");
    let body = r#"{"peerURLs":["http://127.0.0.1:9"]}"#;
    let added = cluster.client.post_json(&url, body).expect("the server responds");
    assert_eq!(added.status, 201, "{added:?}");
    cluster.put(0, "/with", "it");
    cluster.kill(0);
    cluster.start(0);
    cluster.await_ready();
    cluster.put(0, "/again", "1");
    // Another such member is removed while only the first member runs.
    let other = cluster.client.post_json(&url, r#"{"peerURLs":["http://127.0.0.1:10"]}"#);
    let other = other.expect("the server responds").ok().at("/id");
    let path = format!("{url}/{}", other.as_str().expect("an ID"));
    assert_eq!(cluster.client.delete(&path).expect("the server responds").status, 204);
    cluster.kill(0);
    cluster.start(0);
    cluster.await_ready();
    assert_eq!(learner_count(&cluster, 0), 1);
    // Meanwhile a real member can join, and the wrong one can be removed.
    add(&cluster, 0, 1);
    let list = format!("{},infra9=http://127.0.0.1:9", cluster.peer_list(&[0, 1]));
    let command = join_command(&cluster, 1, &list);
    cluster.start_with(1, command);
    cluster.await_ready();
    let wrong = added.at("/id");
    let path = format!("{url}/{}", wrong.as_str().expect("an ID"));
    assert_eq!(cluster.client.delete(&path).expect("the server responds").status, 204);
    wait_until("the real member is promoted", || learner_count(&cluster, 1) == 0);
    assert_eq!(cluster.get_quorum(1, "/again").at("/node/value"), "1");
}

/// The API says why a new member does not vote yet.
#[test]
#[ignore = "slow"]
fn learner_reports_what_it_waits_for() {
    let mut cluster = partial_cluster(2, 3);
    let leader = cluster.leader();
    let member = |cluster: &Cluster, id: &str| {
        let url = cluster.url(leader, "/quorate/members");
        let progress = cluster.client.get(&url).expect("the server responds").ok();
        let members = progress.at("/members");
        let mut members = members.as_array().expect("a list").iter();
        members.find(|member| member["id"] == id).expect("the member is listed").clone()
    };
    let id = add(&cluster, 0, 2);
    wait_until("the leader lists the learner", || {
        let url = cluster.url(leader, "/quorate/members");
        cluster.client.get(&url).expect("the server responds").body.contains(&id)
    });
    let added = member(&cluster, &id);
    assert_eq!((&added["role"], &added["healthy"]), (&json!("learner"), &json!(false)));
    let reason = added["waitsFor"].as_str().expect("text");
    assert!(reason.contains("it must be started"), "{added}");
    let other = cluster.get(1 - leader, "/quorate/members");
    assert_eq!(other.status, 403);
    assert!(other.body.contains(&name(leader)), "{other:?}");

    join(&mut cluster, 2, &[0, 1, 2]);
    cluster.await_ready();
    wait_until("the learner is promoted", || member(&cluster, &id)["role"] == "voter");
    wait_until("the member has caught up", || member(&cluster, &id)["behind"] == 0);
    let synced = member(&cluster, &id);
    assert_eq!((&synced["name"], &synced["healthy"]), (&json!(name(2)), &json!(true)), "{synced}");
    let since = synced["healthySince"].as_str().expect("a time").to_owned();
    assert!(synced["match"].as_u64() > Some(0) && synced["waitsFor"].is_null(), "{synced}");
    // The member goes down, and comes back.
    cluster.kill(2);
    wait_until("the member is reported as unhealthy", || {
        cluster.put(leader, "/on", "it goes");
        member(&cluster, &id)["healthy"] == false
    });
    assert!(member(&cluster, &id)["behind"].as_u64() > Some(0));
    cluster.start(2);
    cluster.await_ready();
    wait_until("the member is reported as healthy", || member(&cluster, &id)["healthy"] == true);
    assert_ne!(member(&cluster, &id)["healthySince"], since.as_str());
}

/// Several unstarted members do not cost the quorum, even if a voter is lost.
#[test]
fn unstarted_members_do_not_count_towards_the_quorum() {
    let mut cluster = partial_cluster(3, 5);
    add(&cluster, 0, 3);
    add(&cluster, 1, 4);
    cluster.kill(2);
    cluster.put(1, "/without", "three");
    assert_eq!(cluster.get_quorum(0, "/without").at("/node/value"), "three");
    assert_eq!(learner_count(&cluster, 0), 2);
}

/// The snapshot supplies the entries that were compacted from the log.
#[test]
#[ignore = "slow"]
fn new_member_catches_up_by_snapshot() {
    let mut cluster = Cluster::new(2).with_initial(&[0]).with_flags(&["-snapshot-count", "20"]);
    cluster.start(0);
    cluster.await_ready();
    for number in 0..100 {
        cluster.put(0, &format!("/key{}", number % 10), &number.to_string());
    }
    cluster.terminate(0);
    cluster.start(0);
    cluster.await_ready();
    add(&cluster, 0, 1);
    join(&mut cluster, 1, &[0, 1]);
    cluster.await_ready();
    assert_eq!(cluster.await_converged("/key9").at("/node/value"), "99");
}

/// As in etcd's documentation on reconfiguration: the member is removed, added again, and started
/// with a new directory.
#[test]
fn member_that_lost_its_data_is_replaced() {
    let mut cluster = Cluster::started(3);
    cluster.put(0, "/kept", "1");
    cluster.kill(2);
    fs::remove_dir_all(cluster.data_dir(2)).expect("the directory is removed");
    let exit = join_refused(&cluster, 2, &cluster.initial_cluster());
    let old = id_of(&cluster, 0, 2);
    exit.assert_refused(1, &format!("member {old} has already been bootstrapped"));
    assert!(exit.output.contains("start it with 'quorate join -replace"));
    assert_eq!(remove(&cluster, 0, &old).status, 204);
    let new = add(&cluster, 1, 2);
    assert_ne!(new, old);
    join(&mut cluster, 2, &[0, 1, 2]);
    cluster.await_ready();
    assert_eq!(id_of(&cluster, 0, 2), new);
    assert_eq!(cluster.await_converged("/kept").at("/node/value"), "1");
}

/// In etcd, a lagging member admits a member that has lost its data, because it does not know that
/// this member ran before. The two then accept writes without the up-to-date members.
#[test]
#[ignore = "slow"]
fn lagging_member_alone_cannot_admit_a_joining_member() {
    let mut cluster = partial_cluster(3, 4);
    let id = add(&cluster, 0, 3);
    wait_until("the third member lists the learner", || learner_count(&cluster, 2) == 1);
    cluster.kill(2);
    join(&mut cluster, 3, &[0, 1, 2, 3]);
    wait_until("the learner is promoted", || learner_count(&cluster, 0) == 0);
    cluster.put(0, "/kept", "1");
    for member in [0, 1, 3] {
        cluster.kill(member);
    }
    fs::remove_dir_all(cluster.data_dir(3)).expect("the directory is removed");
    cluster.start(2);
    let url = format!("{}/members", cluster.peer_url(2));
    let listed =
        || cluster.client.get(&url).is_ok_and(|response| response.body.contains("isLearner"));
    wait_until("the lagging member lists the learner", listed);
    join(&mut cluster, 3, &[0, 1, 2, 3]);
    let line = cluster.await_log(3, "infra2 (no quorum has confirmed the response");
    assert!(line.contains("waiting to join the cluster: "), "{line}");
    assert!(line.contains("infra0 (") && line.contains("infra1 ("), "{line}");
    assert!(!cluster.member_file(3, "").exists(), "no data is written while waiting");
    cluster.start(0);
    cluster.start(1);
    assert_eq!(cluster.process(3).wait().code(), Some(1));
    let log = cluster.process(3).log();
    assert!(log.contains(&format!("quorate: member {id} has already been bootstrapped")), "{log}");
    cluster.mark_exited(3);
    cluster.await_ready();
    for member in 0..3 {
        assert_eq!(cluster.get_quorum(member, "/kept").at("/node/value"), "1");
    }
}

#[test]
fn join_is_refused_when_the_member_list_differs() {
    let cluster = partial_cluster(3, 4);
    let all = cluster.peer_list(&[0, 1, 2, 3]);
    let running = cluster.peer_list(&[0, 1, 2]);
    let cases = [
        (all, "member count is unequal", "infra3 is not a member yet: add it first"),
        (
            cluster.peer_list(&[0, 1, 3]),
            "unmatched member while checking PeerURLs",
            "infra3 is not a member yet: add it first",
        ),
    ];
    for (list, cause, hint) in cases {
        let exit = join_refused(&cluster, 3, &list);
        assert!(exit.output.contains("quorate: error validating peerURLs "), "{exit:?}");
        assert!(exit.output.contains(cause) && exit.output.contains(hint), "{exit:?}");
        assert!(exit.output.contains("only in -initial-cluster: infra3=http://"), "{exit:?}");
        assert_eq!(exit.status, Some(1));
    }
    let exit = join_refused(&cluster, 3, &running);
    exit.assert_refused(1, "infra3 not listed in the initial cluster config");
}

#[test]
fn joiners_accept_the_lists_that_member_add_has_printed() {
    let mut cluster = partial_cluster(1, 4);
    for member in 1..4 {
        add(&cluster, 0, member);
    }
    let [first, second] = [1, 2].map(|member| cluster.peer_url(member));
    let unnamed = format!("{},={first},={second}", cluster.peer_list(&[0, 3]));
    let command = join_command(&cluster, 3, &unnamed);
    cluster.start_with(3, command);
    cluster.await_member(3);
    assert!(!cluster.process(3).log().contains("the cluster has no such member"));
    join(&mut cluster, 1, &[0, 1]);
    cluster.await_member(1);
}

#[test]
fn join_is_refused_when_no_peer_is_reachable() {
    let cluster = Cluster::new(2);
    let exit = join_refused(&cluster, 1, &cluster.initial_cluster());
    exit.assert_refused(
        1,
        "cannot fetch cluster info from peer urls: could not retrieve cluster information from the \
         given urls",
    );
    let hint = format!("hint: {}/members: ", cluster.peer_url(0));
    assert!(exit.output.contains(&hint), "{exit:?}");
    assert!(exit.output.contains("-initial-cluster-state new"), "{exit:?}");
}

/// `-initial-cluster` and the running cluster may spell the same address differently.
#[test]
fn join_compares_peer_urls_by_address() {
    let mut cluster = partial_cluster(1, 2);
    let port = cluster.peer_url(1).rsplit(':').next().expect("a port").to_owned();
    let address = cluster.peer_url(0);
    let address = address.trim_start_matches("http://").split(':').next().expect("a host");
    let mapped = format!("http://[::ffff:{address}]:{port}");
    let body = format!("{{\"peerURLs\":[\"{mapped}\"]}}");
    let url = cluster.url(0, "/v2/members");
    let added = cluster.client.post_json(&url, &body).expect("the server responds");
    assert_eq!(added.status, 201, "{added:?}");
    join(&mut cluster, 1, &[1, 0]);
    cluster.await_ready();
    wait_until("both members have started", || {
        let listed = cluster.client.get(&url).expect("the server responds").at("/members");
        listed.as_array().expect("a list").iter().all(|member| member["name"] != "")
    });
}

/// One command line works for every machine and every start: bootstrap, restart, join and
/// replacement.
#[test]
#[ignore = "slow"]
fn auto_state_forms_joins_and_replaces_members() {
    let mut cluster = Cluster::new(4).with_initial(&[0, 1, 2]);
    let auto = |cluster: &mut Cluster, member: usize, list: &[usize]| {
        let mut command = cluster.command(member);
        let list = cluster.peer_list(list);
        command.args(["-initial-cluster", &list, "-initial-cluster-state", "auto"]);
        cluster.start_with(member, command);
    };
    for member in 0..3 {
        auto(&mut cluster, member, &[0, 1, 2]);
    }
    for member in 0..3 {
        cluster.await_member(member);
    }
    cluster.put(0, "/kept", "1");
    // A machine with a new disk is refused until its member is removed and added again.
    cluster.kill(2);
    fs::remove_dir_all(cluster.data_dir(2)).expect("the directory is removed");
    auto(&mut cluster, 2, &[0, 1, 2]);
    assert_eq!(cluster.process(2).wait().code(), Some(1));
    assert!(cluster.process(2).log().contains(" has already been bootstrapped\n"));
    cluster.mark_exited(2);
    let old = id_of(&cluster, 0, 2);
    assert_eq!(remove(&cluster, 0, &old).status, 204);
    add(&cluster, 1, 2);
    auto(&mut cluster, 2, &[0, 1, 2]);
    cluster.await_member(2);
    // A fourth member lists all four. The initial members keep their original `-initial-cluster`.
    add(&cluster, 0, 3);
    auto(&mut cluster, 3, &[0, 1, 2, 3]);
    cluster.await_member(3);
    cluster.kill(0);
    auto(&mut cluster, 0, &[0, 1, 2]);
    cluster.await_member(0);
    assert_eq!(cluster.await_converged("/kept").at("/node/value"), "1");
}
