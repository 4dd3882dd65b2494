//! Tests which requests the client port accepts, and its size, connection and time limits.

use std::collections::BTreeMap;

use crate::support::client::TestResponse;
use crate::support::cluster::Cluster;
use crate::support::raw::{self, connect};
use crate::support::wait::wait_until;

const ORIGIN: &str = "http://page.test";
const ALLOW_ORIGIN: &str = "Access-Control-Allow-Origin";

fn header_map(headers: &[(&str, &str)]) -> BTreeMap<String, String> {
    headers.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

fn send(cluster: &Cluster, method: &str, headers: &[(&str, &str)]) -> TestResponse {
    let url = cluster.url(0, "/v2/keys/door");
    let body = (method == "PUT").then_some("value=x");
    cluster.client.request(method, &url, &header_map(headers), body).expect("the server responds")
}

/// Without `-cors`, no cross-origin page can write, even from a trusted network.
#[test]
fn cross_origin_requests_cannot_write_or_read_by_default() {
    let cluster = Cluster::started(1);
    let refused = send(&cluster, "PUT", &[("Origin", ORIGIN)]);
    assert_eq!(refused.status, 403, "{refused:?}");
    assert!(refused.body.contains(ORIGIN) && refused.body.contains("-cors"), "{refused:?}");
    for method in ["POST", "DELETE"] {
        assert_eq!(send(&cluster, method, &[("Origin", ORIGIN)]).status, 403);
    }
    let read = send(&cluster, "GET", &[("Origin", ORIGIN)]);
    assert_eq!((read.status, read.header(ALLOW_ORIGIN)), (404, None), "nothing was written");
    let preflight = send(&cluster, "OPTIONS", &[("Origin", ORIGIN)]);
    assert_eq!((preflight.status, preflight.header(ALLOW_ORIGIN)), (200, None));
    // Same-origin pages can write, and so can clients that are not browsers.
    let same_origin = cluster.url(0, "");
    assert_eq!(send(&cluster, "PUT", &[("Origin", &same_origin)]).status, 201);
    assert_eq!(send(&cluster, "PUT", &[]).status, 200);
}

#[test]
fn cors_flag_allows_the_listed_origins() {
    let cluster =
        Cluster::new(1).with_flags(&["-cors", &format!("http://other.test,{ORIGIN}")]).launch();
    let written = send(&cluster, "PUT", &[("Origin", ORIGIN)]);
    assert_eq!((written.status, written.header(ALLOW_ORIGIN)), (201, Some(ORIGIN)));
    assert!(written.header("Access-Control-Allow-Methods").is_some());
    assert!(written.header("Access-Control-Allow-Headers").is_some());
    assert_eq!(send(&cluster, "PUT", &[("Origin", "http://third.test")]).status, 403);
    assert_eq!(send(&cluster, "GET", &[]).header(ALLOW_ORIGIN), None);
}

/// In DNS rebinding, a page's host name resolves to this server, and the browser sends that name.
#[test]
fn host_whitelist_refuses_other_host_names() {
    let mut cluster = Cluster::new(1).with_flags(&["-host-whitelist", "localhost,127.0.0.1"]);
    cluster.start_all();
    wait_until("the member accepts a listed host name", || {
        let url = cluster.url(0, "/v2/keys/?quorum=true");
        let headers = header_map(&[("Host", "localhost")]);
        let response = cluster.client.request("GET", &url, &headers, None);
        response.is_ok_and(|response| response.status == 200)
    });
    let refused = cluster.get(0, "/v2/keys/");
    assert_eq!(refused.status, 421, "{refused:?}");
    assert!(refused.body.contains("-host-whitelist"), "{refused:?}");
    for host in ["localhost", "localhost:2379", "127.0.0.1:1"] {
        assert_eq!(send(&cluster, "GET", &[("Host", host)]).status, 404, "{host}");
    }
    assert_eq!(send(&cluster, "PUT", &[("Host", "evil.test:2379")]).status, 421);
}

fn send_raw(cluster: &Cluster, request: &str) -> String {
    raw::send(&cluster.url(0, ""), request.as_bytes())
}

#[test]
fn oversized_url_body_and_headers_are_refused_with_a_message() {
    let cluster = Cluster::new(1)
        .with_flags(&[
            "-max-url-bytes",
            "200",
            "-max-header-bytes",
            "8192",
            "-max-body-bytes",
            "1000",
        ])
        .launch();
    let get = |path: &str| cluster.get(0, path);
    let name = "x".repeat(180);
    assert_eq!(get(&format!("/v2/keys/{name}")).status, 404);
    let long = get(&format!("/v2/keys/{name}?recursive=true"));
    assert_eq!(long.status, 414, "{long:?}");
    assert!(long.body.contains("-max-url-bytes"), "{long:?}");

    let value = "x".repeat(900);
    let put = |value: &str| {
        let url = cluster.url(0, "/v2/keys/long");
        cluster.client.put(&url, &format!("value={value}")).expect("the server responds")
    };
    assert_eq!(put(&value).status, 201);
    let long = put(&format!("{value}{value}"));
    assert_eq!((long.status, long.at("/errorCode").as_u64()), (400, Some(210)));
    assert_eq!(long.at("/cause"), "http: POST too large");

    let head = format!("GET /v2/keys/ HTTP/1.1\r\nHost: x\r\nX-Long: {}\r\n\r\n", "x".repeat(9000));
    let long = send_raw(&cluster, &head);
    assert!(long.starts_with("HTTP/1.1 431 ") && long.contains("-max-header-bytes"), "{long}");
}

#[test]
fn connections_and_watches_are_limited() {
    let cluster = Cluster::new(1)
        .with_flags(&["-max-client-connections", "3", "-max-watchers", "1"])
        .launch();
    let url = cluster.url(0, "/v2/keys/none?wait=true");
    let watch = cluster.client.watch(&url).expect("the headers arrive immediately");
    let second = cluster.client.get(&url).expect("the server responds");
    assert_eq!((second.status, second.at("/errorCode").as_u64()), (500, Some(300)));
    let cause = second.at("/cause").to_string();
    assert!(cause.contains("too many requests") && cause.contains("-max-watchers"), "{cause}");
    // The watch holds one connection. Connections that are still closing count too, so keep
    // connecting until the limit is reached.
    let mut held = Vec::new();
    wait_until("the connection limit is reached", || {
        held.push(connect(&cluster.url(0, "")));
        send_raw(&cluster, "GET /version HTTP/1.0\r\n\r\n").starts_with("HTTP/1.1 503 ")
    });
    drop((watch, held));
    wait_until("requests are accepted again", || {
        cluster.client.get(&cluster.url(0, "/version")).is_ok_and(|response| response.status == 200)
    });
}

/// A client that sends a request byte by byte, or nothing at all, cannot hold a connection forever.
#[test]
fn slow_and_idle_clients_time_out() {
    let cluster = Cluster::new(1)
        .with_flags(&["-header-timeout", "300", "-body-timeout", "300", "-idle-timeout", "600"])
        .launch();
    let late = send_raw(&cluster, "GET /v2/keys/ HTTP/1.1\r\nHost: ");
    assert!(late.starts_with("HTTP/1.1 408 "), "{late}");
    let form =
        "Content-Type: application/x-www-form-urlencoded\r\nContent-Length: 100\r\n\r\nvalue=";
    let late = send_raw(&cluster, &format!("PUT /v2/keys/a HTTP/1.1\r\nHost: x\r\n{form}"));
    assert!(late.starts_with("HTTP/1.1 408 "), "{late}");
    assert!(late.contains("-body-timeout"), "{late}");
    assert_eq!(send_raw(&cluster, ""), "", "an idle connection is closed silently");
    // The same limits apply to a second request on a connection.
    let version = "GET /version HTTP/1.1\r\nHost: x\r\n\r\n";
    let late = send_raw(&cluster, &format!("{version}GET /"));
    assert!(late.starts_with("HTTP/1.1 200 "), "{late}");
    // A watch is exempt from the idle timeout.
    let watch = cluster.client.watch(&cluster.url(0, "/v2/keys/later?wait=true"));
    let mut watch = watch.expect("the headers arrive immediately");
    std::thread::sleep(std::time::Duration::from_secs(1));
    cluster.put(0, "/later", "1");
    assert!(watch.next_event().is_some());
}

/// Any address in a flag may have a password, with any characters, and may be malformed.
#[test]
fn print_config_redacts_passwords_in_every_flag() {
    let cluster = Cluster::new(1);
    let flags = quorate_core::config::flags::all();
    let flags = flags.filter(|flag| flag.value.contains("URL") || flag.value.contains("HOST:PORT"));
    for flag in flags {
        let name = if flag.name == "initial-cluster" { "infra0=" } else { "" };
        for value in ["http://user:hunter2@", "user:hunter2@", "http://user:hunter2,hunter2/@"] {
            let mut command = std::process::Command::new(crate::support::QUORATE);
            crate::support::cluster::clear_etcd_env(&mut command);
            command.arg("-print-config");
            if flag.name == "discovery-proxy" {
                command.args(["-discovery", &cluster.url(0, "/token")]);
            }
            command.arg(format!("-{}={name}{value}{}", flag.name, cluster.peer_address(0)));
            let output = command.output().expect("the command runs");
            let text = [output.stdout, output.stderr].concat();
            let text = String::from_utf8_lossy(&text);
            assert!(text.contains("***@") && !text.contains("hunter2"), "{command:?}: {text}");
        }
    }
}

/// The log contains no passwords: not those of users, at any log level, and not those in URLs, even
/// if a start is refused.
#[test]
fn log_contains_no_passwords() {
    const PASSWORD: &str = "geheim";
    /// `root:geheim` and `root:geheim2`
    const BASIC: [&str; 2] = ["cm9vdDpnZWhlaW0=", "cm9vdDpnZWhlaW0y"];
    let mut cluster = Cluster::new(1);
    let with_user = |url: String| url.replace("http://", &format!("http://user:{PASSWORD}@"));
    let peer = with_user(cluster.peer_url(0));
    cluster.start_with_args(
        0,
        &[
            "-initial-advertise-peer-urls",
            &peer,
            "-debug",
            "-initial-cluster",
            &format!("infra0={peer}x"),
        ],
    );
    wait_until("the start is refused", || !cluster.process(0).is_running());
    let refused = cluster.process(0).log();
    assert!(refused.contains("http://***@") && !refused.contains(PASSWORD), "{refused}");
    cluster.mark_exited(0);

    let mut command = cluster.command(0);
    let client = with_user(cluster.url(0, ""));
    command.args(["-initial-advertise-peer-urls", &peer, "-advertise-client-urls", &client]);
    command.args(["-initial-cluster", &format!("infra0={peer}"), "-debug"]);
    cluster.start_with(0, command);
    cluster.await_ready();
    let member = cluster.get(0, "/v2/members");
    assert_eq!(member.at("/members/0/peerURLs/0"), peer, "as in etcd");
    assert_eq!(member.at("/members/0/clientURLs/0"), client);
    let put = |path: &str, body: &str, credentials: &str| {
        let headers = header_map(&[("Authorization", &format!("Basic {credentials}"))]);
        let url = cluster.url(0, path);
        cluster
            .client
            .request("PUT", &url, &headers, Some(body))
            .expect("the server responds")
            .status
    };
    assert_eq!(put("/config/local/log", r#"{"Level":"TRACE"}"#, ""), 204);
    let user = format!(r#"{{"user":"root","password":"{PASSWORD}"}}"#);
    assert_eq!(put("/v2/auth/users/root", &user, ""), 201);
    assert_eq!(put("/v2/auth/enable", "", ""), 200);
    assert_eq!(put("/v2/auth/roles/r", r#"{"role":"r"}"#, BASIC[0]), 201);
    assert_eq!(put("/v2/auth/roles/s", r#"{"role":"s"}"#, BASIC[1]), 401);
    let log = cluster.process(0).log();
    assert!(log.contains("TRACE"), "{log}");
    for secret in [PASSWORD, BASIC[0], BASIC[1]] {
        assert!(!log.contains(secret), "{secret} in {log}");
    }
}

#[test]
fn ttl_that_would_overflow_means_no_ttl() {
    let cluster = Cluster::started(1);
    for ttl in [1 << 32, 10_000_000_000, 1 << 53, i64::MAX.cast_unsigned(), u64::MAX] {
        for form in [format!("value=v&ttl={ttl}"), format!("refresh=true&ttl={ttl}")] {
            let put = cluster.client.put(&cluster.url(0, "/v2/keys/k"), &form);
            let put = put.expect("the server responds");
            assert!(
                put.status < 300 && put.json()["node"]["expiration"].is_null(),
                "{form}: {put:?}"
            );
            assert_eq!(cluster.get_quorum(0, "/k").at("/node/value"), "v", "{form}");
        }
    }
}
