//! Tests the JSON gateway beyond plain requests: WebSockets, gRPC metadata, and unusual chunking.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;

use serde_json::{Value, json};

use crate::security::v3_users::{enable_auth, log_in};
use crate::support::cluster::Cluster;
use crate::support::raw;
use crate::support::wait::wait_until;

pub(crate) struct WebSocket(BufReader<TcpStream>);

impl WebSocket {
    /// Sends the upgrade request. Returns the socket and the response head.
    fn open(cluster: &Cluster, path: &str, headers: &str) -> (Self, String) {
        Self::open_at(&cluster.url(0, ""), path, headers)
    }

    pub(crate) fn open_at(url: &str, path: &str, headers: &str) -> (Self, String) {
        let mut stream = BufReader::new(raw::connect(url));
        let request = format!(
            "GET {path} HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
             Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n{headers}\r\n"
        );
        stream.get_mut().write_all(request.as_bytes()).expect("the member reads");
        let mut head = String::new();
        while stream.read_line(&mut head).expect("a response") > 2 {}
        (Self(stream), head)
    }

    pub(crate) fn send(&mut self, opcode: u8, payload: &str) {
        let len = u16::try_from(payload.len()).expect("the payload is short").to_be_bytes();
        let len =
            if payload.len() < 126 { vec![0x80 | len[1]] } else { vec![0xfe, len[0], len[1]] };
        let masked: Vec<u8> = payload.bytes().map(|byte| byte ^ 7).collect();
        let frame = [&[0x80 | opcode][..], &len, &[7; 4], &masked].concat();
        self.0.get_mut().write_all(&frame).expect("the member reads");
    }

    fn read(&mut self, len: usize) -> Vec<u8> {
        let mut bytes = vec![0; len];
        self.0.read_exact(&mut bytes).expect("the member sends a frame");
        bytes
    }

    /// The opcode and payload of the next frame.
    fn frame(&mut self) -> (u8, Vec<u8>) {
        let header = self.read(2);
        let len = match header[1] {
            126 => self.read(2).iter().fold(0, |len, byte| len << 8 | usize::from(*byte)),
            short => short.into(),
        };
        (header[0] & 0x0f, self.read(len))
    }

    pub(crate) fn message(&mut self) -> Value {
        serde_json::from_slice(&self.frame().1).expect("a frame has one message")
    }
}

#[test]
fn new_watches_do_not_postpone_progress_notifications() {
    let cluster = Cluster::new(1).with_flags(&["-watch-progress-notify-interval=1s"]).launch();
    let (mut socket, _) = WebSocket::open(&cluster, "/v3/watch", "");
    wait_until("a watch gets a progress notification", || {
        socket.send(1, r#"{"create_request":{"key":"aw==","progress_notify":true}}"#);
        let result = socket.message()["result"].take();
        result["header"].is_object() && result["created"].is_null()
    });
}

#[test]
fn websocket_carries_many_watches_with_a_bearer_subprotocol() {
    let cluster = Cluster::new(1).with_cheap_passwords().launch();
    enable_auth(&cluster);
    let token = log_in(&cluster, 0, "u0");
    let protocol = format!("Sec-WebSocket-Protocol: Bearer, {token}\r\n");
    let (mut socket, head) = WebSocket::open(&cluster, "/v3/watch", &protocol);
    assert!(head.starts_with("HTTP/1.1 101") && head.contains(": Bearer\r\n"), "{head}");

    for _ in 0..500 {
        socket.send(1, r#"{"create_request":{"key":"aw=="}}"#);
    }
    for _ in 0..500 {
        assert_eq!(socket.message()["result"]["canceled"], Value::Null);
    }
    socket.send(9, "ping");
    assert_eq!(socket.frame(), (10, b"ping".to_vec()));
    cluster.post_v3_as(0, &token, "kv/put", &json!({"key": "aw==", "value": "eA=="})).ok();
    for _ in 0..500 {
        assert_eq!(socket.message()["result"]["events"][0]["kv"]["value"], "eA==");
    }

    socket.send(1, "nonsense");
    assert_eq!(socket.message()["error"]["grpc_code"], 2);
    assert_eq!(socket.frame().0, 8);
}

#[test]
fn websocket_is_refused_for_foreign_origins_and_unary_methods() {
    let cluster = Cluster::started(1);
    for (path, headers, status) in
        [("/v3/watch", "Origin: http://elsewhere\r\n", 403), ("/v3/kv/put", "", 405)]
    {
        assert_eq!(raw::status(&WebSocket::open(&cluster, path, headers).1), Some(status));
    }
}

#[test]
fn token_is_taken_from_grpc_metadata() {
    let cluster = Cluster::new(1).with_cheap_passwords().launch();
    enable_auth(&cluster);
    let request = format!(
        "POST /v3/kv/range HTTP/1.0\r\nGrpc-Metadata-Token: {}\r\nContent-Length: 14\r\n\r\n{}",
        log_in(&cluster, 0, "u0"),
        json!({"key": "aw=="})
    );
    assert_eq!(raw::status(&raw::send(&cluster.url(0, ""), request.as_bytes())), Some(200));
}

#[test]
fn gateway_refuses_long_chunk_extensions_and_closes_on_ambiguous_length() {
    let cluster = Cluster::started(1);
    let request = |headers: &str, extension: usize| {
        let head =
            "POST /v3/maintenance/status HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n";
        let request =
            format!("{head}{headers}\r\n2;{}\r\n{{}}\r\n0\r\n\r\n", "x".repeat(extension));
        raw::send_and_shutdown(&cluster.url(0, ""), request.as_bytes())
    };
    assert!(request("", 100).starts_with("HTTP/1.1 200") && !request("", 100).contains("close"));
    assert_eq!(raw::status(&request("", 20_000)), Some(400));
    assert!(request("Content-Length: 2\r\n", 0).contains("Connection: close"));
}

/// Sends a range request with a deadline, and returns the HTTP status.
fn range_status(cluster: &Cluster, timeout: &str) -> u16 {
    let headers = [("Grpc-Timeout".to_owned(), timeout.to_owned())].into();
    let url = cluster.url(0, "/v3/kv/range");
    let response = cluster.client.request("POST", &url, &headers, Some(r#"{"key":"aw=="}"#));
    response.expect("the member responds").status
}

#[test]
fn gateway_clients_share_the_limit_on_streams() {
    let cluster = Cluster::new(1).with_flags(&["-max-concurrent-streams=2"]).launch();
    let create = r#"{"create_request":{"key":"aw=="}}"#;
    let url = cluster.url(0, "/v3/watch");
    let mut watch = cluster.client.post_watch(&url, create).expect("the member responds");
    assert_eq!(watch.next_event().expect("a response")["result"]["created"], true);
    assert_eq!(range_status(&cluster, "1H"), 200);

    let socket = WebSocket::open(&cluster, "/v3/watch", "");
    assert_eq!(range_status(&cluster, "300m"), 504, "both streams are in use");
    cluster.put(0, "/v2", "is not limited");
    drop(socket);
    assert_eq!(range_status(&cluster, "1H"), 200);

    let _socket = WebSocket::open(&cluster, "/v3/watch", "");
    drop(watch);
    assert_eq!(range_status(&cluster, "1H"), 200);
}
