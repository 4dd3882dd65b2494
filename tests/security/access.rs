//! Tests what clients without valid credentials can see and cause.

use std::collections::BTreeMap;
use std::fs;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use crate::security::v3_users::{enable_auth, log_in};
use crate::support::cluster::Cluster;
use crate::support::wait::{wait_for, wait_until};

#[test]
fn keys_cannot_forge_or_flood_log_lines() {
    for prefix in
        ["/a\n2026 ERROR forged \x1b[31m/".to_owned(), format!("/{}/", "x".repeat(50_000))]
    {
        let mut cluster = Cluster::new(1).with_flags(&["-quota-backend-bytes=1000000"]).launch();
        let put = json!({"key": STANDARD.encode(prefix + "k"), "value": "eHh4".repeat(20_000)});
        wait_until("the log names the largest key prefix", || {
            cluster.post_v3(0, "kv/put", &put);
            cluster.process(0).log().contains("most space is taken by")
        });
        let log = fs::read_to_string(cluster.process(0).log_file()).expect("the log is text");
        assert!(!log.contains("\n2026 ERROR forged") && !log.contains('\x1b'), "{log}");
        assert!(log.lines().all(|line| line.len() < 2000));
    }
}

#[test]
#[ignore = "slow"]
fn restarted_member_responds_only_after_loading_users_and_members() {
    let mut cluster = Cluster::new(3).with_cheap_passwords().launch();
    enable_auth(&cluster);
    // A later log entry persists the commit index that covers enabling auth, so log in twice.
    log_in(&cluster, 1, "root");
    log_in(&cluster, 1, "root");
    cluster.kill_all();
    for (method, path, body) in [
        ("GET", "/quorate/status", None),
        ("PUT", "/config/local/log", Some(r#"{"Level":"DEBUG"}"#)),
        ("POST", "/v3/maintenance/status", Some("{}")),
        ("POST", "/v3/cluster/member/list", Some("{}")),
    ] {
        cluster.start(1);
        let url = cluster.url(1, path);
        let first = wait_for("the port is open", || {
            cluster.client.request(method, &url, &BTreeMap::new(), body).ok()
        });
        if path.ends_with("list") {
            assert_eq!(first.at("/members").as_array().map(Vec::len), Some(3), "{first:?}");
        } else {
            assert!(matches!(first.status, 400 | 401), "{path}: {first:?}");
        }
        cluster.kill(1);
    }
}

#[test]
fn user_and_role_names_over_32_kib_are_refused() {
    let cluster = Cluster::new(1).with_cheap_passwords().launch();
    for path in ["auth/user/add", "auth/role/add"] {
        let add = |len| cluster.post_v3(0, path, &json!({"name": "n".repeat(len)})).status;
        wait_until("the longest name is accepted", || add(32_768) == 200);
        assert_eq!(add(32_769), 400);
    }
}
