//! Tests `quorate discovery`, the public discovery service.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::Duration;

use crate::support::QUORATE;
use crate::support::client::Client;
use crate::support::cluster::Cluster;
use crate::support::etcd;
use crate::support::refusal::run;
use crate::support::service::DiscoveryProcess;
use crate::support::token::{discovery_command, registrations_at};
use crate::support::wait::{wait_for, wait_until};

/// Sends a request that no client library would send. Returns the status.
fn raw_status(service: &DiscoveryProcess, request: &str) -> u16 {
    let address = service.base.trim_start_matches("http://");
    let mut stream = TcpStream::connect(address).expect("the service listens");
    let request = format!("{request}\r\nHost: {address}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).expect("the data is sent");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("the server responds");
    response.split(' ').nth(1).and_then(|status| status.parse().ok()).expect("a status")
}

#[test]
fn cluster_forms_with_a_url_from_the_new_endpoint() {
    let mut service = DiscoveryProcess::started(&[]);
    let url = service.new_token("?size=3");
    let (base, token) = url.rsplit_once('/').expect("a URL");
    assert_eq!((base, token.len()), (service.base.as_str(), 40));
    assert_ne!(service.new_token("?size=3"), url);
    assert_eq!(
        service.client.get(&service.new_token("")).expect("the server responds").status,
        200
    );
    let default = service.new_token("");
    let size =
        service.client.get(&format!("{default}/_config/size")).expect("the server responds").ok();
    assert_eq!(size.at("/node/value"), "3", "the default in etcd's Clustering Guide");
    for bad in ["0", "-1", "abc", ""] {
        assert_eq!(service.get(&format!("/new?size={bad}")).status, 400, "{bad}");
    }

    let mut cluster = Cluster::new(3);
    for member in 0..2 {
        let command = discovery_command(&cluster, member, &url);
        cluster.start_with(member, command);
    }
    wait_until("two members register", || registrations_at(&service.client, &url).len() == 2);
    // The registrations survive a restart of the service.
    service.kill();
    service.start();
    assert_eq!(registrations_at(&service.client, &url).len(), 2);
    let command = discovery_command(&cluster, 2, &url);
    cluster.start_with(2, command);
    cluster.await_ready();
    let mut fourth = Command::new(Path::new(QUORATE));
    fourth.args(["-name", "more", "-data-dir"]).arg(service.dir().join("more"));
    fourth.args(["-discovery", &url, "-discovery-fallback", "exit"]);
    run(fourth).assert_refused(1, "discovery: cluster is full");
    let never = service.url("/3e86b59982e49066c5d813af1c2e2579cbf573de");
    let mut lost = Command::new(Path::new(QUORATE));
    lost.args(["-data-dir"]).arg(service.dir().join("lost")).args(["-discovery", &never]);
    let line = format!("the cluster doesn't have a size configuration value in {never}/_config");
    run(lost).assert_refused(1, &line);
}

#[test]
#[ignore = "needs etcd 3.4"]
fn etcd_cluster_forms_through_the_discovery_service() {
    let etcd = etcd::server();
    let service = DiscoveryProcess::started(&[]);
    let url = service.new_token("?size=3");
    let mut cluster = Cluster::new(3);
    for member in 0..3 {
        let mut command = cluster.command_for(&etcd, member);
        command.args(["-enable-v2", "-discovery", &url]);
        cluster.start_with(member, command);
    }
    cluster.await_ready();
    assert_eq!(registrations_at(&service.client, &url).len(), 3);
}

#[test]
fn requests_outside_the_discovery_protocol_are_refused() {
    let service = DiscoveryProcess::started(&[]);
    let url = service.new_token("?size=2");
    let path = url.strip_prefix(&service.base).expect("a path");
    let good = "value=a%3Dhttp%3A%2F%2Fa%3A1";
    let put = |rest: &str, form: &str| {
        service.client.put(&format!("{url}{rest}"), form).expect("the server responds").status
    };
    assert_eq!(put("/1?prevExist=false", good), 201);
    assert_eq!(put("/1?prevExist=false", good), 412, "a member registers only once");
    for rest in ["/1", "/1?prevExist=true", "/_config/size?prevExist=false", "?prevExist=false", ""]
    {
        assert_eq!(put(rest, "value=5"), 405, "{rest}");
    }
    for form in [
        "",
        "value=foo",
        "value=a%3Dftp%3A%2F%2Fa%3A1",
        "value=a%3Dhttp%3A%2F%2Fa%3A1%2Cb%3Dhttp%3A%2F%2Fb%3A1",
    ] {
        assert_eq!(put("/2?prevExist=false", form), 400, "{form}");
    }
    let long = format!("value=a%3Dhttp%3A%2F%2F{}%3A1", "b".repeat(5000));
    assert_eq!(put("/2?prevExist=false", &long), 400);
    let longer = format!("value={}", "b".repeat(100_000));
    assert_eq!(put("/2?prevExist=false", &longer), 413);
    for rest in ["", "/1", "?recursive=true", "/_config/size", "?dir=true&recursive=true"] {
        let deleted = service.client.delete(&format!("{url}{rest}")).expect("the server responds");
        assert_eq!(deleted.status, 405, "{rest}");
    }
    assert_eq!(service.client.post(&url, good).expect("the server responds").status, 405);
    for (request, status) in [
        (format!("GET {path}/../new HTTP/1.1"), 404),
        (format!("GET {path}/%2e%2e/new HTTP/1.1"), 404),
        (format!("GET /%2e%2e{path} HTTP/1.1"), 404),
        (format!("PUT {path}/%2e%2e?prevExist=false HTTP/1.1"), 405),
        (format!("GET {path}%2f1 HTTP/1.1"), 200),
        ("GET /v2/keys/_etcd/registry HTTP/1.1".to_owned(), 404),
        ("GET /v2/members HTTP/1.1".to_owned(), 404),
        ("PUT /v2/keys/a HTTP/1.1".to_owned(), 405),
    ] {
        assert_eq!(raw_status(&service, &request), status, "{request}");
    }
    assert_eq!(registrations_at(&service.client, &url), ["a=http://a:1"]);
}

#[test]
fn token_page_counts_missing_members_and_escapes_html() {
    let service = DiscoveryProcess::started(&["-public-url", "https://disc.example/"]);
    let url = service.new_token("?size=3");
    let path = url.strip_prefix("https://disc.example").expect("the URL is the public one");
    let member = service.url(&format!("{path}/1?prevExist=false"));
    let form = "value=%3Cscript%3Ealert(1)%3C%2Fscript%3E%3Dhttp%3A%2F%2Fa%3A1";
    assert_eq!(service.client.put(&member, form).expect("the server responds").status, 201);
    let address = service.base.trim_start_matches("http://");
    let mut stream = TcpStream::connect(address).expect("the service listens");
    let request = format!(
        "GET {path} HTTP/1.1\r\nHost: evil\r\nAccept: text/html\r\nConnection: close\r\n\r\n"
    );
    stream.write_all(request.as_bytes()).expect("the data is sent");
    let mut page = String::new();
    stream.read_to_string(&mut page).expect("a page");
    assert!(
        page.to_ascii_lowercase().contains("content-security-policy: default-src 'none'"),
        "{page}"
    );
    assert!(page.contains("1 registered, 2 missing"), "{page}");
    assert!(page.contains("&lt;script&gt;") && !page.contains("<script"), "{page}");
    assert!(page.contains("https://disc.example/") && !page.contains("evil"), "{page}");

    for id in [2, 3] {
        let member = service.url(&format!("{path}/{id}?prevExist=false"));
        let form = format!("value=m{id}%3Dhttp%3A%2F%2Fa%3A{id}");
        assert_eq!(service.client.put(&member, &form).expect("the server responds").status, 201);
    }
    let mut stream = TcpStream::connect(address).expect("the service listens");
    stream.write_all(request.as_bytes()).expect("the data is sent");
    let full = std::io::read_to_string(stream).expect("a page");
    assert!(full.contains("quorate join") && !full.contains("-discovery "), "{full}");
}

#[test]
#[ignore = "slow"]
fn tokens_and_long_polls_are_limited_per_address() {
    let service = DiscoveryProcess::started(&[]);
    let url = service.new_token("");
    let created = (0..120).filter(|_| service.get("/new").status == 200).count();
    assert_eq!(created, 99, "the limit is 100 tokens an hour");
    assert_eq!(service.get("/new").status, 429);
    let address = service.base.trim_start_matches("http://").to_owned();
    let path = url.strip_prefix(&service.base).expect("a path").to_owned();
    let mut polls: Vec<TcpStream> = (0..220)
        .map(|_| {
            let mut stream = TcpStream::connect(&address).expect("the service listens");
            let request =
                format!("GET {path}?wait=true&recursive=true HTTP/1.1\r\nHost: a\r\n\r\n");
            stream.write_all(request.as_bytes()).expect("the data is sent");
            stream.set_nonblocking(true).expect("the socket becomes non-blocking");
            stream
        })
        .collect();
    let mut refused = 0;
    wait_until("long polls beyond the limit are refused", || {
        polls.retain_mut(|stream| {
            let mut response = [0; 12];
            let is_refused = stream.read(&mut response).is_ok() && response == *b"HTTP/1.1 429";
            refused += usize::from(is_refused);
            !is_refused
        });
        refused == 20
    });
    assert_eq!(polls.len(), 200);
    let read = service.client.get(&url).expect("the server responds");
    assert_eq!(read.status, 200, "reads without wait=true are served");
    let refused = service.client.get(&format!("{url}?wait=true")).expect("the server responds");
    assert_eq!(refused.status, 429);
    drop(polls);
    let short_timeout = Client::with_timeout(Duration::from_secs(1));
    wait_until("requests are accepted again", || {
        short_timeout.get(&format!("{url}?wait=true")).is_err()
    });
}

#[test]
#[ignore = "slow"]
fn token_expiry_fails_long_polls_without_an_event() {
    let service = DiscoveryProcess::started(&["-token-ttl", "3"]);
    let url = service.new_token("?size=2");
    let poll = {
        let url = url.clone();
        thread::spawn(move || {
            let client = Client::new();
            client.get(&format!("{url}?wait=true&recursive=true")).expect("the long poll returns")
        })
    };
    let expired = poll.join().expect("the poll");
    assert_eq!((expired.status, expired.at("/errorCode")), (400, 401.into()));
    let gone = wait_for("the token is deleted", || {
        service.client.get(&url).ok().filter(|response| response.status == 404)
    });
    assert_eq!(gone.at("/errorCode"), 100);
    let member = format!("{url}/1?prevExist=false");
    let put =
        service.client.put(&member, "value=a%3Dhttp%3A%2F%2Fa%3A1").expect("the server responds");
    assert_eq!(put.status, 404, "an expired token accepts no registration");
}

#[test]
fn discovery_service_has_the_memory_limit_of_a_member() {
    const GAUGE: &str = "quorate_store_memory_limit_bytes";
    let metrics = DiscoveryProcess::started(&[]).get("/metrics").body;
    let limit = metrics.lines().find_map(|line| line.strip_prefix(GAUGE)?.trim().parse().ok());
    assert!(limit > Some(0.0), "{metrics}");
    assert_eq!(limit, Cluster::started(1).metric(0, GAUGE));
}
