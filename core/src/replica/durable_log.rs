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
use super::durability::{Durability, Pending};
use crate::base::disk::{DiskError, DiskErrorKind, Done, Script, Ticket};
use crate::base::error::Refusal;
use crate::base::id::LogId;
use crate::base::note::Note;
use crate::base::time::{Duration, Instant};
use crate::interface::{Effects, Exit, Failure};
use crate::raft::{Batch, Body, HardState, Message, Outgoing};
use crate::storage::wal::{self, Mark, Wal};

/// How often a full disk is asked for space again.
const RETRY: Duration = Duration::from_secs(1);

/// The log on the disk.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct DurableLog {
    wal: Wal,
    durability: Durability,
    /// When a full disk is asked for space again.
    retry_at: Option<Instant>,
    /// Whether entries were turned away since the last wake, because the disk is full.
    turned_away: bool,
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
        Self { wal, durability, retry_at: None, turned_away: false, stalled: None }
    }

    /// Shows the data of each entry in a message that waits to `change`, which must keep its length.
    pub(super) fn each_data(&mut self, change: &mut dyn FnMut(&mut Bytes)) {
        self.durability.each_data(change);
    }

    /// Replaces all that waits for the disk by zeros.
    pub(super) fn blank(&mut self) {
        self.wal.blank();
    }

    /// Writes a batch to the log.
    pub(super) fn write(&mut self, batch: &Batch, script: &mut Script) {
        let record =
            wal::Batch { hard_state: Some(batch.hard), entries: &batch.entries, mark: None };
        let ticket = self.wal.append(&record, script);
        self.durability.began(ticket, batch.hard_changed.then_some(batch.hard), batch.written);
    }

    /// Writes the mark of a snapshot, which counts from then on. Returns the ticket of that batch.
    pub(super) fn mark(&mut self, hard: HardState, mark: Mark, script: &mut Script) -> Ticket {
        let batch = wal::Batch { hard_state: Some(hard), entries: &[], mark: Some(mark) };
        let ticket = self.wal.append(&batch, script);
        self.durability.began(ticket, Some(hard), None);
        ticket
    }

    /// Handles the result of a disk operation.
    pub(super) fn handle(&mut self, done: &Done, script: &mut Script) -> wal::Event {
        self.wal.handle(done, script)
    }

    /// Returns the batches that are durable once `ticket` is, in order.
    pub(super) fn durable(&mut self, ticket: Ticket) -> Vec<Pending> {
        self.durability.ended(ticket)
    }

    /// Holds a message back until what it promises is durable.
    pub(super) fn hold(&mut self, outgoing: Outgoing) {
        self.durability.hold(outgoing);
    }

    /// Passes the messages that may leave now to `leave`.
    pub(super) fn release(&mut self, leave: impl FnMut(Message)) {
        self.durability.release(leave);
    }

    /// Drops the messages that wait.
    pub(super) fn drop_held(&mut self) {
        self.durability.drop_held();
    }

    /// Removes the segments that hold nothing from `index` on.
    pub(super) fn remove_before(&mut self, index: u64, script: &mut Script) {
        self.wal.release(index, script);
    }

    /// Removes segments that are kept but not needed, because something else lacks space.
    pub(super) fn give_way(&mut self, script: &mut Script) {
        self.wal.give_way(script);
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
    fn lack(&self) -> Option<DiskErrorKind> {
        self.wal.full().map(|error| error.kind)
    }

    /// Whether not even one more entry fits.
    fn is_exhausted(&self) -> bool {
        self.is_full() && !self.wal.has_room(wal::ENTRY_OVERHEAD)
    }

    /// Checks whether the disk has become full, or has space again. Returns a note if that is new.
    pub(super) fn watch(&mut self, now: Instant) -> Option<Note> {
        let full = self.wal.full().map(|error| (error.kind, error.message.clone()));
        let news = match (full, self.retry_at) {
            (Some((DiskErrorKind::NoFiles, cause)), None) => Some(Note::NoFiles { cause }),
            (Some((_, cause)), None) => Some(Note::DiskFull { cause }),
            (None, Some(_)) => Some(Note::DiskRecovered),
            _ => None,
        };
        self.retry_at = self.wal.full().map(|_| now + retry_pause());
        news
    }

    /// When [`DurableLog::retry`] is due.
    pub(super) const fn deadline(&self) -> Option<Instant> {
        self.retry_at
    }

    /// Asks a full disk for space once more, if it is time to.
    pub(super) fn retry(&mut self, now: Instant, script: &mut Script) {
        if self.retry_at.is_some_and(|at| now >= at) {
            self.retry_at = Some(now + retry_pause());
            self.wal.retry(script);
        }
    }

    /// Whether entries fit, on top of those that are not written yet. Both are given as a number of
    /// entries and the bytes of their data. If they do not fit, the log is asked to make room.
    fn find_room(
        &mut self,
        (entries, bytes): (usize, usize),
        (unwritten, unwritten_bytes): (usize, usize),
        script: &mut Script,
    ) -> bool {
        let overhead = wal::ENTRY_OVERHEAD.saturating_mul((entries + unwritten) as u64);
        let needed = overhead.saturating_add((bytes + unwritten_bytes) as u64);
        self.wal.make_room(needed, script);
        let room = self.wal.has_room(needed);
        self.turned_away |= !room && self.is_full();
        room
    }

    /// Whether not even one more entry fits, and whether some were turned away since the last wake.
    fn lacks_space(&mut self) -> (bool, bool) {
        (self.is_exhausted(), core::mem::take(&mut self.turned_away))
    }
}

impl Replica {
    /// Handles the result of a disk operation. Returns false if it was not about the log.
    pub(super) fn log_file(&mut self, now: Instant, done: &Done, fx: &mut Effects<'_>) -> bool {
        match self.log.handle(done, fx.script) {
            wal::Event::Durable(ticket) => {
                for batch in self.log.durable(ticket) {
                    batch.hard.into_iter().for_each(|hard| self.raft.hard_durable(now, hard));
                    batch.written.into_iter().for_each(|written| self.raft.written(written));
                }
                self.snapshot_marked(ticket, fx);
                if self.log.has_recovered() {
                    self.log.watch(now).into_iter().for_each(|note| fx.note(note));
                }
            }
            wal::Event::RoomChanged => {
                self.log.watch(now).into_iter().for_each(|note| fx.note(note));
            }
            wal::Event::Fault(error) => self.fault("writing the log failed", &error),
            wal::Event::Progress => {}
            wal::Event::Unrelated => return false,
        }
        true
    }

    /// Whether there is room for the entries in a message. If not, the message is ignored. The
    /// leader sends an append again, but a forwarded proposal is lost.
    pub(super) fn has_room_to_take(&mut self, body: &Body, fx: &mut Effects<'_>) -> bool {
        match body {
            Body::Append { entries, .. } | Body::Propose { entries } if !entries.is_empty() => {
                let bytes = entries.iter().map(|entry| entry.data.len()).sum();
                let room = self.find_room_for(entries.len(), bytes, fx)
                    // There may be room without the entries that came too early.
                    || self.log.is_full()
                        && self.raft.forget_early()
                        && self.find_room_for(entries.len(), bytes, fx);
                // Forwarded proposals have no index yet.
                let last = self.raft.log().last().index;
                let is_new = entries.last().is_some_and(|entry| entry.index > last);
                if let Some(lack) = self.log.lack().filter(|_| !room && is_new) {
                    self.stall(lack);
                }
                room
            }
            _ => true,
        }
    }

    /// Records that the leader's entries or snapshot have found no room.
    pub(super) fn stall(&mut self, lack: DiskErrorKind) {
        if !self.raft.leads() && !planted!(ForwardWhileFull) {
            self.log.stalled = Some((self.raft.log().last(), lack));
        }
    }

    /// The error for clients, if the log cannot grow.
    pub(super) fn stalled(&self) -> Option<Failure> {
        let stalled = self.log.stalled.filter(|(last, _)| *last == self.raft.log().last());
        let exhausted = || self.log.lack().filter(|_| self.log.is_exhausted());
        stalled.map(|(_, lack)| lack).or_else(exhausted).map(failure)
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
    ) -> Result<bool, Failure> {
        match (self.find_room_for(1, bytes, fx), self.log.lack()) {
            (false, Some(lack)) => Err(failure(lack)),
            (room, _) => self.stalled().map_or(Ok(room), Err),
        }
    }

    /// Whether the log has room for `entries` more entries, with `bytes` of data in all.
    fn find_room_for(&mut self, entries: usize, bytes: usize, fx: &mut Effects<'_>) -> bool {
        self.log.find_room((entries, bytes), self.raft.unwritten(), fx.script)
    }

    /// Hands over leadership if the disk is full, or has just been too small for some entries.
    /// Other members may have room.
    pub(super) fn yield_if_full(&mut self, now: Instant) {
        let (full, turned_away) = self.log.lacks_space();
        self.raft.set_full(now, full);
        if full || turned_away {
            self.raft.transfer(now);
        }
    }

    /// Ends the process because the disk has failed: its content is no longer known.
    pub(super) fn fault(&mut self, what: &str, error: &DiskError) {
        let refusal = Refusal::new(alloc::format!("{what}: {}", error.message))
            .hint("only durable writes were acknowledged; check the disk, then start again");
        self.exit = Some(Exit::Fault(refusal));
    }
}

const fn failure(lack: DiskErrorKind) -> Failure {
    match lack {
        DiskErrorKind::NoFiles => Failure::NoFiles,
        _ => Failure::NoSpace,
    }
}

fn retry_pause() -> Duration {
    if planted!(RetryWithoutPause) { Duration::ZERO } else { RETRY }
}
