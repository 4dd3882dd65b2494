//! Tests automatic compaction of the v3 history, in periodic and revision mode.

use serde_json::json;

use crate::support::client::TestResponse;
use crate::support::cluster::Cluster;
use crate::support::wait::{wait_for, wait_until};

fn post(cluster: &Cluster, path: &str, body: &str) -> TestResponse {
    let url = cluster.url(0, &format!("/v3/kv/{path}"));
    cluster.client.post_json(&url, body).expect("the server responds")
}

/// Writes a key some times. Returns the revision of the first write.
fn write(cluster: &Cluster, times: usize) -> u64 {
    let put = || {
        let response = post(cluster, "put", r#"{"key":"aw==","value":"dg=="}"#);
        (response.status == 200).then_some(response)
    };
    let first = wait_for("the cluster serves the v3 API", put);
    for _ in 1..times {
        put().expect("the write succeeds");
    }
    let revision = first.at("/header/revision");
    revision.as_str().and_then(|text| text.parse().ok()).expect("a revision")
}

/// Waits until a read at an old revision gets etcd's error. The newest state stays.
fn await_compacted(cluster: &Cluster, revision: u64) {
    let old = json!({"key": "aw==", "revision": revision}).to_string();
    wait_until("the old revision is compacted", || {
        let response = post(cluster, "range", &old);
        if response.status == 200 {
            return false;
        }
        let error = "etcdserver: mvcc: required revision has been compacted";
        assert_eq!((response.status, response.at("/error")), (400, json!(error)));
        true
    });
    assert_eq!(post(cluster, "range", r#"{"key":"aw=="}"#).ok().at("/count"), json!("1"));
}

fn with_retention(mode: &str, retention: &str) -> Cluster {
    let flags = ["-auto-compaction-mode", mode, "-auto-compaction-retention", retention];
    Cluster::new(1).with_flags(&flags).launch()
}

#[test]
fn periodic_auto_compaction_drops_old_revisions() {
    let cluster = with_retention("periodic", "1s");
    let first = write(&cluster, 2);
    await_compacted(&cluster, first);
}

/// The test gives each run less time than the retention, but the result does not depend on that.
#[test]
#[ignore = "slow"]
fn periodic_auto_compaction_continues_across_restarts() {
    let mut cluster = with_retention("periodic", "4s");
    let old = json!({"key": "aw==", "revision": write(&cluster, 2)}).to_string();
    for _ in 0..20 {
        std::thread::sleep(std::time::Duration::from_millis(1500));
        if post(&cluster, "range", &old).status == 400 {
            return;
        }
        cluster.kill(0);
        cluster.start(0);
        cluster.await_ready();
    }
    panic!("the old revision is not compacted");
}

#[test]
fn duration_in_revision_mode_is_periodic() {
    let mut cluster = with_retention("revision", "1s");
    await_compacted(&cluster, write(&cluster, 2));
    cluster.await_log(0, "so compaction is periodic");
}

/// Revision mode checks whether to compact every five minutes, and when a member becomes leader.
#[test]
fn revision_auto_compaction_retains_recent_revisions() {
    let mut cluster = with_retention("revision", "5");
    let first = write(&cluster, 20);
    cluster.kill(0);
    cluster.start(0);
    cluster.await_ready();
    await_compacted(&cluster, first);
    let retained = json!({"key": "aw==", "revision": first + 15}).to_string();
    post(&cluster, "range", &retained).ok();
}

#[test]
fn compaction_leaves_the_checksum_of_its_revision_unchanged() {
    let cluster = Cluster::started(1);
    let request = json!({"revision": write(&cluster, 5) + 3}).to_string();
    let hash = |cluster: &Cluster| {
        let response =
            cluster.client.post_json(&cluster.url(0, "/v3/maintenance/hashkv"), &request);
        let response = response.expect("the member responds").ok();
        ["/hash", "/compact_revision", "/hash_revision"].map(|field| response.at(field))
    };
    let before = hash(&cluster);
    post(&cluster, "compaction", &request).ok();
    assert_eq!(hash(&cluster), before);
}
