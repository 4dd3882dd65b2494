//! Accounts for the WAL's preallocated space, and continues after a full disk.

use super::{Marking, Wal, WalStage};
use crate::base::disk::{DiskError, DiskOps, Op, Ticket};
use crate::storage::wal::header;
use crate::storage::wal::repair::SegmentRepair;
use crate::storage::wal::spare::SpareSegment;

impl Wal {
    /// Whether a batch of `bytes` bytes fits into the preallocated space. For entries,
    /// `bytes` is the length of their data plus
    /// [`ENTRY_OVERHEAD`](crate::storage::wal::ENTRY_OVERHEAD) for each.
    ///
    /// A batch that is longer than a segment has room once a spare segment is ready.
    pub fn has_room(&self, bytes: u64) -> bool {
        let waiting: u64 = self.queue.iter().map(|queued| queued.bytes.len()).sum();
        let current = self.current.as_ref().map_or(0, |current| {
            current.limit.saturating_sub(self.reserve()).saturating_sub(current.end)
        });
        let next = match self.spare {
            SpareSegment::Ready(_) => self.capacity(),
            _ => 0,
        };
        let fits = |space: u64| waiting.saturating_add(bytes) <= space;
        let is_oversized = bytes > self.capacity() && next > 0;
        !self.failed
            && match &self.stage {
                WalStage::Repairing(repair) if repair.space_error.is_some() => false,
                WalStage::Open | WalStage::Repairing(_) => {
                    fits(current) || fits(next) || is_oversized
                }
                WalStage::Cutting | WalStage::WritingHeader(..) | WalStage::Renaming(..) => {
                    fits(next) || is_oversized
                }
            }
    }

    /// Prepares the next segment early if there is no room for a batch of `bytes` bytes.
    /// [`WalEvent::RoomChanged`](super::WalEvent::RoomChanged) says when to check again.
    pub fn make_room(&mut self, bytes: u64, ops: &mut DiskOps) {
        if self.spare == SpareSegment::Absent && !self.failed && !self.has_room(bytes) {
            self.spare = SpareSegment::prepare(self.segment_bytes, ops);
        }
    }

    /// Returns the disk error if there was no space for the next segment, a batch or the first marker.
    pub(crate) const fn space_error(&self) -> Option<&DiskError> {
        match (&self.stage, &self.spare, &self.marking) {
            (_, SpareSegment::Full(error), _) | (_, _, Marking::Failed(error)) => Some(error),
            (WalStage::Repairing(repair), ..) => repair.space_error.as_ref(),
            _ => None,
        }
    }

    /// Whether the next segment or the first marker is being created, which may still fail for lack of
    /// space.
    pub(crate) const fn is_allocating(&self) -> bool {
        self.spare.ticket().is_some() || matches!(self.marking, Marking::Creating(_))
    }

    /// Whether the log waits for an operation that belongs to no batch, such as the sync of a new header.
    pub(crate) const fn awaits_own_operation(&self) -> bool {
        self.is_allocating()
            || match &self.stage {
                WalStage::WritingHeader(..) | WalStage::Renaming(..) => true,
                WalStage::Repairing(repair) => repair.space_error.is_none(),
                WalStage::Open | WalStage::Cutting => false,
            }
    }

    /// Handles an operation that failed for lack of space. Returns whether the log can continue.
    ///
    /// Even preallocated writes can fail on a copy-on-write file system. So batches stay in memory
    /// until they are durable, and are written again once there is space.
    pub(super) fn handle_no_space(
        &mut self,
        ticket: Ticket,
        error: &DiskError,
        ops: &mut DiskOps,
    ) -> bool {
        if self.removing == Some(ticket) {
            // The segment stays first in the removal queue.
            self.removing = None;
            return true;
        }
        self.remove_all_but(0, ops);
        if self.spare.ticket() == Some(ticket) {
            self.spare.discard(error.clone(), ops);
            return true;
        }
        match &mut self.stage {
            WalStage::Repairing(repair) => repair.handle_no_space(ticket, error),
            WalStage::Open | WalStage::Cutting => {
                let writes = self.inflight.iter().map(|flight| (flight.at, flight.bytes.clone()));
                let waiting = self.inflight.iter().filter(|flight| !flight.synced);
                let pending = waiting.map(|flight| flight.ticket).filter(|wait| *wait != ticket);
                let repair =
                    SegmentRepair::after_no_space(writes.collect(), pending.collect(), error);
                self.stage = WalStage::Repairing(repair);
            }
            WalStage::WritingHeader(..) => {
                self.spare.discard(error.clone(), ops);
                self.stage = WalStage::Cutting;
            }
            // The segment may have its old name or its new one.
            WalStage::Renaming(..) => return false,
        }
        true
    }

    /// Retries the operations that failed because the disk was full.
    pub fn retry(&mut self, ops: &mut DiskOps) {
        if self.failed {
            return;
        }
        if let WalStage::Repairing(repair) = &mut self.stage
            && let (Some(current), Some(segment)) = (&mut self.current, self.segments.back())
            && repair.can_retry()
        {
            // The old handle would keep reporting the error.
            ops.push(Op::Close { file: current.file });
            let writes = core::mem::take(&mut repair.writes);
            (*repair, current.file) = SegmentRepair::begin(writes, &segment.path, ops);
        }
        if matches!(self.marking, Marking::Failed(_)) {
            self.marking = Marking::Missing;
            self.write_end_marker(ops);
        }
        plant!(NeverRetrySpare, return self.remove_next(ops));
        if matches!(self.spare, SpareSegment::Full(_)) {
            self.spare = SpareSegment::prepare(self.segment_bytes, ops);
        }
        self.remove_next(ops);
    }

    /// How much of the spare must be allocated by now, so that it is ready before it is needed.
    pub(super) fn spare_bytes_due(&self) -> u64 {
        self.current.as_ref().map_or(u64::MAX, |it| it.end.saturating_sub(it.limit / 2) * 3)
    }

    /// Returns the space for batches in an empty segment, without the reserve.
    fn capacity(&self) -> u64 {
        self.segment_bytes - header::LEN - self.reserve()
    }

    /// Returns the space at the end of a segment that is reserved for batches without entries, so
    /// that a member with a full disk can still vote and mark a snapshot.
    pub(super) const fn reserve(&self) -> u64 {
        if self.segment_bytes < 1 << 20 { 4 << 10 } else { 64 << 10 }
    }
}
