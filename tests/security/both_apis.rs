//! Tests that v2 auth also protects the v3 API until v3 auth is enabled.

use std::collections::BTreeMap;
use std::fs;

use serde_json::json;

use crate::security::v2_users::{ROOT, reset_root, v2_request};
use crate::support::QUORATE;
use crate::support::client::TestResponse;
use crate::support::cluster::{Cluster, clean_command};
use crate::support::transcript::{OPEN_GUEST, spawn_reader};
use crate::support::wait::{WAIT_TIMEOUT, wait_until};

const WRONG_PASSWORD: &str = "Basic cm9vdDpiYWQ="; // root:bad

/// Starts a cluster with v2 auth enabled, the user `root` and a role `guest` with all permissions.
fn v2_auth_cluster(size: usize) -> Cluster {
    let cluster = Cluster::new(size).with_cheap_passwords().launch();
    wait_until("the cluster serves both APIs", || {
        let version = cluster.get(0, "/version").body;
        cluster.post_v3(0, "kv/put", &json!({"key": "aw=="})).status == 200
            && !version.contains("not_decided")
    });
    let root = r#"{"user":"root","password":"pw"}"#;
    for (path, body) in [
        ("/v2/auth/users/root", root),
        ("/v2/auth/roles/guest", OPEN_GUEST),
        ("/v2/auth/enable", ""),
    ] {
        let response = v2_request(&cluster, 0, None, ("PUT", path, body));
        assert!(matches!(response.status, 200 | 201), "{response:?}");
    }
    cluster
}

/// Enables v3 auth as the v2 root. The v3 user `root` gets the password `new`.
fn enable_v3_auth(cluster: &Cluster) {
    for (path, body) in [
        ("auth/user/add", json!({"name": "root", "password": "new"})),
        ("auth/user/grant", json!({"user": "root", "role": "root"})),
        ("auth/enable", json!({})),
    ] {
        cluster.post_v3_as(0, ROOT, path, &body).ok();
    }
}

fn log_in(cluster: &Cluster, password: &str) -> TestResponse {
    let body = json!({"name": "root", "password": password});
    cluster.post_v3(0, "auth/authenticate", &body)
}

#[test]
#[ignore = "slow"]
fn v2_auth_protects_the_v3_api_until_v3_auth_is_enabled() {
    let cluster = v2_auth_cluster(3);
    let read = json!({"key": "aw=="});
    let put = json!({"key": "aw==", "value": "YQ=="});
    let none = json!({});
    let remove = json!({"ID": "1"});
    let status = |member, auth, path, body| cluster.post_v3_as(member, auth, path, body).status;
    for member in 0..3 {
        wait_until("the member knows the users", || {
            status(member, "", "auth/user/list", &none) == 403
        });
        assert_eq!(status(member, "", "kv/put", &put), 200, "guests may write all keys");
        assert_eq!(status(member, "", "auth/enable", &none), 403);
        assert_eq!(status(member, "", "cluster/member/remove", &remove), 403);
        assert_eq!(status(member, WRONG_PASSWORD, "kv/put", &put), 400);
        assert_eq!(status(member, ROOT, "auth/user/list", &none), 200);
    }
    let watch = json!({"create_request": read}).to_string();
    let watch = cluster
        .client
        .post_watch(&cluster.url(1, "/v3/watch"), &watch)
        .expect("the server responds");
    let (_, messages) = spawn_reader(watch);
    let next =
        || messages.recv_timeout(WAIT_TIMEOUT).expect("a message").expect("the stream is open");
    assert!(next().contains("created"));

    v2_request(&cluster, 2, Some(ROOT), ("DELETE", "/v2/auth/roles/guest", "")).ok();
    let canceled = next();
    assert!(
        canceled.contains("canceled") && canceled.contains("auth is on for the v2 API"),
        "{canceled}"
    );
    for member in 0..3 {
        wait_until("guests are locked out", || status(member, "", "kv/range", &read) == 403);
        for (path, body) in [("kv/put", &put), ("lease/grant", &json!({"TTL": 60}))] {
            let refused = cluster.post_v3(member, path, body);
            assert_eq!(refused.status, 403, "{refused:?}");
            assert!(refused.body.contains("Turn on auth for the v3 API"), "{refused:?}");
        }
        assert_eq!(status(member, ROOT, "kv/put", &put), 200);
        assert_eq!(status(member, "", "maintenance/status", &none), 200);
    }

    enable_v3_auth(&cluster);
    let token = log_in(&cluster, "new").ok().json()["token"].as_str().expect("a token").to_owned();
    for member in 0..3 {
        assert_eq!(status(member, &token, "kv/put", &put), 200);
        assert_eq!(status(member, ROOT, "kv/put", &put), 401, "the v3 API has its own users now");
        assert_eq!(status(member, &token, "cluster/member/remove", &remove), 403);
        assert_eq!(status(member, ROOT, "cluster/member/remove", &remove), 404);
    }
}

#[test]
fn backup_requires_root_of_both_apis_and_contains_no_token() {
    const V3_ROOT: &str = "Basic cm9vdDpuZXc="; // root:new
    let cluster = v2_auth_cluster(1);
    enable_v3_auth(&cluster);
    let status = |auth, path| {
        let headers = BTreeMap::from([("Authorization".to_owned(), String::from(auth))]);
        let response = cluster.client.request("GET", &cluster.url(0, path), &headers, None);
        response.expect("the server responds").status
    };
    for auth in [ROOT, V3_ROOT] {
        assert_eq!(status(auth, "/quorate/status"), 200);
        assert_eq!(status(auth, "/quorate/backup"), 401);
    }
    assert_eq!(status(WRONG_PASSWORD, "/quorate/status"), 401);

    let token = |password| log_in(&cluster, password).ok().at("/token");
    let old = token("new");
    let change = json!({"name": "root", "password": "pw"});
    cluster.post_v3_as(0, old.as_str().expect("a token"), "auth/user/changepw", &change).ok();
    let live = token("pw");
    let file = cluster.dir().join("backup");
    let mut backup = clean_command(QUORATE);
    let endpoint = cluster.url(0, "").replace("://", "://root:pw@");
    let output = backup.args(["backup", "-endpoints", &endpoint, "-to"]).arg(&file).output();
    assert!(output.as_ref().expect("the command runs").status.success(), "{output:?}");
    let file = fs::read(file).expect("the backup was written");
    assert!(!String::from_utf8_lossy(&file).contains(live.as_str().expect("a token")));
}

#[test]
#[ignore = "slow"]
fn reset_root_replaces_the_password_in_both_apis() {
    let mut cluster = v2_auth_cluster(1);
    enable_v3_auth(&cluster);
    log_in(&cluster, "new").ok();
    let stdout = String::from_utf8(reset_root(&cluster, 0).stdout).expect("text");
    let password = stdout.lines().next().and_then(|line| line.rsplit(' ').next());
    let password = password.expect("a password");
    cluster.kill(0);
    cluster.start(0);
    cluster.await_log(0, "root now has the password");
    log_in(&cluster, password).ok();
    assert_eq!(log_in(&cluster, "new").status, 400);
    assert_eq!(v2_request(&cluster, 0, Some(ROOT), ("GET", "/v2/auth/users", "")).status, 401);
}
