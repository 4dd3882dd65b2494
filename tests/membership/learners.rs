//! Tests members that a client adds as learners, as kubeadm and Talos do.

use serde_json::json;

use crate::operations::metrics::metric;
use crate::support::client::TestResponse;
use crate::support::cluster::Cluster;
use crate::support::membership::{add, join, learner_count};
use crate::support::wait::{wait_for, wait_until};

fn promote(cluster: &Cluster, via: usize, id: &str) -> TestResponse {
    cluster.post_v3(via, "cluster/member/promote", &json!({"ID": id}))
}

fn assert_not_in_sync(response: &TestResponse) {
    assert_eq!(response.status, 412, "{response:?}");
    assert!(response.body.contains("which is in sync with leader"), "{response:?}");
}

/// Waits until the leader reports a learner that is not promoted for this reason.
pub(crate) fn await_learner(cluster: &Cluster, reason: &str) {
    wait_until(&format!("the learner waits for {reason:?}"), || {
        let report = cluster.client.get(&cluster.url(cluster.leader(), "/quorate/members"));
        report.is_ok_and(|report| report.body.contains(reason))
    });
}

#[test]
#[ignore = "slow"]
fn serving_learner_acts_as_a_follower() {
    let mut cluster = Cluster::new(2).with_initial(&[0]).with_flags(&["-learner-serves"]);
    cluster.start(0);
    cluster.await_ready();
    let body = json!({"peerURLs": [cluster.peer_url(1)], "isLearner": true});
    cluster.post_v3(0, "cluster/member/add", &body).ok();
    join(&mut cluster, 1, &[0, 1]);
    cluster.await_member(1);
    let lease = cluster.post_v3(1, "lease/grant", &json!({"TTL": 60})).ok().at("/ID");
    assert_eq!(
        cluster.post_v3(1, "lease/keepalive", &json!({"ID": lease})).at("/result/TTL"),
        "60"
    );
    let key = json!({"key": "aw=="});
    for version in 1..20 {
        cluster.post_v3(version % 2, "kv/put", &key).ok();
        assert_eq!(cluster.post_v3(1, "kv/range", &key).at("/kvs/0/version"), version.to_string());
    }
    assert_eq!((cluster.get(1, "/readyz").status, learner_count(&cluster, 1)), (200, 1));

    cluster.kill(0);
    wait_until("the learner has no leader", || {
        cluster.metric(1, "etcd_server_has_leader") == Some(0.0)
    });
    assert_ne!(cluster.post_v3(1, "kv/range", &key).status, 200);
}

#[test]
#[ignore = "slow"]
fn learner_is_not_promoted_until_asked() {
    let learner = 3;
    let auto_promoted = 4;
    let mut cluster =
        Cluster::new(5).with_initial(&[0, 1, 2]).with_flags(&["-snapshot-count", "10"]);
    for member in 0..3 {
        cluster.start(member);
    }
    cluster.await_ready();
    let body = json!({"peerURLs": [cluster.peer_url(learner)], "isLearner": true});
    let id = cluster.post_v3(0, "cluster/member/add", &body).ok().at("/member/ID");
    let id = id.as_str().expect("an ID");
    assert_not_in_sync(&promote(&cluster, 1, id));
    join(&mut cluster, learner, &[0, 1, 2, learner]);
    cluster.await_member(learner);
    await_learner(&cluster, "a client must promote it");

    // Members start from snapshots, and the leader promotes another member meanwhile.
    for _ in 0..30 {
        cluster.put(0, "/key", "value");
    }
    cluster.kill_all();
    for member in 0..4 {
        cluster.start(member);
    }
    cluster.await_ready();
    add(&cluster, 0, auto_promoted);
    join(&mut cluster, auto_promoted, &[0, 1, 2, learner, auto_promoted]);
    cluster.await_member(auto_promoted);
    wait_until("the other new member is promoted", || learner_count(&cluster, auto_promoted) == 1);
    await_learner(&cluster, "a client must promote it");

    // Only the leader knows that the learner is down.
    cluster.kill(learner);
    await_learner(&cluster, "it must be reachable from the leader");
    let follower = (cluster.leader() + 1) % 3;
    for via in [cluster.leader(), follower] {
        assert_not_in_sync(&promote(&cluster, via, id));
    }
    cluster.start(learner);
    await_learner(&cluster, "a client must promote it");
    let promoted = wait_for("a follower promotes the learner", || {
        let response = promote(&cluster, follower, id);
        assert!(response.status == 200 || response.body.contains("in sync"), "{response:?}");
        (response.status == 200).then_some(response)
    });
    assert!(!promoted.body.contains("isLearner"), "{promoted:?}");
    assert_eq!(metric(&cluster, follower, "etcd_server_learner_promote_successes"), 1.0);
    let repeated = promote(&cluster, 0, id);
    assert_eq!(repeated.at("/message"), "etcdserver: can only promote a learner member");
}

#[test]
#[ignore = "slow"]
fn max_learners_limits_only_explicit_learners() {
    for (flags, limit) in [(&[][..], 1), (&["-max-learners", "3"], 3)] {
        let cluster = Cluster::new(1).with_flags(flags).launch();
        let add = |port: u16, is_learner: bool| {
            let url = format!("{}:{port}", cluster.peer_url(0).rsplit_once(':').expect("a port").0);
            cluster.post_v3(
                0,
                "cluster/member/add",
                &json!({"peerURLs": [url], "isLearner": is_learner}),
            )
        };
        add(100, false).ok();
        let ids: Vec<_> = (1..=limit).map(|port| add(port, true).ok().at("/member/ID")).collect();
        let too_many = "etcdserver: too many learner members in cluster";
        assert_eq!(add(50, true).at("/message"), too_many);
        let duplicate = json!({"peerURLs": [cluster.peer_url(0)], "isLearner": true});
        let refused = cluster.post_v3(0, "cluster/member/add", &duplicate);
        assert_eq!(refused.at("/message"), "etcdserver: Peer URLs already exists");
        add(101, false).ok();
        cluster.post_v3(0, "cluster/member/remove", &json!({"ID": ids[0]})).ok();
        add(50, true).ok();
    }
}
