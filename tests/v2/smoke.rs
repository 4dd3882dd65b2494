//! Smoke tests of the v2 API through the whole HTTP stack, and of `quorate dev`.

use std::net::TcpListener;
use std::process::Command;
use std::thread;

use crate::support::client::{Client, value};
use crate::support::cluster::{Cluster, clean_command};
use crate::support::process::{Process, Signal};
use crate::support::refusal::run;
use crate::support::wait::{wait_for, wait_until};
use crate::support::{QUORATE, address};
use serde_json::json;

#[test]
fn v2_keys_support_put_get_head_and_delete() {
    let cluster = Cluster::started(1);
    let http = &cluster.client;
    let at = |path: &str| cluster.url(0, path);
    let created = http.put(&at("/v2/keys/dir/a"), "value=one").expect("the server responds");
    assert_eq!((created.status, created.at("/action")), (201, json!("set")));
    assert_eq!(created.header("Content-Type"), Some("application/json"));
    for header in ["X-Etcd-Index", "X-Raft-Index", "X-Raft-Term", "X-Etcd-Cluster-ID"] {
        assert!(created.header(header).is_some(), "{header} in {created:?}");
    }
    assert_eq!(json!(created.index()), created.at("/node/modifiedIndex"));

    let set = http.put(&at("/v2/keys/dir/a"), "value=a%20b%26c").expect("the server responds");
    assert_eq!((set.status, set.at("/prevNode/value")), (200, json!("one")));
    let read = http.get(&at("/v2/keys/dir/a")).expect("the server responds");
    assert_eq!((read.status, read.at("/node/value")), (200, json!("a b&c")));
    let head = http.head(&at("/v2/keys/dir/a")).expect("the server responds");
    assert_eq!((head.status, head.body.as_str(), head.index()), (200, "", read.index()));

    let index = set.at("/node/modifiedIndex");
    for (form, status, code) in [
        ("value=x&prevExist=false", 412, json!(105)),
        ("value=x&prevValue=wrong", 412, json!(101)),
        ("value=x&prevIndex=1", 412, json!(101)),
        ("value=x&ttl=soon", 400, json!(202)),
    ] {
        let refused = http.put(&at("/v2/keys/dir/a"), form).expect("the server responds");
        assert_eq!((refused.status, refused.at("/errorCode")), (status, code), "{form}");
    }
    let swap = format!("value=two&prevIndex={index}");
    let swapped = http.put(&at("/v2/keys/dir/a"), &swap).expect("the server responds");
    assert_eq!((swapped.status, swapped.at("/action")), (200, json!("compareAndSwap")));
    assert_eq!(swapped.at("/node/createdIndex"), index);

    let full = http.delete(&at("/v2/keys/dir?dir=true")).expect("the server responds");
    assert_eq!((full.status, full.at("/errorCode")), (403, json!(108)));
    let deleted = http.delete(&at("/v2/keys/dir?recursive=true")).expect("the server responds");
    assert_eq!((deleted.status, deleted.at("/action")), (200, json!("delete")));
    let gone = http.get(&at("/v2/keys/dir/a")).expect("the server responds");
    assert_eq!(
        (gone.status, gone.at("/errorCode"), gone.at("/cause")),
        (404, json!(100), json!("/dir"))
    );
}

#[test]
fn posted_keys_are_in_order() {
    let cluster = Cluster::started(1);
    let url = cluster.url(0, "/v2/keys/queue");
    let mut keys = Vec::new();
    for number in 0..5 {
        let posted =
            cluster.client.post(&url, &format!("value=job{number}")).expect("the server responds");
        assert_eq!((posted.status, posted.at("/action")), (201, json!("create")));
        let index = posted.at("/node/createdIndex").as_u64().expect("an index");
        assert_eq!(posted.at("/node/key"), format!("/queue/{index:020}"));
        keys.push(posted.at("/node/key"));
    }
    let listed =
        cluster.client.get(&format!("{url}?sorted=true")).expect("the server responds").ok();
    let nodes = listed.at("/node/nodes");
    let nodes = nodes.as_array().expect("a directory");
    assert_eq!(nodes.iter().map(|node| node["key"].clone()).collect::<Vec<_>>(), keys);
    assert_eq!(nodes[3]["value"], "job3");
}

#[test]
fn expired_key_is_deleted_with_an_expire_event() {
    let cluster = Cluster::started(3);
    let url = cluster.url(0, "/v2/keys/short");
    let mut watch = cluster.client.watch(&cluster.url(1, "/v2/keys/short?wait=true&stream=true"));
    let watch = watch.as_mut().expect("the watch begins");
    let set = cluster.client.put(&url, "value=1&ttl=1").expect("the server responds").ok();
    // The response has the remaining TTL, so it has none if the write has taken a second.
    assert!(matches!(set.at("/node/ttl").as_i64(), None | Some(..=1)), "{set:?}");
    let lasting = cluster.put(0, "/lasting", "1&ttl=600");
    assert!(matches!(lasting.at("/node/ttl").as_i64(), Some(540..=600)), "{lasting:?}");
    assert!(set.at("/node/expiration").is_string());
    let first = watch.next_event().expect("the write is seen");
    assert_eq!((&first["action"], value(&first)), (&json!("set"), Some("1")));
    let second = watch.next_event().expect("an expire event");
    assert_eq!(second["action"], "expire");
    assert_eq!(second["prevNode"]["value"], "1");
    for member in 0..3 {
        wait_until("the key is gone at every member", || {
            cluster.get_local(member, "/short").status == 404
        });
    }
}

/// A watch gets its headers before anything happens, and ends with the first event.
#[test]
fn long_poll_waits_for_one_event() {
    let cluster = Cluster::started(3);
    let before = cluster.put(0, "/watched/a", "1").index();
    wait_until("member 2 has the key", || cluster.get_local(2, "/watched/a").status == 200);
    let url = cluster.url(2, "/v2/keys/watched?wait=true&recursive=true");
    let mut watch = cluster.client.watch(&url).expect("the headers arrive immediately");
    assert_eq!(watch.head.status, 200);
    assert!(watch.head.index() >= before);
    let written = cluster.put(1, "/watched/b", "2");
    let event = watch.next_event().expect("an event");
    assert_eq!(event["node"], written.at("/node"));
    assert_eq!(watch.next_event(), None, "a long poll delivers one event");
    // `waitIndex` also finds past events.
    let url = cluster.url(2, &format!("/v2/keys/watched/a?wait=true&waitIndex={before}"));
    let mut past = cluster.client.watch(&url).expect("the headers arrive immediately");
    assert_eq!(value(&past.next_event().expect("an event")), Some("1"));
    assert_eq!(past.next_event(), None);
}

#[test]
fn streaming_watch_delivers_every_event_in_order() {
    const EVENTS: usize = 50;
    let cluster = Cluster::new(3).with_long_timeouts().launch();
    let url = cluster.url(1, "/v2/keys/stream?wait=true&recursive=true&stream=true");
    let mut watch = cluster.client.watch(&url).expect("the headers arrive immediately");
    let reader = thread::spawn(move || {
        let mut next = || watch.next_event().expect("the stream continues");
        (0..EVENTS).map(|_| next()).collect::<Vec<_>>()
    });
    for number in 0..EVENTS {
        cluster.put(number % 3, &format!("/stream/{}", number % 7), &number.to_string());
    }
    let events = reader.join().expect("the stream was read");
    let values: Vec<_> = events.iter().map(|event| value(event).unwrap_or("").to_owned()).collect();
    assert_eq!(values, (0..EVENTS).map(|number| number.to_string()).collect::<Vec<_>>());
    let indexes: Vec<_> = events.iter().map(|e| e["node"]["modifiedIndex"].as_u64()).collect();
    assert!(indexes.is_sorted());
}

#[test]
fn version_health_machines_and_leader_endpoints_respond() {
    let cluster = Cluster::started(1);
    let get = |path: &str| cluster.get(0, path);
    let decided = r#"{"etcdserver":"3.6.14","etcdcluster":"3.6.0","storage":"3.6.0"}"#;
    wait_until("the cluster version is decided", || get("/version").body == decided);
    let health = get("/health");
    assert_eq!((health.status, health.body.as_str()), (200, r#"{"health":"true","reason":""}"#));
    let machines = get("/v2/machines");
    assert_eq!(machines.body, cluster.url(0, ""));
    let leader = get("/v2/members/leader");
    assert_eq!(leader.at("/name"), "infra0");
    assert_eq!(leader.at("/clientURLs"), json!([cluster.url(0, "")]));
    let unknown = get("/nothing");
    assert_eq!((unknown.status, unknown.body.as_str()), (404, "404 page not found\n"));
}

/// The addresses of `quorate dev`. They never change, so that examples can be copied.
const DEV_ADDRS: [[&str; 2]; 3] = [
    ["127.0.0.1:2379", "127.0.0.1:2380"],
    ["127.0.0.1:22379", "127.0.0.1:22380"],
    ["127.0.0.1:32379", "127.0.0.1:32380"],
];

#[test]
#[ignore = "needs the default ports"]
fn dev_reports_a_busy_port_instead_of_its_banner() {
    let Some(_fixed) = address::FixedAddressLock::acquire(DEV_ADDRS.as_flattened()) else { return };
    let _busy = TcpListener::bind(DEV_ADDRS[1][0]).expect("the port is free");
    let dir = tempfile::tempdir().expect("a directory for the test");
    let mut command = Command::new(QUORATE);
    command.args(["dev", "-dir"]).arg(dir.path().join("data"));
    let exit = run(command);
    let message = format!("listen tcp {}: bind: address already in use", DEV_ADDRS[1][0]);
    exit.assert_refused(1, &message);
    assert!(exit.output.contains("hint: quorate dev has fixed ports"), "{exit:?}");
    assert!(!exit.output.contains("A cluster of three members"), "{exit:?}");
}

#[test]
#[ignore = "needs the default ports"]
fn dev_runs_a_persistent_three_member_cluster() {
    let Some(_fixed) = address::FixedAddressLock::acquire(DEV_ADDRS.as_flattened()) else { return };
    let dir = tempfile::tempdir().expect("a directory for the test");
    let data = dir.path().join("data");
    let start = || {
        let mut command = clean_command(QUORATE);
        command.args(["dev", "-dir"]).arg(&data);
        Process::start(command, &dir.path().join("output"))
    };
    let mut dev = start();
    let client = Client::new();
    for [endpoint, _] in DEV_ADDRS {
        let url = format!("http://{endpoint}/v2/keys/?quorum=true");
        wait_for("the member responds", || {
            assert!(dev.is_running(), "{}", dev.log());
            client.get(&url).ok().filter(|response| response.status == 200)
        });
    }
    let printed = wait_for("the banner is printed", || {
        Some(dev.log()).filter(|log| log.contains("Press Ctrl-C to stop it"))
    });
    for [endpoint, _] in DEV_ADDRS {
        assert!(printed.contains(&format!("  http://{endpoint}\n")), "{printed}");
    }
    assert!(!printed.contains("INFO"), "routine lines bury the banner: {printed}");
    assert!(printed.contains("Status page: http://127.0.0.1:2379/\n"), "{printed}");
    let put = printed.lines().find(|line| line.contains(" put ")).expect("a command is shown");
    let mut shell = clean_command("sh");
    let output = shell.args(["-c", put]).env("ETCDCTL_COMMAND_TIMEOUT", "30s").output();
    assert_eq!(output.expect("there is a shell").stdout, b"OK\n");
    let curl = printed.lines().find(|line| line.contains("curl ") && line.contains("-XPUT"));
    let args: Vec<&str> = curl.expect("a first command is shown").split_whitespace().collect();
    assert_eq!((args[0], args[2], args[3]), ("curl", "-XPUT", "-d"), "{curl:?}");
    client.put(args[1], args[4]).expect("the shown command works").ok();
    let path = args[1].split_once("/v2").expect("the URL is a v2 URL").1;
    let url = format!("http://{}/v2{path}?quorum=true", DEV_ADDRS[2][0]);
    let read = |url: &str| client.get(url).expect("the server responds").ok().at("/node/value");
    assert_eq!(format!("value={}", read(&url).as_str().unwrap_or("")), args[4]);
    let members =
        client.get(&format!("http://{}/v2/members", DEV_ADDRS[1][0])).expect("the server responds");
    assert_eq!(members.at("/members").as_array().map(Vec::len), Some(3));

    dev.signal(Signal::INT);
    assert_eq!(dev.wait().code(), Some(0), "one Ctrl-C stops the cluster: {}", dev.log());
    let mut dev = start();
    wait_for("the key is there again", || {
        let response = client.get(&url).ok().filter(|response| response.status == 200)?;
        (format!("value={}", response.at("/node/value").as_str()?) == args[4]).then_some(())
    });
    dev.signal(Signal::TERM);
    assert_eq!(dev.wait().code(), Some(0), "{}", dev.log());
}
