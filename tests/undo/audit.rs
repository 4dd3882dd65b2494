//! Tests that the audit log names who has changed what, and never holds up the member.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};

use rustix::fs::{CWD, FileType, Mode, mknodat};
use serde_json::{Value, json};

use crate::support::cluster::Cluster;
use crate::support::undo::{call, put, run};
use crate::support::v3_client::{authorization, base64};
use crate::support::wait::wait_until;

const DROPPED: &str = "quorate_audit_lines_dropped_total";

#[test]
fn writes_and_refused_logins_are_logged_without_secrets() {
    let cluster = Cluster::new(1);
    let [path, moved] = ["audit.log", "audit.log.1"].map(|name| cluster.dir().join(name));
    let mut cluster =
        cluster.with_flags(&["-bcrypt-cost=4", "-audit-log", &path.to_string_lossy()]).launch();
    let read = |path| fs::read_to_string(path).unwrap_or_default();
    call(&cluster, "kv/put", &json!({"key": "/wo=", "value": base64("secret")}));
    let branch = |key| json!([{"request_put": {"key": base64(key), "value": base64("secret")}}]);
    call(&cluster, "kv/txn", &json!({"success": branch("grüße"), "failure": branch("other")}));
    cluster.client.put(&cluster.url(0, "/v2/keys/a%20b?value=secret"), "").expect("a reply").ok();
    call(&cluster, "lease/grant", &json!({"ID": 26, "TTL": 3600}));
    run(&cluster, "put leased secret --lease 1a", 0);
    run(&cluster, "lease revoke 1a", 0);
    wait_until("the lines are written", || read(&path).contains("LeaseRevoke"));
    fs::rename(&path, &moved).expect("the log is rotated");
    for line in ["user add root:secret", "user grant-role root root"] {
        run(&cluster, line, 0);
    }
    call(&cluster, "auth/enable", &json!({}));
    run(&cluster, "get g --user root:secret", 0);
    run(&cluster, "del --prefix g --user root:secret", 0);
    run(&cluster, "member remove 7 --user root:secret", 1);
    run(&cluster, "put k secret", 1);
    run(&cluster, "get k --user root:wrong-secret", 2);
    for login in ["ann:secret", "secret"] {
        let headers = authorization(&format!("Basic {}", base64(login)));
        cluster
            .client
            .request("GET", &cluster.url(0, "/quorate/backup"), &headers, None)
            .expect("a reply");
    }
    cluster.terminate(0);

    let text = read(&moved) + &read(&path);
    assert!(!text.contains("secret") && !text.contains(&base64("secret")), "{text}");
    assert!(read(&path).contains("UserAdd"));
    let keys = |op, key| json!([{"op": op, "key": key}]);
    let range = json!([{"op": "delete", "key": "g", "range_end": "h"}]);
    let expected = [
        json!({"method": "Put", "keys": keys("put", r"\xff\x0a"), "revision": 2, "result": "ok"}),
        json!({"method": "Txn", "keys": keys("put", "grüße"), "succeeded": true}),
        json!({"method": "PUT", "path": "/v2/keys/a b", "result": "ok"}),
        json!({"method": "LeaseGrant", "lease": "1a"}),
        json!({"method": "Put"}),
        json!({"method": "DeleteLeaseKeys", "keys": keys("delete", "leased"), "revision": 5}),
        json!({"method": "LeaseRevoke", "lease": "1a", "revision": 5}),
        json!({"method": "UserAdd", "name": "root", "address": ""}),
        json!({"method": "UserAdd", "name": "root"}),
        json!({"method": "UserGrantRole", "name": "root", "role": "root", "address": ""}),
        json!({"method": "UserGrantRole", "name": "root", "role": "root"}),
        json!({"method": "AuthEnable", "address": ""}),
        json!({"method": "AuthEnable"}),
        json!({"user": "root", "keys": range, "deleted": 1, "revision": 6}),
        json!({"method": "MemberRemove", "member": "7", "result": "etcdserver: member not found"}),
        json!({"method": "Put", "user": "", "result": "etcdserver: user name is empty"}),
        json!({"method": "Authenticate", "user": "root"}),
        json!({"user": "ann", "result": "HTTP status 401"}),
        json!({"user": "", "result": "HTTP status 401"}),
    ];
    assert_eq!(text.lines().count(), expected.len(), "{text}");
    for (line, expected) in text.lines().zip(expected) {
        let found: Value = serde_json::from_str(line).expect("a line is JSON");
        let has_client = expected["address"] != "" && expected["method"] != "DeleteLeaseKeys";
        assert_eq!(line.contains(r#"Z","address":"127."#), has_client, "{line}");
        for (name, value) in expected.as_object().expect("an object") {
            assert_eq!(found[name], *value, "{line}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn join_and_promotion_are_logged_once() {
    let mut cluster = Cluster::new(2).with_initial(&[0]).with_flags(&["-auto-join"]);
    let (path, list) = (cluster.dir().join("audit.log"), cluster.initial_cluster());
    let args = ["-initial-cluster", &list, "-audit-log", &path.to_string_lossy()];
    let read = || fs::read_to_string(&path).unwrap_or_default();
    cluster.start_with_args(0, &args);
    cluster.await_ready();
    cluster.start(1);
    wait_until("the promotion is logged", || read().contains("MemberPromote"));
    cluster.terminate(0);
    cluster.start_with_args(0, &args);
    cluster.await_ready();
    let url = cluster.url(0, "/v2/auth/roles/staff");
    wait_until("a role is logged", || {
        cluster.client.put_json(&url, r#"{"role":"staff"}"#).expect("a reply");
        read().contains("/2/roles/staff")
    });

    let text = read();
    let lines = text.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    let changes: Vec<_> = lines
        .filter(|line| line["member"].is_string() && line["entry"].is_u64())
        .map(|line| json!([line["method"], line["peer_urls"]]))
        .collect();
    let joined = cluster.peer_url(1);
    assert_eq!(changes, [json!(["MemberAdd", joined]), json!(["MemberPromote", joined])], "{text}");
}

#[test]
fn refused_transactions_are_cut_and_displace_no_write() {
    let cluster = Cluster::new(1);
    let path = cluster.dir().join("audit.log");
    let cluster = cluster.with_flags(&["-audit-log", &path.to_string_lossy()]).launch();
    put(&cluster, "k", "v");
    let duplicate = json!({"request_put": {"key": "////".repeat(300)}});
    wait_until("a refusal is dropped", || {
        for _ in 0..20 {
            let txn = json!({"success": vec![&duplicate; 5]});
            assert_eq!(cluster.post_v3(0, "kv/txn", &txn).status, 400);
        }
        cluster.metric(0, DROPPED) > Some(0.0)
    });
    put(&cluster, "last", "v");
    let read = || fs::read_to_string(&path).unwrap_or_default();
    wait_until("the write is logged", || read().contains(r#""key":"last""#));
    let text = read();
    let refusal = text.lines().find(|line| line.contains("duplicate key")).expect("a refusal");
    assert!(refusal.matches(r#""op""#).count() == 4 && refusal.contains(r#""more":true"#));
}

#[test]
fn write_is_logged_if_its_client_gives_up() {
    let cluster = Cluster::new(2);
    let path = cluster.dir().join("audit.log");
    let mut cluster = cluster.with_flags(&["-audit-log", &path.to_string_lossy()]).launch();
    put(&cluster, "k", "v");
    cluster.kill(1);
    let headers = [("Grpc-Timeout".to_owned(), "100m".to_owned())].into();
    wait_until("the deletion is logged", || {
        let url = cluster.url(0, "/v3/kv/deleterange");
        cluster.client.request("POST", &url, &headers, Some(r#"{"key":"aw=="}"#)).expect("a reply");
        fs::read_to_string(&path).is_ok_and(|text| text.contains(r#""k"}],"result":"unknown"#))
    });
}

#[test]
#[ignore = "slow"]
fn stalled_file_drops_and_counts_lines() {
    let cluster = Cluster::new(1);
    let path = cluster.dir().join("pipe");
    mknodat(CWD, &path, FileType::Fifo, Mode::RWXU, 0).expect("a pipe is made");
    let cluster = cluster.with_flags(&["-audit-log", &path.to_string_lossy()]).launch();
    let delete = json!({"request_delete_range": {"key": "////".repeat(300)}});
    let txn = json!({"success": vec![delete; 128]});
    let mut sent = 0;
    wait_until("a line is dropped", || {
        call(&cluster, "kv/txn", &txn);
        sent += 1;
        cluster.metric(0, DROPPED) == Some(1.0)
    });
    let lines = BufReader::new(File::open(path).expect("the pipe opens")).lines();
    let marker = lines.map_while(Result::ok).position(|line| line.ends_with(r#""dropped":1}"#));
    assert_eq!(marker, Some(sent - 1));
}
