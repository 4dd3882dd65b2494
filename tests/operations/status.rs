//! Tests what `quorate ctl status` and the log say about capacity, slow requests and incidents.

use std::collections::BTreeMap;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_core::api::v3::RpcRequest;
use quorate_core::proto::kv::PutRequest;
use serde_json::{Value, json};
use tokio::runtime::Builder;

use crate::support::QUORATE;
use crate::support::client::TestResponse;
use crate::support::cluster::{Cluster, clean_command, name};
use crate::support::etcd;
use crate::support::grpc::GrpcClient;
use crate::support::wait::{wait_for, wait_until};

/// A prefix that would run in a browser, clear a terminal and forge a log line.
pub(crate) const HOSTILE_PREFIX: &[u8] = b"/<img src=x onerror=alert(1)>\x1b[2J\nforged\xff/";
const ESCAPED_PREFIX: &str = r"/<img src=x onerror=alert(1)>\x1b[2J\x0aforged\xff/";

/// Makes every request slow, so that no test depends on the speed of the machine.
const ALL_SLOW: [&str; 2] = ["-experimental-warning-unary-request-duration", "1ns"];

/// Returns the exit status and the output of `quorate ctl status`.
pub(crate) fn status(cluster: &Cluster, flags: &[&str]) -> (Option<i32>, String) {
    let mut command = clean_command(QUORATE);
    let endpoint = cluster.url(cluster.running()[0], "");
    command.env_remove("ETCDCTL_API").args(["ctl", "--endpoints", &endpoint]);
    command.args(["--timeout", "20s", "--total-timeout", "25s", "status"]).args(flags);
    let output = command.output().expect("the client starts");
    (output.status.code(), String::from_utf8(output.stdout).expect("the report is UTF-8"))
}

/// Waits until the report contains all `parts`.
pub(crate) fn await_status(cluster: &Cluster, flags: &[&str], parts: &[&str]) -> String {
    wait_for(&format!("the status contains {parts:?}"), || {
        let (_, text) = status(cluster, flags);
        println!("{text}");
        parts.iter().all(|part| text.contains(part)).then_some(text)
    })
}

fn status_json(cluster: &Cluster) -> Value {
    serde_json::from_str(&status(cluster, &["--json"]).1).expect("the report is JSON")
}

pub(crate) fn put(
    cluster: &Cluster,
    member: usize,
    token: &str,
    key: &[u8],
    len: usize,
) -> TestResponse {
    let body = json!({"key": STANDARD.encode(key), "value": STANDARD.encode(vec![b'v'; len])});
    cluster.post_v3_as(member, token, "kv/put", &body)
}

fn start(size: usize, flags: &[&str]) -> Cluster {
    let mut cluster = Cluster::new(size).with_flags(flags);
    cluster.start_all();
    wait_until("the cluster has a version", || {
        let version = cluster.client.get(&cluster.url(0, "/version"));
        version.is_ok_and(|version| version.body.contains(r#""etcdcluster":"3"#))
    });
    wait_until("the cluster serves v3", || put(&cluster, 0, "", b"ready", 0).status == 200);
    cluster
}

/// Waits for a line of the log that contains all `parts`.
pub(crate) fn await_line(cluster: &mut Cluster, member: usize, parts: &[&str]) -> String {
    wait_for(&format!("the log has a line with {parts:?}"), || {
        let log = cluster.process(member).log();
        log.lines().find(|line| parts.iter().all(|part| line.contains(part))).map(str::to_owned)
    })
}

pub(crate) fn metric(cluster: &Cluster, name: &str) -> u64 {
    cluster.metric(0, name).expect(name) as u64
}

#[test]
#[ignore = "slow"]
fn full_store_refuses_writes_until_the_named_compaction() {
    let cluster = start(1, &["-quota-backend-bytes", "1000000"]);
    let key = [HOSTILE_PREFIX, b"key"].concat();
    while put(&cluster, 0, "", &key, 50_000).status == 200 {}
    let text = await_status(&cluster, &[], &["The cluster refuses writes", ESCAPED_PREFIX]);
    let second_line = text.lines().nth(1).unwrap_or_default();
    assert!(second_line.contains("% of its quota of 977 KiB: 5"), "one value is live: {text}");
    assert!(!text.contains('\x1b') && !text.contains("\nforged"), "{text}");
    assert_eq!(status(&cluster, &[]).0, Some(5));
    let [live, history, total] = [
        "quorate_store_live_bytes",
        "quorate_store_history_bytes",
        "etcd_mvcc_db_total_size_in_bytes",
    ]
    .map(|name| metric(&cluster, name));
    assert!(live + history == total && history > 900_000, "{live} {history} {total}");

    let remedy = text.split("quorate compaction ").nth(1).expect("the remedy is a compaction");
    let revision = remedy.split('.').next();
    cluster.post_v3(0, "kv/compaction", &json!({"revision": revision})).ok();
    await_status(&cluster, &[], &["The cluster is healthy"]);
}

#[test]
fn full_v2_store_refuses_writes_without_an_alarm() {
    let cluster = start(1, &["-quota-backend-bytes", "1000000"]);
    let form = format!("value={}", "v".repeat(50_000));
    let post = || cluster.client.post(&cluster.url(0, "/v2/keys/queue"), &form);
    while post().expect("the server responds").status == 201 {}
    await_status(&cluster, &[], &["The cluster refuses writes", "/v2/keys/queue/", "v2 POST"]);
}

#[test]
fn slow_requests_of_each_protocol_are_logged_as_text_and_rate_limited() {
    let mut cluster = start(1, &ALL_SLOW);
    // The limiter may leave out any one line, so each request is repeated until it is logged.
    let mut await_logged = |send: &dyn Fn(&Cluster), parts: &[&str]| {
        wait_until(&format!("the log has a line with {parts:?}"), || {
            send(&cluster);
            let log = cluster.process(0).log();
            log.lines().any(|line| parts.iter().all(|part| line.contains(part)))
        });
    };
    let key = [HOSTILE_PREFIX, &[b'k'; 100_000]].concat();
    let quoted = format!("slow request: Put \"{ESCAPED_PREFIX}kkk");
    let parts = [&quoted, "k…\" took", "queue", "disk", "peers 0.0 ms", "client 127.", "bytes, OK"];
    await_logged(&|cluster| drop(put(cluster, 0, "", &key, 10).ok()), &parts);
    await_logged(
        &|cluster| drop(cluster.put(0, "/a/_token/b", "1")),
        &["v2 PUT \"/v2/keys/a/_…\""],
    );
    let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
    let request = RpcRequest::Put(PutRequest { key: "grpc".into(), ..PutRequest::default() });
    let call = |cluster: &Cluster| {
        let url = cluster.url(0, "");
        let calling = async { GrpcClient::connect(&url, "").await?.call(&request).await };
        runtime.block_on(calling).expect("the put succeeds");
    };
    await_logged(&call, &["Put \"grpc\"", "request 6 bytes"]);
    let burst = |cluster: &Cluster| (0..20).for_each(|_| drop(cluster.get_local(0, "/a")));
    await_logged(&burst, &["slow request", "similar lines were suppressed"]);
    let log = cluster.process(0).log();
    assert!(!log.contains("\nforged") && !log.contains("\x1b[2J") && !log.contains("_token"));
    assert!(log.lines().all(|line| line.len() < 1000), "{log}");
    assert!(metric(&cluster, "quorate_slow_requests_total") > 20);
}

#[test]
fn status_names_a_whitelist_that_lacks_the_endpoint() {
    let mut cluster = Cluster::new(1).with_flags(&["-host-whitelist=kv.example.com"]);
    cluster.start(0);
    wait_until("the status names the flag", || {
        let mut status = clean_command(QUORATE);
        let output = status.args(["status", "--endpoints", &cluster.url(0, "")]).output();
        String::from_utf8_lossy(&output.expect("the binary runs").stdout)
            .contains("-host-whitelist")
    });
}

#[test]
fn tracing_can_be_turned_off() {
    let mut cluster = start(1, &[ALL_SLOW[0], ALL_SLOW[1], "-trace-requests=false"]);
    put(&cluster, 0, "", b"/a/b", 1).ok();
    let text = await_status(&cluster, &[], &["LARGEST PREFIXES"]);
    assert!(!text.contains("BUSIEST") && !cluster.process(0).log().contains("slow request"));
}

#[test]
fn only_root_sees_keys_and_users() {
    let mut cluster = start(1, &["-bcrypt-cost", "4", ALL_SLOW[0], ALL_SLOW[1]]);
    let hostile = "<b>\x1b[2J\nann";
    for (path, body) in [
        ("auth/user/add", json!({"name": "root", "password": "pw"})),
        ("auth/user/add", json!({"name": "bob", "password": "pw"})),
        ("auth/user/add", json!({"name": hostile, "password": "pw"})),
        ("auth/user/grant", json!({"user": "root", "role": "root"})),
        ("auth/user/grant", json!({"user": hostile, "role": "root"})),
        ("auth/enable", json!({})),
    ] {
        cluster.post_v3(0, path, &body).ok();
    }
    let login = json!({"name": hostile, "password": "pw"});
    let token = cluster.post_v3(0, "auth/authenticate", &login).ok().at("/token");
    wait_until("the log names the user", || {
        put(&cluster, 0, token.as_str().expect("a token"), b"/secret/a", 1).ok();
        cluster.process(0).log().contains(r#"user "<b>\x1b[2J\x0aann""#)
    });
    await_status(&cluster, &["--username", "root:pw"], &["/secret/", r"as <b>\x1b[2J\x0aann"]);
    for flags in [&[][..], &["--username", "bob:pw"], &["--username", "root:wrong"]] {
        let text = await_status(&cluster, flags, &["The store holds", "Only root may see"]);
        assert!(!text.contains("secret") && !text.contains("ann"), "{text}");
    }
    for path in ["/debug/vars", "/metrics", "/quorate/usage", "/quorate/status"] {
        let body = cluster.get(0, path).body;
        assert!(!body.contains("/secret/"), "{path}: {body}");
    }
}

#[test]
fn page_hides_keys_from_guests_of_the_v2_api() {
    let cluster = start(1, &[]);
    cluster.put(0, "/secret/a", "1");
    let put_json = |path, body| cluster.client.put_json(&cluster.url(0, path), body);
    put_json("/v2/auth/users/root", r#"{"user":"root","password":"pw"}"#).expect("a response");
    put_json("/v2/auth/enable", "").expect("a response").ok();
    let get = |path: &str, basic: Option<&str>| {
        let mut headers = BTreeMap::from([("Accept".to_owned(), "text/html".to_owned())]);
        headers.extend(basic.map(|basic| ("Authorization".to_owned(), format!("Basic {basic}"))));
        cluster.client.request("GET", &cluster.url(0, path), &headers, None).expect("a response")
    };
    let root = Some("cm9vdDpwdw==");
    wait_until("root sees the prefix", || get("/quorate/status", root).body.contains("/secret/"));
    let public = get("/quorate/status", None).ok();
    assert!(!public.body.contains("secret") && public.body.contains("liveBytes"), "{public:?}");
    let statuses = [("/", None), ("/?login", None), ("/?login", root)];
    assert_eq!(statuses.map(|(path, basic)| get(path, basic).status), [200, 401, 200]);
}

#[test]
#[ignore = "slow"]
fn incident_shows_unknown_lag_timeouts_and_the_time_without_a_quorum() {
    let mut cluster = start(3, &["-warning-unary-request-duration", "2s"]);
    cluster.await_ready();
    let first = cluster.leader();
    cluster.kill(first);
    let lag = wait_for("the others have a new leader", || {
        let report = status_json(&cluster);
        let members = report["members"].as_array()?;
        members.iter().find(|member| member["role"] == "leader")?;
        Some(members.iter().find(|member| member["name"] == name(first))?["behind"].clone())
    });
    assert_eq!(lag, Value::Null);

    let survivor = cluster.leader();
    let second = 3 - first - survivor;
    cluster.kill(second);
    assert_ne!(put(&cluster, survivor, "", b"/timed/out", 1).status, 200);
    await_line(&mut cluster, survivor, &["slow request: Put \"/timed/out\"", "Unavailable"]);
    let parts = ["There has been no quorum for", "led for", "SLOW REQUESTS", "  peers "];
    await_status(&cluster, &[], &parts);
    cluster.start(second);
    await_status(&cluster, &[], &["was elected", "Before that, there was no quorum for"]);
}

#[test]
#[ignore = "needs etcd 3.5"]
fn status_lists_the_members_of_etcd_by_the_v3_api() {
    assert_status_lists_members(&etcd::server_3(5));
}

#[test]
#[ignore = "needs etcd 3.6"]
fn status_lists_the_members_of_etcd_3_6_by_the_v3_api() {
    assert_status_lists_members(&etcd::server_3(6));
}

fn assert_status_lists_members(etcd: &Path) {
    let mut cluster = Cluster::new(3);
    for member in 0..3 {
        let mut command = cluster.command_for(etcd, member);
        command.args(["--initial-cluster", &cluster.initial_cluster(), "--bcrypt-cost=4"]);
        cluster.start_with(member, command);
    }
    let healthy =
        ["The cluster is healthy: 3 of 3 members reachable", "quota of 2.0 GiB", "leader"];
    await_status(&cluster, &[], &healthy);
    for (path, body) in [
        ("auth/user/add", json!({"name": "root", "password": "pw"})),
        ("auth/user/grant", json!({"user": "root", "role": "root"})),
        ("auth/enable", json!({})),
    ] {
        cluster.post_v3(0, path, &body).ok();
    }
    cluster.kill(2);
    let parts = ["2 of 3 members reachable", "infra2 is unreachable"];
    await_status(&cluster, &["--username", "root:pw"], &parts);
}
