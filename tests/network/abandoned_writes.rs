//! Tests that a write goes to the next leader only while its client waits.

use std::collections::BTreeMap;
use std::thread;
use std::time::Duration;

use quorate_core::api::v3::RpcRequest;
use quorate_core::proto::kv::PutRequest;
use serde_json::json;

use super::client_memory::block_on;
use crate::support::cluster::Cluster;
use crate::support::grpc::GrpcClient;
use crate::support::process::Signal;
use crate::support::v3_client::base64;
use crate::support::wait::wait_until;

/// Sends a write by each protocol, and gives them up after `patience`.
fn abandon_writes(cluster: &Cluster, member: usize, patience: Duration) {
    let client = cluster.client.with_other_timeout(patience);
    let url = |path| cluster.url(member, path);
    let put = |key| json!({"key": base64(key)}).to_string();
    let deadline = BTreeMap::from([("Grpc-Timeout".into(), format!("{}m", patience.as_millis()))]);
    let learner = json!({"peerURLs": [cluster.peer_url(3)], "isLearner": true}).to_string();
    let grpc = async {
        let client = GrpcClient::connect(&url(""), "").await.expect("a connection");
        let put = RpcRequest::Put(PutRequest { key: "grpc".into(), ..PutRequest::default() });
        drop(tokio::time::timeout(patience, client.call(&put)).await);
    };
    thread::scope(|scope| {
        scope.spawn(|| client.put(&url("/v2/keys/abandoned"), "value=v"));
        scope.spawn(|| client.post_json(&url("/v3/kv/put"), &put("hang-up")));
        scope.spawn(|| client.post_json(&url("/v3/cluster/member/add"), &learner));
        scope.spawn(|| {
            cluster.client.request("POST", &url("/v3/kv/put"), &deadline, Some(&put("deadline")))
        });
        block_on(grpc);
    });
}

#[test]
#[ignore = "slow"]
fn next_leader_gets_only_the_writes_whose_clients_wait() {
    let mut cluster =
        Cluster::new(4).with_initial(&[0, 1, 2]).with_flags(&["-election-timeout", "3000"]);
    (0..3).for_each(|member| cluster.start(member));
    cluster.await_ready();
    let awaited = json!({"key": base64("awaited")});
    let leader = cluster.leader();
    let follower = (leader + 1) % 3;
    wait_until("the cluster serves the v3 API", || {
        cluster.post_v3(follower, "kv/put", &awaited).status == 200
    });
    cluster.process(leader).signal(Signal::STOP);
    let client = cluster.client.with_other_timeout(Duration::from_millis(200));
    wait_until("the leader is frozen", || client.get(&cluster.url(leader, "/version")).is_err());
    // Only the first could be a half-close.
    for patience in [100, 600] {
        abandon_writes(&cluster, follower, Duration::from_millis(patience));
    }
    cluster.post_v3(follower, "kv/put", &awaited).ok();

    let all = json!({"key": "AA==", "range_end": "AA=="});
    let v3_keys = cluster.post_v3(follower, "kv/range", &all).ok().at("/count");
    let v2_status = cluster.get_quorum(follower, "/abandoned").status;
    let added = cluster.post_v3(follower, "cluster/member/list", &json!({})).ok().at("/members/3");
    assert_eq!((v3_keys, v2_status, added), (json!("1"), 404, json!(null)));
}
