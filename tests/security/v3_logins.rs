//! Tests many concurrent v3 logins, as they occur after a server restart.

use std::io::Write as _;
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::client::Client;
use crate::support::cluster::Cluster;
use crate::support::connection::KeepAliveConnection;
use crate::support::raw;
use crate::support::wait::{wait_for, wait_until};

const CLIENTS: usize = 300;
const PATH: &str = "/v3/auth/authenticate";

/// Starts the member with this bcrypt cost for new passwords.
fn start(cluster: &mut Cluster, cost: &str) {
    cluster.start_with_args(
        0,
        &["-bcrypt-cost", cost, "-initial-cluster", &cluster.initial_cluster()],
    );
    cluster.await_ready();
}

/// The password of each user is its name.
fn credentials(name: &str) -> String {
    json!({"name": name, "password": name}).to_string()
}

fn add_user(connection: &mut KeepAliveConnection, user: &str) {
    connection.send("POST", "/v3/auth/user/add", "", &credentials(user)).expect("the data is sent");
    let (status, response) = connection.read_response().expect("the server responds");
    assert_eq!(status, 200, "{response}");
}

fn has_token(response: &str) -> bool {
    let response: Value = serde_json::from_str(response).expect("a JSON response");
    response["token"].as_str().is_some_and(|token| token.contains('.'))
}

/// Each client has its own user, so no hash is shared, and the restart has cleared the password
/// cache. One more client sends slowly, and another times out before its password is hashed.
#[test]
#[ignore = "slow"]
fn concurrent_v3_logins_succeed_after_a_restart() {
    let mut cluster = Cluster::new(1);
    start(&mut cluster, "14");
    wait_until("the member serves the v3 API", || {
        let put = cluster.client.post_json(&cluster.url(0, "/v3/kv/put"), r#"{"key":"eA=="}"#);
        put.is_ok_and(|response| response.status == 200)
    });
    add_user(&mut KeepAliveConnection::open(&cluster.url(0, "")), "costly");
    cluster.kill(0);
    start(&mut cluster, "4");
    let mut connection = KeepAliveConnection::open(&cluster.url(0, ""));
    let users: Vec<String> = (0..CLIENTS).map(|client| format!("u{client}")).collect();
    for user in users.iter().map(String::as_str).chain(["root"]) {
        add_user(&mut connection, user);
    }
    for (path, body) in
        [("auth/user/grant", json!({"user": "root", "role": "root"})), ("auth/enable", json!({}))]
    {
        let url = cluster.url(0, &format!("/v3/{path}"));
        cluster.client.post_json(&url, &body.to_string()).expect("the server responds").ok();
    }
    cluster.kill(0);
    start(&mut cluster, "4");

    let url = cluster.url(0, PATH);
    let mut slow = raw::connect(&url);
    let body = credentials("root");
    let (first, rest) = body.split_at(9);
    let length = body.len();
    let head = format!("POST {PATH} HTTP/1.1\r\nHost: x\r\nContent-Length: {length}\r\n");
    write!(slow, "{head}Connection: close\r\n\r\n{first}").expect("the data is sent");
    let mut clients: Vec<_> =
        users.iter().map(|user| (user, KeepAliveConnection::open(&url))).collect();
    thread::scope(|scope| {
        scope.spawn(|| {
            let short_timeout = Client::with_timeout(Duration::from_millis(250));
            wait_for("a costly password is verified", || {
                let response = short_timeout.post_json(&url, &credentials("costly")).ok()?.ok();
                has_token(&response.body).then_some(())
            });
        });
        for (user, connection) in &mut clients {
            connection.send("POST", PATH, "", &credentials(user)).expect("the data is sent");
        }
        for (user, connection) in &mut clients {
            let (status, response) = connection.read_response().expect("the server responds");
            assert!(status == 200 && has_token(&response), "{user}: {status} {response}");
        }
    });
    slow.write_all(rest.as_bytes()).expect("the data is sent");
    let response = raw::read_to_end(slow);
    assert_eq!(raw::status(&response), Some(200), "{response}");
}
