//! Tests proxy mode, entered through `-proxy` or as the fallback when a discovery cluster is full.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use crate::support::client::Client;
use crate::support::cluster::{Cluster, dir_contents};
use crate::support::etcd;
use crate::support::layout::member_dir;
use crate::support::process::Signal;
use crate::support::proxy::{Proxy, listener};
use crate::support::refusal::run;
use crate::support::token::{create_token, discovery_command, registrations};
use crate::support::wait::wait_until;

fn proxy_flags(cluster: &Cluster) -> [String; 4] {
    ["-proxy", "on", "-initial-cluster", &cluster.initial_cluster()].map(str::to_owned)
}

fn start_proxy(cluster: &Cluster) -> Proxy {
    let flags = proxy_flags(cluster);
    let mut proxy = Proxy::started(&flags.each_ref().map(String::as_str));
    proxy.await_endpoints(cluster.size());
    proxy
}

#[test]
#[ignore = "slow"]
fn proxy_leaves_a_hung_member_after_a_poll_or_when_a_client_gives_up() {
    let mut cluster = Cluster::started(3);
    for (interval, has_client) in [("200", false), ("3600000", true)] {
        let list = cluster.initial_cluster();
        let mut proxy = Proxy::started(&[
            "-proxy",
            "on",
            "-initial-cluster",
            &list,
            "-proxy-refresh-interval",
            interval,
        ]);
        let first = proxy.await_endpoints(3).remove(0);
        let hung = cluster.client_urls().iter().position(|url| *url == first).unwrap();
        cluster.process(hung).signal(Signal::STOP);
        wait_until("the proxy prefers another member", || {
            if has_client {
                drop(Client::with_timeout(Duration::from_secs(1)).get(&proxy.url("/v2/keys/")));
            }
            proxy.await_endpoints(2)[0] != first
        });
        proxy.get("/v2/keys/").ok();
        cluster.process(hung).signal(Signal::CONT);
    }
}

#[test]
fn proxy_forwards_reads_writes_and_watches() {
    let cluster = Cluster::started(3);
    let mut proxy = start_proxy(&cluster);
    let endpoints: BTreeSet<String> = proxy.await_endpoints(3).into_iter().collect();
    assert_eq!(endpoints, cluster.client_urls().into_iter().collect());

    let created = proxy.put("/v2/keys/a", "value=1");
    assert_eq!((created.status, created.at("/node/value")), (201, "1".into()));
    assert!(created.header("X-Etcd-Index").is_some() && created.header("X-Raft-Term").is_some());
    assert_eq!(cluster.get_quorum(0, "/a").at("/node/value"), "1");
    assert_eq!(proxy.get("/v2/keys/a?quorum=true").at("/node/value"), "1");
    assert_eq!(proxy.get("/v2/keys/none").status, 404);
    let members = proxy.get("/v2/members");
    assert_eq!(members.at("/members").as_array().map(Vec::len), Some(3));
    let head = Client::new().head(&proxy.url("/v2/keys/a")).expect("the proxy responds");
    assert_eq!((head.status, head.body.as_str()), (200, ""));
    let large = "x".repeat(200_000);
    proxy.put("/v2/keys/large", &format!("value={large}"));
    assert_eq!(proxy.get("/v2/keys/large?quorum=true").at("/node/value"), large);

    let mut watch =
        Client::new().watch(&proxy.url("/v2/keys/w?wait=true&stream=true")).expect("a watch");
    assert_eq!(watch.head.status, 200, "the headers arrive before any event");
    for value in ["1", "2"] {
        cluster.put(1, "/w", value);
        let event = watch.next_event().expect("an event");
        assert_eq!(event.pointer("/node/value").and_then(|v| v.as_str()), Some(value));
    }
}

#[test]
fn readonly_proxy_refuses_writes_with_501() {
    let cluster = Cluster::started(1);
    cluster.put(0, "/a", "1");
    let proxy =
        Proxy::started(&["-proxy", "readonly", "-initial-cluster", &cluster.initial_cluster()]);
    assert_eq!(proxy.get("/v2/keys/a").at("/node/value"), "1");
    for response in [
        proxy.put("/v2/keys/a", "value=2"),
        Client::new().post(&proxy.url("/v2/keys/a"), "value=2").expect("the server responds"),
        Client::new().delete(&proxy.url("/v2/keys/a")).expect("the server responds"),
    ] {
        assert_eq!((response.status, response.body.as_str()), (501, ""));
    }
    assert_eq!(cluster.get_quorum(0, "/a").at("/node/value"), "1");
}

#[test]
#[ignore = "slow"]
fn proxy_skips_failed_members_until_they_recover() {
    let mut cluster = Cluster::started(3);
    let mut proxy = start_proxy(&cluster);
    for member in 0..3 {
        cluster.kill(member);
        wait_until("the remaining members respond through the proxy", || {
            proxy.put("/v2/keys/a", &format!("value={member}")).status < 300
        });
        cluster.start(member);
        cluster.await_ready();
    }
    proxy.await_endpoints(3);
    cluster.kill_all();
    let failed = proxy.get("/v2/keys/a");
    assert_eq!(failed.status, 502);
    assert_eq!(failed.body, r#"{"message":"proxy: unable to get response from 3 endpoint(s)"}"#);
    cluster.start_all();
    wait_until("the members respond again", || proxy.get("/v2/keys/a?quorum=true").status == 200);
}

#[test]
fn proxy_without_endpoints_returns_503_and_retries() {
    let mut cluster = Cluster::new(1);
    let mut proxy = Proxy::new();
    let flags = proxy_flags(&cluster);
    proxy.start(&flags.each_ref().map(String::as_str));
    proxy.await_log("proxy: could not retrieve cluster information");
    let failed = proxy.get("/v2/keys/a");
    assert_eq!(failed.status, 503);
    let message = failed.at("/message").as_str().expect("text").to_owned();
    assert!(
        message.starts_with("proxy: zero endpoints currently available: no cluster"),
        "{message}"
    );
    assert!(message.contains(&cluster.peer_url(0)), "{message}");
    assert_eq!(proxy.get("/v2/config/local/proxy").body, "{\"endpoints\":[]}\n");
    cluster.start_and_await_all();
    proxy.await_endpoints(1);
    assert_eq!(proxy.put("/v2/keys/a", "value=1").status, 201);
}

#[test]
#[ignore = "slow"]
fn proxy_data_dir_overrides_the_bootstrap_flags() {
    let cluster = Cluster::started(1);
    let mut proxy = start_proxy(&cluster);
    let record = member_dir(&proxy.data_dir()).join("quorate.proxy");
    wait_until("the proxy has marked its data directory", || record.exists());
    proxy.kill();
    // The directory says where the cluster is, not the flags.
    let peer = "http://127.0.0.1:1";
    for flags in [
        &["-initial-cluster", "proxy=http://127.0.0.1:1", "-initial-advertise-peer-urls", peer][..],
        &["-initial-cluster", "%%%"],
        &["-discovery", "http://127.0.0.1:1/token"],
        &["-proxy", "off"],
    ] {
        let advertised = ["-advertise-client-urls", &proxy.url("")].map(str::to_owned);
        let flags = [&advertised.each_ref().map(String::as_str), flags].concat();
        proxy.start(&flags);
        proxy.await_endpoints(1);
        assert_eq!(proxy.get("/v2/keys/?quorum=true").status, 200, "{flags:?}");
        assert!(proxy.log().contains("a proxy has used the data directory"), "{flags:?}");
        proxy.kill();
    }
    let mut command = proxy.command();
    command.args(["-force-new-cluster", "-advertise-client-urls", &proxy.url("")]);
    let exit = run(command);
    exit.assert_refused(1, "-force-new-cluster needs the data of a member, but none was found");
    assert_has_only_proxy_files(&proxy.data_dir());
}

/// Asserts that a directory has the lock file, the record, the guard against etcd, and nothing of a member.
fn assert_has_only_proxy_files(data_dir: &Path) {
    let files = dir_contents(data_dir);
    let names = files.iter().filter_map(|(path, _)| path.file_name()?.to_str());
    // A proxy forwards while it updates its record, so a kill may leave the unfinished copy.
    let names: Vec<_> = names.filter(|name| *name != "quorate.proxy.tmp").collect();
    assert_eq!(names, ["quorate.lock", "quorate.proxy", "snap"]);
}

#[test]
fn proxy_finds_a_moved_cluster_through_its_flags() {
    let gone = Cluster::started(1);
    let mut proxy = start_proxy(&gone);
    proxy.kill();
    drop(gone);
    let cluster = Cluster::started(1);
    let flags = proxy_flags(&cluster);
    proxy.start(&flags.each_ref().map(String::as_str));
    proxy.await_endpoints(1);
    assert_eq!(proxy.get("/v2/keys/?quorum=true").status, 200);
}

#[test]
fn new_proxy_refuses_invalid_flags() {
    let proxy = Proxy::new();
    for (flags, status) in [
        (&["-proxy", "on", "-initial-cluster", "%%%"][..], 1),
        (&["-proxy", "on", "-discovery", "foo"], 2),
        (&["-proxy", "some"], 2),
    ] {
        let mut command = proxy.command();
        command.args(flags);
        let exit = run(command);
        assert_eq!(exit.status, Some(status), "{exit:?}");
        assert!(!exit.hints().is_empty(), "{exit:?}");
    }
    let service = Cluster::started(1);
    let mut command = proxy.command();
    let never = service.url(0, "/v2/keys/discovery/never");
    command.args(["-proxy", "on", "-discovery", &never]);
    let line = format!("the cluster doesn't have a size configuration value in {never}/_config");
    run(command).assert_refused(1, &line);
    assert!(dir_contents(&proxy.data_dir()).iter().all(|(path, _)| path.ends_with("quorate.lock")));
}

#[test]
fn proxy_uses_a_discovery_token_without_registering() {
    let service = Cluster::started(1);
    let url = create_token(&service, "proxied", "1");
    let mut proxy = Proxy::new();
    proxy.start(&["-proxy", "on", "-discovery", &url]);
    proxy.await_log("found 0 peer(s), waiting for 1 more");
    let mut cluster = Cluster::new(1);
    let command = discovery_command(&cluster, 0, &url);
    cluster.start_with(0, command);
    cluster.await_ready();
    proxy.await_endpoints(1);
    assert_eq!(proxy.put("/v2/keys/a", "value=1").status, 201);
    assert_eq!(registrations(&service, &url).len(), 1);
}

#[test]
fn extra_discovery_member_falls_back_to_proxy_permanently() {
    let service = Cluster::started(1);
    let url = create_token(&service, "extra", "1");
    let mut cluster = Cluster::new(2);
    let command = discovery_command(&cluster, 0, &url);
    cluster.start_with(0, command);
    cluster.await_ready();
    for start in 0..2 {
        let command = discovery_command(&cluster, 1, &url);
        cluster.start_with(1, command);
        let path = format!("/v2/keys/a{start}");
        wait_until("the proxy forwards", || {
            assert!(cluster.process(1).is_running(), "the process exited");
            let put = cluster.client.put(&cluster.url(1, &path), "value=1");
            put.is_ok_and(|response| response.status == 201 || response.status == 200)
        });
        let fell_back =
            cluster.process(1).log().contains("discovery cluster full, falling back to proxy");
        assert_eq!(fell_back, start == 0, "only the first start logs the fallback");
        assert!(TcpStream::connect(cluster.peer_url(1).trim_start_matches("http://")).is_err());
        // A proxy forwards requests while it writes this file.
        wait_until("the role is saved", || cluster.member_file(1, "quorate.proxy").exists());
        cluster.kill(1);
    }
    assert_has_only_proxy_files(&cluster.data_dir(1));
    assert_eq!(registrations(&service, &url).len(), 1);
}

/// Starts a fake discovery service for a cluster of one. Once a member has registered, the service
/// lists `first` before it. Returns the token URL.
fn racing_discovery_service(first: String) -> String {
    let (server, url) = listener();
    thread::spawn(move || {
        let mut registered = None;
        for stream in server.incoming() {
            let mut stream = stream.expect("a connection");
            let request = read_request(&stream);
            let path = request.split(' ').nth(1).expect("a path");
            let key = path.split('?').next().expect("a path").to_owned();
            let node = |key: &str, value: &str, index: u64| {
                format!(
                    r#"{{"key":"{key}","value":"{value}","createdIndex":{index},
                        "modifiedIndex":{index}}}"#
                )
            };
            let body = match request.split(' ').next() {
                Some("PUT") => {
                    let body = node(&key, "", 6);
                    registered = Some(key);
                    body
                }
                _ if key.ends_with("/size") => node("size", "1", 1),
                _ => {
                    let late = registered.iter().map(|key| node(key, "late", 6));
                    let all: Vec<String> =
                        late.flat_map(|late| [node("/1", &first, 5), late]).collect();
                    format!(r#"{{"key":"/t","dir":true,"nodes":[{}]}}"#, all.join(","))
                }
            };
            let body = format!(r#"{{"action":"get","node":{body}}}"#);
            let head = format!(
                "HTTP/1.1 200 OK\r\nX-Etcd-Index: 7\r\nContent-Length: {}\r\n\r\n",
                body.len()
            );
            let _ = stream.write_all((head + &body).as_bytes());
        }
    });
    format!("{url}/t")
}

#[test]
fn member_that_loses_the_registration_race_releases_its_peer_port() {
    let mut cluster = Cluster::new(2);
    let url = racing_discovery_service(format!("infra0={}", cluster.peer_url(0)));
    let command = discovery_command(&cluster, 1, &url);
    cluster.start_with(1, command);
    wait_until("the member falls back to proxy mode", || {
        assert!(cluster.process(1).is_running(), "infra1 exited: {}", cluster.process(1).log());
        cluster.process(1).log().contains("discovery cluster full, falling back to proxy")
    });
    let port = cluster.peer_url(1);
    let port = port.trim_start_matches("http://");
    wait_until("the peer port is free", || TcpListener::bind(port).is_ok());
    assert!(TcpStream::connect(cluster.url(1, "").trim_start_matches("http://")).is_ok());
}

/// Reads the head of a request, and its body by the given length.
fn read_request(stream: &TcpStream) -> String {
    let mut reader = BufReader::new(stream);
    let mut head = String::new();
    let mut length = 0;
    loop {
        let mut line = String::new();
        if reader.read_line(&mut line).unwrap_or(0) == 0 || line == "\r\n" {
            break;
        }
        if let Some(text) = line.to_ascii_lowercase().strip_prefix("content-length: ") {
            length = text.trim().parse().expect("a length");
        }
        head += &line;
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body).expect("the body");
    head + &String::from_utf8_lossy(&body)
}

/// Starts a fake peer that only serves a member list, with `endpoints` as the client URLs.
fn fake_member(peers: TcpListener, endpoints: &[String]) {
    let peer = peers.local_addr().expect("the listener is bound");
    let urls: Vec<String> = endpoints.iter().map(|url| format!("{url:?}")).collect();
    let body = format!(
        r#"[{{"id":1,"name":"a","peerURLs":["http://{peer}"],"clientURLs":[{}]}}]"#,
        urls.join(",")
    );
    thread::spawn(move || {
        for stream in peers.incoming() {
            let mut stream = stream.expect("a connection");
            read_request(&stream);
            let head = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", body.len());
            let _ = stream.write_all((head + &body).as_bytes());
        }
    });
}

/// The cluster is still starting: one member runs, lists both, and has published no client URL yet.
#[test]
fn proxy_serves_as_soon_as_the_cluster_does() {
    let mut cluster = Cluster::new(2);
    cluster.start(0);
    let mut proxy = Proxy::new();
    let flags = proxy_flags(&cluster);
    // The next refresh is an hour away, so the proxy must retry sooner on its own.
    let hour = ["-proxy-refresh-interval", "3600000"];
    proxy.start(&[&flags.each_ref().map(String::as_str)[..], &hour].concat());
    proxy.await_log("no member serves clients yet");
    let failed = proxy.get("/v2/keys/a");
    assert_eq!(failed.status, 503);
    assert!(failed.body.contains("no member serves clients yet"), "{failed:?}");
    cluster.start(1);
    proxy.await_endpoints(2);
    assert_eq!(proxy.put("/v2/keys/a", "value=1").status, 201);
    let log = proxy.log();
    let warnings: Vec<&str> =
        log.lines().filter_map(|line| Some(line.split_once("WARN")?.1)).collect();
    let distinct = BTreeSet::from_iter(&warnings);
    assert_eq!(distinct.len(), warnings.len(), "each cause is logged once: {log}");
}

#[test]
fn proxy_reports_members_that_advertise_its_own_url() {
    let (peers, peer_url) = listener();
    let mut proxy = Proxy::new();
    fake_member(peers, &[proxy.url("")]);
    proxy.start(&["-proxy", "on", "-initial-cluster", &format!("a={peer_url}")]);
    let message = format!("advertises {}, which", proxy.url(""));
    proxy.await_log(&message);
    let response = proxy.get("/v2/keys/a");
    assert_eq!(response.status, 503);
    assert!(response.body.contains(&message), "{response:?}");
}

#[test]
fn proxy_forwards_bodies_and_end_to_end_headers_unchanged() {
    let (peers, peer_url) = listener();
    let (server, url) = listener();
    fake_member(peers, &[url]);
    let seen = thread::spawn(move || {
        let (mut stream, _) = server.accept().expect("a connection");
        let seen = read_request(&stream);
        let response = "HTTP/1.1 299 Odd\r\nX-Mine: a\r\nX-Mine: b\r\nConnection: X-Hop\r\n\
                      X-Hop: 1\r\nKeep-Alive: timeout=1\r\nContent-Length: 2\r\n\r\nok";
        stream.write_all(response.as_bytes()).expect("the response is transferred");
        seen
    });
    let proxy = Proxy::started(&["-proxy", "on", "-initial-cluster", &format!("a={peer_url}")]);
    let base = proxy.url("");
    let mut stream = TcpStream::connect(base.trim_start_matches("http://")).expect("the proxy");
    let sent = "PATCH /a%2Fb?c=%20d HTTP/1.1\r\nHost: elsewhere\r\nX-Mine: 1\r\nX-Mine: 2\r\n\
                Connection: close, X-Hop\r\nX-Hop: 1\r\nProxy-Authorization: Basic x\r\n\
                X-Forwarded-For: 10.0.0.1\r\nX-Forwarded-For: 10.0.0.2\r\n\
                TE: trailers\r\nContent-Length: 3\r\n\r\nabc";
    stream.write_all(sent.as_bytes()).expect("the request");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("the response is transferred");
    let seen = seen.join().expect("the server").to_ascii_lowercase();
    assert!(seen.starts_with("patch /a%2fb?c=%20d http/1.1\r\n"), "{seen}");
    assert!(seen.contains("x-mine: 1\r\nx-mine: 2\r\n"), "{seen}");
    assert!(seen.contains("content-length: 3\r\n") && seen.ends_with("abc"), "{seen}");
    assert!(seen.contains("x-forwarded-for: 10.0.0.1, 10.0.0.2, 127."), "{seen}");
    for gone in ["x-hop", "proxy-authorization", "te:", "elsewhere"] {
        assert!(!seen.contains(gone), "{gone}: {seen}");
    }
    let response = response.to_ascii_lowercase();
    assert!(response.starts_with("http/1.1 299"), "{response}");
    assert!(response.contains("x-mine: a\r\nx-mine: b\r\n"), "{response}");
    assert!(response.contains("content-length: 2\r\n") && response.ends_with("ok"), "{response}");
    for gone in ["x-hop", "keep-alive"] {
        assert!(!response.contains(gone), "{gone}: {response}");
    }
}

#[test]
fn proxy_retries_reads_but_never_a_sent_write() {
    let (peers, peer_url) = listener();
    let (first, one) = listener();
    let (second, two) = listener();
    fake_member(peers, &[one, two]);
    // Each server reads requests, and closes the connection without a response.
    let counts = [first, second].map(|server| {
        let count = std::sync::Arc::new(std::sync::atomic::AtomicUsize::new(0));
        let seen = std::sync::Arc::clone(&count);
        thread::spawn(move || {
            for stream in server.incoming() {
                let stream = stream.expect("a connection");
                read_request(&stream);
                // Count before closing, because the proxy may respond right after the close.
                seen.fetch_add(1, std::sync::atomic::Ordering::SeqCst);
                drop(stream);
            }
        });
        count
    });
    let total =
        || counts.iter().map(|n| n.load(std::sync::atomic::Ordering::SeqCst)).sum::<usize>();
    let proxy = Proxy::started(&["-proxy", "on", "-initial-cluster", &format!("a={peer_url}")]);
    let response = proxy.put("/v2/keys/a", "value=1");
    assert_eq!((response.status, total()), (502, 1));
    // A read is retried, as often as there are members.
    let before = total();
    assert_eq!(proxy.get("/v2/keys/a").status, 502);
    assert!(total() > before);
}

#[test]
fn busy_proxy_reuses_its_connections_and_then_closes_them() {
    const REQUESTS: usize = 100;
    let (peers, peer_url) = listener();
    let (server, url) = listener();
    fake_member(peers, &[url]);
    let (closed, served) = mpsc::channel();
    thread::spawn(move || {
        for stream in server.incoming() {
            let (mut stream, closed) = (stream.expect("a connection"), closed.clone());
            thread::spawn(move || {
                let mut requests = 0;
                while stream.peek(&mut [0]).is_ok_and(|len| len > 0) {
                    let request = read_request(&stream);
                    let (_, body) = request.rsplit_once("\r\n").expect("a body");
                    let head = format!("HTTP/1.1 200 OK\r\nContent-Length: {}", body.len());
                    stream
                        .write_all(format!("{head}\r\n\r\n{body}").as_bytes())
                        .expect("a response");
                    requests += 1;
                }
                closed.send(requests).expect("the test waits");
            });
        }
    });
    let proxy = Proxy::started(&["-proxy", "on", "-initial-cluster", &format!("a={peer_url}")]);
    for at in 0..REQUESTS {
        let form = format!("value={at}");
        assert_eq!(proxy.put("/v2/keys/a", &form).body, form);
    }
    let mut counts = Vec::new();
    wait_until("the proxy has closed all connections", || {
        counts.extend(served.try_iter());
        counts.iter().sum::<usize>() == REQUESTS
    });
    assert!(counts.len() < REQUESTS, "each request had its own connection");
}

#[test]
fn proxy_does_not_complete_a_truncated_response() {
    let (peers, peer_url) = listener();
    let (server, url) = listener();
    fake_member(peers, &[url]);
    let (abort, aborted) = mpsc::channel::<()>();
    thread::spawn(move || {
        let (mut stream, _) = server.accept().expect("a connection");
        read_request(&stream);
        let partial = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n";
        stream.write_all(partial.as_bytes()).expect("a partial response is sent");
        let _ = aborted.recv();
    });
    let proxy = Proxy::started(&["-proxy", "on", "-initial-cluster", &format!("a={peer_url}")]);
    let base = proxy.url("");
    let mut stream = TcpStream::connect(base.trim_start_matches("http://")).expect("the proxy");
    let sent = b"GET /v2/keys/a HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
    stream.write_all(sent).expect("the request");
    // Wait for the first chunk. A proxy that sees the disconnect at the same time need not forward
    // it.
    let mut response = Vec::new();
    while !response.ends_with(b"hello\r\n") {
        let mut byte = [0];
        stream.read_exact(&mut byte).expect("what the member has sent");
        response.extend(byte);
    }
    drop(abort);
    let mut rest = Vec::new();
    let _ = stream.read_to_end(&mut rest);
    let rest = String::from_utf8_lossy(&rest);
    assert!(!rest.ends_with("0\r\n\r\n"), "the proxy completed the truncated response: {rest:?}");
}

#[test]
#[ignore = "needs etcd 3.4"]
fn proxy_forwards_to_an_etcd_cluster() {
    let etcd = etcd::server();
    let mut cluster = Cluster::new(3);
    for member in 0..3 {
        let mut command = cluster.command_for(&etcd, member);
        command.args(["-enable-v2", "-initial-cluster", &cluster.initial_cluster()]);
        cluster.start_with(member, command);
    }
    cluster.await_ready();
    let proxy = start_proxy(&cluster);
    assert_eq!(proxy.put("/v2/keys/a", "value=1").status, 201);
    assert_eq!(cluster.get_quorum(2, "/a").at("/node/value"), "1");
    let mut watch = Client::new().watch(&proxy.url("/v2/keys/w?wait=true")).expect("a watch");
    cluster.put(0, "/w", "1");
    assert!(watch.next_event().is_some());
}
