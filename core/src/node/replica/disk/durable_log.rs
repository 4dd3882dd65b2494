//! Writes the Raft log to the WAL, and handles a full disk.
//!
//! The WAL preallocates its space, so a full disk is detected before any data is lost. Entries that
//! do not fit are refused or resent later, and the verdict moves leadership. Running out of file
//! descriptors counts as a full disk. Any other disk error exits the process.
//!
//! The next segment is allocated when the current one is half full. If that finds no space, requests
//! that grow the store are refused. The other half is left for deletions, compactions and restarts.
//!
//! A follower without room for the leader's entries is *stalled*. It refuses writes and
//! linearizable reads at once, so that clients try another member.

mod full_peers;

use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::disk_latency::DiskLatency;
use super::durability::Durability;
use super::write_kind::{WriteKind, is_growing_entry};
use crate::base::disk::{DiskErrorKind, DiskOps, OpResult, Ticket};
use crate::base::id::{LogId, MemberId};
use crate::base::note::Note;
use crate::base::owner::Owner;
use crate::base::retry::Retry;
use crate::base::time::{Duration, Instant};
use crate::interface::{Effects, RequestFailure};
use crate::node::replica::context::Context;
use crate::raft::{Body, Entry, WriteBatch};
use crate::storage::wal::{self, SnapshotMark, Wal, WalEvent};
use full_peers::FullPeers;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct DurableLog {
    wal: Wal,
    pub(crate) durability: Durability,
    pub(crate) latency: DiskLatency,
    /// Scheduled from the moment at which the WAL finds no room, until it has room again.
    retry: Retry,
    /// Whether a full disk has caused entries to be rejected since the last wake.
    rejected: bool,
    /// Whether no entry did fit at the last wake.
    was_exhausted: bool,
    /// Whether the log was exhausted or had rejected entries then, and the verdict has yet to act.
    wants_handover: bool,
    /// The last log entry when the leader's entries or snapshot found no room, and the cause. The
    /// member is stalled as long as its log ends there.
    stalled: Option<(LogId, DiskErrorKind)>,
    /// Whether the WAL's last attempt has found no space, as opposed to no file descriptor.
    wal_lacks_space: bool,
    checkpoints_lack_space: bool,
    /// Whether a retry waits for a checkpoint, from which it would take the space of the reserve.
    is_retry_due: bool,
    /// Whether this member has given up leadership since its disk became full.
    has_resigned: bool,
    full_peers: FullPeers,
}

impl DurableLog {
    /// Retains `segments` WAL files even if they are obsolete, as long as the disk has space.
    pub(crate) fn new(mut wal: Wal, segments: usize) -> Self {
        wal.set_min_segments(segments);
        let (durability, latency, retry) = Default::default();
        plant!(RetryWithoutPause, let retry = Retry::fixed(Duration::ZERO));
        Self {
            wal,
            durability,
            latency,
            retry,
            rejected: false,
            was_exhausted: false,
            wants_handover: false,
            stalled: None,
            wal_lacks_space: false,
            checkpoints_lack_space: false,
            is_retry_due: false,
            has_resigned: false,
            full_peers: FullPeers::default(),
        }
    }

    pub(crate) const fn wal(&self) -> &Wal {
        &self.wal
    }

    /// Zeroes the data that waits to be written.
    pub(crate) fn zero_pending_writes(&mut self) {
        self.wal.zero_pending_data();
    }

    pub(crate) fn write(&mut self, cx: &Context, batch: &WriteBatch, ops: &mut DiskOps) {
        let record =
            wal::WalBatch { hard_state: Some(batch.hard), entries: &batch.entries, mark: None };
        let previous_term =
            batch.entries.first().and_then(|it| cx.raft.log().term_at(it.index - 1));
        let ticket =
            ops.with_owner(Owner::Log, |ops| self.wal.append_after(previous_term, &record, ops));
        self.latency.record_write(cx.now, ticket, batch.entries.last().map(|entry| entry.index));
        self.durability.record_submitted(
            ticket,
            batch.hard_changed.then_some(batch.hard),
            batch.written,
        );
    }

    /// Writes the mark that makes a snapshot valid for recovery. Returns the ticket of the write.
    pub(crate) fn write_mark(
        &mut self,
        cx: &Context,
        mark: SnapshotMark,
        ops: &mut DiskOps,
    ) -> Ticket {
        let batch = wal::WalBatch {
            hard_state: Some(cx.raft.hard_state_without_entries()),
            entries: &[],
            mark: Some(mark),
        };
        let ticket = ops.with_owner(Owner::Log, |ops| self.wal.append(&batch, ops));
        self.latency.record_write(cx.now, ticket, None);
        // A new term or vote has its own batch. Heartbeats must not wait for this one, or each
        // snapshot on a slow disk would cause an election.
        self.durability.record_submitted(ticket, None, None);
        ticket
    }

    /// Handles a disk result, and tells Raft which of its writes have become durable.
    pub(crate) fn handle(
        &mut self,
        cx: &mut Context,
        done: &OpResult,
        ops: &mut DiskOps,
    ) -> WalEvent {
        let event = ops.with_owner(Owner::Log, |ops| self.wal.handle(done, ops));
        if !matches!(event, WalEvent::Unrelated) {
            self.latency.record_unblocked();
        }
        if let WalEvent::Durable(ticket) = event {
            self.latency.record_durable(cx.now, ticket);
            for batch in self.durability.mark_durable(ticket) {
                if let Some(hard) = batch.hard {
                    cx.raft.hard_durable(cx.now, hard);
                }
                if let Some(written) = batch.written {
                    cx.raft.written(written);
                }
            }
        }
        event
    }

    /// Times the operations that the WAL has begun by itself. Otherwise a member without entries to
    /// write would not notice that its disk hangs.
    pub(crate) fn time_own_operations(&mut self, now: Instant) {
        if self.wal.awaits_own_operation() {
            self.latency.record_blocked(now);
        }
    }

    /// Removes the WAL segments that end before `index`.
    pub(crate) fn remove_before(&mut self, index: u64, ops: &mut DiskOps) {
        ops.with_owner(Owner::Log, |ops| self.wal.release(index, ops));
    }

    /// Removes the obsolete WAL segments, because another file needs their space.
    pub(crate) fn free_space(&mut self, ops: &mut DiskOps) {
        ops.with_owner(Owner::Log, |ops| self.wal.free_space(ops));
    }

    /// Stops writing to a damaged file, and removes it once it is obsolete. Returns whether it is
    /// still part of the log.
    pub(crate) fn retire_file(&mut self, path: &str, ops: &mut DiskOps) -> bool {
        if self.wal.active_file().is_some_and(|(active, _)| *active == *path) {
            ops.with_owner(Owner::Log, |ops| self.wal.rotate(ops));
        } else if !self.is_full() {
            ops.with_owner(Owner::Log, |ops| self.wal.free_space(ops));
        }
        self.wal.retains(path)
    }

    pub(crate) fn is_full(&self) -> bool {
        self.wal.space_error().is_some()
    }

    /// Whether the next segment, a checkpoint, or the leader's entries or snapshot, have found no room.
    pub(crate) fn lacks_space(&self, cx: &Context) -> bool {
        // The WAL forgets its error during each retry, so the scheduled retry stands for it.
        let is_full = self.retry.is_scheduled();
        plant!(HealthyWhileRetrying, let is_full = self.is_full());
        // Only a leader's next entries end a stall, so without a leader it says nothing about the disk.
        is_full
            || self.checkpoints_lack_space
            || cx.has_leader() && self.stalled.is_some_and(|(last, _)| last == cx.raft.log().last())
    }

    /// Like [`lacks_space`](Self::lacks_space), but only if deleting data would help.
    pub(crate) fn must_shrink(&self, cx: &Context) -> bool {
        self.wal_lacks_space
            || self.checkpoints_lack_space
            || self.stalled == Some((cx.raft.log().last(), DiskErrorKind::NoSpace))
    }

    /// Records whether checkpoints or their reserve lack space, and logs a change.
    pub(crate) fn set_checkpoints_lack_space(&mut self, lack_space: bool, fx: &mut Effects<'_>) {
        let has_changed =
            core::mem::replace(&mut self.checkpoints_lack_space, lack_space) != lack_space;
        if has_changed && !self.retry.is_scheduled() {
            let cause = "no space for a checkpoint and its reserve".into();
            fx.log(if lack_space { Note::DiskFull { cause } } else { Note::DiskRecovered });
        }
    }

    /// Whether a full disk was reported, and has space again.
    pub(crate) fn has_recovered(&self) -> bool {
        self.retry.is_scheduled() && !self.is_full()
    }

    /// The resource that has run out, if any.
    fn shortage(&self) -> Option<DiskErrorKind> {
        self.wal.space_error().map(|error| error.kind)
    }

    /// Whether not even one more entry fits.
    fn is_exhausted(&self) -> bool {
        self.is_full() && !self.wal.has_room(wal::ENTRY_OVERHEAD)
    }

    /// Logs that the disk has become full, or has space again.
    pub(crate) fn check_space(&mut self, now: Instant, fx: &mut Effects<'_>) {
        let full = self.wal.space_error().map(|error| (error.kind, error.message.clone()));
        match (full, self.retry.deadline()) {
            (Some((DiskErrorKind::NoFiles, cause)), None) => fx.log(Note::NoFiles { cause }),
            (Some((_, cause)), None) => fx.log(Note::DiskFull { cause }),
            (None, Some(_)) if self.wal.is_allocating() => return,
            (None, Some(_)) if !self.checkpoints_lack_space => fx.log(Note::DiskRecovered),
            _ => {}
        }
        self.wal_lacks_space = self.shortage() == Some(DiskErrorKind::NoSpace);
        if self.is_full() {
            self.retry.schedule(now);
        } else {
            self.retry.cancel();
        }
    }

    pub(crate) const fn deadline(&self) -> Option<Instant> {
        self.retry.deadline()
    }

    /// Retries the allocation on a full disk, if that is due.
    pub(crate) fn retry(&mut self, now: Instant, may_allocate: bool, ops: &mut DiskOps) {
        if self.retry.is_due(now) {
            self.retry.schedule(now);
            self.is_retry_due = true;
        }
        if may_allocate && core::mem::take(&mut self.is_retry_due) {
            ops.with_owner(Owner::Log, |ops| self.wal.retry(ops));
        }
    }

    /// Whether `entries` more entries with `bytes` of data fit after Raft's unwritten ones. If not,
    /// the WAL starts to make room.
    fn reserve(&mut self, cx: &Context, entries: usize, bytes: usize, ops: &mut DiskOps) -> bool {
        let (unwritten, unwritten_bytes) = cx.raft.unwritten();
        let overhead = wal::ENTRY_OVERHEAD.saturating_mul((entries + unwritten) as u64);
        let needed = overhead.saturating_add((bytes + unwritten_bytes) as u64);
        plant!(NeverMakeRoom, return self.wal.has_room(needed));
        ops.with_owner(Owner::Log, |ops| self.wal.make_room(needed, ops));
        let fits = self.wal.has_room(needed);
        self.rejected |= !fits && self.is_full();
        if !fits && !self.is_full() {
            self.latency.record_blocked(cx.now);
        }
        fits
    }

    /// Whether the entries in a message are accepted. Only a full disk refuses them. The caller then
    /// drops the message: the leader resends an append, but a forwarded proposal is lost.
    pub(crate) fn reserve_for_message(
        &mut self,
        cx: &mut Context,
        body: &Body,
        fx: &mut Effects<'_>,
    ) -> bool {
        match body {
            Body::Append { entries, .. } | Body::Propose { entries } if !entries.is_empty() => {
                let bytes = entries.iter().map(|entry| entry.data.len()).sum();
                let has_room = self.reserve(cx, entries.len(), bytes, fx.ops);
                // The WAL queues them until its next segment is ready. Raft's flow control bounds
                // that queue.
                let may_queue = !self.is_full() && !self.retry.is_scheduled();
                plant!(NeverMakeRoom, let may_queue = false);
                let fits = has_room
                    || may_queue
                    // There may be room without the entries that arrived out of order.
                    || self.is_full()
                        && cx.raft.clear_reordered()
                        && self.reserve(cx, entries.len(), bytes, fx.ops);
                // Forwarded proposals have no index yet, so they never stall this member.
                let last = cx.raft.log().last().index;
                let extends_log = entries.last().is_some_and(|entry| entry.index > last);
                // The WAL forgets its error during a retry, which can be slow. The last error
                // then names the shortage.
                let before = if self.wal_lacks_space {
                    DiskErrorKind::NoSpace
                } else {
                    DiskErrorKind::NoFiles
                };
                if !fits && extends_log {
                    let shortage = self.shortage().unwrap_or(before);
                    self.stall(cx, shortage);
                }
                fits
            }
            _ => true,
        }
    }

    /// Records that the leader's entries or snapshot have found no room.
    pub(crate) fn stall(&mut self, cx: &Context, shortage: DiskErrorKind) {
        plant!(ForwardWhileFull, return);
        if !cx.raft.leads() {
            self.stalled = Some((cx.raft.log().last(), shortage));
        }
    }

    /// The error for clients while the log cannot grow.
    pub(crate) fn stall_error(&self, cx: &Context) -> Option<RequestFailure> {
        let stalled = self.stalled.filter(|(last, _)| *last == cx.raft.log().last());
        let exhausted = || if self.is_exhausted() { self.shortage() } else { None };
        stalled.map(|(_, shortage)| shortage).or_else(exhausted).map(to_failure)
    }

    /// Whether an entry with `bytes` of data can be proposed now. If not, the WAL is making room.
    ///
    /// # Errors
    /// This member could not apply the entry, because its disk is full.
    pub(crate) fn may_propose(
        &mut self,
        cx: &Context,
        bytes: usize,
        fx: &mut Effects<'_>,
    ) -> Result<bool, RequestFailure> {
        match (self.reserve(cx, 1, bytes, fx.ops), self.shortage()) {
            (false, Some(shortage)) => Err(to_failure(shortage)),
            (fits, _) => self.stall_error(cx).map_or(Ok(fits), Err),
        }
    }

    /// Like [`may_propose`](Self::may_propose), for a client's request, which may grow the store.
    pub(crate) fn may_propose_request(
        &mut self,
        cx: &Context,
        data: &Bytes,
        fx: &mut Effects<'_>,
    ) -> Result<bool, RequestFailure> {
        let is_full = self.must_shrink(cx);
        plant!(ForwardWhileFull, let is_full = false);
        let is_cluster_full = self.full_peers.are_needed(cx, is_full);
        if !((is_full || is_cluster_full) && WriteKind::of_request(data) == WriteKind::Growing) {
            return self.may_propose(cx, data.len(), fx);
        }
        // Each member resigns once, or leadership would circle among full disks.
        if cx.raft.leads() && !is_cluster_full {
            self.rejected |= !core::mem::replace(&mut self.has_resigned, true);
        }
        Err(RequestFailure::NoSpace)
    }

    /// Takes a follower's report from its proposals, and drops those that a full cluster refuses.
    pub(crate) fn filter_forwarded(
        &mut self,
        cx: &Context,
        from: MemberId,
        entries: &mut Vec<Entry>,
    ) {
        // A full follower refuses such a request itself. So its report is outdated, and must not make
        // its client wait for a timeout.
        self.full_peers.withdraw_if(from, || entries.iter().any(is_growing_entry));
        if entries.pop_if(|entry| entry.data.is_empty()).is_some() {
            self.full_peers.record(cx, from);
        }
        if self.full_peers.are_needed(cx, self.must_shrink(cx)) {
            entries.retain(|entry| !is_growing_entry(entry));
        }
    }

    /// Tells the leader if the disk is full.
    pub(crate) fn report_if_full(&mut self, cx: &mut Context) {
        let is_full = self.must_shrink(cx);
        self.has_resigned &= is_full;
        self.full_peers.advance(cx, is_full);
    }

    /// Records the facts about the room in the log, once in each wake.
    pub(crate) fn observe_room(&mut self) {
        let has_rejected = core::mem::take(&mut self.rejected);
        self.was_exhausted = self.is_exhausted();
        self.wants_handover = self.was_exhausted || has_rejected;
    }

    pub(crate) const fn was_exhausted(&self) -> bool {
        self.was_exhausted
    }

    /// Whether the log has just had no room for entries, so that another member should lead.
    pub(crate) const fn wants_handover(&self) -> bool {
        self.wants_handover
    }

    /// Records that the verdict has acted on that.
    pub(crate) const fn record_handover(&mut self) {
        self.wants_handover = false;
    }
}

const fn to_failure(shortage: DiskErrorKind) -> RequestFailure {
    match shortage {
        DiskErrorKind::NoFiles => RequestFailure::NoFiles,
        _ => RequestFailure::NoSpace,
    }
}
