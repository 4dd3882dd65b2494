//! A starting member sends clients elsewhere, and a draining member finishes their calls, over every
//! transport. `routines.rs` tests whole operations.

use std::io::Write as _;
use std::net::{Shutdown, TcpListener};
use std::process::Command;
use std::thread;
use std::time::Duration;

use quorate_core::api::v3::{RpcMethod, RpcRequest};
use serde_json::json;

use crate::support::address::unique_address;
use crate::support::binary;
use crate::support::certificates::TestCa;
use crate::support::cluster::{Cluster, clean_command};
use crate::support::grpc::GrpcClient;
use crate::support::membership::{add, join};
use crate::support::process::{Process, Signal};
use crate::support::raw;
use crate::support::service_manager::MockSystemd;
use crate::support::wait::{wait_for, wait_until};

const PUT: &str = r#"{"key":"aw==","value":"dg=="}"#;
const CUT_OFF: usize = 2;

/// The command of a member whose peer certificate is from the CA `good` or `bad`.
fn member_command(cluster: &Cluster, member: usize, issuer: &str) -> Command {
    let mut command = cluster.command(member);
    command.current_dir(cluster.dir()).args(["-initial-cluster", &cluster.initial_cluster()]);
    command.args(["-peer-client-cert-auth", "-peer-trusted-ca-file=good.ca"]);
    command.arg(format!("-peer-cert-file={issuer}.pem"));
    command.arg(format!("-peer-key-file={issuer}.key"));
    command
}

/// Three members. One has restarted with a certificate that its peers reject, and refuses calls.
fn cluster_with_cut_off_member() -> Cluster {
    let mut cluster = Cluster::new(3).with_peer_https();
    for name in ["good", "bad"] {
        let ca = TestCa::new(name);
        ca.write(&cluster.dir().join(format!("{name}.ca")));
        ca.issue(&[cluster.host()]).write(cluster.dir(), name);
    }
    for member in 0..3 {
        cluster.start_with(member, member_command(&cluster, member, "good"));
    }
    cluster.await_ready();
    assert!(cluster.terminate(CUT_OFF).success());
    cluster.start_with(CUT_OFF, member_command(&cluster, CUT_OFF, "bad"));
    cluster.await_log(CUT_OFF, "no quorum: ");
    cluster
}

/// The command of a gateway or a proxy for the cut-off member and a healthy one, and its URL.
fn relay(cluster: &Cluster, kind: &str) -> (Command, String) {
    let address = format!("{}:23790", unique_address());
    let endpoints = [CUT_OFF, 0].map(|member| cluster.url(member, "")).join(",");
    let mut command = clean_command(binary());
    command.args([kind, "start", "--listen-addr", &address, "--endpoints", &endpoints]);
    (command, format!("http://{address}"))
}

/// A proxy that tries the cut-off member first. Each proxy draws its own order.
fn unlucky_proxy(cluster: &Cluster) -> (Process, String) {
    wait_for("a proxy prefers the cut-off member", || {
        let (command, url) = relay(cluster, "grpc-proxy");
        let proxy = Process::start(command, &cluster.dir().join("proxy.log"));
        let routes = wait_for("the proxy has endpoints", || {
            let routes = cluster.client.get(&format!("{url}/v2/config/local/proxy")).ok();
            routes.filter(|routes| routes.status == 200 && routes.at("/endpoints/0").is_string())
        });
        (routes.at("/endpoints/0") == cluster.url(CUT_OFF, "")).then_some((proxy, url))
    })
}

fn request(method: RpcMethod, json: &str) -> RpcRequest {
    RpcRequest::from_json(method, json.as_bytes()).expect("a valid request")
}

async fn grpc_put(url: &str, json: &str) -> Result<(), String> {
    GrpcClient::connect_like_grpc(url).await?.call(&request(RpcMethod::Put, json)).await.map(drop)
}

/// Whether a call has been excluded by a GOAWAY.
fn is_sent_away(error: &str) -> bool {
    error.contains("connection error received: not a result of an error")
}

#[tokio::test]
#[ignore = "slow"]
async fn cut_off_member_sends_clients_to_the_others() {
    let cluster = cluster_with_cut_off_member();
    let (client, url) = (&cluster.client, cluster.url(CUT_OFF, ""));
    let hasty = client.with_other_timeout(Duration::from_millis(700));
    assert!(hasty.get(&format!("{url}/version")).is_err(), "a balancer's check fails");
    assert!(hasty.put(&format!("{url}/v2/keys/k"), "value=v").is_err(), "the timeout moves it on");
    let ask = |path, body: &str| {
        client
            .post_bytes(
                &format!("{url}{path}"),
                &[("Prefer".into(), "wait=0".into())].into(),
                body.as_bytes(),
            )
            .unwrap()
    };
    for (response, status) in [(ask("/v3/kv/put", PUT), 503), (ask("/v2/keys/k", ""), 500)] {
        assert_eq!((response.status, response.header("retry-after")), (status, Some("1")));
        assert!(response.body.contains("has not yet reached a quorum"), "{response:?}");
    }
    let grpc = GrpcClient::connect_and_ping(&url).await.unwrap();
    grpc.call(&request(RpcMethod::Status, "{}")).await.unwrap();
    let refusal = grpc.call(&request(RpcMethod::Put, PUT)).await.unwrap_err();
    assert!(is_sent_away(&refusal) && refusal.contains("not yet reached a quorum"), "{refusal}");
    let statuses = ["/livez", "/metrics", "/health"].map(|it| cluster.get(CUT_OFF, it).status);
    assert_eq!(statuses, [200, 200, 503]);

    // The gateway takes its endpoints in turn.
    let (command, url) = relay(&cluster, "gateway");
    let mut gateway = Process::start(command, &cluster.dir().join("gateway.log"));
    gateway.await_log("ready to proxy client requests");
    let reset = grpc_put(&url, PUT).await.unwrap_err();
    assert!(is_sent_away(&reset), "{reset}");
    grpc_put(&url, PUT).await.unwrap();

    // These bodies span many frames and reads.
    let value = "AAAA".repeat(100_000);
    let large = json!({"key": "aw==", "value": value}).to_string();
    let (_proxy, url) = unlucky_proxy(&cluster);
    grpc_put(&url, &large).await.unwrap();
    let (_proxy, url) = unlucky_proxy(&cluster);
    client.post_json(&format!("{url}/v3/kv/put"), &large).unwrap().ok();
    let (_proxy, url) = unlucky_proxy(&cluster);
    assert_eq!(client.put(&format!("{url}/v2/keys/k"), "value=v").unwrap().status, 201);

    let stored = cluster.post_v3(0, "kv/range", &json!({"key": "aw=="})).at("/kvs/0");
    assert!(stored["value"] == value, "the proxy has changed the value");
    assert_eq!(stored["version"], "3", "only the acknowledged puts are applied");
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_wait_at_a_founder_until_their_clients_give_up() {
    let mut cluster = Cluster::new(2).with_flags(&["-election-timeout=20000"]);
    cluster.start(0);
    cluster.await_log(0, "onnection refused");
    let (url, put) = (cluster.url(0, ""), request(RpcMethod::Put, PUT));
    let mut abandoned = raw::connect(&url);
    abandoned.write_all(b"PUT /v2/keys/stale?value=v HTTP/1.1\r\nHost: h\r\n\r\n").unwrap();
    let client = GrpcClient::connect_like_grpc(&url).await.unwrap();
    let mut patient = client.start(&put).await.unwrap();
    patient.send_bytes(bytes::Bytes::new(), true);

    let error = client.with_metadata(&[("grpc-timeout", "1S")]).call(&put).await.unwrap_err();
    assert!(error.contains("is still waiting to form a cluster"), "{error}");
    abandoned.shutdown(Shutdown::Write).unwrap();

    cluster.start(1);
    patient.next().await.unwrap();
    assert_eq!(raw::status(&raw::read_to_end(abandoned)), Some(500));
    assert_eq!(cluster.get_quorum(0, "/stale").status, 404);
    assert_eq!(cluster.post_v3(0, "kv/range", &json!({"key": "aw=="})).at("/kvs/0/version"), "1");
}

#[test]
#[ignore = "slow"]
fn silent_peer_allows_readiness_only_in_a_cluster_that_is_declared_new() {
    for (flag, is_ready) in [
        ("-initial-cluster-state=new", true),
        ("-initial-cluster-state=auto", false),
        ("-auto-join", false),
        // The state is omitted.
        ("-auto-join=false", false),
    ] {
        let mut cluster = Cluster::new(2);
        let silent = TcpListener::bind(cluster.peer_address(1)).unwrap();
        let systemd = MockSystemd::bind(&cluster.dir().join("notify"));
        let mut command = cluster.command(0);
        systemd.attach(command.args(["-initial-cluster", &cluster.initial_cluster(), flag]));
        cluster.start_with(0, command);
        let mut messages = String::new();
        while !messages.contains("no response") {
            messages += &systemd.recv();
        }
        assert_eq!(messages.contains("READY=1"), is_ready, "{flag}: {messages}");
        if !is_ready {
            drop(silent);
            systemd.recv_containing("READY=1");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn drain_waits_for_a_call_beyond_the_election_timeout() {
    let mut cluster =
        Cluster::new(1).with_flags(&["-election-timeout=100", "-heartbeat-interval=10"]).launch();
    let client = GrpcClient::connect(&cluster.url(0, ""), "").await.unwrap();
    let (mut slow, put) =
        (client.open(RpcMethod::Put).await.unwrap(), request(RpcMethod::Put, PUT));
    // The response to a later call shows that the member has accepted the first.
    client.call(&put).await.unwrap();
    cluster.process(0).signal(Signal::TERM);
    tokio::time::sleep(Duration::from_millis(500)).await;
    slow.send(&put);
    slow.send_bytes(bytes::Bytes::new(), true);
    slow.next().await.unwrap();
    assert!(cluster.process(0).wait().success());
}

#[test]
fn first_write_at_an_added_member_waits_for_its_promotion() {
    let mut cluster = Cluster::new(2).with_long_timeouts();
    cluster.start_with_args(0, &["-initial-cluster", &cluster.peer_list(&[0])]);
    cluster.await_member(0);
    add(&cluster, 0, 1);
    join(&mut cluster, 1, &[0, 1]);
    let url = cluster.url(1, "/v3/kv/put");
    wait_for("the port is open", || cluster.client.post_json(&url, PUT).ok()).ok();
}

#[test]
#[ignore = "slow"]
fn rebuilt_member_with_a_bad_certificate_does_not_pass_for_a_founder() {
    let mut cluster = cluster_with_cut_off_member();
    cluster.kill(CUT_OFF);
    std::fs::remove_dir_all(cluster.data_dir(CUT_OFF)).unwrap();
    let systemd = MockSystemd::bind(&cluster.dir().join("notify"));
    let mut command = member_command(&cluster, CUT_OFF, "bad");
    systemd.attach(&mut command);
    cluster.start_with(CUT_OFF, command);
    let status = systemd.recv_containing("certificate");
    assert!(!status.contains("READY=1"), "{status}");
}

#[test]
fn draining_member_fails_its_probes_and_finishes_its_writes() {
    let mut cluster = Cluster::new(2).with_flags(&["-election-timeout=10000"]).launch();
    let leader = cluster.leader();
    let follower = 1 - leader;
    cluster.post_v3(follower, "kv/put", &json!({"key": "aw=="})).ok();
    cluster.process(leader).signal(Signal::STOP);
    let (client, url) = (cluster.client.clone(), cluster.url(follower, ""));
    thread::scope(|scope| {
        let writes = [
            scope.spawn(|| client.post_json(&format!("{url}/v3/kv/put"), PUT)),
            scope.spawn(|| client.put(&format!("{url}/v2/keys/k"), "value=v")),
        ];
        wait_until("both writes wait for the leader", || {
            cluster.metric(follower, "etcd_server_proposals_pending") == Some(2.0)
        });
        cluster.process(follower).signal(Signal::TERM);
        wait_until("the member drains", || {
            cluster.get(follower, "/readyz/serializable_read").status == 503
        });
        let statuses = ["/health", "/readyz", "/livez"].map(|it| cluster.get(follower, it).status);
        cluster.process(leader).signal(Signal::CONT);
        assert_eq!(statuses, [503, 503, 200]);
        for write in writes {
            write.join().unwrap().unwrap().ok();
        }
    });
    assert!(cluster.process(follower).wait().success());
}
