//! Tests the statistics that a member derives from its messages and log events.

use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;

use super::*;
use crate::base::id::LogId;
use crate::base::time::{Duration, Instant};
use crate::raft::{Entry, EntryKind};

const LOCAL: MemberId = MemberId(1);
const PEER: MemberId = MemberId(2);

fn at(ms: u64) -> Now {
    let nanos = ms * 1_000_000;
    Now { mono: Instant::from_nanos(nanos), wall: WallTime::from_unix_nanos(nanos as i64) }
}

fn message(from: MemberId, to: MemberId, body: Body) -> Message {
    Message { from, to, term: 2, body }
}

fn append(from: MemberId, to: MemberId, bytes: usize) -> Message {
    let data = Bytes::from(vec![0; bytes]);
    let entry = Entry { term: 2, index: 5, kind: EntryKind::Normal, data };
    let prev = LogId { term: 2, index: 4 };
    message(from, to, Body::Append { prev, entries: vec![entry], commit: 4 })
}

fn become_leader(stats: &mut MemberStats, ms: u64) {
    stats.note(at(ms), &Note::BecameLeader { term: 2, last: LogId::default() });
}

fn new_stats() -> MemberStats {
    let mut stats = MemberStats::new(at(0));
    let cluster = crate::base::id::ClusterId(9);
    stats.note(at(0), &Note::BootDecided { member: LOCAL, cluster, restart: false });
    stats
}

#[test]
fn leader_changes_are_counted_and_timed() {
    let mut stats = new_stats();
    stats.note(at(5), &Note::BecameFollower { term: 2, leader: None });
    assert_eq!(stats.leader, None);
    become_leader(&mut stats, 10);
    assert_eq!((stats.leader, stats.leader_changes), (Some((LOCAL, at(10))), 0));
    stats.note(at(20), &Note::BecameFollower { term: 3, leader: Some(PEER) });
    stats.note(at(30), &Note::BecameFollower { term: 4, leader: Some(PEER) });
    assert_eq!((stats.leader, stats.leader_changes), (Some((PEER, at(20))), 1));
    become_leader(&mut stats, 40);
    assert_eq!((stats.leader, stats.leader_changes), (Some((LOCAL, at(40))), 2));
}

#[test]
fn follower_latency_counts_from_first_unacknowledged_append() {
    let mut stats = new_stats();
    become_leader(&mut stats, 0);
    let ack = message(PEER, LOCAL, Body::Appended { index: 5 });
    stats.record_sent(at(100), &append(LOCAL, PEER, 10));
    stats.record_sent(at(101), &append(LOCAL, PEER, 10));
    stats.record_received(at(104), &ack);
    stats.record_received(at(105), &ack);
    let empty = Body::Append { prev: LogId::default(), entries: vec![], commit: 5 };
    stats.record_sent(at(106), &message(LOCAL, PEER, empty));
    stats.record_sent(at(200), &append(LOCAL, PEER, 10));
    stats.record_received(at(202), &ack);
    stats.record_sent(at(300), &append(LOCAL, PEER, 10));
    stats.record_lost(PEER);
    let (member, follower) = stats.followers().next().unwrap();
    assert_eq!((member, follower.success, follower.fail), (PEER, 3, 1));
    let Latency { current, minimum, maximum, .. } = follower.latency;
    assert_eq!((current, minimum, maximum), (2_000_000, Some(2_000_000), 4_000_000));
    assert_eq!(follower.latency.average(), 3_000_000);
    assert_eq!(follower.latency.deviation(), 1_000_000);
    assert_eq!(stats.sent.count, 5);
    become_leader(&mut stats, 400);
    assert_eq!(stats.followers().count(), 0);
}

#[test]
fn rates_cover_only_recent_messages() {
    let mut stats = new_stats();
    for number in 0..300 {
        stats.record_received(at(number * 10), &append(PEER, LOCAL, 100));
    }
    assert_eq!(stats.received.count, 300);
    let (messages, bytes) = stats.received.rates(at(3_000).mono);
    // 200 messages within 1.99 s.
    assert!((messages - 200.0 / 1.99).abs() < 0.001, "{messages}");
    assert!((bytes - 20_000.0 / 1.99).abs() < 0.1, "{bytes}");
    let later = at(2_990).mono + Duration::from_millis(1_001);
    assert_eq!(stats.received.rates(later), (0.0, 0.0));
    assert_eq!(stats.sent.rates(at(0).mono), (0.0, 0.0));
}

#[test]
fn follower_is_healthy_from_first_response_until_a_loss() {
    let mut stats = new_stats();
    become_leader(&mut stats, 10);
    stats.record_sent(at(10), &append(LOCAL, PEER, 1));
    let since = |stats: &MemberStats| {
        let mut followers = stats.followers();
        followers.next().and_then(|(_, follower)| follower.well_since)
    };
    assert_eq!(since(&stats), None);
    stats.record_received(at(20), &message(PEER, LOCAL, Body::Appended { index: 5 }));
    stats.record_received(at(30), &message(PEER, LOCAL, Body::Appended { index: 6 }));
    assert_eq!(since(&stats), Some(at(20)));
    stats.record_lost(PEER);
    assert_eq!(since(&stats), None);
    stats.record_received(
        at(40),
        &message(PEER, LOCAL, Body::HeartbeatResponse { context: Bytes::new() }),
    );
    assert_eq!(since(&stats), Some(at(40)));
}

#[test]
fn elections_are_kept_with_their_reasons() {
    let mut stats = new_stats();
    let reasons = |stats: &MemberStats| -> Vec<(u64, String)> {
        let elections = stats.condition(HostInfo::default()).elections;
        elections.into_iter().map(|election| (election.term, election.reason)).collect()
    };
    let lead = |stats: &mut MemberStats, term, pre| {
        if pre {
            stats.note(at(0), &Note::Campaigned { term, pre });
        }
        stats.note(at(0), &Note::Campaigned { term, pre: false });
        stats.note(at(0), &Note::BecameLeader { term, last: LogId::default() });
    };
    let follow = |stats: &mut MemberStats, term| {
        stats.note(at(0), &Note::BecameFollower { term, leader: Some(PEER) });
    };
    lead(&mut stats, 1, true);
    stats.note(at(0), &Note::QuorumLost { term: 1 });
    follow(&mut stats, 2);
    follow(&mut stats, 2);
    lead(&mut stats, 3, true);
    stats.note(at(0), &Note::Transferring { to: PEER });
    // A restarted member campaigns until it hears from the leader.
    stats.note(at(0), &Note::Campaigned { term: 5, pre: true });
    follow(&mut stats, 4);
    lead(&mut stats, 5, false);
    follow(&mut stats, 6);
    let expected = [
        (1, "the member had just started"),
        (2, "the leader lost its quorum, and stepped down"),
        (3, "the leader did not respond"),
        (4, "leadership was transferred"),
        (5, "leadership was transferred"),
        (6, ""),
    ];
    assert_eq!(reasons(&stats), expected.map(|(term, reason)| (term, reason.to_string())));
    for term in 7..20 {
        follow(&mut stats, term);
    }
    assert_eq!(reasons(&stats).len(), 8);
}

#[test]
fn wait_reasons_are_cleared_once_leader_is_known() {
    let mut stats = new_stats();
    let waits = |stats: &MemberStats| stats.condition(HostInfo::default()).waits_for;
    let missing = [("infra1".to_string(), "connection refused".to_string())].into();
    stats.note(at(0), &Note::WaitingToForm { missing, remedy: String::new() });
    assert_eq!(waits(&stats), ["infra1: connection refused"]);
    stats.note(at(1), &Note::BecameFollower { term: 1, leader: None });
    assert_eq!(waits(&stats).len(), 1);
    stats.note(at(2), &Note::BecameFollower { term: 1, leader: Some(PEER) });
    assert!(waits(&stats).is_empty());
}

#[test]
fn leader_loss_is_recorded_once_and_forgotten_if_the_leader_returns() {
    let mut stats = new_stats();
    stats.note(at(0), &Note::Campaigned { term: 2, pre: true });
    assert_eq!(stats.leader_losses(), [], "there was no leader to lose");
    let follow = Note::BecameFollower { term: 2, leader: Some(PEER) };
    stats.note(at(1000), &follow);
    stats.note(at(2000), &Note::Campaigned { term: 3, pre: true });
    stats.note(at(3000), &follow);
    assert_eq!(stats.leader_losses(), []);
    stats.note(at(4000), &Note::BecameLeader { term: 3, last: LogId::default() });
    stats.note(at(5000), &Note::QuorumLost { term: 3 });
    stats.note(at(6000), &Note::Campaigned { term: 4, pre: true });
    let at = String::from("1970-01-01T00:00:05Z");
    assert_eq!(stats.leader_losses(), [LeaderLoss { term: 3, no_quorum_at: Some(at.clone()), at }]);
}

#[test]
fn follower_knows_a_transfer_from_the_vote_request() {
    let mut stats = new_stats();
    for (term, transfer) in [(2, true), (3, false)] {
        let vote = Body::Vote { pre: false, last: LogId::default(), transfer };
        stats.record_received(at(0), &Message { term, ..message(PEER, LOCAL, vote) });
        stats.note(at(0), &Note::BecameFollower { term, leader: Some(PEER) });
    }
    let elections = stats.condition(HostInfo::default()).elections;
    let reasons = Vec::from_iter(elections.iter().map(|election| election.reason.as_str()));
    assert_eq!(reasons, ["leadership was transferred", ""]);
}
