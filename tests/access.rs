//! What clients without the right login can see and cause.

use std::fs;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use crate::support::cluster::Cluster;
use crate::support::wait::{wait_for, wait_until};
use crate::v3_users::{ask, guard};

#[test]
fn keys_cannot_forge_or_flood_log_lines() {
    for prefix in
        ["/a\n2026 ERROR forged \x1b[31m/".to_owned(), format!("/{}/", "x".repeat(50_000))]
    {
        let mut cluster = Cluster::new(1).with_flags(&["-quota-backend-bytes=1000000"]);
        cluster.start_all();
        cluster.await_ready();
        let put = json!({"key": STANDARD.encode(prefix + "k"), "value": "eHh4".repeat(20_000)});
        wait_until("the store is reported", || {
            ask(&cluster, 0, "", "kv/put", &put);
            cluster.process(0).log().contains("most space is taken by")
        });
        let log = fs::read_to_string(cluster.process(0).log_file()).expect("the log is text");
        assert!(!log.contains("\n2026 ERROR forged") && !log.contains('\x1b'), "{log}");
        assert!(log.lines().all(|line| line.len() < 2000));
    }
}
