//! Tests of read index requests.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use bytes::Bytes;

use super::harness::{ELECTION, HEARTBEAT, Network, id};
use crate::base::rng::{Rng, RngStream};
use crate::raft::{Body, Integrity, MemberChange, Message};

/// Sends a request from member `from` to member `to`, as etcd does for its clients.
fn read_index(net: &mut Network, from: u64, to: u64, context: &'static str) {
    let body = Body::ReadIndex { context: Bytes::from_static(context.as_bytes()) };
    net.wire.push_back(Message { from: id(from), to: id(to), term: 0, body });
    net.run_until_idle();
}

/// The index and context of each delivered response.
fn responses(net: &Network) -> Vec<(u64, Bytes)> {
    net.delivered.iter().filter_map(response).collect()
}

fn response(message: &Message) -> Option<(u64, Bytes)> {
    match &message.body {
        Body::ReadIndexResponse { index, context } => Some((*index, context.clone())),
        _ => None,
    }
}

fn is_response(message: &Message) -> bool {
    response(message).is_some()
}

#[test]
fn read_index_is_the_commit_index_at_arrival() {
    let mut net = Network::new(3);
    net.elect(1);
    net.propose(1, "a");
    net.run_until_idle();
    read_index(&mut net, 2, 1, "first");
    assert_eq!(responses(&net), [(2, Bytes::from("first"))]);
    // The leader sent these heartbeats at once, before any were due.
    let heartbeats =
        net.count(|body| matches!(body, Body::Heartbeat { context, .. } if !context.is_empty()));
    assert_eq!(heartbeats, 2);
    // Followers do not respond, and the leader responds only to members.
    read_index(&mut net, 3, 2, "second");
    read_index(&mut net, 9, 1, "third");
    assert_eq!(responses(&net).len(), 1);
}

#[test]
fn leader_confirms_no_read_without_a_quorum() {
    let mut net = Network::new(3);
    net.elect(1);
    // Only the requests reach the old leader.
    net.isolated.extend([id(2), id(3)]);
    let now = net.now;
    for context in ["first", "second"] {
        let body = Body::ReadIndex { context: Bytes::from(context) };
        net.raft(1).step(now, Message { from: id(2), to: id(1), term: 0, body });
    }
    net.propose(1, "unsure");
    net.advance(HEARTBEAT * 3);
    assert_eq!(responses(&net), []);
    // Every heartbeat carries the newest round, and one majority confirms all earlier requests.
    net.isolated.remove(&id(2));
    net.advance(HEARTBEAT * 2);
    assert_eq!(responses(&net), [(1, Bytes::from("first")), (1, Bytes::from("second"))]);
}

#[test]
fn deposed_leader_confirms_no_read() {
    let mut net = Network::new(3);
    net.elect(1);
    net.isolated.insert(id(1));
    let now = net.now;
    let body = Body::ReadIndex { context: Bytes::from("late") };
    net.raft(1).step(now, Message { from: id(2), to: id(1), term: 0, body });
    net.flush(1);
    assert!(!net.wire.iter().any(is_response), "{:?}", net.wire);
    net.advance(ELECTION * 4);
    net.isolated.clear();
    net.advance(ELECTION * 2);
    assert_eq!(net.leaders().len(), 1);
    assert_eq!(responses(&net), []);
}

#[test]
fn late_heartbeat_response_confirms_no_later_read() {
    let mut net = Network::new(3);
    net.elect(1);
    read_index(&mut net, 2, 1, "retried");
    let confirms = |message: &&Message| matches!(&message.body, Body::HeartbeatResponse { context } if !context.is_empty());
    let late = net.delivered.iter().rfind(confirms).unwrap().clone();
    // Members 2 and 3 may have another leader by now.
    net.isolated.extend([id(2), id(3)]);
    let now = net.now;
    net.raft(1).read(Bytes::from_static(b"own"));
    let body = Body::ReadIndex { context: Bytes::from("retried") };
    net.raft(1).step(now, Message { from: id(2), to: id(1), term: 0, body });
    net.raft(1).step(now, late);
    assert_eq!(net.raft(1).take_reads(), []);
}

#[test]
fn new_leader_defers_reads_until_its_first_commit() {
    let mut net = Network::with_logs(&[&[1, 1], &[1, 1], &[1, 1]]);
    let now = net.now;
    net.raft(1).campaign(now);
    while !net.raft(1).leads() {
        net.flush(1);
        let message = net.wire.pop_front().unwrap();
        net.deliver(message);
    }
    assert_eq!(net.raft(1).commit(), 0, "no entry of the new term is committed yet");
    let body = Body::ReadIndex { context: Bytes::from("early") };
    net.raft(1).step(now, Message { from: id(2), to: id(1), term: 0, body });
    net.run_until_idle();
    assert_eq!(responses(&net), [(3, Bytes::from("early"))]);
}

#[test]
fn single_voter_confirms_reads_immediately() {
    let mut net = Network::new(1);
    net.elect(1);
    net.isolated.insert(id(2));
    net.raft(1).change_conf(MemberChange::AddLearner(id(2)));
    let now = net.now;
    let body = Body::ReadIndex { context: Bytes::from("alone") };
    net.raft(1).step(now, Message { from: id(2), to: id(1), term: 0, body });
    net.flush(1);
    let response =
        net.wire.iter().any(|m| matches!(m.body, Body::ReadIndexResponse { index: 1, .. }));
    assert!(response, "{:?}", net.wire);
}

#[test]
fn pending_reads_are_bounded() {
    let mut net = Network::new(3);
    net.elect(1);
    net.isolated.extend([id(2), id(3)]);
    let now = net.now;
    for n in 0..5000_u32 {
        let context = Bytes::copy_from_slice(&n.to_be_bytes());
        let body = Body::ReadIndex { context };
        net.raft(1).step(now, Message { from: id(2), to: id(1), term: 0, body });
    }
    net.isolated.clear();
    net.advance(HEARTBEAT * 2);
    assert_eq!(responses(&net).len(), 1024);
}

#[test]
fn leader_and_follower_get_read_index_for_local_reads() {
    let mut net = Network::new(3);
    net.elect(1);
    net.propose(1, "a");
    net.run_until_idle();
    let context = Bytes::from_static(b"own");
    for member in [1, 2] {
        net.raft(member).read(context.clone());
        assert_eq!(net.raft(member).take_reads(), []);
        net.run_until_idle();
        assert_eq!(net.raft(member).take_reads(), [(2, context.clone())]);
    }
}

#[test]
fn member_with_unverified_data_does_not_confirm_reads() {
    let mut net = Network::new(3);
    net.elect(1);
    net.isolated.insert(id(3));
    let now = net.now;
    net.raft(2).set_integrity(now, Integrity::Unsure);
    net.raft(1).read(Bytes::from_static(b"own"));
    net.advance(HEARTBEAT * 3);
    assert_eq!(net.raft(1).take_reads(), []);
    net.raft(2).set_integrity(now, Integrity::Sound);
    net.advance(HEARTBEAT * 3);
    assert_eq!(net.raft(1).take_reads().len(), 1);
}

/// Random events in a cluster of three members.
struct ReadFuzzer {
    net: Network,
    rng: Rng,
    requests: u64,
    responded: u64,
    /// The highest commit index of any member when a request was made, by the request's context.
    min_indexes: BTreeMap<Bytes, u64>,
}

impl ReadFuzzer {
    fn new(seed: u8) -> Self {
        let rng = Rng::new([seed; 32], RngStream::Election);
        Self { net: Network::new(3), rng, requests: 0, responded: 0, min_indexes: BTreeMap::new() }
    }

    fn member(&mut self) -> u64 {
        1 + self.rng.below(3)
    }

    fn step(&mut self) {
        let waiting = self.net.wire.len() as u64;
        match self.rng.below(40) {
            0..6 => {
                self.net.now = self.net.now + HEARTBEAT / 2;
                let now = self.net.now;
                for peer in self.net.peers.values_mut() {
                    peer.raft.tick(now);
                }
            }
            6 => {
                let member = id(self.member());
                if !self.net.isolated.remove(&member) {
                    self.net.isolated.insert(member);
                }
            }
            7..10 => {
                let member = self.member();
                self.net.propose(member, "x");
            }
            10..13 => {
                let from = self.member();
                let to = self.member();
                let context = Bytes::copy_from_slice(&self.requests.to_be_bytes());
                let commits = self.net.peers.values().map(|peer| peer.raft.commit());
                self.min_indexes.insert(context.clone(), commits.max().unwrap_or(0));
                self.requests += 1;
                let body = Body::ReadIndex { context };
                let request = Message { from: id(from), to: id(to), term: 0, body };
                // The request arrives even if the members are cut off.
                let now = self.net.now;
                self.net.raft(to).step(now, request);
            }
            13 if waiting > 0 => {
                let at = self.rng.below(waiting);
                self.net.wire.remove(usize::try_from(at).unwrap());
            }
            _ if waiting > 0 => {
                // Mostly in order.
                let at = if self.rng.below(4) == 0 { self.rng.below(waiting) } else { 0 };
                let message = self.net.wire.remove(usize::try_from(at).unwrap()).unwrap();
                if message.from != message.to {
                    self.net.deliver(message);
                }
            }
            _ => {}
        }
        for member in 1..=3 {
            self.net.flush(member);
        }
        for (index, context) in self.net.wire.iter().filter_map(response) {
            let min_index = self.min_indexes[&context];
            assert!(index >= min_index, "{index} where {min_index} was committed");
            self.responded += 1;
        }
        self.net.wire.retain(|message| !is_response(message));
    }
}

#[test]
#[ignore = "slow"]
fn read_index_is_never_stale_under_random_faults() {
    let mut responded = 0;
    let mut terms = 0;
    for seed in 0..60 {
        let mut fuzzer = ReadFuzzer::new(seed);
        for _ in 0..3000 {
            fuzzer.step();
        }
        responded += fuzzer.responded;
        terms += fuzzer.net.raft(1).term();
    }
    assert!(responded > 200 && terms > 180, "{responded} responses, {terms} terms");
}
