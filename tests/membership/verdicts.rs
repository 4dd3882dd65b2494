//! Tests what members conclude from each other's reports: links, older copies, and the status.

use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::{fs, thread};

use crate::support::QUORATE;
use crate::support::cluster::{Cluster, clean_command, copy_dir, name};
use crate::support::membership::await_second_start;
use crate::support::wait::wait_until;

/// The output of `quorate status` at one member.
fn status(cluster: &Cluster, member: usize) -> String {
    let output =
        clean_command(QUORATE).args(["status", "--endpoints", &cluster.url(member, "")]).output();
    String::from_utf8_lossy(&output.expect("the command runs").stdout).into_owned()
}

/// Stops a cluster whose member 0 has a write that the older copies of the other two lack.
fn roll_back_a_majority() -> Cluster {
    let mut cluster = Cluster::started(3);
    cluster.put(0, "/key", "old");
    let copy = |cluster: &Cluster, member| cluster.dir().join(format!("copy-{member}"));
    // Neither copy may have a record of the other member's next start.
    for member in [1, 2] {
        cluster.terminate(member);
        copy_dir(&cluster.data_dir(member), &copy(&cluster, member));
    }
    (1..3).for_each(|member| cluster.start(member));
    (0..3).for_each(|member| cluster.await_member(member));
    cluster.put(0, "/key", "newest");
    // A member writes its records of the peers lazily.
    (1..3).for_each(|member| await_second_start(&cluster, 0, member));
    cluster.put(0, "/last", "write");
    cluster.kill_all();
    for member in [1, 2] {
        fs::remove_dir_all(cluster.data_dir(member)).expect("the directory is removed");
        fs::rename(copy(&cluster, member), cluster.data_dir(member)).expect("the copy is moved");
    }
    cluster
}

#[test]
#[ignore = "slow"]
fn newest_log_wins_once_all_voters_respond() {
    let mut cluster = roll_back_a_majority();
    cluster.start(0);
    cluster.start(1);
    wait_until("the status marks the newest log", || {
        let status = status(&cluster, 1);
        let is_newest = |line: &str| line.starts_with(&name(0)) && line.contains("(newest)");
        status.contains("cannot vote") && status.lines().any(is_newest)
    });
    cluster.start(2);
    for member in 0..3 {
        cluster.await_member(member);
        assert_eq!(cluster.get_quorum(member, "/key").at("/node/value"), "newest");
    }
}

#[test]
#[ignore = "slow"]
fn conflicting_logs_are_named_and_a_forced_start_chooses_one() {
    let mut cluster = roll_back_a_majority();
    (1..3).for_each(|member| cluster.start(member));
    (1..3).for_each(|member| cluster.await_member(member));
    cluster.put(1, "/key", "forked");
    cluster.start(0);
    wait_until("the status names the conflict", || status(&cluster, 1).contains("conflict"));
    cluster.kill_all();
    cluster.start_with_args(0, &["-force-new-cluster"]);
    cluster.await_member(0);
    assert_eq!(cluster.get_quorum(0, "/key").at("/node/value"), "newest");
}

#[test]
#[ignore = "slow"]
fn status_needs_only_one_client_port() {
    let mut cluster = Cluster::new(4).with_initial(&[0, 1, 2]);
    let (list, closed) = (cluster.initial_cluster(), cluster.url(3, ""));
    for member in 0..3 {
        cluster.start_with_args(
            member,
            &["-initial-cluster", &list, "-advertise-client-urls", &closed],
        );
    }
    for member in 0..3 {
        wait_until("all members are reported", || {
            status(&cluster, member).contains("The cluster is healthy: 3 of 3")
        });
    }
    let page = cluster.get(0, "/quorate/status").ok().json();
    assert!(!page.to_string().contains(r#""role":"silent""#), "{page}");
}

#[test]
fn joiner_with_a_wrong_peer_url_stays_a_learner_until_that_is_corrected() {
    let mut cluster = Cluster::new(3).with_initial(&[0]);
    cluster.start(0);
    cluster.await_member(0);
    let wrong = cluster.peer_url(2);
    let body = |url: &str| format!(r#"{{"peerURLs":["{url}"]}}"#);
    let added = cluster.client.post_json(&cluster.url(0, "/v2/members"), &body(&wrong));
    let id = added.expect("the server responds").at("/id");
    let list = format!("{},{}={wrong}", cluster.peer_list(&[0]), name(1));
    let flags = [
        "-initial-cluster",
        &list,
        "-initial-cluster-state",
        "existing",
        "-initial-advertise-peer-urls",
        &wrong,
    ];
    cluster.start_with_args(1, &flags);
    wait_until("the status names the URL", || {
        let status = status(&cluster, 0);
        [&wrong, "cannot reach", "is still a learner"].iter().all(|text| status.contains(text))
    });
    wait_until("the joiner reports its links", || {
        cluster.get(1, "/readyz/peer_links").status == 503
    });

    let path = format!("/v2/members/{}", id.as_str().expect("the ID is a string"));
    let updated = cluster.client.put_json(&cluster.url(0, &path), &body(&cluster.peer_url(1)));
    assert_eq!(updated.expect("the server responds").status, 204);
    wait_until("the member is a ready voter", || cluster.get(1, "/readyz").status == 200);
}

#[test]
#[ignore = "slow"]
fn proxy_at_the_client_url_of_a_stopped_member_is_no_member() {
    let mut cluster = Cluster::started(3);
    cluster.terminate(2);
    let address = cluster.url(2, "").replace("http://", "");
    let proxy = TcpListener::bind(address).expect("the port is free");
    thread::spawn(move || {
        for mut stream in proxy.incoming().flatten() {
            // The client may have given up.
            let _ = stream.read(&mut [0; 4096]);
            let _ = stream.write_all(b"HTTP/1.1 403 Forbidden\r\nConnection: close\r\n\r\n");
        }
    });
    wait_until("the member is missed", || status(&cluster, 0).contains("needs attention: 2 of 3"));
}
