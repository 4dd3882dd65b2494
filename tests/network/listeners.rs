//! Tests the ways to listen: Unix sockets, both schemes on one port, and separate ports for HTTP.

use std::fs;
use std::io::{Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::Command;

use quorate_core::api::v3::RpcRequest;
use quorate_core::proto::kv::RangeRequest;

use crate::storage::backup::backup;
use crate::support::QUORATE;
use crate::support::certificates::TestCa;
use crate::support::client::Client;
use crate::support::cluster::{Cluster, name};
use crate::support::grpc::GrpcClient;
use crate::support::refusal::run;
use crate::support::wait::{wait_for, wait_until};

/// Whether a GET on a Unix socket succeeds.
fn serves(socket: &Path, path: &str) -> bool {
    let mut response = String::new();
    let sent = UnixStream::connect(socket).and_then(|mut stream| {
        write!(stream, "GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")?;
        stream.read_to_string(&mut response)
    });
    sent.is_ok() && response.starts_with("HTTP/1.1 200")
}

#[test]
#[ignore = "slow"]
fn cluster_forms_on_unix_sockets_and_replaces_stale_ones() {
    let mut cluster = Cluster::new(2).with_flags(&["-peer-auto-tls"]);
    let dir = cluster.dir().to_owned();
    let socket = |member| dir.join(format!("{}.sock", name(member)));
    let start = |cluster: &mut Cluster, member| {
        let peer = format!("unixs://{}:2380", name(member));
        let client = format!("unix://{}", socket(member).display());
        let mut command = cluster.command(member);
        command
            .current_dir(&dir)
            .args(["-listen-peer-urls", &peer, "-initial-advertise-peer-urls", &peer])
            .args(["-initial-cluster", "infra0=unixs://infra0:2380,infra1=unixs://infra1:2380"])
            .args(["-listen-client-urls", &client, "-advertise-client-urls", &client])
            .args(["-listen-metrics-urls", &format!("unix://metrics:{member}")]);
        cluster.start_with(member, command);
    };
    let await_quorum = || wait_until("a quorum", || serves(&socket(1), "/v2/keys?quorum=true"));
    start(&mut cluster, 0);
    start(&mut cluster, 1);
    await_quorum();
    assert!(serves(&dir.join("metrics:1"), "/metrics"));
    let fixture = cluster.data_dir(1).join("fixtures/peer/cert.pem");
    let certificate = fs::read(&fixture).expect("the certificate is saved");

    cluster.kill(1);
    assert!(socket(1).exists());
    start(&mut cluster, 1);
    await_quorum();
    assert_eq!(fs::read(&fixture).ok(), Some(certificate));

    let endpoint = format!("unix://{}", socket(1).display());
    let output = backup(&endpoint, &dir.join("backup"), &[]);
    assert!(output.status.success(), "{output:?}");

    let mut ctl = Command::new(QUORATE);
    ctl.args(["ctl", "--timeout=20s", "--total-timeout=30s"]);
    let output = ctl.args(["--endpoints", &endpoint, "set", "/a", "1"]).output();
    assert!(output.as_ref().is_ok_and(|output| output.stdout == b"1\n"), "{output:?}");

    assert!(cluster.terminate(1).success());
    assert!(!socket(1).exists() && !dir.join("infra1:2380").exists());
}

#[test]
fn socket_is_refused_as_peer_url_in_a_cluster_on_tcp() {
    let cluster = Cluster::started(1);
    let add = |path, body| cluster.client.post_json(&cluster.url(0, path), body).expect("a reply");
    assert_eq!(add("/v2/members", r#"{"peerURLs":["unix://a:1"]}"#).status, 400);
    assert_eq!(add("/v3/cluster/member/add", r#"{"peerURLs":["unix://a:1"]}"#).status, 400);
}

#[test]
fn one_port_serves_both_schemes_only_if_both_are_listed() {
    let mut cluster = Cluster::new(1);
    let ca = TestCa::new("clients");
    ca.issue(&[cluster.host()]).write(cluster.dir(), "member");
    let plain = cluster.url(0, "");
    let shared = plain.replace("http:", "https:");
    let strict = format!("https://{}:9379", cluster.host());
    let mut command = cluster.command(0);
    command.current_dir(cluster.dir()).args(["-cert-file=member.pem", "-key-file=member.key"]);
    command.arg(format!("-listen-client-urls={plain},{shared},{strict}"));
    cluster.start_with(0, command);
    cluster.await_ready();
    let client = Client::with_tls(&ca, None);
    let status = |url: &str| client.get(&format!("{url}/version")).expect("a response").status;
    let refused = strict.replace("https:", "http:");
    assert_eq!([&plain, &shared, &strict, &refused].map(|url| status(url)), [200, 200, 200, 400]);
}

#[tokio::test]
async fn http_urls_take_all_http_from_the_client_urls() {
    let mut cluster = Cluster::new(1);
    let (grpc, http) = (cluster.url(0, ""), format!("http://{}:9379", cluster.host()));
    cluster.start_with_args(0, &["-listen-client-http-urls", &http]);
    let range =
        |url: &str| cluster.client.post_json(&format!("{url}/v3/kv/range"), r#"{"key":"YQ=="}"#);
    wait_for("the gateway serves", || range(&http).ok().filter(|reply| reply.status == 200));
    assert_eq!(range(&grpc).expect("a response").status, 421);

    let range = RpcRequest::Range(RangeRequest { key: "a".into(), ..RangeRequest::default() });
    let call = async |url| GrpcClient::connect(url, "").await?.call(&range).await.map(drop);
    assert_eq!(call(&grpc).await, Ok(()));
    assert!(call(&http).await.is_err_and(|status| status.starts_with("12 this port serves only")));
}

#[test]
fn peers_present_their_client_certificates() {
    let mut cluster = Cluster::new(2);
    // Members accept only clients from the one CA that they trust. They do not verify servers.
    let ca = TestCa::new("peers as clients");
    ca.write(&cluster.dir().join("ca.pem"));
    ca.issue(&[cluster.host()]).write(cluster.dir(), "client");
    let list = cluster.initial_cluster().replace("http:", "https:");
    for member in 0..2 {
        let url = cluster.peer_url(member).replace("http:", "https:");
        let mut command = cluster.command(member);
        command
            .current_dir(cluster.dir())
            .args(["-listen-peer-urls", &url, "-initial-advertise-peer-urls", &url])
            .args(["-initial-cluster", &list, "-peer-auto-tls", "-peer-client-cert-auth"])
            .args(["-peer-trusted-ca-file=ca.pem", "-peer-client-cert-file=client.pem"])
            .arg("-peer-client-key-file=client.key");
        cluster.start_with(member, command);
    }
    cluster.await_ready();
    cluster.put(0, "/a", "1");
}

#[test]
fn reuse_port_lets_two_members_share_a_port() {
    let mut cluster = Cluster::new(2).with_flags(&["-socket-reuse-port"]);
    let metrics = format!("-listen-metrics-urls=http://{}:9379", cluster.host());
    cluster = cluster.with_flags(&[&metrics]);
    cluster.start_and_await_all();
}

#[test]
#[ignore = "needs IPv6"]
fn link_local_address_without_zone_is_refused_with_a_remedy() {
    std::net::TcpListener::bind("[::1]:0").expect("this test needs IPv6: enable it on lo");
    let cluster = Cluster::new(1);
    let mut command = cluster.command(0);
    command.arg("-listen-metrics-urls=http://[fe80::1]:9379");
    let exit = run(command);
    assert!(exit.status == Some(1) && exit.output.contains("[fe80::1%25eth0]:9379"), "{exit:?}");
}
