//! Tests the status page as a browser renders it.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::thread::sleep;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use crate::operations::status::{HOSTILE_PREFIX, put};
use crate::support::browser::Browser;
use crate::support::client::TestResponse;
use crate::support::cluster::Cluster;
use crate::support::lag::fill_log;
use crate::support::link::ThrottledLink;
use crate::support::raw;
use crate::support::wait::{wait_for, wait_until};

/// Requests a page like a browser, with `credentials` as the `Authorization` header.
fn get_html(
    cluster: &Cluster,
    member: usize,
    path: &str,
    credentials: Option<&str>,
) -> TestResponse {
    let mut headers = BTreeMap::from([("Accept".to_owned(), "text/html,*/*;q=0.8".to_owned())]);
    headers.extend(credentials.map(|basic| ("Authorization".to_owned(), basic.to_owned())));
    cluster
        .client
        .request("GET", &cluster.url(member, path), &headers, None)
        .expect("the server responds")
}

/// Returns the rendered page without its script, which contains every text that it can show.
fn render(browser: &Browser, url: &str) -> String {
    browser.open(url).split("<script>").next().unwrap_or_default().to_owned()
}

/// Sends a put whose body arrives only after a pause.
fn put_slowly(cluster: &Cluster, member: usize, key: &[u8], pause: Duration) {
    let body = json!({"key": STANDARD.encode(key)}).to_string();
    let mut stream = raw::connect(&cluster.url(member, ""));
    let head = format!(
        "POST /v3/kv/put HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Length: \
         {}\r\n\r\n",
        body.len()
    );
    stream.write_all(head.as_bytes()).expect("the member reads");
    sleep(pause);
    stream.write_all(body.as_bytes()).expect("the member reads");
    assert!(raw::status(&raw::read_to_end(stream)).is_some());
}

/// Names that a browser would execute or misrender if they were not escaped.
const UNSAFE_NAMES: [&str; 3] =
    ["<script>document.body.remove()</script>", "a\"'><i>b</i>", "c&lt;\u{202e}é"];

#[test]
#[ignore = "needs chromium"]
fn status_page_escapes_names_and_reports_quorum_loss() {
    let browser = Browser::new();
    let mut cluster = Cluster::new(3);
    let list = UNSAFE_NAMES.iter().enumerate();
    let list: Vec<_> =
        list.map(|(member, name)| format!("{name}={}", cluster.peer_url(member))).collect();
    for (member, name) in UNSAFE_NAMES.iter().enumerate() {
        cluster.start_with_args(member, &["-name", name, "-initial-cluster", &list.join(",")]);
    }
    cluster.await_ready();
    let page = wait_for("the cluster is healthy", || {
        let page = render(&browser, &cluster.url(0, "/"));
        page.contains("<h1>The cluster is healthy</h1>").then_some(page)
    });
    for name in [
        "&lt;script&gt;document.body.remove()&lt;/script&gt;",
        "a\"'&gt;&lt;i&gt;b&lt;/i&gt;",
        "c&amp;lt;\u{fffd}é",
    ] {
        assert!(page.contains(&format!("<b>{name}</b>")), "{name} is not in {page}");
    }
    assert!(!page.contains("<i>b"), "{page}");

    cluster.kill(1);
    cluster.kill(2);
    wait_until("the page names the missing members", || {
        let page = render(&browser, &cluster.url(0, "/"));
        let causes =
            page.matches("Connection refused").count() + page.matches("connection refused").count();
        page.contains("<h1>The cluster does not work</h1>")
            && page.contains("1 of 3 members reachable. Writes need 2.")
            && page.contains("waits for")
            && page.contains("<b>No quorum</b> for")
            && !page.contains("has led for")
            && causes >= 2
    });
    browser.save_screenshots(&cluster.url(0, "/"), "no-quorum");
}

#[test]
#[ignore = "needs chromium"]
fn status_page_shows_a_full_store_a_transfer_and_a_slow_client() {
    let browser = Browser::new();
    let flags = ["-quota-backend-bytes=8000000", "-snapshot-count=100", "-election-timeout=3000"];
    let mut cluster = Cluster::new(3).relayed().with_flags(&flags);
    let link = ThrottledLink::open(&cluster);
    cluster.start_and_await_all();
    wait_until("the cluster serves v3", || put(&cluster, 0, "", b"/ready", 0).status == 200);
    let lagging = cluster.leader();
    cluster.kill(lagging);
    cluster.await_ready();
    let leader = cluster.leader();
    let follower = 3 - leader - lagging;
    fill_log(&cluster, [leader, follower], |client, url, number, round| {
        let key = match number % 4 {
            0 => format!("/registry/leases/kube-node-lease/node{number}"),
            1 => format!("/registry/pods/team{}/pod{round}", round % 9),
            _ => format!("/registry/events/default/event{number}-{round}"),
        };
        let body = json!({"key": STANDARD.encode(key), "value": "AAAA".repeat(200)});
        client.post_json(&format!("{url}/v3/kv/put"), &body.to_string())
    });
    let key = [HOSTILE_PREFIX, &[b'k'; 5000]].concat();
    wait_until("the store is full", || {
        (0..10).any(|_| put(&cluster, leader, "", &key, 50_000).status == 429)
    });
    // The client stalls for longer than the threshold, and the member logs at most a line a second.
    wait_until("the slow client is logged", || {
        put_slowly(&cluster, leader, &key, Duration::from_secs(1));
        let last = cluster.get(leader, "/quorate/usage").at("/slowRequests/0/receiveMs");
        last.as_f64() > Some(300.0)
    });
    link.throttle(lagging, 200_000);
    link.stall_at(6_000_000);
    cluster.start(lagging);

    let url = cluster.url(leader, "/");
    let escaped = r"<code>/&lt;img src=x onerror=alert(1)&gt;\x1b[2J\x0aforged\xff/";
    let page = wait_for("the page shows the transfer", || {
        Some(render(&browser, &url)).filter(|page| page.contains("the leader's snapshot: "))
    });
    browser.save_screenshots(&url, "full");
    for part in [
        "<h1>The cluster refuses writes</h1>",
        "of the quota of 7.6 MiB (9",
        "<code>/registry/events/default/</code>",
        &format!("{escaped}</code>"),
        &format!("<b>Put</b> {escaped}kkk"),
        "class=\"quiet parts\">receive ",
        "now: it refuses writes",
        "<code>Put</code>",
        "<code>127.",
    ] {
        assert!(page.contains(part), "{part} is not in {page}");
    }
    assert!(!page.contains("<img") && !page.contains(&"k".repeat(200)), "{page}");
    assert!(page.find("<h2>Capacity") < page.find("<h2>Members"));
}

#[test]
fn status_page_reaches_members_that_require_client_certificates() {
    let cluster = Cluster::new(3).with_tls().launch();
    wait_until("all members respond", || {
        let report = cluster.get(0, "/quorate/status").ok();
        // `well` is the report's field for "healthy".
        report.at("/report/well") == true
    });
    assert!(get_html(&cluster, 0, "/", None).ok().body.contains("<!DOCTYPE html>"));
}

#[test]
fn status_page_can_be_disabled_and_requires_root_with_v3_auth() {
    let disabled = Cluster::new(1).with_flags(&["-status-page=false"]);
    let enabled = Cluster::new(1).with_cheap_passwords();
    for (mut cluster, status) in [(disabled, 404), (enabled, 200)] {
        cluster.start_and_await_all();
        assert_eq!(get_html(&cluster, 0, "/", None).status, status);
        assert_eq!(get_html(&cluster, 0, "/quorate/status", None).status, status);
        assert_eq!(cluster.get(0, "/").status, 404);
        if status == 404 {
            continue;
        }
        for (path, body) in [
            ("auth/user/add", json!({"name": "root", "password": "pw"})),
            ("auth/user/add", json!({"name": "ann", "password": "pw"})),
            ("auth/user/grant", json!({"user": "root", "role": "root"})),
            ("auth/enable", json!({})),
        ] {
            wait_until("the member serves the v3 API", || {
                cluster.post_v3(0, path, &body).status == 200
            });
        }
        for path in ["/", "/quorate/status"] {
            let refused = get_html(&cluster, 0, path, None);
            assert_eq!(refused.status, 401);
            assert!(refused.header("WWW-Authenticate").is_some(), "a browser asks for a password");
            // The credentials are ann:pw, root:no and root:pw.
            for (basic, status) in [("YW5uOnB3", 401), ("cm9vdDpubw==", 401), ("cm9vdDpwdw==", 200)]
            {
                let response = get_html(&cluster, 0, path, Some(&format!("Basic {basic}")));
                assert_eq!(response.status, status, "{path} {basic}");
            }
        }
    }
}
