//! Tests the HTTP/1 server and the v2 API on the client port.

use std::time::Duration;

use quorate_core::interface::{Exit, StopCause};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};

use super::script::{REQUEST_TIMEOUT, RunningNode, Script, client_port, start};
use crate::testing::Network;

async fn start_listening(script: Script) -> RunningNode {
    let running = start(&Network::default(), script);
    running.inputs.wait("listening Ok", 1).await;
    running
}

async fn dial(running: &RunningNode) -> DuplexStream {
    running.platform.dial(client_port(0)).await
}

async fn send(stream: &mut DuplexStream, request: &str) {
    stream.write_all(request.as_bytes()).await.unwrap();
}

/// Reads until the received text contains `until`.
async fn read_until(stream: &mut DuplexStream, until: &str) -> String {
    let mut received = Vec::new();
    while !String::from_utf8_lossy(&received).contains(until) {
        let mut bytes = [0; 4096];
        let len = stream.read(&mut bytes).await.unwrap();
        assert_ne!(len, 0, "closed after {:?}", String::from_utf8_lossy(&received));
        received.extend_from_slice(&bytes[..len]);
    }
    String::from_utf8(received).unwrap()
}

async fn read_to_end(stream: &mut DuplexStream) -> String {
    let mut received = String::new();
    stream.read_to_string(&mut received).await.unwrap();
    received
}

const PUT: &str = "PUT /v2/keys/a HTTP/1.1\r\nHost: x\r\n\
    Content-Type: application/x-www-form-urlencoded\r\nContent-Length: 9\r\n\r\nvalue=bar";
const WATCH: &str = "GET /v2/keys/w?wait=true&stream=true HTTP/1.1\r\nHost: x\r\n\r\n";
const READ: &str = "GET /v2/keys/a HTTP/1.1\r\nHost: x\r\n\r\n";
const BLOCKED_READ: &str = "GET /v2/keys/never?quorum=true HTTP/1.1\r\nHost: x\r\n\r\n";

#[tokio::test(start_paused = true)]
async fn writes_go_through_the_loop_on_a_persistent_connection() {
    let running = start_listening(Script::default()).await;
    let mut stream = dial(&running).await;
    for _ in 0..2 {
        send(&mut stream, PUT).await;
        let response = read_until(&mut stream, "}}\n").await;
        assert!(response.starts_with("HTTP/1.1 201 Created\r\n"), "{response}");
        assert!(response.contains("\r\nX-Etcd-Index: 4\r\n"), "{response}");
        assert!(
            response.contains(r#"{"action":"set","node":{"key":"/a","value":"bar","#),
            "{response}"
        );
    }
    assert_eq!(running.inputs.count("client"), 2);
    assert_eq!(running.inputs.count("gone"), 0);
}

#[tokio::test(start_paused = true)]
async fn non_quorum_reads_bypass_the_loop() {
    let running = start_listening(Script::default()).await;
    let mut stream = dial(&running).await;
    send(&mut stream, "GET /v2/keys/a HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").await;
    let response = read_to_end(&mut stream).await;
    assert!(response.starts_with("HTTP/1.1 404 Not Found\r\n"), "{response}");
    assert!(response.contains(r#""errorCode":100"#), "{response}");
    assert_eq!(running.inputs.count("client"), 0);
}

#[tokio::test(start_paused = true)]
async fn read_is_refused_if_the_member_is_not_ready_in_time() {
    let running = start_listening(Script { unready: true, ..Script::default() }).await;
    let mut stream = dial(&running).await;
    let started = tokio::time::Instant::now();
    send(&mut stream, "GET /v2/keys/a HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").await;
    let response = read_to_end(&mut stream).await;
    assert!(response.starts_with("HTTP/1.1 500 "), "{response}");
    assert!(
        response.contains("not serving: this member has not yet reached a quorum"),
        "{response}"
    );
    assert!(started.elapsed() >= REQUEST_TIMEOUT);
}

#[tokio::test(start_paused = true)]
async fn watch_head_is_sent_before_any_event() {
    let running = start_listening(Script::default()).await;
    let mut watcher = dial(&running).await;
    send(&mut watcher, WATCH).await;
    let head = read_until(&mut watcher, "\r\n\r\n").await;
    assert!(head.starts_with("HTTP/1.1 200 OK\r\n"), "{head}");
    assert!(head.contains("\r\nX-Etcd-Index: 3\r\n"), "{head}");
    let mut writer = dial(&running).await;
    for _ in 0..2 {
        send(&mut writer, PUT).await;
        read_until(&mut writer, "}}\n").await;
        let event = read_until(&mut watcher, "}}\n").await;
        assert!(event.contains(r#""value":"bar""#), "{event}");
    }
    drop(watcher);
    running.inputs.wait("gone 1", 1).await;
}

#[tokio::test(start_paused = true)]
async fn half_closed_client_gets_its_response() {
    let running = start_listening(Script::default()).await;
    for request in [PUT, READ] {
        let mut stream = dial(&running).await;
        send(&mut stream, request).await;
        stream.shutdown().await.unwrap();
        let response = read_to_end(&mut stream).await;
        assert!(response.starts_with("HTTP/1.1 "), "{response}");
        assert!(response.ends_with("}\n"), "{response}");
    }
}

/// A half-close is the only sign that the client may be gone.
#[tokio::test(start_paused = true)]
async fn watch_is_cancelled_when_the_client_half_closes() {
    let running = start_listening(Script::default()).await;
    let mut watcher = dial(&running).await;
    send(&mut watcher, WATCH).await;
    read_until(&mut watcher, "\r\n\r\n").await;
    watcher.shutdown().await.unwrap();
    running.inputs.wait("gone 1", 1).await;
    assert_eq!(read_to_end(&mut watcher).await, "", "the watch is aborted");
}

#[tokio::test(start_paused = true)]
async fn request_with_a_truncated_body_is_not_executed() {
    let running = start_listening(Script::default()).await;
    let announced = "Content-Length: 9\r\n";
    let chunked = "Transfer-Encoding: chunked\r\n";
    let expects = "Content-Length: 9\r\nExpect: 100-continue\r\n";
    let form = "Content-Type: application/x-www-form-urlencoded\r\n";
    for method in ["PUT", "POST", "DELETE"] {
        for (body, partial) in
            [(announced, ""), (announced, "value="), (chunked, "9\r\nval"), (expects, "")]
        {
            for kind in ["", form] {
                let mut stream = dial(&running).await;
                let head =
                    format!("{method} /v2/keys/a HTTP/1.1\r\nHost: x\r\n{body}{kind}\r\n{partial}");
                send(&mut stream, &head).await;
                stream.shutdown().await.unwrap();
                let response = read_to_end(&mut stream).await;
                assert!(response.contains("HTTP/1.1 400 "), "{head}{response}");
                assert!(response.contains(r#""errorCode":210"#), "{head}{response}");
                assert!(response.contains(r#""cause":"unexpected EOF""#), "{head}{response}");
            }
        }
    }
    assert_eq!(running.inputs.count("client"), 0);
}

#[tokio::test(start_paused = true)]
async fn pipelined_requests_all_get_responses() {
    let running = start_listening(Script::default()).await;
    let chunked = "PUT /v2/keys/a?value=<2> HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n\
                   3;x\r\nabc\r\n0\r\nA: b\r\n\r\n";
    let last = "GET /version HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n";
    let all = format!("{READ}{PUT}\r\n{chunked}{PUT}{last}");
    // From single bytes to all at once.
    for size in [1, 7, all.len()] {
        let mut stream = dial(&running).await;
        for chunk in all.as_bytes().chunks(size) {
            stream.write_all(chunk).await.unwrap();
            tokio::task::yield_now().await;
        }
        let responses = read_to_end(&mut stream).await;
        assert_eq!(responses.matches("HTTP/1.1 ").count(), 5, "{responses}");
        assert_eq!(responses.matches("HTTP/1.1 201 ").count(), 3, "{responses}");
        assert!(responses.contains(r#""value":"\u003c2\u003e""#), "{responses}");
    }
}

#[tokio::test(start_paused = true)]
async fn malformed_request_is_refused_with_its_cause() {
    let running = start_listening(Script::default()).await;
    for (request, status, cause) in [
        ("GET /a b HTTP/1.1\r\nHost: x\r\n\r\n", 400, "contains a space"),
        ("GET / HTTP/1.1\r\n\r\n", 400, "missing required Host header"),
        ("GET /%zz HTTP/1.1\r\nHost: x\r\n\r\n", 400, "invalid URL escape \"%zz\""),
        ("GET / HTTP/2.0\r\nHost: x\r\n\r\n", 505, "HTTP/1.1"),
    ] {
        let mut stream = dial(&running).await;
        send(&mut stream, request).await;
        send(&mut stream, READ).await;
        stream.shutdown().await.unwrap();
        let response = read_to_end(&mut stream).await;
        assert!(response.starts_with(&format!("HTTP/1.1 {status} ")), "{response}");
        assert!(response.contains(cause), "{response}");
    }
}

/// Clients open connections in advance, and keep them until they have a request.
#[tokio::test(start_paused = true)]
async fn header_timeout_starts_with_the_first_byte() {
    let running = start_listening(Script::default()).await;
    let limits = quorate_core::config::ClientLimits::default();
    let mut early = dial(&running).await;
    tokio::time::sleep(limits.head_timeout * 2).await;
    send(&mut early, READ).await;
    read_until(&mut early, "}\n").await;
    let started = tokio::time::Instant::now();
    send(&mut early, "GET /").await;
    let response = read_to_end(&mut early).await;
    assert!(
        response.starts_with("HTTP/1.1 408 ") && response.contains("-header-timeout"),
        "{response}"
    );
    assert!(started.elapsed() >= limits.head_timeout);
    let mut idle = dial(&running).await;
    let started = tokio::time::Instant::now();
    assert_eq!(read_to_end(&mut idle).await, "");
    assert!(started.elapsed() >= limits.idle_timeout);
}

#[tokio::test(start_paused = true)]
async fn slow_watcher_is_disconnected() {
    let running = start_listening(Script { events: 10_000, ..Script::default() }).await;
    let mut watcher = dial(&running).await;
    send(&mut watcher, WATCH).await;
    running.inputs.wait("gone 1", 1).await;
    let response = read_to_end(&mut watcher).await;
    assert!(!response.ends_with("0\r\n\r\n"), "the body must not end regularly");
    let events = response.matches("\"action\"").count();
    assert!((1..10_000).contains(&events), "{events}");
    assert_eq!(running.inputs.count("gone"), 1);
}

#[tokio::test(start_paused = true)]
async fn shutdown_fails_pending_requests_and_closes_idle_connections() {
    let running = start_listening(Script::default()).await;
    let mut idle = dial(&running).await;
    send(&mut idle, PUT).await;
    read_until(&mut idle, "}}\n").await;
    let mut waiting = dial(&running).await;
    send(&mut waiting, BLOCKED_READ).await;
    let mut watcher = dial(&running).await;
    send(&mut watcher, WATCH).await;
    read_until(&mut watcher, "\r\n\r\n").await;
    running.inputs.wait("client 3", 1).await;
    running.stopper.stop();
    let response = read_to_end(&mut waiting).await;
    assert!(response.contains("etcdserver: server stopped"), "{response}");
    assert_eq!(read_to_end(&mut idle).await, "");
    assert_eq!(read_to_end(&mut watcher).await, "", "the watch is aborted");
    assert_eq!(running.task.await.unwrap(), Exit::Stopped(StopCause::Requested));
}

#[tokio::test(start_paused = true)]
async fn stalled_client_does_not_block_shutdown() {
    let running = start_listening(Script::default()).await;
    let mut stream = dial(&running).await;
    send(&mut stream, &PUT[..PUT.len() - 4]).await;
    tokio::time::sleep(Duration::from_millis(10)).await;
    running.stopper.stop();
    assert_eq!(running.task.await.unwrap().code(), 0);
}

#[tokio::test(start_paused = true)]
async fn oversized_head_is_refused() {
    let running = start_listening(Script::default()).await;
    let mut stream = dial(&running).await;
    send(&mut stream, "GET / HTTP/1.1\r\n").await;
    let long = format!("X-Long: {}\r\n", "x".repeat(60 << 10));
    send(&mut stream, &long).await;
    // The server need not read more than its limit.
    let _ = stream.write_all(long.as_bytes()).await;
    let response = read_to_end(&mut stream).await;
    assert!(response.starts_with("HTTP/1.1 431 "), "{response}");
}
