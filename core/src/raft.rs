//! Raft: leader election, log replication and configuration changes.
//!
//! The algorithm is a state machine over messages and time. It writes no files and sends nothing.
//! [`Raft::step`] and [`Raft::tick`] change the state, [`Raft::flush`] turns pending work into
//! messages, and the node takes the results out:
//!
//! ```text
//!   messages ──▶ step ─┐                       ┌─▶ take_batch ──▶ disk ──▶ written / hard_durable
//!   time ──────▶ tick ─┼─▶ state ─▶ flush ─────┼─▶ take_messages (each with its gate)
//!   proposals ─▶ propose                       └─▶ to_apply ──▶ state machine ──▶ applied
//! ```
//!
//! The [`Gate`] of a message names what must be durable before the message may leave. The node
//! holds the message back until then. A leader counts its own entries towards a commit, and a
//! candidate counts its own vote, only once they are durable.
//!
//! To work among members of etcd, this has what etcd's Raft has beyond the paper: pre-vote, a
//! quorum check with leader lease, flow control, hints in rejections, leadership transfer, and
//! configuration changes of one member at a time that take effect when they are applied.
//! [`EtcdRelease`] has the differences between releases of etcd.
//!
//! One rule is stricter than etcd's: a configuration change is applied only once the commit index
//! that covers it is durable. Otherwise a member could act on a removal, forget it in a restart,
//! and then wait for the vote of a member that has left.

mod backoff;
mod conf;
mod election;
mod fingerprint;
mod follower;
pub(crate) mod hard_state;
mod inflight;
mod integrity;
mod leader;
mod learners;
mod limits;
mod log;
mod progress;
pub mod quorum;
mod read_index;
mod release;
mod reorder;
mod replication;
mod timers;

pub mod entry;
pub mod message;

#[cfg(test)]
mod tests;

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::mem;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub use crate::compat::raft::*;
pub use conf::{Conf, MemberChange};
pub use entry::{Entry, EntryKind};
pub use hard_state::HardState;
pub use integrity::Integrity;
pub use leader::ProposeResult;
pub use learners::{FollowerStatus, LagReason, ReplicationMode};
pub use limits::{LimitsReached, RaftLimits};
pub use log::{Log, WriteId};
pub use message::{Body, ConfState, Message, Snapshot};
pub use release::EtcdRelease;

use crate::base::id::MemberId;
use crate::base::note::Note;
use crate::base::rng::Rng;
use crate::base::time::{Duration, Instant};
use election::Candidate;
use leader::Leader;
use reorder::ReorderBuffer;

/// The settings of a member, which do not change while it runs.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct RaftSettings {
    /// This member.
    pub id: MemberId,
    /// How often a leader sends heartbeats.
    pub heartbeat_interval: Duration,
    /// The shortest time that a follower waits for its leader. The longest is twice that.
    pub election_timeout: Duration,
}

/// What a member knows when it starts.
#[derive(Debug)]
pub struct InitialState {
    /// The durable term, vote and commit index.
    pub hard: HardState,
    /// The durable entries.
    pub log: Log,
    /// The configuration as of `applied`.
    pub conf: Conf,
    /// The last entry applied to the state machine: that of the restored snapshot.
    pub applied: u64,
}

/// The Raft state of one member.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Raft {
    settings: RaftSettings,
    limits: RaftLimits,
    reached: LimitsReached,
    release: EtcdRelease,
    /// The time of the last input.
    now: Instant,
    rng: Rng,
    term: u64,
    vote: Option<MemberId>,
    /// The term and vote that were last handed to the disk.
    last_written: (u64, Option<MemberId>),
    role: RaftRole,
    leader: Option<MemberId>,
    log: Log,
    /// Entries from the leader of this term that do not follow the log yet.
    reordered: ReorderBuffer,
    conf: Conf,
    commit: u64,
    /// The last committed entry that was searched for configuration changes.
    conf_scan_index: u64,
    /// The first committed configuration change whose commit may not be durable yet.
    pending_conf_index: Option<u64>,
    applied: u64,
    /// When a follower or candidate campaigns.
    election_at: Instant,
    /// When the leader was last heard from.
    leader_contact: Instant,
    /// The connection to the leader was closed since.
    leader_closed: bool,
    /// The leader has handed over to this member, which may not campaign yet: a committed
    /// configuration change must be applied first.
    timeout_now_pending: bool,
    /// A snapshot is being installed. Entries are ignored meanwhile.
    installing: bool,
    /// The disk takes no more entries.
    disk_full: bool,
    integrity: Integrity,
    pending_snapshot: Option<Snapshot>,
    /// Answers to this member's requests for a read index.
    read_states: Vec<(u64, Bytes)>,
    outbox: Vec<Outgoing>,
    #[serde(skip)]
    notes: Vec<Note>,
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
enum RaftRole {
    Follower,
    Candidate(Candidate),
    Leader(Leader),
}

/// A message, and what must be durable before it may leave.
#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub struct Outgoing {
    /// The message.
    pub message: Message,
    /// What it waits for.
    pub gate: Gate,
}

/// What must be durable before a message may leave. It covers everything that was decided before
/// the message was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Gate {
    /// Term and vote.
    HardState,
    /// Term and vote, and all entries.
    Log,
}

/// What must be written to the disk as one unit.
#[derive(Clone, Debug)]
pub struct WriteBatch {
    /// Term, vote and commit index.
    pub hard: HardState,
    /// Whether the term or vote changed, or a configuration change was committed.
    pub hard_changed: bool,
    /// The entries.
    pub entries: Vec<Entry>,
    /// Identifies the write of these entries, if there are any.
    pub written: Option<WriteId>,
}

impl Raft {
    /// A follower that has just started.
    pub fn new(settings: RaftSettings, start: InitialState, rng: Rng, now: Instant) -> Self {
        assert!(settings.id.0 != 0, "0 is not a member ID");
        assert!(start.applied >= start.log.base().index, "the state machine reaches the log");
        let commit = start.hard.commit.clamp(start.applied, start.log.last().index);
        let mut raft = Self {
            settings,
            limits: RaftLimits::default(),
            reached: LimitsReached::default(),
            release: EtcdRelease::default(),
            now,
            rng,
            term: if planted!(ForgetTerm) { start.log.last().term } else { start.hard.term },
            vote: start.hard.vote.filter(|_| !planted!(ForgetVote)),
            last_written: (start.hard.term, start.hard.vote),
            role: RaftRole::Follower,
            leader: None,
            commit,
            conf_scan_index: commit,
            pending_conf_index: None,
            log: start.log,
            reordered: ReorderBuffer::default(),
            conf: start.conf,
            applied: start.applied,
            election_at: now,
            leader_contact: now,
            leader_closed: false,
            timeout_now_pending: false,
            installing: false,
            disk_full: false,
            integrity: Integrity::Sound,
            pending_snapshot: None,
            read_states: Vec::new(),
            outbox: Vec::new(),
            notes: Vec::new(),
        };
        raft.reset_election_timer(now);
        raft
    }

    /// Takes a message from a peer.
    pub fn step(&mut self, now: Instant, message: Message) {
        assert_eq!(message.to, self.settings.id, "the transport delivers to the addressee");
        self.now = now;
        if !self.check_term(now, &message) {
            return;
        }
        let Message { from, term, body, .. } = message;
        match body {
            Body::Propose { entries } => self.handle_propose(entries),
            Body::Append { prev, entries, commit } => {
                self.handle_append(now, from, prev, entries, commit);
            }
            Body::Appended { index } => self.handle_appended(from, index),
            Body::Held { index } => self.handle_held(from, index),
            Body::AppendRejected { index, hint } => self.handle_append_rejected(from, index, hint),
            Body::Vote { pre, last, .. } => self.handle_vote(now, from, term, pre, last),
            Body::VoteResponse { pre, granted } => {
                self.handle_vote_response(now, from, pre, granted)
            }
            Body::Snapshot(snapshot) => self.handle_snapshot(now, from, snapshot),
            Body::Heartbeat { commit, context } => {
                self.handle_heartbeat(now, from, commit, context);
            }
            Body::HeartbeatResponse { context } => self.handle_heartbeat_response(from, &context),
            Body::TransferLeader => self.transfer_to(now, from),
            Body::TimeoutNow => self.handle_timeout_now(now),
            Body::ReadIndex { context } => self.handle_read_index(from, context),
            Body::ReadIndexResponse { index, context } => self.read_states.push((index, context)),
        }
    }

    /// Compares the term of a message with this member's, and adopts a newer one. Returns whether
    /// the message must still be handled.
    fn check_term(&mut self, now: Instant, message: &Message) -> bool {
        let Message { from, term, ref body, .. } = *message;
        if term == 0 {
            return matches!(
                body,
                Body::Propose { .. } | Body::TransferLeader | Body::ReadIndex { .. }
            );
        }
        if term < self.term {
            self.respond_to_stale_term(from, body);
            return false;
        }
        if term == self.term {
            return true;
        }
        match *body {
            Body::Vote { transfer: false, .. }
                if self.release.has_leases() && self.in_lease(now) =>
            {
                false
            }
            Body::Vote { pre: true, .. } | Body::VoteResponse { pre: true, granted: true } => true,
            Body::Append { .. } | Body::Heartbeat { .. } | Body::Snapshot(_) => {
                self.become_follower(now, term, Some(from));
                true
            }
            _ => {
                self.become_follower(now, term, None);
                true
            }
        }
    }

    /// Answers a message of an old term if its sender would otherwise go on for ever: an old
    /// leader, or a member that asks for pre-votes. Other messages of old terms are dropped.
    fn respond_to_stale_term(&mut self, from: MemberId, body: &Body) {
        match *body {
            Body::Append { .. } | Body::Heartbeat { .. } if self.release.has_leases() => {
                self.send(from, Gate::HardState, Body::Appended { index: 0 });
            }
            Body::Vote { pre: true, .. } => {
                let rejection = Body::VoteResponse { pre: true, granted: false };
                self.send(from, Gate::HardState, rejection);
            }
            _ => {}
        }
    }

    fn become_follower(&mut self, now: Instant, term: u64, leader: Option<MemberId>) {
        assert!(term >= self.term, "terms never go back");
        if term > self.term {
            self.term = term;
            self.vote = self.vote.filter(|_| planted!(KeepVote));
            self.clear_reordered();
        }
        self.role = RaftRole::Follower;
        self.timeout_now_pending = false;
        self.reset_election_timer(now);
        self.leader = leader;
        self.notes.push(Note::BecameFollower { term, leader });
    }

    fn send(&mut self, to: MemberId, gate: Gate, body: Body) {
        let message = Message { from: self.settings.id, to, term: self.term, body };
        self.outbox.push(Outgoing { message, gate });
    }

    /// Returns what must be written now, if anything. Once it is durable, [`Raft::written`] and
    /// [`Raft::hard_durable`] must be called.
    pub fn take_batch(&mut self) -> Option<WriteBatch> {
        let hard_changed = self.scan_conf_changes() | (self.last_written != (self.term, self.vote));
        let unwritten = self.log.take_unwritten();
        if !hard_changed && unwritten.is_none() {
            return None;
        }
        self.last_written = (self.term, self.vote);
        let (entries, written) =
            unwritten.map_or((Vec::new(), None), |(entries, written)| (entries, Some(written)));
        Some(WriteBatch { hard: self.hard_state(), hard_changed, entries, written })
    }

    /// Returns whether a configuration change was committed since the last call.
    fn scan_conf_changes(&mut self) -> bool {
        let found = self.first_conf_change(self.conf_scan_index + 1, self.commit);
        self.conf_scan_index = self.commit;
        self.pending_conf_index = self.pending_conf_index.or(found);
        found.is_some()
    }

    fn first_conf_change(&self, from: u64, to: u64) -> Option<u64> {
        let mut entries = (from..=to).filter_map(|index| self.log.get(index));
        entries.find(|entry| entry.kind == EntryKind::ConfChange).map(|entry| entry.index)
    }

    /// Shows the data of each entry to `change`, which must keep its length.
    pub(crate) fn for_each_data(&mut self, change: &mut dyn FnMut(&mut Bytes)) {
        self.log.for_each_data(change);
        self.reordered.for_each_data(change);
        self.outbox.iter_mut().for_each(|outgoing| outgoing.message.for_each_data(change));
    }

    /// Whether a snapshot from the leader is being installed.
    pub(crate) const fn is_installing(&self) -> bool {
        self.installing
    }

    /// Returns the messages made since the last call, in order.
    pub fn take_messages(&mut self) -> impl Iterator<Item = Outgoing> {
        self.outbox.drain(..)
    }

    /// Returns the notes made since the last call, in order.
    pub fn take_notes(&mut self) -> Vec<Note> {
        mem::take(&mut self.notes)
    }

    /// Returns the next entries for the state machine: committed, durable here and not applied,
    /// with about `bytes` of data at most. A configuration change is included only once its commit
    /// is durable too.
    pub fn to_apply(&self, bytes: usize) -> Vec<Entry> {
        let limit = self.commit.min(self.log.durable());
        let mut entries = self.log.slice(self.applied + 1, limit, bytes);
        if let Some(at) = entries.iter().position(|entry| self.awaits_durable_commit(entry)) {
            entries.truncate(at);
        }
        entries
    }

    /// Whether entries can be applied now. Entries that wait for the disk do not count. If they
    /// did, the node would ask for another turn again and again until the disk has answered.
    pub fn has_to_apply(&self) -> bool {
        self.applied < self.commit.min(self.log.durable())
            && self.log.get(self.applied + 1).is_some_and(|next| !self.awaits_durable_commit(next))
    }

    /// Whether this is a configuration change that might not count as committed after a restart.
    fn awaits_durable_commit(&self, entry: &Entry) -> bool {
        let durable_commit =
            self.pending_conf_index.map_or(self.conf_scan_index, |change| change - 1);
        entry.kind == EntryKind::ConfChange && entry.index > durable_commit
    }

    /// The state machine has applied everything up to `index`.
    pub fn applied(&mut self, index: u64) {
        assert!(index > self.applied && index <= self.commit, "entries are applied in order");
        self.applied = index;
    }

    /// A batch with these entries has become durable.
    pub fn written(&mut self, written: WriteId) {
        if self.log.written(written) {
            self.advance_commit();
        }
    }

    /// A batch with this term, vote and commit index has become durable.
    pub fn hard_durable(&mut self, now: Instant, hard: HardState) {
        if self.pending_conf_index.is_some_and(|change| change <= hard.commit) {
            self.pending_conf_index = self.first_conf_change(hard.commit + 1, self.conf_scan_index);
        }
        if hard.term == self.term && hard.vote == Some(self.settings.id) {
            self.count_own_vote(now);
        }
    }

    /// Drops the entries up to `index`, which a durable snapshot covers.
    pub fn compact(&mut self, index: u64) {
        self.log.compact(index.min(self.applied));
    }

    /// Sets whether the disk is full. While it is, nothing is appended, and this member does not
    /// campaign.
    pub fn set_full(&mut self, now: Instant, disk_full: bool) {
        if self.disk_full && !disk_full {
            self.reset_election_timer(now);
        }
        self.disk_full = disk_full;
    }

    /// Sets other limits than the defaults.
    pub const fn set_limits(&mut self, limits: RaftLimits) {
        self.limits = limits;
    }

    /// The limits that this member has reached since its start.
    pub const fn reached(&self) -> LimitsReached {
        self.reached
    }

    /// Sets the release of etcd whose rules hold.
    pub const fn set_release(&mut self, release: EtcdRelease) {
        self.release = release;
    }

    /// The current term, vote and commit index.
    pub const fn hard_state(&self) -> HardState {
        HardState { term: self.term, vote: self.vote, commit: self.commit }
    }

    /// This member.
    pub const fn id(&self) -> MemberId {
        self.settings.id
    }

    /// The current term.
    pub const fn term(&self) -> u64 {
        self.term
    }

    /// The leader of the current term, if known.
    pub const fn leader(&self) -> Option<MemberId> {
        self.leader
    }

    /// Whether this member leads.
    pub const fn leads(&self) -> bool {
        matches!(self.role, RaftRole::Leader(_))
    }

    /// Whether this member is a candidate, in an election or in a pre-vote.
    pub const fn campaigns(&self) -> bool {
        matches!(self.role, RaftRole::Candidate(_))
    }

    /// The highest index known to be committed.
    pub const fn commit(&self) -> u64 {
        self.commit
    }

    /// The index of the last applied entry.
    pub const fn applied_index(&self) -> u64 {
        self.applied
    }

    /// The number of entries that wait to be written, and the bytes of their data. Entries that came
    /// too early count, because they may be taken at any moment.
    pub(crate) fn unwritten(&self) -> (usize, usize) {
        let ((entries, bytes), (early, early_bytes)) =
            (self.log.unwritten(), self.reordered.size());
        (entries + early, bytes + early_bytes)
    }

    /// Forgets the entries that came too early. Returns whether there were any.
    pub(crate) fn clear_reordered(&mut self) -> bool {
        mem::take(&mut self.reordered).size().0 > 0
    }

    /// The log.
    pub const fn log(&self) -> &Log {
        &self.log
    }

    /// The configuration as of the last applied entry.
    pub const fn conf(&self) -> &Conf {
        &self.conf
    }

    /// Checks what must hold after every input.
    ///
    /// # Panics
    /// If it does not hold.
    pub fn check_invariants(&self) {
        assert!(self.applied <= self.commit, "only committed entries are applied");
        assert!(self.commit <= self.log.last().index, "only entries that exist are committed");
        assert!(self.log.base().index <= self.applied, "only applied entries are compacted");
        assert!(self.log.last().term <= self.term, "no entry is of a later term");
        if self.leads() {
            assert_eq!(self.leader, Some(self.settings.id), "a leader knows who leads");
        }
    }

    fn voters(&self) -> &BTreeSet<MemberId> {
        &self.conf.voters
    }

    /// The other members of the configuration.
    fn peers(&self) -> impl Iterator<Item = MemberId> + '_ {
        let all = self.conf.voters.iter().chain(&self.conf.learners).copied();
        all.filter(|id| *id != self.settings.id)
    }
}

/// An empty entry: the no-op of a new leader.
fn no_op(log: &Log, term: u64) -> Entry {
    Entry { term, index: log.last().index + 1, kind: EntryKind::Normal, data: Bytes::new() }
}
