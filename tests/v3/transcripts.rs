//! Tests that each v3 request recorded with etcd 3.4.23 gets the same response from Quorate.

use serde_json::json;

use crate::support::cluster::Cluster;
use crate::support::recorded_v3::{V3Replayer, V3Step, V3StepOp, compare_json, recorded_scenarios};
use crate::support::transcript::assert_all_replay;

/// How many scenarios are replayed at the same time. They mostly wait.
const CONCURRENCY: usize = 4;

fn start(cluster: &mut Cluster) {
    cluster.start_with_args(0, &["-initial-cluster", &format!("n1={}", cluster.peer_url(0))]);
}

/// Replays a scenario, and fails at the first difference: later ones would only follow from it.
fn replay(steps: &[V3Step]) -> Result<(), String> {
    let mut cluster = Cluster::new(1).with_flags(&["-name", "n1"]);
    start(&mut cluster);
    let mut replay = V3Replayer::new(&cluster.url(0, ""), &cluster.peer_url(0));
    for step in steps {
        if step.op == V3StepOp::Restart {
            cluster.kill(0);
            start(&mut cluster);
            replay.await_ready();
        }
        replay.step(step)?;
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn every_recorded_v3_request_gets_the_same_response() {
    let scenarios = recorded_scenarios();
    assert!(scenarios.len() >= 17, "only {} scenarios", scenarios.len());
    assert_all_replay(scenarios, CONCURRENCY, replay);
}

/// A comparison that cannot fail would prove nothing.
#[test]
fn json_comparison_detects_differences() {
    let expected = json!({
        "a": "<uint>", "b": "<maybe>", "c": [1, 2], "keys": ["x", "y"], "ttl": "<near:9>", "n": 1,
    });
    let matching = json!({"a": "7", "c": [1, 2], "keys": ["y", "x"], "ttl": "8", "n": 1});
    assert_eq!(compare_json(&expected, &matching, "body"), Ok(()));
    for (field, value) in [
        ("a", json!(7)),
        ("c", json!([2, 1])),
        ("c", json!([1])),
        ("keys", json!(["x", "x"])),
        ("ttl", json!("3")),
        ("n", json!("1")),
        ("new", json!(0)),
    ] {
        let mut other = matching.clone();
        other[field] = value;
        assert!(compare_json(&expected, &other, "body").is_err(), "{field}");
    }
    let mut missing = matching;
    missing.as_object_mut().expect("an object").remove("n");
    assert!(compare_json(&expected, &missing, "body").is_err());
}
