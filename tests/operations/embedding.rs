//! `quorate::embed` runs real members in this process, and leaves nothing behind.

use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use quorate::embed::{Cluster, ClusterBuilder, MemberPorts};
use serde_json::{Value, json};

use crate::support::certificates::TestCa;
use crate::support::client::Client;
use crate::support::cluster::dir_contents;
use crate::support::v3_client::base64;
use crate::support::wait::wait_until;

/// Makes one v3 call, without a retry: a member that is said to serve must respond.
fn call(client: &Client, endpoint: &str, path: &str, body: &Value) -> Value {
    let response = client.post_json(&format!("{endpoint}/v3/{path}"), &body.to_string());
    response.expect("the member responds").ok().json()
}

fn put(endpoint: &str, key: &str) {
    call(&Client::new(), endpoint, "kv/put", &json!({"key": base64(key)}));
}

fn has_key(endpoint: &str, key: &str) -> bool {
    call(&Client::new(), endpoint, "kv/range", &json!({"key": base64(key)}))["count"] == "1"
}

fn address(endpoint: &str) -> &str {
    endpoint.split_once("://").expect("a URL").1
}

#[test]
fn every_member_serves_v3_at_once_and_nothing_is_left_after_a_drop() {
    for size in [1, 3] {
        let cluster = Cluster::start(size).unwrap();
        let (endpoints, dir) = (cluster.endpoints(), cluster.dir().to_owned());
        assert_eq!(endpoints.len(), size);
        for endpoint in &endpoints {
            put(endpoint, endpoint);
            assert!(has_key(&endpoints[0], endpoint));
        }
        let mut connection = TcpStream::connect(address(&endpoints[0])).unwrap();
        drop(cluster);
        assert!(!dir.exists());
        connection.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        let read = std::io::Read::read(&mut connection, &mut [0]).map_err(|error| error.kind());
        assert!(matches!(read, Ok(0) | Err(std::io::ErrorKind::ConnectionReset)), "{read:?}");
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn members_restart_with_their_data_inside_an_async_runtime() {
    let mut cluster = Cluster::start(3).unwrap();
    let endpoints = cluster.endpoints();
    cluster.stop(0).unwrap();
    assert!(TcpStream::connect(address(&endpoints[0])).is_err());
    put(&endpoints[1], "missed");
    for member in 0..3 {
        cluster.stop(member).unwrap();
    }
    // The first has no quorum, so its start must not wait for one.
    for member in 0..3 {
        cluster.restart(member).unwrap();
    }
    cluster.restart(1).unwrap();
    assert_eq!(cluster.endpoints(), endpoints);
    assert!(endpoints.iter().all(|endpoint| has_key(endpoint, "missed")));
}

#[test]
fn stopped_member_keeps_its_port_from_other_sockets() {
    let mut cluster = Cluster::start(1).unwrap();
    cluster.stop(0).unwrap();
    // Without `SO_REUSEADDR`, a bind conflicts as the kernel's own choice of a port does.
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    let bound = socket.bind(address(&cluster.endpoints()[0]).parse().unwrap());
    assert_eq!(bound.unwrap_err().kind(), std::io::ErrorKind::AddrInUse);
}

#[test]
fn tls_flags_select_https() {
    let (ca, dir) = (TestCa::new("embedded"), tempfile::tempdir().unwrap());
    ca.issue(&["127.0.0.1"]).write(dir.path(), "member");
    let file = |name: &str| dir.path().join(name).display().to_string();
    let builder = ClusterBuilder::temporary(2)
        .flag("cert-file", &file("member.pem"))
        .flag("--key-file", &file("member.key"))
        .flag("peer-auto-tls", "true");
    let cluster = builder.start().unwrap();
    let client = Client::with_tls(&ca, None);
    let list = call(&client, &cluster.endpoints()[1], "cluster/member/list", &json!({}));
    for kind in ["peerURLs", "clientURLs"] {
        assert!(list["members"][0][kind][0].as_str().unwrap().starts_with("https://"), "{list}");
    }
}

#[test]
fn mistakes_are_errors_that_name_their_cause() {
    let busy = TcpListener::bind("127.0.0.1:0").unwrap();
    let (port, dir) = (busy.local_addr().unwrap().port(), tempfile::tempdir().unwrap());
    let one = || ClusterBuilder::temporary(1);
    for (builder, cause) in [
        (ClusterBuilder::temporary(0), "at least one member"),
        (one().flag("max-txn-op", "1"), "max-txn-ops"),
        (one().flag("election-timeout", "soon"), "election-timeout"),
        (one().flag("data-dir", "data"), "sets -data-dir itself"),
        (one().flag("version", "true"), "cannot start a cluster"),
        (one().flag("root-password-file", "/nowhere/password"), "/nowhere/password"),
        (one().flag("audit-log", "/nowhere/audit"), "/nowhere/audit"),
        (ClusterBuilder::temporary(3).start_timeout(Duration::ZERO), "does not serve after"),
        (ClusterBuilder::persistent(dir.path(), &[MemberPorts::new(1, port)]), "member 0: listen"),
    ] {
        let error = builder.start().unwrap_err().to_string();
        assert!(error.contains(cause), "{cause}: {error}");
    }
    let error = Cluster::start(1).unwrap().restart(1).unwrap_err().to_string();
    assert!(error.contains("there is no member 1"), "{error}");
}

#[test]
fn removed_member_cannot_restart_and_does_not_block_the_others() {
    let mut cluster = Cluster::start(3).unwrap();
    let (endpoints, client) = (cluster.endpoints(), Client::new());
    let status = call(&client, &endpoints[2], "maintenance/status", &json!({}));
    let removal = json!({"ID": status["header"]["member_id"]}).to_string();
    wait_until("the member is removed", || {
        let url = format!("{}/v3/cluster/member/remove", endpoints[0]);
        client.post_json(&url, &removal).is_ok_and(|response| response.status == 200)
    });
    let error = cluster.restart(2).unwrap_err().to_string();
    assert!(error.contains("member 2: it was removed"), "{error}");
    cluster.restart(0).unwrap();
    put(&endpoints[0], "key");
}

#[test]
fn member_needs_a_few_mib_of_disk_and_still_takes_large_values() {
    let mut cluster = Cluster::start(1).unwrap();
    cluster.stop(0).unwrap();
    let bytes: usize = dir_contents(cluster.dir()).iter().map(|(_, content)| content.len()).sum();
    assert!(bytes < 3 << 20, "{bytes}");
    cluster.restart(0).unwrap();
    let large = json!({"key": base64("large"), "value": "AAAA".repeat(500_000)});
    for _ in 0..2 {
        call(&Client::new(), &cluster.endpoints()[0], "kv/put", &large);
    }
}
