//! Tests membership changes through `/v2/members`.

use std::collections::BTreeSet;

use crate::support::cluster::Cluster;
use crate::support::membership::{add, id_of, join, learner_count, list_members, remove};
use crate::support::wait::{wait_for, wait_until};
use serde_json::json;

/// The messages and the exit status are etcd's, also when the member is started again.
#[test]
fn removed_member_exits_and_cannot_restart() {
    let mut cluster = Cluster::started(3);
    cluster.put(0, "/kept", "1");
    let leader = cluster.leader();
    let others: Vec<usize> = (0..3).filter(|member| *member != leader).collect();
    let removed = id_of(&cluster, others[0], leader);
    assert_eq!(remove(&cluster, others[0], &removed).status, 204, "a leader can be removed too");
    for attempt in 0..2 {
        assert_eq!(cluster.process(leader).wait().code(), Some(0));
        let log = cluster.process(leader).log();
        for line in [
            "the member has been permanently removed from the cluster",
            "the data-dir used by this member must be removed.",
        ] {
            assert!(log.contains(line), "start {attempt}: {log}");
        }
        cluster.mark_exited(leader);
        if attempt == 0 {
            cluster.start(leader);
        }
    }
    let response = remove(&cluster, others[1], &removed);
    assert_eq!(response.status, 410);
    assert_eq!(response.at("/message"), format!("Member permanently removed: {removed}"));
    let update = cluster.client.put_json(
        &cluster.url(others[0], &format!("/v2/members/{removed}")),
        r#"{"peerURLs":["http://127.0.0.1:1"]}"#,
    );
    assert_eq!(update.expect("the server responds").status, 410);
    cluster.put(others[0], "/kept", "2");
    assert_eq!(cluster.get_quorum(others[1], "/kept").at("/node/value"), "2");
    wait_until("both remaining members list two members", || {
        others.iter().all(|via| list_members(&cluster, *via).len() == 2)
    });
}

/// An ID depends on the URLs and the current second, but no ID is ever used again.
#[test]
fn member_added_again_within_a_second_gets_a_new_id() {
    let mut cluster = Cluster::new(2).with_initial(&[0]);
    cluster.start(0);
    cluster.await_ready();
    let mut used = BTreeSet::new();
    for _ in 0..4 {
        let id = add(&cluster, 0, 1);
        assert_eq!(remove(&cluster, 0, &id).status, 204);
        assert!(used.insert(id), "{used:?}");
    }
}

/// A removal that would leave too few started members is refused with the reason.
#[test]
fn removal_that_would_lose_the_quorum_is_refused() {
    let cluster = Cluster::started(1);
    let id = id_of(&cluster, 0, 0);
    let refused = cluster.client.delete(&cluster.url(0, &format!("/v2/members/{id}")));
    let refused = refused.expect("the server responds");
    assert_eq!((refused.status, refused.at("/message")), (500, json!("Internal Server Error")));
    let cause = refused.header("X-Quorate-Cause").expect("the response has a cause");
    assert!(cause.contains("not enough started members"), "{cause}");
    assert_eq!(list_members(&cluster, 0).len(), 1);
}

#[test]
fn only_the_dead_one_of_three_members_can_be_removed() {
    let mut cluster = Cluster::started(3);
    let [live, dead] = [1, 2].map(|member| id_of(&cluster, 0, member));
    // Afterwards, the first member knows that all have started.
    cluster.put(0, "/key", "before");
    cluster.kill(2);
    let request = json!({"ID": u64::from_str_radix(&live, 16).expect("an ID").to_string()});
    let url = cluster.url(0, "/v3/cluster/member/remove");
    let refused = cluster.client.post_json(&url, &request.to_string()).expect("a response");
    assert_eq!(refused.at("/message"), "etcdserver: unhealthy cluster");
    wait_until("the log names the dead member", || {
        let log = cluster.process(0).log();
        log.lines().any(|line| line.contains("would cost the quorum") && line.contains(&dead))
    });
    assert_eq!(remove(&cluster, 0, &dead).status, 204);
    cluster.put(1, "/key", "after");
}

/// Members can move to new peer URLs.
#[test]
fn peer_urls_can_be_updated() {
    let cluster = Cluster::started(3);
    let id = id_of(&cluster, 0, 1);
    let path = format!("/v2/members/{id}");
    let put = |urls: &str| {
        let body = format!("{{\"peerURLs\":[{urls}]}}");
        wait_for("the update gets a response", || {
            let response = cluster.client.put_json(&cluster.url(2, &path), &body).ok()?;
            (response.status != 500).then_some(response)
        })
    };
    let current = cluster.peer_url(1);
    let taken = cluster.peer_url(0);
    let response = put(&format!("\"{taken}\""));
    assert_eq!(
        (response.status, response.at("/message")),
        (409, json!("membership: peerURL exists"))
    );
    assert_eq!(put(&format!("\"{current}\",\"http://127.0.0.1:9\"")).status, 204);
    wait_until("all members list both URLs", || {
        (0..3).all(|via| {
            let listed = cluster.get(via, "/v2/members");
            listed.body.contains("\"http://127.0.0.1:9\"")
        })
    });
    cluster.put(1, "/after", "1");
}

/// If all other members are lost, the survivor can continue alone with every write that it has
/// acknowledged. etcd drops the entries that it does not know to be committed.
#[test]
#[ignore = "slow"]
fn force_new_cluster_keeps_acknowledged_writes() {
    let mut cluster = Cluster::new(4).with_initial(&[0, 1, 2]);
    for member in 0..3 {
        cluster.start(member);
    }
    cluster.await_ready();
    let ids: Vec<String> = (0..3).map(|member| id_of(&cluster, 0, member)).collect();
    let mut last = 0;
    for number in 0..50 {
        last = cluster.put(0, "/kept", &number.to_string()).index();
    }
    cluster.kill_all();
    let mut command = cluster.command(0);
    command.arg("-force-new-cluster");
    cluster.start_with(0, command);
    cluster.await_member(0);
    let stored = cluster.get_quorum(0, "/kept");
    assert_eq!(stored.at("/node/value"), "49");
    assert_eq!(stored.at("/node/modifiedIndex"), last);
    let remaining: Vec<_> =
        list_members(&cluster, 0).iter().map(|member| member["id"].clone()).collect();
    assert_eq!(remaining, [json!(ids[0])]);
    // A former member that comes back learns that it was removed.
    cluster.start(1);
    assert_eq!(cluster.process(1).wait().code(), Some(0));
    assert!(cluster.process(1).log().contains("has been permanently removed"));
    cluster.mark_exited(1);
    cluster.terminate(0);
    cluster.start(0);
    cluster.await_member(0);
    assert_eq!(cluster.get_quorum(0, "/kept").at("/node/value"), "49");
    assert_eq!(remove(&cluster, 0, &ids[2]).status, 410);
    // A new member can join, and gets everything.
    let new = add(&cluster, 0, 3);
    join(&mut cluster, 3, &[0, 3]);
    cluster.await_member(3);
    wait_until("the learner is promoted", || learner_count(&cluster, 3) == 0);
    for read in [cluster.get_quorum(3, "/kept"), cluster.get_local(3, "/kept")] {
        assert_eq!(
            (read.at("/node/value"), read.at("/node/modifiedIndex")),
            (json!("49"), json!(last))
        );
    }
    cluster.put(3, "/kept", "50");
    assert_eq!(cluster.get_quorum(0, "/kept").at("/node/value"), "50");
    let members: BTreeSet<String> = [0, 3].map(|member| id_of(&cluster, 3, member)).into();
    assert_eq!(members, [ids[0].clone(), new].into());
    assert_eq!(list_members(&cluster, 3).len(), 2);
}
