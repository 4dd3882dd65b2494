//! Tests outgoing calls against in-memory servers and proxies.

use bytes::Bytes;
use quorate_core::base::url::Url;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::*;
use crate::platform::Listener as _;
use crate::testing::{MemoryPlatform, Network};

fn put(url: &str) -> Call {
    Call {
        method: Method::Put,
        url: url.to_owned(),
        headers: vec![("X-One".to_owned(), "1".to_owned())],
        body: Bytes::from_static(b"value=a"),
        timeout: Duration::from_secs(2),
        role: TlsRole::Public,
        via: None,
    }
}

/// Calls a server that sends `response` and keeps the connection open. Returns the result, and the
/// request that the server received.
async fn call_server(response: &'static str) -> (Result<CallResponse, CallError>, String) {
    call_server_with(put("http://node:1/a/b?c=d%20e"), response).await
}

async fn call_server_with(
    request: Call,
    response: &'static str,
) -> (Result<CallResponse, CallError>, String) {
    let platform = MemoryPlatform::new(Network::default());
    let mut listeners =
        platform.bind(&Url::parse("http://node:1").unwrap(), TlsRole::Client).await.unwrap();
    let server = tokio::spawn(async move {
        let mut stream = listeners[0].accept().await.unwrap().0;
        let mut bytes = vec![0; 4096];
        let len = stream.read(&mut bytes).await.unwrap();
        stream.write_all(response.as_bytes()).await.unwrap();
        tokio::time::sleep(Duration::from_secs(100)).await;
        String::from_utf8(bytes[..len].to_vec()).unwrap()
    });
    let (tasks, _shutdown) = TaskGroup::new();
    let result = call(&platform, &tasks, request).await;
    (result, server.await.unwrap())
}

#[tokio::test(start_paused = true)]
async fn call_sends_its_request_and_reads_the_full_response() {
    let head = "HTTP/1.1 412 No\r\nX-Two: 2\r\nContent-Length: 5\r\n\r\nwrong";
    let (result, request) = call_server(head).await;
    let response = result.unwrap();
    assert_eq!((response.status, response.header("x-two")), (412, Some("2")));
    assert_eq!(response.body, "wrong");
    assert!(request.starts_with("PUT /a/b?c=d%20e HTTP/1.1\r\n"), "{request}");
    for line in ["host: node:1\r\n", "x-one: 1\r\n", "content-length: 7\r\n", "\r\n\r\nvalue=a"] {
        assert!(request.contains(line), "{line}: {request}");
    }
}

#[tokio::test(start_paused = true)]
async fn proxy_receives_the_absolute_url_and_credentials() {
    let via =
        HttpProxy { host: "node".to_owned(), port: 1, credentials: Some("Basic dTpw".to_owned()) };
    let proxied = Call { via: Some(via.clone()), ..put("http://far.example/a?b") };
    let (result, request) =
        call_server_with(proxied, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n").await;
    assert_eq!(result.unwrap().status, 200);
    assert!(request.starts_with("PUT http://far.example/a?b HTTP/1.1\r\n"), "{request}");
    for line in ["host: far.example:80\r\n", "proxy-authorization: Basic dTpw\r\n"] {
        assert!(request.contains(line), "{line}: {request}");
    }
    let platform = MemoryPlatform::new(Network::default());
    let (tasks, _shutdown) = TaskGroup::new();
    let unreachable = Call { via: Some(via), ..put("http://far.example/") };
    let cause = call(&platform, &tasks, unreachable).await.unwrap_err().message;
    assert_eq!(cause, "the proxy node:1: connection refused");
}

/// Calls a TLS server through a proxy that sends `response`. Returns the result, the request to the
/// proxy, and the tunneled request.
async fn call_through_tunnel(
    response: &'static str,
) -> (Result<CallResponse, CallError>, String, String) {
    let platform = MemoryPlatform::new(Network::default());
    let mut listeners =
        platform.bind(&Url::parse("http://node:1").unwrap(), TlsRole::Client).await.unwrap();
    let server = tokio::spawn(async move {
        let mut stream = listeners[0].accept().await.unwrap().0;
        let mut bytes = vec![0; 4096];
        let len = stream.read(&mut bytes).await.unwrap();
        let connect = String::from_utf8(bytes[..len].to_vec()).unwrap();
        stream.write_all(response.as_bytes()).await.unwrap();
        let len = stream.read(&mut bytes).await.unwrap();
        let _ = stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok").await;
        (connect, String::from_utf8(bytes[..len].to_vec()).unwrap())
    });
    let (tasks, _shutdown) = TaskGroup::new();
    let via =
        HttpProxy { host: "node".to_owned(), port: 1, credentials: Some("Basic dTpw".to_owned()) };
    let proxied = Call { via: Some(via), ..put("https://far.example/a?b") };
    let result = call(&platform, &tasks, proxied).await;
    let (connect, tunneled) = server.await.unwrap();
    (result, connect, tunneled)
}

#[tokio::test(start_paused = true)]
async fn proxy_sees_only_the_target_of_a_tls_call() {
    let (result, connect, tunneled) =
        call_through_tunnel("HTTP/1.1 200 Connection established\r\n\r\n").await;
    assert_eq!(result.unwrap().body, "ok");
    assert!(connect.starts_with("CONNECT far.example:443 HTTP/1.1\r\n"), "{connect}");
    for line in ["host: far.example:443\r\n", "proxy-authorization: Basic dTpw\r\n"] {
        assert!(connect.contains(line), "{line}: {connect}");
    }
    assert!(tunneled.starts_with("PUT /a?b HTTP/1.1\r\n"), "{tunneled}");
    assert!(tunneled.contains("host: far.example:443\r\n"), "{tunneled}");
    assert!(!tunneled.contains("proxy-authorization"), "{tunneled}");
}

#[tokio::test(start_paused = true)]
async fn failed_tunnel_error_names_the_proxy_and_cause() {
    let head = "HTTP/1.1 407 Who are you\r\nContent-Length: 0\r\n\r\n";
    let (result, _, tunneled) = call_through_tunnel(head).await;
    let cause = "the proxy node:1: it refused to connect to far.example:443: status 407";
    assert_eq!((result.unwrap_err().message.as_str(), tunneled.as_str()), (cause, ""));
    let (result, ..) = self::call_through_tunnel("HTTP/1.1 200 OK\r\n\r\nSSH-2.0-x").await;
    let cause = "the proxy node:1: far.example:443 sent data before the TLS handshake";
    assert_eq!(result.unwrap_err().message, cause);
}

#[tokio::test(start_paused = true)]
async fn call_times_out_without_a_complete_response() {
    for partial in ["", "HTTP/1.1 200 OK\r\n", "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nab"] {
        assert_eq!(call_server(partial).await.0.unwrap_err().message, "no response within 2s");
    }
}

#[tokio::test(start_paused = true)]
async fn call_errors_describe_their_cause() {
    assert!(
        call_server("SSH-2.0-x\r\n\r\n")
            .await
            .0
            .unwrap_err()
            .message
            .contains("invalid HTTP version")
    );
    let platform = MemoryPlatform::new(Network::default());
    let (tasks, _shutdown) = TaskGroup::new();
    for (url, cause) in [
        ("http://node:1/", "connection refused"),
        ("ftp://node/", "ftp://node/: not an http or https URL"),
        ("/members", "/members: not an http or https URL"),
        ("http://a b/", "http://a b/: invalid uri character"),
    ] {
        assert_eq!(call(&platform, &tasks, put(url)).await.unwrap_err().message, cause);
    }
}

#[test]
fn only_cluster_calls_can_name_a_socket() {
    let target = |url, role| {
        RequestTarget::parse(url, role).map(|target| (target.endpoint.host, target.path)).ok()
    };
    let found = |host: &str| Some((host.to_owned(), "/members".to_owned()));
    assert_eq!(target("unix://a:1/members", TlsRole::Peer), found("./a:1"));
    assert_eq!(target("unix://%2Frun%2Fa/members", TlsRole::Client), found("/run/a"));
    assert_eq!(target("unix://a:1/members", TlsRole::Public), None);
    assert_eq!(target("http://%2Frun%2Fa/members", TlsRole::Public), None);
}

/// Serves `url`. Each response has the number of its connection, and the requested path as status.
async fn serve_connection_numbers(platform: &MemoryPlatform, url: &str) {
    let mut listeners = platform.bind(&Url::parse(url).unwrap(), TlsRole::Peer).await.unwrap();
    tokio::spawn(async move {
        for number in 1..10 {
            let mut stream = listeners[0].accept().await.unwrap().0;
            tokio::spawn(async move {
                let mut bytes = vec![0; 4096];
                while let Ok(1..) = stream.read(&mut bytes).await {
                    let status = str::from_utf8(&bytes["GET /".len()..][..3]).unwrap();
                    let response =
                        format!("HTTP/1.1 {status} -\r\nContent-Length: 1\r\n\r\n{number}");
                    stream.write_all(response.as_bytes()).await.unwrap();
                }
            });
        }
    });
}

#[tokio::test(start_paused = true)]
async fn keep_alive_call_reuses_a_recent_connection_to_its_server() {
    let platform = MemoryPlatform::new(Network::default());
    serve_connection_numbers(&platform, "http://node:1").await;
    serve_connection_numbers(&platform, "http://node:2").await;
    let (tasks, _shutdown) = TaskGroup::new();
    let client = HttpClient::in_group(platform, tasks);
    let connection_of = async |url: &str, keep_alive: bool| {
        let mut call = Call::get(url.to_owned(), TlsRole::Peer, Duration::from_secs(2));
        call.headers.extend(keep_alive.then(|| ("Connection".into(), "keep-alive".into())));
        client.call(call).await.unwrap().body
    };
    assert_eq!(connection_of("http://node:1/200", false).await, "1");
    assert_eq!(connection_of("http://node:1/200", true).await, "2");
    assert_eq!(connection_of("http://node:2/200", true).await, "1", "another server");
    assert_eq!(connection_of("http://node:1/404", true).await, "2");
    assert_eq!(connection_of("http://node:1/200", true).await, "3", "after an error");
    assert_eq!(connection_of("http://node:1/200", true).await, "3");
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(connection_of("http://node:1/200", true).await, "4", "after a pause");
}
