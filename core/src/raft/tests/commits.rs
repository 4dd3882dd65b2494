//! Tests of the commit index, of durability, and of the limit on uncommitted data.

use alloc::vec;

use bytes::Bytes;
use proptest::prelude::*;

use super::harness::{Network, entries, id};
use crate::base::id::LogId;
use crate::raft::{Body, Entry, EntryKind, Log, Message, ProposeResult};

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

    /// Appends are partial, late and duplicated, and the follower may have a conflicting tail.
    #[test]
    fn follower_commits_only_entries_of_its_leader(
        common in 0..5_usize,
        leader_only in 0..5_usize,
        follower_only in 0..5_usize,
        appends in prop::collection::vec((0..10_usize, 0..5_usize, 0..10_u64), 1..8),
    ) {
        let leader = [vec![1; common], vec![3; leader_only]].concat();
        let follower = [vec![1; common], vec![2; follower_only]].concat();
        let mut net = Network::with_logs(&[&leader, &follower]);
        let all = entries(LogId::default(), &leader);
        for (first, count, commit) in appends {
            let first = first.min(all.len());
            let prev = all[..first].last().map(Entry::id).unwrap_or_default();
            let entries = all[first..].iter().take(count).cloned().collect();
            let body = Body::Append { prev, entries, commit: commit.min(all.len() as u64) };
            let now = net.now;
            net.raft(2).step(now, Message { from: id(1), to: id(2), term: 4, body });
            net.flush(2);
            let applied = &net.peer(2).applied;
            prop_assert!(all.starts_with(applied), "{:?} of {:?}", applied, leader);
        }
    }
}

#[test]
fn write_without_entries_commits_no_overwritten_entry() {
    let mut net = Network::with_logs(&[&[1, 3, 3], &[1, 2, 2]]);
    let all = entries(LogId::default(), &[1, 3, 3]);
    let body = Body::Append { prev: all[0].id(), entries: all[1..].to_vec(), commit: 3 };
    let now = net.now;
    net.raft(2).step(now, Message { from: id(1), to: id(2), term: 4, body });
    assert_eq!(net.raft(2).commit(), 3);
    assert_eq!(net.raft(2).hard_state_without_entries().commit, 1);
    net.flush(2);
    assert_eq!(net.raft(2).hard_state_without_entries().commit, 3);
}

#[test]
fn leader_accepts_more_proposals_once_entries_are_committed() {
    let mut net = Network::new(3);
    net.elect(1);
    let data = Bytes::from(vec![0; 16 << 20]);
    for _ in 0..3 {
        let mut accepted = 0;
        while net.raft(1).propose(EntryKind::Normal, data.clone()) == ProposeResult::Appended {
            accepted += 1;
        }
        assert_eq!(accepted, 4, "at most 64 MiB may be uncommitted");
        net.run_until_idle();
    }
}

#[test]
fn stale_write_does_not_make_replaced_entries_durable() {
    let base = LogId::default();
    let mut log = Log::new(base, []);
    log.offer(base, entries(base, &[1, 1]), 0);
    let (_, old) = log.take_unwritten().expect("two entries");
    log.offer(base, entries(base, &[2, 2]), 0);
    let (_, new) = log.take_unwritten().expect("two replacement entries");
    assert!(!log.written(old));
    assert_eq!(log.durable(), 0);
    assert!(log.written(new));
    assert_eq!(log.durable(), 2);
}
