//! Tests that every member enforces the users, roles and permissions of the v3 API.

use std::collections::BTreeMap;
use std::thread;

use serde_json::{Value, json};

use crate::storage::backup::backup;
use crate::support::cluster::Cluster;
use crate::support::transcript::spawn_reader;
use crate::support::wait::{WAIT_TIMEOUT, wait_until};

/// Users besides `root`. Their passwords are their names.
const USERS: usize = 6;

pub(crate) fn log_in(cluster: &Cluster, member: usize, name: &str) -> String {
    let body = json!({"name": name, "password": name});
    let response = cluster.post_v3(member, "auth/authenticate", &body).ok();
    response.json()["token"].as_str().expect("a token").to_owned()
}

/// Three members with authentication.
fn auth_cluster() -> Cluster {
    let cluster = Cluster::new(3).with_cheap_passwords().launch();
    enable_auth(&cluster);
    cluster
}

/// Turns authentication on. Each user may read and write the key `k`.
pub(crate) fn enable_auth(cluster: &Cluster) {
    wait_until("the cluster serves the v3 API", || {
        cluster.post_v3(0, "kv/put", &json!({"key": "aw=="})).status == 200
    });
    let change = |path: &str, body: Value| drop(cluster.post_v3(0, path, &body).ok());
    change("auth/role/add", json!({"name": "r"}));
    let perm = json!({"permType": "READWRITE", "key": "aw=="});
    change("auth/role/grant", json!({"name": "r", "perm": perm}));
    for name in (0..USERS).map(|user| format!("u{user}")) {
        change("auth/user/add", json!({"name": name, "password": name}));
        change("auth/user/grant", json!({"user": name, "role": "r"}));
    }
    change("auth/user/add", json!({"name": "root", "password": "root"}));
    change("auth/user/grant", json!({"user": "root", "role": "root"}));
    change("auth/enable", json!({}));
}

#[test]
#[ignore = "slow"]
fn token_is_valid_at_every_member_immediately() {
    let cluster = auth_cluster();
    thread::scope(|scope| {
        for client in 0..50 * USERS {
            let cluster = &cluster;
            scope.spawn(move || {
                let token = log_in(cluster, client % 3, &format!("u{}", client % USERS));
                let put = json!({"key": "aw==", "value": "YQ=="});
                for member in 0..3 {
                    let response =
                        cluster.post_v3_as((client + member) % 3, &token, "kv/put", &put);
                    assert_eq!(response.status, 200, "{response:?}");
                }
            });
        }
    });
    let read = json!({"key": "aw=="});
    for member in 0..3 {
        assert_eq!(cluster.post_v3(member, "kv/range", &read).status, 400);
        assert_eq!(cluster.post_v3_as(member, "abc.7", "kv/range", &read).status, 401);
    }
}

#[test]
#[ignore = "slow"]
fn token_survives_restarts_but_not_a_password_change() {
    let mut cluster = auth_cluster();
    let [root, user] = ["root", "u1"].map(|name| log_in(&cluster, 0, name));
    cluster.kill_all();
    cluster.start_and_await_all();
    let read = json!({"key": "aw=="});
    for member in 0..3 {
        cluster.post_v3_as(member, &user, "kv/range", &read).ok();
    }
    let headers = BTreeMap::from([("Authorization".to_owned(), user.clone())]);
    let watch = json!({"create_request": read}).to_string();
    let url = cluster.url(1, "/v3/watch");
    let watch =
        cluster.client.post_watch_with(&url, &headers, &watch).expect("the server responds");
    let (_, messages) = spawn_reader(watch);
    let next =
        || messages.recv_timeout(WAIT_TIMEOUT).expect("a message").expect("the stream is open");
    assert!(next().contains("created"));
    // Even the same password revokes the token, but only another one would end the watch.
    let change = json!({"name": "u1", "password": "u1"});
    cluster.post_v3_as(2, &root, "auth/user/changepw", &change).ok();
    assert_eq!(cluster.post_v3_as(2, &user, "kv/range", &read).status, 401);
    cluster.post_v3_as(2, &root, "kv/put", &read).ok();
    assert!(next().contains("events"), "the open watch continues");
    // No key changes, but the lost permission cancels the watch at once.
    cluster.post_v3_as(2, &root, "auth/user/revoke", &json!({"name": "u1", "role": "r"})).ok();
    let canceled = next();
    assert!(canceled.contains("canceled") && canceled.contains("permission denied"), "{canceled}");
}

/// A backup has all keys, and the hashes of all passwords.
#[test]
fn backups_and_member_changes_require_root_with_v3_auth() {
    let cluster = auth_cluster();
    let file = cluster.dir().join("copy");
    for (user, allowed) in
        [("", false), ("u1:u1@", false), ("root:bad@", false), ("root:root@", true)]
    {
        let url = cluster.url(0, "").replace("http://", &format!("http://{user}"));
        assert_eq!(backup(&url, &file, &[]).status.success(), allowed, "{user}");
    }
    let remove =
        cluster.client.delete(&cluster.url(0, "/v2/members/1")).expect("the server responds");
    assert_eq!(remove.status, 401);
    assert_eq!(
        cluster
            .client
            .put(&cluster.url(0, "/v2/keys/a"), "value=1")
            .expect("the server responds")
            .status,
        401
    );
}
