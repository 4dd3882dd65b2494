//! The follower's side of replication: appends, heartbeats and snapshots from the leader.

use alloc::format;
use alloc::vec::Vec;
use core::{iter, mem};

use bytes::Bytes;

use super::log::AppendResult;
use super::{Body, Conf, Entry, Gate, Integrity, Raft, RaftRole, Snapshot};
use crate::base::id::{LogId, MemberId};
use crate::base::note::Note;
use crate::base::time::Instant;

impl Raft {
    /// Accepts the sender as this term's leader. Returns false if this member is the leader, or
    /// cannot follow that one.
    fn accept_leader(&mut self, now: Instant, leader: MemberId) -> bool {
        if self.contradicted_term == Some(self.term) {
            return false;
        }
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
        // A member that has lost data may have forgotten its vote in this term. Voting for the
        // leader is always safe, because the leader has already won the term.
        if self.integrity == Integrity::Behind && self.vote.is_none() {
            self.vote = Some(leader);
        }
        true
    }

    pub(super) fn handle_append(
        &mut self,
        now: Instant,
        from: MemberId,
        prev: LogId,
        mut entries: Vec<Entry>,
        commit: u64,
    ) {
        // Without a response, the leader retries until the snapshot is installed or space is free.
        if !self.accept_leader(now, from)
            || self.installing
            || self.disk_full && !entries.is_empty()
        {
            return;
        }
        if let Some(index) = self.find_contradiction(prev, &entries) {
            return self.refuse_contradiction(from, index);
        }
        // Every later leader has all committed entries, so the logs match up to the commit index,
        // even where this one is compacted.
        if prev.index < self.commit {
            self.acknowledge(from, self.match_index(self.commit));
            return;
        }
        match self.log.term_at(prev.index) {
            Some(term) if term == prev.term => self.reordered.drain_into(&mut entries),
            // There is a gap, so buffer the entries. Flow control keeps the leader from sending
            // more than `inflight_bytes` without a response.
            None => self.reordered.insert(mem::take(&mut entries), self.limits.inflight_bytes),
            _ => {}
        }
        let is_empty = entries.is_empty();
        match self.log.offer(prev, entries, self.commit) {
            AppendResult::Taken(last) => {
                let last = self.match_index(last);
                // Such an append follows each lone write, and a response could commit nothing more.
                // If the leader was probing, its next append brings no news, and gets a response.
                let only_commits = is_empty && self.commit < last && last <= commit;
                // Entries after `last` may be a deposed leader's, so this leader's commit index does
                // not cover them.
                self.commit_to(commit.min(last));
                if !(only_commits && self.is_pure && self.integrity == Integrity::Sound) {
                    self.acknowledge(from, last);
                }
            }
            AppendResult::Gap => {
                // `Behind` means that this member has lost data. The leader may believe that it
                // still has the lost entries, and would never probe below them. So report the
                // index up to which the log is intact.
                if self.integrity == Integrity::Behind {
                    self.acknowledge(from, self.commit);
                }
                let hint = self.log.find_conflict_by_term(prev.index, prev.term);
                plant!(RejectWithoutHint, let hint = LogId { term: 0, index: prev.index - 1 });
                let rejection = Body::AppendRejected { index: prev.index, hint };
                self.send(from, Gate::HardState, rejection);
            }
            AppendResult::Contradiction(index) => self.refuse_contradiction(from, index),
        }
    }

    /// The first index at which an append differs from the committed log. A leader has such entries
    /// only if members on older copies have elected it. An acknowledgement would commit them.
    fn find_contradiction(&self, prev: LogId, entries: &[Entry]) -> Option<u64> {
        let offered = iter::once(prev).chain(entries.iter().map(Entry::id));
        let differs = |id: &LogId| match self.log.get(id.index) {
            Some(own) => own.term != id.term,
            // Terms never decrease along a log.
            None => id.index < self.log.base().index && id.term > self.log.base().term,
        };
        offered.take_while(|id| id.index <= self.commit).find(differs).map(|id| id.index)
    }

    /// A leader never changes its entries, so the refusal lasts for its term.
    fn refuse_contradiction(&mut self, leader: MemberId, index: u64) {
        self.contradicted_term = Some(self.term);
        let cause = format!(
            "its entry {index} contradicts a committed entry here, so the two have different \
             writes; run 'quorate status'"
        );
        self.notes.push(Note::PeerRefused { peer: Some(leader), cause });
    }

    /// Returns the last index known to match the leader's log, given a match at `index`. An entry
    /// of the current term came from this leader, and so all entries before it match too.
    pub(super) fn match_index(&self, index: u64) -> u64 {
        let last = self.log.last();
        if last.term == self.term { last.index } else { index }
    }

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
        let has_data = self.integrity != Integrity::Behind;
        let is_beyond_log = commit > self.log.last().index;
        plant!(CommitOutOfRange, let is_beyond_log = false);
        if is_beyond_log && has_data && !self.installing {
            let cause = format!("its commit index {commit} is beyond the end of the log here");
            self.notes.push(Note::PeerRefused { peer: Some(from), cause });
            return;
        }
        if !has_data {
            self.acknowledge(from, self.commit);
        } else if !self.installing {
            // The leader sends no index beyond the entries that this member has acknowledged. That
            // proves a match only if this member still has those entries.
            self.commit_to(commit);
        }
        // Echoing the context confirms that this member follows no later leader. A member that may
        // have lost a vote cannot know that.
        let intact = self.integrity == Integrity::Sound;
        let context = if intact { context } else { Bytes::new() };
        self.send(from, Gate::HardState, Body::HeartbeatResponse { context });
    }

    fn commit_to(&mut self, index: u64) {
        assert!(index <= self.log.last().index, "the commit index is within the log");
        if index > self.commit {
            self.commit = index;
            plant!(SilentCommit, return);
            let term = self.log.term_at(index).unwrap_or(0);
            self.notes.push(Note::Committed { last: LogId { term, index } });
        }
    }

    pub(super) fn handle_snapshot(&mut self, now: Instant, from: MemberId, snapshot: Snapshot) {
        if !self.accept_leader(now, from) || self.installing {
            return;
        }
        if let Some(index) = self.find_contradiction(snapshot.last, &[]) {
            return self.refuse_contradiction(from, index);
        }
        let LogId { term, index } = snapshot.last;
        if self.log.term_at(index) == Some(term) {
            // The log already has that entry, so only the commit index advances.
            self.commit_to(index);
        }
        let not_member = !Conf::from(&snapshot.conf).contains(self.settings.id);
        if index <= self.commit || not_member {
            self.acknowledge(from, self.commit);
            return;
        }
        // Until the snapshot is installed, this member appends and commits nothing. `installed`
        // relies on that when it discards the log.
        self.installing = true;
        self.pending_snapshot = Some(snapshot);
    }

    /// Takes the snapshot to install, if any. Call [`Raft::installed`] once it is durable, or
    /// `not_installed` if it is unusable.
    pub fn take_incoming_snapshot(&mut self) -> Option<Snapshot> {
        self.pending_snapshot.take()
    }

    /// Resets the log to a snapshot that is durable and loaded into the state machine. The caller
    /// must write the snapshot's marker to the log before taking messages, because the
    /// acknowledgement waits only for writes that were already submitted.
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

    /// Records that the snapshot was unusable. The leader will send another.
    pub(crate) fn not_installed(&mut self, now: Instant) {
        self.installing = false;
        self.reset_election_timer(now);
    }
}
