//! Tests of how much the leader resends on links that reorder, lose or delay messages.

use alloc::vec::Vec;

use super::harness::{HEARTBEAT, Network, entries, id};
use crate::base::id::LogId;
use crate::raft::{Body, Integrity, Message};

/// Three members, and ten appends from the first to the second that have not arrived yet. Each has
/// one entry.
fn ten_appends_in_flight() -> (Network, Vec<Message>) {
    let mut net = Network::new(3);
    net.elect(1);
    for _ in 0..10 {
        net.propose(1, "x");
        net.flush(1);
    }
    let (late, others): (Vec<_>, Vec<_>) =
        net.wire.drain(..).partition(|message| message.to == id(2));
    net.wire = others.into();
    assert_eq!(late.len(), 10);
    net.delivered.clear();
    (net, late)
}

/// The indexes of the entries that reached the second member, in order.
fn delivered_indexes(net: &Network) -> Vec<u64> {
    let to_second = net.delivered.iter().filter(|message| message.to == id(2));
    let appended = to_second.filter_map(|message| match &message.body {
        Body::Append { entries, .. } => Some(entries.iter().map(|entry| entry.index)),
        _ => None,
    });
    let mut indexes: Vec<u64> = appended.flatten().collect();
    indexes.sort_unstable();
    indexes
}

#[test]
fn reordered_appends_are_not_resent() {
    let (mut net, late) = ten_appends_in_flight();
    for message in late.into_iter().rev() {
        net.deliver(message);
    }
    net.advance(HEARTBEAT * 5);
    assert_eq!(net.raft(2).commit(), 11);
    assert_eq!(delivered_indexes(&net), (2..=11).collect::<Vec<_>>());
}

#[test]
fn only_lost_appends_are_resent() {
    let (mut net, mut late) = ten_appends_in_flight();
    late.remove(7);
    late.remove(2);
    for message in late {
        net.deliver(message);
    }
    net.advance(HEARTBEAT * 5);
    assert_eq!(net.raft(2).commit(), 11);
    assert_eq!(delivered_indexes(&net), (2..=11).collect::<Vec<_>>());
}

#[test]
fn follower_catches_up_without_a_reorder_buffer() {
    let (mut net, late) = ten_appends_in_flight();
    for message in late.into_iter().skip(1) {
        net.deliver(message);
        assert!(net.raft(2).clear_reordered());
    }
    net.advance(HEARTBEAT * 5);
    assert_eq!(net.raft(2).commit(), 11);
}

#[test]
fn restarted_follower_gets_each_lost_append_once_while_it_is_silent() {
    let (mut net, _lost) = ten_appends_in_flight();
    let now = net.now;
    net.raft(2).set_integrity(now, Integrity::Unsure);
    net.advance(HEARTBEAT * 300);
    assert_eq!(delivered_indexes(&net), (2..=11).collect::<Vec<_>>());
}

#[test]
fn slow_link_is_not_flooded_with_resends() {
    let (mut net, mut late) = ten_appends_in_flight();
    for _ in 0..100 {
        net.now = net.now + HEARTBEAT / 10;
        let now = net.now;
        net.raft(1).tick(now);
        net.flush(1);
        while let Some(message) = net.wire.pop_front() {
            let has_entries =
                matches!(&message.body, Body::Append { entries, .. } if !entries.is_empty());
            if message.to == id(2) && has_entries {
                late.push(message);
            } else {
                net.deliver(message);
            }
        }
    }
    assert_eq!(late.len(), 10 + 4, "only the first entry is resent, with backoff");
    for message in late {
        net.deliver(message);
    }
    net.run_until_idle();
    assert_eq!(net.raft(2).log().last().index, 11);
    // The response to the first entry could be the response to its duplicate. The leader must then
    // assume that the follower has buffered none of the other nine, so it resends each of them.
    assert_eq!(delivered_indexes(&net).len(), 10 + 4 + 9);
}

#[test]
fn up_to_date_follower_has_no_lag_after_being_unreachable() {
    let mut net = Network::new(3);
    net.elect(1);
    net.raft(1).unreachable(id(2));
    net.advance(HEARTBEAT * 2);
    assert_eq!(net.raft(1).follower_status(id(2)).and_then(|status| status.lag()), None);
}

#[test]
fn buffered_entries_of_an_earlier_term_are_dropped() {
    let mut net = Network::with_logs(&[&[1], &[1], &[1]]);
    let now = net.now;
    let append = |from, term, prev: u64, terms: &[u64]| {
        let prev = LogId { term: 1, index: prev };
        let body = Body::Append { prev, entries: entries(prev, terms), commit: 0 };
        Message { from: id(from), to: id(3), term, body }
    };
    net.raft(3).step(now, append(1, 2, 2, &[2]));
    net.raft(3).step(now, append(2, 3, 1, &[1]));
    assert_eq!(net.raft(3).log().last().index, 2);
    net.raft(3).step(now, append(2, 3, 3, &[3]));
    net.raft(3).step(now, Message { from: id(2), to: id(3), term: 3, body: Body::TimeoutNow });
    assert_eq!(net.raft(3).term(), 4);
    net.raft(3).step(now, append(1, 4, 2, &[1]));
    assert_eq!(net.raft(3).log().last().index, 3);
}
