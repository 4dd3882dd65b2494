//! Tests what a starting member reports to its log and to systemd: on a restart, without a quorum,
//! or with flags that contradict its data.

use std::process;

use serde_json::json;

use crate::support::address::unique_address;
use crate::support::binary;
use crate::support::cluster::{Cluster, clean_command};
use crate::support::membership::{id_of, list_members};
use crate::support::process::Signal;
use crate::support::service_manager::MockSystemd;
use crate::support::wait::wait_until;

#[test]
fn member_sends_ready_watchdog_reload_and_stop_notifications() {
    let mut cluster = Cluster::new(1);
    let manager = MockSystemd::bind_abstract(&format!("quorate-test-{}", process::id()));
    let mut command = cluster.command(0);
    command.args(["-initial-cluster", &cluster.initial_cluster()]).env("WATCHDOG_USEC", "200000");
    manager.attach(&mut command);
    cluster.start_with(0, command);
    assert_eq!(manager.recv_containing("READY=1"), "READY=1\nSTATUS=serving clients");
    cluster.await_ready();
    for _ in 0..10 {
        manager.recv_containing("WATCHDOG=1");
    }
    // The member reports a reload even though it has no files to reload.
    cluster.process(0).signal(Signal::HUP);
    assert!(manager.recv_containing("RELOADING=1").contains("\nMONOTONIC_USEC="));
    manager.recv_containing("READY=1");
    assert_eq!(cluster.terminate(0).code(), Some(0));
    manager.recv_containing("STOPPING=1");
}

/// `systemctl start` returns once the member is ready. Only then are the others started.
#[test]
#[ignore = "slow"]
fn member_notifies_ready_before_its_peers_start() {
    let mut cluster = Cluster::new(3);
    let managers: Vec<MockSystemd> = (0..3)
        .map(|member| MockSystemd::bind(&cluster.dir().join(format!("notify{member}"))))
        .collect();
    let list = cluster.initial_cluster();
    for restart in [false, true] {
        for (member, manager) in managers.iter().enumerate() {
            let mut command = cluster.command(member);
            command.args(["-initial-cluster", &list]);
            manager.attach(&mut command);
            cluster.start_with(member, command);
            let ready = manager.recv_containing("READY=1");
            if member == 0 {
                let status = if restart { "no quorum: 1 of 3" } else { "waiting to form" };
                for text in [status, "infra1", "infra2"] {
                    assert!(ready.contains(text), "{text}: {ready}");
                }
            }
        }
        cluster.await_ready();
        managers[0].recv_containing("STATUS=serving clients");
        if !restart {
            for member in 0..3 {
                assert_eq!(cluster.terminate(member).code(), Some(0));
            }
        }
    }
}

#[test]
#[ignore = "slow"]
fn quorum_loss_is_logged_once_with_the_missing_members() {
    let mut cluster = Cluster::started(3);
    wait_until("all members have published their names", || {
        (0..3).all(|via| list_members(&cluster, via).iter().all(|member| member["name"] != ""))
    });
    for member in 0..3 {
        let log = cluster.process(member).log();
        assert!(!log.contains("cannot reach peer"), "all peers were reachable: {log}");
    }
    let first = id_of(&cluster, 0, 1);
    let second = id_of(&cluster, 0, 2);
    cluster.kill(1);
    cluster.kill(2);
    let line = cluster.await_log(0, "no quorum: ");
    for text in [
        "WARN",
        "1 of 3 members are up, 2 are needed",
        &format!("infra1 ({first}) at {}", cluster.peer_url(1)),
        &format!("infra2 ({second}) at {}", cluster.peer_url(2)),
    ] {
        assert!(line.contains(text), "{text}: {line}");
    }
    cluster.start(2);
    cluster.await_log(0, "the quorum is restored");
    let log = cluster.process(0).log();
    assert_eq!(log.matches("no quorum: ").count(), 1, "{log}");
    assert!(!log.contains("starting a pre-vote"), "{log}");
}

#[test]
fn restart_does_not_log_replayed_events() {
    let mut cluster = Cluster::started(1);
    cluster.await_log(0, "use etcd's peer protocol");
    cluster.await_log(0, "all members are Quorate");
    assert_eq!(cluster.terminate(0).code(), Some(0));
    cluster.start(0);
    cluster.await_log(0, "ready to serve client requests");
    let log = cluster.process(0).log();
    assert!(log.contains("restarting member infra0 ("), "{log}");
    assert_eq!(log.matches(" has started").count(), 1, "only this start is logged: {log}");
    for old in ["use etcd's peer protocol", "all members are Quorate"] {
        assert!(!log.contains(old), "{log}");
    }
}

/// The data of a lost machine is started on another one.
#[test]
fn moved_member_logs_the_command_that_updates_its_peer_url() {
    let mut cluster = Cluster::new(1);
    let old = format!("http://{}:2380", unique_address());
    let start = |cluster: &mut Cluster, url: &str, flags: &[&str]| {
        let mut command = cluster.command(0);
        command
            .args(["-initial-cluster", &format!("infra0={url}")])
            .args(["-initial-advertise-peer-urls", url])
            .args(flags);
        cluster.start_with(0, command);
        cluster.await_ready();
    };
    start(&mut cluster, &old, &[]);
    assert_eq!(cluster.terminate(0).code(), Some(0));
    let new = cluster.peer_url(0);
    start(&mut cluster, &new, &["-force-new-cluster"]);
    let line = cluster.await_log(0, "quorate member update");
    assert!(line.contains("WARN") && line.contains(&old), "{line}");
    let words = line.split_once(": quorate ").unwrap().1.trim_end();
    let mut update = clean_command(binary());
    update.args(words.split(' ')).args(["--endpoints", &cluster.url(0, "")]);
    assert!(update.output().expect("the client runs").status.success(), "{words}");
    assert_eq!(list_members(&cluster, 0)[0]["peerURLs"], json!([new]));
    assert_eq!(cluster.terminate(0).code(), Some(0));
    start(&mut cluster, &new, &[]);
    cluster.await_log(0, "ready to serve client requests");
    assert!(!cluster.process(0).log().contains("other members connect to"));
}

/// A package installation started the member on each machine once, before it was configured.
#[test]
fn single_member_cluster_warns_about_other_listed_members() {
    let mut cluster = Cluster::new(3);
    cluster.start_with_args(0, &["-initial-cluster", &cluster.peer_list(&[0])]);
    cluster.await_member(0);
    assert_eq!(cluster.terminate(0).code(), Some(0));
    cluster.start(0);
    let line = cluster.await_log(0, "is a single-member cluster");
    let data_dir = cluster.data_dir(0).display().to_string();
    for text in ["WARN", &cluster.peer_list(&[1]), &cluster.peer_list(&[2]), &data_dir] {
        assert!(line.contains(text), "{text}: {line}");
    }
}

#[test]
fn lone_members_do_not_serve_one_list_as_separate_clusters() {
    let mut cluster = Cluster::new(3);
    for member in 0..3 {
        cluster.start_with_args(member, &["-initial-cluster", &cluster.peer_list(&[member])]);
        cluster.await_member(member);
    }
    cluster.put(0, "/key", "v2");
    cluster.post_v3(1, "kv/put", &json!({"key": "aw==", "value": "dg=="})).ok();
    let restart = |cluster: &mut Cluster, member| {
        cluster.kill(member);
        cluster.start(member);
    };
    let assert_refused = |cluster: &mut Cluster, member| {
        assert_eq!(cluster.process(member).wait().code(), Some(1));
        let log = cluster.process(member).log();
        assert!(log.contains("conflicting cluster ID") && log.contains("quorate join"), "{log}");
        cluster.mark_exited(member);
    };

    let mut explain = clean_command(binary());
    explain.arg("explain").args(cluster.command(1).get_args());
    let output = explain.args(["-initial-cluster", &cluster.initial_cluster()]).output().unwrap();
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(report.contains("would refuse to start: conflicting cluster ID"), "{report}");

    restart(&mut cluster, 1);
    assert_refused(&mut cluster, 1);
    // The cluster of the third machine has no keys.
    restart(&mut cluster, 0);
    cluster.await_member(0);
    cluster.get_quorum(0, "/key").ok();
    restart(&mut cluster, 2);
    assert_refused(&mut cluster, 2);

    // The printed remedy.
    std::fs::remove_dir_all(cluster.data_dir(1)).unwrap();
    let mut join = clean_command(binary());
    join.args(["join", "-endpoints", &cluster.url(0, "")]).args(cluster.command(1).get_args());
    join.args(["-initial-cluster", &cluster.initial_cluster()]);
    cluster.start_with(1, join);
    cluster.await_member(1);
    cluster.get_quorum(1, "/key").ok();
}
