//! Tests start scripts that take a data directory for a finished bootstrap, although its founder
//! still waits.

use std::fs;
use std::process::Command;

use serde_json::json;

use crate::support::cluster::{Cluster, clean_command};
use crate::support::dns::MockDnsServer;
use crate::support::generated::root;
use crate::support::membership::{add, join, list_members};
use crate::support::token::create_token;
use crate::support::v3_client::base64;
use crate::support::wait::wait_until;

/// Starts a member, and kills it while it waits for its peers.
fn interrupt(cluster: &mut Cluster, member: usize, flags: &[&str]) {
    cluster.start_with_args(member, flags);
    wait_until("the member has a directory", || cluster.member_file(member, "identity").exists());
    cluster.kill(member);
}

/// Starts a member with no bootstrap flag but these, not even its peer URL.
fn start_bare(cluster: &mut Cluster, member: usize, flags: &[&str]) {
    let usual = cluster.command(member);
    let mut args = Vec::from_iter(usual.get_args());
    let at = args.iter().position(|it| *it == "-initial-advertise-peer-urls").expect("it is set");
    args.drain(at..at + 2);
    let mut command = clean_command(usual.get_program());
    command.args(args).args(flags);
    cluster.start_with(member, command);
}

fn assert_one_cluster(cluster: &mut Cluster) {
    for member in 0..cluster.size() {
        cluster.await_member(member);
        assert_eq!(list_members(cluster, member).len(), cluster.size());
    }
}

/// One founder restarts without the `flags`, and one with the state `existing`. The third is late.
fn assert_resumes(mut cluster: Cluster, flags: &[&str]) {
    interrupt(&mut cluster, 0, flags);
    interrupt(&mut cluster, 1, flags);
    start_bare(&mut cluster, 0, &[]);
    cluster.start_with_args(1, &[flags, &["-initial-cluster-state", "existing"]].concat());
    cluster.start_with_args(2, flags);
    assert_one_cluster(&mut cluster);
    cluster.await_log(0, "resumes an earlier one");
}

#[test]
fn founders_resume_a_static_list() {
    let cluster = Cluster::new(3);
    let list = cluster.initial_cluster();
    assert_resumes(cluster, &["-initial-cluster", &list, "-initial-cluster-token", "own"]);
}

#[test]
fn founders_resume_both_protocols_of_discovery() {
    let service = Cluster::started(1);
    assert_resumes(Cluster::new(3), &["-discovery", &create_token(&service, "t", "3")]);

    let size = json!({ "key": base64("/_etcd/registry/t/_config/size"), "value": base64("3") });
    let url = service.url(0, "/v3/kv/put");
    wait_until("the token exists", || {
        service.client.post_json(&url, &size.to_string()).is_ok_and(|it| it.status == 200)
    });
    let endpoint = service.url(0, "");
    assert_resumes(Cluster::new(3), &["-discovery-token", "t", "-discovery-endpoints", &endpoint]);
}

#[test]
fn founders_resume_srv_discovery() {
    let dns = MockDnsServer::start();
    let cluster = Cluster::new(3).with_flags(&["-discovery-srv-resolver", &dns.address()]);
    let record = |member| {
        let port = cluster.peer_url(member).rsplit(':').next().and_then(|it| it.parse().ok());
        ("host.example.com", port.expect("a peer URL has a port"))
    };
    dns.set_srv("_etcd-server._tcp.example.com", &[0, 1, 2].map(record));
    dns.set_host("host.example.com", &[cluster.host()]);
    assert_resumes(cluster, &["-discovery-srv", "example.com"]);
}

#[test]
fn waiting_joiner_resumes_auto_join() {
    let mut cluster = Cluster::new(2).with_initial(&[0]);
    let list = cluster.initial_cluster();
    let flags = ["-initial-cluster", &list, "-initial-cluster-token", "own", "-auto-join"];
    cluster.start_with_args(1, &flags);
    cluster.await_log(1, "waiting");
    cluster.kill(1);
    // A sole founder with `-auto-join` would listen for seconds.
    cluster.start_with_args(0, &flags[..4]);
    cluster.await_member(0);
    cluster.terminate(0);
    cluster.start_with_args(0, &flags);
    start_bare(&mut cluster, 1, &[]);
    cluster.await_member(1);
    assert_one_cluster(&mut cluster);
}

/// Both founders resume, so the leader is one that was not given the flag.
#[test]
fn leader_admits_a_member_with_a_resumed_auto_join() {
    let mut cluster = Cluster::new(3).with_initial(&[0, 1]);
    let list = cluster.initial_cluster();
    let flags = ["-initial-cluster", &list, "-initial-cluster-token", "own", "-auto-join"];
    interrupt(&mut cluster, 0, &flags);
    interrupt(&mut cluster, 1, &flags);
    start_bare(&mut cluster, 0, &[]);
    start_bare(&mut cluster, 1, &[]);
    cluster.await_ready();
    cluster.start_with_args(2, &flags);
    cluster.await_member(2);
    assert_one_cluster(&mut cluster);
}

#[test]
fn refused_founder_stays_refused_without_flags_and_joins_once_added() {
    let mut cluster = Cluster::new(2).with_initial(&[0]);
    cluster.start(0);
    cluster.await_member(0);
    for flags in [&["-initial-cluster", &cluster.peer_list(&[0, 1])][..], &[]] {
        cluster.start_with_args(1, flags);
        assert_eq!(cluster.process(1).wait().code(), Some(1));
        cluster.mark_exited(1);
    }
    add(&cluster, 0, 1);
    join(&mut cluster, 1, &[0, 1]);
    assert_one_cluster(&mut cluster);
}

/// The archive has the directory of one founder of three, which was stopped while it waited alone.
#[test]
fn waiting_founder_of_1df000a_starts_with_its_flags_and_never_alone() {
    let mut cluster = Cluster::new(2);
    fs::create_dir_all(cluster.data_dir(0)).expect("the directory is created");
    let archive = root().join("tests/data/releases/1df000a-waiting.tar.gz");
    let tar =
        Command::new("tar").arg("-xzf").arg(archive).current_dir(cluster.data_dir(0)).status();
    assert!(tar.expect("tar runs").success());

    start_bare(&mut cluster, 0, &[]);
    assert_eq!(cluster.process(0).wait().code(), Some(1));
    assert!(cluster.process(0).log().contains("its bootstrap flags are unknown"));
    cluster.mark_exited(0);
    cluster.start_all();
    assert_one_cluster(&mut cluster);
}
