//! Tests of Raft under the rules of etcd 2.3.

use alloc::vec::Vec;

use super::harness::{ELECTION, HEARTBEAT, Network, id};
use crate::raft::{Body, EtcdRelease};

fn cluster_of_2_3() -> Network {
    let mut net = Network::new(3);
    for n in 1..=3 {
        net.raft(n).set_release(EtcdRelease::V2_3);
    }
    net
}

#[test]
fn etcd_2_3_rules_send_no_pre_vote_or_timeout_now() {
    let mut net = cluster_of_2_3();
    net.elect(1);
    net.advance(HEARTBEAT * 3);
    let now = net.now;
    assert!(!net.raft(1).transfer(now), "etcd 2.3 has no leadership transfer");
    net.isolated.insert(id(1));
    net.advance(ELECTION * 4);
    assert_eq!(net.leaders().iter().filter(|leader| **leader != 1).count(), 1);
    let is_unknown_to_2_3 = |body: &Body| {
        matches!(
            body,
            Body::Vote { pre: true, .. } | Body::VoteResponse { pre: true, .. } | Body::TimeoutNow
        )
    };
    assert_eq!(net.count(is_unknown_to_2_3), 0);
}

#[test]
fn member_rejoins_with_a_higher_term_under_2_3_rules() {
    let mut net = cluster_of_2_3();
    net.elect(1);
    net.isolated.insert(id(3));
    net.advance(ELECTION * 4);
    assert!(net.raft(3).term() > net.raft(1).term(), "member 3 campaigns without a pre-vote");
    net.isolated.clear();
    net.advance(ELECTION * 8);
    assert_eq!(net.leaders().len(), 1);
    let terms = [1, 2, 3].map(|n| net.raft(n).term());
    assert!(terms.iter().all(|term| *term == terms[0]), "{terms:?}");
    net.assert_same_log();
}

#[test]
fn stale_heartbeat_gets_no_response_under_2_3_rules() {
    let mut net = cluster_of_2_3();
    net.elect(1);
    net.isolated.insert(id(1));
    net.advance(ELECTION * 4);
    let leader = net.leaders().into_iter().find(|leader| *leader != 1).expect("a new leader");
    let now = net.now;
    let term = net.raft(leader).term() - 1;
    let body = Body::Heartbeat { commit: 0, context: bytes::Bytes::new() };
    let late = crate::raft::Message { from: id(1), to: id(leader), term, body };
    net.raft(leader).step(now, late.clone());
    let sent: Vec<_> = net.raft(leader).take_messages().collect();
    assert!(sent.iter().all(|out| out.message.to != id(1)), "{sent:?}");
    // Under the rules of 3.4, the deposed leader gets a response with the new term.
    net.raft(leader).set_release(EtcdRelease::V3_4);
    net.raft(leader).step(now, late);
    let sent: Vec<_> = net.raft(leader).take_messages().collect();
    assert!(sent.iter().any(|out| out.message.body == Body::Appended { index: 0 }), "{sent:?}");
}
