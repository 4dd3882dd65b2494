//! A member in the model checker: the core's Raft, the core's rules on which messages wait for the
//! disk, and a disk. After each input, it does its remaining work in the same order as a real node.

use std::collections::{BTreeSet, VecDeque};
use std::hash::{Hash, Hasher};

use bytes::Bytes;
use quorate_core::base::disk::Ticket;
use quorate_core::base::id::{LogId, MemberId};
use quorate_core::base::note::Note;
use quorate_core::base::rng::{Rng, RngStream};
use quorate_core::base::time::{Duration, Instant};
use quorate_core::node::replica::disk::durability::Durability;
use quorate_core::raft::{
    Body, Conf, Entry, EntryKind, HardState, InitialState, Log, MemberChange, Message, Raft,
    RaftSettings,
};

use crate::model::disk::Disk;
use crate::model::fault::Fault;
use crate::model::invariant::{self, Violated};
use crate::model::scope::{Scope, member_id};
use crate::model::table::digest;

/// Time stands still, and all timeouts are zero. So every timer is due at every tick, recent
/// contact with a leader prevents no election, and instants carry no information.
pub(crate) const NOW: Instant = Instant::from_nanos(0);

/// An input of a member.
#[derive(Clone, Debug)]
pub(crate) enum Input {
    /// A message arrives.
    Deliver(Message),
    /// Time passes. A follower or candidate campaigns; a leader sends heartbeats and checks whether
    /// a quorum still responds.
    Tick,
    /// The member is told to campaign at once.
    Campaign,
    /// An entry with this data is proposed to the member.
    Propose(u8),
    /// A configuration change is proposed to the member.
    Change(MemberChange),
    /// The oldest write becomes durable.
    Sync,
    /// The member loses power, and restarts.
    Crash,
}

/// A member.
#[derive(Clone, Debug)]
pub(crate) struct Member {
    pub(crate) raft: Raft,
    pub(crate) disk: Disk,
    durability: Durability,
    /// The peers whose removal the member has applied, and which it ignores.
    removed: BTreeSet<MemberId>,
}

/// In this network, the order and the multiplicity of held messages make no difference.
impl Hash for Member {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Self { raft, disk, durability, removed } = self;
        (raft, disk, durability, removed).hash(state);
        let held: BTreeSet<u64> = durability.held().map(|held| digest(&held)).collect();
        held.hash(state);
    }
}

/// The result of an input.
#[derive(Clone, Debug)]
pub(crate) struct Outcome {
    pub(crate) member: Member,
    /// The messages that were sent.
    pub(crate) sent: Vec<Message>,
    /// The commit indexes that the member reached, each with the voters that counted then.
    pub(crate) commits: Vec<(u64, BTreeSet<MemberId>)>,
    /// The invariant that this member alone broke.
    pub(crate) violation: Option<Violated>,
}

impl Member {
    /// The member at a position, at its first start.
    pub(crate) fn new(at: usize, scope: &Scope) -> Self {
        let entry = |(index, term): (u64, &u64)| Entry {
            term: *term,
            index,
            kind: EntryKind::Normal,
            data: Bytes::from(vec![b'A' + u8::try_from(*term).expect("terms are few")]),
        };
        let entries = (1..).zip(&scope.logs[at]).map(entry).collect();
        let hard = HardState { term: scope.first_term(), vote: None, commit: 0 };
        let disk = Disk::new(hard, entries);
        let raft = start(member_id(at), &disk, scope);
        Self { raft, disk, durability: Durability::default(), removed: BTreeSet::new() }
    }

    /// Whether the member neither leads nor campaigns.
    pub(crate) fn is_follower(&self) -> bool {
        !self.raft.leads() && !self.raft.campaigns()
    }

    /// Tells Raft that the writes up to `ticket` are durable.
    fn report_durable(&mut self, ticket: Ticket) {
        for batch in self.durability.mark_durable(ticket) {
            if let Some(hard) = batch.hard {
                self.raft.hard_durable(NOW, hard);
            }
            if let Some(written) = batch.written {
                self.raft.written(written);
            }
        }
    }

    /// The member after an input.
    pub(crate) fn step(&self, input: Input, scope: &Scope) -> Outcome {
        let mut outcome = Outcome {
            member: self.clone(),
            sent: Vec::new(),
            commits: Vec::new(),
            violation: None,
        };
        outcome.handle(input, scope);
        outcome.wake(scope);
        while !scope.slow_disk && outcome.member.disk.is_busy() {
            outcome.handle(Input::Sync, scope);
            outcome.wake(scope);
        }
        outcome
    }
}

/// Starts a process on the durable data.
fn start(id: MemberId, disk: &Disk, scope: &Scope) -> Raft {
    let settings =
        RaftSettings { id, heartbeat_interval: Duration::ZERO, election_timeout: Duration::ZERO };
    let conf = Conf { voters: scope.first_voters().collect(), learners: BTreeSet::new() };
    let log = Log::new(LogId::default(), disk.entries.iter().cloned());
    let start = InitialState { hard: disk.hard, log, conf, applied: 0 };
    Raft::new(settings, start, Rng::new([0; 32], RngStream::Election), NOW)
}

impl Outcome {
    fn handle(&mut self, input: Input, scope: &Scope) {
        let member = &mut self.member;
        match input {
            Input::Deliver(mut message) => {
                if scope.fault == Some(Fault::Misdelivers) {
                    message.to = message.from;
                }
                if !member.removed.contains(&message.from) {
                    member.raft.step(NOW, message);
                }
            }
            Input::Tick => member.raft.tick(NOW),
            Input::Campaign => {
                let to = member.raft.id();
                let term = member.raft.term();
                let from = scope.first_voters().find(|id| *id != to).unwrap_or(to);
                member.raft.step(NOW, Message { from, to, term, body: Body::TimeoutNow });
            }
            Input::Propose(number) => {
                member.raft.propose(EntryKind::Normal, Bytes::from(vec![b'a' + number]));
            }
            Input::Change(change) => {
                member.raft.propose(EntryKind::ConfChange, encode(change));
            }
            Input::Sync => self.sync(scope),
            Input::Crash => self.crash(scope),
        }
        self.record_commits();
    }

    fn sync(&mut self, scope: &Scope) {
        let member = &mut self.member;
        let Some(ticket) = member.disk.sync() else { return };
        member.report_durable(ticket);
        if scope.fault == Some(Fault::CountsTwice) {
            self.count_twice(scope);
        }
    }

    fn count_twice(&mut self, scope: &Scope) {
        let raft = &mut self.member.raft;
        let to = raft.id();
        let term = raft.term();
        let index = raft.log().durable();
        let Some(from) = scope.first_voters().find(|id| *id != to) else { return };
        let vote = Body::VoteResponse { pre: false, granted: true, despite_loss: false };
        raft.step(NOW, Message { from, to, term, body: vote });
        raft.step(NOW, Message { from, to, term, body: Body::Appended { index } });
    }

    fn crash(&mut self, scope: &Scope) {
        let member = &mut self.member;
        member.disk.crash();
        match scope.fault {
            Some(Fault::ForgetsVote) => member.disk.hard.vote = None,
            Some(Fault::LosesTail) => {
                member.disk.entries.pop();
            }
            Some(Fault::ChangesTail) => {
                if let Some(entry) = member.disk.entries.last_mut() {
                    entry.data = Bytes::from_static(b"?");
                }
            }
            _ => {}
        }
        member.raft = start(member.raft.id(), &member.disk, scope);
        member.durability = Durability::default();
        member.removed.clear();
    }

    /// Does the work of a node that wakes: applies, replicates, writes, and sends what may be sent.
    fn wake(&mut self, scope: &Scope) {
        self.apply(scope);
        self.member.raft.flush();
        if let Some(batch) = self.member.raft.take_batch() {
            let Member { disk, durability, .. } = &mut self.member;
            let ticket = disk.write(&batch);
            let hard = batch.hard_changed.then_some(batch.hard);
            durability.record_submitted(ticket, hard, batch.written);
            if scope.fault == Some(Fault::LyingDisk) {
                self.member.report_durable(ticket);
                self.record_commits();
            }
        }
        self.send(scope);
        self.member.raft.check_invariants();
    }

    fn apply(&mut self, scope: &Scope) {
        let mut entries = VecDeque::from(self.member.raft.to_apply(usize::MAX));
        while let Some(entry) = entries.pop_front() {
            self.member.raft.applied(entry.index);
            if entry.kind == EntryKind::ConfChange {
                self.change(decode(&entry.data), scope);
                self.record_commits();
            }
            if entries.is_empty() {
                entries = self.member.raft.to_apply(usize::MAX).into();
            }
        }
    }

    fn change(&mut self, change: MemberChange, scope: &Scope) {
        let Member { raft, removed, .. } = &mut self.member;
        if let MemberChange::Remove(id) = change {
            removed.insert(id);
            if scope.fault == Some(Fault::RemovesTwo) && raft.leads() {
                let own_id = raft.id();
                if let Some(other) = scope.first_voters().find(|it| ![id, own_id].contains(it)) {
                    raft.change_conf(MemberChange::Remove(other));
                }
            }
        }
        raft.change_conf(change);
    }

    fn send(&mut self, scope: &Scope) {
        let Member { raft, disk, durability, .. } = &mut self.member;
        for outgoing in raft.take_messages() {
            if scope.fault == Some(Fault::SendsBeforeSync) {
                self.sent.push(outgoing.message);
            } else {
                durability.hold(outgoing);
            }
        }
        durability.release(|message| self.sent.push(message));
        for message in &self.sent {
            if let Err(violation) = invariant::durability(disk, message) {
                self.violation.get_or_insert(violation);
            }
        }
    }

    /// Records which voters counted when something was committed.
    fn record_commits(&mut self) {
        let raft = &mut self.member.raft;
        for note in raft.take_notes() {
            if let Note::Committed { last } = note {
                self.commits.push((last.index, raft.conf().voters.clone()));
            }
        }
    }
}

/// Encodes a configuration change for an entry. Raft does not know etcd's encoding, only the node
/// does.
fn encode(change: MemberChange) -> Bytes {
    let (kind, id) = match change {
        MemberChange::AddVoter(id) => (b'+', id),
        MemberChange::AddLearner(id) => (b'~', id),
        MemberChange::Remove(id) => (b'-', id),
    };
    Bytes::from(vec![kind, u8::try_from(id.0).expect("members are few")])
}

fn decode(data: &[u8]) -> MemberChange {
    let id = MemberId(u64::from(data[1]));
    match data[0] {
        b'+' => MemberChange::AddVoter(id),
        b'~' => MemberChange::AddLearner(id),
        _ => MemberChange::Remove(id),
    }
}
