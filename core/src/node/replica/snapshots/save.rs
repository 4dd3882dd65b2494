//! The snapshots of a member's own state: when one is due, and how it is written.
//!
//! So that a snapshot costs less than the writes before it, the log must first grow as large as the last
//! snapshot file, unless that was small. A large state is synced in chunks, and the log has the disk in
//! between.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{SavedSnapshot, SnapshotJob};
use crate::base::disk::{DiskError, OpResult};
use crate::base::id::{CallId, LogId};
use crate::base::note::Note;
use crate::base::time::{Duration, Instant};
use crate::interface::{Effects, Output, Task};
use crate::node::replica::Replica;
use crate::proto::log::{LeaseCheckpointRequest, Proposal};
use crate::raft::{Entry, Snapshot};
use crate::state::v3::keyspace::DroppedRecord;
use crate::state::v3::keyspace::segment::SegmentId;
use crate::storage::checkpoint::{
    Catalog, CheckpointLimits, CheckpointWriter, Completion, SegmentError, SegmentVerifier,
};
use crate::storage::dump::StateSnapshot;
use crate::storage::snap::{SaveEvent, SnapshotChunk, SnapshotEncoder, SnapshotWriter};
use crate::storage::wal::SnapshotMark;

/// The pause after a snapshot has failed, and between two proposals of an entry for one.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Halved so often, a checkpoint rewrites a single segment.
const MAX_HALVINGS: u32 = 8;

/// When the next snapshot is due.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct SnapshotSchedule {
    /// The applied index from which on a small snapshot is due.
    due: u64,
    /// The bytes of all applied entries when the last snapshot began.
    applied_bytes: u64,
    /// Bytes of the last snapshot file.
    size: u64,
    /// Bytes of its segments.
    segment_bytes: u64,
    /// Bytes of garbage that they can take before they need rewriting.
    garbage_budget: i64,
    /// Bytes of the records that were dropped since.
    dropped_bytes: u64,
    /// Whether the last attempt has failed for lack of space or descriptors.
    has_failed: bool,
    /// How often the amount of rewriting is halved, because the disk had no space for it.
    halvings: u32,
    /// Nothing is written before this time.
    retry_at: Option<Instant>,
    /// No entry is proposed before this time.
    propose_at: Option<Instant>,
}

/// A snapshot that is being saved.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct SnapshotDraft {
    pub(super) saved: SavedSnapshot,
    /// When it began: the bytes of all applied entries, and the number and bytes of dropped records.
    applied_bytes: u64,
    dropped: usize,
    dropped_bytes: u64,
    /// Bytes of its file.
    size: u64,
    new_segments: Vec<SegmentId>,
}

impl SnapshotSchedule {
    pub(super) fn new(due: u64) -> Self {
        Self { due, ..Self::default() }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.retry_at.into_iter().chain(self.propose_at).min()
    }

    pub(super) fn tick(&mut self, now: Instant) {
        self.retry_at.take_if(|at| now >= *at);
        self.propose_at.take_if(|at| now >= *at);
    }

    /// Bytes of the entries since the last snapshot if the next has failed, otherwise 0.
    pub(super) const fn unsaved_bytes(&self, applied_bytes: u64) -> u64 {
        if self.has_failed { applied_bytes - self.applied_bytes } else { 0 }
    }

    pub(super) const fn set_due(&mut self, index: u64) {
        self.due = index;
    }

    /// Records a snapshot file of `size` bytes. Its catalog does not list `dropped_bytes` yet.
    pub(super) fn record_saved(
        &mut self,
        size: u64,
        catalog: Option<&Catalog>,
        dropped_bytes: u64,
    ) {
        self.size = size;
        self.segment_bytes = catalog.map_or(0, Catalog::len);
        self.garbage_budget = catalog.map_or(0, Catalog::garbage_headroom);
        self.has_failed = false;
        self.dropped_bytes = dropped_bytes;
    }

    pub(super) fn record_dropped(&mut self, record: DroppedRecord) {
        self.dropped_bytes += u64::from(record.bytes);
    }
}

impl Replica {
    /// Starts a snapshot if one is due, or if a follower needs one.
    pub(super) fn save_if_due(&mut self, now: Instant, fx: &mut Effects<'_>) {
        let may_write = self.snapshots.schedule.retry_at.is_none();
        if may_write && !self.snapshots.unmapped.is_empty() {
            let mut verifier = SegmentVerifier::relocating(self.state.keys.image());
            verifier.add(self.snapshots.unmapped.iter().copied(), fx);
            self.snapshots.job = SnapshotJob::Relocating(verifier);
            return;
        }
        let save = may_write && self.is_save_due(now);
        let sends_whole = self.raft.wants_snapshot() && !self.full_state_targets().is_empty();
        if !save && !sends_whole {
            return;
        }
        let index = self.raft.applied_index();
        let mut last = LogId { term: self.state.term, index };
        if planted!(SnapshotOfOwnTerm) {
            last.term = self.raft.term();
        }
        if planted!(ApplyTwice) {
            last = self.raft.log().get(index - 1).map_or(last, Entry::id);
        }
        let saved = SavedSnapshot { last, conf: self.raft.conf().into(), catalog: None };
        let (state, conf) = (self.state.snapshot(), saved.conf.clone());
        // A large state is saved in chunks, after the follower has got it.
        let is_large = self.has_large_state();
        let save = save && !(sends_whole && is_large);
        self.snapshots.draft = save.then(|| SnapshotDraft {
            saved,
            applied_bytes: self.snapshots.applied_bytes,
            dropped: self.snapshots.dropped.len(),
            dropped_bytes: self.snapshots.schedule.dropped_bytes,
            size: 0,
            new_segments: Vec::new(),
        });
        if sends_whole || !is_large {
            let call = fx.next_call();
            fx.out.push(Output::Compute { call, task: Task::Encode(state) });
            self.snapshots.job = SnapshotJob::Encoding { call, last, conf, save };
        } else if self.uses_segments() {
            self.write_segments(state, fx);
        } else {
            self.write_snapshot_file(state, fx);
        }
    }

    /// Whether the state is too large to be encoded at once.
    pub(super) fn has_large_state(&self) -> bool {
        let bytes = self.state.store.as_image().bytes() + self.state.keys.as_image().bytes();
        self.uses_segments()
            || bytes.max(self.snapshots.schedule.size) > self.config.bounds.snapshot_chunk()
    }

    /// Whether the v3 records go into segments. That is never undone: the values are read from there.
    fn uses_segments(&self) -> bool {
        self.snapshots.catalog().is_some()
            || self.state.keys.as_image().bytes() > self.config.bounds.snapshot_chunk()
    }

    fn is_save_due(&mut self, now: Instant) -> bool {
        let (bounds, snapshots) = (&self.config.bounds, &self.snapshots);
        let schedule = &snapshots.schedule;
        let index = self.raft.applied_index();
        let grown = snapshots.applied_bytes - schedule.applied_bytes;
        let is_large = grown >= bounds.log_bytes.max(schedule.size);
        let small = schedule.size + schedule.segment_bytes <= bounds.small_snapshot;
        let due = small && index >= schedule.due;
        self.bounds_reached.log_bytes |= is_large && !due;
        let is_new = snapshots.newest.as_ref().is_none_or(|newest| index > newest.last.index);
        if due || is_new && (is_large || self.lacks_checkpoint_to_offer() || self.must_convert()) {
            return true;
        }
        if !self.can_free_space() {
            return false;
        }
        // Snapshots are named by their last entry. An idle cluster needs one more for the next.
        if !is_new && self.snapshots.schedule.propose_at.is_none() {
            self.snapshots.schedule.propose_at = Some(now + RETRY_INTERVAL);
            self.propose_v3(Proposal::LeaseCheckpoint(LeaseCheckpointRequest::default()));
        }
        is_new
    }

    /// Whether the last snapshot has many v3 records in its file, as earlier releases, restores and
    /// imports write it.
    fn must_convert(&self) -> bool {
        let snapshots = &self.snapshots;
        snapshots.catalog().is_none()
            && snapshots.schedule.size > self.config.bounds.snapshot_chunk()
            && self.uses_segments()
    }

    /// Whether a checkpoint would free much more than it writes.
    fn can_free_space(&self) -> bool {
        let schedule = &self.snapshots.schedule;
        let threshold = self.config.bounds.log_bytes.max(schedule.size);
        let excess = schedule.dropped_bytes.saturating_sub_signed(schedule.garbage_budget);
        let obsolete = self.snapshots.files.obsolete_bytes();
        // A member that has not caught up may have the segments of a transfer that will resume. During a
        // sweep, more is still to come.
        self.ready
            && self.snapshots.catalog().is_some()
            && !self.state.keys.as_image().needs_sweep()
            && (excess > threshold || obsolete > threshold.max(schedule.segment_bytes / 8))
    }

    /// Bytes of the entries that were applied since the draft began.
    fn grown_during_draft(&self) -> u64 {
        let snapshots = &self.snapshots;
        snapshots.draft.as_ref().map_or(0, |draft| snapshots.applied_bytes - draft.applied_bytes)
    }

    /// Whether another member, or the leader's snapshot, waits for the job.
    fn is_urgent(&self) -> bool {
        self.raft.wants_snapshot() || self.raft.is_installing()
    }

    fn write_segments(&mut self, state: StateSnapshot, fx: &mut Effects<'_>) {
        let (bounds, snapshots) = (&self.config.bounds, &self.snapshots);
        // Rewriting takes space before it frees any, and it would delay a follower.
        let rewrite = if snapshots.schedule.has_failed || self.is_urgent() {
            0
        } else {
            (bounds.log_bytes.max(snapshots.schedule.size) * 2) >> snapshots.schedule.halvings
        };
        let sizes = CheckpointLimits { segment: bounds.segment_bytes(), rewrite };
        let catalog = snapshots.catalog().cloned().unwrap_or_default();
        let writer = CheckpointWriter::begin(
            self.state.keys.image(),
            catalog,
            snapshots.dropped.clone(),
            sizes,
            fx,
        );
        self.snapshots.job = SnapshotJob::WritingSegments { writer: Box::new(writer), state };
    }

    /// Continues to write the segments of a checkpoint, and then begins its file.
    pub(super) fn handle_segment_written(
        &mut self,
        now: Instant,
        completion: Completion<'_>,
        fx: &mut Effects<'_>,
    ) {
        let (grown, is_urgent) = (self.grown_during_draft(), self.is_urgent());
        let snapshots = &mut self.snapshots;
        let SnapshotJob::WritingSegments { mut writer, state } = mem::take(&mut snapshots.job)
        else {
            unreachable!("segments are being written")
        };
        // The longer a checkpoint takes, the more values wait on the heap for the next.
        let base = self.config.bounds.segment_chunk().max(writer.written() / 64);
        let chunk = chunk_bytes(base, writer.written(), grown * 2, is_urgent);
        match writer.handle(completion, chunk, &mut snapshots.files, fx) {
            Ok(false) => snapshots.job = SnapshotJob::WritingSegments { writer, state },
            Ok(true) => {
                let (catalog, new_segments) = writer.finish();
                let draft = snapshots.draft.as_mut().expect("a checkpoint has a draft");
                if planted!(RemoveSegmentsBeforeMark) {
                    snapshots.files.drop_fallback();
                    snapshots.files.on_mark_durable(Some(&catalog), fx.ops);
                }
                draft.saved.catalog = Some(Arc::new(catalog));
                draft.new_segments = new_segments;
                self.write_snapshot_file(state, fx);
            }
            Err(SegmentError::Damaged(id)) => self.exit_on_corruption(&id.path()),
            Err(SegmentError::Disk(error)) => {
                writer.abort(&mut snapshots.files, fx.ops);
                self.abort_save(now, error, fx);
            }
        }
    }

    fn write_snapshot_file(&mut self, state: StateSnapshot, fx: &mut Effects<'_>) {
        let draft = self.snapshots.draft.as_ref().expect("a file has a draft");
        let SavedSnapshot { last, conf, catalog } = draft.saved.clone();
        let chunks = SnapshotEncoder::new(self.owner, last, conf, state, catalog);
        self.encode_chunk(SnapshotWriter::create(last, fx.ops), chunks, 0, fx);
    }

    /// Asks for the next piece of a file that has `written` bytes.
    fn encode_chunk(
        &mut self,
        saver: SnapshotWriter,
        rest: SnapshotEncoder,
        written: u64,
        fx: &mut Effects<'_>,
    ) {
        let base = self.config.bounds.snapshot_chunk();
        let bytes = chunk_bytes(base, written, self.grown_during_draft(), self.is_urgent());
        let (call, bytes) = (fx.next_call(), usize::try_from(bytes).unwrap_or(usize::MAX));
        fx.out.push(Output::Compute { call, task: Task::EncodePiece { rest, bytes } });
        self.snapshots.job = SnapshotJob::EncodingChunk { call, saver, written };
    }

    /// Writes the next piece of a file.
    pub(super) fn handle_encoded_chunk(
        &mut self,
        call: CallId,
        chunk: SnapshotChunk,
        fx: &mut Effects<'_>,
    ) {
        let snapshots = &mut self.snapshots;
        snapshots.job = match mem::take(&mut snapshots.job) {
            SnapshotJob::EncodingChunk { call: expected, mut saver, written }
                if expected == call =>
            {
                saver.write(&chunk, fx.ops);
                let written = written + chunk.len();
                snapshots.draft.iter_mut().for_each(|draft| draft.size = written);
                match chunk.rest {
                    Some(rest) => SnapshotJob::SavingChunk { saver, rest, written },
                    None => SnapshotJob::Saving { saver, replaces: None },
                }
            }
            job => job,
        };
    }

    /// Sends and saves a state that was encoded as a whole.
    pub(super) fn handle_encoded(&mut self, call: CallId, data: Bytes, fx: &mut Effects<'_>) {
        let (mut last, mut conf, save) = match mem::take(&mut self.snapshots.job) {
            SnapshotJob::Encoding { call: expected, last, conf, save } if expected == call => {
                (last, conf, save)
            }
            job => return self.snapshots.job = job,
        };
        if planted!(SkipApply) {
            last = LogId { term: self.state.term, index: self.raft.applied_index() };
        }
        if planted!(SnapshotOfLaterMembers) {
            conf = self.raft.conf().into();
        }
        let snapshot = Snapshot { last, conf, data };
        // Followers that have come to need a snapshot in the meantime get this one too.
        if last.index >= self.raft.log().base().index {
            self.send_whole_state(&snapshot, fx);
        }
        if let Some(draft) = self.snapshots.draft.as_mut().filter(|_| save) {
            draft.size = snapshot.data.len() as u64;
            let saver = SnapshotWriter::start(self.owner, &snapshot, fx.ops);
            self.snapshots.job = SnapshotJob::Saving { saver, replaces: None };
        }
    }

    /// Handles the result of a disk operation while a snapshot file is written.
    pub(super) fn handle_file_written(
        &mut self,
        now: Instant,
        done: &OpResult,
        fx: &mut Effects<'_>,
    ) {
        let (SnapshotJob::Saving { saver, .. } | SnapshotJob::SavingChunk { saver, .. }) =
            &mut self.snapshots.job
        else {
            return;
        };
        let event = saver.handle(done, fx.ops);
        match (event, mem::take(&mut self.snapshots.job)) {
            (SaveEvent::Progress, SnapshotJob::SavingChunk { saver, rest, written }) => {
                self.encode_chunk(saver, rest, written, fx);
            }
            (SaveEvent::Saved(_), SnapshotJob::Saving { replaces: Some(replaces), .. }) => {
                let (snapshot, state) = *replaces;
                self.install_whole(now, &snapshot, state, fx);
            }
            (SaveEvent::Saved(last), _) => self.commit_draft(last, fx),
            (SaveEvent::Failed(error), SnapshotJob::Saving { replaces: Some(_), .. }) => {
                if self.handle_snapshot_error(&error, fx) {
                    self.stall(error.kind);
                    self.abort_install(now, error.message, fx);
                }
            }
            (SaveEvent::Failed(error), _) => self.abort_save(now, error, fx),
            (SaveEvent::Progress | SaveEvent::Unrelated, job) => self.snapshots.job = job,
        }
    }

    /// Makes the draft, whose file is durable, the last snapshot.
    fn commit_draft(&mut self, last: LogId, fx: &mut Effects<'_>) {
        let snapshots = &mut self.snapshots;
        let draft = snapshots.draft.take().expect("a file has a draft");
        snapshots.dropped = snapshots.dropped.split_off(draft.dropped);
        if planted!(ForgetRecordsDroppedMeanwhile) {
            snapshots.dropped.clear();
        }
        if !snapshots.schedule.has_failed {
            snapshots.schedule.halvings = snapshots.schedule.halvings.saturating_sub(1);
        }
        snapshots.schedule.applied_bytes = draft.applied_bytes;
        let dropped_bytes = snapshots.schedule.dropped_bytes - draft.dropped_bytes;
        snapshots.schedule.record_saved(draft.size, draft.saved.catalog.as_deref(), dropped_bytes);
        snapshots.newest = Some(draft.saved);
        snapshots.unmapped = draft.new_segments;
        self.mark_snapshot(SnapshotMark::Saved(last), fx);
    }

    /// Continues to move values into the new segments.
    pub(super) fn handle_relocated(
        &mut self,
        now: Instant,
        completion: Completion<'_>,
        fx: &mut Effects<'_>,
    ) {
        let SnapshotJob::Relocating(verifier) = &mut self.snapshots.job else { return };
        match verifier.handle(completion, fx) {
            Ok(()) if !verifier.is_done() => return,
            Ok(()) => self.snapshots.unmapped.clear(),
            Err(SegmentError::Damaged(id)) => self.exit_on_corruption(&id.path()),
            Err(SegmentError::Disk(error)) => self.abort_save(now, error, fx),
        }
        self.snapshots.job = SnapshotJob::Idle;
    }

    /// Ends the process if the disk has failed, and is not just full: it may have lost other data, and
    /// it probably holds the log. Otherwise makes space. Returns whether the member continues.
    pub(super) fn handle_snapshot_error(
        &mut self,
        error: &DiskError,
        fx: &mut Effects<'_>,
    ) -> bool {
        if error.kind.is_lack() {
            self.free_space(fx);
        } else {
            self.exit_on_disk_error("writing a snapshot failed", error);
        }
        error.kind.is_lack()
    }

    fn abort_save(&mut self, now: Instant, error: DiskError, fx: &mut Effects<'_>) {
        if !self.handle_snapshot_error(&error, fx) {
            return;
        }
        let snapshots = &mut self.snapshots;
        snapshots.draft = None;
        if !mem::replace(&mut snapshots.schedule.has_failed, true) {
            snapshots.schedule.halvings = (snapshots.schedule.halvings + 1).min(MAX_HALVINGS);
        }
        snapshots.schedule.retry_at = Some(now + RETRY_INTERVAL);
        let wait = (self.config.snapshot_count / 10).max(1);
        snapshots.schedule.due = self.raft.applied_index().saturating_add(wait);
        self.fail_offers(&error.message, fx);
        fx.note(Note::SnapshotFailed { cause: error.message });
    }
}

/// The size of the next chunk of a snapshot that has `written` bytes, while the log has `grown`.
///
/// The snapshot grows at least twice as fast as the log, so that it is complete before the next is due.
/// If another job waits, which is `urgent`, each chunk doubles it. A chunk is in memory as a whole, so it
/// has a limit.
fn chunk_bytes(base: u64, written: u64, grown: u64, urgent: bool) -> u64 {
    const MAX_CHUNK: u64 = 32 << 20;
    let lag = grown.saturating_mul(2).saturating_sub(written);
    base.max(lag.max(if urgent { written } else { 0 }).min(MAX_CHUNK))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunks_grow_when_log_is_faster_or_another_job_waits() {
        assert_eq!(chunk_bytes(100, 5000, 2000, false), 100);
        assert_eq!(chunk_bytes(100, 5000, 3000, false), 1000);
        assert_eq!(chunk_bytes(100, 5000, 2000, true), 5000);
        assert_eq!(chunk_bytes(100, 1 << 30, 0, true), 32 << 20);
    }
}
