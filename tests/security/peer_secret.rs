//! Tests that auth or client certificates close the peer port to all but the members, and that members
//! still get in.

use std::collections::BTreeMap;
use std::fs;

use quorate_core::api::diagnosis::STATUS_PATHS;
use serde_json::{Value, json};

use super::v3_users::{enable_auth, log_in};
use crate::storage::backup::{backup, restore_ok};
use crate::support::binary;
use crate::support::certificates::TestCa;
use crate::support::client::{Client, TestResponse};
use crate::support::cluster::{Cluster, clean_command, dir_contents};
use crate::support::membership::{id_of, join};
use crate::support::refusal::run;
use crate::support::wait::{wait_for, wait_until};

/// The range has no records, so that an open port responds with text too.
const RECORDS: &str = "/quorate/checkpoint/records?first=900.0&last=999.0&history=900.0";

/// A client that has only what `/members` tells anyone, and claims to be another member.
pub(crate) fn call_as_stranger(
    cluster: &Cluster,
    client: &Client,
    member: usize,
    request: &str,
) -> TestResponse {
    let list =
        client.get(&format!("{}/members", cluster.peer_url(member))).expect("the list is open");
    let own = list.header("x-quorate-member").expect("a member ID");
    let ids = list.json().as_array().expect("a list").clone().into_iter();
    let mut ids = ids.map(|it| format!("{:x}", it["id"].as_u64().expect("an ID")));
    let from = ids.find(|id| id != own).unwrap_or_else(|| own.to_owned());
    let headers = [
        ("X-Server-From", &*from),
        ("X-Raft-To", own),
        ("X-Etcd-Cluster-ID", list.header("x-etcd-cluster-id").expect("a cluster ID")),
        ("X-Server-Version", "3.4.0"),
        ("X-Min-Cluster-Version", "3.0.0"),
    ];
    let headers = BTreeMap::from(headers.map(|(name, value)| (name.to_owned(), value.to_owned())));
    let (method, path) = request.split_once(' ').unwrap_or(("GET", request));
    let url = cluster.peer_url(member) + &path.replace("FROM", &from);
    client.request(method, &url, &headers, None).expect("the member responds")
}

pub(crate) fn await_closed(cluster: &Cluster, member: usize) {
    wait_until("the peer port is closed", || {
        call_as_stranger(cluster, &cluster.client, member, RECORDS).status == 401
    });
}

fn as_root(cluster: &Cluster, member: usize, path: &str, body: &Value) -> TestResponse {
    wait_for(path, || {
        let login = cluster.post_v3(
            member,
            "auth/authenticate",
            &json!({"name": "root", "password": "root"}),
        );
        let response = cluster.post_v3_as(member, login.at("/token").as_str()?, path, body);
        (response.status == 200).then_some(response)
    })
}

fn assert_serves(cluster: &Cluster, member: usize) {
    as_root(cluster, member, "kv/put", &json!({"key": "aw=="}));
}

/// Starts the first `founders` of `size` members, and closes their peer ports.
fn closed_cluster(size: usize, founders: &[usize]) -> Cluster {
    let mut cluster = Cluster::new(size).with_cheap_passwords().with_initial(founders);
    founders.iter().for_each(|member| cluster.start(*member));
    cluster.await_ready();
    enable_auth(&cluster);
    founders.iter().for_each(|member| await_closed(&cluster, *member));
    cluster
}

fn add_and_start(cluster: &mut Cluster, via: usize, member: usize, members: &[usize]) {
    as_root(cluster, via, "cluster/member/add", &json!({"peerURLs": [cluster.peer_url(member)]}));
    join(cluster, member, members);
    cluster.await_member(member);
    assert_serves(cluster, member);
}

pub(crate) fn secret(cluster: &Cluster, member: usize) -> Vec<u8> {
    let path = cluster.member_file(member, "peer-secret");
    let file = wait_for("the member has saved the secret", || fs::read(&path).ok());
    file[12..file.len() - 4].to_vec()
}

#[test]
fn auth_closes_every_data_route_of_the_peer_port_until_it_is_disabled() {
    let mut cluster = closed_cluster(3, &[0, 1, 2]);
    for member in 0..3 {
        for request in [
            RECORDS,
            "/quorate/checkpoint/records?state",
            "/raft/stream/message/FROM",
            "POST /leases",
            "POST /leases/internal",
            "POST /leases/batch",
            "POST /members/promote/1",
        ] {
            let response = call_as_stranger(&cluster, &cluster.client, member, request);
            assert_eq!(response.status, 401, "{request}: {}", response.body);
            assert!(response.body.contains("requires the peer secret"), "{}", response.body);
        }
        assert_eq!(call_as_stranger(&cluster, &cluster.client, member, "/version").status, 200);
        assert_serves(&cluster, member);
    }
    cluster.await_log(0, "which this caller has not shown");

    let (secret, file) = (secret(&cluster, 0), cluster.dir().join("backup"));
    assert!(backup(&cluster.url(0, ""), &file, &["-user", "root:root"]).status.success());
    as_root(&cluster, 0, "auth/disable", &json!({}));
    assert_eq!(call_as_stranger(&cluster, &cluster.client, 0, RECORDS).status, 200);

    // Only the file has the secret.
    cluster.kill_all();
    let holders = dir_contents(cluster.dir()).into_iter();
    let holders = holders.filter(|(_, content)| memchr::memmem::find(content, &secret).is_some());
    let holders = Vec::from_iter(holders.map(|(path, _)| path));
    assert!(
        holders.len() == 3 && holders.iter().all(|it| it.ends_with("peer-secret")),
        "{holders:?}"
    );
}

#[test]
fn certificate_of_a_client_does_not_pass_as_that_of_a_member() {
    let ca = TestCa::new("members and clients");
    let mut cluster =
        Cluster::new(2).with_cheap_passwords().with_tls_by(&ca, "root").with_peer_https();
    cluster.start_and_await_all();
    // This certificate also covers the hosts of the members.
    let stranger = Client::with_tls(&ca, Some(&ca.issue(&[cluster.host()])));
    assert_eq!(call_as_stranger(&cluster, &stranger, 0, RECORDS).status, 200);
    enable_auth(&cluster);
    wait_until("the peer port is closed", || {
        call_as_stranger(&cluster, &stranger, 0, RECORDS).status == 401
    });
}

#[test]
fn client_certificates_close_a_peer_port_that_requires_none() {
    let cluster = Cluster::new(2).with_tls().with_plain_peers().launch();
    for member in [0, 1] {
        await_closed(&cluster, member);
        cluster.put(member, "/k", "v");
        assert!(!reports_usage(&cluster, &cluster.client, member));
    }
}

/// Whether the report for the peers has the usage, which names keys.
fn reports_usage(cluster: &Cluster, client: &Client, member: usize) -> bool {
    let report = call_as_stranger(cluster, client, member, "/quorate/report").ok().json();
    report.as_array().expect("a list of responses").len() == STATUS_PATHS.len()
}

#[test]
fn revoked_client_does_not_pass_at_the_peer_port() {
    let ca = TestCa::new("members and clients");
    let mut cluster = Cluster::new(2).with_tls_by(&ca, "client");
    // This certificate also covers the hosts of the members.
    let certificate = ca.issue(&[cluster.host()]);
    let revoked = Client::with_tls(&ca, Some(&certificate));
    cluster.start_and_await_all();
    assert!(reports_usage(&cluster, &revoked, 0));

    cluster.kill_all();
    let crl = cluster.dir().join("crl.pem");
    fs::write(&crl, ca.crl(&[&certificate])).expect("the directory exists");
    let cluster = cluster.with_flags(&[&format!("-client-crl-file={}", crl.display())]).launch();
    wait_until("the peer port is closed", || {
        call_as_stranger(&cluster, &revoked, 0, RECORDS).status == 401
    });
    assert!(!reports_usage(&cluster, &revoked, 0));
}

#[test]
fn status_names_the_member_that_keeps_the_peer_ports_open() {
    let mut cluster = Cluster::new(3).with_cheap_passwords().launch();
    cluster.terminate(2);
    enable_auth(&cluster);
    wait_until("the status names the member", || {
        let mut status = clean_command(binary());
        status.args(["status", "--user", "root:root", "--endpoints", &cluster.url(0, "")]);
        run(status).output.contains("because the peer secret has not reached infra2")
    });
    cluster.start(2);
    await_closed(&cluster, 0);
}

#[test]
#[ignore = "slow"]
fn cluster_of_one_grows_and_members_borrow_a_lost_secret() {
    let mut cluster = closed_cluster(3, &[0]);
    add_and_start(&mut cluster, 0, 1, &[0, 1]);
    add_and_start(&mut cluster, 0, 2, &[0, 1, 2]);
    let original = secret(&cluster, 0);
    cluster.kill_all();
    for member in [0, 1] {
        fs::remove_file(cluster.member_file(member, "peer-secret")).expect("the file exists");
    }
    cluster.start_and_await_all();
    for member in 0..3 {
        assert_serves(&cluster, member);
        await_closed(&cluster, member);
        assert_eq!(secret(&cluster, member), original);
    }
}

#[test]
#[ignore = "slow"]
fn member_catches_up_from_a_leader_that_was_added_while_it_was_down() {
    let mut cluster = closed_cluster(5, &[0, 1, 2, 3]);
    let ids = [0, 1, 2].map(|member| id_of(&cluster, 0, member));
    cluster.terminate(3);
    as_root(&cluster, 0, "cluster/member/remove", &json!({"ID": decimal(&ids[2])}));
    cluster.process(2).wait();
    cluster.mark_exited(2);
    let mut command = cluster.command(4);
    command.args([
        "-initial-cluster",
        &cluster.peer_list(&[0, 1, 3, 4]),
        "-initial-cluster-state",
        "existing",
    ]);
    command.args(["-leader-priority", "9"]);
    as_root(
        &cluster,
        0,
        "cluster/member/add",
        &json!({"peerURLs": [cluster.peer_url(4)], "isLearner": true}),
    );
    cluster.start_with(4, command);
    as_root(&cluster, 0, "cluster/member/promote", &json!({"ID": decimal(&id_of(&cluster, 0, 4))}));
    wait_until("the new member leads", || cluster.metric(4, "etcd_server_is_leader") == Some(1.0));

    cluster.start(3);
    cluster.await_member(3);
    assert_serves(&cluster, 3);
}

fn decimal(id: &str) -> String {
    u64::from_str_radix(id, 16).expect("an ID").to_string()
}

#[test]
#[ignore = "slow"]
fn forced_start_replaces_the_secret_and_old_members_exit_as_removed() {
    let mut cluster = closed_cluster(4, &[0, 1, 2]);
    let original = secret(&cluster, 0);
    cluster.kill_all();
    cluster.start_with_args(0, &["-force-new-cluster"]);
    cluster.await_member(0);
    log_in(&cluster, 0, "root");
    await_closed(&cluster, 0);
    wait_until("the member has a new secret", || secret(&cluster, 0) != original);
    cluster.start(1);
    cluster.await_log(1, "permanently removed");
    cluster.process(1).wait();
    cluster.mark_exited(1);
    add_and_start(&mut cluster, 0, 3, &[0, 3]);
}

#[test]
fn restored_member_gives_no_records_before_it_requires_the_secret() {
    let old = closed_cluster(1, &[0]);
    let file = old.dir().join("backup");
    assert!(backup(&old.url(0, ""), &file, &["-user", "root:root"]).status.success());
    let mut cluster = Cluster::new(2).with_cheap_passwords().with_long_timeouts();
    for member in [0, 1] {
        restore_ok(&cluster, member, &file);
    }
    cluster.start(0);
    cluster.await_log(0, "cannot reach peer");
    let response = call_as_stranger(&cluster, &cluster.client, 0, RECORDS);
    assert!(response.body.contains("has not met its cluster"), "{response:?}");
    cluster.start(1);
    // The members have published themselves shortly before the secret is required.
    wait_until("the peer port is closed", || {
        let status = call_as_stranger(&cluster, &cluster.client, 0, RECORDS).status;
        assert_ne!(status, 200);
        status == 401
    });
}
