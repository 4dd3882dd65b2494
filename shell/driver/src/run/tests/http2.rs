//! Tests HTTP/2 timeouts and flow control, and clients that do not read their responses.

use std::time::Duration;

use bytes::Bytes;
use quorate_core::api::v3::{RpcMethod, RpcRequest, RpcResponse};
use quorate_core::config::{ClientLimits, Resources};
use quorate_core::proto::health::{HealthCheckRequest, ServingStatus, WATCH_PATH};
use quorate_core::proto::lease::LeaseGrantRequest;
use quorate_core::proto::lock::LockRequest;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
use tokio::time::{Instant, sleep, timeout};

use super::script::{RunningNode, Script, client_port, start};
use super::v3::{
    ResponseReader, call, call_with, connect, framed, put, range, send_with, start_listening, watch,
};
use crate::http::ClientBody;
use crate::testing::Network;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
const DAY: Duration = Duration::from_secs(86_400);

async fn send_raw(running: &RunningNode, bytes: &[u8]) -> DuplexStream {
    let mut stream = running.platform.dial(client_port(0)).await;
    stream.write_all(bytes).await.unwrap();
    stream
}

/// Returns all that the member sends, and the simulated seconds until it closes the connection.
async fn read_to_end(mut stream: DuplexStream) -> (Vec<u8>, u64) {
    let started = Instant::now();
    let mut bytes = Vec::new();
    timeout(DAY, stream.read_to_end(&mut bytes)).await.expect("the connection closes").unwrap();
    (bytes, started.elapsed().as_secs())
}

async fn reserved_bytes(running: &RunningNode) -> usize {
    let (text, _) = read_to_end(send_raw(running, b"GET /metrics HTTP/1.0\r\n\r\n").await).await;
    let text = String::from_utf8(text).unwrap();
    let line = text.lines().find_map(|line| line.strip_prefix("quorate_client_memory_bytes "));
    line.unwrap().parse().unwrap()
}

fn open_watch() -> Vec<u8> {
    let path = RpcMethod::Watch.path().as_bytes();
    let head =
        [b"\x83\x86\x01\x01a\x04", &[path.len() as u8][..], path, b"\x0f\x10\x10application/grpc"];
    let head = head.concat();
    [PREFACE, &[0, 0, head.len() as u8, 1, 4, 0, 0, 0, 1], &head].concat()
}

#[tokio::test(start_paused = true)]
async fn silent_connections_are_closed_at_their_timeouts() {
    let running = start_listening().await;
    let limits = ClientLimits::default();
    let keepalive = Resources::default().keepalive.unwrap();
    let half_head = [&open_watch()[..], b"\0\0\x20\x01\x04\0\0\0\x03\x83"].concat();
    for (bytes, expected) in [
        (&PREFACE[..20], limits.head_timeout),
        (&half_head, limits.head_timeout),
        // The client gets a second to acknowledge GOAWAY.
        (PREFACE, limits.idle_timeout + Duration::from_secs(1)),
        (&open_watch(), keepalive.interval + keepalive.timeout),
    ] {
        let (_, seconds) = read_to_end(send_raw(&running, bytes).await).await;
        assert_eq!(seconds, expected.as_secs(), "{}", bytes.escape_ascii());
    }
}

#[tokio::test(start_paused = true)]
async fn quiet_watch_outlasts_many_pings() {
    let running = start_listening().await;
    let mut client = connect(&running).await;
    let response =
        send_with(&mut client, RpcMethod::Watch.path(), &[], ClientBody::Full(framed(&watch("a"))));
    let mut events = ResponseReader::new(RpcMethod::Watch, response.await);
    events.next().await.unwrap();
    sleep(DAY).await;
    call(&mut client, put("a", "1")).await.unwrap();
    assert!(
        matches!(events.next().await, Some(RpcResponse::Watch(watch)) if watch.events.len() == 1)
    );
}

#[tokio::test(start_paused = true)]
async fn stream_without_its_request_times_out() {
    let running = start_listening().await;
    let mut client = connect(&running).await;
    let (_sender, body) = ClientBody::channel();
    let response =
        timeout(DAY, send_with(&mut client, RpcMethod::RangeStream.path(), &[], body)).await;
    assert_eq!(
        ResponseReader::new(RpcMethod::RangeStream, response.unwrap()).status().await.0,
        "4"
    );
}

#[tokio::test(start_paused = true)]
async fn calls_fail_at_the_client_deadline() {
    let running = start_listening().await;
    let mut client = connect(&running).await;
    let lock = |lease| RpcRequest::Lock(LockRequest { name: "l".into(), lease });
    for id in [1, 2] {
        call(&mut client, RpcRequest::LeaseGrant(LeaseGrantRequest { ttl: 9, id })).await.unwrap();
    }
    call(&mut client, lock(1)).await.unwrap();
    let headers = [("grpc-timeout", "1S")];
    let waited = timeout(DAY, call_with(&mut client, &headers, lock(2))).await.unwrap();
    assert_eq!(waited.unwrap_err(), "4 context deadline exceeded");

    let body = ClientBody::Full(framed(&watch("a")));
    let response = send_with(&mut client, RpcMethod::Watch.path(), &headers, body).await;
    let mut events = ResponseReader::new(RpcMethod::Watch, response);
    events.next().await.unwrap();
    assert_eq!(timeout(DAY, events.status()).await.unwrap().0, "4");

    let request = "POST /v3/lock/lock HTTP/1.0\r\nGrpc-Timeout: 1S\r\nContent-Length: 25\r\n\r\n\
                   {\"name\":\"bA==\",\"lease\":2}";
    let (reply, seconds) = read_to_end(send_raw(&running, request.as_bytes()).await).await;
    assert!(reply.starts_with(b"HTTP/1.0 504") && seconds == 1, "{}", reply.escape_ascii());
}

#[tokio::test(start_paused = true)]
async fn stalled_streams_leave_the_connection_usable() {
    let running = start_listening().await;
    let mut client = connect(&running).await;
    let mut writer = connect(&running).await;
    for key in ["a", "b", "c"] {
        call(&mut writer, put(key, vec![0; 1 << 20])).await.unwrap();
    }
    // hyper's client has a window of 2 MiB per stream, and 5 MiB for the connection.
    let mut stalled = Vec::new();
    for _ in 0..2 {
        let (sender, body) = ClientBody::channel();
        let response = send_with(&mut client, RpcMethod::Watch.path(), &[], body).await;
        for _ in 0..3 {
            sender.send(framed(&watch("a"))).await;
        }
        sleep(Duration::from_millis(1)).await;
        call(&mut writer, put("a", vec![0; 1 << 20])).await.unwrap();
        sleep(Duration::from_millis(1)).await;
        let create = framed(&watch("z"));
        sender.send(create.repeat((1 << 20) / create.len()).into()).await;
        stalled.push((sender, response));
    }
    sleep(Duration::from_millis(1)).await;
    let called =
        timeout(Duration::from_secs(1), call(&mut client, put("d", vec![0; 100_000]))).await;
    called.expect("the stalled streams do not block the call").unwrap();
}

/// Puts 1 MB with gRPC beside `idle_streams`, twice. Returns how many windows each put has needed.
async fn windows_for_large_puts(idle_streams: usize) -> [usize; 2] {
    let body = framed(&put("a", vec![0; 1_000_000]));
    windows_for_posts(RpcMethod::Put.path(), "application/grpc", body, idle_streams).await
}

async fn windows_for_posts(path: &str, kind: &str, body: Bytes, idle_streams: usize) -> [usize; 2] {
    let resources = Resources { memory_bytes: 128 << 20, ..Resources::default() };
    let running = start(&Network::default(), Script { resources, ..Script::default() });
    running.inputs.wait("listening Ok", 1).await;
    let socket = running.platform.dial(client_port(0)).await;
    let mut builder = h2::client::Builder::new();
    builder.max_send_buffer_size(2 << 20);
    let (client, connection) = builder.handshake::<_, Bytes>(socket).await.unwrap();
    tokio::spawn(connection);
    let open = || {
        let request = hyper::Request::post(format!("http://member{path}"));
        let request = request.header("content-type", kind).header("content-length", body.len());
        client.clone().send_request(request.body(()).unwrap(), false).unwrap()
    };
    let _idle: Vec<_> = (0..idle_streams).map(|_| open()).collect();
    let mut counts = [0; 2];
    for count in &mut counts {
        let (response, mut stream) = open();
        let mut data = body.clone();
        while !data.is_empty() {
            stream.reserve_capacity(data.len());
            // The paused clock advances only after both sides have handled all frames.
            sleep(Duration::from_millis(1)).await;
            let chunk = data.split_to(stream.capacity().min(data.len()));
            stream.send_data(chunk, data.is_empty()).unwrap();
            *count += 1;
        }
        let response = response.await.unwrap();
        assert_eq!(response.status(), 200);
        response.into_body().data().await.expect("the put succeeds").unwrap();
    }
    counts
}

#[tokio::test(start_paused = true)]
async fn large_request_gets_a_window_of_its_size_which_the_connection_keeps() {
    assert_eq!(windows_for_large_puts(15).await, [2, 1]);
}

#[tokio::test(start_paused = true)]
async fn large_request_keeps_the_usual_window_among_many_streams() {
    let counts = windows_for_large_puts(16).await;
    assert!(counts.iter().all(|count| *count >= 16), "{counts:?}");
}

#[tokio::test(start_paused = true)]
async fn window_of_a_plain_http_client_does_not_grow() {
    let body = format!(r#"{{"key":"YQ==","value":"{}"}}"#, "A".repeat(1_000_000));
    let counts = windows_for_posts("/v3/kv/put", "application/json", body.into(), 0).await;
    assert!(counts.iter().all(|count| *count >= 16), "{counts:?}");
}

#[tokio::test(start_paused = true)]
async fn unread_responses_are_dropped_with_their_memory() {
    let running = start_listening().await;
    let mut client = connect(&running).await;
    for key in ["a", "b", "c", "d", "e", "f", "g", "h"] {
        call(&mut client, put(key, vec![7; 1 << 20])).await.unwrap();
    }
    let idle = reserved_bytes(&running).await;
    let body = ClientBody::Full(framed(&range("a", "z")));
    let _grpc = send_with(&mut client, RpcMethod::Range.path(), &[], body).await;
    let json = "POST /v3/kv/range HTTP/1.0\r\nContent-Length: 33\r\n\r\n\
                {\"key\":\"YQ==\",\"range_end\":\"eg==\"}";
    let _json = send_raw(&running, json.as_bytes()).await;
    let _backup = send_raw(&running, b"GET /quorate/backup?local=true HTTP/1.0\r\n\r\n").await;

    sleep(Resources::default().send_timeout.unwrap() / 2).await;
    let held = reserved_bytes(&running).await - idle;
    assert!((1..1 << 20).contains(&held), "no response holds a copy of a value: {held}");
    sleep(Resources::default().send_timeout.unwrap()).await;
    assert_eq!(reserved_bytes(&running).await, idle);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn events_beyond_the_budget_reach_all_their_watchers() {
    let resources = Resources { memory_bytes: 16 << 20, ..Resources::default() };
    let running = start(&Network::default(), Script { resources, ..Script::default() });
    running.inputs.wait("listening Ok", 1).await;
    let mut client = connect(&running).await;
    let mut readers = Vec::new();
    for _ in 0..50 {
        let body = ClientBody::Full(framed(&watch("a")));
        let response = send_with(&mut client, RpcMethod::Watch.path(), &[], body).await;
        let mut events = ResponseReader::new(RpcMethod::Watch, response);
        events.next().await.unwrap();
        readers.push(events);
    }
    call(&mut connect(&running).await, put("a", vec![0; 1 << 20])).await.unwrap();
    sleep(Duration::from_secs(1)).await;
    assert!(reserved_bytes(&running).await < 9 << 20);
    let readers =
        readers.into_iter().map(|mut events| tokio::spawn(async move { events.next().await }));
    for reader in readers.collect::<Vec<_>>() {
        assert!(
            matches!(reader.await.unwrap(), Some(RpcResponse::Watch(watch)) if watch.events.len() == 1)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn health_can_be_watched() {
    let running = start_listening().await;
    let mut client = connect(&running).await;
    for (service, status) in [("", ServingStatus::Serving), ("x", ServingStatus::ServiceUnknown)] {
        let request = RpcRequest::HealthCheck(HealthCheckRequest { service: service.into() });
        let response =
            send_with(&mut client, WATCH_PATH, &[], ClientBody::Full(framed(&request))).await;
        let mut responses = ResponseReader::new(RpcMethod::HealthCheck, response);
        assert!(
            matches!(responses.next().await, Some(RpcResponse::HealthCheck(health)) if health.status() == status)
        );
        let next = timeout(Duration::from_secs(5), responses.next()).await;
        assert!(next.is_err(), "the stream stays open");
    }
}

#[tokio::test(start_paused = true)]
async fn refusal_of_compression_names_the_accepted_encoding() {
    let running = start_listening().await;
    let body = ClientBody::Full(Bytes::from_static(b"\x01\0\0\0\x01x"));
    let response = send_with(&mut connect(&running).await, RpcMethod::Put.path(), &[], body).await;
    assert_eq!(response.headers()["grpc-status"], "12");
    assert_eq!(response.headers()["grpc-accept-encoding"], "gzip");
}

#[tokio::test(start_paused = true)]
async fn gzip_message_is_decompressed_within_the_limit() {
    let running = start_listening().await;
    let mut client = connect(&running).await;
    let mut call = async |message: &[u8]| {
        let frame = [&[1], &(message.len() as u32).to_be_bytes()[..], message].concat();
        let (path, body) = (RpcMethod::HealthCheck.path(), ClientBody::Full(frame.into()));
        send_with(&mut client, path, &[("grpc-encoding", "gzip")], body).await
    };
    // A request for the service "x", in a stored block.
    let header = b"\x1f\x8b\x08\0\0\0\0\0\0\0";
    let block = b"\x01\x03\0\xfc\xff\x0a\x01x";
    let response = call(&[&header[..], block, b"\x8b\x94\x13\xb5\x03\0\0\0"].concat()).await;
    assert_eq!(response.headers()["grpc-status"], "5", "the service is unknown");
    let response = call(&[&header[..], &[0; 8192], &(8_u32 << 20).to_le_bytes()].concat()).await;
    assert_eq!(response.headers()["grpc-status"], "8", "the message is too large");
}

#[tokio::test(start_paused = true)]
async fn late_handshake_needs_the_whole_delay_without_a_leader() {
    let leader_time = Some(Duration::from_secs(20));
    let script = Script { unready: true, leader_time, ..Script::default() };
    let started = Instant::now();
    let running = start(&Network::default(), script);
    running.inputs.wait("listening Ok", 1).await;
    let mut stream = send_raw(&running, PREFACE).await;
    timeout(DAY, stream.read_u8()).await.expect("the handshake comes").unwrap();
    assert_eq!(started.elapsed().as_secs(), 22);
}
