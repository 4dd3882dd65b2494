//! Appends batches to the WAL, and reports when they are durable.
//!
//! A batch is written at once, or queued while the current segment is being repaired or replaced.

mod marking;
mod removal;
mod rotation;
mod space;

use alloc::collections::VecDeque;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::batch::UnsealedBatch;
use super::end_marker::EndMarker;
use super::header::{self, SegmentHeader};
use super::log_state::LogState;
use super::repair::SegmentRepair;
use super::spare::SpareSegment;
use super::tail_marker::TailMarker;
use super::{DIR, MIN_SEGMENT_BYTES, SnapshotMark, WalBatch, WalEvent, name};
use crate::base::disk::{DiskOps, FileId, Op, OpResult, Ticket};
use crate::base::failure::Failure;
use crate::base::id::{LogId, LogOwner};
use crate::raft::HardState;
use crate::storage::disk_state::SNAP;
use marking::Marking;

/// The write-ahead log of a member.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Wal {
    owner: LogOwner,
    entropy: u64,
    segment_bytes: u64,
    /// The state after the last batch that was written.
    state: LogState,
    /// The last entry, including those of queued batches.
    last: LogId,
    segments: VecDeque<WalSegment>,
    current: Option<ActiveSegment>,
    spare: SpareSegment,
    stage: WalStage,
    queue: VecDeque<QueuedBatch>,
    inflight: VecDeque<InflightBatch>,
    /// The index of the newest snapshot mark that is durable.
    durable_snapshot_index: u64,
    /// The number of segments to keep, even if they are not needed.
    min_segments: usize,
    /// The entries before this index are not needed.
    needed_from: u64,
    to_remove: VecDeque<Arc<str>>,
    removing: Option<Ticket>,
    failed: bool,
    marking: Marking,
    end_marker: Option<EndMarker>,
    /// The last batch that is durable, but is not reported until the log has a marker.
    withheld: Option<Ticket>,
    /// To be removed when the repair after a start is durable.
    tail_markers: Vec<TailMarker>,
    /// Up to this offset, the first segment holds no state. A start discards such a log, so it gets
    /// no end marker.
    blank_until: u64,
}

/// The point at which a recovered log continues.
#[derive(Clone, Debug)]
pub(super) struct AppendPosition {
    pub(super) state: LogState,
    pub(super) segments: VecDeque<WalSegment>,
    pub(super) temp_files: Vec<Arc<str>>,
    pub(super) tail_markers: Vec<TailMarker>,
    pub(super) sequence: u64,
    pub(super) salt: u64,
    /// The offset for the next batch.
    pub(super) end: u64,
    /// The CRC that the next batch stores as its previous CRC.
    pub(super) prev_crc: u32,
    /// The end of the torn tail.
    pub(super) written: u64,
    /// The length of the file.
    pub(super) len: u64,
    /// The batches before `end` that no durable offset covers.
    pub(super) unsynced: Bytes,
    /// The damage that the reader has skipped, by file.
    pub(super) damage: Vec<(Arc<str>, Failure)>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct WalSegment {
    pub(super) path: Arc<str>,
    /// The index of the last entry before the segment.
    pub(super) base: u64,
    /// The offset after its last batch. 0 if the segment was not read.
    pub(super) end: u64,
}

/// The segment that batches are appended to.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct ActiveSegment {
    file: FileId,
    sequence: u64,
    salt: u64,
    /// The offset for the next batch.
    end: u64,
    /// The CRC that the next batch stores as its previous CRC.
    prev_crc: u32,
    /// Everything before this offset is known to be durable.
    durable: u64,
    /// Space is preallocated up to this offset.
    limit: u64,
}

/// Batches are written only in `Open`, and queued in all other stages.
#[derive(Clone, Debug, Serialize, Deserialize)]
enum WalStage {
    Open,
    /// The end of the segment is being rewritten, after a restart or a full disk.
    Repairing(SegmentRepair),
    /// The segment is full. Waits for a spare, and for the written batches to be durable.
    Cutting,
    /// Waits for the header of the spare to be durable.
    WritingHeader(FileId, SegmentHeader, Ticket),
    /// Waits for the name of the spare to be durable.
    Renaming(FileId, SegmentHeader, Vec<Ticket>),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct QueuedBatch {
    ticket: Ticket,
    bytes: UnsealedBatch,
    /// Whether the batch may use the space that is reserved for votes and marks.
    may_use_reserve: bool,
    mark: Option<SnapshotMark>,
    last: Option<LogId>,
    hard_state: Option<HardState>,
}

/// A batch that was written and is being synced.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct InflightBatch {
    ticket: Ticket,
    at: u64,
    bytes: Bytes,
    mark: Option<SnapshotMark>,
    synced: bool,
}

impl Wal {
    /// Creates a log. Batches may be appended at once; they are written when the first segment
    /// exists. A crash before that leaves no log.
    ///
    /// The log starts from `hard_state` and `base`, which are empty for a new member. If `base` is
    /// not the beginning, a durable snapshot must cover it. `entropy` is a secret random number,
    /// and `segment_bytes` the length of each segment.
    ///
    /// # Panics
    /// If `segment_bytes` is below [`MIN_SEGMENT_BYTES`].
    pub fn create(
        owner: LogOwner,
        entropy: u64,
        segment_bytes: u64,
        hard_state: HardState,
        base: LogId,
        ops: &mut DiskOps,
    ) -> Self {
        let mut state = LogState { hard_state, ..LogState::default() };
        if base.index > 0 {
            state.add_mark(SnapshotMark::Installed(base));
        }
        ops.push(Op::MakeDir { path: DIR.into() });
        ops.push(Op::MakeDir { path: SNAP.into() });
        let mut wal = Self::with_stage(owner, entropy, segment_bytes, state, WalStage::Cutting);
        wal.advance(ops);
        wal
    }

    /// Closes the files of a log whose batches are all durable, so that it can be opened again.
    pub(crate) fn close(self, ops: &mut DiskOps) {
        ops.extend(self.current.map(|segment| Op::Close { file: segment.file }));
        self.spare.remove(ops);
    }

    /// Continues a recovered log, once `writes` are durable at their offsets in the last segment.
    pub(super) fn reopen(
        owner: LogOwner,
        entropy: u64,
        segment_bytes: u64,
        position: AppendPosition,
        writes: Vec<(u64, Bytes)>,
        ops: &mut DiskOps,
    ) -> Self {
        let AppendPosition { state, segments, sequence, salt, end, prev_crc, len, .. } = position;
        let path = &segments.back().expect("a recovered log has a segment").path;
        let (repair, file) = SegmentRepair::begin(writes, path, ops);
        let mut wal =
            Self::with_stage(owner, entropy, segment_bytes, state, WalStage::Repairing(repair));
        wal.segments = segments;
        wal.tail_markers = position.tail_markers;
        wal.current =
            Some(ActiveSegment { file, sequence, salt, end, prev_crc, durable: end, limit: len });
        wal
    }

    fn with_stage(
        owner: LogOwner,
        entropy: u64,
        segment_bytes: u64,
        state: LogState,
        stage: WalStage,
    ) -> Self {
        assert!(segment_bytes >= MIN_SEGMENT_BYTES, "segments of {segment_bytes} are too short");
        Self {
            owner,
            entropy,
            segment_bytes,
            last: state.last,
            state,
            segments: VecDeque::new(),
            current: None,
            spare: SpareSegment::Absent,
            stage,
            queue: VecDeque::new(),
            inflight: VecDeque::new(),
            durable_snapshot_index: 0,
            min_segments: 0,
            needed_from: 0,
            to_remove: VecDeque::new(),
            removing: None,
            failed: false,
            marking: Marking::Off { has_marker: false },
            end_marker: None,
            withheld: None,
            tail_markers: Vec::new(),
            blank_until: header::LEN,
        }
    }

    /// Returns the path of the segment that batches are appended to, and its minimum length.
    pub(crate) fn active_file(&self) -> Option<(Arc<str>, u64)> {
        Some((self.segments.back()?.path.clone(), self.current.as_ref()?.file_len()))
    }

    /// Returns the path of each segment that a start reads, and the offset up to which it is durable.
    pub(crate) fn durable_files(&self) -> impl Iterator<Item = (String, u64)> {
        let mut active = self.current.as_ref().map(|current| current.durable);
        let ends = self.segments.iter().rev().map(move |it| (it, active.take().unwrap_or(it.end)));
        ends.filter(|(_, end)| *end > 0).map(|(segment, end)| ((*segment.path).into(), end))
    }

    /// Whether the segment at `path` is still part of the log.
    pub(crate) fn retains(&self, path: &str) -> bool {
        self.segments.iter().any(|segment| *segment.path == *path)
    }

    /// Zeroes all pending data and the last checksum, to redact a recording of the node. The log
    /// then emits the same operations, but their content is unreadable.
    pub(crate) fn zero_pending_data(&mut self) {
        let zero = |bytes: &mut Bytes| *bytes = alloc::vec![0; bytes.len()].into();
        for flight in &mut self.inflight {
            zero(&mut flight.bytes);
        }
        for queued in &mut self.queue {
            queued.bytes.zero_records();
        }
        if let WalStage::Repairing(repair) = &mut self.stage {
            for (_, bytes) in &mut repair.writes {
                zero(bytes);
            }
        }
        if let Some(current) = &mut self.current {
            current.prev_crc = 0;
        }
    }

    /// Appends a batch. It is durable after [`WalEvent::Durable`] with this ticket or a later one.
    ///
    /// Append entries only if the log [has room](Self::has_room). They are written regardless, but
    /// the log then stalls if the disk is full. Batches without entries use reserved space.
    ///
    /// # Panics
    /// If the entries are not consecutive or leave a gap, a saved snapshot is ahead of the log, or
    /// the batch exceeds 4 GiB.
    pub fn append(&mut self, batch: &WalBatch<'_>, ops: &mut DiskOps) -> Ticket {
        self.append_after(None, batch, ops)
    }

    /// Like [`append`](Self::append), given the term before the first entry, which helps a repair.
    pub(crate) fn append_after(
        &mut self,
        previous_term: Option<u64>,
        batch: &WalBatch<'_>,
        ops: &mut DiskOps,
    ) -> Ticket {
        if let Some(SnapshotMark::Installed(id)) = batch.mark {
            self.last = id;
        }
        if let Some(SnapshotMark::Saved(id)) = batch.mark {
            assert!(id.index <= self.last.index, "a snapshot covers only entries of the log");
        }
        if let Some(first) = batch.entries.first() {
            let follows = 1 <= first.index && first.index <= self.last.index.saturating_add(1);
            assert!(follows, "entry {} leaves a gap after the log", first.index);
        }
        for pair in batch.entries.windows(2) {
            assert!(pair[0].index.checked_add(1) == Some(pair[1].index), "entries have a gap");
        }
        let last = batch.entries.last().map(|entry| entry.id());
        self.last = last.unwrap_or(self.last);
        let ticket = ops.ticket();
        self.queue.push_back(QueuedBatch {
            ticket,
            bytes: UnsealedBatch::new(batch, previous_term),
            may_use_reserve: batch.entries.is_empty(),
            mark: batch.mark,
            last,
            hard_state: batch.hard_state,
        });
        self.advance(ops);
        ticket
    }

    /// Handles the result of a disk operation.
    pub fn handle(&mut self, done: &OpResult, ops: &mut DiskOps) -> WalEvent {
        let ticket = done.ticket;
        if self.marking == Marking::Creating(ticket) && !self.failed {
            return self.handle_first_marker(done, ops);
        }
        let flight = self.inflight.iter().position(|flight| flight.ticket == ticket);
        let is_spare = self.spare.ticket() == Some(ticket);
        let is_removal = self.removing == Some(ticket);
        if flight.is_none() && !is_spare && !is_removal && !self.stage.waits_for(ticket) {
            return WalEvent::Unrelated;
        }
        if self.failed {
            return WalEvent::Progress;
        }
        let error = done.result.as_ref().err();
        plant!(IgnoreFailedSync if flight.is_some(), let error = None);
        if let Some(error) = error {
            if error.kind.is_resource_exhausted() && self.handle_no_space(done.ticket, error, ops) {
                self.advance(ops);
                return WalEvent::RoomChanged;
            }
            // After a failed sync, the kernel may have dropped the pages, and a later sync may
            // succeed without them. So this log never again reports a batch as durable.
            self.failed = true;
            return WalEvent::Fault(error.clone());
        }
        let event = if matches!(self.stage, WalStage::Repairing(_)) && !is_spare && !is_removal {
            self.handle_repair_done(ticket, ops)
        } else if let Some(at) = flight {
            self.handle_synced(at)
        } else if is_spare {
            self.spare.advance(self.segment_bytes, self.spare_bytes_due(), ops);
            match self.spare {
                SpareSegment::Ready(_) => WalEvent::RoomChanged,
                _ => WalEvent::Progress,
            }
        } else if is_removal {
            self.handle_removed(ops);
            WalEvent::Progress
        } else {
            self.advance_stage(ticket, ops);
            WalEvent::Progress
        };
        self.advance(ops);
        self.withhold_until_marked(event)
    }

    fn handle_repair_done(&mut self, ticket: Ticket, ops: &mut DiskOps) -> WalEvent {
        let WalStage::Repairing(repair) = &mut self.stage else { return WalEvent::Progress };
        if !repair.handle_done(ticket) {
            return WalEvent::Progress;
        }
        self.stage = WalStage::Open;
        ops.extend(self.tail_markers.drain(..).map(|marker| Op::Remove { path: marker.path() }));
        self.durable_snapshot_index = self.state.newest_mark();
        // The repair may have waited for space, and no later write need show that this has ended.
        let Some(last) = self.inflight.pop_back() else { return WalEvent::RoomChanged };
        self.inflight.clear();
        if let Some(current) = &mut self.current {
            current.durable = last.end();
        }
        WalEvent::Durable(last.ticket)
    }

    /// Returns the newest snapshot marks that were written, oldest first.
    pub fn marks(&self) -> &[LogId] {
        &self.state.marks
    }

    /// Makes all progress that does not depend on a pending disk operation.
    fn advance(&mut self, ops: &mut DiskOps) {
        if self.failed {
            return;
        }
        let has_no_space_for_spare =
            matches!(self.spare, SpareSegment::Full(_)) && self.current.is_some();
        if matches!(self.stage, WalStage::Cutting) && has_no_space_for_spare {
            self.stage = WalStage::Open;
        }
        if matches!(self.stage, WalStage::Open) {
            // First, so that the marker is durable before a batch in a new segment is acknowledged.
            self.write_end_marker(ops);
            self.flush(ops);
        }
        // Recovery takes a segment as proof that its predecessor is complete. So the next header
        // waits until every written batch is durable.
        if let (WalStage::Cutting, SpareSegment::Ready(file)) = (&self.stage, &self.spare)
            && self.inflight.is_empty()
        {
            self.write_header(*file, ops);
        }
        let is_half_full = |current: &ActiveSegment| current.end >= current.limit / 2;
        let needs_spare = match self.stage {
            WalStage::Cutting => true,
            WalStage::Open => self.current.as_ref().is_some_and(is_half_full),
            WalStage::Repairing(_) | WalStage::WritingHeader(..) | WalStage::Renaming(..) => false,
        };
        if needs_spare && self.spare == SpareSegment::Absent {
            self.spare = SpareSegment::prepare(self.segment_bytes, ops);
        }
    }

    /// Writes the queued batches, up to one that needs a new segment.
    fn flush(&mut self, ops: &mut DiskOps) {
        while let Some(queued) = self.queue.pop_front() {
            if self.must_cut(&queued) {
                self.queue.push_front(queued);
                self.stage = WalStage::Cutting;
                return;
            }
            self.write(queued, ops);
        }
    }

    fn write(&mut self, queued: QueuedBatch, ops: &mut DiskOps) {
        let current = self.current.as_mut().expect("an open log has a segment");
        let QueuedBatch { ticket, bytes, mark, last, hard_state, .. } = queued;
        // The batch records how far the segment is durable. Recovery relies on that offset to tell
        // damage from a write that a crash has torn, so only completed syncs may advance it.
        let batch = bytes.seal(current.salt, current.end, current.durable, current.prev_crc);
        current.prev_crc = batch.crc;
        let bytes = batch.bytes;
        let ActiveSegment { file, end: at, .. } = *current;
        current.end += bytes.len() as u64;
        let flight = InflightBatch { ticket, at, bytes: bytes.clone(), mark, synced: false };
        self.inflight.push_back(flight);
        ops.push(Op::Write { file, at, bytes });
        ops.push(Op::Sync { file, ticket });
        if let Some(mark) = mark {
            self.state.add_mark(mark);
        }
        self.state.last = last.unwrap_or(self.state.last);
        self.state.hard_state = hard_state.unwrap_or(self.state.hard_state);
        if self.state == LogState::default() {
            self.blank_until = current.end;
        }
    }

    /// Records that a batch is synced. It is durable once all earlier batches are synced, too.
    fn handle_synced(&mut self, at: usize) -> WalEvent {
        self.inflight[at].synced = true;
        let mut event = WalEvent::Progress;
        while let Some(flight) = self.inflight.pop_front_if(|flight| flight.synced) {
            let current = self.current.as_mut().expect("a written batch has a segment");
            current.durable = flight.end();
            if let Some(mark) = flight.mark {
                self.durable_snapshot_index = mark.id().index;
            }
            event = WalEvent::Durable(flight.ticket);
        }
        event
    }
}

impl WalStage {
    fn waits_for(&self, ticket: Ticket) -> bool {
        match self {
            Self::Open | Self::Cutting => false,
            Self::WritingHeader(_, _, wait) => *wait == ticket,
            Self::Renaming(_, _, pending) => pending.contains(&ticket),
            Self::Repairing(repair) => repair.waits_for(ticket),
        }
    }
}

impl ActiveSegment {
    /// A batch that is longer than a segment extends the file.
    fn file_len(&self) -> u64 {
        self.limit.max(self.durable)
    }
}

impl InflightBatch {
    fn end(&self) -> u64 {
        self.at + self.bytes.len() as u64
    }
}

pub(super) fn path_of(header: &SegmentHeader) -> Arc<str> {
    format!("{DIR}/{}", name::format(header.sequence, header.first_index(), "wal")).into()
}

/// Derives the salt of a segment from one random number (SplitMix64).
pub(super) const fn segment_salt(entropy: u64, sequence: u64) -> u64 {
    let step = sequence.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let mut mixed = entropy.wrapping_add(step);
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}
