//! Tests that a member admits no more clients than etcd does with the same settings.

use std::collections::BTreeMap;
use std::fs;

use serde_json::json;

use crate::security::v2_users::v2_request;
use crate::security::v3_users::{enable_auth, log_in};
use crate::support::QUORATE;
use crate::support::certificates::TestCa;
use crate::support::client::Client;
use crate::support::cluster::{Cluster, clean_command};
use crate::support::wait::wait_until;

/// `root:root`
const ROOT: &str = "Basic cm9vdDpyb290";

/// Starts a member that has a trusted CA for both ports, and no `-client-cert-auth`.
fn start_with_ca(cluster: &mut Cluster, flags: &[&str]) {
    let mut command = cluster.command(0);
    for side in ["", "peer-"] {
        for (flag, file) in [("cert", "own.pem"), ("key", "own.key"), ("trusted-ca", "ca.pem")] {
            command.arg(format!("-{side}{flag}-file")).arg(cluster.dir().join(file));
        }
    }
    command.args(flags).args(["-initial-cluster", &cluster.initial_cluster()]);
    cluster.start_with(0, command);
    cluster.await_ready();
}

/// A cluster whose client has a certificate with the common name `infra`, and a client without one.
fn with_certificates() -> (Cluster, Client) {
    let ca = TestCa::new("members and clients");
    let client = Client::with_tls(&ca, Some(&ca.issue(&["client"])));
    let cluster = Cluster::new(1).with_https(client);
    ca.write(&cluster.dir().join("ca.pem"));
    ca.issue(&[cluster.host()]).write(cluster.dir(), "own");
    (cluster, Client::with_tls(&ca, None))
}

/// The settings that admit more clients than the operator may expect, as the member lists them.
fn open_access_warnings(cluster: &Cluster) -> String {
    let variables = cluster.get(0, "/debug/vars");
    variables.json()["quorate.openings"].to_string()
}

#[test]
#[ignore = "slow"]
fn trusted_ca_requires_client_certificates_unless_the_data_dir_is_older() {
    const ETCD_3_FLAGS: [&str; 1] = ["-auto-compaction-retention=1"];
    let (mut cluster, anonymous) = with_certificates();
    let urls = [cluster.url(0, "/version"), format!("{}/version", cluster.peer_url(0))];
    let can_connect = || urls.each_ref().map(|url| anonymous.get(url).is_ok());

    start_with_ca(&mut cluster, &[]);
    assert_eq!(can_connect(), [true; 2], "as in etcd 2.3");
    assert!(open_access_warnings(&cluster).contains("set -peer-client-cert-auth"));
    cluster.kill(0);
    start_with_ca(&mut cluster, &ETCD_3_FLAGS);
    assert_eq!(can_connect(), [false; 2]);
    assert_eq!(open_access_warnings(&cluster), "null");

    cluster.kill(0);
    // Without this marker file, the directory looks as if an earlier release had created it.
    fs::remove_file(cluster.member_file(0, "strict-defaults")).expect("the file exists");
    for _ in 0..2 {
        start_with_ca(&mut cluster, &ETCD_3_FLAGS);
        assert_eq!(can_connect(), [true; 2], "an upgrade locks no client out");
        assert!(open_access_warnings(&cluster).contains("set -client-cert-auth"));
        cluster.kill(0);
    }
}

#[test]
#[ignore = "slow"]
fn certificate_names_no_user_without_client_cert_auth() {
    let (mut cluster, _) = with_certificates();
    start_with_ca(&mut cluster, &["-client-cert-allowed-hostname=other,client"]);
    enable_auth(&cluster);
    let root = log_in(&cluster, 0, "root");
    cluster.post_v3_as(0, &root, "auth/user/add", &json!({"name": "infra", "password": "x"})).ok();
    cluster.post_v3_as(0, &root, "auth/user/grant", &json!({"user": "infra", "role": "root"})).ok();
    let users = |cluster: &Cluster| v2_request(cluster, 0, None, ("GET", "/v2/auth/users", ""));
    assert_eq!(users(&cluster).status, 401);
    cluster.kill(0);
    start_with_ca(&mut cluster, &["-client-cert-auth"]);
    assert_eq!(users(&cluster).status, 200);
}

#[test]
fn v2_keys_and_gateway_can_be_turned_off() {
    let mut cluster =
        Cluster::new(1).with_flags(&["-enable-v2=false", "-enable-grpc-gateway=false"]);
    cluster.start_all();
    wait_until("the member is healthy", || {
        cluster.client.get(&cluster.url(0, "/health")).is_ok_and(|response| response.status == 200)
    });
    for (method, path, status) in [
        ("PUT", "/v2/keys/k", 404),
        ("GET", "/v2/keys/", 404),
        ("POST", "/v3/kv/range", 404),
        ("POST", "/v3beta/watch", 404),
        ("GET", "/v2/members", 200),
    ] {
        let response =
            cluster.client.request(method, &cluster.url(0, path), &BTreeMap::new(), None);
        assert_eq!(response.expect("the server responds").status, status, "{method} {path}");
    }
}

#[test]
fn v3_auth_closes_the_v2_keys_until_root_uses_them() {
    let cluster = Cluster::new(1).with_cheap_passwords().launch();
    enable_auth(&cluster);
    let put = |auth| v2_request(&cluster, 0, auth, ("PUT", "/v2/keys/k", "value=v"));
    let refused = put(None);
    assert!(refused.status == 401 && refused.body.contains("-enable-v2"), "{refused:?}");
    assert_eq!(put(Some("Basic dTE6dTE=")).status, 401, "u1 is not root");
    assert_eq!(v2_request(&cluster, 0, None, ("GET", "/v2/keys/k?wait=true", "")).status, 401);
    assert_eq!(put(Some(ROOT)).status, 201);

    assert_eq!(put(None).status, 200, "a cluster with v2 keys keeps its clients");
    let mut status = clean_command(QUORATE);
    status.args(["ctl", "--timeout=20s", "--total-timeout=30s"]);
    let status = status.args(["--endpoints", &cluster.url(0, ""), "status"]).output();
    let stdout = String::from_utf8(status.expect("the command runs").stdout).expect("text");
    assert!(stdout.contains("infra0 serves the v2 keys without a login"), "{stdout}");
}

#[test]
fn anonymous_v2_clients_leave_quota_for_v3() {
    let cluster = Cluster::new(1)
        .with_flags(&["-enable-v2", "-quota-backend-bytes=1000000"])
        .with_cheap_passwords()
        .launch();
    enable_auth(&cluster);
    assert_eq!(open_access_warnings(&cluster), "null", "no warning with an explicit -enable-v2");
    let mut written = 0;
    for len in [50_000, 1000, 10] {
        let form = format!("value={}", "x".repeat(len));
        while v2_request(&cluster, 0, None, ("PUT", &format!("/v2/keys/{written}"), &form)).status
            == 201
        {
            written += 1;
        }
    }
    assert!(written >= 8, "{written}");
    let root = log_in(&cluster, 0, "root");
    cluster
        .post_v3_as(0, &root, "kv/put", &json!({"key": "aw==", "value": "eHh4".repeat(130_000)}))
        .ok();
}

#[test]
#[ignore = "slow"]
fn peer_certificate_for_another_host_is_refused_unless_the_check_is_skipped() {
    let mut cluster = Cluster::new(2).with_tls();
    let ca = TestCa::new("peers");
    ca.write(&cluster.dir().join("peers.pem"));
    ca.issue(&[cluster.host()]).write(cluster.dir(), "serving");
    ca.issue(&["elsewhere.test"]).write(cluster.dir(), "dialing");
    let flags = [
        ("trusted-ca", "peers.pem"),
        ("cert", "serving.pem"),
        ("key", "serving.key"),
        ("client-cert", "dialing.pem"),
        ("client-key", "dialing.key"),
    ]
    .map(|(flag, file)| format!("-peer-{flag}-file={}", cluster.dir().join(file).display()));
    cluster = cluster.with_flags(&flags.each_ref().map(String::as_str));
    cluster.start_all();
    cluster.await_log(0, "the certificate is for elsewhere.test");
    cluster.kill_all();
    cluster = cluster.with_flags(&["-peer-skip-client-san-verification"]);
    cluster.start_and_await_all();
}

#[test]
fn password_variable_of_bitnami_is_reported_while_auth_is_off() {
    let mut cluster = Cluster::new(1).with_flags(&["-bcrypt-cost", "4"]);
    let mut command = cluster.command(0);
    command.env("ETCD_ROOT_PASSWORD", "secret");
    cluster.start_with(0, command);
    cluster.await_ready();
    assert!(open_access_warnings(&cluster).contains("-root-password-file"));
    enable_auth(&cluster);
    assert_eq!(open_access_warnings(&cluster), "null");
}
