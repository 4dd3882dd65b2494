//! Tests HTTP requests that are invalid or unusual, but occur in practice.
//!
//! Quorate accepts what etcd accepts, and refuses the rest with the cause.

use crate::support::cluster::Cluster;
use crate::support::etcd;
use crate::support::process::Signal;
use crate::support::proxy::Proxy;
use crate::support::raw::{connect, read_to_end, send, send_and_shutdown, status};
use crate::support::wait::wait_until;

/// Each case has the request, the status from etcd 3.4.23, and an excerpt of the response that
/// shows how the request was parsed or why it was refused. `{}` stands for the common headers.
///
/// Status 0 means that etcd closes the connection without a response: it multiplexes HTTP/1 and
/// HTTP/2 on one port, and recognizes neither.
const CASES: &[(&str, u16, &str)] = &[
    // Characters that clients do not escape.
    (r#"PUT /v2/keys/cfg?value={"port":80} HTTP/1.1{}"#, 201, r#""value":"{\"port\":80}""#),
    (r#"PUT /v2/keys/a`"|^\[x] HTTP/1.1{}"#, 201, r#""key":"/a`\"|^\\[x]""#),
    ("PUT /v2/keys/a<b>?value=<b> HTTP/1.1{}", 201, r#""key":"/a\u003cb\u003e","value":"\u003cb"#),
    ("PUT /v2/keys/käse?value=é HTTP/1.1{}", 201, r#""key":"/käse","value":"é""#),
    ("PUT /v2/keys/a#b?value=1#2 HTTP/1.1{}", 201, r#""key":"/a#b","value":"1#2""#),
    ("GET /v2/keys/a%zz HTTP/1.1{}", 400, r#"invalid URL escape "%zz""#),
    ("PUT /v2/keys/a?value=100% HTTP/1.1{}", 400, r#"invalid URL escape \"%\""#),
    ("GET /v2/keys/a b HTTP/1.1{}", 0, "contains a space"),
    ("GET /v2/keys/a\tb HTTP/1.1{}", 400, "control character 0x09"),
    // Forms of URLs.
    ("GET http://other:1/version HTTP/1.1{}", 200, "etcdserver"),
    ("GET http://other HTTP/1.1{}", 301, "Location: /\r\n"),
    ("GET v2/keys/a HTTP/1.1{}", 400, "does not begin with a slash"),
    ("GET * HTTP/1.1{}", 400, "only for OPTIONS"),
    ("OPTIONS * HTTP/1.1{}", 200, ""),
    ("GET //version HTTP/1.1{}", 301, "Location: /version\r\n"),
    ("PUT /v2/keys//a?value={1} HTTP/1.1{}", 301, "Location: /v2/keys/a?value={1}\r\n"),
    ("PUT /v2/keys/a.?value=1 HTTP/1.1{}", 201, r#""key":"/a.""#),
    ("PUT /v2/keys/a/..?value=1 HTTP/1.1{}", 301, "Location: /v2/keys?value=1\r\n"),
    ("CONNECT other:1 HTTP/1.1{}", 404, ""),
    // Methods.
    ("get /v2/keys/a HTTP/1.1{}", 405, "Allow: HEAD,GET,PUT,POST,DELETE\r\n"),
    ("HEAD /v2/keys/cfg HTTP/1.1{}", 200, "Content-Length: "),
    ("HEAD /version HTTP/1.1{}", 405, "Allow: GET\r\n"),
    ("G(T /version HTTP/1.1{}", 400, "invalid method"),
    // Versions.
    ("GET /version HTTP/1.0\r\n\r\n", 200, "etcdserver"),
    ("GET /version HTTP/1.2{}", 200, "etcdserver"),
    ("GET /version HTTP/3.0{}", 0, "HTTP/1.1"),
    ("hello\r\n\r\n", 0, "malformed HTTP request"),
    // Headers.
    ("GET /version HTTP/1.1\r\nConnection: close\r\n\r\n", 400, "missing required Host header"),
    ("GET /version HTTP/1.1\r\nHost: y{}", 400, "too many Host headers"),
    ("GET /version HTTP/1.1\r\nAb : 1{}", 400, "invalid header name"),
    ("GET /version HTTP/1.1\r\nAb: \x01{}", 400, "invalid header value"),
    ("GET /version HTTP/1.1\r\nAb{}", 400, "malformed header line"),
    ("GET /version HTTP/1.1\r\nAb: 1\r\n 2{}", 200, "etcdserver"),
    ("PUT /v2/keys/a HTTP/1.1\r\nContent-Length: x{}", 400, "bad Content-Length"),
    ("PUT /v2/keys/a HTTP/1.1\r\nTransfer-Encoding: gzip{}", 501, "unsupported transfer encoding"),
    ("PUT /v2/keys/a HTTP/1.1\r\nExpect: more{}", 417, "unsupported expectation"),
];

const HEADERS: &str = "\r\nHost: x\r\nConnection: close\r\n\r\n";

#[test]
#[ignore = "needs etcd 3.4"]
fn etcd_gives_unusual_requests_the_expected_status() {
    let theirs = Cluster::new(1).with_etcd(&etcd::server(), &[0]).launch();
    for (request, expected, _) in CASES {
        let request = request.replace("{}", HEADERS);
        let response = send(&theirs.url(0, ""), request.as_bytes());
        assert_eq!(status(&response).unwrap_or(0), *expected, "{request}{response}");
    }
}

#[test]
fn unusual_requests_get_the_same_status_as_from_etcd() {
    let ours = Cluster::started(1);
    for (request, expected, excerpt) in CASES {
        let request = request.replace("{}", HEADERS);
        let response = send(&ours.url(0, ""), request.as_bytes());
        let actual = status(&response).unwrap_or_else(|| panic!("no response to {request}"));
        assert!(actual == *expected || (*expected == 0 && actual >= 400), "{request}{response}");
        assert!(response.contains(excerpt), "{request}{response}");
        let is_empty = response.ends_with("\r\n\r\n") && !request.starts_with("HEAD");
        assert!(actual < 400 || !is_empty, "a refusal without a cause: {request}{response}");
    }
}

#[test]
fn large_request_heads_are_accepted() {
    let cluster = Cluster::started(1);
    let many: String = (0..2000).map(|number| format!("X-{number}: 1\r\n")).collect();
    let request = format!("GET /version HTTP/1.1\r\n{many}Host: x\r\nConnection: close\r\n\r\n");
    assert_eq!(status(&send(&cluster.url(0, ""), request.as_bytes())), Some(200));

    // `-max-url-bytes` alone is enough for a longer URL.
    let cluster = Cluster::new(1).with_flags(&["-max-url-bytes", "200000"]);
    let mut cluster = cluster;
    let value = "x".repeat(190_000);
    cluster.start_and_await_all();
    let request = format!("PUT /v2/keys/long?value={value} HTTP/1.1{HEADERS}");
    let response = send(&cluster.url(0, ""), request.as_bytes());
    assert_eq!(status(&response), Some(201), "{}", &response[..response.len().min(500)]);
    assert_eq!(cluster.get_quorum(0, "/long").at("/node/value"), value);
    let proxy = Proxy::started(&[
        "-proxy",
        "on",
        "-initial-cluster",
        &cluster.initial_cluster(),
        "-max-url-bytes",
        "200000",
    ]);
    let response = send(&proxy.url(""), request.as_bytes());
    assert_eq!(status(&response), Some(414), "{response}");
    assert!(response.contains("a proxy does not forward URLs"), "{response}");
}

/// A member, and a proxy in front of it.
fn member_and_proxy() -> (Cluster, Proxy) {
    let cluster = Cluster::started(1);
    let proxy = Proxy::started(&["-proxy", "on", "-initial-cluster", &cluster.initial_cluster()]);
    (cluster, proxy)
}

const FORM: &str = "Content-Type: application/x-www-form-urlencoded\r\n";

#[test]
fn half_closed_client_gets_a_response() {
    let (cluster, proxy) = member_and_proxy();
    for (number, url) in [cluster.url(0, ""), proxy.url("")].iter().enumerate() {
        let put = format!(
            "PUT /v2/keys/half{number}?x={{}} HTTP/1.1\r\nHost: x\r\n{FORM}Content-Length: 7\r\n\r\nvalue=1"
        );
        assert_eq!(status(&send_and_shutdown(url, put.as_bytes())), Some(201), "{url}");
        let get = format!("GET /v2/keys/half{number}?quorum=true HTTP/1.1\r\nHost: x\r\n\r\n");
        let response = send_and_shutdown(url, get.as_bytes());
        assert!(response.contains(r#""value":"1""#), "{url}: {response}");
    }
}

#[test]
fn request_with_a_truncated_body_is_not_applied() {
    let (cluster, proxy) = member_and_proxy();
    cluster.put(0, "/kept", "precious");
    let truncated = [
        ("Content-Length: 20\r\n", ""),
        ("Content-Length: 20\r\n", "value=1"),
        ("Content-Length: 20\r\nExpect: 100-continue\r\n", ""),
        ("Transfer-Encoding: chunked\r\n", ""),
        ("Transfer-Encoding: chunked\r\n", "7\r\nvalue=1\r\n"),
    ];
    for url in [cluster.url(0, ""), proxy.url("")] {
        for method in ["PUT", "DELETE"] {
            for (headers, body) in truncated {
                for kind in ["", FORM] {
                    let request = format!(
                        "{method} /v2/keys/kept HTTP/1.1\r\nHost: x\r\n{headers}{kind}\r\n{body}"
                    );
                    let response = send_and_shutdown(&url, request.as_bytes());
                    assert!(response.contains("unexpected EOF"), "{url}: {request}{response}");
                }
            }
        }
    }
    let stored = cluster.get_quorum(0, "/kept");
    assert_eq!(stored.at("/node/value"), "precious");
    assert_eq!(stored.at("/node/modifiedIndex"), stored.at("/node/createdIndex"));
    // The proxy does not treat the member as failed.
    assert_eq!(proxy.get("/v2/keys/kept").status, 200);
}

/// Client libraries mistake a complete but empty watch response for an event, and fail. If the
/// response is aborted, they retry at the next member.
#[test]
#[ignore = "slow"]
fn watch_is_aborted_when_its_member_stops() {
    let mut cluster = Cluster::started(3);
    let proxy = Proxy::started(&["-proxy", "on", "-initial-cluster", &cluster.initial_cluster()]);
    let start_watch = |url: &str, query: &str| {
        use std::io::Write as _;
        let mut stream = connect(url);
        let request = format!("GET /v2/keys/w?{query} HTTP/1.1\r\nHost: x\r\n\r\n");
        stream.write_all(request.as_bytes()).expect("the data is sent");
        stream
    };
    let queries = ["wait=true", "wait=true&recursive=true", "wait=true&stream=true"];
    let watchers = |cluster: &Cluster, member: usize| {
        let url = cluster.url(member, "/v2/stats/store");
        cluster.client.get(&url).ok()?.at("/watchers").as_u64()
    };
    let is_aborted =
        |response: &str| response.starts_with("HTTP/1.1 200 ") && !response.ends_with("0\r\n\r\n");

    // The member gets SIGTERM.
    let direct = queries.map(|query| start_watch(&cluster.url(0, ""), query));
    let forwarded = queries.map(|query| start_watch(&proxy.url(""), query));
    wait_until("all watches have begun", || {
        (0..3).filter_map(|member| watchers(&cluster, member)).sum::<u64>() == 6
    });
    assert!(cluster.terminate(0).success());
    for stream in direct {
        let response = read_to_end(stream);
        assert!(is_aborted(&response), "{response}");
    }

    // The member is removed. The proxy may have picked any of the members.
    let removed = start_watch(&cluster.url(1, ""), "wait=true");
    wait_until("the watch has begun", || watchers(&cluster, 1).is_some_and(|count| count > 0));
    cluster.start(0);
    cluster.await_ready();
    let members = cluster.get(2, "/v2/members");
    let members = members.at("/members");
    let id = members.as_array().expect("a list").iter().find(|member| member["name"] == "infra1");
    let id = id.and_then(|member| member["id"].as_str()).expect("the member has an ID");
    let url = cluster.url(2, &format!("/v2/members/{id}"));
    assert_eq!(cluster.client.delete(&url).expect("the server responds").status, 204);
    let response = read_to_end(removed);
    assert!(is_aborted(&response), "{response}");
    cluster.process(2).signal(Signal::TERM);
    for stream in forwarded {
        let response = read_to_end(stream);
        assert!(is_aborted(&response), "{response}");
    }
}
