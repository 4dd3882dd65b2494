//! Tests of configuration changes.

use alloc::collections::BTreeSet;

use bytes::Bytes;

use super::harness::{ELECTION, HEARTBEAT, Network, id};
use crate::base::id::LogId;
use crate::base::rng::{Rng, RngStream};
use crate::raft::{
    Body, Conf, EntryKind, InitialState, Log, MemberChange, Message, Raft, RaftSettings,
};
use crate::state::entry::conf_change::{ConfChange, ConfChangeKind};

/// Two members. Member 1 leads and has appended the removal of member 2 at index 2. Both hold that
/// entry.
fn with_pending_removal() -> Network {
    let mut net = Network::new(2);
    net.elect(1);
    let kind = ConfChangeKind::RemoveNode;
    let removal = ConfChange { id: 1, kind, node: id(2), context: Bytes::new() }.encode();
    net.raft(1).propose(EntryKind::ConfChange, removal);
    net.flush(1);
    let append = net.wire.pop_front().expect("the append is sent immediately");
    net.deliver(append);
    net
}

fn applied(net: &mut Network, n: u64) -> u64 {
    net.raft(n).applied_index()
}

#[test]
fn conf_change_is_applied_only_after_its_commit_is_durable() {
    let mut net = with_pending_removal();
    net.peer(1).slow_disk = true;
    let response = net.wire.pop_front().expect("member 2 acknowledges the entry");
    assert_eq!(response.body, Body::Appended { index: 2 });
    net.deliver(response);
    assert_eq!(net.raft(1).commit(), 2);
    assert_eq!(applied(&mut net, 1), 1, "the commit index is not durable yet");
    net.propose(1, "x");
    net.run_until_idle();
    assert_eq!(applied(&mut net, 1), 1, "no later entry is applied before the change");
    assert!(!net.raft(1).has_to_apply(), "the leader waits for the disk without spinning");
    net.peer(1).slow_disk = false;
    net.run_until_idle();
    assert_eq!(applied(&mut net, 1), 3);
}

/// Nothing is written after the removal. If its commit were not durable, a restarted leader would
/// not know of it, and would ask the removed member for its vote.
#[test]
fn applied_removal_survives_a_restart() {
    let mut net = with_pending_removal();
    net.run_until_idle();
    assert_eq!(applied(&mut net, 1), 2);
    let peer = net.peer(1);
    let log = peer.raft.log();
    let entries = (1..=2).filter_map(|index| log.get(index).cloned());
    let start = InitialState {
        hard: peer.durable,
        log: Log::new(LogId::default(), entries),
        conf: Conf { voters: [id(1), id(2)].into(), learners: BTreeSet::new() },
        applied: 0,
    };
    let settings =
        RaftSettings { id: id(1), heartbeat_interval: HEARTBEAT, election_timeout: ELECTION };
    let rng = Rng::new([7; 32], RngStream::Election);
    let now = net.now;
    let mut raft = Raft::new(settings, start, rng, now);
    assert_eq!(raft.to_apply(usize::MAX).len(), 2, "the removal is known to be committed");
    raft.applied(2);
    raft.change_conf(MemberChange::Remove(id(2)));
    raft.campaign(now);
    raft.hard_durable(now, raft.hard_state());
    assert!(raft.leads(), "member 1 is the only voter");
}

/// A removed leader hands over right after its removal is committed. The member that takes over may
/// know of that commit without having applied the removal.
#[test]
fn timeout_now_waits_until_conf_change_is_applied() {
    let mut net = with_pending_removal();
    net.peer(2).slow_disk = true;
    net.run_until_idle();
    net.advance(HEARTBEAT);
    assert_eq!(net.raft(2).commit(), 2);
    assert_eq!(applied(&mut net, 2), 1, "the commit index is not durable yet");
    let now = net.now;
    let term = net.raft(2).term();
    net.raft(2).step(now, Message { from: id(1), to: id(2), term, body: Body::TimeoutNow });
    assert!(!net.raft(2).campaigns(), "the removal is not applied yet");
    net.peer(2).slow_disk = false;
    net.flush(2);
    assert_eq!(applied(&mut net, 2), 2);
    let (deadline, _) = net.raft(2).deadline().expect("an election is scheduled");
    assert!(deadline <= now);
    net.raft(2).tick(now);
    assert!(net.raft(2).campaigns());
}

#[test]
fn learner_that_has_forgotten_its_leader_campaigns_once_it_is_promoted() {
    let mut net = Network::new(3);
    net.elect(1);
    let now = net.now + ELECTION * 2;
    let raft = net.raft(2);
    raft.change_conf(MemberChange::Remove(id(2)));
    raft.change_conf(MemberChange::AddLearner(id(2)));
    raft.forget_silent_leader(now);
    assert_eq!(raft.leader(), None);
    raft.change_conf(MemberChange::AddVoter(id(2)));
    raft.tick(now);
    assert!(raft.campaigns());
}

#[test]
fn entries_are_recent_until_the_next_quorum_check() {
    let mut net = Network::new(3);
    net.elect(1);
    net.advance(ELECTION);
    for _ in 0..5 {
        net.propose(1, "x");
    }
    assert_eq!([1, 2].map(|n| net.raft(n).recent_entries()), [5, 0]);
    net.advance(ELECTION);
    assert_eq!(net.raft(1).recent_entries(), 0);
}
