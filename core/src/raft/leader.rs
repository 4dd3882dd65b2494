//! The leader's duties: proposals, commits and heartbeats.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::progress::{FollowerProgress, ProgressState};
use super::read_index::ReadIndexQueue;
use super::{Body, Conf, Entry, EntryKind, Gate, Raft, RaftRole, quorum};
use crate::base::id::{LogId, MemberId};
use crate::base::note::Note;
use crate::base::time::{Duration, Instant};
use crate::base::timer::Timer;

/// How many configuration changes may wait for the previous one. Further ones become empty entries.
const MAX_QUEUED_CHANGES: usize = 64;

/// After this many quorum checks without a commit, the commits are stalled. Even if every sync
/// outlasts the election timeout, a commit takes less.
const STALLED_CHECKS: u32 = 5;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Leader {
    /// The replication progress of every other member.
    pub(super) progress: BTreeMap<MemberId, FollowerProgress>,
    pub(super) heartbeat_at: Instant,
    pub(super) check_quorum_at: Instant,
    /// The last index of the log at the latest quorum check, or at the election.
    pub(super) checked_index: u64,
    /// The quorum checks since the last commit that have found the `checked_index` uncommitted.
    pub(super) stalled_checks: u32,
    /// The index of the last configuration change. No other is appended until it is applied.
    pub(super) pending_change: u64,
    /// Configuration changes that were proposed meanwhile, in order.
    pub(super) queued_changes: VecDeque<Bytes>,
    /// Bytes of data appended and not committed.
    pub(super) uncommitted: usize,
    /// The commit index has advanced, so followers get an append even if there are no new entries.
    pub(super) commit_moved: bool,
    pub(super) transfer: Option<LeaderTransfer>,
    /// Whether the leader steps down if its transfer fails.
    pub(super) is_resigning: bool,
    pub(super) needs_snapshot: BTreeSet<MemberId>,
    pub(super) reads: ReadIndexQueue,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct LeaderTransfer {
    pub(super) to: MemberId,
    pub(super) expires_at: Instant,
    pub(super) timeout_now_sent: bool,
}

/// The outcome of [`Raft::propose`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProposeResult {
    /// The entry is in the log, or is a configuration change queued behind the previous one.
    Appended,
    /// The entry was forwarded to the leader.
    Forwarded,
    /// No leader is known, or the leader is transferring its leadership.
    NoLeader,
    /// Too much data is uncommitted, or the disk is full.
    Full,
}

impl Leader {
    /// Asserts in debug builds how the progress relates to the members, and to the `last` index.
    pub(super) fn check_invariants(&self, own_id: MemberId, conf: &Conf, last: u64) {
        let has_progress = |id: &MemberId| *id == own_id || self.progress.contains_key(id);
        debug_assert!(
            conf.voters.iter().chain(&conf.learners).all(has_progress),
            "all are tracked"
        );
        debug_assert!(!self.progress.contains_key(&own_id), "a leader is not its own follower");
        debug_assert!(
            self.progress.values().all(|it| it.matched < it.next && it.next <= last + 1),
            "the next entry for a follower comes after its match, and at most after the log"
        );
        debug_assert!(
            self.transfer.is_none_or(|transfer| conf.contains(transfer.to)),
            "the target of a transfer is a member"
        );
        debug_assert!(self.needs_snapshot.iter().all(has_progress), "only followers get snapshots");
    }

    pub(super) fn deadline(&self) -> Option<(Instant, Timer)> {
        let timers =
            [(self.heartbeat_at, Timer::Heartbeat), (self.check_quorum_at, Timer::CheckQuorum)];
        let transfer = self.transfer.map(|transfer| (transfer.expires_at, Timer::Stop));
        timers.into_iter().chain(transfer).min_by_key(|(at, _)| *at)
    }
}

impl Raft {
    pub(super) fn become_leader(&mut self, now: Instant) {
        let last = self.log.last();
        self.notes.push(Note::BecameLeader { term: self.term, last });
        let fresh = FollowerProgress::new(last.index + 1, self.settings.heartbeat_interval);
        let members = self.conf.voters.iter().chain(&self.conf.learners);
        let peers = members.filter(|id| **id != self.settings.id);
        self.role = RaftRole::Leader(Leader {
            progress: peers.map(|id| (*id, fresh.clone())).collect(),
            heartbeat_at: now,
            check_quorum_at: now + self.settings.election_timeout,
            checked_index: last.index,
            stalled_checks: 0,
            // The uncommitted tail may hold a configuration change.
            pending_change: last.index,
            queued_changes: VecDeque::new(),
            uncommitted: 0,
            commit_moved: false,
            transfer: None,
            is_resigning: false,
            needs_snapshot: BTreeSet::new(),
            reads: ReadIndexQueue::default(),
        });
        self.leader = Some(self.settings.id);
        // Only an entry of this term can commit the entries of earlier terms. Reads wait for that
        // commit, so the leader appends an entry even if no client writes.
        plant!(SkipNoOp, return);
        self.append(EntryKind::Normal, Bytes::new());
    }

    /// Proposes an entry. The leader appends it; any other member forwards it to the leader.
    pub fn propose(&mut self, kind: EntryKind, data: Bytes) -> ProposeResult {
        self.propose_with_term(kind, data, 0)
    }

    /// Like [`propose`](Self::propose), but no leader of another term appends the entry: it drops the
    /// message, like any with an old term. All members must run Quorate, because etcd would panic.
    pub(crate) fn propose_in_term(&mut self, kind: EntryKind, data: Bytes) -> ProposeResult {
        self.propose_with_term(kind, data, self.term)
    }

    fn propose_with_term(&mut self, kind: EntryKind, data: Bytes, term: u64) -> ProposeResult {
        let can_append = self.can_append();
        match (&self.role, self.leader) {
            (RaftRole::Leader(leader), _) if leader.transfer.is_some() => ProposeResult::NoLeader,
            (RaftRole::Leader(_), _) if !can_append => ProposeResult::Full,
            (RaftRole::Leader(_), _) => {
                self.append(kind, data);
                ProposeResult::Appended
            }
            (_, Some(to)) => {
                let entries = alloc::vec![Entry { term: 0, index: 0, kind, data }];
                self.send_with_term(to, term, Body::Propose { entries });
                ProposeResult::Forwarded
            }
            (_, None) => ProposeResult::NoLeader,
        }
    }

    /// Appends entries that a follower has forwarded. Entries that cannot be appended are dropped
    /// like a lost message, and the follower's client times out.
    pub(super) fn handle_propose(&mut self, entries: Vec<Entry>) {
        for entry in entries {
            let RaftRole::Leader(leader) = &self.role else { return };
            if leader.transfer.is_some() || entry.data.is_empty() || !self.can_append() {
                return;
            }
            self.append(entry.kind, entry.data);
        }
    }

    fn can_append(&mut self) -> bool {
        let RaftRole::Leader(leader) = &self.role else { return false };
        let over_limit = leader.uncommitted >= self.limits.uncommitted_bytes;
        self.reached.uncommitted |= over_limit;
        !self.disk_full && !over_limit
    }

    fn append(&mut self, mut kind: EntryKind, mut data: Bytes) {
        let RaftRole::Leader(leader) = &mut self.role else {
            unreachable!("only a leader appends")
        };
        plant!(TwoChangesAtOnce if kind == EntryKind::ConfChange, leader.pending_change = 0);
        if kind == EntryKind::ConfChange && leader.pending_change > self.applied {
            // Only one change may be pending. Two configurations that differ in one voter have
            // overlapping majorities; after two changes, each could elect its own leader.
            // etcd turns a second change into an empty entry, and its client times out. Quorate
            // does that only if the queue is full.
            if leader.queued_changes.len() < MAX_QUEUED_CHANGES {
                return leader.queued_changes.push_back(data);
            }
            kind = EntryKind::Normal;
            data = Bytes::new();
        }
        let index = self.log.last().index + 1;
        if kind == EntryKind::ConfChange {
            leader.pending_change = index;
        }
        leader.uncommitted += data.len();
        self.log.push(Entry { term: self.term, index, kind, data });
    }

    /// Appends the next queued configuration change, once the previous one is applied.
    pub(super) fn append_queued_change(&mut self) {
        let RaftRole::Leader(leader) = &mut self.role else { return };
        if leader.pending_change > self.applied || leader.transfer.is_some() || self.disk_full {
            return;
        }
        if let Some(data) = leader.queued_changes.pop_front() {
            self.append(EntryKind::ConfChange, data);
        }
    }

    /// Commits the entries that a majority holds, provided that the last of them is from the
    /// current term. An older entry is never committed by counting replicas.
    pub(super) fn advance_commit(&mut self) {
        let RaftRole::Leader(leader) = &mut self.role else { return };
        // A committed entry must survive a crash of all members. Followers acknowledge only durable
        // entries, but the leader sends entries before its own sync, so it counts its durable ones.
        let local = self.log.durable();
        plant!(CountUnsynced, let local = self.log.last().index);
        let matched = |id| match leader.progress.get(&id) {
            Some(progress) if progress.in_quorum => progress.matched,
            None if id == self.settings.id => local,
            _ => 0,
        };
        let index = quorum::committed_index(&self.conf.voters, matched);
        // The commit index never decreases. The majority's index can, when a voter is added or has
        // lost data.
        if index <= self.commit {
            return;
        }
        let Some(term) = self.log.term_at(index) else { return };
        // An entry of an earlier term can still be replaced, even on a majority (figure 8 of the paper).
        let is_of_own_term = term == self.term;
        plant!(CommitOlderTerm, let is_of_own_term = true);
        if !is_of_own_term {
            return;
        }
        debug_assert!(
            self.conf.is_majority(|id| match leader.progress.get(&id) {
                Some(progress) => progress.in_quorum && progress.matched >= index,
                None => id == self.settings.id && self.log.durable() >= index,
            }),
            "a majority has a committed entry on disk"
        );
        let committed = (self.commit + 1..=index).filter_map(|i| self.log.get(i));
        let bytes: usize = committed.map(|entry| entry.data.len()).sum();
        // The count lacks the entries of earlier terms, which this term's first commit includes.
        leader.uncommitted = leader.uncommitted.saturating_sub(bytes);
        leader.commit_moved = true;
        leader.stalled_checks = 0;
        self.commit = index;
        self.notes.push(Note::Committed { last: LogId { term, index } });
        self.start_read_round();
    }

    /// For how long at least this leader has had entries to commit, and has committed none. `None`
    /// unless that is several election timeouts.
    ///
    /// Followers that respond to heartbeats keep a leader in place, even if they store no entry.
    pub fn commit_stall(&self) -> Option<Duration> {
        let RaftRole::Leader(leader) = &self.role else { return None };
        (leader.stalled_checks >= STALLED_CHECKS)
            .then(|| self.settings.election_timeout.saturating_mul(leader.stalled_checks))
    }

    pub(super) fn tick_leader(&mut self, now: Instant) {
        let RaftRole::Leader(leader) = &mut self.role else { return };
        if let Some(failed) = leader.transfer.take_if(|transfer| now >= transfer.expires_at)
            && let Some(target) = leader.progress.get_mut(&failed.to)
        {
            target.failed_transfers = target.failed_transfers.saturating_add(1);
        }
        if now >= leader.heartbeat_at {
            leader.heartbeat_at = now + self.settings.heartbeat_interval;
            self.send_heartbeats();
        }
        self.check_quorum(now);
        self.step_down_if_ineligible(now);
    }

    pub(super) fn send_heartbeats(&mut self) {
        let RaftRole::Leader(leader) = &self.role else { return };
        let followers: Vec<_> = leader.progress.iter().map(|(id, p)| (*id, p.matched)).collect();
        let context = leader.reads.context();
        for (id, matched) in followers {
            // A follower commits this index without comparing logs. Beyond `matched`, it may still
            // hold the entries of a deposed leader.
            let commit = matched.min(self.commit);
            plant!(HeartbeatBeyondMatch | CommitOutOfRange, let commit = self.commit);
            self.send(id, Gate::HardState, Body::Heartbeat { commit, context: context.clone() });
        }
    }

    /// Steps down if no quorum has responded for an election timeout. There may already be another
    /// leader, and clients must not wait for a leader that cannot commit.
    fn check_quorum(&mut self, now: Instant) {
        let self_id = self.settings.id;
        let RaftRole::Leader(leader) = &mut self.role else { return };
        if now < leader.check_quorum_at {
            return;
        }
        leader.check_quorum_at = now + self.settings.election_timeout;
        let is_stalled = self.commit < leader.checked_index;
        leader.stalled_checks = leader.stalled_checks.saturating_add(is_stalled.into());
        leader.checked_index = self.log.last().index;
        let is_active = |id: &&MemberId| {
            **id == self_id || leader.progress.get(*id).is_some_and(|p| p.active && p.in_quorum)
        };
        let count = self.conf.voters.iter().filter(is_active).count();
        let quorum = count >= quorum::majority(self.conf.voters.len());
        plant!(RequireAllVoters, let quorum = count == self.conf.voters.len());
        for (id, progress) in &mut leader.progress {
            progress.was_active = core::mem::take(&mut progress.active);
            if let ProgressState::Snapshot { checks, .. } = &mut progress.state {
                *checks += 1;
                if *checks > self.limits.snapshot_checks {
                    self.reached.snapshot_checks = true;
                    leader.needs_snapshot.remove(id);
                    progress.become_probe(progress.matched + 1);
                }
            } else if !progress.was_active {
                progress.snapshot_index = 0;
            }
        }
        plant!(LeadWithoutQuorum, return);
        if !quorum {
            debug_assert!(
                !self.conf.is_majority(|id| id == self_id
                    || leader.progress.get(&id).is_some_and(|it| it.was_active && it.in_quorum)),
                "a leader that hears a majority stays"
            );
            self.notes.push(Note::QuorumLost { term: self.term });
            self.become_follower(now, self.term, None);
        }
    }
}
