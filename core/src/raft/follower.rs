//! How a follower handles the messages of its leader.

use alloc::format;
use alloc::vec::Vec;
use core::mem;

use bytes::Bytes;

use super::log::AppendResult;
use super::{Body, Conf, Entry, Gate, Integrity, Raft, RaftRole, Snapshot};
use crate::base::id::{LogId, MemberId};
use crate::base::note::Note;
use crate::base::time::Instant;

impl Raft {
    /// Follows the sender as the leader of the current term. Returns false if this member leads
    /// that term itself.
    fn accept_leader(&mut self, now: Instant, leader: MemberId) -> bool {
        if self.leads() {
            let cause = format!("{leader} also claims to lead term {}", self.term);
            self.notes.push(Note::PeerRefused { peer: Some(leader), cause });
            return false;
        }
        if self.leader != Some(leader) || !matches!(self.role, RaftRole::Follower) {
            self.become_follower(now, self.term, Some(leader));
        }
        self.leader_contact = now;
        self.leader_closed = false;
        self.reset_election_timer(now);
        self.restore_lost_vote(leader);
        true
    }

    /// Handles entries from the leader.
    pub(super) fn handle_append(
        &mut self,
        now: Instant,
        from: MemberId,
        prev: LogId,
        mut entries: Vec<Entry>,
        commit: u64,
    ) {
        // Without an answer, the leader tries again later: once the snapshot is installed, or the
        // disk has space.
        if !self.accept_leader(now, from)
            || self.installing
            || self.disk_full && !entries.is_empty()
        {
            return;
        }
        if prev.index < self.commit {
            self.acknowledge(from, self.match_index(self.commit));
            return;
        }
        match self.log.term_at(prev.index) {
            Some(term) if term == prev.term => self.reordered.drain_into(&mut entries),
            None => {
                // A leader sends no more than this without an answer.
                self.reordered.insert(mem::take(&mut entries), self.limits.inflight_bytes);
            }
            _ => {}
        }
        match self.log.offer(prev, entries, self.commit) {
            AppendResult::Taken(last) => {
                let last = self.match_index(last);
                self.commit_to(commit.min(last));
                self.acknowledge(from, last);
            }
            AppendResult::Gap => {
                // The leader may believe that this member still has the entries that it lost, and
                // would never go back beyond them.
                if self.integrity == Integrity::Behind {
                    self.acknowledge(from, self.commit);
                }
                let hint = self.log.agreement(prev.index, prev.term);
                let rejection = Body::AppendRejected { index: prev.index, hint };
                self.send(from, Gate::HardState, rejection);
            }
            AppendResult::Contradiction(index) => {
                let cause = format!("its entry {index} contradicts a committed entry here");
                self.notes.push(Note::PeerRefused { peer: Some(from), cause });
            }
        }
    }

    /// How far the log agrees with the leader's, if it does up to `index`. An entry of this term is
    /// from this leader, and so is everything before it.
    pub(super) fn match_index(&self, index: u64) -> u64 {
        let last = self.log.last();
        if last.term == self.term { last.index } else { index }
    }

    /// Handles a heartbeat.
    pub(super) fn handle_heartbeat(
        &mut self,
        now: Instant,
        from: MemberId,
        commit: u64,
        context: Bytes,
    ) {
        if !self.accept_leader(now, from) {
            return;
        }
        let out_of_range = commit > self.log.last().index;
        let has_data = self.integrity != Integrity::Behind;
        if !self.installing && has_data && out_of_range && !planted!(CommitOutOfRange) {
            let cause = format!("its commit index {commit} is beyond the end of the log here");
            self.notes.push(Note::PeerRefused { peer: Some(from), cause });
            return;
        }
        if !has_data {
            self.acknowledge(from, self.commit);
        } else if !self.installing {
            self.commit_to(commit);
        }
        // The context would confirm that this member follows no later leader. A member that may have
        // lost a vote does not know that.
        let intact = self.integrity == Integrity::Sound;
        let context = if intact { context } else { Bytes::new() };
        self.send(from, Gate::HardState, Body::HeartbeatResponse { context });
    }

    fn commit_to(&mut self, index: u64) {
        assert!(index <= self.log.last().index, "only entries that are here are committed");
        if index > self.commit {
            self.commit = index;
            if planted!(SilentCommit) {
                return;
            }
            let term = self.log.term_at(index).unwrap_or(0);
            self.notes.push(Note::Committed { last: LogId { term, index } });
        }
    }

    /// Handles a snapshot from the leader.
    pub(super) fn handle_snapshot(&mut self, now: Instant, from: MemberId, snapshot: Snapshot) {
        if !self.accept_leader(now, from) || self.installing {
            return;
        }
        let LogId { term, index } = snapshot.last;
        if self.log.term_at(index) == Some(term) {
            // The log has that entry already, so only the commit index is news.
            self.commit_to(index);
        }
        let not_member = !Conf::from(&snapshot.conf).contains(self.settings.id);
        if index <= self.commit || not_member {
            self.acknowledge(from, self.commit);
            return;
        }
        self.installing = true;
        self.pending_snapshot = Some(snapshot);
    }

    /// Returns a snapshot that must be installed, if any. Once it is durable, [`Raft::installed`]
    /// must be called, or [`Raft::not_installed`] if it cannot be used.
    pub fn take_incoming(&mut self) -> Option<Snapshot> {
        self.pending_snapshot.take()
    }

    /// Restarts the log after a snapshot that is durable and loaded into the state machine. The
    /// answer to the leader waits until the log is durable. So the snapshot's mark must be written
    /// to the log before the messages are taken.
    pub fn installed(&mut self, now: Instant, snapshot: &Snapshot) {
        assert!(self.installing, "a snapshot is being installed");
        assert!(snapshot.last.index > self.commit, "a snapshot is newer than the commit index");
        self.installing = false;
        self.log.reset(snapshot.last);
        self.commit = snapshot.last.index;
        self.conf_scan_index = snapshot.last.index;
        self.pending_conf_index = None;
        self.applied = snapshot.last.index;
        self.conf = Conf::from(&snapshot.conf);
        self.reset_election_timer(now);
        self.notes.push(Note::SnapshotInstalled { last: snapshot.last });
        if let Some(leader) = self.leader.filter(|leader| *leader != self.settings.id) {
            self.acknowledge(leader, snapshot.last.index);
        }
    }

    /// The snapshot could not be used; the leader will send another.
    pub fn not_installed(&mut self, now: Instant) {
        self.installing = false;
        self.reset_election_timer(now);
    }
}
