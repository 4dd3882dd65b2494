//! The leader's side of replication: appends, or a snapshot if the needed entries are compacted.

use alloc::vec::Vec;

use bytes::Bytes;

use super::progress::{FollowerProgress, ProgressState};
use super::{Body, Gate, Raft, RaftRole, Snapshot};
use crate::base::id::{LogId, MemberId};

impl Raft {
    /// Sends all pending appends and heartbeats. Call it once per batch of inputs, so that entries
    /// that arrived together are sent together.
    pub fn flush(&mut self) {
        self.append_queued_change();
        let RaftRole::Leader(leader) = &mut self.role else { return };
        let commit_moved = core::mem::take(&mut leader.commit_moved);
        debug_assert!(
            !commit_moved || self.log.term_at(self.commit) == Some(self.term),
            "a leader commits earlier entries only through one of its own term"
        );
        let has_reads = leader.reads.take_heartbeat_due();
        let ids: Vec<MemberId> = leader.progress.keys().copied().collect();
        for id in ids {
            let mut send_if_empty = commit_moved;
            while self.maybe_send_append(id, send_if_empty) {
                send_if_empty = false;
            }
            debug_assert!(!self.has_entries_to_send(id), "only flow control delays an entry");
        }
        if has_reads {
            self.send_heartbeats();
        }
    }

    /// Whether a follower may get entries now, and the log still has them.
    fn has_entries_to_send(&self, id: MemberId) -> bool {
        let RaftRole::Leader(leader) = &self.role else { return false };
        let last = self.log.last().index;
        let range = leader.progress.get(&id).and_then(|it| it.next_range(last, &self.limits));
        range.is_some_and(|(from, to)| from <= to && from > self.log.base().index)
    }

    /// Sends one append, if flow control allows it and there are entries or `send_if_empty` is set.
    /// Returns whether an append was sent.
    fn maybe_send_append(&mut self, id: MemberId, send_if_empty: bool) -> bool {
        let last = self.log.last().index;
        let Some(progress) = self.role.progress_mut(id) else { return false };
        let Some((from, to)) = progress.next_range(last, &self.limits) else {
            self.reached.inflight |= progress.is_full(&self.limits) && progress.next <= last;
            return false;
        };
        if from > to && !send_if_empty {
            return false;
        }
        let Some((last, bytes)) = self.send_entries(id, from, to) else { return false };
        if let Some(progress) = self.role.progress_mut(id) {
            progress.record_sent(self.now, last, bytes);
        }
        true
    }

    /// Sends as many of the entries `from..=to` as fit into one append, and returns the last index
    /// and their size. If the entries are compacted, requests a snapshot instead.
    fn send_entries(&mut self, id: MemberId, from: u64, to: u64) -> Option<(u64, usize)> {
        let index = from - 1;
        let Some(term) = self.log.term_at(index) else {
            self.request_snapshot(id);
            return None;
        };
        let entries = self.log.slice(from, to, self.limits.append_bytes);
        let last = index + entries.len() as u64;
        let bytes = entries.iter().map(|entry| entry.data.len()).sum();
        let body = Body::Append { prev: LogId { term, index }, entries, commit: self.commit };
        self.send(id, Gate::HardState, body);
        Some((last, bytes))
    }

    pub(super) fn handle_appended(&mut self, from: MemberId, index: u64) {
        let last = self.log.last().index;
        let Some(progress) = self.role.progress_mut(from) else { return };
        progress.active = true;
        // A follower cannot hold entries that were never sent, so ignore such an acknowledgement.
        if index > last {
            return;
        }
        // A follower that had lost data now counts again, so the entries it holds may commit.
        let rejoined = !core::mem::replace(&mut progress.in_quorum, true);
        let advanced = progress.handle_ack(self.now, index) || rejoined;
        if progress.matched == last {
            progress.snapshot_index = 0;
        }
        if advanced {
            self.advance_commit();
        }
        self.maybe_send_timeout_now();
    }

    pub(super) fn handle_append_rejected(&mut self, from: MemberId, index: u64, hint: LogId) {
        // A hint without a term (etcd before 3.5) only tells where the follower's log ends.
        let match_hint = match hint.term {
            0 => hint.index,
            term => self.log.find_conflict_by_term(hint.index, term).index,
        };
        let Some(progress) = self.role.progress_mut(from) else { return };
        progress.active = true;
        progress.handle_reject(self.now, index, match_hint);
        if let ProgressState::Replicate(inflight) = &mut progress.state {
            // A restarted follower stores entries for a while without acknowledging them.
            let matches = self.log.term_at(hint.index) == Some(hint.term);
            inflight.record_stored(if matches { hint.index } else { 0 }, index);
        }
    }

    pub(super) fn handle_heartbeat_response(&mut self, from: MemberId, context: &Bytes) {
        let Some(progress) = self.role.progress_mut(from) else { return };
        progress.active = true;
        let next = progress.next;
        let send_if_empty = true;
        if progress.poll_retry(self.now, self.log.last().index)
            && !self.maybe_send_append(from, send_if_empty)
        {
            plant!(KeepInflight, return self.record_read_ack(from, context));
            // An empty append bypasses flow control, and is enough to get a response.
            self.send_entries(from, next, next - 1);
        }
        self.record_read_ack(from, context);
    }

    /// Records that a message to the follower could not be delivered.
    pub fn unreachable(&mut self, id: MemberId) {
        if let Some(progress) = self.role.progress_mut(id) {
            progress.handle_unreachable(self.now);
        }
    }

    /// Records whether the snapshot for a follower was delivered.
    pub fn snapshot_ended(&mut self, id: MemberId, delivered: bool) {
        if let Some(progress) = self.role.progress_mut(id)
            && let ProgressState::Snapshot { pending, .. } = progress.state
            && pending > 0
        {
            progress.become_probe(if delivered { pending + 1 } else { progress.matched + 1 });
            // Wait for a heartbeat response, so that the follower has time to install the snapshot.
            progress.state = ProgressState::Probe { waiting: true };
            progress.backoff.restart(self.now);
        }
    }

    /// Marks a follower as needing a snapshot, unless it is unresponsive.
    fn request_snapshot(&mut self, id: MemberId) {
        if let RaftRole::Leader(leader) = &mut self.role
            && let Some(progress) = leader.progress.get_mut(&id).filter(|progress| progress.active)
        {
            progress.state = ProgressState::Snapshot { pending: 0, checks: 0 };
            progress.snapshot_index = 0;
            leader.needs_snapshot.insert(id);
        }
    }

    /// Whether any follower needs a snapshot, which [`Raft::send_snapshot`] sends.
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
        if self.leads() {
            self.record_snapshot_sent(id, snapshot.last.index);
            self.send(id, Gate::HardState, Body::Snapshot(snapshot));
        }
    }

    /// Records that the snapshot at `index` is on its way to a follower.
    pub(crate) fn record_snapshot_sent(&mut self, id: MemberId, index: u64) {
        let RaftRole::Leader(leader) = &mut self.role else { return };
        leader.needs_snapshot.remove(&id);
        if let Some(progress) = leader.progress.get_mut(&id) {
            progress.state = ProgressState::Snapshot { pending: index, checks: 0 };
            progress.snapshot_index = index;
        }
    }

    /// Records that a follower has installed the snapshot at `index`, and needs the entries after
    /// it. `snapshot_index` is set again, because a quorum check resets it if the follower is
    /// briefly unresponsive during a long transfer.
    pub(crate) fn record_installed_snapshot(&mut self, id: MemberId, index: u64) {
        let last = self.log.last().index;
        if let Some(progress) = self.role.progress_mut(id).filter(|p| p.matched < last) {
            progress.snapshot_index = index;
        }
    }

    /// The last index of the slowest follower that responds and is fed from the log.
    pub(crate) fn slowest_match(&self) -> Option<u64> {
        let RaftRole::Leader(leader) = &self.role else { return None };
        let streaming = leader.progress.values().filter(|progress| {
            progress.is_heard() && matches!(progress.state, ProgressState::Replicate(_))
        });
        let matches = streaming.map(|progress| progress.matched);
        matches.filter(|index| *index >= self.log.base().index).min()
    }

    /// The highest index that may be compacted while followers catch up from snapshots, if any do.
    /// Compacting further would make them need one snapshot after another.
    pub(crate) fn compaction_limit(&self) -> Option<u64> {
        let RaftRole::Leader(leader) = &self.role else { return None };
        let catching_up = leader.progress.values().filter(|progress| progress.snapshot_index > 0);
        catching_up.map(|progress| progress.snapshot_index.max(progress.matched)).min()
    }
}

impl RaftRole {
    fn progress_mut(&mut self, id: MemberId) -> Option<&mut FollowerProgress> {
        let Self::Leader(leader) = self else { return None };
        leader.progress.get_mut(&id)
    }
}
