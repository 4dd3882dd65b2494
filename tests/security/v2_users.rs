//! Tests that every member enforces the users, roles and permissions of the v2 API.

use std::collections::BTreeMap;
use std::process::Output;
use std::thread;

use crate::storage::backup::{backup, restore_ok};
use crate::support::QUORATE;
use crate::support::client::TestResponse;
use crate::support::cluster::{Cluster, clean_command, dir_contents};
use crate::support::refusal::run;
use crate::support::wait::wait_until;

/// `Basic` with name and password in base64.
pub(crate) const ROOT: &str = "Basic cm9vdDpwdw=="; // root:pw
const ROOT_NEW: &str = "Basic cm9vdDpuZXc="; // root:new
const BOB: &str = "Basic Ym9iOnB3"; // bob:pw

pub(crate) fn v2_request(
    cluster: &Cluster,
    member: usize,
    auth: Option<&str>,
    (method, path, body): (&str, &str, &str),
) -> TestResponse {
    let auth = auth.map(|auth| ("Authorization".to_owned(), auth.to_owned()));
    let form = ("Content-Type".to_owned(), "application/x-www-form-urlencoded".to_owned());
    let headers: BTreeMap<_, _> = auth.into_iter().chain([form]).collect();
    let body = (method == "PUT").then_some(body);
    let response = cluster.client.request(method, &cluster.url(member, path), &headers, body);
    response.expect("the server responds")
}

/// Starts three members with `root` and the user `bob`, who may read and write under `/bob`. Guests
/// have no permissions.
fn auth_cluster() -> Cluster {
    let cluster = Cluster::started(3);
    wait_until("the version of the cluster is decided", || {
        !cluster.get(0, "/version").body.contains("not_decided")
    });
    let role = r#"{"role":"bob","permissions":{"kv":{"read":["/bob*"],"write":["/bob*"]}}}"#;
    for (member, path, body) in [
        (0, "/v2/auth/users/root", r#"{"user":"root","password":"pw"}"#),
        (1, "/v2/auth/roles/bob", role),
        (2, "/v2/auth/users/bob", r#"{"user":"bob","password":"pw","roles":["bob"]}"#),
        (0, "/v2/auth/enable", ""),
    ] {
        let response = v2_request(&cluster, member, None, ("PUT", path, body));
        assert!(matches!(response.status, 200 | 201), "{response:?}");
    }
    let response = v2_request(&cluster, 1, Some(ROOT), ("DELETE", "/v2/auth/roles/guest", ""));
    assert_eq!(response.status, 200, "{response:?}");
    for member in 0..3 {
        wait_until("guests are locked out at every member", || {
            v2_request(&cluster, member, None, ("GET", "/v2/keys/", "")).status == 401
        });
    }
    cluster
}

/// Starts one member, and enables auth after these further requests.
fn member_with_auth(setup: &[(&str, &str)]) -> Cluster {
    let cluster = Cluster::started(1);
    let root = [("/v2/auth/users/root", r#"{"user":"root","password":"pw"}"#)];
    for (path, body) in [&root, setup, &[("/v2/auth/enable", "")]].concat() {
        wait_until(path, || v2_request(&cluster, 0, None, ("PUT", path, body)).status < 300);
    }
    cluster
}

#[test]
fn guests_have_no_permission_after_auth_is_enabled() {
    let cluster = member_with_auth(&[("/v2/keys/k", "value=v")]);
    assert_eq!(v2_request(&cluster, 0, None, ("GET", "/v2/keys/k", "")).status, 401);
    assert_eq!(cluster.post_v3(0, "kv/range", &serde_json::json!({"key": "aw=="})).status, 403);
}

#[test]
fn guest_permission_for_a_directory_covers_no_recursive_request() {
    let guest = r#"{"role":"guest","permissions":{"kv":{"read":["/app"],"write":["/app"]}}}"#;
    let cluster = member_with_auth(&[("/v2/keys/app/a/b", ""), ("/v2/auth/roles/guest", guest)]);
    let status = |method, path| v2_request(&cluster, 0, None, (method, path, "")).status;
    assert_eq!(status("GET", "/v2/keys/app"), 200);
    assert_eq!(["GET", "DELETE"].map(|it| status(it, "/v2/keys/app?recursive=true")), [401; 2]);
}

#[test]
fn v2_watch_is_aborted_once_its_client_may_no_longer_read() {
    let cluster = member_with_auth(&[
        ("/v2/auth/roles/bob", r#"{"role":"bob","permissions":{"kv":{"read":["/k"]}}}"#),
        ("/v2/auth/users/bob", r#"{"user":"bob","password":"pw","roles":["bob"]}"#),
    ]);
    let as_root = |path, body| {
        let response = v2_request(&cluster, 0, Some(ROOT), ("PUT", path, body));
        assert!(response.status < 300, "{response:?}");
    };
    for (change, continues) in [
        (r#"{"user":"bob","password":"pw"}"#, true),
        (r#"{"user":"bob","password":"new"}"#, false),
        (r#"{"user":"bob","revoke":["bob"]}"#, false),
    ] {
        as_root("/v2/auth/users/bob", r#"{"user":"bob","password":"pw"}"#);
        let url = cluster.url(0, "/v2/keys/k?wait=true&stream=true");
        let login = BTreeMap::from([("Authorization".to_owned(), BOB.to_owned())]);
        let mut watch = cluster.client.open_stream("GET", &url, &login).expect("it responds");
        as_root("/v2/keys/k", "value=before");
        assert!(watch.try_next_event().is_some(), "{change}");
        as_root("/v2/auth/users/bob", change);
        as_root("/v2/keys/k", "value=after");
        assert_eq!(watch.try_next_event().is_some(), continues, "{change}");
    }
}

#[test]
#[ignore = "slow"]
fn every_member_enforces_auth() {
    let cluster = auth_cluster();
    for member in 0..3 {
        let status = |auth, request| v2_request(&cluster, member, auth, request).status;
        let write = ("PUT", "/v2/keys/bob/a", "value=1");
        assert_eq!(status(None, write), 401);
        assert!(matches!(status(Some(BOB), write), 200 | 201));
        assert_eq!(status(Some(BOB), ("GET", "/v2/keys/bob/a", "")), 200);
        assert_eq!(status(Some(BOB), ("GET", "/v2/keys/other", "")), 401);
        assert_eq!(status(Some("Basic Ym9iOmJhZA=="), write), 401, "a wrong password");
        assert_eq!(status(Some(BOB), ("GET", "/v2/keys/other?wait=true", "")), 401);
        assert_eq!(status(Some(ROOT), ("GET", "/v2/keys/other", "")), 404);
        // Requests that concern the cluster, and the member itself.
        let log = ("PUT", "/config/local/log", r#"{"Level":"INFO"}"#);
        for (auth, expected) in [(None, 401), (Some(BOB), 401), (Some(ROOT), 204)] {
            assert_eq!(status(auth, log), expected, "{auth:?}");
        }
        assert_eq!(status(Some(BOB), ("DELETE", "/v2/members/1", "")), 401);
        assert_eq!(status(Some(ROOT), ("DELETE", "/v2/members/1", "")), 404);
        assert_eq!(status(None, ("GET", "/v2/members", "")), 200);
        assert_eq!(status(None, ("GET", "/health", "")), 200);
    }
}

/// The cache of verified passwords must not outlive a password change.
#[test]
#[ignore = "slow"]
fn old_password_is_refused_by_every_member_after_a_change() {
    let cluster = auth_cluster();
    let users = ("GET", "/v2/auth/users", "");
    for member in 0..3 {
        assert_eq!(v2_request(&cluster, member, Some(ROOT), users).status, 200);
    }
    let change = ("PUT", "/v2/auth/users/root", r#"{"user":"root","password":"new"}"#);
    assert_eq!(v2_request(&cluster, 0, Some(ROOT), change).status, 200);
    assert_eq!(
        v2_request(&cluster, 0, Some(ROOT), users).status,
        401,
        "the member that changed the password refuses the old one immediately"
    );
    for member in 0..3 {
        wait_until("every member accepts the new password", || {
            v2_request(&cluster, member, Some(ROOT_NEW), users).status == 200
        });
        assert_eq!(v2_request(&cluster, member, Some(ROOT), users).status, 401);
    }
    let delete = ("DELETE", "/v2/auth/users/bob", "");
    let read = ("GET", "/v2/keys/bob/a", "");
    assert_eq!(v2_request(&cluster, 2, Some(BOB), read).status, 404);
    assert_eq!(v2_request(&cluster, 2, Some(ROOT_NEW), delete).status, 200);
    assert_eq!(v2_request(&cluster, 2, Some(BOB), read).status, 401);
}

/// No request may slip through while a restarted member loads its users.
#[test]
#[ignore = "slow"]
fn restarted_member_requires_auth_from_its_first_response() {
    let mut cluster = auth_cluster();
    cluster.kill_all();
    cluster.start_all();
    for member in 0..3 {
        wait_until("the member responds", || {
            let response = cluster.client.get(&cluster.url(member, "/v2/keys/"));
            let Ok(response) = response else { return false };
            assert!(response.status >= 401, "{response:?}");
            response.status == 401
        });
    }
}

/// A header with the user `bob` and a wrong password, which differs for each number.
fn wrong_credentials(number: u8) -> String {
    let letter = |number| char::from(b'A' + number % 26);
    format!("Basic Ym9iOmd1{}AA{}", letter(number / 26), letter(number))
}

/// Each wrong password costs a bcrypt hash, and only a few hashes per user may queue. So the
/// correct password is checked soon, and another user's password immediately.
#[test]
#[ignore = "slow"]
fn password_guessing_does_not_lock_out_valid_users() {
    let mut cluster = auth_cluster();
    // A restart clears the cache of verified passwords.
    cluster.kill(0);
    cluster.start(0);
    wait_until("the member requires credentials", || {
        let response = cluster.client.get(&cluster.url(0, "/v2/keys/"));
        response.is_ok_and(|response| response.status == 401)
    });
    let cluster = &cluster;
    let read = ("GET", "/v2/keys/bob", "");
    let guesses: Vec<u16> = thread::scope(|scope| {
        let wrong = |number| v2_request(cluster, 0, Some(&wrong_credentials(number)), read).status;
        let guesses: Vec<_> = (0..150).map(|number| scope.spawn(move || wrong(number))).collect();
        assert_eq!(v2_request(cluster, 0, Some(ROOT), read).status, 404);
        wait_until("the correct password is accepted", || {
            v2_request(cluster, 0, Some(BOB), read).status == 404
        });
        guesses.into_iter().map(|guess| guess.join().expect("the server responds")).collect()
    });
    assert!(guesses.iter().all(|status| matches!(status, 401 | 503)), "{guesses:?}");
    assert!(guesses.contains(&401), "{guesses:?}");
}

#[test]
#[ignore = "slow"]
fn concurrent_valid_logins_succeed_after_a_restart() {
    let mut cluster = auth_cluster();
    cluster.kill_all();
    cluster.start_all();
    wait_until("the member requires credentials", || {
        let response = cluster.client.get(&cluster.url(0, "/v2/keys/"));
        response.is_ok_and(|response| response.status == 401)
    });
    let cluster = &cluster;
    let read = ("GET", "/v2/keys/bob", "");
    let statuses: Vec<u16> = thread::scope(|scope| {
        let clients =
            (0..200).map(|_| scope.spawn(|| v2_request(cluster, 0, Some(BOB), read).status));
        let clients: Vec<_> = clients.collect();
        clients.into_iter().map(|client| client.join().expect("the server responds")).collect()
    });
    assert!(statuses.iter().all(|status| *status == 404), "{statuses:?}");
}

/// Whether a member accepts this password of root: only root may take backups.
fn can_back_up(cluster: &Cluster, member: usize, password: &str) -> bool {
    let url = cluster.url(member, "").replace("://", &format!("://root:{password}@"));
    backup(&url, &cluster.dir().join(format!("backup{member}")), &[]).status.success()
}

pub(crate) fn reset_root(cluster: &Cluster, member: usize) -> Output {
    let mut command = clean_command(QUORATE);
    command.args(["reset-root", "-data-dir"]).arg(cluster.data_dir(member));
    command.output().expect("the command runs")
}

/// The reset needs only access to the data directory of one member.
#[test]
#[ignore = "slow"]
fn reset_root_replaces_the_root_password_at_the_next_start() {
    let mut cluster = auth_cluster();
    let users = ("GET", "/v2/auth/users", "");
    let output = reset_root(&cluster, 1);
    let stdout = String::from_utf8(output.stdout).expect("text");
    assert!(output.status.success(), "{stdout}");
    assert_eq!(v2_request(&cluster, 1, Some(ROOT), users).status, 200, "nothing has changed yet");
    let password =
        stdout.lines().next().and_then(|line| line.rsplit(' ').next()).expect("a password");
    assert!(!can_back_up(&cluster, 1, password));
    cluster.kill(1);
    cluster.start(1);
    cluster.await_log(1, "root now has the password");
    for member in 0..3 {
        wait_until("every member accepts the new password", || {
            can_back_up(&cluster, member, password)
        });
        assert_eq!(v2_request(&cluster, member, Some(ROOT), users).status, 401);
        assert_eq!(v2_request(&cluster, member, None, users).status, 401, "auth stays enabled");
        assert_eq!(
            v2_request(&cluster, member, Some(BOB), ("GET", "/v2/keys/bob", "")).status,
            404
        );
    }
    // The reset happens only once, so that it does not replace a later password.
    let files = dir_contents(&cluster.data_dir(1));
    assert!(files.iter().all(|(path, _)| !path.ends_with("new-root")), "{files:?}");
    let absent = cluster.dir().join("absent");
    let refused = run({
        let mut command = clean_command(QUORATE);
        command.args(["reset-root", "-data-dir"]).arg(&absent);
        command
    });
    let message = format!("the data directory {} contains no Quorate data", absent.display());
    refused.assert_refused(1, &message);
    assert!(!absent.exists());
}

/// A backup contains the password hashes, and whether auth is enabled.
#[test]
#[ignore = "slow"]
fn backup_requires_root_and_restore_keeps_users() {
    let cluster = auth_cluster();
    let file = cluster.dir().join("backup");
    let as_user = |user: &str| cluster.url(0, "").replace("://", &format!("://{user}"));
    for (user, path) in [("", "/quorate/backup"), ("", "/quorate/backup?local=true")] {
        let status = v2_request(&cluster, 0, None, ("GET", path, "")).status;
        assert_eq!(status, 401, "{user} {path}");
    }
    for user in ["", "bob:pw@", "root:wrong@"] {
        let output = backup(&as_user(user), &file, &[]);
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(stderr.contains("a backup needs a user with the role"), "{output:?}");
    }
    let output = backup(&as_user("root:pw@"), &file, &[]);
    assert!(output.status.success(), "{output:?}");

    let mut new = Cluster::new(1);
    restore_ok(&new, 0, &file);
    new.start_all();
    new.await_log(0, "ready to serve client requests");
    assert_eq!(v2_request(&new, 0, Some(ROOT), ("GET", "/v2/keys/", "")).status, 200);
    assert_eq!(v2_request(&new, 0, None, ("GET", "/v2/keys/", "")).status, 401);
    assert_eq!(v2_request(&new, 0, Some(BOB), ("PUT", "/v2/keys/bob/x", "value=1")).status, 201);
}
