//! Tests of members that have lost votes or entries that they had acknowledged.
//!
//! `Integrity::Behind` marks a member that has lost data, and `Body::Held` is its acknowledgement,
//! which does not count. `Integrity::Unsure` marks a member whose data is not verified yet.

use super::harness::{ELECTION, HEARTBEAT, Network, entries, id};
use crate::base::id::LogId;
use crate::raft::{Body, Integrity, Message};

/// Three members, led by the first. The second is then restarted on a disk that holds only entries
/// of the terms in `retained`.
fn with_data_loss(retained: &[u64], integrity: Integrity) -> Network {
    let mut net = Network::new(3);
    net.elect(1);
    for _ in 0..3 {
        net.propose(1, "x");
        net.run_until_idle();
    }
    net.advance(HEARTBEAT * 2);
    net.restart_with_log(2, retained);
    let now = net.now;
    net.raft(2).set_integrity(now, integrity);
    net
}

#[test]
fn response_to_a_stale_term_does_not_return_a_member_to_the_quorum() {
    let mut net = with_data_loss(&[], Integrity::Behind);
    net.isolated.insert(id(3));
    let before = net.raft(1).commit();
    net.propose(1, "y");
    net.advance(HEARTBEAT * 3);
    let late = Body::Heartbeat { commit: 0, context: bytes::Bytes::new() };
    net.raft(2).respond_to_stale_term(id(1), &late);
    let response = net.raft(2).take_messages().last().expect("a response").message;
    let now = net.now;
    net.raft(1).step(now, response);
    assert_eq!(net.raft(1).commit(), before);
}

#[test]
fn member_with_lost_data_is_replicated_to_but_not_in_quorum() {
    let mut net = with_data_loss(&[], Integrity::Behind);
    net.isolated.insert(id(3));
    let before = net.raft(1).commit();
    net.propose(1, "y");
    net.advance(HEARTBEAT * 3);
    let last = net.raft(1).log().last();
    assert_eq!(net.raft(2).log().last(), last, "member 2 catches up");
    assert_eq!(net.raft(1).commit(), before, "member 2 does not count for the quorum");
    assert!(net.count(|body| matches!(body, Body::Held { .. })) > 0);
    net.isolated.clear();
    net.advance(HEARTBEAT * 3);
    assert_eq!(net.raft(2).commit(), last.index, "members 1 and 3 commit without member 2");

    let now = net.now;
    net.raft(2).set_integrity(now, Integrity::Sound);
    net.isolated.insert(id(3));
    net.propose(1, "z");
    net.advance(HEARTBEAT * 3);
    assert_eq!(net.raft(1).commit(), last.index + 1, "member 2 counts for the quorum again");
}

#[test]
fn restored_member_rejoins_quorum_without_a_new_entry() {
    let mut net = with_data_loss(&[], Integrity::Behind);
    net.advance(HEARTBEAT * 3);
    let in_quorum =
        |net: &mut Network| net.raft(1).follower_status(id(2)).expect("member 1 leads").counts;
    assert!(!in_quorum(&mut net));
    let now = net.now;
    net.raft(2).set_integrity(now, Integrity::Sound);
    net.advance(HEARTBEAT * 2);
    assert!(in_quorum(&mut net));
}

#[test]
fn entries_of_member_with_lost_data_commit_once_it_is_restored() {
    let mut net = with_data_loss(&[], Integrity::Behind);
    net.isolated.insert(id(3));
    net.propose(1, "y");
    net.advance(HEARTBEAT * 3);
    let last = net.raft(1).log().last().index;
    assert_eq!(net.raft(1).commit(), last - 1);
    let now = net.now;
    net.raft(2).set_integrity(now, Integrity::Sound);
    net.advance(HEARTBEAT * 2);
    assert_eq!(net.raft(1).commit(), last, "no new entry is needed");
}

#[test]
fn lost_appends_are_resent_to_member_with_lost_data() {
    let mut net = with_data_loss(&[], Integrity::Behind);
    net.advance(HEARTBEAT * 3);
    net.isolated.insert(id(2));
    net.propose(1, "lost");
    net.run_until_idle();
    net.isolated.clear();
    net.propose(1, "y");
    net.advance(HEARTBEAT * 5);
    let last = net.raft(1).log().last();
    assert_eq!(net.raft(2).log().last(), last);
}

#[test]
fn member_catches_up_after_a_second_data_loss() {
    let mut net = with_data_loss(&[], Integrity::Behind);
    net.advance(HEARTBEAT * 3);
    let last = net.raft(1).log().last();
    assert_eq!(net.raft(2).log().last(), last);
    net.restart_with_log(2, &[1, 1]);
    let now = net.now;
    net.raft(2).set_integrity(now, Integrity::Behind);
    net.advance(HEARTBEAT * 3);
    net.propose(1, "y");
    net.advance(HEARTBEAT * 3);
    assert_eq!(net.raft(2).log().last().index, last.index + 1);
}

#[test]
fn late_rejection_is_not_mistaken_for_a_second_data_loss() {
    let mut net = with_data_loss(&[], Integrity::Behind);
    net.advance(HEARTBEAT * 3);
    let last = net.raft(1).log().last();
    assert_eq!(net.raft(2).log().last(), last);
    net.delivered.clear();
    let body = Body::AppendRejected { index: last.index, hint: LogId::default() };
    let rejection = Message { from: id(2), to: id(1), term: last.term, body };
    net.deliver(rejection.clone());
    net.deliver(rejection);
    net.advance(HEARTBEAT * 3);
    let resent =
        net.count(|body| matches!(body, Body::Append { entries, .. } if !entries.is_empty()));
    assert_eq!(resent, 0, "the rejection predates the acknowledgement");
}

#[test]
fn leader_steps_down_if_its_only_active_follower_lost_data() {
    let mut net = with_data_loss(&[], Integrity::Behind);
    net.isolated.insert(id(3));
    net.advance(ELECTION * 3);
    assert!(net.leaders().is_empty());
    assert_eq!(net.raft(2).hard_state().vote, Some(id(1)), "member 2 cannot vote twice in a term");
}

#[test]
fn member_with_lost_data_neither_votes_nor_campaigns() {
    let mut net = with_data_loss(&[1], Integrity::Behind);
    net.isolated.insert(id(1));
    net.advance(ELECTION * 5);
    assert!(net.leaders().is_empty(), "member 3 alone is not a majority");
    assert!(!net.raft(2).campaigns());
    net.isolated.clear();
    net.advance(ELECTION * 5);
    assert!(net.leaders() == [1] || net.leaders() == [3]);
}

#[test]
fn member_with_unverified_data_acknowledges_nothing() {
    let mut net = with_data_loss(&[1, 1, 1, 1], Integrity::Unsure);
    net.delivered.clear();
    net.propose(1, "y");
    net.advance(HEARTBEAT * 3);
    let has_sent = |net: &Network, filter: fn(&Body) -> bool| {
        net.delivered.iter().any(|message| message.from == id(2) && filter(&message.body))
    };
    assert!(!has_sent(&net, |body| matches!(body, Body::Appended { .. } | Body::Held { .. })));
    let now = net.now;
    net.raft(2).set_integrity(now, Integrity::Sound);
    net.run_until_idle();
    assert!(
        has_sent(&net, |body| matches!(body, Body::Appended { index: 5 })),
        "the withheld acknowledgement is sent immediately"
    );
}

#[test]
fn member_with_unverified_data_is_not_flooded_with_resends() {
    for is_new_leader in [false, true] {
        let mut net = with_data_loss(&[1, 1, 1, 1], Integrity::Unsure);
        if is_new_leader {
            // This leader does not know yet where the logs match.
            net = Network::with_logs(&[&[1], &[1], &[1]]);
            net.isolated.insert(id(2));
            net.elect(1);
            net.isolated.clear();
            let now = net.now;
            net.raft(2).set_integrity(now, Integrity::Unsure);
        }
        net.delivered.clear();
        for _ in 0..10 {
            net.propose(1, "y");
        }
        net.run_until_idle();
        net.raft(1).unreachable(id(2));
        net.advance(ELECTION - HEARTBEAT);
        let now = net.now;
        net.raft(2).set_integrity(now, Integrity::Sound);
        net.run_until_idle();
        let arrived = net.delivered.iter().filter(|message| message.to == id(2));
        let entries = arrived.map(|message| match &message.body {
            Body::Append { entries, .. } => entries.len(),
            _ => 0,
        });
        let entries: usize = entries.sum();
        assert!((10..=22).contains(&entries), "{entries} entries, new leader: {is_new_leader}");
        assert_eq!(net.raft(2).log().last(), net.raft(1).log().last());
    }
}

#[test]
fn follower_acknowledges_nothing_to_a_leader_that_contradicts_its_commits() {
    for is_compacted in [false, true] {
        let mut net = with_data_loss(&[], Integrity::Behind);
        let (now, raft) = (net.now, net.raft(3));
        let (commit, term) = (raft.commit(), raft.term() + 1);
        let prev = raft.log().get(1).expect("the log is whole").id();
        if is_compacted {
            raft.compact(commit);
            assert_eq!(raft.log().base().index, commit);
        }
        // The second append has only the common prefix.
        for entries in [entries(prev, &[term]), [].into()] {
            let body = Body::Append { prev, entries, commit: 1 };
            raft.step(now, Message { from: id(2), to: id(3), term, body });
            assert_eq!(raft.take_messages().count(), 0, "compacted: {is_compacted}");
        }
    }
}
