//! The log on the disk: what waits for it, and whether there is room in it.
//!
//! The log reserves its space ahead, so a full disk is noticed before anything is lost. Entries
//! that do not fit are refused, or the leader sends them again later, and leadership goes to a
//! member that has room. A lack of file descriptors is treated like a full disk, because the log
//! needs one for its next segment. If the disk fails, however, nothing is known of its content any
//! more, and the process ends.
//!
//! A follower without room for what the leader sends is *stalled*: it applies nothing new. It refuses
//! writes and linearizable reads at once, so that clients try another member.

use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Replica;
use super::durability::{Durability, PendingBatch};
use crate::base::disk::{DiskError, DiskErrorKind, DiskOps, OpResult, Ticket};
use crate::base::error::Refusal;
use crate::base::id::LogId;
use crate::base::note::Note;
use crate::base::time::{Duration, Instant};
use crate::interface::{Effects, Exit, RequestFailure};
use crate::raft::{Body, HardState, Message, Outgoing, WriteBatch};
use crate::storage::wal::{self, SnapshotMark, Wal};

/// How often a full disk is asked for space again.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The log on the disk.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct DurableLog {
    wal: Wal,
    durability: Durability,
    /// When a full disk is asked for space again.
    retry_at: Option<Instant>,
    /// Whether entries were turned away since the last wake, because the disk is full.
    rejected: bool,
    /// The last entry of the log when the leader's entries or snapshot found no room, and what was
    /// lacking. This member is stalled as long as its log ends there.
    stalled: Option<(LogId, DiskErrorKind)>,
}

impl DurableLog {
    /// Keeps `segments` files of the log even if they are not needed, as long as the disk has
    /// space.
    pub(super) fn new(mut wal: Wal, segments: usize) -> Self {
        wal.keep(segments);
        let durability = Durability::default();
        Self { wal, durability, retry_at: None, rejected: false, stalled: None }
    }

    /// Shows the data of each entry in a message that waits to `visit`, which must keep its length.
    pub(super) fn for_each_data(&mut self, visit: &mut dyn FnMut(&mut Bytes)) {
        self.durability.for_each_data(visit);
    }

    /// Replaces all that waits for the disk by zeros.
    pub(super) fn zero(&mut self) {
        self.wal.zero();
    }

    /// Writes a batch to the log.
    pub(super) fn write(&mut self, batch: &WriteBatch, ops: &mut DiskOps) {
        let record =
            wal::WalBatch { hard_state: Some(batch.hard), entries: &batch.entries, mark: None };
        let ticket = self.wal.append(&record, ops);
        self.durability.began(ticket, batch.hard_changed.then_some(batch.hard), batch.written);
    }

    /// Writes the mark of a snapshot, which counts from then on. Returns the ticket of that batch.
    pub(super) fn write_mark(
        &mut self,
        hard: HardState,
        write_mark: SnapshotMark,
        ops: &mut DiskOps,
    ) -> Ticket {
        let batch = wal::WalBatch { hard_state: Some(hard), entries: &[], mark: Some(write_mark) };
        let ticket = self.wal.append(&batch, ops);
        self.durability.began(ticket, Some(hard), None);
        ticket
    }

    /// Handles the result of a disk operation.
    pub(super) fn handle(&mut self, done: &OpResult, ops: &mut DiskOps) -> wal::WalEvent {
        self.wal.handle(done, ops)
    }

    /// Returns the batches that are durable once `ticket` is, in order.
    pub(super) fn take_durable(&mut self, ticket: Ticket) -> Vec<PendingBatch> {
        self.durability.ended(ticket)
    }

    /// Holds a message back until what it promises is durable.
    pub(super) fn hold(&mut self, outgoing: Outgoing) {
        self.durability.hold(outgoing);
    }

    /// Passes the messages that may leave now to `send`.
    pub(super) fn release(&mut self, send: impl FnMut(Message)) {
        self.durability.release(send);
    }

    /// Drops the messages that wait.
    pub(super) fn drop_held(&mut self) {
        self.durability.drop_held();
    }

    /// Removes the segments that hold nothing from `index` on.
    pub(super) fn remove_before(&mut self, index: u64, ops: &mut DiskOps) {
        self.wal.release(index, ops);
    }

    /// Removes segments that are kept but not needed, because something else lacks space.
    pub(super) fn free_space(&mut self, ops: &mut DiskOps) {
        self.wal.free_space(ops);
    }

    /// Whether the disk has refused more space.
    pub(super) fn is_full(&self) -> bool {
        self.wal.full().is_some()
    }

    /// Whether a full disk was reported, and has space again.
    fn has_recovered(&self) -> bool {
        self.retry_at.is_some() && !self.is_full()
    }

    /// What the disk lacks, if it has refused more space.
    fn shortage(&self) -> Option<DiskErrorKind> {
        self.wal.full().map(|error| error.kind)
    }

    /// Whether not even one more entry fits.
    fn is_exhausted(&self) -> bool {
        self.is_full() && !self.wal.has_room(wal::ENTRY_OVERHEAD)
    }

    /// Checks whether the disk has become full, or has space again. Returns a note if that is new.
    pub(super) fn check_space(&mut self, now: Instant) -> Option<Note> {
        let full = self.wal.full().map(|error| (error.kind, error.message.clone()));
        let note = match (full, self.retry_at) {
            (Some((DiskErrorKind::NoFiles, cause)), None) => Some(Note::NoFiles { cause }),
            (Some((_, cause)), None) => Some(Note::DiskFull { cause }),
            (None, Some(_)) => Some(Note::DiskRecovered),
            _ => None,
        };
        self.retry_at = self.wal.full().map(|_| now + retry_interval());
        note
    }

    /// When [`DurableLog::retry`] is due.
    pub(super) const fn deadline(&self) -> Option<Instant> {
        self.retry_at
    }

    /// Asks a full disk for space once more, if it is time to.
    pub(super) fn retry(&mut self, now: Instant, ops: &mut DiskOps) {
        if self.retry_at.is_some_and(|at| now >= at) {
            self.retry_at = Some(now + retry_interval());
            self.wal.retry(ops);
        }
    }

    /// Whether entries fit, on top of those that are not written yet. Both are given as a number of
    /// entries and the bytes of their data. If they do not fit, the log is asked to make room.
    fn try_reserve(
        &mut self,
        (entries, bytes): (usize, usize),
        (unwritten, unwritten_bytes): (usize, usize),
        ops: &mut DiskOps,
    ) -> bool {
        let overhead = wal::ENTRY_OVERHEAD.saturating_mul((entries + unwritten) as u64);
        let needed = overhead.saturating_add((bytes + unwritten_bytes) as u64);
        self.wal.make_room(needed, ops);
        let fits = self.wal.has_room(needed);
        self.rejected |= !fits && self.is_full();
        fits
    }

    /// Whether not even one more entry fits, and whether some were turned away since the last wake.
    fn take_full_state(&mut self) -> (bool, bool) {
        (self.is_exhausted(), core::mem::take(&mut self.rejected))
    }
}

impl Replica {
    /// Handles the result of a disk operation. Returns false if it was not about the log.
    pub(super) fn handle_log_io(
        &mut self,
        now: Instant,
        done: &OpResult,
        fx: &mut Effects<'_>,
    ) -> bool {
        match self.log.handle(done, fx.ops) {
            wal::WalEvent::Durable(ticket) => {
                for batch in self.log.take_durable(ticket) {
                    batch.hard.into_iter().for_each(|hard| self.raft.hard_durable(now, hard));
                    batch.written.into_iter().for_each(|written| self.raft.written(written));
                }
                self.finish_snapshot(ticket, fx);
                if self.log.has_recovered() {
                    self.log.check_space(now).into_iter().for_each(|note| fx.note(note));
                }
            }
            wal::WalEvent::RoomChanged => {
                self.log.check_space(now).into_iter().for_each(|note| fx.note(note));
            }
            wal::WalEvent::Fault(error) => {
                self.exit_on_disk_error("writing the log failed", &error)
            }
            wal::WalEvent::Progress => {}
            wal::WalEvent::Unrelated => return false,
        }
        true
    }

    /// Whether there is room for the entries in a message. If not, the message is ignored. The
    /// leader sends an append again, but a forwarded proposal is lost.
    pub(super) fn reserve_for_message(&mut self, body: &Body, fx: &mut Effects<'_>) -> bool {
        match body {
            Body::Append { entries, .. } | Body::Propose { entries } if !entries.is_empty() => {
                let bytes = entries.iter().map(|entry| entry.data.len()).sum();
                let fits = self.reserve_entries(entries.len(), bytes, fx)
                    // There may be room without the entries that came too early.
                    || self.log.is_full()
                        && self.raft.clear_reordered()
                        && self.reserve_entries(entries.len(), bytes, fx);
                // Forwarded proposals have no index yet.
                let last = self.raft.log().last().index;
                let is_new = entries.last().is_some_and(|entry| entry.index > last);
                if let Some(shortage) = self.log.shortage().filter(|_| !fits && is_new) {
                    self.stall(shortage);
                }
                fits
            }
            _ => true,
        }
    }

    /// Records that the leader's entries or snapshot have found no room.
    pub(super) fn stall(&mut self, shortage: DiskErrorKind) {
        if !self.raft.leads() && !planted!(ForwardWhileFull) {
            self.log.stalled = Some((self.raft.log().last(), shortage));
        }
    }

    /// The error for clients, if the log cannot grow.
    pub(super) fn stall_error(&self) -> Option<RequestFailure> {
        let stalled = self.log.stalled.filter(|(last, _)| *last == self.raft.log().last());
        let exhausted = || self.log.shortage().filter(|_| self.log.is_exhausted());
        stalled.map(|(_, shortage)| shortage).or_else(exhausted).map(to_failure)
    }

    /// Whether a client's entry with `bytes` of data can be proposed now. If not, the log is making
    /// room for it.
    ///
    /// # Errors
    /// This member could not apply the entry, because its disk is full.
    pub(super) fn may_propose(
        &mut self,
        bytes: usize,
        fx: &mut Effects<'_>,
    ) -> Result<bool, RequestFailure> {
        match (self.reserve_entries(1, bytes, fx), self.log.shortage()) {
            (false, Some(shortage)) => Err(to_failure(shortage)),
            (fits, _) => self.stall_error().map_or(Ok(fits), Err),
        }
    }

    /// Whether the log has room for `entries` more entries, with `bytes` of data in all.
    fn reserve_entries(&mut self, entries: usize, bytes: usize, fx: &mut Effects<'_>) -> bool {
        self.log.try_reserve((entries, bytes), self.raft.unwritten(), fx.ops)
    }

    /// Hands over leadership if the disk is full, or has just been too small for some entries.
    /// Other members may have room.
    pub(super) fn transfer_if_full(&mut self, now: Instant) {
        let (full, rejected) = self.log.take_full_state();
        self.raft.set_full(now, full);
        if full || rejected {
            self.raft.transfer(now);
        }
    }

    /// Ends the process because the disk has failed: its content is no longer known.
    pub(super) fn exit_on_disk_error(&mut self, context: &str, error: &DiskError) {
        let refusal = Refusal::new(alloc::format!("{context}: {}", error.message))
            .hint("only durable writes were acknowledged; check the disk, then start again");
        self.exit = Some(Exit::Fault(refusal));
    }
}

const fn to_failure(shortage: DiskErrorKind) -> RequestFailure {
    match shortage {
        DiskErrorKind::NoFiles => RequestFailure::NoFiles,
        _ => RequestFailure::NoSpace,
    }
}

fn retry_interval() -> Duration {
    if planted!(RetryWithoutPause) { Duration::ZERO } else { RETRY_INTERVAL }
}
