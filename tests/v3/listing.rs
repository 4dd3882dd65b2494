//! Tests that clients that list very many keys do not disturb the cluster.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::support::cluster::Cluster;
use crate::support::restart::assert_restart_keeps_data;
use crate::support::wait::{wait_for, wait_until};

const KEYS: usize = 30_000;
const VALUE_SIZE: usize = 1000;

/// Writes all keys, a hundred at a time.
fn fill(cluster: &Cluster, member: usize) {
    let value = STANDARD.encode([b'x'; VALUE_SIZE]);
    for first in (0..KEYS).step_by(100) {
        let puts = (first..first + 100).map(|number| {
            let key = STANDARD.encode(format!("/listed/{number:06}"));
            json!({"request_put": {"key": key, "value": value}})
        });
        let txn = json!({"success": puts.collect::<Vec<Value>>()}).to_string();
        wait_for("the keys are written", || {
            let response = cluster.client.post_json(&cluster.url(member, "/v3/kv/txn"), &txn);
            response.is_ok_and(|response| response.status == 200).then_some(())
        });
    }
}

/// Requests all keys, without reading the response.
fn start_listing(cluster: &Cluster, member: usize) -> TcpStream {
    let url = cluster.url(member, "");
    let mut stream =
        TcpStream::connect(url.trim_start_matches("http://")).expect("the member listens");
    // A zero byte: all keys.
    let body = r#"{"key":"AA==","range_end":"AA=="}"#;
    let length = body.len();
    let head = "POST /v3/kv/range HTTP/1.1\r\nHost: x\r\nConnection: close\r\n";
    write!(stream, "{head}Content-Length: {length}\r\n\r\n{body}").expect("the request is sent");
    stream
}

#[test]
#[ignore = "slow"]
fn stalled_listings_use_little_memory_and_cause_no_election() {
    let mut cluster = Cluster::started(3);
    fill(&cluster, cluster.leader());
    let leader = cluster.leader();
    let memory = || cluster.metric(leader, "process_resident_memory_bytes").expect("a metric");
    let changes =
        || cluster.metric(leader, "etcd_server_leader_changes_seen_total").expect("a metric");
    let before = memory();
    let elections = changes();

    let mut lists: Vec<TcpStream> = (0..4).map(|_| start_listing(&cluster, leader)).collect();
    for list in &lists {
        wait_until("the response begins", || list.peek(&mut [0]).expect("the data is sent") > 0);
    }
    for number in 0..20 {
        cluster.put(leader, "/meanwhile", &number.to_string());
    }
    let growth = memory() - before;
    let total_bytes = (lists.len() * KEYS * VALUE_SIZE) as f64;
    assert!(growth < total_bytes / 4.0, "grew by {growth} for {total_bytes} unread bytes");

    for list in &mut lists {
        let mut text = Vec::new();
        list.read_to_end(&mut text).expect("the response is complete");
        let text = String::from_utf8(text).expect("text");
        assert_eq!(text.matches(r#""mod_revision""#).count(), KEYS);
        assert!(text.contains(&format!(r#"],"count":"{KEYS}"}}"#)), "the count comes last");
    }
    assert_eq!(cluster.leader(), leader);
    assert_eq!(changes(), elections);
    assert_restart_keeps_data(&mut cluster);
}
