//! Tests that a proxy forwards the v3 API, sends a call to at most one member, and lets no write
//! through if it is read-only.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use quorate_core::api::v3::{RpcMethod, RpcRequest, RpcResponse};

use crate::support::cluster::Cluster;
use crate::support::grpc::{GrpcClient, frame};
use crate::support::proxy::{Proxy, listener};
use crate::support::raw;
use crate::v3::gateway::WebSocket;

const RANGE: &str = r#"{"key":"aw=="}"#;
const PUT: &str = r#"{"key":"aw==","value":"dg=="}"#;
const WATCH: &str = r#"{"create_request":{"key":"aw=="}}"#;

fn start_proxy(cluster: &Cluster, mode: &str) -> Proxy {
    let list = cluster.initial_cluster();
    let flags = ["-proxy", mode, "-initial-cluster", &list, "-proxy-dial-timeout=30000"];
    let mut proxy = Proxy::started(&[&flags[..], &["-proxy-refresh-interval=100"]].concat());
    proxy.await_endpoints(cluster.size());
    proxy
}

fn request(method: RpcMethod, json: &str) -> RpcRequest {
    RpcRequest::from_json(method, json.as_bytes()).expect("a valid request")
}

async fn connect(url: &str) -> GrpcClient {
    GrpcClient::connect(url, "").await.expect("the proxy accepts a connection")
}

#[tokio::test]
async fn proxy_forwards_grpc_while_another_stream_is_not_read() {
    let cluster = Cluster::started(1);
    let proxy = start_proxy(&cluster, "on");
    let client = connect(&proxy.url("")).await;
    let mut watch = client.start(&request(RpcMethod::Watch, WATCH)).await.expect("a call");
    assert!(matches!(watch.next().await, Ok(RpcResponse::Watch(it)) if it.created));

    // Each value exceeds the flow-control windows of both connections' responses.
    let value = "AAAA".repeat(400_000);
    let put = request(RpcMethod::Put, &format!(r#"{{"key":"aw==","value":"{value}"}}"#));
    for _ in 0..3 {
        client.call(&put).await.expect("the stalled watch blocks no other call");
    }
    let mut events = 0;
    while events < 3 {
        let Ok(RpcResponse::Watch(response)) = watch.next().await else { panic!("no event") };
        events += response.events.len();
    }
    // The stream still carries requests.
    watch.send(&request(RpcMethod::Watch, WATCH));
    assert!(matches!(watch.next().await, Ok(RpcResponse::Watch(it)) if it.created));

    let mut range = client.start(&request(RpcMethod::Range, RANGE)).await.expect("a call");
    range.send_bytes(Bytes::new(), true);
    assert!(matches!(range.next().await, Ok(RpcResponse::Range(it)) if it.kvs[0].version == 3));
    assert_eq!(range.next().await.map(drop), Err("0 ".to_owned()), "the trailers arrive");
    let failed = client.call(&request(RpcMethod::Range, "{}")).await.map(drop);
    assert_eq!(failed, Err("3 etcdserver: key is not provided".to_owned()));
}

#[test]
fn proxy_keeps_each_json_message_in_one_chunk() {
    let cluster = Cluster::started(1);
    let proxy = start_proxy(&cluster, "on");
    let mut stream = raw::connect(&proxy.url(""));
    let length = WATCH.len();
    write!(
        stream,
        "POST /v3/watch HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: {length}\r\n\r\n{WATCH}"
    )
    .unwrap();
    let mut reader = BufReader::new(stream);
    reader.by_ref().lines().find(|line| line.as_ref().unwrap().is_empty());
    let mut next_message = || {
        let size = reader.by_ref().lines().next().unwrap().unwrap();
        let mut chunk = vec![0; usize::from_str_radix(&size, 16).unwrap() + "\r\n".len()];
        reader.read_exact(&mut chunk).unwrap();
        serde_json::from_slice::<serde_json::Value>(&chunk).expect("the chunk is one message")
    };
    assert_eq!(next_message()["result"]["created"], true);
    for size in [1, 2000, 200_000, 1] {
        let value = "AAAA".repeat(size);
        cluster.post_v3(0, "kv/put", &serde_json::json!({"key": "aw==", "value": value})).ok();
        assert_eq!(next_message()["result"]["events"][0]["kv"]["value"], value);
    }
}

#[test]
fn proxy_forwards_websockets() {
    let cluster = Cluster::started(1);
    let proxy = start_proxy(&cluster, "on");
    let (mut socket, head) = WebSocket::open_at(&proxy.url(""), "/v3/watch", "");
    assert!(
        head.starts_with("HTTP/1.1 101") && head.contains("s3pPLMBiTxaQ9kYGzzhZRbK+xOo="),
        "{head}"
    );
    for _ in 0..2 {
        socket.send(1, WATCH);
        assert_eq!(socket.message()["result"]["created"], true);
    }
    cluster.client.post_json(&proxy.url("/v3/kv/put"), PUT).expect("a response").ok();
    assert_eq!(socket.message()["result"]["events"][0]["kv"]["value"], "dg==");
}

#[tokio::test]
async fn readonly_proxy_lets_no_v3_write_through() {
    let cluster = Cluster::started(1);
    let proxy = start_proxy(&cluster, "readonly");
    let client = connect(&proxy.url("")).await;
    let post = |path: &str, body: &str| {
        cluster.client.post_json(&proxy.url(&format!("/v3/{path}")), body).expect("a response")
    };
    let read_txn = format!(r#"{{"success":[{{"request_range":{RANGE}}}]}}"#);
    let write_txn = format!(r#"{{"success":[{{"request_put":{PUT}}}]}}"#);
    let nested_txn = format!(r#"{{"success":[{{"request_txn":{write_txn}}}]}}"#);
    for (method, path, json, is_read) in [
        (RpcMethod::Range, "kv/range", RANGE, true),
        (RpcMethod::Txn, "kv/txn", &read_txn, true),
        (RpcMethod::Alarm, "maintenance/alarm", "{}", true),
        (RpcMethod::Put, "kv/put", PUT, false),
        (RpcMethod::Txn, "kv/txn", &write_txn, false),
        (RpcMethod::Txn, "kv/txn", &nested_txn, false),
        (
            RpcMethod::Alarm,
            "maintenance/alarm",
            r#"{"action":"ACTIVATE","alarm":"NOSPACE"}"#,
            false,
        ),
        (RpcMethod::LeaseGrant, "lease/grant", r#"{"TTL":60}"#, false),
        (RpcMethod::Lock, "lock/lock", r#"{"name":"aw=="}"#, false),
    ] {
        let refusal = client.call(&request(method, json)).await.err();
        let expected = "12 proxy: this proxy is read-only (-proxy readonly)";
        assert_eq!(refusal.as_deref(), (!is_read).then_some(expected), "{json}");
        assert_eq!(post(path, json).status, if is_read { 200 } else { 501 }, "{json}");
    }
    // Only the checked message is forwarded, and not one that follows it.
    let mut call = client.start(&request(RpcMethod::Txn, &read_txn)).await.expect("a call");
    call.send_bytes(frame(&request(RpcMethod::Txn, &write_txn).encode()), true);
    assert!(call.next().await.is_ok());
    post("kv/txn", &format!("{read_txn}{write_txn}")).ok();

    let upgrade = |path| WebSocket::open_at(&proxy.url(""), path, "").1;
    assert!(upgrade("/v3/watch").starts_with("HTTP/1.1 101"));
    assert!(upgrade("/v3/lease/keepalive").starts_with("HTTP/1.1 501"));
    assert_eq!(post("kv/range", RANGE).at("/header/revision"), "1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn call_that_reached_a_member_is_not_sent_to_another() {
    // The member advertises two servers that drop the connection at the first call, and a closed port.
    let calls = Arc::new(AtomicUsize::new(0));
    let mut urls = vec![listener().1];
    for (listener, url) in [listener(), listener()] {
        listener.set_nonblocking(true).expect("a socket");
        let listener = tokio::net::TcpListener::from_std(listener).expect("a socket");
        let calls = Arc::clone(&calls);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let mut connection = h2::server::handshake(stream).await.expect("HTTP/2");
                calls.fetch_add(connection.accept().await.iter().len(), Ordering::SeqCst);
            }
        });
        urls.push(url);
    }
    let cluster = Cluster::new(1).with_flags(&["-advertise-client-urls", &urls.join(",")]).launch();
    let proxy = start_proxy(&cluster, "on");
    let client = connect(&proxy.url("")).await;
    for sent in 1..=3 {
        let error = client.call(&request(RpcMethod::Put, PUT)).await.expect_err("no response");
        assert!(error.starts_with("14 ") && error.contains("may have taken effect"), "{error}");
        assert_eq!(calls.load(Ordering::SeqCst), sent);
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn client_connection_moves_on_when_its_member_dies() {
    let mut cluster = Cluster::started(3);
    let proxy = start_proxy(&cluster, "on");
    let client = connect(&proxy.url("")).await;
    let mut watch = client.start(&request(RpcMethod::Watch, WATCH)).await.expect("a call");
    let Ok(RpcResponse::Watch(created)) = watch.next().await else { panic!("no watch") };
    let id = created.header.expect("a header").member_id.to_string();
    let id_of = |member| {
        let status = cluster.client.post_json(&cluster.url(member, "/v3/maintenance/status"), "{}");
        status.expect("a response").at("/header/member_id")
    };
    let member = (0..3).find(|member| id_of(*member) == id).expect("a member has that ID");
    cluster.kill(member);
    assert!(watch.next().await.is_err_and(|status| status.starts_with("14 ")));
    let read = request(RpcMethod::Range, r#"{"key":"aw==","serializable":true}"#);
    client.call(&read).await.expect("another member responds");
}
