//! How a leader brings its followers up to date: with appends, or with a snapshot if the entries that
//! they need are compacted.

use alloc::vec::Vec;

use bytes::Bytes;

use super::progress::{Progress, ProgressState};
use super::{Body, Gate, Raft, RaftRole, Snapshot};
use crate::base::id::{LogId, MemberId};

impl Raft {
    /// Sends the followers everything that is due. Called once for a batch of inputs, so that
    /// entries that arrived together are sent together.
    pub fn flush(&mut self) {
        self.append_queued_change();
        let RaftRole::Leader(leader) = &mut self.role else { return };
        let commit_moved = core::mem::take(&mut leader.commit_moved);
        let has_reads = leader.reads.take_heartbeat_due();
        let ids: Vec<MemberId> = leader.progress.keys().copied().collect();
        for id in ids {
            let mut send_if_empty = commit_moved;
            while self.maybe_send_append(id, send_if_empty) {
                send_if_empty = false;
            }
        }
        if has_reads {
            self.send_heartbeats();
        }
    }

    /// Sends one append to a follower, if flow control allows it and there are entries to send. With
    /// `send_if_empty`, it is sent without entries too. Returns whether one was sent.
    fn maybe_send_append(&mut self, id: MemberId, send_if_empty: bool) -> bool {
        let (now, last, limits) = (self.now, self.log.last().index, self.limits);
        let Some(progress) = self.progress_mut(id) else { return false };
        let Some((from, to)) = progress.next_range(last, &limits) else {
            let is_full = progress.is_full(&limits) && progress.next <= last;
            self.reached.inflight |= is_full;
            return false;
        };
        if from > to && !send_if_empty {
            return false;
        }
        let sent = self.send_entries(id, from, to);
        if let Some((last, bytes)) = sent
            && let Some(progress) = self.progress_mut(id)
        {
            progress.record_sent(now, last, bytes);
        }
        sent.is_some()
    }

    /// Sends an append with the entries from `from` to `to`, as far as they fit. Returns the last
    /// index sent and the bytes of the entries. If the entries are compacted, the follower gets a
    /// snapshot instead.
    fn send_entries(&mut self, id: MemberId, from: u64, to: u64) -> Option<(u64, usize)> {
        let index = from - 1;
        let Some(term) = self.log.term_at(index) else {
            self.request_snapshot(id);
            return None;
        };
        let entries = self.log.slice(from, to, self.limits.append_bytes);
        let last = index + entries.len() as u64;
        let bytes = entries.iter().map(|entry| entry.data.len()).sum();
        let (prev, commit) = (LogId { term, index }, self.commit);
        self.send(id, Gate::HardState, Body::Append { prev, entries, commit });
        Some((last, bytes))
    }

    /// A follower holds everything up to `index`.
    pub(super) fn handle_appended(&mut self, from: MemberId, index: u64) {
        let (now, last) = (self.now, self.log.last().index);
        let Some(progress) = self.progress_mut(from) else { return };
        progress.active = true;
        // A follower cannot hold entries that were never sent, so the answer is not about this log.
        if index > last {
            return;
        }
        // What it held before it counted may now be committed.
        let rejoined = !core::mem::replace(&mut progress.in_quorum, true);
        let advanced = progress.handle_ack(now, index) || rejoined;
        if progress.matched == last {
            progress.snapshot_index = 0;
        }
        if advanced {
            self.advance_commit();
        }
        self.maybe_send_timeout_now();
    }

    /// A follower lacks the entry before those sent.
    pub(super) fn handle_append_rejected(&mut self, from: MemberId, index: u64, hint: LogId) {
        // A hint without a term (etcd before 3.5) only tells where the follower's log ends.
        let match_hint = match hint.term {
            0 => hint.index,
            term => self.log.agreement(hint.index, term).index,
        };
        let now = self.now;
        let Some(progress) = self.progress_mut(from) else { return };
        progress.active = true;
        progress.handle_reject(now, index, match_hint);
    }

    /// A follower has heard the heartbeat.
    pub(super) fn handle_heartbeat_response(&mut self, from: MemberId, context: &Bytes) {
        let (now, last) = (self.now, self.log.last().index);
        let Some(progress) = self.progress_mut(from) else { return };
        progress.active = true;
        let next = progress.next;
        // An empty append, which flow control does not hold back, is enough to get an answer.
        if progress.poll_retry(now, last)
            && !self.maybe_send_append(from, true)
            && !planted!(KeepInflight)
        {
            self.send_entries(from, next, next - 1);
        }
        self.record_read_ack(from, context);
    }

    /// A message to the follower could not be delivered.
    pub fn unreachable(&mut self, id: MemberId) {
        let now = self.now;
        if let Some(progress) = self.progress_mut(id) {
            progress.handle_unreachable(now);
        }
    }

    /// Records whether the snapshot for a follower was delivered.
    pub fn snapshot_ended(&mut self, id: MemberId, delivered: bool) {
        let now = self.now;
        if let Some(progress) = self.progress_mut(id)
            && let ProgressState::Snapshot { pending, .. } = progress.state
            && pending > 0
        {
            progress.become_probe(if delivered { pending + 1 } else { progress.matched + 1 });
            // Wait for a heartbeat response, so that the follower has time to install the snapshot.
            progress.state = ProgressState::Probe { waiting: true };
            progress.backoff.restart(now);
        }
    }

    fn progress_mut(&mut self, id: MemberId) -> Option<&mut Progress> {
        match &mut self.role {
            RaftRole::Leader(leader) => leader.progress.get_mut(&id),
            RaftRole::Follower | RaftRole::Candidate(_) => None,
        }
    }

    /// The next entry for a follower is compacted, so it needs a snapshot. A silent follower does not
    /// need it yet.
    fn request_snapshot(&mut self, id: MemberId) {
        if let RaftRole::Leader(leader) = &mut self.role
            && let Some(progress) = leader.progress.get_mut(&id).filter(|progress| progress.active)
        {
            progress.state = ProgressState::Snapshot { pending: 0, checks: 0 };
            progress.snapshot_index = 0;
            leader.needs_snapshot.insert(id);
        }
    }

    /// Whether followers need a snapshot of the applied state. [`Raft::send_snapshot`] sends it.
    pub fn wants_snapshot(&self) -> bool {
        matches!(&self.role, RaftRole::Leader(leader) if !leader.needs_snapshot.is_empty())
    }

    /// Sends a snapshot to all followers that need one.
    pub fn send_snapshot(&mut self, snapshot: &Snapshot) {
        for id in self.snapshot_targets() {
            self.send_snapshot_to(id, snapshot.clone());
        }
    }

    /// The followers that need a snapshot.
    pub(crate) fn snapshot_targets(&self) -> Vec<MemberId> {
        match &self.role {
            RaftRole::Leader(leader) => leader.needs_snapshot.iter().copied().collect(),
            RaftRole::Follower | RaftRole::Candidate(_) => Vec::new(),
        }
    }

    /// Sends a snapshot to one of the followers that need one.
    pub(crate) fn send_snapshot_to(&mut self, id: MemberId, snapshot: Snapshot) {
        let RaftRole::Leader(leader) = &mut self.role else { return };
        leader.needs_snapshot.remove(&id);
        if let Some(progress) = leader.progress.get_mut(&id) {
            progress.state = ProgressState::Snapshot { pending: snapshot.last.index, checks: 0 };
            progress.snapshot_index = snapshot.last.index;
        }
        self.send(id, Gate::HardState, Body::Snapshot(snapshot));
    }

    /// Records that a follower has installed the snapshot at `index`, and needs the entries after it. A
    /// short silence during a long transfer makes the leader forget that.
    pub(crate) fn record_installed_snapshot(&mut self, id: MemberId, index: u64) {
        let last = self.log.last().index;
        if let Some(progress) = self.progress_mut(id).filter(|progress| progress.matched < last) {
            progress.snapshot_index = index;
        }
    }

    /// The last entry that no follower needs which catches up from a snapshot, if there is such a
    /// follower. If later entries were compacted, it would need another snapshot, and so on.
    pub(crate) fn compaction_limit(&self) -> Option<u64> {
        let RaftRole::Leader(leader) = &self.role else { return None };
        let restored = leader.progress.values().filter(|progress| progress.snapshot_index > 0);
        restored.map(|progress| progress.snapshot_index.max(progress.matched)).min()
    }
}
