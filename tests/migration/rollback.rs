//! Tests that etcd ignores the log entries that only Quorate writes, whether it replays them from
//! its WAL or receives them from a peer.

use std::collections::BTreeMap;
use std::path::Path;

use crate::support::client::Client;
use crate::support::cluster::Cluster;
use crate::support::etcd;
use crate::support::raftpb::{proposal, request};
use crate::support::wait::{wait_for, wait_until};

/// The ID of any other member.
const SENDER_ID: u64 = 0x1234;

/// A member of etcd that makes a snapshot every few entries.
fn started(etcd: &Path) -> Cluster {
    Cluster::new(1).with_flags(&["-snapshot-count", "20"]).with_etcd(etcd, &[0]).launch()
}

/// Proposes a request with the method `QUORATE` to the etcd member, and waits until it is in the
/// Raft log. `version` has the sender's server version and its minimum cluster version.
fn propose_unknown_method(cluster: &Cluster, version: [&str; 2]) {
    let members = cluster.client.get(&format!("{}/members", cluster.peer_url(0))).expect("members");
    let id = members.at("/0/id").as_u64().expect("an ID");
    // A Quorate cluster writes such an entry, with a random nonce, when it leaves mixed mode.
    let nonce = "0123456789abcdef0123456789abcdef";
    let message = proposal(SENDER_ID, id, &request(77, "QUORATE", "nonce", nonce));
    let headers = [
        ("Content-Type", "application/protobuf"),
        ("X-Etcd-Cluster-ID", members.header("X-Etcd-Cluster-ID").expect("a cluster ID")),
        ("X-Server-From", "1234"),
        ("X-Server-Version", version[0]),
        ("X-Min-Cluster-Version", version[1]),
    ];
    let headers: BTreeMap<_, _> =
        headers.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    let before = raft_index(cluster);
    let url = format!("{}/raft", cluster.peer_url(0));
    let response = Client::new().post_bytes(&url, &headers, &message).expect("the server responds");
    assert_eq!(response.status, 204, "{response:?}");
    // etcd 2.3 also appends entries by itself, so check only that the index has grown.
    wait_until("the entry is in the Raft log", || raft_index(cluster) > before);
}

fn raft_index(cluster: &Cluster) -> u64 {
    let response = cluster.get_local(0, "/");
    let index = response.header("X-Raft-Index").and_then(|index| index.parse().ok());
    index.expect("an X-Raft-Index")
}

fn assert_etcd_ignores_entry(etcd: &Path, version: [&str; 2]) {
    let mut cluster = started(etcd);
    let first = cluster.put(0, "/first", "1").at("/node/createdIndex").as_u64();
    let mut next = first.expect("an index");
    for _ in 0..3 {
        propose_unknown_method(&cluster, version);
        next += 1;
        let created = cluster.put(0, &format!("/key{next}"), "1").at("/node/createdIndex");
        assert_eq!(created, next, "the unknown entry does not advance the store index");
    }
    // A restart replays the entry. Later, a snapshot covers it.
    for _ in 0..2 {
        let before = cluster.get_quorum(0, "/?recursive=true&sorted=true").body;
        cluster.kill(0);
        cluster.start(0);
        cluster.await_ready();
        assert_eq!(cluster.get_quorum(0, "/?recursive=true&sorted=true").body, before);
        for _ in 0..30 {
            next += 1;
            let created = cluster.put(0, &format!("/key{next}"), "1").at("/node/createdIndex");
            // A restarted member publishes its name, which may advance the store index too.
            let created = created.as_u64().expect("an index");
            assert!((next..=next + 1).contains(&created), "{created} {next}");
            next = created;
        }
    }
    let snapshots = wait_for("there is a snapshot", || {
        let dir = std::fs::read_dir(cluster.data_dir(0).join("member/snap")).ok()?;
        let names = dir.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
        let found = names.filter(|name| name.ends_with(".snap")).count();
        (found > 0).then_some(found)
    });
    assert!(snapshots > 0);
    assert!(cluster.process(0).is_running());
}

#[test]
#[ignore = "needs etcd 3.4"]
fn etcd_3_4_ignores_entries_with_an_unknown_method() {
    let etcd = etcd::server();
    assert_etcd_ignores_entry(&etcd, ["3.4.23", "3.0.0"]);
}

#[test]
#[ignore = "needs etcd 2.3"]
fn etcd_2_3_ignores_entries_with_an_unknown_method() {
    let etcd = etcd::server_2_3();
    assert_etcd_ignores_entry(&etcd, ["2.3.8", "2.2.0"]);
}
