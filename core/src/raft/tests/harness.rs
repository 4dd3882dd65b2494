//! A cluster of Raft state machines without files, network or clock.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;

use bytes::Bytes;

use crate::base::id::{LogId, MemberId};
use crate::base::rng::{Rng, RngStream};
use crate::base::time::{Duration, Instant};
use crate::raft::{
    Body, Conf, Entry, EntryKind, Gate, HardState, InitialState, Log, Message, Outgoing,
    ProposeResult, Raft, RaftSettings, WriteId,
};

pub(super) const HEARTBEAT: Duration = Duration::from_millis(100);
pub(super) const ELECTION: Duration = Duration::from_millis(1000);

/// One member, its disk, and the messages that wait for the disk.
pub(super) struct TestPeer {
    pub(super) raft: Raft,
    /// Writes in progress.
    writes: VecDeque<(Option<HardState>, Option<WriteId>)>,
    held: Vec<Outgoing>,
    /// The durable term, vote and commit index.
    pub(super) durable: HardState,
    pub(super) applied: Vec<Entry>,
    pub(super) slow_disk: bool,
}

pub(super) struct Network {
    pub(super) now: Instant,
    pub(super) peers: BTreeMap<MemberId, TestPeer>,
    pub(super) wire: VecDeque<Message>,
    /// Members that are cut off: they neither send nor receive.
    pub(super) isolated: BTreeSet<MemberId>,
    /// Every message that was delivered.
    pub(super) delivered: Vec<Message>,
}

pub(super) fn id(n: u64) -> MemberId {
    MemberId(n)
}

/// Entries after `base`, one for each term given.
pub(super) fn entries(base: LogId, terms: &[u64]) -> Vec<Entry> {
    let entry = |(index, &term): (u64, &u64)| Entry {
        term,
        index,
        kind: EntryKind::Normal,
        data: Bytes::from_static(b"x"),
    };
    (base.index + 1..).zip(terms).map(entry).collect()
}

impl Network {
    /// Members 1 to `n`, all with the empty log.
    pub(super) fn new(n: u64) -> Self {
        Self::with_logs(&alloc::vec![&[][..]; usize::try_from(n).unwrap()])
    }

    /// A member for each log, given by the terms of its entries.
    pub(super) fn with_logs(logs: &[&[u64]]) -> Self {
        let ids: BTreeSet<MemberId> = (1..=logs.len() as u64).map(MemberId).collect();
        let peers = ids.iter().zip(logs).map(|(&id, terms)| (id, TestPeer::new(id, &ids, terms)));
        Self {
            now: Instant::default(),
            peers: peers.collect(),
            wire: VecDeque::new(),
            isolated: BTreeSet::new(),
            delivered: Vec::new(),
        }
    }

    /// Restarts a member on a disk that holds only entries of these terms.
    pub(super) fn restart_with_log(&mut self, n: u64, terms: &[u64]) {
        let ids = self.peers.keys().copied().collect();
        self.peers.insert(id(n), TestPeer::new(id(n), &ids, terms));
    }

    pub(super) fn raft(&mut self, n: u64) -> &mut Raft {
        &mut self.peers.get_mut(&id(n)).unwrap().raft
    }

    pub(super) fn peer(&mut self, n: u64) -> &mut TestPeer {
        self.peers.get_mut(&id(n)).unwrap()
    }

    /// Lets a member do its pending work: write, send, apply.
    pub(super) fn flush(&mut self, n: u64) {
        let now = self.now;
        let peer = self.peers.get_mut(&id(n)).unwrap();
        peer.raft.flush();
        if let Some(batch) = peer.raft.take_batch() {
            peer.writes.push_back((batch.hard_changed.then_some(batch.hard), batch.written));
        }
        peer.held.extend(peer.raft.take_messages());
        if !peer.slow_disk {
            peer.finish_writes(now);
        }
        let is_synced = peer.writes.is_empty();
        let is_hard_synced = !peer.writes.iter().any(|(hard, _)| hard.is_some());
        let (ready, held): (Vec<_>, Vec<_>) =
            peer.held.drain(..).partition(|outgoing| match outgoing.gate {
                Gate::HardState => is_hard_synced,
                Gate::Log => is_synced,
            });
        peer.held = held;
        self.wire.extend(ready.into_iter().map(|outgoing| outgoing.message));
        peer.apply();
        peer.raft.check_invariants();
    }

    /// Delivers messages until there are none.
    pub(super) fn run_until_idle(&mut self) {
        for _ in 0..10_000 {
            let ids: Vec<u64> = self.peers.keys().map(|id| id.0).collect();
            for n in ids {
                self.flush(n);
            }
            let Some(message) = self.wire.pop_front() else { return };
            self.deliver(message);
        }
        panic!("the cluster never becomes idle");
    }

    pub(super) fn deliver(&mut self, message: Message) {
        if self.isolated.contains(&message.from) || self.isolated.contains(&message.to) {
            return;
        }
        self.delivered.push(message.clone());
        let now = self.now;
        let to = message.to.0;
        self.raft(to).step(now, message);
        self.flush(to);
    }

    /// Lets time pass in steps of a tenth of the heartbeat interval.
    pub(super) fn advance(&mut self, time: Duration) {
        let until = self.now + time;
        while self.now < until {
            self.now = self.now + HEARTBEAT / 10;
            let now = self.now;
            for peer in self.peers.values_mut() {
                peer.raft.tick(now);
            }
            self.run_until_idle();
        }
    }

    /// Makes a member campaign, and asserts that it wins.
    pub(super) fn elect(&mut self, n: u64) {
        let now = self.now;
        self.raft(n).campaign(now);
        self.run_until_idle();
        assert!(self.raft(n).leads(), "{n} wins");
    }

    pub(super) fn propose(&mut self, n: u64, data: &'static str) -> ProposeResult {
        self.raft(n).propose(EntryKind::Normal, Bytes::from_static(data.as_bytes()))
    }

    /// Cuts a member off while the leader, member 1, commits `count` entries with the others.
    pub(super) fn commit_without(&mut self, n: u64, count: usize) {
        self.isolated.insert(id(n));
        for _ in 0..count {
            self.propose(1, "x");
            self.run_until_idle();
        }
    }

    pub(super) fn leaders(&self) -> Vec<u64> {
        self.peers.iter().filter(|(_, p)| p.raft.leads()).map(|(id, _)| id.0).collect()
    }

    /// The log of all members, which must be the same everywhere.
    pub(super) fn assert_same_log(&self) -> Vec<LogId> {
        let mut logs = self.peers.values().map(|peer| {
            let log = peer.raft.log();
            (log.base().index + 1..=log.last().index)
                .map(|index| log.get(index).unwrap().id())
                .collect::<Vec<_>>()
        });
        let first = logs.next().unwrap();
        for other in logs {
            assert_eq!(first, other);
        }
        first
    }

    pub(super) fn count(&self, filter: impl Fn(&Body) -> bool) -> usize {
        self.delivered.iter().filter(|message| filter(&message.body)).count()
    }
}

impl TestPeer {
    fn new(id: MemberId, ids: &BTreeSet<MemberId>, terms: &[u64]) -> Self {
        let log = Log::new(LogId::default(), entries(LogId::default(), terms));
        let term = log.last().term;
        let settings =
            RaftSettings { id, heartbeat_interval: HEARTBEAT, election_timeout: ELECTION };
        let conf = Conf { voters: ids.clone(), learners: BTreeSet::new() };
        let hard = HardState { term, vote: None, commit: 0 };
        let start = InitialState { hard, log, conf, applied: 0 };
        let rng = Rng::new([u8::try_from(id.0).unwrap(); 32], RngStream::Election);
        let raft = Raft::new(settings, start, rng, Instant::default());
        Self {
            raft,
            writes: VecDeque::new(),
            held: Vec::new(),
            durable: hard,
            applied: Vec::new(),
            slow_disk: false,
        }
    }

    pub(super) fn finish_writes(&mut self, now: Instant) {
        while let Some((hard, written)) = self.writes.pop_front() {
            if let Some(hard) = hard {
                self.durable = hard;
                self.raft.hard_durable(now, hard);
            }
            if let Some(written) = written {
                self.raft.written(written);
            }
            // The completed write may have caused another one.
            if let Some(batch) = self.raft.take_batch() {
                self.writes.push_back((batch.hard_changed.then_some(batch.hard), batch.written));
            }
            self.held.extend(self.raft.take_messages());
        }
    }

    fn apply(&mut self) {
        for entry in self.raft.to_apply(usize::MAX) {
            self.raft.applied(entry.index);
            self.applied.push(entry);
        }
    }
}
