//! Tests that each v2 request recorded with etcd 3.4.23 gets the same response, byte for byte,
//! except for a few deliberate differences.

use crate::support::cluster::Cluster;
use crate::support::template::{Variables, first_mismatch};
use crate::support::transcript::assert_all_replay;
use crate::support::transcript::{V2Replayer, V2Step, expected};
use crate::support::wait::wait_until;

/// How many scenarios are replayed at the same time. They mostly wait.
const CONCURRENCY: usize = 4;

/// A fresh server like the recorded one: named `n1`, and with all origins allowed.
fn server() -> (Cluster, V2Replayer) {
    let mut cluster = Cluster::new(1).with_flags(&["-name", "n1", "-cors", "*"]);
    cluster.start_with_args(0, &["-initial-cluster", &format!("n1={}", cluster.peer_url(0))]);
    cluster.await_ready();
    // Three writes come before the first one of a client. The last of them is the version of the
    // cluster.
    wait_until("the cluster version is decided", || {
        let response = cluster.get(0, "/version");
        !response.body.contains("not_decided")
    });
    let members = cluster.get(0, "/v2/members");
    let mut variables = Variables::default();
    variables.set("client_url", &cluster.url(0, ""));
    variables.set("peer_url", &cluster.peer_url(0));
    variables.set("member_id", members.at("/members/0/id").as_str().expect("an ID"));
    variables.set("long", &"x".repeat(3000));
    let replay = V2Replayer::new(cluster.url(0, ""), variables);
    (cluster, replay)
}

/// Replays a scenario, and fails at the first difference: later ones would only follow from it.
fn replay(steps: &[V2Step]) -> Result<(), String> {
    let (_cluster, mut replay) = server();
    steps.iter().try_for_each(|step| replay.step(step))
}

#[test]
#[ignore = "slow"]
fn every_recorded_v2_request_gets_the_same_response() {
    let scenarios = expected();
    assert!(scenarios.len() > 20, "only {} scenarios", scenarios.len());
    assert_all_replay(scenarios, CONCURRENCY, replay);
}

/// A comparison that cannot fail would prove nothing.
#[test]
fn template_comparison_detects_differences() {
    let template = r#"{"a":"x","n":"<uint>","expiration":"<expiration>","ttl":5,"id":"<hex>"}"#;
    let matching =
        r#"{"a":"x","n":12,"expiration":"2026-11-26T02:47:16.5Z","ttl":4,"id":"8e9e05"}"#;
    assert_eq!(first_mismatch(template, matching), None);
    for (from, to) in [
        ("\"x\"", "\"y\""),
        ("12", "\"12\""),
        ("T02", " 02"),
        ("\"ttl\":4", "\"ttl\":3"),
        ("8e9e05", "8E9X05"),
        ("}", "}\n"),
        ("{", ""),
    ] {
        assert!(
            first_mismatch(template, &matching.replacen(from, to, 1)).is_some(),
            "{from} to {to}"
        );
    }
}
