//! Tests of log replication and snapshots.

use alloc::vec;

use bytes::Bytes;

use super::harness::{ELECTION, HEARTBEAT, Network, id};
use crate::base::id::{LogId, MemberId};
use crate::raft::{Body, ConfState, EntryKind, MemberChange, ProposeResult, RaftLimits, Snapshot};
use crate::state::entry::conf_change::{ConfChange, ConfChangeKind};

#[test]
fn entry_is_applied_on_all_members() {
    let mut net = Network::new(3);
    net.elect(1);
    assert_eq!(net.propose(1, "a"), ProposeResult::Appended);
    assert_eq!(net.propose(2, "b"), ProposeResult::Forwarded);
    net.run_until_idle();
    for n in 1..=3 {
        let data: vec::Vec<Bytes> = net.peer(n).applied.iter().map(|e| e.data.clone()).collect();
        assert_eq!(data, ["", "a", "b"]);
    }
}

#[test]
fn lone_write_takes_six_messages_unless_etcd_may_be_a_member() {
    for (is_pure, messages) in [(true, 6), (false, 8)] {
        let mut net = Network::new(3);
        (1..=3).for_each(|n| net.raft(n).set_pure(is_pure));
        net.elect(1);
        net.delivered.clear();
        net.propose(1, "a");
        net.run_until_idle();
        assert_eq!(net.delivered.len(), messages);
        assert!((1..=3).all(|n| net.peer(n).applied.len() == 2));
    }
}

#[test]
fn lost_acknowledgement_of_a_committed_entry_is_repeated() {
    let mut net = Network::new(3);
    (1..=3).for_each(|n| net.raft(n).set_pure(true));
    net.elect(1);
    net.propose(1, "a");
    net.flush(1);
    while let Some(message) = net.wire.pop_front() {
        if message.from != id(3) {
            net.deliver(message);
        }
    }
    assert_eq!((net.raft(3).commit(), net.raft(1).slowest_match()), (2, Some(1)));
    net.advance(HEARTBEAT);
    assert_eq!(net.raft(1).slowest_match(), Some(2));
}

#[test]
fn leader_counts_itself_only_for_durable_entries() {
    let mut net = Network::new(3);
    net.elect(1);
    net.isolated.insert(id(3));
    net.peer(1).slow_disk = true;
    net.propose(1, "a");
    net.run_until_idle();
    assert_eq!(net.raft(1).commit(), 1, "the entry is durable on only one member");
    assert_eq!(net.raft(2).log().last().index, 2, "the leader sends before its own sync");
    net.peer(1).slow_disk = false;
    net.run_until_idle();
    assert_eq!(net.raft(1).commit(), 2);
}

#[test]
fn follower_acknowledges_only_durable_entries() {
    let mut net = Network::new(3);
    net.elect(1);
    net.isolated.insert(id(3));
    net.peer(2).slow_disk = true;
    net.propose(1, "a");
    net.run_until_idle();
    assert_eq!(net.raft(1).commit(), 1);
    net.peer(2).slow_disk = false;
    net.run_until_idle();
    assert_eq!(net.raft(1).commit(), 2);
}

/// Figure 7 of the paper: a follower may lack entries, have too many, or both.
#[test]
fn divergent_follower_logs_are_repaired() {
    let leader = [1, 1, 1, 4, 4, 5, 5, 6, 6, 6];
    let others: [&[u64]; 6] = [
        &[1, 1, 1, 4, 4, 5, 5, 6, 6],
        &[1, 1, 1, 4],
        &[1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 6],
        &[1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 7, 7],
        &[1, 1, 1, 4, 4, 4, 4],
        &[1, 1, 1, 2, 2, 2, 3, 3, 3, 3, 3],
    ];
    for other in others {
        let mut net = Network::with_logs(&[&leader, other, &[1, 1]]);
        // A message of term 8 lifts member 1 above all terms in the logs. The third member, which
        // lacks nearly everything, then votes for it.
        let now = net.now;
        net.isolated.insert(id(2));
        net.raft(1).step(
            now,
            crate::raft::Message {
                from: id(2),
                to: id(1),
                term: 8,
                body: Body::VoteResponse { pre: false, granted: false, despite_loss: false },
            },
        );
        net.elect(1);
        net.isolated.clear();
        net.advance(HEARTBEAT * 4);
        assert_eq!(net.assert_same_log().len(), leader.len() + 1, "{other:?}");
    }
}

#[test]
fn rejection_hints_skip_whole_terms() {
    let long: vec::Vec<u64> = [vec![1; 3], vec![2; 300]].concat();
    let winner: vec::Vec<u64> = [vec![1; 3], vec![3; 300]].concat();
    let mut net = Network::with_logs(&[&winner, &long, &winner]);
    net.elect(1);
    net.advance(HEARTBEAT * 2);
    net.assert_same_log();
    let rejected = net.count(|b| matches!(b, Body::AppendRejected { .. }));
    assert!(rejected <= 3, "{rejected} round trips");
}

/// Figure 8 of the paper: an entry of an older term is not committed by counting its copies.
#[test]
fn entries_of_older_terms_are_not_committed_by_counting() {
    let mut net = Network::with_logs(&[&[1, 2], &[1], &[1]]);
    let now = net.now;
    net.raft(1).campaign(now);
    while !net.raft(1).leads() {
        net.flush(1);
        let message = net.wire.pop_front().unwrap();
        net.deliver(message);
    }
    for n in 2..=3 {
        let term = net.raft(1).term();
        net.raft(1).step(
            now,
            crate::raft::Message {
                from: id(n),
                to: id(1),
                term,
                body: Body::Appended { index: 2 },
            },
        );
    }
    assert_eq!(net.raft(1).commit(), 0);
}

#[test]
fn isolated_member_catches_up_after_reconnecting() {
    let mut net = Network::new(3);
    net.elect(1);
    net.commit_without(3, 50);
    net.isolated.clear();
    net.advance(HEARTBEAT * 3);
    assert_eq!(net.assert_same_log().len(), 51);
    assert_eq!(net.raft(3).commit(), 51);
}

#[test]
fn lost_last_append_is_resent() {
    let mut net = Network::new(3);
    net.elect(1);
    net.propose(1, "x");
    net.flush(1);
    net.wire.clear();
    net.advance(HEARTBEAT * 3);
    assert_eq!(net.raft(3).commit(), 2);
}

/// Member 3 was partitioned, and needs the returned snapshot.
fn with_compacted_log() -> (Network, Snapshot) {
    let mut net = Network::new(3);
    net.elect(1);
    net.commit_without(3, 50);
    for n in 1..=2 {
        net.raft(n).compact(40);
    }
    net.isolated.clear();
    net.advance(HEARTBEAT * 3);
    assert!(net.raft(1).wants_snapshot());
    let members: vec::Vec<MemberId> = (1..=3).map(id).collect();
    let snapshot = Snapshot {
        last: LogId { term: 1, index: 45 },
        conf: ConfState { voters: members, learners: vec![] },
        data: Bytes::new(),
    };
    (net, snapshot)
}

#[test]
fn follower_gets_a_snapshot_if_its_entries_are_compacted() {
    let (mut net, snapshot) = with_compacted_log();
    net.raft(1).send_snapshot(&snapshot);
    assert_eq!(net.raft(1).compaction_limit(), Some(45), "member 3 needs the later entries");
    net.run_until_idle();
    let now = net.now;
    let incoming = net.raft(3).take_incoming_snapshot().expect("the snapshot has arrived");
    net.raft(3).installed(now, &incoming);
    net.run_until_idle();
    net.advance(HEARTBEAT * 3);
    assert_eq!(net.raft(3).commit(), 51);
    assert_eq!(net.raft(3).log().base().index, 45);
    assert_eq!(net.raft(1).compaction_limit(), None);
}

#[test]
fn unacknowledged_snapshot_times_out() {
    let (mut net, snapshot) = with_compacted_log();
    net.raft(1).set_limits(RaftLimits { snapshot_checks: 3, ..RaftLimits::DEFAULT });
    net.raft(1).send_snapshot(&snapshot);
    net.flush(1);
    net.wire.clear();
    net.advance(ELECTION * 2);
    assert!(!net.raft(1).wants_snapshot(), "the snapshot may still be in flight");
    net.advance(ELECTION * 3);
    assert!(net.raft(1).wants_snapshot());
}

#[test]
fn second_conf_change_waits_for_the_first() {
    let mut net = Network::new(3);
    net.elect(1);
    let change = |text| ConfChange {
        id: 1,
        kind: ConfChangeKind::UpdateNode,
        node: id(2),
        context: Bytes::from_static(text),
    };
    let first = change(b"first").encode();
    let second = change(b"second").encode();
    net.raft(1).propose(EntryKind::ConfChange, first.clone());
    net.raft(1).propose(EntryKind::ConfChange, second.clone());
    net.flush(1);
    assert_eq!(net.raft(1).log().last().index, 2, "only the first is in the log");
    net.run_until_idle();
    let data = [2, 3].map(|i| net.raft(3).log().get(i).map(|entry| entry.data.clone()));
    assert_eq!(data, [Some(first), Some(second)]);
}

#[test]
fn removed_member_leaves_the_quorum() {
    let mut net = Network::new(2);
    net.elect(1);
    net.isolated.insert(id(2));
    net.propose(1, "x");
    net.run_until_idle();
    assert_eq!(net.raft(1).commit(), 1);
    net.raft(1).change_conf(MemberChange::Remove(id(2)));
    assert_eq!(net.raft(1).commit(), 2);
}

#[test]
fn member_with_full_disk_neither_appends_nor_campaigns() {
    let mut net = Network::new(3);
    net.elect(1);
    let now = net.now;
    net.raft(1).set_disk_full(now, true);
    assert_eq!(net.propose(1, "x"), ProposeResult::Full);
    net.raft(2).set_disk_full(now, true);
    net.raft(3).set_disk_full(now, true);
    net.isolated.insert(id(1));
    net.advance(ELECTION * 4);
    assert!(net.leaders().is_empty());
}
