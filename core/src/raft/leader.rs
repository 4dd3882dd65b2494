//! The leader: proposals, commits, heartbeats, leadership transfer.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::progress::{Progress, ProgressState};
use super::read_index::ReadIndexQueue;
use super::{Body, Entry, EntryKind, Gate, Message, Outgoing, Raft, RaftRole, no_op, quorum};
use crate::base::id::{LogId, MemberId};
use crate::base::note::Note;
use crate::base::time::Instant;
use crate::base::timer::Timer;

/// Configuration changes that may wait for the previous one. Any more become empty entries.
const MAX_QUEUED_CHANGES: usize = 64;

/// The state of a leader.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Leader {
    /// The other members.
    pub(super) progress: BTreeMap<MemberId, Progress>,
    pub(super) heartbeat_at: Instant,
    pub(super) check_quorum_at: Instant,
    /// The last configuration change that was appended. No other is appended until it is applied.
    pub(super) pending_change: u64,
    /// Configuration changes that were proposed meanwhile, in order.
    pub(super) queued_changes: VecDeque<Bytes>,
    /// Bytes of data appended and not committed.
    pub(super) uncommitted: usize,
    /// The commit index has moved. Followers must be told even if there are no new entries.
    pub(super) commit_moved: bool,
    pub(super) transfer: Option<LeaderTransfer>,
    /// Followers that need a snapshot.
    pub(super) needs_snapshot: BTreeSet<MemberId>,
    /// Requests for a read index, from members of etcd.
    pub(super) reads: ReadIndexQueue,
}

/// A leadership transfer under way.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct LeaderTransfer {
    /// The member that takes over.
    pub(super) to: MemberId,
    /// When the transfer is given up.
    pub(super) expires_at: Instant,
    /// Whether the member was told to campaign.
    pub(super) timeout_now_sent: bool,
}

/// What became of a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProposeResult {
    /// It is in the log, or will be once the configuration change before it is applied.
    Appended,
    /// It was sent to the leader.
    Forwarded,
    /// There is no leader to send it to, or the leader is handing over.
    NoLeader,
    /// Too much waits to be committed, or the disk is full.
    Full,
}

impl Leader {
    pub(super) fn deadline(&self) -> (Instant, Timer) {
        let mut next = (self.heartbeat_at, Timer::Heartbeat);
        if self.check_quorum_at < next.0 {
            next = (self.check_quorum_at, Timer::CheckQuorum);
        }
        match self.transfer {
            Some(transfer) if transfer.expires_at < next.0 => (transfer.expires_at, Timer::Stop),
            _ => next,
        }
    }
}

impl Raft {
    pub(super) fn become_leader(&mut self, now: Instant) {
        let last = self.log.last();
        self.notes.push(Note::BecameLeader { term: self.term, last });
        let fresh = Progress::new(last.index + 1, self.settings.heartbeat_interval);
        self.role = RaftRole::Leader(Leader {
            progress: self.peers().map(|id| (id, fresh.clone())).collect(),
            heartbeat_at: now,
            check_quorum_at: now + self.settings.election_timeout,
            // The uncommitted tail may hold a configuration change.
            pending_change: last.index,
            queued_changes: VecDeque::new(),
            uncommitted: 0,
            commit_moved: false,
            transfer: None,
            needs_snapshot: BTreeSet::new(),
            reads: ReadIndexQueue::default(),
        });
        self.leader = Some(self.settings.id);
        if planted!(SkipNoOp) {
            return;
        }
        let entry = no_op(&self.log, self.term);
        self.log.push(entry);
    }

    /// Proposes an entry. The leader appends it; another member sends it to the leader.
    pub fn propose(&mut self, kind: EntryKind, data: Bytes) -> ProposeResult {
        let entry = Entry { term: 0, index: 0, kind, data };
        let can_append = self.can_append();
        match (&self.role, self.leader) {
            (RaftRole::Leader(leader), _) if leader.transfer.is_some() => ProposeResult::NoLeader,
            (RaftRole::Leader(_), _) if !can_append => ProposeResult::Full,
            (RaftRole::Leader(_), _) => {
                self.append(entry);
                ProposeResult::Appended
            }
            (_, Some(to)) => {
                let body = Body::Propose { entries: alloc::vec![entry] };
                let message = Message { from: self.settings.id, to, term: 0, body };
                self.outbox.push(Outgoing { message, gate: Gate::HardState });
                ProposeResult::Forwarded
            }
            (_, None) => ProposeResult::NoLeader,
        }
    }

    /// Appends entries that a follower has forwarded. Entries that cannot be appended are lost, as
    /// any message may be, and the follower's client times out.
    pub(super) fn handle_propose(&mut self, entries: Vec<Entry>) {
        for entry in entries {
            let RaftRole::Leader(leader) = &self.role else { return };
            if leader.transfer.is_some() || entry.data.is_empty() || !self.can_append() {
                return;
            }
            self.append(entry);
        }
    }

    fn can_append(&mut self) -> bool {
        let RaftRole::Leader(leader) = &self.role else { return false };
        let over_limit = leader.uncommitted >= self.limits.uncommitted_bytes;
        self.reached.uncommitted |= over_limit;
        !self.disk_full && !over_limit
    }

    fn append(&mut self, proposal: Entry) {
        let RaftRole::Leader(leader) = &mut self.role else {
            unreachable!("only a leader appends")
        };
        let mut entry = Entry { kind: proposal.kind, ..no_op(&self.log, self.term) };
        let pending = leader.pending_change > self.applied && !planted!(TwoChangesAtOnce);
        if entry.kind == EntryKind::ConfChange && pending {
            // Only one change may be pending. etcd turns a second one into an empty entry, and its
            // client waits in vain.
            if leader.queued_changes.len() < MAX_QUEUED_CHANGES {
                leader.queued_changes.push_back(proposal.data);
                return;
            }
            entry.kind = EntryKind::Normal;
        } else {
            entry.data = proposal.data;
        }
        if entry.kind == EntryKind::ConfChange {
            leader.pending_change = entry.index;
        }
        leader.uncommitted += entry.data.len();
        self.log.push(entry);
    }

    /// Appends the next queued configuration change, once the previous one is applied.
    pub(super) fn append_queued_change(&mut self) {
        let RaftRole::Leader(leader) = &mut self.role else { return };
        if leader.pending_change > self.applied || leader.transfer.is_some() || self.disk_full {
            return;
        }
        if let Some(data) = leader.queued_changes.pop_front() {
            self.append(Entry { term: 0, index: 0, kind: EntryKind::ConfChange, data });
        }
    }

    /// Commits the entries that a majority holds, once the last of them is of the current term. An
    /// older entry is never committed by counting alone.
    pub(super) fn advance_commit(&mut self) {
        let RaftRole::Leader(leader) = &mut self.role else { return };
        let (self_id, durable) = (self.settings.id, self.log.durable());
        let index =
            quorum::committed_index(&self.conf.voters, |id| match leader.progress.get(&id) {
                Some(progress) if progress.in_quorum => progress.matched,
                Some(_) => 0,
                None if id == self_id && planted!(CountUnsynced) => self.log.last().index,
                None if id == self_id => durable,
                None => 0,
            });
        if index > self.commit
            && let Some(term) = self.log.term_at(index)
            && (term == self.term || planted!(CommitOlderTerm))
        {
            let newly = (self.commit + 1..=index).filter_map(|i| self.log.get(i));
            let bytes: usize = newly.map(|entry| entry.data.len()).sum();
            leader.uncommitted = leader.uncommitted.saturating_sub(bytes);
            leader.commit_moved = true;
            self.commit = index;
            self.notes.push(Note::Committed { last: LogId { term, index } });
            self.start_read_round();
        }
    }

    pub(super) fn tick_leader(&mut self, now: Instant) {
        let RaftRole::Leader(leader) = &mut self.role else { return };
        if leader.transfer.is_some_and(|transfer| now >= transfer.expires_at) {
            leader.transfer = None;
        }
        if now >= leader.heartbeat_at {
            leader.heartbeat_at = now + self.settings.heartbeat_interval;
            self.send_heartbeats();
        }
        self.check_quorum(now);
    }

    pub(super) fn send_heartbeats(&mut self) {
        let RaftRole::Leader(leader) = &self.role else { return };
        let beyond = planted!(HeartbeatBeyondMatch | CommitOutOfRange);
        let known = |p: &Progress| if beyond { self.commit } else { p.matched.min(self.commit) };
        let followers: Vec<(MemberId, u64)> =
            leader.progress.iter().map(|(id, p)| (*id, known(p))).collect();
        let context = leader.reads.context();
        for (id, commit) in followers {
            let context = context.clone();
            self.send(id, Gate::HardState, Body::Heartbeat { commit, context });
        }
    }

    /// Steps down if the leader has not heard from a quorum for an election timeout. There may be
    /// another leader already, and clients must not wait for a leader that cannot commit.
    fn check_quorum(&mut self, now: Instant) {
        let self_id = self.settings.id;
        let RaftRole::Leader(leader) = &mut self.role else { return };
        if now < leader.check_quorum_at {
            return;
        }
        leader.check_quorum_at = now + self.settings.election_timeout;
        let is_active = |id: &&MemberId| {
            **id == self_id || leader.progress.get(*id).is_some_and(|p| p.active && p.in_quorum)
        };
        let count = self.conf.voters.iter().filter(is_active).count();
        let quorum = count >= quorum::majority(self.conf.voters.len());
        for (id, progress) in &mut leader.progress {
            let inactive = !core::mem::take(&mut progress.active);
            if let ProgressState::Snapshot { checks, .. } = &mut progress.state {
                *checks += 1;
                if *checks > self.limits.snapshot_checks {
                    self.reached.snapshot_checks = true;
                    leader.needs_snapshot.remove(id);
                    progress.become_probe(progress.matched + 1);
                }
            } else if inactive {
                progress.snapshot_index = 0;
            }
        }
        if !quorum && !planted!(LeadWithoutQuorum) {
            self.notes.push(Note::QuorumLost { term: self.term });
            self.become_follower(now, self.term, None);
        }
    }

    /// Starts a transfer of leadership to the voter whose log is most complete, if one is active.
    /// Returns whether a transfer is under way.
    pub fn transfer(&mut self, now: Instant) -> bool {
        let RaftRole::Leader(leader) = &self.role else { return false };
        if leader.transfer.is_some() {
            return true;
        }
        if !self.release.has_leader_transfer() {
            return false;
        }
        let best = leader
            .progress
            .iter()
            .filter(|(id, progress)| {
                self.conf.is_voter(**id) && progress.active && progress.in_quorum
            })
            .max_by_key(|(_, progress)| progress.matched);
        let Some((&to, _)) = best else { return false };
        self.transfer_to(now, to);
        true
    }

    /// Starts a transfer of leadership to `to`. Returns whether one is under way to that member.
    pub fn hand_to(&mut self, now: Instant, to: MemberId) -> bool {
        self.transfer_to(now, to);
        matches!(&self.role, RaftRole::Leader(leader) if leader.transfer.is_some_and(|it| it.to == to))
    }

    /// Starts a transfer of leadership to `to`, which that member or this one has requested.
    pub(super) fn transfer_to(&mut self, now: Instant, to: MemberId) {
        let expires_at = now + self.settings.election_timeout;
        let voter = self.conf.is_voter(to);
        let RaftRole::Leader(leader) = &mut self.role else { return };
        if !voter || !leader.progress.contains_key(&to) || leader.transfer.is_some() {
            return;
        }
        leader.transfer = Some(LeaderTransfer { to, expires_at, timeout_now_sent: false });
        self.notes.push(Note::Transferring { to });
        self.maybe_send_timeout_now();
    }

    /// Tells the member that takes over to campaign, once it has the whole log.
    pub(super) fn maybe_send_timeout_now(&mut self) {
        let last = self.log.last().index;
        let RaftRole::Leader(leader) = &mut self.role else { return };
        let Some(transfer) = &mut leader.transfer else { return };
        let to = transfer.to;
        let ready = leader.progress.get(&to).is_some_and(|p| p.is_caught_up(last));
        if ready && !transfer.timeout_now_sent {
            transfer.timeout_now_sent = true;
            self.send(to, Gate::HardState, Body::TimeoutNow);
        }
    }
}
