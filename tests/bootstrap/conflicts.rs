//! Tests members that start with an empty data directory next to a running cluster.

use std::process::Command;

use crate::support::QUORATE;
use crate::support::address::FixedAddressLock;
use crate::support::cluster::{Cluster, clean_command, name};
use crate::support::membership::{add, id_of, join, learner_count, list_members};
use crate::support::process::Process;
use crate::support::refusal::{ProcessExit, run};
use crate::support::wait::wait_until;

/// A running cluster of three, with addresses for a fourth member that is not in
/// `-initial-cluster`.
fn three_of_four() -> Cluster {
    let mut cluster = Cluster::new(4).with_initial(&[0, 1, 2]);
    for member in 0..3 {
        cluster.start(member);
    }
    cluster.await_ready();
    cluster
}

/// Builds the command for the first start of the fourth member, with `list` as its initial cluster.
fn unlisted_command(cluster: &Cluster, list: &str) -> Command {
    let mut command = cluster.command(3);
    command.args(["-initial-cluster", list, "-initial-cluster-state=new"]);
    command
}

/// Checks that `exit` is the cluster ID mismatch error from etcd's Clustering Guide, with the ID of
/// the running cluster on the left and another ID on the right.
fn assert_conflict(cluster: &Cluster, exit: &ProcessExit) {
    let target = cluster.get_local(0, "/");
    let target = target.header("X-Etcd-Cluster-ID").expect("a formed cluster has an ID");
    let line = exit.output.lines().find_map(|line| line.strip_prefix("quorate: "));
    let line = line.unwrap_or_else(|| panic!("no refusal in {exit:?}"));
    let start = format!("conflicting cluster ID to the target cluster ({target} != ");
    let local = line.strip_prefix(&start).and_then(|rest| rest.strip_suffix("). Exiting."));
    let is_id = |text: &str| !text.is_empty() && text.bytes().all(|c| c.is_ascii_hexdigit());
    assert!(local.is_some_and(|local| is_id(local) && local != target), "{line}");
    exit.assert_refused(1, line);
}

/// The third error case of the guide.
#[test]
fn member_with_a_different_initial_cluster_is_refused() {
    let cluster = three_of_four();
    cluster.put(0, "/kept", "yes");
    let list = cluster.peer_list(&[0, 1, 3]);
    assert_conflict(&cluster, &run(unlisted_command(&cluster, &list)));
    let mut other_token = unlisted_command(&cluster, &cluster.peer_list(&[0, 1, 2, 3]));
    other_token.args(["-initial-cluster-token", "another"]);
    assert_conflict(&cluster, &run(other_token));
    for member in 0..3 {
        assert_eq!(cluster.get_quorum(member, "/kept").ok().at("/node/value"), "yes");
    }
}

/// A refused start neither affects the cluster nor blocks the next start: once the member is added,
/// it starts on the same directory.
#[test]
#[ignore = "slow"]
fn refused_member_joins_with_the_same_data_dir_once_added() {
    let mut cluster = Cluster::new(4).with_initial(&[0, 1, 2]).with_long_timeouts();
    for member in 0..3 {
        cluster.start(member);
    }
    cluster.await_ready();
    cluster.put(0, "/kept", "yes");
    let state = |cluster: &Cluster| {
        let term = cluster.get_quorum(0, "/kept").header("X-Raft-Term").map(str::to_owned);
        let lists: Vec<_> = (0..3).map(|member| list_members(cluster, member)).collect();
        (lists, cluster.leader(), term.expect("the response has a term"))
    };
    wait_until("all members have published their names", || {
        let (lists, ..) = state(&cluster);
        lists.iter().flatten().all(|member| member["name"] != "")
    });
    let before = state(&cluster);
    let list = cluster.peer_list(&[0, 1, 2, 3]);
    for _ in 0..2 {
        assert_conflict(&cluster, &run(unlisted_command(&cluster, &list)));
        assert_eq!(state(&cluster), before);
    }
    assert!(cluster.data_dir(3).exists(), "the refused starts left the directory");
    for member in 0..3 {
        assert_eq!(cluster.get_quorum(member, "/kept").ok().at("/node/value"), "yes");
        cluster.put(member, &format!("/after{member}"), "1");
    }

    let id = add(&cluster, 1, 3);
    join(&mut cluster, 3, &[0, 1, 2, 3]);
    cluster.await_member(3);
    assert_eq!(id_of(&cluster, 3, 3), id);
    wait_until("the learner is promoted", || learner_count(&cluster, 3) == 0);
    cluster.put(3, "/after3", "1");
    assert_eq!(cluster.await_converged("/").at("/node/nodes").as_array().map(Vec::len), Some(5));
    assert_eq!(cluster.get_local(3, "/kept").at("/node/value"), "yes");
}

/// The guide's IDs belong to members on ports 7001 to 7003 of one machine, and to a fourth that
/// also lists itself. The token was etcd's default when the guide was written.
#[test]
fn cluster_id_mismatch_reports_the_ids_of_the_guide() {
    let addresses = [7001, 7002, 7003, 7004].map(|port| format!("127.0.0.1:{port}"));
    // The IDs depend on the addresses, so these are fixed.
    let Some(_fixed) = FixedAddressLock::acquire(&addresses.each_ref().map(String::as_str)) else {
        return;
    };
    let dir = tempfile::tempdir().expect("a directory for the test");
    let start = |member: u16, size: u16| {
        let pair = |member: u16| format!("infra{member}=http://localhost:{}", 7001 + member);
        let list: Vec<String> = (0..size).map(pair).collect();
        let url = format!("http://localhost:{}", 7001 + member);
        let mut command = clean_command(QUORATE);
        command
            .args(["-name", &name(member.into()), "-data-dir"])
            .arg(dir.path().join(name(member.into())));
        command.args(["-initial-advertise-peer-urls", &url, "-listen-peer-urls", &url]);
        command.args(["-listen-client-urls", "http://127.0.0.1:0"]);
        command.args(["-advertise-client-urls", "http://127.0.0.1:2379"]);
        command.args(["-initial-cluster-token", "etcd", "-initial-cluster", &list.join(",")]);
        command.arg("-initial-cluster-state=new");
        Process::start(command, &dir.path().join(format!("{member}.log")))
    };
    let mut members: Vec<Process> = (0..3).map(|member| start(member, 3)).collect();
    for member in &mut members {
        member.await_log("ready to serve client requests");
    }
    let mut unlisted = start(3, 4);
    let exit = ProcessExit { status: unlisted.wait().code(), output: unlisted.log() };
    exit.assert_refused(
        1,
        "conflicting cluster ID to the target cluster (c6ab534d07e8fcc4 != bc25ea2a74fb18b0). \
         Exiting.",
    );
}

/// A member of the initial cluster can make its first start after the others have formed it.
#[test]
fn listed_member_can_start_after_the_cluster_formed() {
    let mut cluster = Cluster::new(3).with_flags(&["-initial-cluster-form", "majority"]);
    cluster.start(0);
    cluster.start(1);
    cluster.await_ready();
    cluster.put(0, "/before", "it came");
    cluster.start(2);
    cluster.await_ready();
    assert_eq!(cluster.await_converged("/before").at("/node/value"), "it came");
    cluster.kill(0);
    cluster.put(2, "/with", "it");
}

#[test]
fn cluster_formed_with_an_absent_member_enables_v3_immediately() {
    let mut cluster = Cluster::new(3).with_flags(&["-initial-cluster-form", "majority"]);
    cluster.start(0);
    cluster.start(1);
    let call = |cluster: &Cluster, member, method: &str| {
        let url = cluster.url(member, &format!("/v3/kv/{method}"));
        cluster.client.post_json(&url, r#"{"key":"aw=="}"#).ok()
    };
    wait_until("the write is acknowledged", || {
        let Some(response) = call(&cluster, 1, "put") else { return false };
        assert!(!response.body.contains("not capable"), "{response:?}");
        response.status == 200
    });
    cluster.start(2);
    cluster.await_ready();
    assert_eq!(call(&cluster, 2, "range").expect("the member responds").ok().at("/count"), "1");
}

/// Until the cluster has formed, a wrong `-initial-cluster` can be corrected.
#[test]
fn bootstrap_waits_until_a_differing_list_is_fixed() {
    let mut cluster = Cluster::new(3);
    cluster.start(0);
    cluster.start(1);
    let mut wrong = cluster.command(2);
    let list = format!("{},typo=http://127.0.0.1:1", cluster.initial_cluster());
    wrong.args(["-initial-cluster", &list, "-initial-cluster-state", "new"]);
    cluster.start_with(2, wrong);
    for member in 0..3 {
        wait_until("the wait is explained", || {
            assert!(cluster.process(member).is_running(), "member {member} exited");
            cluster.process(member).log().contains("waiting to form the cluster: ")
        });
    }
    wait_until("the log shows the differing -initial-cluster", || {
        let log = cluster.process(0).log();
        log.lines().any(|line| line.contains("infra2") && line.contains("typo="))
    });
    cluster.kill(2);
    cluster.start(2);
    cluster.await_ready();
    cluster.put(0, "/a", "1");
    assert_eq!(cluster.await_converged("/a").at("/node/value"), "1");
}
