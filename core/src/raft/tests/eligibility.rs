//! Tests of members that must not lead.

use super::harness::{ELECTION, HEARTBEAT, Network, id};
use crate::raft::ProposeResult;

/// Three members, of which the first leads and knows that `ineligible` must not.
fn network(ineligible: u64) -> Network {
    let mut net = Network::new(3);
    net.elect(1);
    net.advance(HEARTBEAT);
    let now = net.now;
    net.raft(1).set_ineligible(now, [id(ineligible)].into());
    net
}

#[test]
fn ineligible_leader_transfers_leadership_and_still_acknowledges() {
    let mut net = network(1);
    assert_eq!(net.propose(1, "x"), ProposeResult::NoLeader);
    net.run_until_idle();
    assert_eq!(net.leaders(), [3]);
    net.isolated.insert(id(2));
    net.propose(3, "x");
    net.run_until_idle();
    assert_eq!(net.raft(3).commit(), net.raft(3).log().last().index);
}

#[test]
fn ineligible_leader_steps_down_if_transfer_fails_and_never_campaigns() {
    let mut net = network(1);
    net.flush(1);
    net.wire.clear();
    net.advance(ELECTION + HEARTBEAT);
    assert!(!net.raft(1).leads());
    net.isolated.insert(id(1));
    net.advance(ELECTION * 5);
    assert!(!net.raft(1).campaigns());
}

#[test]
fn leadership_is_not_transferred_to_an_ineligible_member() {
    let mut net = network(3);
    let now = net.now;
    assert!(!net.raft(1).transfer_leadership_to(now, id(3)));
    assert!(net.raft(1).transfer(now));
    net.run_until_idle();
    assert_eq!(net.leaders(), [2]);
}
