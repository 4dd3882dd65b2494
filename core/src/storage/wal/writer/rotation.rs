//! Continues the WAL in a new segment.
//!
//! A rotation syncs the old segment, then the new header, then the new name. So after a crash, the
//! existence of a segment proves that its predecessor is complete.

use alloc::vec::Vec;

use super::{ActiveSegment, QueuedBatch, Wal, WalSegment, WalStage, path_of, segment_salt};
use crate::base::disk::{DiskOps, FileId, Op, Ticket};
use crate::storage::disk_state::ROOT;
use crate::storage::sync_dirs;
use crate::storage::wal::DIR;
use crate::storage::wal::header::{self, PrevSegment, SegmentHeader};
use crate::storage::wal::spare::SpareSegment;

impl Wal {
    /// Continues in a new segment, if that is possible now.
    pub(crate) fn rotate(&mut self, ops: &mut DiskOps) {
        match (&self.stage, &self.spare) {
            _ if self.failed => {}
            (WalStage::Open, SpareSegment::Absent) => {
                self.spare = SpareSegment::prepare(self.segment_bytes, ops);
            }
            (WalStage::Open, SpareSegment::Ready(_)) => {
                self.stage = WalStage::Cutting;
                self.advance(ops);
            }
            _ => {}
        }
    }

    pub(super) fn must_cut(&self, queued: &QueuedBatch) -> bool {
        let current = self.current.as_ref().expect("an open log has a segment");
        let end = current.end.saturating_add(queued.bytes.len());
        if end.saturating_add(self.reserve()) <= current.limit || current.end == header::LEN {
            return false;
        }
        match self.spare {
            SpareSegment::Ready(_) => true,
            SpareSegment::Absent | SpareSegment::Allocating(..) | SpareSegment::Syncing(..) => {
                !(queued.may_use_reserve && end <= current.limit)
            }
            SpareSegment::Full(_) => false,
        }
    }

    pub(super) fn write_header(&mut self, file: FileId, ops: &mut DiskOps) {
        let current = self.current.as_ref();
        let sequence = current.map_or(0, |current| current.sequence + 1);
        let header = SegmentHeader {
            owner: self.owner,
            sequence,
            salt: segment_salt(self.entropy, sequence),
            state: self.state.clone(),
            previous: current.map(|current| PrevSegment { salt: current.salt, end: current.end }),
        };
        let ticket = ops.ticket();
        ops.push(Op::Write { file, at: 0, bytes: header.encode() });
        ops.push(Op::Sync { file, ticket });
        self.stage = WalStage::WritingHeader(file, header, ticket);
    }

    /// Advances the stage, which waited for the operation with this ticket.
    pub(super) fn advance_stage(&mut self, ticket: Ticket, ops: &mut DiskOps) {
        self.stage = match core::mem::replace(&mut self.stage, WalStage::Open) {
            stage @ (WalStage::Open | WalStage::Cutting | WalStage::Repairing(_)) => stage,
            WalStage::WritingHeader(file, header, _) => {
                let pending = self.rename_spare(&header, ops);
                WalStage::Renaming(file, header, pending)
            }
            WalStage::Renaming(file, header, mut pending) => {
                pending.retain(|wait| *wait != ticket);
                if pending.is_empty() {
                    self.activate_segment(file, &header, ops);
                    WalStage::Open
                } else {
                    WalStage::Renaming(file, header, pending)
                }
            }
        };
    }

    fn rename_spare(&self, header: &SegmentHeader, ops: &mut DiskOps) -> Vec<Ticket> {
        ops.push(Op::Rename { from: SpareSegment::path(), to: path_of(header) });
        // For the first segment, the parent directories are new too.
        let dirs: &[&str] = if self.current.is_none() { &[DIR, ROOT, ""] } else { &[DIR] };
        plant!(NameNotSynced, return sync_dirs(&[""], ops));
        sync_dirs(dirs, ops)
    }

    fn activate_segment(&mut self, file: FileId, header: &SegmentHeader, ops: &mut DiskOps) {
        if let Some(old) = self.current.take() {
            ops.push(Op::Close { file: old.file });
            if let Some(closed) = self.segments.back_mut() {
                closed.end = old.end;
            }
        }
        plant!(RemoveFullSegments, {
            self.to_remove.extend(self.segments.drain(..).map(|segment| segment.path));
            self.remove_next(ops);
        });
        self.segments.push_back(WalSegment {
            path: path_of(header),
            base: header.state.last.index,
            end: header::LEN,
        });
        self.current = Some(ActiveSegment {
            file,
            sequence: header.sequence,
            salt: header.salt,
            end: header::LEN,
            prev_crc: header::crc(&header.encode()),
            durable: header::LEN,
            limit: self.segment_bytes,
        });
        self.spare = SpareSegment::Absent;
        self.durable_snapshot_index = self.state.newest_mark();
    }
}
