//! Tests of elections and leadership transfer.

use super::harness::{ELECTION, HEARTBEAT, Network, id};
use crate::base::id::LogId;
use crate::raft::{Body, Message, ProposeResult};

#[test]
fn three_members_elect_one_stable_leader() {
    let mut net = Network::new(3);
    net.advance(ELECTION * 3);
    let leaders = net.leaders();
    assert_eq!(leaders.len(), 1);
    let term = net.raft(1).term();
    net.advance(ELECTION * 10);
    assert_eq!(net.leaders(), leaders);
    assert_eq!(net.raft(1).term(), term, "a healthy leader is not disturbed");
}

#[test]
fn single_member_leads_only_once_its_vote_is_durable() {
    let mut net = Network::new(1);
    net.peer(1).slow_disk = true;
    let now = net.now;
    net.raft(1).campaign(now);
    net.run_until_idle();
    assert!(!net.raft(1).leads());
    net.peer(1).slow_disk = false;
    net.run_until_idle();
    assert!(net.raft(1).leads());
}

#[test]
fn vote_is_not_sent_before_it_is_durable() {
    let mut net = Network::new(3);
    net.isolated.insert(id(3));
    net.peer(2).slow_disk = true;
    let now = net.now;
    net.raft(1).campaign(now);
    net.run_until_idle();
    // The pre-vote needs no disk; the vote does.
    assert_eq!(net.count(|b| matches!(b, Body::VoteResponse { pre: true, granted: true, .. })), 1);
    assert_eq!(net.count(|b| matches!(b, Body::VoteResponse { pre: false, .. })), 0);
    net.peer(2).slow_disk = false;
    net.run_until_idle();
    assert!(net.raft(1).leads());
}

#[test]
fn late_grant_of_earlier_pre_vote_starts_no_election() {
    let mut net = Network::new(3);
    net.elect(1);
    let (now, term) = (net.now, net.raft(2).term());
    let grant = |term| {
        let body = Body::VoteResponse { pre: true, granted: true, despite_loss: false };
        Message { from: id(3), to: id(2), term, body }
    };
    net.raft(2).campaign(now);
    net.raft(2).step(now, grant(term));
    assert_eq!(net.raft(2).term(), term, "the grant is from before the last election");
    net.raft(2).step(now, grant(term + 1));
    assert_eq!(net.raft(2).term(), term + 1);
}

#[test]
fn member_votes_for_one_candidate_per_term() {
    let mut net = Network::new(3);
    let vote_request = |from| Message {
        from: id(from),
        to: id(1),
        term: 5,
        body: Body::Vote { pre: false, last: LogId::default(), transfer: false },
    };
    let now = net.now;
    net.raft(1).step(now, vote_request(2));
    net.raft(1).step(now, vote_request(3));
    net.raft(1).step(now, vote_request(2));
    let granted: alloc::vec::Vec<bool> = net
        .raft(1)
        .take_messages()
        .map(|o| matches!(o.message.body, Body::VoteResponse { granted: true, .. }))
        .collect();
    assert_eq!(granted, [true, false, true]);
}

#[test]
fn candidate_with_shorter_log_loses() {
    let mut net = Network::with_logs(&[&[1, 1, 1], &[1, 1], &[1, 1, 1]]);
    let now = net.now;
    net.raft(2).campaign(now);
    net.run_until_idle();
    assert!(net.leaders().is_empty());
    net.elect(1);
}

#[test]
fn isolated_member_does_not_disrupt_the_leader() {
    let mut net = Network::new(3);
    net.elect(1);
    let term = net.raft(1).term();
    net.isolated.insert(id(3));
    net.advance(ELECTION * 10);
    assert_eq!(net.raft(3).term(), term, "a pre-vote does not raise the term");
    net.isolated.clear();
    net.advance(ELECTION * 5);
    assert_eq!((net.leaders(), net.raft(1).term()), (alloc::vec![1], term));
}

#[test]
fn leader_steps_down_without_a_quorum() {
    let mut net = Network::new(3);
    net.elect(1);
    net.isolated.extend([id(2), id(3)]);
    net.advance(ELECTION * 2 + HEARTBEAT);
    assert!(net.leaders().is_empty());
}

#[test]
fn lost_vote_request_is_retried() {
    let mut net = Network::new(3);
    let now = net.now;
    net.raft(1).campaign(now);
    net.flush(1);
    net.wire.clear();
    net.advance(HEARTBEAT * 2);
    assert_eq!(net.leaders(), [1], "member 1 wins long before the next election timeout");
}

#[test]
fn vote_request_is_repeated_when_a_peer_connects() {
    let mut net = Network::new(3);
    let now = net.now;
    net.raft(1).campaign(now);
    net.flush(1);
    net.wire.clear();
    net.raft(1).handle_peer_connected(now, id(2));
    net.raft(1).tick(now);
    net.run_until_idle();
    assert_eq!(net.leaders(), [1]);
}

#[test]
fn leadership_is_transferred_to_a_follower() {
    let mut net = Network::new(3);
    net.elect(1);
    net.advance(HEARTBEAT);
    let now = net.now;
    assert!(net.raft(1).transfer(now));
    net.run_until_idle();
    let leaders = net.leaders();
    assert!(leaders == [2] || leaders == [3], "{leaders:?}");
}

#[test]
fn leader_resumes_if_transfer_times_out() {
    let mut net = Network::new(3);
    net.elect(1);
    net.advance(HEARTBEAT);
    let now = net.now;
    assert!(net.raft(1).transfer(now));
    net.flush(1);
    net.wire.clear();
    assert_eq!(net.propose(1, "x"), ProposeResult::NoLeader);
    net.advance(ELECTION + HEARTBEAT);
    assert_eq!(net.leaders(), [1]);
    assert_eq!(net.propose(1, "x"), ProposeResult::Appended);
}

#[test]
fn leader_is_replaced_immediately_after_its_connections_close() {
    let mut net = Network::new(3);
    net.elect(1);
    net.advance(HEARTBEAT);
    net.isolated.insert(id(1));
    let now = net.now;
    net.raft(2).handle_peer_closed(now, id(1));
    net.raft(3).handle_peer_closed(now, id(1));
    net.advance(HEARTBEAT * 3);
    assert_eq!(net.leaders().len(), 2, "a new leader is elected before the old one steps down");
}

#[test]
fn closed_connection_does_not_depose_a_live_leader() {
    let mut net = Network::new(3);
    net.elect(1);
    net.advance(HEARTBEAT);
    let term = net.raft(1).term();
    for closed in [1, 3] {
        let now = net.now;
        net.raft(2).handle_peer_closed(now, id(closed));
        net.advance(ELECTION * 2);
    }
    assert_eq!((net.leaders(), net.raft(1).term()), (alloc::vec![1], term));
}
