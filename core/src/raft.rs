//! Raft: leader election, log replication and configuration changes.
//!
//! The algorithm is a state machine without I/O. [`Raft::step`] and [`Raft::tick`] change the
//! state, [`Raft::flush`] turns pending work into messages, and the node collects the results:
//!
//! ```text
//!   messages ──▶ step ─┐                   ┌─▶ take_batch ──▶ disk ──▶ written / hard_durable
//!   time ──────▶ tick ─┼─▶ state ─▶ flush ─┼─▶ take_messages (each with its gate)
//!   proposals ─▶ propose                   └─▶ to_apply ──▶ state machine ──▶ applied
//! ```
//!
//! The node holds a message back until the state that its [`Gate`] names is durable. Likewise, a
//! leader counts its own entries, and a candidate its own vote, only once they are durable.
//!
//! To interoperate with etcd, this module has etcd's extensions to the paper: pre-vote, a quorum
//! check with leader lease, flow control, rejection hints, leadership transfer, and single-member
//! configuration changes that take effect when applied. [`EtcdRelease`] covers version differences.
//!
//! Four rules are stricter than etcd's. `sim/tests/model.rs` checks them.
//! - A configuration change is applied only once the commit index that covers it is durable. Otherwise
//!   a member could act on a removal, forget it in a restart, and then wait for the vote of a member
//!   that has left.
//! - A member that may have lost data neither votes nor counts ([`Integrity`]).
//! - A candidate must reach the *vote floor*: an entry that the voter has seen at a peer.
//! - An election skips terms while all its voters may run on older copies of their data.

mod conf;
mod election;
mod eligibility;
pub mod entry;
mod fingerprint;
mod follower;
mod inflight;
mod integrity;
mod invariants;
mod leader;
mod learners;
mod limits;
mod log;
pub mod message;
mod progress;
pub mod quorum;
mod read_index;
mod reorder;
mod replication;
mod timers;
mod transfer;

#[cfg(test)]
mod tests;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::mem;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub use conf::{Conf, MemberChange};
pub use election::EtcdRelease;
pub use entry::{Entry, EntryKind};
pub use integrity::Integrity;
pub use leader::ProposeResult;
pub use learners::{FollowerStatus, LagReason, ReplicationMode};
pub use limits::{LimitsReached, RaftLimits};
pub use log::{Log, WriteId};
pub use message::{Body, ConfState, Message, Snapshot};

use crate::base::id::{LogId, MemberId};
use crate::base::note::Note;
use crate::base::rng::Rng;
use crate::base::time::{Duration, Instant};
use election::Candidate;
use invariants::StateBeforeMessage;
use leader::Leader;
use reorder::ReorderBuffer;

/// The settings of a member, which do not change while it runs.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct RaftSettings {
    /// This member.
    pub id: MemberId,
    /// How often a leader sends heartbeats.
    pub heartbeat_interval: Duration,
    /// The minimum time that a follower waits for its leader. The maximum is twice that.
    pub election_timeout: Duration,
}

/// The state that Raft persists in addition to its entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct HardState {
    /// The current term.
    pub term: u64,
    /// The candidate that this member voted for in that term, if any.
    pub vote: Option<MemberId>,
    /// The highest index known to be committed. It may lag behind the cluster's commit index.
    pub commit: u64,
}

/// The state that a member restores from disk when it starts.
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
    /// The term and vote that were last submitted to the disk.
    last_written: (u64, Option<MemberId>),
    role: RaftRole,
    leader: Option<MemberId>,
    log: Log,
    /// Entries from this term's leader that arrived ahead of a gap in the log.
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
    /// The time of the last message from the leader.
    leader_contact: Instant,
    /// The leader's connection has been closed since that message.
    leader_closed: bool,
    /// `TimeoutNow` has arrived, but a committed configuration change must be applied first.
    timeout_now_pending: bool,
    /// A snapshot is being installed. Entries are ignored meanwhile.
    installing: bool,
    disk_full: bool,
    integrity: Integrity,
    /// This member supports no candidate whose log ends before this entry, not even itself.
    vote_floor: LogId,
    /// Whether an election skips a random number of terms.
    skips_terms: bool,
    /// The last term whose leader has contradicted the committed log.
    contradicted_term: Option<u64>,
    /// The members that must not lead.
    ineligible: BTreeSet<MemberId>,
    /// How much each voter is preferred as the target of a transfer. The default is 0.
    successor_ranks: BTreeMap<MemberId, u64>,
    /// Whether this member lets all others campaign first.
    campaigns_last: bool,
    /// Whether all members run Quorate, so that the messages may differ from etcd's.
    is_pure: bool,
    pending_snapshot: Option<Snapshot>,
    /// The responses to this member's read index requests.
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

/// A message, and the state that must be durable before it may be sent.
#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub struct Outgoing {
    /// The message.
    pub message: Message,
    /// The state that the message waits for.
    pub gate: Gate,
}

/// The state that must be durable before a message may be sent, as of the message's creation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Gate {
    /// Term and vote.
    HardState,
    /// Term and vote, and all entries.
    Log,
}

/// The state to write to the disk as one unit.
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
    /// Creates a member that starts as a follower.
    pub fn new(settings: RaftSettings, start: InitialState, rng: Rng, now: Instant) -> Self {
        assert!(settings.id.0 != 0, "0 is not a member ID");
        assert!(start.applied >= start.log.base().index, "the applied index is within the log");
        let commit = start.hard.commit.clamp(start.applied, start.log.last().index);
        let mut raft = Self {
            settings,
            limits: RaftLimits::default(),
            reached: LimitsReached::default(),
            release: EtcdRelease::default(),
            now,
            rng,
            term: start.hard.term,
            vote: start.hard.vote,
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
            vote_floor: LogId::default(),
            skips_terms: false,
            contradicted_term: None,
            ineligible: BTreeSet::new(),
            successor_ranks: BTreeMap::new(),
            campaigns_last: false,
            is_pure: false,
            pending_snapshot: None,
            read_states: Vec::new(),
            outbox: Vec::new(),
            notes: Vec::new(),
        };
        plant!(ForgetTerm, raft.term = raft.log.last().term);
        plant!(ForgetVote, raft.vote = None);
        raft.reset_election_timer(now);
        raft
    }

    /// Handles a message from a peer.
    pub fn step(&mut self, now: Instant, message: Message) {
        assert_eq!(message.to, self.settings.id, "the message is addressed to this member");
        self.now = now;
        let before = StateBeforeMessage::new(self, &message);
        if self.check_term(now, &message) {
            self.dispatch(now, message);
        }
        self.check_effect(before);
    }

    fn dispatch(&mut self, now: Instant, message: Message) {
        let Message { from, term, body, .. } = message;
        match body {
            Body::Propose { entries } => self.handle_propose(entries),
            Body::Append { prev, entries, commit } => {
                self.handle_append(now, from, prev, entries, commit);
            }
            Body::Appended { index } => self.handle_appended(from, index),
            Body::Held { index } => self.handle_non_quorum_ack(from, index),
            Body::AppendRejected { index, hint } => self.handle_append_rejected(from, index, hint),
            Body::Vote { pre, last, .. } => self.handle_vote(now, from, term, pre, last),
            // A late grant of an earlier pre-vote could depose the leader elected since then.
            Body::VoteResponse { pre: true, granted: true, .. } if term != self.term + 1 => {}
            Body::VoteResponse { pre, granted, .. } => {
                self.handle_vote_response(now, from, term, pre, granted);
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
            return body.is_forwarded();
        }
        if term < self.term {
            self.respond_to_stale_term(from, body);
            return false;
        }
        if term == self.term {
            return true;
        }
        let leader = match *body {
            Body::Vote { transfer: false, .. } if self.in_lease(now) => return false,
            Body::Vote { pre: true, .. } | Body::VoteResponse { pre: true, granted: true, .. } => {
                return true;
            }
            Body::Append { .. } | Body::Heartbeat { .. } | Body::Snapshot(_) => Some(from),
            _ => None,
        };
        plant!(LeadInLaterTerm if self.leads(), {
            self.term = term;
            return false;
        });
        self.become_follower(now, term, leader);
        true
    }

    /// Tells a deposed leader or a pre-candidate about the current term, since it would otherwise
    /// retry forever. Other messages from earlier terms are dropped.
    fn respond_to_stale_term(&mut self, from: MemberId, body: &Body) {
        match *body {
            Body::Append { .. } | Body::Heartbeat { .. } if self.release.has_leases() => {
                // The sender may lead this term by now, and counts any member that acknowledges.
                let response = match self.integrity {
                    Integrity::Sound => Body::Appended { index: 0 },
                    _ => Body::HeartbeatResponse { context: Bytes::new() },
                };
                self.send(from, Gate::HardState, response);
            }
            Body::Vote { pre: true, .. } => {
                let rejection =
                    Body::VoteResponse { pre: true, granted: false, despite_loss: false };
                self.send(from, Gate::HardState, rejection);
            }
            _ => {}
        }
    }

    fn become_follower(&mut self, now: Instant, term: u64, leader: Option<MemberId>) {
        assert!(term >= self.term, "terms never go back");
        if term > self.term {
            self.term = term;
            self.clear_reordered();
            plant!(KeepVote, return self.become_follower(now, term, leader));
            self.vote = None;
        }
        self.role = RaftRole::Follower;
        self.timeout_now_pending = false;
        self.reset_election_timer(now);
        self.leader = leader;
        self.notes.push(Note::BecameFollower { term, leader });
    }

    fn send(&mut self, to: MemberId, gate: Gate, body: Body) {
        let message = Message { from: self.settings.id, to, term: self.term, body };
        self.check_outgoing(&message);
        self.outbox.push(Outgoing { message, gate });
    }

    /// Forwards a client's request to the leader. Such a message has no term.
    fn forward(&mut self, to: MemberId, body: Body) {
        self.send_with_term(to, 0, body);
    }

    fn send_with_term(&mut self, to: MemberId, term: u64, body: Body) {
        let message = Message { from: self.settings.id, to, term, body };
        self.check_outgoing(&message);
        self.outbox.push(Outgoing { message, gate: Gate::HardState });
    }

    /// Takes the state to write now, if any. Once it is durable, call [`Raft::written`] and
    /// [`Raft::hard_durable`].
    pub fn take_batch(&mut self) -> Option<WriteBatch> {
        let hard_changed = self.scan_conf_changes() | (self.last_written != (self.term, self.vote));
        let unwritten = self.log.take_unwritten();
        if !hard_changed && unwritten.is_none() {
            return None;
        }
        self.last_written = (self.term, self.vote);
        let (entries, written) = unwritten.unzip();
        let entries = entries.unwrap_or_default();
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

    /// Passes the data of each entry to `visit`, which must preserve its length.
    pub(crate) fn for_each_data(&mut self, visit: &mut dyn FnMut(&mut Bytes)) {
        for entry in self.log.entries_mut().chain(self.reordered.entries_mut()) {
            visit(&mut entry.data);
        }
        for outgoing in &mut self.outbox {
            outgoing.message.for_each_data(visit);
        }
    }

    /// Whether a snapshot from the leader is being installed.
    pub const fn is_installing(&self) -> bool {
        self.installing
    }

    /// Takes the outgoing messages, in order.
    pub fn take_messages(&mut self) -> impl Iterator<Item = Outgoing> {
        self.outbox.drain(..)
    }

    /// Takes the events for logs and metrics, in order.
    pub fn take_notes(&mut self) -> Vec<Note> {
        mem::take(&mut self.notes)
    }

    /// Returns the next entries to apply, with at most about `bytes` of data. They are committed
    /// and locally durable. A configuration change also waits until its commit index is durable.
    pub fn to_apply(&self, bytes: usize) -> Vec<Entry> {
        let limit = self.commit.min(self.log.durable());
        let mut entries = self.log.slice(self.applied + 1, limit, bytes);
        if let Some(at) = entries.iter().position(|entry| self.awaits_durable_commit(entry)) {
            entries.truncate(at);
        }
        entries
    }

    /// Whether entries can be applied now. Entries that wait for the disk do not count, or the node
    /// would spin until the write completes.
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

    /// Records that the state machine has applied all entries up to `index`.
    pub fn applied(&mut self, index: u64) {
        assert!(index > self.applied && index <= self.commit, "entries are applied in order");
        self.applied = index;
    }

    /// Records that the entries of a batch are durable.
    pub fn written(&mut self, written: WriteId) {
        if self.log.written(written) {
            self.advance_commit();
        }
    }

    /// Records that the hard state of a batch is durable.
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

    /// Sets whether the disk is full. If so, this member neither appends nor campaigns.
    pub(crate) fn set_disk_full(&mut self, now: Instant, disk_full: bool) {
        if self.disk_full && !disk_full {
            self.reset_election_timer(now);
        }
        self.disk_full = disk_full;
    }

    /// Overrides the default limits.
    pub const fn set_limits(&mut self, limits: RaftLimits) {
        self.limits = limits;
    }

    /// The limits that this member has reached since its start.
    pub(crate) const fn limits_reached(&self) -> LimitsReached {
        self.reached
    }

    /// Sets the etcd release whose rules apply.
    pub(crate) const fn set_release(&mut self, release: EtcdRelease) {
        self.release = release;
    }

    /// Sets whether all members run Quorate.
    pub(crate) const fn set_pure(&mut self, is_pure: bool) {
        self.is_pure = is_pure;
    }

    /// The current term, vote and commit index.
    pub const fn hard_state(&self) -> HardState {
        HardState { term: self.term, vote: self.vote, commit: self.commit }
    }

    /// The hard state for a write without entries. The disk may still have other entries in place of the
    /// unwritten ones, and a start would apply those if the commit index covered them.
    pub(crate) fn hard_state_without_entries(&self) -> HardState {
        HardState { commit: self.commit.min(self.log.submitted()), ..self.hard_state() }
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

    /// Whether this member is the leader.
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

    /// The number and data size of the entries that wait to be written. Entries in the reorder
    /// buffer count too, because they may be appended at any moment.
    pub(crate) fn unwritten(&self) -> (usize, usize) {
        let (entries, bytes) = self.log.unwritten();
        let (buffered, buffered_bytes) = self.reordered.size();
        (entries + buffered, bytes + buffered_bytes)
    }

    /// Empties the reorder buffer. Returns whether it held any entries.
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
}
