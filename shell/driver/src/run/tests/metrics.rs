//! Tests the metrics of gRPC calls.

use http_body_util::BodyExt as _;
use hyper::client::conn::http2::SendRequest;
use quorate_core::api::v3::{RpcMethod, RpcResponse};

use super::v3::{
    ResponseReader, call, connect, framed, put, range, send_with, start_listening, watch,
};
use crate::http::ClientBody;

async fn metrics(client: &mut SendRequest<ClientBody>) -> String {
    let request =
        hyper::Request::get("http://node/metrics").body(ClientBody::Full("".into())).unwrap();
    let body = client.send_request(request).await.unwrap().into_body();
    String::from_utf8(body.collect().await.unwrap().to_bytes().to_vec()).unwrap()
}

fn labels(kind: &str, service: &str, method: &str) -> String {
    format!("grpc_method=\"{method}\",grpc_service=\"{service}\",grpc_type=\"{kind}\"")
}

#[tokio::test(start_paused = true)]
async fn calls_are_counted_by_method_and_outcome() {
    let running = start_listening().await;
    let mut client = connect(&running).await;
    call(&mut client, put("a", vec![7; 5000])).await.unwrap();
    call(&mut client, range("a", "")).await.unwrap();
    call(&mut client, range("", "")).await.unwrap_err();
    let (requests, body) = ClientBody::channel();
    assert!(requests.send(framed(&watch("a"))).await);
    let response = send_with(&mut client, RpcMethod::Watch.path(), &[], body).await;
    let mut responses = ResponseReader::new(RpcMethod::Watch, response);
    assert!(matches!(responses.next().await, Some(RpcResponse::Watch(message)) if message.created));

    let ranges = labels("unary", "etcdserverpb.KV", "Range");
    let watches = labels("bidi_stream", "etcdserverpb.Watch", "Watch");
    let by_version = "etcd_server_client_requests_total{client_api_version=\"unknown\",type=";
    let text = metrics(&mut client).await;
    let value = |name: &str| {
        let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        line.map(|value| value.parse::<f64>().unwrap())
    };
    for (name, expected) in [
        (format!("grpc_server_started_total{{{ranges}}}"), 2.0),
        (format!("grpc_server_handled_total{{grpc_code=\"OK\",{ranges}}}"), 1.0),
        (format!("grpc_server_handled_total{{grpc_code=\"InvalidArgument\",{ranges}}}"), 1.0),
        (format!("grpc_server_handling_seconds_count{{{ranges}}}"), 2.0),
        (format!("grpc_server_started_total{{{watches}}}"), 1.0),
        (format!("grpc_server_handled_total{{grpc_code=\"OK\",{watches}}}"), 0.0),
        (format!("grpc_server_msg_received_total{{{watches}}}"), 1.0),
        (format!("grpc_server_msg_sent_total{{{watches}}}"), 1.0),
        ("etcd_debugging_mvcc_watcher_total".to_owned(), 1.0),
        ("etcd_debugging_mvcc_watch_stream_total".to_owned(), 1.0),
        ("etcd_mvcc_range_total".to_owned(), 1.0),
        (format!("{by_version}\"unary\"}}"), 3.0),
        (format!("{by_version}\"stream\"}}"), 1.0),
    ] {
        assert_eq!(value(&name), Some(expected), "{name}\n{text}");
    }
    for direction in ["received", "sent"] {
        let bytes = value(&format!("etcd_network_client_grpc_{direction}_bytes_total")).unwrap();
        assert!((5000.0..6000.0).contains(&bytes), "{direction} {bytes}");
    }

    drop((requests, responses));
    let canceled = format!("grpc_server_handled_total{{grpc_code=\"Canceled\",{watches}}} 1");
    while !metrics(&mut client).await.contains(&canceled) {
        tokio::task::yield_now().await;
    }
    assert!(metrics(&mut client).await.contains("etcd_debugging_mvcc_watcher_total 0"));
}
