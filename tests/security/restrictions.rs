//! Tests that a setting which restricts access is enforced, or the start is refused.

use std::collections::BTreeMap;
use std::fs;

use serde_json::json;

use crate::security::v2_users::v2_request;
use crate::security::v3_users::{enable_auth, log_in};
use crate::support::binary;
use crate::support::certificates::TestCa;
use crate::support::client::Client;
use crate::support::cluster::{Cluster, clean_command};
use crate::support::process::Process;
use crate::support::proxy::Proxy;
use crate::support::refusal;
use crate::support::undo::{assert_prints, run};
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
fn trusted_ca_requires_certificates_whatever_the_other_flags_are() {
    let (mut cluster, anonymous) = with_certificates();
    let urls = [cluster.url(0, "/version"), format!("{}/version", cluster.peer_url(0))];
    for flags in [&[][..], &["-client-cert-auth=false", "-peer-client-cert-auth=false"]] {
        start_with_ca(&mut cluster, flags);
        assert_eq!(urls.each_ref().map(|url| anonymous.get(url).is_ok()), [false; 2], "{flags:?}");
        cluster.kill(0);
    }
}

#[test]
fn trusted_ca_requires_certificates_beside_a_self_signed_one() {
    let (mut cluster, _) = with_certificates();
    let ca = format!("-trusted-ca-file={}", cluster.dir().join("ca.pem").display());
    cluster.start_with_args(0, &["-auto-tls", "-peer-auto-tls", &ca]);
    cluster.await_log(0, "ready to serve client requests");
    let put = "put k v --insecure-skip-tls-verify";
    run(&cluster, &format!("{put} --cert own.pem --key own.key"), 0);
    run(&cluster, &format!("{put} --dial-timeout 1s --command-timeout 1s"), 1);
}

/// Runs a member with further flags, and checks that its start is refused with this text.
#[track_caller]
fn assert_start_is_refused(cluster: &Cluster, flags: &[&str], text: &str) {
    let mut command = cluster.command(0);
    command.args(flags);
    let exit = refusal::run(command);
    assert!(exit.status == Some(1) && exit.output.contains(text), "{flags:?}: {exit:?}");
}

#[test]
fn demand_for_certificates_is_refused_without_a_tls_listener() {
    let cluster = Cluster::new(1);
    let ca = cluster.dir().join("ca.pem");
    TestCa::new("clients").write(&ca);
    for side in ["", "peer-"] {
        let ca = format!("-{side}trusted-ca-file={}", ca.display());
        let demand = format!("-{side}client-cert-auth");
        assert_start_is_refused(&cluster, &[&ca, &demand], &format!("{demand} needs an https URL"));
    }
}

#[test]
fn bcrypt_cost_above_the_maximum_is_refused() {
    assert_start_is_refused(&Cluster::new(1), &["-bcrypt-cost=17"], "the highest cost is 16");
}

/// Writes a configuration file with the URLs of the member and `more`. Returns the flag for it.
fn config_file(cluster: &Cluster, more: &str) -> String {
    let (path, client, peer) =
        (cluster.dir().join("config"), cluster.url(0, ""), cluster.peer_url(0));
    let urls = format!(
        "listen-client-urls: {client}\nadvertise-client-urls: {client}\n\
         listen-peer-urls: {peer}\ninitial-advertise-peer-urls: {peer}\n"
    );
    fs::write(&path, urls + more).expect("a file is written");
    format!("-config-file={}", path.display())
}

#[test]
fn configuration_file_drops_no_restriction() {
    let mut cluster = Cluster::new(1);
    let dir = format!("data-dir: {}\n", cluster.data_dir(0).display());
    let file = config_file(&cluster, &format!("{dir}peer-transport-security: {{allowed_cn: [a]}}"));
    assert_start_is_refused(&cluster, &[&file], "the key allowed_cn is unknown");
    let file = config_file(&cluster, &dir);
    assert_start_is_refused(&cluster, &[&file, "-client-cert-auth"], "restricts access");
    let password = cluster.dir().join("password");
    fs::write(&password, "secret").expect("a file is written");
    cluster.start_with_args(0, &[&file, "-root-password-file", &password.to_string_lossy()]);
    assert_prints(&cluster, "get k --command-timeout 60s", 1, "user name is empty");
}

#[test]
fn configuration_file_drops_the_data_directory_only_after_a_first_start_without_it() {
    let cluster = Cluster::new(1);
    let member = |variable: &[(&str, &str)]| {
        let mut command = clean_command(binary());
        command.arg(config_file(&cluster, "")).envs(variable.iter().copied());
        command.current_dir(cluster.dir());
        Process::start(command, &cluster.dir().join(format!("log{}", variable.len())))
    };
    let variable = [("ETCD_DATA_DIR", "elsewhere")];
    let mut refused = member(&variable);
    assert_eq!(refused.wait().code(), Some(1));
    assert!(refused.log().contains(r#"data-dir: "elsewhere""#), "{}", refused.log());
    for variable in [&[][..], &variable] {
        member(variable).await_log("ready to serve client requests");
    }
}

#[test]
fn misspelt_variable_that_restricts_access_is_refused() {
    let cluster = Cluster::new(1);
    let mut command = cluster.command(0);
    command.env("ETCD_CLIENT_CERT_AUHT", "true");
    let mut member = Process::start(command, &cluster.dir().join("log"));
    assert_eq!(member.wait().code(), Some(1));
    assert!(member.log().contains("rename it to ETCD_CLIENT_CERT_AUTH"), "{}", member.log());
}

#[test]
fn proxy_enforces_its_own_restrictions() {
    let cluster = Cluster::started(1);
    let list = format!("-initial-cluster={}", cluster.initial_cluster());
    let proxy =
        Proxy::started(&["-proxy=on", &list, "-enable-v2=false", "-enable-grpc-gateway=false"]);
    let range = cluster.client.post_json(&proxy.url("/v3/kv/range"), r#"{"key": "aw=="}"#);
    assert_eq!(range.expect("the proxy responds").status, 404);
    assert_eq!(["/v2/keys/", "/v2/members"].map(|path| proxy.get(path).status), [404, 200]);
}

#[test]
fn role_that_would_ignore_a_restriction_is_refused() {
    let mut cluster = Cluster::new(1);
    let audit = format!("-audit-log={}", cluster.dir().join("audit").display());
    assert_start_is_refused(&cluster, &["-proxy=on", &audit], "a proxy writes no audit log");
    cluster.start_and_await_all();
    cluster.kill(0);
    assert_start_is_refused(&cluster, &["-proxy=readonly"], "belongs to a member");
}

#[test]
fn local_browser_is_refused_under_a_foreign_host_name() {
    let cluster = Cluster::started(1);
    for url in [cluster.url(0, "/v2/keys/"), format!("{}/members", cluster.peer_url(0))] {
        let status = |host: &str, agent: &str| {
            let headers = [("Host".into(), host.into()), ("User-Agent".into(), agent.into())];
            let response = cluster.client.request("GET", &url, &headers.into(), None);
            response.expect("the server responds").status
        };
        assert_eq!(status("page.test", "Mozilla/5.0"), 421, "{url}");
        assert_eq!([status("localhost", "Mozilla/5.0"), status("sidecar", "curl/8")], [200; 2]);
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
fn v3_auth_closes_the_v2_keys_to_all_but_root() {
    let cluster = Cluster::new(1).with_cheap_passwords().launch();
    cluster.put(0, "/k", "before");
    let watch = cluster.client.watch(&cluster.url(0, "/v2/keys/k?wait=true"));
    enable_auth(&cluster);
    let put = |auth| v2_request(&cluster, 0, auth, ("PUT", "/v2/keys/k", "value=v"));
    let refused = put(None);
    assert!(refused.status == 401 && refused.body.contains("-enable-v2"), "{refused:?}");
    assert_eq!(put(Some("Basic dTE6dTE=")).status, 401, "u1 is not root");
    assert_eq!(v2_request(&cluster, 0, None, ("GET", "/v2/keys/k?wait=true", "")).status, 401);
    assert_eq!(put(Some(ROOT)).status, 200);
    assert_eq!(watch.expect("the server responds").try_next_event(), None);
}

#[test]
fn password_beyond_72_bytes_is_refused_by_both_apis() {
    let cluster = Cluster::new(1).with_cheap_passwords().launch();
    for (len, is_accepted) in [(73, false), (72, true), (73, false)] {
        let password = "x".repeat(len);
        let v2 = json!({"user": "u", "password": password}).to_string();
        let v2 = v2_request(&cluster, 0, None, ("PUT", "/v2/auth/users/u", &v2));
        let has_user = cluster.post_v3(0, "auth/user/get", &json!({"name": "u"})).status == 200;
        let path = if has_user { "auth/user/changepw" } else { "auth/user/add" };
        let v3 = cluster.post_v3(0, path, &json!({"name": "u", "password": password}));
        for response in [v2, v3] {
            assert_eq!(response.status < 300, is_accepted, "{len}: {response:?}");
            assert_eq!(response.body.contains("72 bytes"), !is_accepted, "{len}: {response:?}");
        }
    }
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
