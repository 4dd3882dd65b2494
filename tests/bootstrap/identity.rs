//! Tests that a member acts only on evidence that names its own cluster, beside proxies, clones, late
//! volumes and other clusters.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpListener;

use crate::support::cluster::{Cluster, LONG_TIMEOUTS, copy_dir, name};
use crate::support::membership::{id_of, list_members};
use crate::support::wait::wait_until;

/// Starts three of four members, and waits until each directory lists all three by name.
fn start_three() -> Cluster {
    let mut cluster = Cluster::new(4).with_initial(&[0, 1, 2]);
    (0..3).for_each(|member| cluster.start(member));
    (0..3).for_each(|member| cluster.await_member(member));
    cluster.put(0, "/kept", "yes");
    for member in 0..3 {
        wait_until("the roster has all members", || {
            let roster = fs::read(cluster.member_file(member, "roster")).unwrap_or_default();
            String::from_utf8_lossy(&roster).matches("clientURLs").count() == 3
        });
    }
    cluster
}

#[test]
fn proxy_that_forbids_requests_removes_no_member() {
    let mut cluster = Cluster::started(3);
    cluster.terminate(2);
    let proxy = TcpListener::bind(cluster.peer_listen_address(2)).expect("the port is free");
    for stream in proxy.incoming().take(40) {
        let mut stream = stream.expect("a member dials");
        // The member may have given up.
        let _ = stream.read(&mut [0; 4096]);
        let _ = stream.write_all(b"HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n");
        if !(0..2).all(|member| cluster.process(member).is_running()) {
            break;
        }
    }
    cluster.await_log(0, "unexpected status 403");
    cluster.put(0, "/kept", "yes");
    assert_eq!(cluster.get_quorum(1, "/kept").at("/node/value"), "yes");
}

#[test]
#[ignore = "slow"]
fn clone_waits_until_the_cluster_lists_its_url() {
    let mut cluster = start_three();
    let id = id_of(&cluster, 0, 2);
    cluster.terminate(2);
    copy_dir(&cluster.data_dir(2), &cluster.data_dir(3));
    cluster.start_with_args(3, &[]);
    cluster.await_log(3, "it may be a clone");
    let names = |cluster: &Cluster| format!("{:?}", list_members(cluster, 0));
    assert!(!names(&cluster).contains(&cluster.url(3, "")), "the clone has published itself");

    let body = format!(r#"{{"peerURLs":["{}"]}}"#, cluster.peer_url(3));
    let response = cluster.client.put_json(&cluster.url(0, &format!("/v2/members/{id}")), &body);
    assert_eq!(response.expect("the server responds").status, 204);
    cluster.await_member(3);
    assert_eq!(cluster.get_quorum(3, "/kept").at("/node/value"), "yes");
}

#[test]
#[ignore = "slow"]
fn sole_founder_waits_while_another_cluster_dials_it() {
    let mut cluster = start_three();
    cluster.kill(2);
    fs::remove_dir_all(cluster.data_dir(2)).expect("the directory is removed");
    let alone = cluster.peer_list(&[2]);
    // The founder then listens long enough for the peers on a busy machine.
    cluster.start_with_args(2, &["-initial-cluster", &alone, LONG_TIMEOUTS]);
    let line = cluster.await_log(2, "dials this address for a cluster with another ID");
    assert!([0, 1].iter().any(|caller| line.contains(&cluster.peer_url(*caller))), "{line}");
    cluster.kill(0);
    cluster.kill(1);
    cluster.await_member(2);
}

#[test]
fn members_that_are_forced_together_form_at_most_one_cluster() {
    let mut cluster = Cluster::started(2);
    cluster.kill_all();
    (0..2).for_each(|member| cluster.start_with_args(member, &["-force-new-cluster"]));
    wait_until("a start is refused", || (0..2).any(|member| !cluster.process(member).is_running()));
    let logs = [0, 1].map(|member| cluster.process(member).log()).concat();
    // On a busy machine, one start may have finished before the other asks.
    assert!(
        logs.contains("both have this flag") || logs.contains("has a quorum without"),
        "{logs}"
    );
}

#[test]
#[ignore = "slow"]
fn force_flag_that_is_rolled_out_removes_no_member() {
    let mut cluster = start_three();
    for member in 0..3 {
        cluster.terminate(member);
        cluster.start_with_args(member, &["-force-new-cluster"]);
        cluster.await_log(member, "so no member is removed");
        cluster.await_member(member);
    }
    assert_eq!(list_members(&cluster, 0).len(), 3);
}

#[test]
#[ignore = "slow"]
fn clone_with_the_flags_of_a_running_member_is_refused() {
    let mut cluster = start_three();
    cluster.terminate(2);
    copy_dir(&cluster.data_dir(2), &cluster.data_dir(3));
    cluster.start(2);
    cluster.await_member(2);
    let (name, url) = (name(2), cluster.peer_url(2));
    for (force, cause) in [
        ("-force-new-cluster=false", "is already running at"),
        ("-force-new-cluster", "has a quorum without"),
    ] {
        cluster.start_with_args(3, &["-name", &name, "-initial-advertise-peer-urls", &url, force]);
        wait_until("the clone exits", || !cluster.process(3).is_running());
        let log = cluster.process(3).log();
        assert!(log.contains(cause), "{log}");
        cluster.mark_exited(3);
    }
    assert!(!cluster.process(2).log().contains("does not vote"));
}
